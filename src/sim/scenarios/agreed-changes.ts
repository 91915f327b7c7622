/**
 * Scenario: atomic updates of a few keys through any node, mixed with blind writes, deletes and reads. Meanwhile the seed's fault plan
 * crashes nodes, wipes disks, and disturbs clocks and the network.
 *
 * If the plan uses a sloppy quorum, even an acknowledged blind write is recorded as having an unknown outcome. Reads always use a strict
 * quorum. In half of the runs, the keys are moved into a key group (keys stored as one record) during the run.
 *
 * After an unknown outcome, a client retries and passes the ids of its earlier attempts, so that the update is applied at most once. At the
 * end all faults are healed, and no Paxos promise may remain outstanding.
 */

import { noPages, BTree } from '../../core/btree/btree.ts';
import { formatDot, type Dot } from '../../core/record/dot.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import { withPages } from '../../replica/pages/tree-pages.ts';
import type { UpdateOutcome, Decision, CurrentValue } from '../../replica/requests/api/update-request.ts';
import { type ListOperation, changesFormOneLine } from '../checkers/changes-form-one-line.ts';
import { AgreeingClient, entryOf, homesOf, listIn, type AgreeingRun } from '../clients/atomic-client.ts';
import { nameGroup } from '../clients/name-group.ts';
import { keyName } from '../clients/workload.ts';
import { plannedCluster, shortPages } from '../plans/planned-cluster.ts';
import { frailNodesMax, isSloppy, withMajorityReads, type SwarmPlan } from '../plans/swarm-plan.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { rest } from './rest.ts';
import { mixedCaches, MixedLoad } from './mixed-load.ts';
import type { Scenario, ScenarioReport, ScenarioRun } from './scenario.ts';
import { brokenBy, workUnderFaults, startWithinMicros } from './under-faults.ts';

const rarePaths = [
  'agreement.claims-abandoned',
  'agreement.quick',
  'changes.repeated',
  'changes.unknown',
  'puts.agreed',
  'refused.AGREED',
  'refused.CLAIMED',
];

const keys = 2;
const clients = 5;
const operationsPerClient = 40;
const groupWithinMicros = 2_000_000;
const upgradedWithinMicros = 120_000_000;

const encoder = new TextEncoder();

export const agreedChanges: Scenario = {
  name: 'agreed-changes',
  rarePaths,
  planFrom: withAgreedChanges,
  play,
};

/**
 * Adjusts the random plan so that reads need a majority, and only as many disks may lose data as the quorums tolerate. The durability mode
 * is unchanged, because Paxos state is fsynced in every mode.
 */
function withAgreedChanges(plan: SwarmPlan): SwarmPlan {
  const sound = withMajorityReads(plan);
  const frailNodes = Math.min(plan.frailNodes, frailNodesMax(sound.quorum));
  // Wiping a disk is safe, because a node with a wiped disk does not vote in Paxos. Disk rollbacks stay disabled, because a rolled-back
  // node keeps voting until it connects to a peer that detects the rollback.
  const { emptyDisks, bitRot } = plan.faults;
  const faults = {
    ...sound.faults,
    ...(frailNodes > 0 ? { emptyDisks, bitRot } : {}),
  };
  const timing = { ...plan.timing, requestTimeoutMs: Math.min(plan.timing.requestTimeoutMs, 1_000) };
  return { ...sound, scenario: 'agreed-changes', durability: plan.durability, frailNodes, timing, faults };
}

