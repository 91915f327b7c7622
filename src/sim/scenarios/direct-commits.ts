/**
 * Scenario: three nodes with the default quorums, on which transactions commit directly. Writers send their transactions through one node for a
 * while, and observers read and update the same keys through any node, mostly one key at a time.
 *
 * Random faults seldom hit a commit in flight. So, besides the seed's faults, an ambush leaves a coordinator in doubt about a transaction that
 * only one peer has. Backups are taken meanwhile, and in a quarter of the runs a fourth node joins. At the end, the lists are read as
 * of random instants of the run, as by `restore --as-of`.
 */

import type { ClusterRecord } from '../../core/cluster/cluster-record.ts';
import { StoreError } from '../../core/errors.ts';
import type { NodeApi } from '../../node/node-api.ts';
import {
  checkBackupIsWhole,
  checkListsAreSerializable,
  type Lists,
} from '../checkers/lists-are-serializable.ts';
import { checkRecoveryIsPastState, type Recovery } from '../checkers/recoveries-are-past-states.ts';
import {
  listKeys,
  ListTransactions,
  readBackedUpLists,
  readPastLists,
} from '../clients/list-transactions.ts';
import { SimClient } from '../clients/sim-client.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { createPlannedCluster, createPlannedMember } from '../plans/planned-cluster.ts';
import type { SwarmPlan } from '../plans/swarm-plan.ts';
import { takeConsistentBackup } from '../sim-backup.ts';
import type { SimNode } from '../sim-node.ts';
import { ClockSamples, readPast } from '../sim-recovery.ts';
import { atomicUpdates, buildReport } from './atomic-updates.ts';
import { runWithFaults, startTimeoutMicros, type ClientScenarioContext } from './fault-phase.ts';
import { awaitQuiescence } from './quiescence.ts';
import { retryWithoutLoss } from './retry-without-loss.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';

const coveragePoints = [
  'commit-path.direct',
  'direct.grants-yielded',
  'direct.recovered-entries',
  'direct.recovery-adopt',
  'direct.recovery-discard',
  'direct.recovery-rewrite',
  'direct.recovery-wait',
  'lists.backups',
  'lists.joins',
  'lists.recoveries',
];

/** Never full. Transactions on its key take two phases, and so leave intents among the direct commits of the same node. */
const caches = [{ prefix: 'f', bytes: 1_000_000_000 }];
const ambushCount = 6;
const [writerCount, observerCount] = [2, 2];
const pauseMicrosMax = 300_000;
const recoveryCount = 12;
const sampleMicros = 20_000;
const joinTriesMax = 30;
const finishTimeoutMicros = 120_000_000;

export const directCommits: Scenario = { name: 'direct-commits', coveragePoints, adaptPlan, runScenario };

/** The plan with the settings that the direct commit needs. */
export function withDirectCommits(anyPlan: SwarmPlan): SwarmPlan {
  const { upgradedAtMicros: _upgradedAtMicros, ...plan } = anyPlan;
  const quorum = { n: 3, r: 2, w: 2 };
  return {
    ...plan,
    nodes: 3,
    workers: 1,
    zones: 1,
    quorum,
    quorumMode: 'strict',
    durability: { mode: 'always' },
  };
}

/** Faults are far enough apart for all nodes to be healthy in between. */
function adaptPlan(basePlan: SwarmPlan): SwarmPlan {
  const plan = atomicUpdates.adaptPlan(withDirectCommits(basePlan));
  const faults = { ...plan.faults, clockSteps: false, clockStepsOfAll: false };
  const faultPauseMicros = Math.max(plan.faultPauseMicros, 10_000_000);
  return { ...plan, scenario: 'direct-commits', faults, faultPauseMicros };
}

