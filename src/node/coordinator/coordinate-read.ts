/**
 * Coordinates the quorum reads of one event-loop tick that go to the same nodes, with one RPC to each node.
 *
 * One node returns the full records: this node, if it is a replica. The other nodes return a fingerprint of a few bytes per key, like a
 * digest read in Cassandra (core/record/fingerprint.ts). A read is answered once R nodes report the same version, or all report that the
 * key is absent. A node that may have lost acknowledged writes of the key replies "unknown". If the replies differ or one is unknown, the
 * versions are fetched and merged (reconcile-read.ts).
 *
 * For a record that is large or does not fit in the reply, the node returns only its size, and the key is read again in a batch that fits.
 * The client's request first reserves the memory for a large record.
 * A batch with a large record ignores the replies that arrive after it is done, so those cause no read repair.
 *
 * Invariant: for every pending read, all replies so far are equal.
 */

import type { NodeId } from '../../core/config.ts';
import { Fingerprints, packTokens } from '../../core/record/fingerprint.ts';
import { compareTimes } from '../../core/clock/hybrid-logical-clock.ts';
import { limits } from '../../core/limits.ts';
import { voteWeight, jointVote, type ReplicaSet } from '../../core/ring/quorum.ts';
import { readsAsDeleted, type StoredRecord, type Version } from '../../core/record/record.ts';
import type { ReplicaRecords } from '../../protocol/messages.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { largeRecordBytes } from '../replica/replica-reads.ts';
import type { LargeFetchLimiter } from '../requests/admission/large-fetch-limiter.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import { ReadFanOut } from '../quorum/read-fan-out.ts';
import type { ReadRepair } from '../quorum/read-repair.ts';
import { readIntent } from '../quorum/ledger-reads.ts';
import { isIntact, reconcileRead, createUnavailableOutcome } from '../quorum/reconcile-read.ts';
import type { ReadRequest } from '../requests/api/client-request.ts';

export interface ReadBatch {
  readonly reads: readonly ReadRequest[];
  /** The nodes to query, in order of preference. */
  readonly nodes: readonly NodeId[];
  readonly replicaSet: ReplicaSet;
  readonly r: number;
  /**
   * True for a strict quorum: only replicas count toward R, not fallback nodes. A quorum that includes a fallback might not overlap with
   * the W replicas of a write.
   */
  readonly strict: boolean;
  readonly timeoutMs: number;
  readonly largeFetchLimiter: LargeFetchLimiter;
  /** Set if an earlier batch has learned the sizes of these records. */
  readonly isRefetch?: true;
  readonly hasLargeRecord?: boolean;
  /** Set if the sizes came from one node, which may be stale. `exceed` starts a read again that has turned out to be larger. */
  readonly estimate?:
    | { readonly bytes: number; readonly exceed: (read: ReadRequest, bytes: number) => Promise<ReadOutcome> }
    | undefined;
  /** Frees a read's share of the `LargeFetchLimiter` before its outcome. */
  readonly releaseFetch?: ((read: ReadRequest) => void) | undefined;
  /** Called once for each read. */
  readonly onOutcome: (read: ReadRequest, outcome: ReadOutcome) => void;
}

const queueTimeoutRefusal = {
  code: 'OVERLOADED',
  message: 'the read waited too long behind other reads of large values. Try another node, or retry later',
} as const;

export function coordinateReads(nodeContext: NodeContext, readRepair: ReadRepair, batch: ReadBatch): void {
  new CoordinatedReads(nodeContext, readRepair, batch).start();
}

/** A `found` outcome that decodes its version lazily. Most callers only copy the value out of the record. */
class FoundRecord {
  readonly kind = 'found';
  readonly record: StoredRecord;
  readonly answered: number;
  readonly required: number;
  readonly moment: symbol | undefined;

  constructor(record: StoredRecord, answered: number, required: number, moment: symbol | undefined) {
    this.record = record;
    this.answered = answered;
    this.required = required;
    this.moment = moment;
  }

  get version(): Version {
    return this.record.version;
  }
}