async function play({ world, plan, openStore, history }: ScenarioRun): Promise<ScenarioReport> {
  const cluster = plannedCluster(world, plan, openStore, mixedCaches(plan));
  await cluster.startAll(startWithinMicros);
  const random = world.random.fork('changing clients');
  const operations: ListOperation[] = [];
  const run = { world, cluster, plan, operations, history, homes: homesOf(world), isSloppy: isSloppy(plan) };
  const mixed = new MixedLoad(run);
  // Update each key through Paxos first. Until a key has had a Paxos update, blind writes to it have weaker guarantees.
  const first = new ListClient(run, random.fork('first changes'));
  for (let key = 0; key < keys; key++) await first.repeat(keyName(key), 'append');
  const work = (_: unknown, index: number): Promise<void> =>
    new ListClient(run, random.fork(`client ${index}`)).work();
  let isOver = false;
  const naming = world.random.fork('group');
  const withinMicros = groupWithinMicros;
  const isNamed = naming.below(2) === 0;
  const options = { world, cluster, random: naming, withinMicros, hasFirst: false, isOver: () => isOver };
  const grouping = isNamed ? nameGroup('', options) : undefined;
  const faults = await workUnderFaults(run, () =>
    mixed.beside(() => Promise.all(Array.from({ length: clients }, work))),
  );
  isOver = true;
  await grouping;
  const troubles = [...(await cluster.whenUpgraded(upgradedWithinMicros)), ...(await rest(run))];
  const last = new ListClient(run, random.fork('last changes'));
  for (let key = 0; key < keys; key++) {
    for (const kind of ['read', 'append', 'read'] as const) {
      const operation = await last.do(keyName(key), kind);
      if (operation.endMicros === undefined)
        troubles.push(`the final ${kind} on ${keyName(key)} did not succeed`);
    }
  }
  troubles.push(...(await rest(run)));
  return reportOf(operations, {
    faults,
    troubles,
    broken: [...changesFormOneLine(operations), ...(await mixed.judge())],
  });
}

/** Builds the report of a run whose clients updated lists. */
export function reportOf(
  operations: readonly ListOperation[],
  { troubles, broken, faults }: Pick<ScenarioReport, 'broken' | 'faults'> & { readonly troubles: string[] },
): ScenarioReport {
  const changed = operations.filter(({ kind, endMicros }) => kind !== 'read' && endMicros !== undefined);
  return {
    broken: [...broken, ...brokenBy('changes-come-to-rest', troubles)],
    operations: operations.length,
    acknowledged: changed.length,
    faults,
  };
}

interface Run extends AgreeingRun {
  readonly plan: SwarmPlan;
  readonly operations: ListOperation[];
  /** Whether hints may count towards R and W. */
  readonly isSloppy: boolean;
  /** Sends an atomic update of a list to a node; `changeList` by default. */
  readonly ask?: typeof changeList;
}

/** A request to update a list. It is JSON-serialisable. */
export interface ListRequest extends Pick<ListOperation, 'id' | 'key' | 'kind'> {
  readonly isTree: boolean;
  readonly retryOf?: readonly Dot[];
}

/** A client that updates lists atomically, and retries if an outcome is unknown. */
export class ListClient {
  readonly #run: Run;
  readonly #random: SimRandom;
  readonly #agreeing: AgreeingClient;

  constructor(run: Run, random: SimRandom) {
    this.#run = run;
    this.#random = random;
    this.#agreeing = new AgreeingClient(run, random);
  }

