/** A seed of the scenario; `mini-dynamo simulate` runs it among others. */

import { test } from 'node:test';

import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { caches } from './caches.ts';

test('caches stay within their size, and evicted keys never come back, whatever happens to the nodes [slow]', async () => {
  const faults = { ...noFaults, kills: true, powerLosses: true, partitions: true, resets: true };
  const plan = caches.adaptPlan({ ...benchmarkPlan, nodes: 3, partitions: 4, faults });
  await coverRarePaths(plan, { paths: ['caches.trimmed', 'caches.kept'], firstSeed: 1 });
});
