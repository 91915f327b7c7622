/**
 * Scenarios: producers and workers share a job queue through all nodes (`job-queue-workload.ts`), on three nodes or five.
 * `job-queues` runs under the seed's faults. `healthy-job-queues` has none, so there no request may fail, and no worker may starve.
 * With one seed in three, the clients of a node share connections.
 */

import {
  checkJobsAreTakenOnce,
  checkWorkersAreServed,
  type StoredQueue,
} from '../checkers/jobs-are-taken-once.ts';
import { JobQueueWorkload } from '../clients/job-queue-workload.ts';
import { latencyMicrosMax } from '../clients/sim-client.ts';
import { SimRedis } from '../clients/sim-redis.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { armCrashInBurst, runWithFaults, toViolations, type ScenarioContext } from './fault-phase.ts';
import { healthyPipelines, pipelines, startCluster } from './pipelines.ts';
import { awaitQuiescence } from './quiescence.ts';
import { retryWithoutLoss } from './retry-without-loss.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';

export const jobQueues: Scenario = {
  name: 'job-queues',
  coveragePoints: ['job-queues.failed'],
  adaptPlan: (basePlan, random) => withWorkers(pipelines.adaptPlan(basePlan, random), 'job-queues', 4),
  runScenario,
};

export const healthyJobQueues: Scenario = {
  name: 'healthy-job-queues',
  coveragePoints: [],
  adaptPlan: (basePlan, random) =>
    withWorkers(healthyPipelines.adaptPlan(basePlan, random), 'healthy-job-queues', 8),
  runScenario,
};

/** Keeps at most six members, so that a run is cheap and each member gets a worker of the queue. */
function withWorkers(plan: SwarmPlan, scenario: string, operationsPerClient: number): SwarmPlan {
  const clients = 3 * plan.workload.clients;
  const size = plan.nodes > 6 ? { nodes: 5, workers: 1 } : {};
  return { ...plan, ...size, scenario, workload: { ...plan.workload, clients, operationsPerClient } };
}

async function runScenario({ world, plan, openStore }: ScenarioRun): Promise<ScenarioReport> {
  const random = world.random.fork('job queue');
  const cluster = createPlannedCluster(world, plan, openStore, {
    groups: ['{}'],
    hasTinyPages: random.below(4) === 0,
  });
  const sharesConnections = random.fork('sharing').below(3) === 0;
  // Scripts merge only if several of them wait on one connection.
  const clients = plan.workload.clients * (sharesConnections ? 2 : 1);
  const context = { world, cluster, plan: { ...plan, workload: { ...plan.workload, clients } } };
  const { nodes } = cluster;
  const redis = new SimRedis(world, { drawDelayMicros: () => random.between(1, latencyMicrosMax) });
  const workload = new JobQueueWorkload({
    world,
    redis,
    nodes,
    declaredKeyCount: random.pick([1, 2, 2]),
    sharesConnections,
  });
  const errors = (await startCluster(context)) ? [] : ['the cluster did not become ready'];
  const isHealthy = plan.scenario === healthyJobQueues.name;
  const faults = await runWithFaults(context, () =>
    (isHealthy ? fillAndDrain : sendBursts)(context, workload),
  );
  if (!isHealthy) errors.push(...(await awaitQuiescence(context)));
  let queue: StoredQueue | undefined;
  const readQueue = async (): Promise<boolean> =>
    (queue = await workload.readQueue(random.pick(nodes))) !== undefined;
  if (!(await retryWithoutLoss(cluster, readQueue))) errors.push('the queue could not be read');
  const { requests } = workload;
  const acknowledged = requests.filter(({ error }) => error === undefined).length;
  world.coverage.count('job-queues.failed', requests.length - acknowledged);
  const violations = [
    ...toViolations('changes-come-to-rest', errors),
    ...(queue === undefined ? [] : checkJobsAreTakenOnce(requests, queue)),
    ...(isHealthy ? checkWorkersAreServed(requests) : []),
    ...(await redis.closeAndCheckMemory(nodes)),
  ];
  return { violations, operations: requests.length, acknowledged, faults };
}

/** The workers start on a full queue, so that their shares do not depend on when jobs arrive. */
async function fillAndDrain({ plan }: ScenarioContext, workload: JobQueueWorkload): Promise<void> {
  const { clients: clientCount, operationsPerClient } = plan.workload;
  const load = { clientCount, requestCount: clientCount * operationsPerClient };
  await workload.send('add', load);
  await Promise.all([
    workload.send('take', load),
    workload.send('add', { clientCount: plan.nodes, requestCount: plan.nodes }),
  ]);
}

/** Some bursts have one producer and one worker, on one node. Their keys are not contended, so their intents are deferred. */
async function sendBursts(
  { world, cluster, plan }: ScenarioContext,
  workload: JobQueueWorkload,
): Promise<void> {
  const { clients, operationsPerClient, pauseMicrosMax } = plan.workload;
  const random = world.random.fork('bursts');
  for (let burst = 0; burst < operationsPerClient; burst++) {
    await world.sleep(random.between(0, 2 * pauseMicrosMax));
    if (plan.faults.armedCrashes) armCrashInBurst(cluster, random);
    const load = { clientCount: random.pick([1, clients, clients]), requestCount: clients };
    await Promise.all([workload.send('add', load), workload.send('take', load)]);
  }
}
