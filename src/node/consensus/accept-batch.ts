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
import { buildRun, type EntryRun, type RunPage } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { RefusedRecord } from '../../protocol/messages.ts';
import type { Span } from '../../ports/tracing.ts';
import { withSpan, type NodeContext } from '../quorum/node-context.ts';
import type { CallResult } from '../peers/rpc/remote-calls.ts';
import {
  classifyRefusal,
  computeRefusalGraceMs,
  type QuorumSizes,
  type AcceptResult,
} from '../quorum/quorum-sizes.ts';

/** The largest prepare quorum that the fast path can form: this node and one other replica (F1). */
export const fastPathQuorumMax = 2;

/** Whether this node can use the fast path for keys with these replicas. */
export function canUseFastPath(
  { nodeContext, quorums }: { readonly nodeContext: NodeContext; readonly quorums: QuorumSizes },
  { replicaIds, isMoving }: ReplicaSet,
): boolean {
  const { config, isUp } = nodeContext;
  let liveCount = 0;
  for (const replicaId of replicaIds) if (replicaId === config.id || isUp(replicaId)) liveCount++;
  return (
    quorums.prepare <= fastPathQuorumMax &&
    !isMoving &&
    replicaIds.includes(config.id) &&
    liveCount >= Math.max(quorums.prepare, quorums.accept)
  );
}

/** How long to wait for the remaining replicas when all replies so far have been refusals. */
const refusalGraceMs = 20;

export interface ProposedVersion {
  readonly record: StoredRecord;
  /** The new pages, if the value is a large collection that is stored as a B+tree. */
  readonly pages: readonly RunPage[];
  /** The trace span of the client's request; undefined if the request is not traced. */
  readonly span?: Span | undefined;
  /** Called exactly once, with the result of the accept. `cause` is set if full disks rule out a quorum. */
  readonly onResult: (result: AcceptResult, cause?: 'full disks') => void;
}

export interface AcceptBatchOptions {
  readonly nodeContext: NodeContext;
  readonly replicaSet: ReplicaSet;
  /** The size of the accept quorum. */
  readonly quorumSize: number;
  readonly path: 'write' | 'change';
  readonly proposals: readonly ProposedVersion[];
}

export class AcceptBatch {
  readonly #options: AcceptBatchOptions;
  readonly #entryRun: EntryRun;
  readonly #oldestTimestampMs: number;
  readonly #sentAtMs: number;
  readonly #tallies: AckTallies;
  /** For each version, the number of replicas that refused the accept request. On the fast path, this excludes the local replica. */
  readonly #refusalCounts: number[];
  /** The number of replicas that had no disk space for a version, by its index. */
  #fullDiskCounts: Map<number, number> | undefined;
  /** For each version, whether this node has started to store its own copy. */
  readonly #isStoredLocally: boolean[];
  readonly #isSettled: boolean[];
  readonly #recipients: readonly NodeId[];
  /** The replicas in `#recipients` that have not replied yet. */
  readonly #pendingReplicas: Set<NodeId>;
  /** Replicas that did not confirm in time, and so may lack the versions. */
  readonly #unresponsiveReplicas: NodeId[] = [];
  /** The number of RPCs and local writes in flight. */
  #inFlightCount = 0;

