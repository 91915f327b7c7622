/**
 * Scenario: transactions transfer amounts between keys (`clients/transfer-workload.ts`), under the same faults as the `agreed-changes`
 * scenario. The keys of a transaction may be in one key group, in different groups, or in no group. The
 * `owners-move` scenario runs the same transfers during membership changes.
 *
 * At the end, all replicas must hold the same versions. No B+tree may be missing a page, and only a few unreferenced pages may remain.
 */

import { createCoordinatorMap } from '../clients/atomic-client.ts';
import { banks, TransferWorkload, type TransferClient } from '../clients/transfer-workload.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import { atomicUpdates, buildReport } from './atomic-updates.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { awaitQuiescence } from './quiescence.ts';
import { mixedCacheConfig, MixedLoad } from './mixed-load.ts';
import { retryWithoutLoss } from './retry-without-loss.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { runWithFaults, startTimeoutMicros } from './fault-phase.ts';

const coveragePoints = [
  'agreement.quick',
  'groups.repeated',
  'groups.unknown',
  'pages.fetched',
  'pages.forgotten',
  'steps.done',
  'steps.ended',
  'steps.met',
  'steps.repeated',
  'steps.shared',
];

/** Maximum retries of each final verification request, which may fail on a slow network. */
const finalAttemptsMax = 30;
const retryMicros = 300_000;
const lossPerMillionMax = 20_000;
const clientCount = 5;
const stepsPerClient = 40;
const groupsTimeoutMicros = 60_000_000;

export const groupTransfers: Scenario = {
  name: 'group-transfers',
  coveragePoints,
  adaptPlan: (basePlan) => {
    // Remove the plan's rolling upgrade, because key groups require all nodes to run the current release.
    const { upgradedAtMicros: _, ...plan } = atomicUpdates.adaptPlan(basePlan);
    return { ...plan, scenario: 'group-transfers' };
  },
  runScenario,
};

/**
 * Whether the final requests for `bank` are allowed to fail. A transaction that spans several records sends many RPCs, so it often fails
 * if the network is lossy and writes need all replicas.
 */
function mayFinalRequestFail({ quorum: { n, w }, conditions }: SwarmPlan, bank: string): boolean {
  return !bank.startsWith('{') && w === n && conditions.lossPerMillion > lossPerMillionMax;
}

async function runScenario({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, { groups: ['{}'], ...mixedCacheConfig(plan) });
  await cluster.startAll(startTimeoutMicros);
  const transfers = new TransferWorkload({
    world,
    cluster,
    history,
    coordinators: createCoordinatorMap(world),
  });
  await transfers.openAccounts();
  // Wait until key groups are enabled. Existing keys then migrate into their groups, concurrently with the clients and the faults.
  const hasGroups = await retryWithoutLoss(cluster, () => transfers.waitForGroups(groupsTimeoutMicros));
  const random = world.random.fork('transfers');
  const runClient = async (client: TransferClient): Promise<void> => {
    for (let index = 0; index < stepsPerClient; index++) {
      if (random.below(2) === 0) await world.sleep(random.skewed(0, plan.workload.pauseMicrosMax));
      await client.step();
    }
  };
  const context = { world, cluster, plan };
  const mixedLoad = new MixedLoad(context);
  const transferClients = Array.from({ length: clientCount }, (_, index) =>
    transfers.createClient(random.fork(`client ${index}`)),
  );
  const faultCount = await runWithFaults(context, () =>
    mixedLoad.runAlongside(() => Promise.all(transferClients.map(runClient))),
  );
  const errors = await awaitQuiescence(context);
  if (!hasGroups) errors.push('key groups were not enabled in time');
  const finalClient = transfers.createClient(random.fork('last'));
  for (const bank of banks) {
    for (const method of ['read', 'transfer', 'read'] as const) {
      let attemptsLeft = bank.startsWith('{') ? 0 : finalAttemptsMax;
      while (!(await finalClient[method](bank)) && attemptsLeft-- > 0) await world.sleep(retryMicros);
      if (attemptsLeft < 0 && !mayFinalRequestFail(plan, bank))
        errors.push(`the final ${method} on ${bank} did not succeed`);
    }
  }
  errors.push(...(await awaitQuiescence(context)));
  return buildReport(transfers.operations, {
    faults: faultCount,
    errors,
    violations: [...transfers.check(), ...(await mixedLoad.check())],
  });
}
