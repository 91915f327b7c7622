/** A fixed test plan for the `owners-move` scenario. Seed-generated plans are unsuitable, because they change whenever a fault is added. */

import { noFaults } from '../../../src/sim/plans/fault-kinds.ts';
import { ordinaryPlan } from '../../../src/sim/plans/ordinary-plan.ts';
import { ownersMove } from '../../../src/sim/scenarios/owners-move.ts';

const faults = {
  ...noFaults,
  kills: true,
  powerLosses: true,
  armedCrashes: true,
  partitions: true,
  slowLinks: true,
  resets: true,
  pauses: true,
  gracefulRestarts: true,
};

export const movingOwnersPlan = ownersMove.planFrom({
  ...ordinaryPlan,
  nodes: 4,
  quorumMode: 'strict',
  partitions: 8,
  faults,
  // The workload below has few keys and many clients, so that a lost write or a stale read is detected.
  faultPauseMicros: 3_000_000,
  restartMicrosMax: 1_000_000,
  timing: { ...ordinaryPlan.timing, requestTimeoutMs: 300 },
  conditions: { ...ordinaryPlan.conditions, delayMicrosMax: 20_000 },
  workload: {
    ...ordinaryPlan.workload,
    keys: 6,
    clients: 5,
    operationsPerClient: 250,
    pauseMicrosMax: 300_000,
  },
});
