/** A few seeds of the scenario; `mini-dynamo simulate` runs it among others. */

import { test } from 'node:test';
import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { messages } from './messages.ts';

test('no pub/sub message is delivered twice or out of order, whatever happens to the nodes', async () => {
  const faults = { ...noFaults, kills: true, partitions: true, slowLinks: true, resets: true, pauses: true };
  const plan = messages.adaptPlan({ ...benchmarkPlan, faults, faultPauseMicros: 1_000_000 });
  await coverRarePaths(plan, { paths: messages.coveragePoints, firstSeed: 1 });
});
