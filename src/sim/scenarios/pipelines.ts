/**
 * Scenarios: Redis clients send random pipelines (`pipeline-workload.ts`), with values from 10 bytes to 200 KB, to three or five nodes with
 * or without workers. Every connection must keep its order, and all memory must be released once the clients have left. `pipelines` runs
 * under the seed's faults. `healthy-pipelines` has no faults, so there no request may fail or hang.
 */

import { defaultTiming } from '../../core/config.ts';
import { latestLevel } from '../../core/cluster/cluster-level.ts';
import { checkConnectionOrder } from '../checkers/connection-order.ts';
import { checkHealthyRequestsSucceed } from '../checkers/healthy-requests-succeed.ts';
import type { Violation } from '../checkers/violation.ts';
import { loaderLimits, runLoaders } from '../clients/pipelines/loaders.ts';
import { PipelineWorkload } from '../clients/pipelines/pipeline-workload.ts';
import { latencyMicrosMax } from '../clients/sim-client.ts';
import { SimRedis } from '../clients/sim-redis.ts';
import { StoreErrorInjector } from '../clients/store-error-injector.ts';
import { runWatchRaces } from '../clients/watch-races.ts';
import { SimRandom } from '../kernel/sim-random.ts';
import { healthyLink } from '../network/link-conditions.ts';
import { noFaults } from '../plans/fault-kinds.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import { withMajorityReads, type SwarmPlan } from '../plans/swarm-plan.ts';
import {
  armCrashInBurst,
  runWithFaults,
  startTimeoutMicros,
  toViolations,
  type ScenarioContext,
} from './fault-phase.ts';
import { awaitQuiescence } from './quiescence.ts';
import { retryWithoutLoss } from './retry-without-loss.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';

/** About how many requests a writer sends in one burst. */
const requestsPerBurst = 15;

export const pipelines: Scenario = {
  name: 'pipelines',
  coveragePoints: ['pipelines.unknown'],
  adaptPlan,
  runScenario,
};

export const healthyPipelines: Scenario = {
  name: 'healthy-pipelines',
  coveragePoints: ['pipelines.locks', 'pipelines.watchRaces', 'pipelines.loaded', 'pipelines.loaderRefused'],
  adaptPlan: (basePlan, random) => ({
    ...adaptPlan(basePlan, random),
    scenario: 'healthy-pipelines',
    quorumMode: basePlan.quorumMode,
    timing: { ...basePlan.timing, requestTimeoutMs: defaultTiming.requestTimeoutMs },
    conditions: healthyLink,
    faults: noFaults,
    isMemoryScarce: false,
  }),
  runScenario,
};

/** The checker needs linearizable reads, so quorums are strict majorities, no disk loses data, and no clock jumps by hours. */
function adaptPlan(basePlan: SwarmPlan, random = new SimRandom(0)): SwarmPlan {
  const [machines, workers] = random.pick([
    [3, 1],
    [3, 1],
    [3, 1],
    [5, 1],
    [5, 1],
    [3, 2],
    [3, 2],
    [3, 3],
    [5, 2],
  ] as const);
  const valueBytesMax = random.pick([400, 400, 20_000, 200_000]);
  const { upgradedAtMicros: _upgradedAtMicros, ...withoutUpgrade } = basePlan;
  return withMajorityReads({
    ...withoutUpgrade,
    scenario: 'pipelines',
    nodes: machines * workers,
    workers,
    zones: 1,
    partitions: 16,
    quorum: { n: 3, r: 2, w: 2 },
    quorumMode: 'strict',
    mixedKeys: 0,
    ...(random.fork('unordered keys').below(3) === 0 ? { hasUnorderedKeys: true } : {}),
    workload: {
      ...basePlan.workload,
      clients: random.between(2, 4),
      operationsPerClient: 4 * requestsPerBurst,
      valueBytesMax,
    },
    faults: { ...basePlan.faults, readErrors: false, clockSteps: false, clockStepsOfAll: false },
    segmentBytesMax: Math.max(65_536, 20 * valueBytesMax),
    checkpointAfterBytes: Math.max(basePlan.checkpointAfterBytes, 20 * valueBytesMax),
  });
}

