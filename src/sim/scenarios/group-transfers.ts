/**
 * Scenario: transactions transfer amounts between keys (`clients/group-transfers.ts`), under the same faults as the `agreed-changes`
 * scenario. The keys of a transaction may be in one key group (keys stored as one record), in different groups, or in no group. The
 * `owners-move` scenario runs the same transfers during membership changes.
 *
 * At the end, all replicas must hold the same versions. No B+tree may be missing a page, and only a few unreferenced pages may remain.
 */

import { homesOf } from '../clients/atomic-client.ts';
import { transferGroups, Transfers, type TransferClient } from '../clients/group-transfers.ts';
import { plannedCluster } from '../plans/planned-cluster.ts';
import { agreedChanges, reportOf } from './agreed-changes.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { rest } from './rest.ts';
import { mixedCaches, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { workUnderFaults, startWithinMicros } from './under-faults.ts';

const rarePaths = [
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
const lastTriesMax = 30;
const restMicros = 300_000;
const lossPerMillionMax = 20_000;
const clients = 5;
const stepsPerClient = 40;
const beginWithinMicros = 60_000_000;

export const groupTransfers: Scenario = {
  name: 'group-transfers',
  rarePaths,
  planFrom: (drawn) => {
    // Remove the plan's rolling upgrade, because key groups require all nodes to run the current release.
    const { upgradedAtMicros: _, ...plan } = agreedChanges.planFrom(drawn);
    return { ...plan, scenario: 'group-transfers' };
  },
  play,
};

/**
 * Whether the final requests for `group` are allowed to fail. A transaction that spans several records sends many RPCs, so it often fails
 * if the network is lossy and writes need all replicas.
 */
function mayFail({ quorum: { n, w }, conditions }: SwarmPlan, group: string): boolean {
  return !group.startsWith('{') && w === n && conditions.lossPerMillion > lossPerMillionMax;
}

async function play({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = plannedCluster(world, plan, openStore, { groups: ['{}'], ...mixedCaches(plan) });
  await cluster.startAll(startWithinMicros);
  const transfers = new Transfers({ world, cluster, history, homes: homesOf(world) });
  await transfers.open();
  // Wait until key groups are enabled. Existing keys then migrate into their groups, concurrently with the clients and the faults.
  const hasBegun = await transfers.whenBegun(beginWithinMicros);
  const random = world.random.fork('transfers');
  const work = async (client: TransferClient): Promise<void> => {
    for (let done = 0; done < stepsPerClient; done++) {
      if (random.below(2) === 0) await world.sleep(random.skewed(0, plan.workload.pauseMicrosMax));
      await client.step();
    }
  };
  const stage = { world, cluster, plan };
  const mixed = new MixedLoad(stage);
  const all = Array.from({ length: clients }, (_, index) => transfers.client(random.fork(`client ${index}`)));
  const faults = await workUnderFaults(stage, () => mixed.beside(() => Promise.all(all.map(work))));
  const troubles = await rest(stage);
  if (!hasBegun) troubles.push('key groups were not enabled in time');
  const last = transfers.client(random.fork('last'));
  for (const group of transferGroups) {
    for (const request of ['read', 'transfer', 'read'] as const) {
      let triesLeft = group.startsWith('{') ? 0 : lastTriesMax;
      while (!(await last[request](group)) && triesLeft-- > 0) await world.sleep(restMicros);
      if (triesLeft < 0 && !mayFail(plan, group))
        troubles.push(`the final ${request} on ${group} did not succeed`);
    }
  }
  troubles.push(...(await rest(stage)));
  return reportOf(transfers.operations, {
    faults,
    troubles,
    broken: [...transfers.judge(), ...(await mixed.judge())],
  });
}
