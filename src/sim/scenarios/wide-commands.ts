/**
 * Scenario: concurrent commands on 2 to over 1,024 keys (`wide-workload.ts`), on three or five nodes that are up to 50 ms apart. They run
 * first under the seed's faults, and then on the healed cluster at the same distance, where they must succeed. That order also reveals
 * capacity or leases that a failed command has not released.
 */

import { defaultTiming } from '../../core/config.ts';
import { checkWideCommandsAreWhole } from '../checkers/wide-commands-are-whole.ts';
import { checkWideCommandsSucceed } from '../checkers/wide-commands-succeed.ts';
import { StoreErrorInjector } from '../clients/store-error-injector.ts';
import { WideWorkload } from '../clients/wide-commands/wide-workload.ts';
import { SimRandom } from '../kernel/sim-random.ts';
import { distantRoundTripMicros, withoutLinkFaults, withRoundTrip } from '../network/link-conditions.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { armCrashInBurst, runWithFaults, toViolations } from './fault-phase.ts';
import { connectClients } from './mixed-load.ts';
import { pipelines, startCluster } from './pipelines.ts';
import { awaitQuiescence } from './quiescence.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';

/** A run costs about as much as the keys of all its commands, so the wider ones are rarer, and send fewer commands. */
const sizes = [
  ...Array.from({ length: 3 }, () => ({ keys: 8, operationsPerClient: 8 })),
  ...Array.from({ length: 4 }, () => ({ keys: 60, operationsPerClient: 4 })),
  ...Array.from({ length: 2 }, () => ({ keys: 150, operationsPerClient: 2 })),
  { keys: 1_100, operationsPerClient: 1 },
];
const commandsPerBurst = 2;
/** Longer than a command may wait for admission and for its keys, so that a client that gives up has met a hang. */
const clientTimeoutMicros = 60_000_000;

export const wideCommands: Scenario = {
  name: 'wide-commands',
  coveragePoints: ['wide-commands.refused', 'wide-commands.unknown'],
  adaptPlan,
  runScenario,
};

function adaptPlan(basePlan: SwarmPlan, random = new SimRandom(0)): SwarmPlan {
  const plan = pipelines.adaptPlan(basePlan, random);
  const roundTripMicros = random.pick([0, 2_000, 10_000, distantRoundTripMicros, distantRoundTripMicros]);
  return {
    ...plan,
    ...(plan.nodes > 6 ? { nodes: 5, workers: 1 } : {}),
    scenario: 'wide-commands',
    timing: { ...plan.timing, requestTimeoutMs: defaultTiming.requestTimeoutMs },
    conditions: withRoundTrip(plan.conditions, roundTripMicros),
    workload: { ...plan.workload, ...random.pick(sizes), clients: random.between(3, 8) },
    segmentBytesMax: 2 ** 20,
    checkpointAfterBytes: 2 ** 20,
  };
}

async function runScenario({ world, plan, openStore }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, { groups: ['{}'], hasTinyPages: false });
  const context = { world, cluster, plan };
  const random = world.random.fork('bursts');
  const storeErrors = new StoreErrorInjector(world);
  const clients = connectClients(context, { storeErrors, timeoutMicros: clientTimeoutMicros });
  const workload = new WideWorkload(clients, plan.workload, world.random.fork('wide commands'));
  const { operationsPerClient, pauseMicrosMax } = plan.workload;
  const errors = (await startCluster(context)) ? [] : ['the cluster did not become ready'];
  await workload.fill();
  const faults = await runWithFaults(context, async () => {
    for (let sent = 0; sent < operationsPerClient; sent += commandsPerBurst) {
      await world.sleep(random.between(0, pauseMicrosMax));
      storeErrors.isEnabled = plan.faults.storeErrors && random.below(3) === 0;
      if (plan.faults.armedCrashes && random.below(2) === 0) armCrashInBurst(cluster, random);
      await workload.sendBurst(Math.min(commandsPerBurst, operationsPerClient - sent));
    }
    storeErrors.isEnabled = false;
  });
  errors.push(...(await awaitQuiescence(context)));
  const { requests, starved } = workload;
  const faultyCount = requests.length;
  if (errors.length === 0) {
    cluster.network.conditions = withoutLinkFaults(plan.conditions);
    await workload.readAll();
    await workload.sendBurst(operationsPerClient);
    await workload.readAll();
  }
  for (const { outcome } of requests) world.coverage.count(`wide-commands.${outcome}`);
  return {
    violations: [
      ...checkWideCommandsAreWhole(requests),
      ...toViolations('changes-come-to-rest', errors),
      ...checkWideCommandsSucceed({ requests: requests.slice(faultyCount), starved }),
      ...(await clients.frontends.closeAndCheckMemory(cluster.nodes)),
    ],
    operations: requests.length,
    acknowledged: world.coverage.read('wide-commands.acknowledged'),
    faults,
  };
}
