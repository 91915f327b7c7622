/** A short run of the scenario; `npm run test:sim` plays it among others. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { movingOwnersPlan } from '../../../test/support/sim/moving-owners-plan.ts';
import { inMacrotask } from '../kernel/drain.ts';
import { judgeSeed } from '../plans/seed-verdict.ts';

test('no write is lost and reads are monotonic while members join and leave', async () => {
  const { workload } = movingOwnersPlan;
  const plan = { ...movingOwnersPlan, workload: { ...workload, operationsPerClient: 80 } };
  const { broken, acknowledged } = await inMacrotask(() => judgeSeed(1, { plan }));
  assert.deepEqual(broken, []);
  assert.ok(acknowledged > 50, `${acknowledged} writes`);
});
