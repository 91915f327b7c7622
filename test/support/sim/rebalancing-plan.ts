/** A fixed test plan for the `owners-move` scenario. Seed-generated plans are unsuitable, because they change whenever a fault is added. */

import { noFaults } from '../../../src/sim/plans/fault-kinds.ts';
import { benchmarkPlan } from './benchmark-plan.ts';
import { rebalancing } from '../../../src/sim/scenarios/rebalancing.ts';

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

export const rebalancingPlan = rebalancing.adaptPlan({
  ...benchmarkPlan,
  nodes: 4,
  quorumMode: 'strict',
  partitions: 8,
  faults,
  // The workload below has few keys and many clients, so that a lost write or a stale read is detected.
  faultPauseMicros: 3_000_000,
  restartMicrosMax: 1_000_000,
  timing: { ...benchmarkPlan.timing, requestTimeoutMs: 300 },
  conditions: { ...benchmarkPlan.conditions, delayMicrosMax: 20_000 },
  workload: {
    ...benchmarkPlan.workload,
    keys: 6,
    clients: 5,
    operationsPerClient: 250,
    pauseMicrosMax: 300_000,
  },
});
