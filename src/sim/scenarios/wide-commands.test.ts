/** A few seeds of the scenario; `mini-dynamo simulate` runs it among others. */

import { test } from 'node:test';

import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { distantRoundTripMicros, healthyLink, withRoundTrip } from '../network/link-conditions.ts';
import type { SwarmPlan, Workload } from '../plans/swarm-plan.ts';
import { wideCommands } from './wide-commands.ts';

function distantPlan(nodes: number, size: Pick<Workload, 'keys' | 'operationsPerClient'>): SwarmPlan {
  const faults = { ...benchmarkPlan.faults, armedCrashes: true, storeErrors: true };
  const plan = wideCommands.adaptPlan({ ...benchmarkPlan, faults });
  const conditions = withRoundTrip(healthyLink, distantRoundTripMicros);
  return { ...plan, nodes, workers: 1, conditions, workload: { ...plan.workload, ...size, clients: 6 } };
}

test('between distant nodes, concurrent commands on 60 keys are whole under faults, and succeed without [slow]', async () => {
  const plan = distantPlan(3, { keys: 60, operationsPerClient: 4 });
  await coverRarePaths(plan, { paths: wideCommands.coveragePoints, firstSeed: 1, seedsMin: 2 });
});

test('on five distant nodes, concurrent commands on 1,100 keys are whole under faults, and succeed without [slow]', async () => {
  await coverRarePaths(distantPlan(5, { keys: 1_100, operationsPerClient: 1 }), { paths: [], firstSeed: 1 });
});
