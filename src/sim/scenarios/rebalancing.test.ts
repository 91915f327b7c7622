/** A short run of the scenario; `npm run test:sim` runs it among others. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { rebalancingPlan } from '../../../test/support/sim/rebalancing-plan.ts';
import { inMacrotask } from '../kernel/drain.ts';
import { runSeed } from '../plans/run-seed.ts';

test('no write is lost and reads are monotonic while members join and leave [slow]', async () => {
  const { workload } = rebalancingPlan;
  const plan = { ...rebalancingPlan, workload: { ...workload, operationsPerClient: 80 } };
  const { violations, acknowledged } = await inMacrotask(() => runSeed(1, { plan }));
  assert.deepEqual(violations, []);
  assert.ok(acknowledged > 50, `${acknowledged} writes`);
});
