/** A few seeds of the scenarios; `mini-dynamo simulate` runs them among others. */

import { test } from 'node:test';
import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import { healthyJobQueues, jobQueues } from './job-queues.ts';

for (const nodes of [3, 5]) {
  test(`on ${nodes} healthy nodes, no request of a job queue fails, and no worker starves [slow]`, async () => {
    const plan = { ...healthyJobQueues.adaptPlan(benchmarkPlan), nodes, workers: 1 };
    await coverRarePaths(plan, { paths: [], firstSeed: 1 });
  });

  test(`on ${nodes} nodes that crash, no job is lost, taken twice or half written [slow]`, async () => {
    const faults = { ...benchmarkPlan.faults, armedCrashes: true };
    const plan = { ...jobQueues.adaptPlan({ ...benchmarkPlan, faults }), nodes, workers: 1 };
    await coverRarePaths(plan, { paths: jobQueues.coveragePoints, firstSeed: 1 });
  });
}

for (const scenario of [healthyJobQueues, jobQueues]) {
  test(`${scenario.name}: the guarantees hold while the scripts of shared connections merge [slow]`, async () => {
    const faults = { ...benchmarkPlan.faults, armedCrashes: true };
    const plan = { ...scenario.adaptPlan({ ...benchmarkPlan, faults }), nodes: 3, workers: 1 };
    await coverRarePaths(plan, { paths: ['redis.merges'], firstSeed: 2 });
  });
}
