/** A few seeds of the scenario; `mini-dynamo simulate` runs it among others. */

import { test } from 'node:test';
import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { smallDisks } from './small-disks.ts';

test('full disks regain space when values are deleted, whatever happens to the nodes', async () => {
  const faults = { ...noFaults, kills: true, powerLosses: true, armedCrashes: true, tornWrites: true };
  const plan = smallDisks.adaptPlan({ ...benchmarkPlan, nodes: 3, faults, faultPauseMicros: 2_000_000 });
  await coverRarePaths(plan, { paths: smallDisks.coveragePoints, firstSeed: 1 });
});
