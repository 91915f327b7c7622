/**
 * The Paxos accept phase: sends a batch of proposed versions to their replicas, in one RPC per replica, and tallies the replies for each
 * version. Once an accept quorum holds a version, this node stores hints for the replicas that did not reply. Hints never count toward the
 * quorum (rule P2 in docs/internals/consensus.md).
 *
 * Path `write` is the normal accept, after a prepare. The replicas have promised the ballots, and the accept is sent to all of them
 * concurrently.
 *
 * Path `change` is the fast path, where one RPC is both prepare and accept. This node is a replica and has promised the ballots to itself
 * (F2). Another replica accepts on two conditions (F3): it has no other outstanding promise, and its version is no newer than the one on
 * which the proposal is based. The two replicas then form a prepare quorum. This node stores its own copy only after another replica has
 * accepted (F4). Otherwise a version that only this node holds could win over later versions that were not derived from it.
 */

import type { NodeId } from '../../core/config.ts';
import { assert } from '../../core/errors.ts';
import { voteWeight, AckTallies, type ReplicaSet } from '../../core/ring/quorum.ts';
import { runOf, type EntryRun, type RunPage } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { levelFor } from '../../core/ring/cluster-level.ts';
import type { RefusedRecord } from '../../protocol/messages.ts';
import type { Span } from '../../ports/tracing.ts';
import { contextFor, type NodeContext } from '../node-context.ts';
import type { CallResult } from '../peers/rpc/remote-calls.ts';
import { graceAfterRefusal, type QuorumSizes, type AcceptResult } from './quorum-sizes.ts';

/** The largest prepare quorum that the fast path can form: this node and one other replica (F1). */
const fastPathQuorumMax = 2;

/** Whether this node can use the fast path for keys with these replicas. */
export function canUseFastPath(
  { nodeContext, needed }: { readonly nodeContext: NodeContext; readonly needed: QuorumSizes },
  { replicaIds, isMoving }: ReplicaSet,
): boolean {
  const { config, placement, isUp } = nodeContext;
  let up = 0;
  for (const replicaId of replicaIds) if (replicaId === config.id || isUp(replicaId)) up++;
  return (
    needed.toPrepare <= fastPathQuorumMax &&
    !isMoving &&
    replicaIds.includes(config.id) &&
    up >= Math.max(needed.toPrepare, needed.toAccept) &&
    placement.level >= levelFor.fastPath
  );
}

/** How long to wait for the remaining replicas when all replies so far have been refusals. */
const lastRefusalMs = 20;

/** A proposed version of one key. */
export interface ProposedVersion {
  readonly record: StoredRecord;
  /** The new pages, if the value is a large collection that is stored as a B+tree. */
  readonly pages: readonly RunPage[];
  /** The trace span of the client's request; undefined if the request is not traced. */
  readonly span?: Span | undefined;
  /** Called exactly once, with the result of the accept. */
  readonly onResult: (result: AcceptResult) => void;
}

export interface AcceptBatchOptions {
  readonly nodeContext: NodeContext;
  readonly replicaSet: ReplicaSet;
  /** The size of the accept quorum. */
  readonly needed: number;
  readonly path: 'write' | 'change';
  readonly changes: readonly ProposedVersion[];
}

export class AcceptBatch {
  readonly #options: AcceptBatchOptions;
  readonly #run: EntryRun;
  readonly #timestampMs: number;
  readonly #sentAtMs: number;
  readonly #tallies: AckTallies;
  /** For each version, the number of replicas that refused the accept request. On the fast path, this excludes the local replica. */
  readonly #refused: number[];
  /** For each version, whether this node has started to store its own copy. */
  readonly #isOwn: boolean[];
  readonly #isSettled: boolean[];
  readonly #asked: readonly NodeId[];
  /** The replicas in `#asked` that have not replied yet. */
  readonly #awaited: Set<NodeId>;
  /** Replicas that did not confirm in time, and so may lack the versions. */
  readonly #silent: NodeId[] = [];
  /** The number of RPCs and local writes in flight. */
  #waiting = 0;