async function runScenario({ world, plan, openStore }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, {
    groups: ['{}'],
    hasTinyPages: plan.workload.valueBytesMax < 1_000,
  });
  const context = { world, cluster, plan };
  const random = world.random.fork('bursts');
  const storeErrors = new StoreErrorInjector(world);
  const drawDelayMicros = (): number => random.between(1, latencyMicrosMax);
  const unorderedPrefixes = plan.hasUnorderedKeys === true ? ['rl:', 'list', '{shared}list'] : [];
  const redis = new SimRedis(world, {
    storeErrors,
    isMemoryScarce: plan.isMemoryScarce,
    drawDelayMicros,
    limits: loaderLimits,
    unorderedPrefixes,
  });
  const workload = new PipelineWorkload({
    world,
    cluster,
    redis,
    workload: plan.workload,
    unorderedPrefixes,
    maySwapSmallSets: plan.nodes > plan.quorum.n,
    isSloppy: plan.quorumMode === 'sloppy' && plan.nodes > plan.quorum.n,
  });
  const errors = (await startCluster(context)) ? [] : ['the cluster did not become ready'];
  if (!(await retryWithoutLoss(cluster, () => workload.loadFunctions())))
    errors.push('the function library could not be loaded');
  await workload.subscribe();
  const clientViolations: Violation[] = [];
  const sendBursts = async (): Promise<void> => {
    for (let sent = 0; sent < plan.workload.operationsPerClient; sent += requestsPerBurst) {
      await world.sleep(random.between(0, plan.workload.pauseMicrosMax));
      storeErrors.isEnabled = plan.faults.storeErrors && random.below(3) === 0;
      if (plan.faults.armedCrashes && random.below(2) === 0) armCrashInBurst(cluster, random);
      await workload.sendBurst();
    }
    storeErrors.isEnabled = false;
    await workload.sendRewrites();
    await workload.sendRaces();
    clientViolations.push(...(await runWatchRaces(world, cluster, redis)));
    clientViolations.push(...(await runLoaders(world, cluster, redis)));
  };
  const isHealthy = plan.scenario === healthyPipelines.name;
  const faults = await runWithFaults(context, sendBursts);
  if (!isHealthy) errors.push(...(await awaitQuiescence(context)));
  if (errors.length === 0) errors.push(...(await workload.readFinalState()));
  const { requests } = workload;
  for (const { outcome } of requests) world.coverage.count(`pipelines.${outcome}`);
  return {
    violations: [
      ...(errors.length === 0
        ? checkConnectionOrder(workload)
        : toViolations('changes-come-to-rest', errors)),
      ...(isHealthy ? checkHealthyRequestsSucceed(requests) : []),
      ...clientViolations,
      ...(await redis.closeAndCheckMemory(cluster.nodes)),
    ],
    operations: requests.length,
    acknowledged: world.coverage.read('pipelines.acknowledged'),
    faults,
  };
}

/** Resolves to whether all nodes are connected, authoritative for their partitions, and able to use key groups. */
export async function startCluster({ cluster }: ScenarioContext): Promise<boolean> {
  await cluster.startAll(startTimeoutMicros);
  const isReady = (): boolean =>
    cluster.isConnected &&
    cluster.nodes.every(
      ({ api, store }) =>
        api?.members.record.level === latestLevel &&
        api.members.settings.wholeGroups.includes('{}') &&
        store?.status().lossReason === false,
    );
  // The passes that enable a key group take hundreds of round trips, which matters between distant nodes.
  const timeoutMicros = startTimeoutMicros + 2_000 * cluster.network.conditions.delayMicrosMin;
  return await retryWithoutLoss(cluster, () => cluster.waitUntil(isReady, timeoutMicros));
}
