/**
 * A fixed test plan for the `settings-change` scenario. Seed-generated plans are unsuitable, because they change whenever a fault is added.
 */

import { noFaults } from '../../../src/sim/plans/fault-kinds.ts';
import { benchmarkPlan } from './benchmark-plan.ts';
import { settingsChange } from '../../../src/sim/scenarios/settings-change.ts';

const faults = {
  ...noFaults,
  kills: true,
  powerLosses: true,
  partitions: true,
  slowLinks: true,
  resets: true,
  pauses: true,
};

export const settingsChangePlan = settingsChange.adaptPlan({
  ...benchmarkPlan,
  nodes: 3,
  faults,
  faultPauseMicros: 2_000_000,
});