async function runScenario({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const random = world.random.fork('direct commits');
  const cluster = createPlannedCluster(world, plan, openStore, random.below(2) === 0 ? { caches } : {});
  await cluster.startAll(startTimeoutMicros);
  const context = { world, cluster, plan, history, random };
  await cluster.waitUntil(
    () => cluster.nodes.every(({ store }) => store?.status().lossReason === false),
    startTimeoutMicros,
  );
  const coordinators = new Map<string, SimNode>();
  const lists = new ListTransactions({ world, cluster, history, coordinators });
  const backups: Lists[] = [];
  const joinsAt = random.below(4) === 0 && plan.nodes === 3 ? ambushCount - 1 : undefined;
  let isOver = false;
  const repeat = async (label: string, step: (stream: SimRandom) => Promise<unknown>): Promise<void> => {
    for (const stream = random.fork(label); !isOver; await world.sleep(stream.skewed(1, pauseMicrosMax)))
      await step(stream);
  };
  const backUp = async (): Promise<void> => {
    const records = await takeConsistentBackup(context, random.pick(cluster.nodes));
    if (records === undefined) return;
    world.coverage.count('lists.backups');
    backups.push(readBackedUpLists(records));
  };
  const disturb = async (): Promise<void> => {
    for (let index = 0; index < ambushCount; index++) {
      await world.sleep(random.between(500_000, 2_500_000));
      const meanwhile = index === joinsAt ? () => join(context) : random.below(3) === 0 ? backUp : undefined;
      await ambush(context, coordinators.get('writers') ?? random.pick(cluster.nodes), meanwhile);
    }
    isOver = true;
  };
  const clocks = new ClockSamples(context);
  const instants = { any: [] as number[], inDoubt: [] as number[] };
  const followClocks = async (): Promise<void> => {
    for (; !isOver; await world.sleep(sampleMicros)) {
      const isInDoubt = cluster.nodes.some(({ store }) => store?.commits.heldKeys.isEmpty !== true);
      instants[isInDoubt ? 'inDoubt' : 'any'].push(Math.floor(clocks.take()));
    }
  };
  const faults = await runWithFaults(context, () =>
    Promise.all([
      followClocks(),
      disturb(),
      ...Array.from({ length: writerCount }, (_, index) =>
        repeat(`writer ${index}`, (stream) => write(lists, stream)),
      ),
      ...Array.from({ length: observerCount }, (_, index) =>
        repeat(`observer ${index}`, (stream) => observe(lists, stream)),
      ),
    ]),
  );
  const isMoved = (): boolean =>
    cluster.nodes.every(({ api }) => api !== undefined && api.members.record.next === undefined);
  await cluster.startAll(startTimeoutMicros);
  if (joinsAt !== undefined && world.coverage.read('lists.joins') === 0) await join(context);
  const errors = (await cluster.waitUntil(isMoved, finishTimeoutMicros)) ? [] : ['the join did not finish'];
  errors.push(...(await awaitQuiescence(context)));
  const final = new Map<string, readonly number[]>();
  for (const key of listKeys) {
    // An update ends the doubt about any earlier one.
    const readKey = async (): Promise<boolean> => {
      for (let attempt = 0; attempt < 5 && !final.has(key); attempt++) {
        const list =
          (await lists.append(random, 'writers', { keys: [key], writes: [key] })) &&
          (await lists.read(random, [key]));
        if (list) final.set(key, list.get(key) ?? []);
      }
      return final.has(key);
    };
    if (!(await retryWithoutLoss(cluster, readKey))) errors.push(`the list ${key} could not be updated`);
  }
  const { transactions } = lists;
  const recoveries = errors.length === 0 ? await recover(context, clocks, Object.values(instants)) : [];
  const violations = [
    ...recoveries.flatMap((recovery) => checkRecoveryIsPastState(transactions, recovery, final)),
    ...(errors.length === 0 ? checkListsAreSerializable(transactions, final) : []),
    ...backups.flatMap((backup) => checkBackupIsWhole(transactions, backup)),
  ];
  return buildReport(transactions, { faults, errors, violations });
}

/** Reads the lists as of some instants of each kind, from all nodes or from all but one. */
async function recover(
  context: ClientScenarioContext,
  clocks: ClockSamples,
  instantsByKind: readonly (readonly number[])[],
): Promise<readonly Recovery[]> {
  const { world, cluster, random } = context;
  const recoveries: Recovery[] = [];
  for (let index = 0; index < recoveryCount; index++) {
    const asOfMs = random.pick(random.pick(instantsByKind.filter(({ length }) => length > 0)));
    const omitted = random.below(3) === 0 ? random.pick(cluster.nodes) : undefined;
    const nodes = cluster.nodes.filter((node) => node !== omitted);
    const lists = await readPast(context, { asOfMs, nodes }, readPastLists);
    world.coverage.count(lists === undefined ? 'lists.recoveries-refused' : 'lists.recoveries');
    if (lists !== undefined) recoveries.push({ lists, ...clocks.locate(asOfMs) });
  }
  return recoveries;
}

function pickKeys(random: SimRandom, count: number): readonly string[] {
  return [...new Set(Array.from({ length: count }, () => random.pick(listKeys)))];
}

function write(lists: ListTransactions, random: SimRandom): Promise<unknown> {
  const keys = pickKeys(random, random.between(2, 4));
  return lists.append(random, 'writers', { keys, writes: keys.slice(0, random.between(1, 4)) });
}

function observe(lists: ListTransactions, random: SimRandom): Promise<unknown> {
  const keys = pickKeys(random, random.below(6) === 0 ? 2 : 1);
  return random.below(30) === 0
    ? lists.append(random, 'observers', { keys, writes: keys })
    : lists.read(random, keys);
}

/**
 * Lets the coordinator's next commit reach only one peer, and drops the reply. The coordinator may then crash, and that peer may lose its disk.
 * For a while, the coordinator can reach only the other peer, or none.
 */
async function ambush(
  { world, cluster, plan, random }: ClientScenarioContext,
  coordinator: SimNode,
  meanwhile: (() => Promise<void>) | undefined,
): Promise<void> {
  const { network, nodes } = cluster;
  const peers = nodes.filter((node) => node !== coordinator);
  const [acceptor, other] = random.below(2) === 0 ? peers : peers.toReversed();
  if (acceptor === undefined || other === undefined) return;
  const isHolding = (): boolean => coordinator.store?.commits.heldKeys.isEmpty === false;
  if (!(await cluster.waitUntil(isHolding, 2_000_000, 200))) return await meanwhile?.();
  network.block(coordinator.id, other.id);
  network.block(acceptor.id, coordinator.id);
  await world.sleep(random.skewed(1_000, 100_000));
  const victim = [coordinator, coordinator, acceptor][random.below(4)];
  victim?.crash({ kind: 'killed', unsynced: 'lose' });
  // Only the first node may lose durable data, as with the seed's faults.
  if (victim === nodes[0] && plan.frailNodes > 0 && plan.faults.emptyDisks) victim?.replaceDisk();
  await Promise.all([world.sleep(random.skewed(1_000, 1_500_000)), meanwhile?.()]);
  network.unblock(coordinator.id, other.id);
  if (victim !== undefined) cluster.start(victim);
  await world.sleep(random.skewed(1_000, 2_000_000));
  network.unblock(acceptor.id, coordinator.id);
}

/** Adds a fourth node, and moves partitions to it. Tries again until both have worked, because a reply may be lost. */
async function join({ world, cluster, plan, history, random }: ClientScenarioContext): Promise<void> {
  const member = createPlannedMember(plan, 4);
  const client = new SimClient({ world, history, random });
  const step = async ({
    members,
  }: NodeApi): Promise<{ readonly kind: 'record'; readonly record: ClusterRecord }> => {
    if (members.record.members.length === 3)
      await members.join([{ ...member, address: '', clients: '', disk: '' }]);
    else if (cluster.nodes.length === 4)
      await members.apply({ version: members.plan().version, acceptLoss: false });
    return { kind: 'record', record: members.record };
  };
  for (let tries = 0; tries < joinTriesMax; tries++) {
    const reply = await client.call(random.pick(cluster.nodes), (api) => step(api).catch(toRefused));
    if (reply.kind !== 'record') await world.sleep(pauseMicrosMax);
    else if (cluster.nodes.length === 3) cluster.start(cluster.addJoinedMember(member, reply.record));
    else return world.coverage.count('lists.joins');
  }
}

function toRefused(error: unknown): { readonly kind: 'refused' } {
  if (!(error instanceof StoreError)) throw error;
  return { kind: 'refused' };
}
