/**
 * Scenario: the nodes file changes between full restarts of a cluster: up to three members are added, a dead member is removed, or both.
 *
 * Clients write during faults. Then one node dies, and other nodes keep hints for it. All nodes are stopped, get another nodes file and
 * start again, into more faults. This happens twice. All data kept for former owners must reach the current owners.
 *
 * Then up to half of the nodes are partitioned away, and the other nodes remove them while clients write and delete on both sides. Under
 * `sloppy` quorums each side acknowledges writes alone. The removed nodes come back, hand over their records, and exit. Clusters that are
 * too small to lose a member only grow.
 *
 * At the end no hint may be left, every record must be on its owners and nowhere else, no acknowledged write or delete may be missing, and
 * the tombstone GC watermark must have passed the last write.
 */

import type { Member } from '../../core/config.ts';
import { withForgottenDeletes } from '../clients/forgotten-deletes.ts';
import { SimClient } from '../clients/sim-client.ts';
import { keyNames, runWorkload } from '../clients/workload.ts';
import { misplacedIn } from '../held-by-nodes.ts';
import { plannedCluster, plannedMember } from '../plans/planned-cluster.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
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
/** More than one, so that several owners of a key may change at once. */
const addedMax = 3;
/** Nodes look every ten seconds for hints whose target is no longer an owner, and hand them over with pauses of up to ten seconds. */
const drainWithinMicros = 60_000_000;
/** Within this time a removed member that returns has handed over all its records, even if it crashes once. */
const returnWithinMicros = 120_000_000;
/** How long members are cut off after they were removed. */
const cutOffMicrosMax = 20_000_000;
/** Operations of each client while one node is dead: enough for hints to be kept for it. */
const operationsWithoutOne = 15;

export const membersChange: Scenario = {
  name: 'members-change',
  rarePaths,
  planFrom: withChangingMembers,
  play,
};

/**
 * Adjusts the drawn plan for a fast-advancing tombstone GC watermark. The quorum mode stays, so under `sloppy` a write may exist only as
 * hints.
 */
function withChangingMembers(plan: SwarmPlan): SwarmPlan {
  const withFastFloors = withFloors(plan);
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
    // One change at a time, with replicas in sync before the next change, as operators are told to do.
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

/** One node dies, clients continue without it, and all nodes are started again with another nodes file. */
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
  // A member is taken out only if there are more members than replicas, and its keys have other copies.
  const { n } = plan.quorum;
  const isTakenOut = n > 1 && members.length > n && random.below(2) === 0;
  const numbers = members.map(({ id }) => Number(id.slice(1)));
  const added = Array.from({ length: random.below(addedMax) + (isTakenOut ? 0 : 1) }, (_, index) =>
    plannedMember(plan, Math.max(...numbers) + 1 + index),
  );
  const changed = [...members.filter(({ id }) => !isTakenOut || id !== dead.id), ...added];
  cluster.powerLoss('lose');
  cluster.changeMembers(changed);
  world.note(`the nodes file names ${changed.map(({ id }) => id).join(', ')}`);
  world.sometimes.count(isTakenOut ? 'members.taken-out' : 'members.joined');
  await cluster.startAll(startWithinMicros);
  return changed;
}

/** Partitions some members away, removes them, and lets them come back. Resolves to a message for each problem. */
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
  // Membership changes need consensus among the owners, so a majority of them must remain.
  const owners = [...new Set(members.record.owners.flat())];
  if (2 * owners.filter((id) => stayingIds.includes(id)).length <= owners.length) return [];
  // Force a new version of the cluster record. It registers replaced disks, whose nodes cannot vote until then.
  await members.wish(new Map(awayIds.map((id) => [id, { weight: 1 }])));
  network.partition(awayIds, stayingIds);
  const workload = { ...plan.workload, operationsPerClient: operationsWithoutOne };
  await runWorkload({ world, cluster, workload, history });
  await world.sleep(2_000 * Math.max(plan.timing.peerDownAfterMs, plan.timing.requestTimeoutMs));
  await members.wish(new Map(awayIds.map((id) => [id, { go: 'remove' }])));
  await members.apply({ version: members.plan().version, acceptLoss: true });
  const isDone = (): boolean => members.record.members.length === staying.length;
  if (!(await cluster.waitUntil(isDone, drainWithinMicros))) return [`${awayIds.join()} can't be removed`];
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
  return isWell ? [] : [`${awayIds.join()} came back, but did not exit`];
}