  constructor(options: AcceptBatchOptions) {
    const { changes, replicaSet, needed, path } = options;
    const nodeContext = contextFor(options.nodeContext, changes.find(({ span }) => span !== undefined)?.span);
    this.#options = nodeContext === options.nodeContext ? options : { ...options, nodeContext };
    const pages: RunPage[] = [];
    for (const change of changes) for (const page of change.pages) pages.push(page);
    const records = changes.map(({ record }) => record);
    this.#run = runOf(records, nodeContext.checksum, pages);
    this.#timestampMs = records.reduce((earliest, { wallMs }) => Math.min(earliest, wallMs), Infinity);
    this.#sentAtMs = nodeContext.clock.monotonicNow();
    this.#asked = replicaSet.replicaIds.filter(
      (replicaId) => path === 'write' || replicaId !== nodeContext.config.id,
    );
    this.#awaited = new Set(this.#asked);
    this.#tallies = new AckTallies(replicaSet, needed, changes.length);
    this.#refused = new Array<number>(changes.length).fill(0);
    this.#isOwn = new Array<boolean>(changes.length).fill(false);
    this.#isSettled = new Array<boolean>(changes.length).fill(false);
  }

  start(): void {
    const { nodeContext, path } = this.#options;
    const { calls, config, isUp, writesUnderWay } = nodeContext;
    const { requestTimeoutMs: timeoutMs } = config.timing;
    const run = this.#run;
    // Keep the tombstone GC watermark below the versions' timestamps while their RPCs are in flight.
    writesUnderWay.begin(this.#timestampMs);
    this.#waiting = this.#asked.length + 1;
    // The prepare phase may already have taken up to one request timeout since the ballots were generated.
    const ageMsMax = path === 'write' ? 2 * timeoutMs : timeoutMs;
    const peers: NodeId[] = [];
    for (const replicaId of this.#asked) {
      if (replicaId === config.id) continue;
      if (isUp(replicaId)) peers.push(replicaId);
      else this.#onResult(replicaId, { kind: 'unreachable' });
    }
    if (this.#asked.length === 0) this.#storeOwn([...this.#isOwn.keys()]);
    const put = { kind: 'put', hintFor: undefined, path, ageMsMax, run } as const;
    if (peers.length > 0)
      calls.ask(peers, put, timeoutMs, (replicaId, result) => this.#onResult(replicaId, result));
    if (this.#asked.includes(config.id)) {
      void this.#putHere(run).then((refusals) =>
        this.#onResult(config.id, { kind: 'stored', count: run.records.length, refusals }),
      );
    }
    this.#doneWithOne();
  }

  /**
   * Tallies one replica's reply. The reply is ignored if the placement has changed or the request timeout has passed. The time limit is
   * needed for safety: a replica that has lost its disk assumes that, after one request timeout, no proposer still relies on its lost
   * promises.
   */
  #onResult(replicaId: NodeId, result: CallResult): void {
    const { nodeContext, replicaSet, changes, path } = this.#options;
    const { calls, clock, config } = nodeContext;
    assert(this.#awaited.delete(replicaId), 'each acceptor must reply only once');
    const isLate = calls.isOver || clock.monotonicNow() - this.#sentAtMs > config.timing.requestTimeoutMs;
    const isStored = !isLate && result.kind === 'stored' && result.count === changes.length;
    if (!isStored && replicaId !== config.id) this.#silent.push(replicaId);
    const refused = isStored ? indexesOf(result.refusals) : undefined;
    const counts = voteWeight(replicaSet, replicaId);
    const toStore: number[] = [];
    for (let at = 0; at < changes.length; at++) {
      const isHeld = isStored && refused?.has(at) !== true;
      const lacksOwn = path === 'change' && this.#isOwn[at] === false && this.#isSettled[at] === false;
      if (isHeld && lacksOwn) toStore.push(at);
      if (isStored && !isHeld) this.#refused[at] = (this.#refused[at] ?? 0) + 1;
      this.#tallies.add(counts, isHeld, at);
    }
    if (toStore.length > 0) this.#storeOwn(toStore);
    for (let at = 0; at < changes.length; at++) this.#settle(at);
    for (const at of refused ?? []) this.#pressOthers(at);
    this.#doneWithOne();
  }

  /** Stores this node's own copies of the versions, once another replica has accepted them (F4). */
  #storeOwn(indexes: readonly number[]): void {
    const { nodeContext, replicaSet } = this.#options;
    const { config } = nodeContext;
    this.#waiting++;
    for (const at of indexes) {
      const isAccepted = this.#asked.length === 0 || this.#tallies.acks(at) > 0;
      assert(isAccepted, 'on the fast path, another acceptor must accept before the proposer does');
      this.#isOwn[at] = true;
    }
    void this.#putHere(this.#partOf(indexes)).then((refusals) => {
      const refused = indexesOf(refusals);
      const counts = nodeContext.calls.isOver ? 0 : voteWeight(replicaSet, config.id);
      let place = 0;
      for (const at of indexes) {
        const isHeld = refused?.has(place++) !== true;
        this.#endPromise(at, isHeld);
        if (counts !== 0) this.#tallies.add(counts, isHeld, at);
        this.#settle(at);
        if (!isHeld) this.#pressOthers(at);
      }
      this.#doneWithOne();
    });
  }

  #putHere(run: EntryRun): Promise<readonly RefusedRecord[]> {
    const { nodeContext, path } = this.#options;
    const { replica, config } = nodeContext;
    const origin = replica.arrivals.encodeOrigin(path, config.id);
    // The prepare phase, or the wait for another replica's reply, may already have taken up to one request timeout.
    return replica.put(run, { origin, ageMsMax: 2 * config.timing.requestTimeoutMs, path });
  }

  /** Encodes a subset of the versions as a separate batch of log entries. */
  #partOf(indexes: readonly number[]): EntryRun {
    const { nodeContext, changes } = this.#options;
    if (indexes.length === changes.length) return this.#run;
    const some = indexes.flatMap((at) => changes[at] ?? []);
    const records = some.map(({ record }) => record);
    return runOf(
      records,
      nodeContext.checksum,
      some.flatMap(({ pages }) => pages),
    );
  }

  /** Shortens the wait for the other replicas after a refusal: the key is contended, and silent replicas may be stalled. */
  #pressOthers(at: number): void {
    if (this.#isSettled[at] !== false) return;
    const { nodeContext } = this.#options;
    nodeContext.clock.startTimer(graceAfterRefusal(nodeContext, this.#awaited), () => this.#giveUp(at));
  }

  #settle(at: number): void {
    if (this.#isSettled[at] === true || !this.#tallies.isSettled(at)) return;
    if (!this.#tallies.isMet(at)) return this.#onNoQuorum(at);
    this.#isSettled[at] = true;
    const { changes, nodeContext } = this.#options;
    const change = changes[at];
    if (change === undefined) return;
    // A transaction's write intents are not sent to other regions, since those regions can't tell whether the transaction commits.
    if (!change.record.isIntent) nodeContext.regionSending?.send(change.record, change.pages);
    change.onResult('chosen');
  }

  #onNoQuorum(at: number): void {
    // Wait briefly if all replies so far are refusals. If the other replicas refuse too, the result is a definite `refused` instead of
    // `missed`.
    const mayBeRefused =
      this.#awaited.size > 0 && this.#refused[at] === this.#asked.length - this.#awaited.size;
    if (!mayBeRefused) return this.#giveUp(at);
    this.#options.nodeContext.clock.startTimer(lastRefusalMs, () => this.#giveUp(at));
  }

  #giveUp(at: number): void {
    if (this.#isSettled[at] === true) return;
    this.#isSettled[at] = true;
    if (this.#options.path === 'change' && this.#isOwn[at] === false) this.#endPromise(at, false);
    this.#options.changes[at]?.onResult(this.#refused[at] === this.#asked.length ? 'refused' : 'missed');
  }

  #endPromise(at: number, isHeld: boolean): void {
    const record = this.#options.changes[at]?.record;
    if (record !== undefined) this.#options.nodeContext.replica.promises.endPromise(record, record, isHeld);
  }

  /**
   * Called when an RPC or a local write finishes. After the last one, finishes the batch, and stores hints of the chosen versions for the
   * replicas that did not reply.
   */
  #doneWithOne(): void {
    if (--this.#waiting > 0) return;
    const { nodeContext, changes } = this.#options;
    for (let at = 0; at < changes.length; at++) if (this.#isSettled[at] === false) this.#giveUp(at);
    const end = (): void => nodeContext.writesUnderWay.end(this.#timestampMs);
    if (this.#silent.length === 0) return end();
    const held = [...this.#isOwn.keys()].filter((at) => this.#tallies.isMet(at));
    if (held.length === 0) return end();
    void Promise.all(this.#silent.map((replicaId) => this.#keepHints(replicaId, held))).then(end);
  }

  async #keepHints(replicaId: NodeId, indexes: readonly number[]): Promise<void> {
    const { config, replica, isUp, hintAdmission, clock } = this.#options.nodeContext;
    if (config.hintedHandoff === false) return;
    const nowMs = clock.monotonicNow();
    const admitted = indexes.filter(() => !isUp(replicaId) || hintAdmission.admit(replicaId, nowMs));
    if (admitted.length === 0) return;
    const origin = replica.arrivals.encodeOrigin(this.#options.path, config.id);
    await replica.store(this.#partOf(admitted), { hintFor: replicaId, origin });
  }
}

function indexesOf(refusals: readonly RefusedRecord[]): ReadonlySet<number> | undefined {
  return refusals.length === 0 ? undefined : new Set(refusals.map(({ index }) => index));
}
