/** A few seeds of the scenario; `mini-dynamo simulate` runs it among others. */

import { test } from 'node:test';

import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { groupTransfers } from './group-transfers.ts';

test('transactions on the keys of a group are atomic under any faults [slow]', async () => {
  // A fixed plan, because the drawn plans change when new faults are added.
  const faults = {
    ...noFaults,
    kills: true,
    powerLosses: true,
    partitions: true,
    gracefulRestarts: true,
    emptyDisks: true,
    bitRot: true,
  };
  const plan = groupTransfers.adaptPlan({
    ...benchmarkPlan,
    nodes: 3,
    faults,
    frailNodes: 1,
    faultPauseMicros: 1_500_000,
    restartMicrosMax: 400_000,
    timing: { ...benchmarkPlan.timing, requestTimeoutMs: 300 },
    conditions: { ...benchmarkPlan.conditions, delayMicrosMax: 20_000 },
    workload: { ...benchmarkPlan.workload, pauseMicrosMax: 300_000 },
  });
  await coverRarePaths(plan, { paths: groupTransfers.coveragePoints, firstSeed: 93, seedsMin: 2 });
});
