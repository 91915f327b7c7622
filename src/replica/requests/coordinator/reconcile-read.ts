/**
 * Reads one key by fetching and merging the versions that R replicas hold. Used when the replicas differ, or when a replica reports that it is not authoritative because
 * it may have lost writes.
 *
 * Reads are monotonic (P5 in docs/internals/consensus.md). If fewer than R of the replying nodes hold the newest version, that version is
 * written back before the client sees it, so a later read can't miss it (Attiya, Bar-Noy, Dolev 1995). Other lagging replicas are repaired
 * after the client has been answered.
 */

import type { NodeId } from '../../../core/config.ts';
import { equalRanges } from '../../../core/bytes/bytes.ts';
import { formatTimeout } from '../../../core/text/format-duration.ts';
import { Fingerprints } from '../../../core/record/fingerprint.ts';
import type { TokenKey } from '../../../core/record/key-bytes.ts';
import { buildRun } from '../../../core/record/entry-run.ts';
import { isSameExpiryUpdate } from '../../../core/record/expiry-update.ts';
import { compareVersions } from '../../../core/record/merge.ts';
import { reconcileRecords } from '../../../core/siblings/sibling-record.ts';
import { ReadTally, type ReplicaSet } from '../../../core/ring/quorum.ts';
import { readsAsDeleted, verifyRecord, type StoredRecord } from '../../../core/record/record.ts';
import type { ReplicaRecords } from '../../../protocol/messages.ts';
import { sleep } from '../../../ports/clock.ts';
import { sendRecords, type NodeContext } from '../../node-context.ts';
import type { ReadOutcome } from '../api/request-outcomes.ts';
import { ReadFanOut } from './read-fan-out.ts';
import type { ReadRepair } from '../../repair/read-repair.ts';

/** The delay before a read is retried after a replica has refused the write-back as stale. */
const purgedRetryMs = 10;

interface ReconcileRequest {
  readonly key: TokenKey;
  /** The nodes to query, in order of preference. */
  readonly nodes: readonly NodeId[];
  readonly replicaSet: ReplicaSet;
  readonly r: number;
  /** True for a strict quorum: only replicas count toward R, not nodes that store hints. */
  readonly strict: boolean;
  /** The timeout of the read, and its deadline in monotonic time. */
  readonly timeoutMs: number;
  readonly deadlineMs: number;
}

export async function reconcileRead(
  nodeContext: NodeContext,
  readRepair: ReadRepair,
  request: ReconcileRequest,
): Promise<ReadOutcome> {
  const { clock, consensus } = nodeContext;
  for (;;) {
    const outcome = await new ReconciledRead(nodeContext, readRepair, request).run();
    if (outcome === 'stale') {
      // In a cache, the key has been evicted on some replicas but not yet on the others. Wait for them to catch up.
      await sleep(clock, purgedRetryMs);
      continue;
    }
    if (outcome !== 'blocked-by-promise') return outcome;
    // A Paxos promise blocks the write-back. Run a Paxos round that rewrites the value, which decides the winning version. Then read again
    // (P5).
    const remainingMs = request.deadlineMs - clock.monotonicNow();
    if (remainingMs <= 0 || !(await consensus.settle(request.key, remainingMs))) {
      return createUnavailableOutcome({ answered: 0, required: request.r, timeoutMs: request.timeoutMs });
    }
  }
}

class ReconciledRead {
  readonly #nodeContext: NodeContext;
  readonly #readRepair: ReadRepair;
  readonly #request: ReconcileRequest;
  readonly #tally: ReadTally;
  readonly #fanOut: ReadFanOut;
  /** The record that each node sent, and the newest of these records. */
  readonly #recordsByNode = new Map<NodeId, StoredRecord>();
  #newest: StoredRecord | undefined;
  /** The number of replies so far, including failures. */
  #replyCount = 0;
  #hasTimedOut = false;
  #isBlockedByPromise = false;
  /** True if a replica has refused a write-back as stale. */
  #hasPurgedVersion = false;
  #isFinished = false;
  #wake: () => void = () => undefined;

