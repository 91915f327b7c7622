/**
 * Scenario: transactions that transfer amounts between keys of one key group, of several groups, and of no group
 * (`clients/group-transfers.ts`), under the faults of `agreed-changes`. `owners-move` runs the same transfers during membership changes.
 *
 * At the end all replicas must hold the same versions, and every B+tree must have all its pages and few unused pages.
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

/** The final verification requests may fail on a slow network, and are repeated. */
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
    // Key groups are enabled only after an upgrade, so all nodes run the current release.
    const { upgradedAtMicros: _, ...plan } = agreedChanges.planFrom(drawn);
    return { ...plan, scenario: 'group-transfers' };
  },
  play,
};

/** A transaction over several records sends many RPCs. It often fails if the network loses them and all replicas are needed. */
function mayFail({ quorum: { n, w }, conditions }: SwarmPlan, group: string): boolean {
  return !group.startsWith('{') && w === n && conditions.lossPerMillion > lossPerMillionMax;
}

async function play({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = plannedCluster(world, plan, openStore, { groups: ['{}'], ...mixedCaches(plan) });
  await cluster.startAll(startWithinMicros);
  const transfers = new Transfers({ world, cluster, history, homes: homesOf(world) });
  await transfers.open();
  // Keys are moved into their groups while clients and faults continue.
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
        troubles.push(`the last ${request} of ${group} had no answer`);
    }
  }
  troubles.push(...(await rest(stage)));
  return reportOf(transfers.operations, {
    faults,
    troubles,
    broken: [...transfers.judge(), ...(await mixed.judge())],
  });
}
