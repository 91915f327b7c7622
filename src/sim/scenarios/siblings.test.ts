/** A few seeds of the scenario; `mini-dynamo simulate` runs it among others. */

import { test } from 'node:test';

import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { siblings } from './siblings.ts';

test('no concurrent write of a key with siblings is lost, while a plain key loses some [slow]', async () => {
  // A fixed plan, because the drawn plans change when new faults are added.
  const faults = {
    ...noFaults,
    kills: true,
    powerLosses: true,
    partitions: true,
    slowLinks: true,
    resets: true,
    pauses: true,
    clockSteps: true,
    emptyDisks: true,
  };
  const plan = siblings.adaptPlan({ ...benchmarkPlan, faults, frailNodes: 1, faultPauseMicros: 2_000_000 });
  await coverRarePaths(plan, { paths: siblings.coveragePoints, firstSeed: 1, seedsMin: 6 });
});
