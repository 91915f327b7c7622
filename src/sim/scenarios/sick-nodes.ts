/**
 * Scenario: one node is half dead for a while (`sicknesses.ts`), or the cluster has a trouble that only looks so. Redis clients share keys
 * throughout: one follows the sentinels, and one stays with each node.
 *
 * The sick node must hurt no one else (`sick-node-hurts-no-one.ts`), and the counter must hold every acknowledged increment.
 */

import type { NodeId } from '../../core/config.ts';
import type { Routing } from '../checkers/clients-make-progress.ts';
import { checkSickNodeHurtsNoOne } from '../checkers/sick-node-hurts-no-one.ts';
import { RoutedClients, sharedKeyCommands } from '../clients/routed-clients.ts';
import { createPlannedCluster } from '../plans/planned-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import { toViolations } from './fault-phase.ts';
import { healthyPipelines, startCluster } from './pipelines.ts';
import { awaitQuiescence } from './quiescence.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { controls, sicknesses } from './sicknesses.ts';

const troubles = { ...sicknesses, ...controls };
export type TroubleName = keyof typeof troubles;
export const troubleNames = Object.keys(troubles) as readonly TroubleName[];

const sicknessMicros = 14_000_000;
const routingPollMicros = 500_000;
/** Four late heartbeats, one that carries the vote, and two that carry the verdict to the sick node. */
const steadyStepDownMsMax = 5_000;
/** These sicknesses leave some heartbeats fast, so they take longer to tell from a single pause. */
const intermittent = { names: ['lossy-link', 'thin-link', 'flapping-link'], stepDownMsMax: 10_000 };
/** Enough for the probation after two relapses. */
const returnMicrosMax = 30_000_000;

const commands = [
  ...sharedKeyCommands,
  // These fill a thin link.
  ...['a', 'b', 'c'].map((key) => ['SET', key, 'x'.repeat(10_000)]),
  ['GET', 'a'],
  ['SCAN', '0', 'COUNT', '5'],
];

export const sickNodes: Scenario = {
  name: 'sick-nodes',
  coveragePoints: ['node.limping'],
  adaptPlan: (basePlan, random) => ({
    ...healthyPipelines.adaptPlan(basePlan, random),
    scenario: 'sick-nodes',
  }),
  runScenario: (run) => runTrouble(run, run.world.random.fork('trouble').pick(troubleNames)),
};

export async function runTrouble(
  { world, plan, openStore }: ScenarioRun,
  name: TroubleName,
): Promise<ScenarioReport> {
  const cluster = createPlannedCluster(world, plan, openStore, { groups: ['{}'] });
  const context = { world, cluster, plan };
  const random = world.random.fork('sickness');
  const errors = (await startCluster(context)) ? [] : ['the cluster did not become ready'];
  const warmUpMicros = random.between(2_000_000, 3_000_000);
  const onsetMicros = world.scheduler.nowMicros + warmUpMicros;
  const clients = new RoutedClients(world, cluster, { commands, pauseMicrosMax: 150_000, onsetMicros });
  const master = (await clients.findMaster()) ?? random.pick(cluster.nodes);
  const machineOf = (node: SimNode): number => Math.floor(cluster.nodes.indexOf(node) / plan.workers);
  const victim = random.pick([master, master, random.pick(cluster.nodes)]);
  const sick = cluster.nodes.filter((node) => machineOf(node) === machineOf(victim));
  const healthy = cluster.nodes.filter((node) => !sick.includes(node));
  const work = Promise.all([
    clients.run('sentinel'),
    clients.run('faulty node', victim),
    ...healthy
      .filter((_, index) => index % plan.workers === 0)
      .map((node) => clients.run('other node', node)),
  ]);
  await world.sleep(warmUpMicros);

  const masters = new Map(healthy.map((node) => [node.id, recordMasters(node)]));
  const before = await clients.readRouting();
  const trouble = troubles[name]({ world, cluster, sick }, sicknessMicros);
  const during: Routing[] = [];
  for (; clients.nowMs * 1_000 < sicknessMicros - routingPollMicros; await world.sleep(routingPollMicros))
    during.push(await clients.readRouting(healthy));
  await trouble;
  const healedAtMs = clients.nowMs;
  await world.sleep(2_000_000);
  clients.stop();
  await work;
  const hasReturned = (): boolean =>
    cluster.nodes.every(({ api }) => api?.master.limpingMembers.length === 0);
  await cluster.waitUntil(hasReturned, returnMicrosMax, routingPollMicros);

  errors.push(...(await awaitQuiescence(context)));
  const { requests } = clients;
  // All heartbeats can fall between the pauses of a limping CPU. Only reads are late then, and a worker sends few of them.
  const isIntermittent = intermittent.names.includes(name) || (name === 'limping-cpu' && plan.workers > 1);
  const stepDownMsMax = isIntermittent ? intermittent.stepDownMsMax : steadyStepDownMsMax;
  const violations = checkSickNodeHurtsNoOne({
    ...{ stepDownMsMax, healedAtMs, requests, masters, before, during, after: await clients.readRouting() },
    isFlapping: name === 'flapping-link',
    sick: name in sicknesses ? sick.map(({ id }) => id) : [],
  });
  return {
    violations: [
      ...toViolations('changes-come-to-rest', errors),
      ...toViolations('acknowledged-writes-survive', await clients.checkCounter(victim)),
      ...violations.map((found) => ({ ...found, message: `${name} of ${victim.id}: ${found.message}` })),
    ],
    operations: requests.length,
    acknowledged: requests.filter(({ error }) => error === undefined).length,
    faults: 1,
  };
}

/** Returns a list that fills with the masters that a node names, beginning with the present one. */
function recordMasters({ api }: SimNode): readonly NodeId[] {
  const masters: NodeId[] = [];
  api?.master.follow({
    onMasterChange(master) {
      if (master !== undefined && master !== masters.at(-1)) masters.push(master);
    },
  });
  return masters;
}