  async work(): Promise<void> {
    const { world, plan } = this.#run;
    const kinds = [
      'append',
      'append',
      'append',
      'begin',
      'begin',
      'replace',
      'delete',
      'read',
      'read',
      'read',
    ] as const;
    for (let done = 0; done < operationsPerClient; done++) {
      if (this.#random.below(2) === 0)
        await world.sleep(this.#random.skewed(0, plan.workload.pauseMicrosMax));
      await this.do(keyName(this.#random.below(keys)), this.#random.pick(kinds));
    }
  }

  /** Repeats an operation until it succeeds. */
  async repeat(key: string, kind: ListOperation['kind']): Promise<void> {
    while ((await this.do(key, kind)).endMicros === undefined) await this.#run.world.sleep(1_000_000);
  }

  async do(key: string, kind: ListOperation['kind']): Promise<ListOperation> {
    const { operations, world } = this.#run;
    const { scheduler } = world;
    const operation: ListOperation = {
      id: operations.length + 1,
      key,
      kind,
      startMicros: scheduler.nowMicros,
    };
    operations.push(operation);
    const end = (shown: ListOperation['shown']): void => {
      operation.endMicros = scheduler.nowMicros;
      if (shown !== undefined) operation.shown = shown;
    };
    if (kind === 'read') await this.#read(operation, end);
    // A replace does not depend on the old value, so send half of them as blind writes.
    else if (kind === 'replace' && this.#random.below(2) === 0) await this.#put(operation, end);
    else await this.#change(operation, end);
    this.#tell(operation);
    return operation;
  }

  #tell({ id, kind, key, startMicros, endMicros, isRefused, shown }: ListOperation): void {
    const { narrator } = this.#run.world;
    if (narrator?.concerns(encoder.encode(key)) !== true) return;
    const told = shown === undefined ? 'nothing' : `[${shown.list.join(' ')}] at ${formatDot(shown.dot)}`;
    const outcome =
      endMicros === undefined ? (isRefused === true ? 'refused' : 'unknown') : `returned ${told}`;
    narrator.tell(`client: ${kind} #${id}, sent at ${(startMicros / 1000).toFixed(3)} ms: ${outcome}`);
  }

  async #read({ key }: ListOperation, end: (shown: ListOperation['shown']) => void): Promise<void> {
    const node = this.#random.pick(this.#run.cluster.nodes);
    let list: readonly number[] | undefined;
    const outcome = await this.#agreeing.client.call(node, async (api) => {
      const read = await api.get({ key: encoder.encode(key), quorumMode: 'strict' });
      if (read.kind !== 'found') return read;
      const pages = api.pagesOf(read);
      const found = await withPages(pages, () => listIn(read.version.value, pages?.trees));
      list = found?.result;
      return read;
    });
    if (outcome.kind === 'found') {
      // If some pages of the value are unavailable, the read is recorded as unanswered.
      if (list !== undefined) end({ dot: outcome.version.dot, list });
    }
    // A deleted key has no version to record once its tombstone has been purged.
    else if (outcome.kind === 'missing')
      end(outcome.fingerprint && { dot: outcome.fingerprint.dot, list: [] });
  }

  async #put(operation: ListOperation, end: (shown: ListOperation['shown']) => void): Promise<void> {
    const { id, key } = operation;
    const request = { key: encoder.encode(key), value: encoder.encode(String(id)) };
    const outcome = await this.#agreeing.client.call(this.#agreeing.nodeFor(key), (api) => api.put(request));
    if (outcome.kind === 'stored' && !this.#run.isSloppy) end({ dot: outcome.dot, list: [id] });
    else operation.isRefused = outcome.kind === 'refused' || outcome.kind === 'not-sent';
  }

  async #change(operation: ListOperation, end: (shown: ListOperation['shown']) => void): Promise<void> {
    const { ask = changeList } = this.#run;
    const { id, key, kind } = operation;
    const isTree = isLong(key);
    const outcome = await this.#agreeing.change(operation, 'changes', (api, retry) =>
      ask(api, { id, key, kind, isTree, ...retry }),
    );
    if (outcome?.kind === 'repeated') end(undefined);
    // A deleted key may have no version.
    if (outcome?.kind === 'done') end(outcome.dot && { dot: outcome.dot, list: outcome.result });
  }
}

/** Updates a list atomically, and returns the new list. */
export function changeList(api: NodeApi, request: ListRequest): Promise<UpdateOutcome<readonly number[]>> {
  const { key, retryOf } = request;
  const decide = (held: CurrentValue | undefined): Decision<readonly number[]> => decisionOn(request, held);
  return api.update({ key: encoder.encode(key), decide, ...(retryOf === undefined ? {} : { retryOf }) });
}

function decisionOn(
  { id, kind, isTree }: ListRequest,
  held: CurrentValue | undefined,
): Decision<readonly number[]> {
  const list = held === undefined ? [] : listIn(held.value, held.trees);
  const put = (next: readonly number[]): Decision<readonly number[]> => {
    if (!isTree) return { mutation: { kind: 'put', value: encoder.encode(next.join(',')) }, result: next };
    const [tree] = kind === 'append' ? (held?.trees ?? []) : [];
    const added = tree === undefined ? next : next.slice(-1);
    const entries = added.map(entryOf);
    const trees = [
      tree === undefined ? BTree.of(entries, noPages, shortPages) : tree.insertAt(tree.length, entries),
    ];
    return { mutation: { kind: 'put-trees', trees, contentType: '' }, result: next };
  };
  if (kind === 'append') return put([...list, id]);
  if (kind === 'replace') return put([id]);
  if (kind === 'begin' && held === undefined) return put([id]);
  if (kind === 'delete') return { mutation: { kind: 'delete' }, result: [] };
  return { mutation: { kind: 'keep' }, result: list };
}

/** Whether the list at this key is stored as a B+tree, provided that the cluster supports B+tree values. */
function isLong(key: string): boolean {
  return /[13579]$|^long/.test(key);
}
