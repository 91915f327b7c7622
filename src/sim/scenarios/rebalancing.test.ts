/** A short run of the scenario; `npm run test:sim` plays it among others. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { movingOwnersPlan } from '../../../test/support/sim/moving-owners-plan.ts';
import { inMacrotask } from '../kernel/drain.ts';
import { runSeed } from '../plans/run-seed.ts';

test('no write is lost and reads are monotonic while members join and leave', async () => {
  const { workload } = movingOwnersPlan;
  const plan = { ...movingOwnersPlan, workload: { ...workload, operationsPerClient: 80 } };
  const { violations, acknowledged } = await inMacrotask(() => runSeed(1, { plan }));
  assert.deepEqual(violations, []);
  assert.ok(acknowledged > 50, `${acknowledged} writes`);
});