  constructor(options: AcceptBatchOptions) {
    const { proposals, replicaSet, quorumSize, path } = options;
    const nodeContext = withSpan(options.nodeContext, proposals.find(({ span }) => span !== undefined)?.span);
    this.#options = nodeContext === options.nodeContext ? options : { ...options, nodeContext };
    const pages: RunPage[] = [];
    for (const proposal of proposals) for (const page of proposal.pages) pages.push(page);
    const records = proposals.map(({ record }) => record);
    this.#entryRun = buildRun(records, nodeContext.checksum, pages);
    this.#oldestTimestampMs = records.reduce((earliest, { wallMs }) => Math.min(earliest, wallMs), Infinity);
    this.#sentAtMs = nodeContext.clock.monotonicNow();
    this.#recipients = replicaSet.replicaIds.filter(
      (replicaId) => path === 'write' || replicaId !== nodeContext.config.id,
    );
    this.#pendingReplicas = new Set(this.#recipients);
    this.#tallies = new AckTallies(replicaSet, quorumSize, proposals.length);
    this.#refusalCounts = new Array<number>(proposals.length).fill(0);
    this.#isStoredLocally = new Array<boolean>(proposals.length).fill(false);
    this.#isSettled = new Array<boolean>(proposals.length).fill(false);
  }

  start(): void {
    const { nodeContext, path } = this.#options;
    const { rpc, config, isUp, inFlightWrites } = nodeContext;
    const { requestTimeoutMs: timeoutMs } = config.timing;
    const run = this.#entryRun;
    // Keep the tombstone floor below the versions' timestamps while their RPCs are in flight.
    inFlightWrites.begin(this.#oldestTimestampMs);
    this.#inFlightCount = this.#recipients.length + 1;
    // The prepare phase may already have taken up to one request timeout since the ballots were generated.
    const ageMsMax = path === 'write' ? 2 * timeoutMs : timeoutMs;
    const peers: NodeId[] = [];
    for (const replicaId of this.#recipients) {
      if (replicaId === config.id) continue;
      if (isUp(replicaId)) peers.push(replicaId);
      else this.#onReply(replicaId, { kind: 'unreachable' });
    }
    if (this.#recipients.length === 0) this.#storeLocally([...this.#isStoredLocally.keys()]);
    const put = { kind: 'put', hintFor: undefined, path, ageMsMax, run } as const;
    if (peers.length > 0)
      rpc.call(peers, put, timeoutMs, (replicaId, result) => this.#onReply(replicaId, result));
    if (this.#recipients.includes(config.id)) {
      void this.#putLocally(run).then((refusals) =>
        this.#onReply(config.id, { kind: 'stored', count: run.records.length, refusals }),
      );
    }
    this.#onOperationDone();
  }

  /**
   * Tallies one replica's reply. The reply is ignored if the placement has changed or the request timeout has passed. The time limit is
   * needed for safety: a replica that has lost its disk assumes that, after one request timeout, no proposer still relies on its lost
   * promises.
   */
  #onReply(replicaId: NodeId, result: CallResult): void {
    const { nodeContext, replicaSet, proposals, path } = this.#options;
    const { rpc, clock, config } = nodeContext;
    assert(this.#pendingReplicas.delete(replicaId), 'each acceptor must reply only once');
    const isLate = rpc.isStopped || clock.monotonicNow() - this.#sentAtMs > config.timing.requestTimeoutMs;
    const isStored = !isLate && result.kind === 'stored' && result.count === proposals.length;
    if (!isStored && replicaId !== config.id) this.#unresponsiveReplicas.push(replicaId);
    const refusedIndexes = isStored ? toIndexSet(result.refusals) : undefined;
    const weight = voteWeight(replicaSet, replicaId);
    if (isStored) for (const refusal of result.refusals) this.#countFullDisk(refusal.index, refusal);
    const indexesToStore: number[] = [];
    for (let index = 0; index < proposals.length; index++) {
      const isAccepted = isStored && refusedIndexes?.has(index) !== true;
      const needsLocalCopy =
        path === 'change' && this.#isStoredLocally[index] === false && this.#isSettled[index] === false;
      if (isAccepted && needsLocalCopy) indexesToStore.push(index);
      if (isStored && !isAccepted) this.#refusalCounts[index] = (this.#refusalCounts[index] ?? 0) + 1;
      this.#tallies.add(weight, isAccepted, index);
    }
    if (indexesToStore.length > 0) this.#storeLocally(indexesToStore);
    for (let index = 0; index < proposals.length; index++) this.#settle(index);
    if (isStored) for (const refusal of result.refusals) this.#startRefusalGrace(refusal.index, refusal);
    this.#onOperationDone();
  }

  /** Stores this node's own copies of the versions, once another replica has accepted them (F4). */
  #storeLocally(indexes: readonly number[]): void {
    const { nodeContext, replicaSet } = this.#options;
    const { config } = nodeContext;
    this.#inFlightCount++;
    for (const index of indexes) {
      const isAcceptedByPeer = this.#recipients.length === 0 || this.#tallies.acks(index) > 0;
      assert(isAcceptedByPeer, 'on the fast path, another acceptor must accept before the proposer does');
      this.#isStoredLocally[index] = true;
    }
    void this.#putLocally(this.#encodeSubset(indexes)).then((refusals) => {
      const refusedIndexes = toIndexSet(refusals);
      const weight = nodeContext.rpc.isStopped ? 0 : voteWeight(replicaSet, config.id);
      for (const refusal of refusals) this.#countFullDisk(indexes[refusal.index] ?? -1, refusal);
      let position = 0;
      for (const index of indexes) {
        const isAccepted = refusedIndexes?.has(position++) !== true;
        this.#releasePromise(index, isAccepted);
        if (weight !== 0) this.#tallies.add(weight, isAccepted, index);
        this.#settle(index);
      }
      for (const refusal of refusals) this.#startRefusalGrace(indexes[refusal.index] ?? -1, refusal);
      this.#onOperationDone();
    });
  }

  #putLocally(run: EntryRun): Promise<readonly RefusedRecord[]> {
    const { nodeContext, path } = this.#options;
    const { replica, config } = nodeContext;
    const origin = replica.arrivals.encodeOrigin(path, config.id);
    // The prepare phase, or the wait for another replica's reply, may already have taken up to one request timeout.
    return replica.put(run, { origin, ageMsMax: 2 * config.timing.requestTimeoutMs, path });
  }

  /** Encodes a subset of the versions as a separate batch of log entries. */
  #encodeSubset(indexes: readonly number[]): EntryRun {
    const { nodeContext, proposals } = this.#options;
    if (indexes.length === proposals.length) return this.#entryRun;
    const subset = indexes.flatMap((index) => proposals[index] ?? []);
    const records = subset.map(({ record }) => record);
    return buildRun(
      records,
      nodeContext.checksum,
      subset.flatMap(({ pages }) => pages),
    );
  }

  #countFullDisk(index: number, { code }: RefusedRecord): void {
    if (code !== 'DISK_FULL') return;
    const counts = (this.#fullDiskCounts ??= new Map<number, number>());
    counts.set(index, (counts.get(index) ?? 0) + 1);
  }

  /** Whether too few of the replicas that answer have disk space for a version. */
  #areDisksFull(index: number): boolean {
    const { replicaSet, quorumSize } = this.#options;
    const fullCount = this.#fullDiskCounts?.get(index) ?? 0;
    const usableCount = replicaSet.replicaIds.length - this.#unresponsiveReplicas.length - fullCount;
    return fullCount > 0 && usableCount < quorumSize;
  }

  /** Shortens the wait for the other replicas after a refusal: the key is contended, and silent replicas may be stalled. */
  #startRefusalGrace(index: number, refusal: RefusedRecord): void {
    if (this.#isSettled[index] !== false) return;
    const { nodeContext } = this.#options;
    nodeContext.clock.startTimer(
      computeRefusalGraceMs(nodeContext, this.#pendingReplicas, classifyRefusal(refusal)),
      () => this.#fail(index),
    );
  }

  #settle(index: number): void {
    if (this.#isSettled[index] === true || !this.#tallies.isDecided(index)) return;
    if (!this.#tallies.isMet(index)) return this.#onNoQuorum(index);
    this.#isSettled[index] = true;
    const { proposals, nodeContext, path } = this.#options;
    assert(
      path === 'write' || this.#isStoredLocally[index] === true,
      'on the fast path, the proposer must store a chosen version',
    );
    const proposal = proposals[index];
    if (proposal === undefined) return;
    // A transaction's write intents are not sent to other regions, since those regions can't tell whether the transaction commits.
    if (!proposal.record.isIntent) nodeContext.regionSender?.send(proposal.record, proposal.pages);
    proposal.onResult('chosen');
  }

  #onNoQuorum(index: number): void {
    // Wait briefly if all replies so far are refusals. If the other replicas refuse too, the result is a definite `refused` instead of
    // `missed`.
    const mayBeRefused =
      this.#pendingReplicas.size > 0 &&
      this.#refusalCounts[index] === this.#recipients.length - this.#pendingReplicas.size;
    if (!mayBeRefused) return this.#fail(index);
    this.#options.nodeContext.clock.startTimer(refusalGraceMs, () => this.#fail(index));
  }

  #fail(index: number): void {
    if (this.#isSettled[index] === true) return;
    this.#isSettled[index] = true;
    if (this.#options.path === 'change' && this.#isStoredLocally[index] === false)
      this.#releasePromise(index, false);
    const result = this.#refusalCounts[index] === this.#recipients.length ? 'refused' : 'missed';
    assert(
      result === 'missed' || this.#tallies.acks(index) === 0,
      'a version that an acceptor holds must not count as refused',
    );
    this.#options.proposals[index]?.onResult(result, this.#areDisksFull(index) ? 'full disks' : undefined);
  }

  #releasePromise(index: number, isAccepted: boolean): void {
    const record = this.#options.proposals[index]?.record;
    if (record !== undefined)
      this.#options.nodeContext.replica.promises.releasePromise(record, record, isAccepted);
  }

  /**
   * Called when an RPC or a local write finishes. After the last one, finishes the batch, and stores hints of the chosen versions for the
   * replicas that did not reply.
   */
  #onOperationDone(): void {
    if (--this.#inFlightCount > 0) return;
    const { nodeContext, proposals } = this.#options;
    for (let index = 0; index < proposals.length; index++)
      if (this.#isSettled[index] === false) this.#fail(index);
    const endWrite = (): void => nodeContext.inFlightWrites.end(this.#oldestTimestampMs);
    if (this.#unresponsiveReplicas.length === 0) return endWrite();
    const chosenIndexes = [...this.#isStoredLocally.keys()].filter((index) => this.#tallies.isMet(index));
    if (chosenIndexes.length === 0) return endWrite();
    const records = chosenIndexes.flatMap((index) => proposals[index]?.record ?? []);
    void Promise.all(
      this.#unresponsiveReplicas.map((replicaId) => storeConsensusHints(nodeContext, replicaId, records)),
    ).then(endWrite);
  }
}

/** Stores chosen versions as hints for a replica that has not replied. */
export async function storeConsensusHints(
  { config, replica, isUp, hintAdmission, clock, checksum }: NodeContext,
  replicaId: NodeId,
  records: readonly StoredRecord[],
): Promise<void> {
  if (config.hintedHandoff === false) return;
  const nowMs = clock.monotonicNow();
  const admitted = records.filter(() => !isUp(replicaId) || hintAdmission.admit(replicaId, nowMs));
  if (admitted.length === 0) return;
  const origin = replica.arrivals.encodeOrigin('write', config.id);
  await replica.store(buildRun(admitted, checksum), { hintFor: replicaId, origin });
}

function toIndexSet(refusals: readonly RefusedRecord[]): ReadonlySet<number> | undefined {
  return refusals.length === 0 ? undefined : new Set(refusals.map(({ index }) => index));
}
