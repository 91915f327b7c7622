/**
 * Scenario: the nodes file (the static member list) changes between full restarts of a cluster. Each change adds up to three members,
 * removes a dead member, or both.
 *
 * Clients write during faults. Then one node dies, and other nodes store hints for it. All nodes are stopped and restarted with a new nodes
 * file, and faults resume. This happens twice. A key's current replicas must receive all data that its former replicas stored, and all
 * hints for those former replicas.
 *
 * Then a minority of the nodes is partitioned away. The majority removes those nodes, while clients write and delete on both sides. Under
 * `sloppy` quorums, each side acknowledges writes independently. The removed nodes reconnect, hand over their records, and exit. Clusters
 * that are too small to lose a member skip the removals.
 *
 * At the end, no hints may remain, and every record must be on its replicas and nowhere else. No acknowledged write or delete may be
 * missing, and the tombstone GC watermark must have passed the last write.
 */

import type { Member } from '../../core/config.ts';
import { withForgottenDeletes } from '../clients/forgotten-deletes.ts';
import { SimClient } from '../clients/sim-client.ts';
import { keyNames, runWorkload } from '../clients/workload.ts';
import { misplacedIn } from '../held-by-nodes.ts';
import { plannedCluster, plannedMember } from '../plans/planned-cluster.ts';
import { withoutWorkers, type SwarmPlan } from '../plans/swarm-plan.ts';
import { withFloors } from './deletes-stay.ts';
import { rest } from './rest.ts';
import { mixedCaches, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { startWithinMicros, workUnderFaults, type StageWithClients } from './under-faults.ts';
import { acknowledgedWritesSurvive } from '../checkers/acknowledged-writes-survive.ts';
import { everythingIsServed } from '../checkers/everything-is-served.ts';

const rarePaths = [
  'members.changed-with-hints',
  'members.joined',
  'members.taken-out',
  'ownership.handed-over',
  'members.came-back',
];

const changes = 2;
/** Maximum members added per change. It is above 1, so that several replicas of a key can change at the same time. */
const addedMax = 3;
/**
 * Time allowed for hints to drain. Every ten seconds, a node looks for hints whose target is no longer a replica. It hands these hints over
 * with pauses of up to ten seconds.
 */
const drainWithinMicros = 60_000_000;
/** Time allowed for a removed member to reconnect and hand over all its records, even if it crashes once. */
const returnWithinMicros = 120_000_000;
/** Maximum time that removed members stay cut off from the cluster after their removal. */
const cutOffMicrosMax = 20_000_000;
/** Operations per client while nodes are dead or partitioned: enough to generate hints for them. */
const operationsWithoutOne = 15;

export const membersChange: Scenario = {
  name: 'members-change',
  rarePaths,
  planFrom: withChangingMembers,
  play,
};

/**
 * Adjusts the random plan so that the tombstone GC watermark advances quickly. The quorum mode is unchanged, so under `sloppy` a write may
 * exist only as hints.
 */
function withChangingMembers(plan: SwarmPlan): SwarmPlan {
  const withFastFloors = withFloors(withoutWorkers(plan));
  const { workload } = withFastFloors;
  return {
    ...withFastFloors,
    scenario: 'members-change',
    hintedHandoff: true,
    workload: { ...workload, operationsPerClient: Math.ceil(workload.operationsPerClient / (changes + 1)) },
  };
}

async function play({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = plannedCluster(world, plan, openStore, mixedCaches(plan));
  const random = world.random.fork('members change');
  const troubles: string[] = [];
  let members: readonly Member[] = Array.from({ length: plan.nodes }, (_, index) =>
    plannedMember(plan, index + 1),
  );
  await cluster.startAll(startWithinMicros);
  const mixed = new MixedLoad({ world, cluster, plan }, { membersChange: true });
  const letThingsFail = (): Promise<number> =>
    workUnderFaults({ world, cluster, plan }, () =>
      mixed.beside(() => runWorkload({ world, cluster, workload: plan.workload, history })),
    );
  let faults = await letThingsFail();
  for (let change = 0; change < changes; change++) {
    // Let the replicas converge before each change, as the documentation instructs operators to do.
    troubles.push(...(await rest({ world, cluster, plan })));
    members = await changeMembers({ world, cluster, plan, history, random }, members);
    faults += await letThingsFail();
  }
  troubles.push(...(await rest({ world, cluster, plan })));
  // Finish the upgrade first: earlier releases do not wait for removed members to return and hand over their records.
  troubles.push(...(await cluster.whenUpgraded(startWithinMicros)));
  troubles.push(...(await removeCutOff({ world, cluster, plan, history, random: random.fork('cut off') })));
  troubles.push(...(await rest({ world, cluster, plan })));
  const faulty = [...history.operations];
  const keys = keyNames(plan.workload);
  const client = new SimClient({ world, history, random: random.fork('last reads') });
  const finalReads = await Promise.all(keys.map((key) => client.get(random.pick(cluster.nodes), key)));
  return {
    broken: [
      ...(await misplacedIn(cluster, plan)),
      ...acknowledgedWritesSurvive({
        history: faulty,
        finalReads: withForgottenDeletes(finalReads, history.operations),
      }),
      ...everythingIsServed({ troubles, finalOperations: finalReads }),
      ...(await mixed.judge()),
    ],
    operations: history.operations.length,
    acknowledged: faulty.filter((operation) => operation.end?.outcome.kind === 'stored').length,
    faults,
  };
}

/** Crashes one node, runs the workload without it, and restarts all nodes with a new nodes file. Returns the new member list. */
async function changeMembers(
  { world, cluster, plan, history, random }: StageWithClients,
  members: readonly Member[],
): Promise<readonly Member[]> {
  const dead = random.pick(cluster.nodes);
  dead.crash({ kind: 'powerLost', unsynced: 'lose' });
  const workload = { ...plan.workload, operationsPerClient: operationsWithoutOne };
  await runWorkload({ world, cluster, workload, history });
  await world.sleep(2_000 * plan.timing.requestTimeoutMs);
  if (cluster.nodes.some(({ store }) => (store?.hints().length ?? 0) > 0)) {
    world.sometimes.count('members.changed-with-hints');
  }
  // Remove the dead member only if its keys have other replicas and at least N members remain.
  const { n } = plan.quorum;
  const isTakenOut = n > 1 && members.length > n && random.below(2) === 0;
  const numbers = members.map(({ id }) => Number(id.slice(1)));
  const added = Array.from({ length: random.below(addedMax) + (isTakenOut ? 0 : 1) }, (_, index) =>
    plannedMember(plan, Math.max(...numbers) + 1 + index),
  );
  const changed = [...members.filter(({ id }) => !isTakenOut || id !== dead.id), ...added];
  cluster.powerLoss('lose');
  cluster.changeMembers(changed);
  world.note(`the nodes file now lists ${changed.map(({ id }) => id).join(', ')}`);
  world.sometimes.count(isTakenOut ? 'members.taken-out' : 'members.joined');
  await cluster.startAll(startWithinMicros);
  return changed;
}

/** Partitions some members away, removes them from the cluster, and heals the partition. Returns a message for each problem. */
async function removeCutOff(stage: StageWithClients): Promise<readonly string[]> {
  const { world, cluster, plan, history, random } = stage;
  const { network, nodes } = cluster;
  const { r, w } = plan.quorum;
  const first = random.below(nodes.length);
  const turned = [...nodes.slice(first), ...nodes.slice(0, first)];
  const [away, staying] = [turned.slice(0, (nodes.length - 1) >> 1), turned.slice((nodes.length - 1) >> 1)];
  const members = staying[0]?.api?.members;
  if (away.length === 0 || staying.length < Math.max(r, w) || members === undefined) return [];
  const [awayIds, stayingIds] = [away.map(({ id }) => id), staying.map(({ id }) => id)];
  // Membership changes need consensus among the nodes that own partitions, so a majority of those nodes must remain.
  const owners = [...new Set(members.record.owners.flat())];
  if (2 * owners.filter((id) => stayingIds.includes(id)).length <= owners.length) return [];
  // Make a no-op membership change first. A node whose disk was replaced cannot vote until such a change has registered its new disk.
  await members.wish(new Map(awayIds.map((id) => [id, { weight: 1 }])));
  network.partition(awayIds, stayingIds);
  const workload = { ...plan.workload, operationsPerClient: operationsWithoutOne };
  await runWorkload({ world, cluster, workload, history });
  await world.sleep(2_000 * Math.max(plan.timing.peerDownAfterMs, plan.timing.requestTimeoutMs));
  await members.wish(new Map(awayIds.map((id) => [id, { go: 'remove' }])));
  await members.apply({ version: members.plan().version, acceptLoss: true });
  const isDone = (): boolean => members.record.members.length === staying.length;
  if (!(await cluster.waitUntil(isDone, drainWithinMicros)))
    return [`the removal of ${awayIds.join()} did not finish in time`];
  await runWorkload({ world, cluster, workload, history });
  await world.sleep(random.skewed(0, cutOffMicrosMax));
  network.heal();
  await world.sleep(random.skewed(0, drainWithinMicros / 10));
  const crashing = random.pick(away);
  if (crashing.isRunning) {
    crashing.crash({ kind: 'powerLost', unsynced: 'lose' });
    cluster.start(crashing);
  }
  const haveEnded = (): boolean =>
    members.record.removed === undefined && away.every((node) => !node.isRunning);
  const isWell = await cluster.waitUntil(haveEnded, returnWithinMicros);
  for (const id of awayIds) cluster.forget(id);
  return isWell ? [] : [`the removed members ${awayIds.join()} reconnected, but did not exit in time`];
}
