/** A few seeds of the scenario; `mini-dynamo simulate` runs it among others. */

import { test } from 'node:test';

import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { homeRequests } from './home-requests.ts';

test('an update that is forwarded to the home region takes effect at most once, and its reply is correct [slow]', async () => {
  const faults = { ...noFaults, kills: true, partitions: true };
  const conditions = { ...benchmarkPlan.conditions, duplicatePerMillion: 20_000, lossPerMillion: 5_000 };
  const plan = homeRequests.adaptPlan({
    ...benchmarkPlan,
    nodes: 3,
    faults,
    conditions,
    faultPauseMicros: 3_000_000,
    restartMicrosMax: 400_000,
  });
  await coverRarePaths(plan, { paths: homeRequests.coveragePoints, firstSeed: 1 });
});
