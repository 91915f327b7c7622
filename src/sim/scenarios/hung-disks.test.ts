/** A few seeds of the scenario; `mini-dynamo simulate` runs it among others. */

import { test } from 'node:test';
import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { hungDisks } from './hung-disks.ts';

test('Redis clients make progress while one disk hangs, and are not moved if all disks hang [slow]', async () => {
  const plan = { ...hungDisks.adaptPlan(benchmarkPlan), nodes: 3, workers: 1 };
  await coverRarePaths(plan, { paths: hungDisks.coveragePoints, firstSeed: 1 });
});