class CoordinatedReads {
  readonly #nodeContext: NodeContext;
  readonly #readRepair: ReadRepair;
  readonly #batch: ReadBatch;
  readonly #deadlineMs: number;
  readonly #fanOut: ReadFanOut;
  /** The fingerprints from the first reply, and the number of nodes that have replied. */
  #firstFingerprints: Fingerprints | undefined;
  #replyCount = 0;
  /** A node that has sent fingerprints, and is asked for the records too if those are overdue. */
  #standbyNode: NodeId | undefined;
  /** The records of all keys in the batch, kept for read repair of replicas that turn out to be stale. */
  #records: ReplicaRecords['records'] | undefined;
  /** The batch indexes of the reads that have left the batch, to be reconciled or read again. */
  #detachedIndexes: Set<number> | undefined;
  /** True once every read has been answered, except the reads that are being reconciled. */
  #isAnswered = false;
  #hasLargeRecord: boolean;
  /** True until `start` returns. A peer's reply arrives later. */
  #isStarting = true;
  #hasLocalReplyFromStart = false;

  constructor(nodeContext: NodeContext, readRepair: ReadRepair, batch: ReadBatch) {
    this.#nodeContext = nodeContext;
    this.#readRepair = readRepair;
    this.#batch = batch;
    this.#hasLargeRecord = batch.hasLargeRecord === true;
    this.#deadlineMs = nodeContext.clock.monotonicNow() + batch.timeoutMs;
    this.#fanOut = new ReadFanOut(nodeContext, {
      keys: batch.reads,
      nodes: batch.nodes,
      // Don't query extra nodes during a rebalance: a departing replica's reply would not help, and would force reconciliation.
      queriesQuorumOnly: batch.replicaSet.isMoving,
      allowsOmissions: batch.isRefetch !== true,
      deadlineMs: this.#deadlineMs,
      // Keep requesting full records until they arrive, since the overdue node may be the one that was asked for them.
      nextKind: () => (this.#records === undefined ? 'records' : 'fingerprints'),
      onReply: (from, reply) => this.#onReply(from, reply),
      onDeadline: () => this.#onDeadline(),
    });
  }

  start(): void {
    this.#fanOut.start(this.#batch.r, 'fingerprints');
    this.#isStarting = false;
    this.#reconcileIfExhausted();
  }

  #onReply(from: NodeId, reply: ReplicaRecords | Fingerprints | undefined): void {
    if (reply instanceof Fingerprints) {
      this.#onFingerprints(from, reply);
    } else if (reply !== undefined) {
      if (reply.omittedSizes !== undefined) this.#onOmitted(reply.omittedSizes);
      const fingerprints = this.#toFingerprints(from, reply);
      this.#records ??= reply.records;
      this.#onFingerprints(from, fingerprints);
    }
    if (!this.#isDone && (reply === undefined || !this.#fanOut.isWaiting)) this.#fanOut.queryNext();
    this.#reconcileIfExhausted();
  }

  /** Takes the reads of omitted records out of the batch, and starts them again in batches that each fit in one reply. */
  #onOmitted(sizes: ReadonlyMap<number, number>): void {
    const { reads, onOutcome } = this.#batch;
    const refetches: { readonly reads: ReadRequest[]; bytes: number }[] = [];
    for (const [index, bytes] of sizes) {
      const read = reads[index];
      if (read === undefined || this.#isAnswered || this.#isDetached(index)) continue;
      this.#detach(index);
      const refusal = this.#admit(read, bytes);
      const last = refetches.at(-1);
      if (refusal !== undefined) {
        onOutcome(read, refusal);
      } else if (last === undefined || last.bytes + bytes > replicaLimits.batchedCallBytesMax) {
        refetches.push({ reads: [read], bytes });
      } else {
        last.reads.push(read);
        last.bytes += bytes;
      }
    }
    for (const refetch of refetches) this.#refetch(refetch.reads, refetch.bytes, onOutcome, 'estimate');
  }

  /** Reserves the client's memory for a large record. Returns the outcome of a read that gets none. */
  #admit(read: ReadRequest, bytes: number): ReadOutcome | undefined {
    const refusal = bytes > largeRecordBytes ? read.memory?.admit(read.token, bytes) : undefined;
    return refusal && { kind: 'unavailable', ...refusal, answered: 0, required: this.#batch.r };
  }

  /** Starts a read again whose size has only become known while it was reconciled. */
  #readLarge(read: ReadRequest, bytes: number): Promise<ReadOutcome> {
    return new Promise((resolve) => {
      const refusal = this.#admit(read, bytes);
      if (refusal === undefined) this.#refetch([read], bytes, (_, outcome) => resolve(outcome));
      else resolve(refusal);
    });
  }

  /** Reads records of `bytes` in total, once the limit on bytes in flight allows it. */
  #refetch(
    reads: readonly ReadRequest[],
    bytes: number,
    deliver: ReadBatch['onOutcome'],
    isEstimate?: 'estimate',
  ): void {
    const { largeFetchLimiter, r } = this.#batch;
    this.#hasLargeRecord ||= bytes > largeRecordBytes;
    if (this.#hasLargeRecord && this.#isDone) this.#fanOut.abandon();
    // A client's own timeout includes the wait.
    const hasOwnTimeout = reads.some(({ options }) => options?.timeoutMs !== undefined);
    const deadlineMs = this.#deadlineMs + (hasOwnTimeout ? 0 : limits.queueWaitMsMax);
    const pendingReads = new Set(reads);
    const releaseFetch = (read: ReadRequest): void => {
      if (pendingReads.delete(read) && pendingReads.size === 0) largeFetchLimiter.release(bytes);
    };
    const exceed = (read: ReadRequest, actualBytes: number): Promise<ReadOutcome> => {
      releaseFetch(read);
      return this.#readLarge(read, actualBytes);
    };
    const estimate = isEstimate && { bytes, exceed };
    largeFetchLimiter.acquire(bytes, () => {
      const nowMs = this.#nodeContext.clock.monotonicNow();
      const timeoutMs = Math.min(this.#batch.timeoutMs, deadlineMs - nowMs);
      const onOutcome: ReadBatch['onOutcome'] = (read, outcome) => {
        deliver(read, outcome);
        releaseFetch(read);
      };
      const batch = {
        ...this.#batch,
        reads,
        isRefetch: true,
        hasLargeRecord: bytes > largeRecordBytes,
        estimate,
        releaseFetch,
        timeoutMs,
        onOutcome,
      } as const;
      // Without their reservations, the fetches of closed connections would pile up ahead of those that have a reader.
      const hasReader = reads.some(({ memory }) => memory?.isRevoked !== true);
      if (timeoutMs > 0 && hasReader) return coordinateReads(this.#nodeContext, this.#readRepair, batch);
      for (const read of reads)
        onOutcome(read, { kind: 'unavailable', ...queueTimeoutRefusal, answered: 0, required: r });
    });
  }

  #toFingerprints(from: NodeId, { records, nonAuthoritativeIndexes }: ReplicaRecords): Fingerprints {
    const isLocal = from === this.#nodeContext.config.id;
    const fingerprints = Fingerprints.withCapacity(records.length);
    let index = 0;
    for (const read of this.#batch.reads) {
      const record = records[index];
      if (nonAuthoritativeIndexes.size > 0 && nonAuthoritativeIndexes.has(index)) fingerprints.addUnknown();
      else if (record === undefined) fingerprints.addAbsent();
      else if (isLocal || isIntact(this.#nodeContext, record, read))
        fingerprints.addVersion(record, record.checksum);
      else fingerprints.addUnknown();
      index++;
    }
    return fingerprints;
  }

  #onFingerprints(from: NodeId, fingerprints: Fingerprints): void {
    const { strict, replicaSet, reads, r } = this.#batch;
    if (this.#isStarting && from === this.#nodeContext.config.id) this.#hasLocalReplyFromStart = true;
    const isCounted = voteWeight(replicaSet, from, strict) === jointVote;
    const expected = (this.#firstFingerprints ??= fingerprints);
    for (let index = 0; index < reads.length; index++) {
      if (fingerprints.isAuthoritative(index) && fingerprints.equalsAt(index, expected)) {
        if (!isCounted && !this.#isAnswered) this.#reconcile(index);
      } else if (this.#isAnswered) {
        this.#repairIfBehind(from, fingerprints, index);
      } else {
        this.#reconcile(index);
      }
    }
    if (from !== this.#standbyNode) this.#replyCount++;
    // The node that was asked for the records may never reply, and all others may have been asked already, for fingerprints.
    if (this.#records === undefined && this.#replyCount >= r && this.#standbyNode === undefined) {
      this.#standbyNode = from;
      this.#fanOut.allowAnotherQuery(from);
    }
    if (!this.#isDone && this.#records !== undefined && this.#replyCount >= r) {
      this.#complete(expected, this.#records);
    }
  }

  /** Answers all pending reads: R nodes report the same versions, and the records have arrived. */
  #complete(fingerprints: Fingerprints, records: ReplicaRecords['records']): void {
    const { nodeClock, observer, clock } = this.#nodeContext;
    const { reads, onOutcome } = this.#batch;
    const nowMs = clock.wallNow();
    // Advance this node's hybrid logical clock, so that its future timestamps are later than those of all versions that the node has
    // returned.
    const isWithinSkew = nodeClock.observe(fingerprints.newestTime, nowMs);
    if (!isWithinSkew) {
      for (let index = 0; index < reads.length; index++) {
        // Refuse a version whose timestamp is far in the future: if it were adopted, later writes would lose to it.
        if (this.#isDetached(index) || nodeClock.observe(fingerprints.timeAt(index), nowMs)) continue;
        observer.count('clock.refused');
        this.#reconcile(index);
      }
    }
    this.#isAnswered = true;
    if (this.#hasLargeRecord) this.#fanOut.abandon();
    else this.#fanOut.stop();
    const answeredCount = reads.length - (this.#detachedIndexes?.size ?? 0);
    if (answeredCount > 0) observer.count('gets.answered', answeredCount);
    const moment = this.#findMoment(fingerprints);
    let index = -1;
    for (const read of reads) {
      index++;
      if (this.#isDetached(index)) continue;
      const record = records[index];
      // The value of an intent depends on a later read, so it has no moment.
      if (record?.isIntent === true) this.#deliver(read, this.#toOutcome(record, nowMs, undefined));
      else onOutcome(read, this.#toOutcome(record, nowMs, moment?.(index)));
    }
  }

  /**
   * Rule T8 in docs/internals/consensus.md. A peer reads all its fingerprints in one step. If this node held the same version before that
   * step and still does, then a quorum of two held exactly this version during the step. Returns a function from the index of a read to
   * its moment.
   */
  #findMoment(fingerprints: Fingerprints): ((index: number) => symbol | undefined) | undefined {
    const { reads, replicaSet, isRefetch } = this.#batch;
    // The request of a refetch is not held back by `rpc.batch`, so the peer may read before this node does.
    if (!this.#hasLocalReplyFromStart || isRefetch === true) return undefined;
    if (this.#replyCount > 2 || replicaSet.isMoving) return undefined;
    if (!reads.some(({ options }) => options?.needsMoment === true)) return undefined;
    const current = this.#nodeContext.replica.reads.fingerprints(packTokens(reads));
    if (current instanceof Promise) return undefined;
    const moment = Symbol('moment');
    return (index) =>
      current.isAuthoritative(index) && current.equalsAt(index, fingerprints) ? moment : undefined;
  }

  /** Delivers the outcome of a read. If the read found a transaction's write intent, resolves the intent first. */
  #deliver(read: ReadRequest, outcome: ReadOutcome): void {
    const { onOutcome } = this.#batch;
    if (outcome.kind === 'unavailable' || outcome.record?.isIntent !== true) return onOutcome(read, outcome);
    void readIntent(this.#nodeContext, outcome, outcome.record, this.#deadlineMs).then((resolvedOutcome) =>
      onOutcome(read, resolvedOutcome),
    );
  }

  #toOutcome(record: StoredRecord | undefined, nowMs: number, moment: symbol | undefined): ReadOutcome {
    const required = this.#batch.r;
    const answered = this.#replyCount;
    if (record === undefined) return { kind: 'missing', fingerprint: undefined, answered, required, moment };
    if (readsAsDeleted(record, nowMs)) {
      return { kind: 'missing', fingerprint: record.version, record, answered, required, moment };
    }
    return new FoundRecord(record, answered, required, moment);
  }

  /** Repairs a node that replied late with an older version. If the node replied "unknown", anti-entropy repairs it instead. */
  #repairIfBehind(node: NodeId, fingerprints: Fingerprints, index: number): void {
    const record = this.#records?.[index];
    // A reconciled read has no common version to compare a late reply with.
    if (record === undefined || this.#isDetached(index)) return;
    // Repair on equal timestamps too, since the versions may still differ. The receiving node decides which one wins.
    if (fingerprints.isAuthoritative(index) && compareTimes(fingerprints.timeAt(index), record) <= 0) {
      this.#readRepair.repair(record, [node]);
    }
  }

  /** True when every read has its outcome or is being reconciled. */
  get #isDone(): boolean {
    return this.#isAnswered || this.#detachedIndexes?.size === this.#batch.reads.length;
  }

  #isDetached(index: number): boolean {
    return this.#detachedIndexes !== undefined && this.#detachedIndexes.has(index);
  }

  #detach(index: number): void {
    (this.#detachedIndexes ??= new Set()).add(index);
    if (!this.#isDone) return;
    if (this.#hasLargeRecord) this.#fanOut.abandon();
    else this.#fanOut.stop();
  }

  #reconcile(index: number): void {
    const read = this.#batch.reads[index];
    if (read === undefined || this.#isDetached(index)) return;
    this.#detach(index);
    this.#nodeContext.observer.count('gets.reconciled');
    const { isRefetch, estimate, releaseFetch } = this.#batch;
    const isMetered = read.memory !== undefined && (isRefetch !== true || estimate !== undefined);
    // This node's hung disk must not hold up its large reads of other keys. The client's reservation still bounds what this read holds.
    // A read that waits for a peer keeps its share, which paces the write-backs to a slow peer.
    const onStalled = read.memory && (() => releaseFetch?.(read));
    const request = { ...this.#batch, key: read, deadlineMs: this.#deadlineMs, onStalled };
    const onSize = (bytes: number): Promise<ReadOutcome> => {
      if (estimate === undefined) return this.#readLarge(read, bytes);
      if (bytes > estimate.bytes) return estimate.exceed(read, bytes);
      return reconcileRead(this.#nodeContext, this.#readRepair, request);
    };
    const readLarge = isMetered ? onSize : undefined;
    void reconcileRead(this.#nodeContext, this.#readRepair, { ...request, readLarge }).then((outcome) =>
      this.#deliver(read, outcome),
    );
  }

  /** Reconciles every pending read if all nodes have replied or failed. */
  #reconcileIfExhausted(): void {
    if (this.#isDone || !this.#fanOut.isExhausted) return;
    if (this.#nodeContext.clock.monotonicNow() >= this.#deadlineMs) this.#onDeadline();
    for (let index = 0; index < this.#batch.reads.length; index++) this.#reconcile(index);
  }

  #onDeadline(): void {
    const { reads, r, timeoutMs, onOutcome } = this.#batch;
    for (const [index, read] of reads.entries()) {
      if (this.#isDetached(index)) continue;
      (this.#detachedIndexes ??= new Set()).add(index);
      this.#nodeContext.observer.count('gets.unavailable');
      onOutcome(read, createUnavailableOutcome({ answered: this.#replyCount, required: r, timeoutMs }));
    }
  }
}
