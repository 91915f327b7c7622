/**
 * A fixed test plan for the `settings-change` scenario. Seed-generated plans are unsuitable, because they change whenever a fault is added.
 */

import { noFaults } from '../../../src/sim/plans/fault-kinds.ts';
import { ordinaryPlan } from '../../../src/sim/plans/ordinary-plan.ts';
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

export const settingsChangePlan = settingsChange.planFrom({
  ...ordinaryPlan,
  nodes: 3,
  faults,
  faultPauseMicros: 2_000_000,
});
