/** A few seeds of the scenario; `mini-dynamo simulate` plays it among others. */

import { test } from 'node:test';

import { playRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { ordinaryPlan } from '../plans/ordinary-plan.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { groupTransfers } from './group-transfers.ts';

test('transactions on the keys of a group are atomic under any faults', async () => {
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
  const plan = groupTransfers.planFrom({
    ...ordinaryPlan,
    nodes: 3,
    faults,
    frailNodes: 1,
    faultPauseMicros: 1_500_000,
    restartMicrosMax: 400_000,
    timing: { ...ordinaryPlan.timing, requestTimeoutMs: 300 },
    conditions: { ...ordinaryPlan.conditions, delayMicrosMax: 20_000 },
    workload: { ...ordinaryPlan.workload, pauseMicrosMax: 300_000 },
  });
  await playRarePaths(plan, { paths: groupTransfers.rarePaths, firstSeed: 71, seedsMin: 2 });
});
