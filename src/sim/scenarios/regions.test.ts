/** A few seeds of the scenario; `mini-dynamo simulate` runs it among others. */

import { test } from 'node:test';

import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { regions } from './regions.ts';

test('two regions converge after partitions and crashes, and either may lose its disks [slow]', async () => {
  // A fixed plan, because the drawn plans change when new faults are added.
  const faults = { ...noFaults, kills: true, powerLosses: true, partitions: true, gracefulRestarts: true };
  const plan = regions.adaptPlan({
    ...benchmarkPlan,
    nodes: 3,
    faults,
    faultPauseMicros: 1_500_000,
    restartMicrosMax: 400_000,
    workload: { ...benchmarkPlan.workload, pauseMicrosMax: 300_000 },
  });
  const paths = ['regions.follower-lost-all', 'regions.home-lost', 'regions.fetched'];
  await coverRarePaths(plan, { paths, firstSeed: 24 });
});

test('expiry updates of active-active keys with siblings undo no delete or write [slow]', async () => {
  const workload = { ...benchmarkPlan.workload, operationsPerClient: 2, expiryPerMillion: 200_000 };
  const plan = regions.adaptPlan({ ...benchmarkPlan, nodes: 3, faults: noFaults, workload });
  await coverRarePaths(plan, { paths: ['regions.stale-expiry-update'], firstSeed: 2 });
});