  constructor(nodeContext: NodeContext, readRepair: ReadRepair, request: ReconcileRequest) {
    this.#nodeContext = nodeContext;
    this.#readRepair = readRepair;
    this.#request = request;
    const { r, replicaSet, strict, nodes } = request;
    this.#tally = new ReadTally(r, replicaSet, strict);
    // Also query the key's pending owners (new replicas during a rebalance), even if they came up after `nodes` was chosen.
    const pendingReplicas = replicaSet.after.filter(
      (replicaId) => !nodes.includes(replicaId) && nodeContext.isUp(replicaId),
    );
    this.#fanOut = new ReadFanOut(nodeContext, {
      keys: [request.key],
      nodes: [...nodes, ...pendingReplicas],
      deadlineMs: request.deadlineMs,
      nextKind: () => 'records',
      onReply: (from, reply) => this.#onReply(from, reply),
      onDeadline: () => {
        this.#hasTimedOut = true;
        this.#wake();
      },
    });
  }

  /**
   * Resolves to the read's outcome, or to a reason to retry:
   *
   * - `blocked-by-promise`: a replica refused the write-back because it has promised a higher ballot.
   * - `stale`: a replica refused a version as stale, so the replies with that version were discarded, and too few replies remain.
   */
  async run(): Promise<ReadOutcome | 'blocked-by-promise' | 'stale'> {
    const { r, replicaSet } = this.#request;
    // During a rebalance, query all nodes. The read needs a quorum of the former owners and a quorum of the new owners, and the first R
    // nodes rarely provide both.
    this.#fanOut.start(replicaSet.isMoving ? Number.POSITIVE_INFINITY : r, 'records');
    const outcome = await this.#resolveQuorum();
    this.#isFinished = true;
    this.#fanOut.stop();
    if (this.#newest !== undefined) this.#readRepair.repair(this.#newest, this.#tally.staleReplicas());
    if (outcome === 'blocked-by-promise' || outcome === 'stale') return outcome;
    const { observer } = this.#nodeContext;
    observer.count(outcome.kind === 'unavailable' ? 'gets.unavailable' : 'gets.answered');
    return outcome;
  }

  /** Collects replies and writes the newest version back to lagging replicas, until R nodes hold it or the deadline passes. */
  async #resolveQuorum(): Promise<ReadOutcome | 'blocked-by-promise' | 'stale'> {
    for (;;) {
      while (!this.#tally.hasQuorum && !this.#fanOut.isExhausted && !this.#hasTimedOut)
        await this.#nextReply();
      if (!this.#tally.hasQuorum)
        return this.#hasPurgedVersion && !this.#hasTimedOut ? 'stale' : this.#toUnavailable();
      if (this.#tally.upToDateCount >= this.#tally.required) return this.#toOutcome();
      if (!(await this.#writeBack()))
        return this.#isBlockedByPromise ? 'blocked-by-promise' : this.#toUnavailable();
    }
  }

  #onReply(from: NodeId, reply: ReplicaRecords | Fingerprints | undefined): void {
    this.#replyCount++;
    if (!this.#tallyReply(from, reply)) {
      if (!this.#isFinished) this.#fanOut.queryNext();
    } else if (this.#isFinished && this.#newest !== undefined && this.#tally.staleReplicas().includes(from)) {
      this.#readRepair.repair(this.#newest, [from]);
    }
    this.#wake();
  }

  /** Adds a reply to the tally. Returns true if it is valid and authoritative. */
  #tallyReply(from: NodeId, reply: ReplicaRecords | Fingerprints | undefined): boolean {
    if (reply === undefined || reply instanceof Fingerprints) return false;
    const { nodeClock, observer, config } = this.#nodeContext;
    const { key } = this.#request;
    const [record] = reply.records;
    if (record !== undefined) {
      // Refuse a version whose timestamp is far in the future: if it were adopted, later writes would lose to it.
      if (!nodeClock.observe(record)) {
        observer.count('clock.refused');
        return false;
      }
      if (from !== config.id && !isIntact(this.#nodeContext, record, key)) return false;
      this.#recordsByNode.set(from, record);
      this.#newest = this.#mergeWithNewest(record);
    }
    const isAuthoritative = this.#tally.add({
      from,
      isAuthoritative: !reply.nonAuthoritativeIndexes.has(0),
      fingerprint: record?.version,
    });
    if (this.#newest !== undefined) this.#observe(this.#newest);
    return isAuthoritative;
  }

  /** The hint of an expiry update keeps a lower dot than the update has on the replicas (`mergeIntoHint`), but it confirms the update. */
  #observe(newest: StoredRecord): void {
    this.#tally.observe(newest.version);
    for (const [node, record] of this.#recordsByNode) {
      if (isSameExpiryUpdate(newest, record) && !this.#request.replicaSet.replicaIds.includes(node))
        this.#tally.markUpToDate(node);
    }
  }

  #mergeWithNewest(record: StoredRecord): StoredRecord {
    const newest = this.#newest;
    const { checksum, siblingKeys } = this.#nodeContext;
    return newest === undefined ? record : reconcileRecords(newest, record, checksum, siblingKeys);
  }

  /** Sends the newest version to lagging replicas. Returns false if too few of them stored it in time. */
  async #writeBack(): Promise<boolean> {
    const record = this.#newest;
    if (record === undefined) return false;
    const replyCountBefore = this.#replyCount;
    const { observer, checksum } = this.#nodeContext;
    const { replicaSet, timeoutMs } = this.#request;
    const staleReplicas = this.#tally.staleReplicas().filter((node) => replicaSet.replicaIds.includes(node));
    let pendingCount = staleReplicas.length;
    let isPurged = false;
    observer.count('reads.written-back');
    // A lagging replica may have to fetch most of a large value before it can store the value, so query another replica in the meantime.
    if (record.isTree) this.#fanOut.queryNext();
    sendRecords(this.#nodeContext, {
      run: buildRun([record], checksum),
      nodeIds: staleReplicas,
      hintFor: undefined,
      path: 'read',
      ageMsMax: undefined,
      timeoutMs,
      onResult: (from, result) => {
        pendingCount--;
        const refusal = result.kind === 'stored' ? result.refusals[0] : undefined;
        if (result.kind === 'stored' && refusal === undefined) this.#tally.recordAck(from, record.version);
        isPurged ||= refusal?.code === 'STALE_VERSION';
        this.#isBlockedByPromise ||= refusal?.code === 'CLAIMED';
        this.#wake();
      },
    });
    await this.#awaitWriteBack(
      () => isPurged || this.#tally.upToDateCount >= this.#tally.required || pendingCount === 0,
      replyCountBefore,
    );
    if (isPurged) {
      this.#discard(record);
      return true;
    }
    if (this.#tally.upToDateCount >= this.#tally.required) return true;
    if (this.#hasTimedOut || this.#isBlockedByPromise) return false;
    // Try again if another node has replied in the meantime. That node may already hold this version or a newer one. If it does not, it
    // gets the next write-back.
    if (this.#replyCount > replyCountBefore) return true;
    this.#fanOut.queryNext();
    // Give up only if no node is left to query and no reply is outstanding.
    if (this.#fanOut.isExhausted) return false;
    await this.#waitUntil(() => this.#replyCount > replyCountBefore);
    return true;
  }

  /**
   * A replica with a hung disk answers reads, but never a write-back. So once the write-back is overdue, another node is queried, and the
   * wait ends as soon as the read has another way to finish.
   */
  async #awaitWriteBack(isDone: () => boolean, replyCountBefore: number): Promise<void> {
    const { clock, config } = this.#nodeContext;
    let isOverdue = false;
    const cancel = clock.startTimer(config.timing.hedgeAfterMs, () => {
      isOverdue = true;
      this.#fanOut.queryNext();
      this.#wake();
    });
    const hasAlternative = (): boolean => this.#isBlockedByPromise || this.#replyCount > replyCountBefore;
    await this.#waitUntil(() => isDone() || (isOverdue && hasAlternative()));
    cancel();
  }

  /**
   * Discards a version that a replica refused as stale. The refusal means that the version was deleted and that the replica has already
   * purged the tombstone.
   */
  #discard(purgedRecord: StoredRecord): void {
    this.#nodeContext.observer.count('reads.past-versions');
    this.#hasPurgedVersion = true;
    this.#tally.discard(purgedRecord.version);
    this.#newest = undefined;
    for (const [from, record] of this.#recordsByNode) {
      if (compareVersions(record.version, purgedRecord.version) === 0) this.#recordsByNode.delete(from);
      else this.#newest = this.#mergeWithNewest(record);
    }
    if (this.#newest !== undefined) this.#observe(this.#newest);
    if (!this.#tally.hasQuorum) this.#fanOut.queryNext();
  }

  /** Waits until a condition holds or the deadline passes. Checks the condition after every reply. */
  async #waitUntil(condition: () => boolean): Promise<void> {
    while (!condition() && !this.#hasTimedOut) await this.#nextReply();
  }

  /** Resolves at the next reply, or at the deadline. */
  #nextReply(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #toOutcome(): ReadOutcome {
    const { authoritativeCount, required } = this.#tally;
    const record = this.#newest;
    if (record === undefined || readsAsDeleted(record, this.#nodeContext.clock.wallNow())) {
      return {
        kind: 'missing',
        fingerprint: record?.version,
        record,
        answered: authoritativeCount,
        required,
      };
    }
    return { kind: 'found', version: record.version, record, answered: authoritativeCount, required };
  }

  #toUnavailable(): ReadOutcome {
    const { authoritativeCount, required } = this.#tally;
    return createUnavailableOutcome({
      answered: authoritativeCount,
      required,
      timeoutMs: this.#hasTimedOut ? this.#request.timeoutMs : undefined,
    });
  }
}

/** The outcome of a read for which too few replicas replied, or too few confirmed the newest version. */
export function createUnavailableOutcome(options: {
  readonly answered: number;
  readonly required: number;
  /** The timeout that expired; undefined if the read failed earlier because no node was left to query. */
  readonly timeoutMs: number | undefined;
}): ReadOutcome {
  const { answered, required, timeoutMs } = options;
  const timeoutText = timeoutMs === undefined ? '' : ` within ${formatTimeout(timeoutMs)}`;
  const detail =
    answered < required
      ? `${answered} of the required ${required} replicas answered the read${timeoutText}`
      : `${answered} replicas answered the read, but fewer than ${required} could confirm the newest version${timeoutText}`;
  return {
    kind: 'unavailable',
    code: 'QUORUM_NOT_MET',
    answered,
    required,
    message: `${detail}. Try again when more nodes are up.`,
  };
}

/** True if a record from a peer has a valid checksum and the requested key. */
export function isIntact(
  { checksum }: Pick<NodeContext, 'checksum'>,
  record: StoredRecord,
  { source, keyStart, keyLength }: TokenKey,
): boolean {
  return (
    record.keyLength === keyLength &&
    equalRanges(record.source, record.keyStart, source, keyStart, keyLength) &&
    verifyRecord(record, checksum)
  );
}
