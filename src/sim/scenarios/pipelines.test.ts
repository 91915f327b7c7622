/** A few seeds of the scenarios; `mini-dynamo simulate` runs them among others. */

import { test } from 'node:test';
import { coverRarePaths } from '../../../test/support/sim/rare-paths.ts';
import { benchmarkPlan } from '../../../test/support/sim/benchmark-plan.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { healthyPipelines, pipelines } from './pipelines.ts';

function healthyPlan({
  nodes,
  workers,
  valueBytesMax,
}: Record<'nodes' | 'workers' | 'valueBytesMax', number>): SwarmPlan {
  const plan = healthyPipelines.adaptPlan(benchmarkPlan);
  const workload = { ...plan.workload, clients: 3, pauseMicrosMax: 100_000, valueBytesMax };
  return { ...plan, nodes, workers, workload, segmentBytesMax: 2 ** 22, checkpointAfterBytes: 2 ** 22 };
}

test('on a healthy cluster with workers, pipelines keep their order, and no request fails [slow]', async () => {
  const plan = healthyPlan({ nodes: 6, workers: 2, valueBytesMax: 400 });
  await coverRarePaths(plan, {
    paths: [...healthyPipelines.coveragePoints, 'workers.forwarded'],
    firstSeed: 1,
    seedsMin: 3,
  });
});

test('on a healthy cluster, no request fails while values of up to 200 KB are rewritten [slow]', async () => {
  await coverRarePaths(healthyPlan({ nodes: 3, workers: 1, valueBytesMax: 200_000 }), {
    paths: [],
    firstSeed: 1,
    seedsMin: 3,
  });
});

test('pipelines keep their order through crashes, network partitions, store errors and waits for memory [slow]', async () => {
  const faults = { ...benchmarkPlan.faults, armedCrashes: true, storeErrors: true };
  const plan = {
    ...pipelines.adaptPlan({ ...benchmarkPlan, faults, isMemoryScarce: true }),
    nodes: 5,
    workers: 1,
  };
  await coverRarePaths(plan, {
    paths: [...pipelines.coveragePoints, 'fault.memoryWaits', 'fault.storeErrors'],
    firstSeed: 1,
  });
});

test('with unordered keys, workers and waits for memory, pipelines keep the rest of their order [slow]', async () => {
  const plan = healthyPlan({ nodes: 6, workers: 2, valueBytesMax: 400 });
  await coverRarePaths(
    { ...plan, scenario: pipelines.name, hasUnorderedKeys: true, isMemoryScarce: true },
    {
      paths: [...healthyPipelines.coveragePoints, 'workers.forwarded', 'fault.memoryWaits'],
      firstSeed: 1,
      seedsMin: 3,
    },
  );
});
