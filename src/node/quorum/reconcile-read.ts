/**
 * Reads one key by fetching and merging the versions that R replicas hold. Used when the replicas differ, or when a replica reports that it is not authoritative because
 * it may have lost writes.
 *
 * This file is the flow: it sends the messages and sets the timers, and read-tally.ts decides. Lagging replicas that the read does not need
 * are repaired after the client has been answered.
 */

import type { NodeId } from '../../core/config.ts';
import { equalRanges } from '../../core/bytes/bytes.ts';
import { assert } from '../../core/errors.ts';
import { formatDuration } from '../../core/text/format-duration.ts';
import { Fingerprints } from '../../core/record/fingerprint.ts';
import type { TokenKey } from '../../core/record/key-bytes.ts';
import { buildRun, type EntryRun } from '../../core/record/entry-run.ts';
import { isSameExpiryUpdate } from '../../core/record/expiry-update.ts';
import { compareVersions } from '../../core/record/merge.ts';
import { reconcileRecords } from '../../core/siblings/sibling-record.ts';
import type { ReplicaSet } from '../../core/ring/quorum.ts';
import { readsAsDeleted, verifyRecord, type StoredRecord } from '../../core/record/record.ts';
import type { ReplicaRecords } from '../../protocol/messages.ts';
import { sleep, type CancelTimer } from '../../ports/clock.ts';
import { sendRecords, type NodeContext } from './node-context.ts';
import { largeRecordBytes } from '../replica/replica-reads.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import { createClockAheadRefusal } from '../requests/api/write-validation.ts';
import { ReadFanOut } from './read-fan-out.ts';
import { ReadTally, type ReadAction, type WriteBack } from './read-tally.ts';
import type { ReadRepair } from './read-repair.ts';

/** The delay before a read is retried after a replica has refused the write-back as stale. */
const purgedRetryMs = 10;
/** The delay before an overloaded replica gets a write-back again. It must receive each copy before it can refuse it. */
const overloadedRetryMs = 200;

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
  /** If set, nodes send only the size of a large record. This function then takes over the read. */
  readonly readLarge?: ((bytes: number) => Promise<ReadOutcome>) | undefined;
  /** Called, possibly several times, while the read fetches nothing and only waits for an overdue write-back to this node's disk. */
  readonly onStalled?: (() => void) | undefined;
}

type AttemptOutcome = ReadOutcome | 'run paxos' | 'retry' | 'read large';

export async function reconcileRead(
  nodeContext: NodeContext,
  readRepair: ReadRepair,
  request: ReconcileRequest,
): Promise<ReadOutcome> {
  const { clock, config, consensus, nodeClock } = nodeContext;
  let round: Promise<'settled' | 'failed'> | undefined;
  let rereadAfterMs = config.timing.hedgeAfterMs;
  /** The number of replicas that answered an attempt which a promise then blocked. */
  let answeredBefore = 0;
  for (;;) {
    const attempt = new ReconciledRead(nodeContext, readRepair, request);
    const outcome = await attempt.run();
    if (outcome === 'read large') {
      assert(request.readLarge !== undefined, 'only a read with `readLarge` allows omissions');
      return await request.readLarge(attempt.omittedBytes);
    }
    if (outcome === 'retry') {
      // In a cache, the key has been evicted on some replicas but not yet on the others. Wait for them to catch up.
      await sleep(clock, purgedRetryMs);
      continue;
    }
    if (outcome !== 'run paxos') {
      // A later attempt has only the rest of the timeout, so its missing replies say nothing about the replicas.
      const isCutShort = answeredBefore > 0 && outcome.kind === 'unavailable' && outcome.isTimeout === true;
      return isCutShort ? createUndecidedOutcome(answeredBefore, request, true) : outcome;
    }
    answeredBefore = attempt.answeredCount;
    // A Paxos promise blocks the write-back. Run a Paxos round that rewrites the value, which decides the winning version. Then read again
    // (P5).
    const remainingMs = request.deadlineMs - clock.monotonicNow();
    if (remainingMs > 0)
      round ??= consensus.settle(request.key, remainingMs).then((chosen) => (chosen ? 'settled' : 'failed'));
    // On a busy key, the round waits behind other updates, and any of those can decide the version first.
    const result = remainingMs > 0 ? await Promise.race([round, sleep(clock, rereadAfterMs)]) : 'failed';
    if (result === undefined) rereadAfterMs *= 2;
    else round = undefined;
    if (result === 'failed') {
      // A timer may fire up to a millisecond early.
      const failure = createUndecidedOutcome(
        answeredBefore,
        request,
        request.deadlineMs - clock.monotonicNow() < 1,
      );
      if (!nodeClock.isAwaitingBound) return failure;
      const { message } = createClockAheadRefusal(config.id, nodeClock.boundWaitReason);
      return { ...failure, message: `this read needs a Paxos round, but ${message}` };
    }
  }
}

/** The outcome of a read whose replicas have answered, but whose Paxos round has failed. */
function createUndecidedOutcome(
  answered: number,
  { r: required }: ReconcileRequest,
  isTimeout: boolean,
): Extract<ReadOutcome, { kind: 'unavailable' }> {
  const message = `${answered} replicas answered the read, but a concurrent update of the key could not be decided${isTimeout ? ' in time' : ''}. Try again later.`;
  return { kind: 'unavailable', code: 'QUORUM_NOT_MET', answered, required, message, isTimeout };
}

class ReconciledRead {
  /** The size of the largest record that a node has omitted. */
  omittedBytes = 0;
  #omittedCount = 0;
  readonly #nodeContext: NodeContext;
  readonly #readRepair: ReadRepair;
  readonly #request: ReconcileRequest;
  readonly #tally: ReadTally;
  readonly #fanOut: ReadFanOut;
  /** The record that each node sent, and the newest of these records. */
  readonly #recordsByNode = new Map<NodeId, StoredRecord>();
  #newest: StoredRecord | undefined;
  #hasTimedOut = false;
  #isLocalWriteBackOverdue = false;
  #cancelHedge: CancelTimer | undefined;
  readonly #resendTimers: CancelTimer[] = [];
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
      allowsOmissions: request.readLarge !== undefined,
      deadlineMs: request.deadlineMs,
      nextKind: () => 'records',
      onReply: (from, reply) => this.#onReply(from, reply),
      onDeadline: () => {
        this.#hasTimedOut = true;
        this.#wake();
      },
    });
  }

  get answeredCount(): number {
    return this.#tally.authoritativeCount;
  }

  /** Resolves to the read's outcome, or to what must happen before it is read again. */
  async run(): Promise<AttemptOutcome> {
    const { r, replicaSet } = this.#request;
    // During a rebalance, query all nodes. The read needs a quorum of the former owners and a quorum of the new owners, and the first R
    // nodes rarely provide both.
    this.#fanOut.start(replicaSet.isMoving ? Number.POSITIVE_INFINITY : r, 'records');
    const outcome = await this.#followTally();
    this.#isFinished = true;
    if (Math.max(this.omittedBytes, this.#newest?.length ?? 0) > largeRecordBytes) this.#fanOut.abandon();
    else this.#fanOut.stop();
    for (const cancel of this.#resendTimers) cancel();
    // A write-back that waits for a disk keeps this object alive.
    this.#recordsByNode.clear();
    if (this.#newest !== undefined) this.#readRepair.repair(this.#newest, this.#tally.staleReplicas());
    if (typeof outcome === 'string') return outcome;
    const { observer } = this.#nodeContext;
    observer.count(outcome.kind === 'unavailable' ? 'gets.unavailable' : 'gets.answered');
    return outcome;
  }

  /** Does what the tally decides, until that ends the attempt. */
  async #followTally(): Promise<AttemptOutcome> {
    for (;;) {
      const action = this.#nextAction();
      if (action !== 'wait') this.#cancelHedge?.();
      switch (action) {
        case 'wait':
          if (this.#isLocalWriteBackOverdue && !this.#fanOut.isWaiting) this.#request.onStalled?.();
          await new Promise<void>((resolve) => (this.#wake = resolve));
          break;
        case 'write back':
          // A late acknowledgement can name a version whose record has been discarded.
          if (this.#newest === undefined) return this.#toUnavailable();
          this.#writeBack(this.#newest);
          break;
        case 'query next':
          this.#tally.markWriteBack('abandoned');
          this.#fanOut.queryNext();
          break;
        case 'discard':
          this.#discard();
          break;
        case 'answer':
          return this.#toOutcome();
        case 'fail':
          return this.#toUnavailable();
        case 'run paxos':
        case 'retry':
        case 'read large':
          return action;
      }
    }
  }

  #nextAction(): ReadAction | 'read large' {
    const { isExhausted, isWaiting } = this.#fanOut;
    if (this.#omittedCount === 0) return this.#tally.next({ isExhausted, hasTimedOut: this.#hasTimedOut });
    if (this.#hasTimedOut) return 'fail';
    // The first size may be that of a stale version.
    const hasSizes = this.#omittedCount + this.#tally.authoritativeCount >= this.#request.r;
    return hasSizes || !isWaiting ? 'read large' : 'wait';
  }

  #onReply(from: NodeId, reply: ReplicaRecords | Fingerprints | undefined): void {
    const omittedBytes = reply instanceof Fingerprints ? undefined : reply?.omittedSizes?.get(0);
    if (omittedBytes !== undefined && this.#request.readLarge !== undefined) {
      this.omittedBytes = Math.max(this.omittedBytes, omittedBytes);
      this.#omittedCount++;
    } else if (!this.#tallyReply(from, reply)) {
      if (!this.#isFinished) this.#fanOut.queryNext();
    } else if (this.#isFinished && this.#newest !== undefined && this.#tally.staleReplicas().includes(from)) {
      this.#readRepair.repair(this.#newest, [from]);
    }
    this.#wake();
  }

  /** Adds a reply to the tally. Returns true if it is valid and authoritative. */
  #tallyReply(from: NodeId, reply: ReplicaRecords | Fingerprints | undefined): boolean {
    if (reply === undefined || reply instanceof Fingerprints || !this.#admit(from, reply.records[0])) {
      this.#tally.addFailure();
      return false;
    }
    const [record] = reply.records;
    if (record !== undefined) {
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

  /** Advances this node's clock to a record's timestamp. Returns false if the record must not be used. */
  #admit(from: NodeId, record: StoredRecord | undefined): boolean {
    if (record === undefined) return true;
    const { nodeClock, observer, config } = this.#nodeContext;
    // Refuse a version whose timestamp is far in the future: if it were adopted, later writes would lose to it.
    if (!nodeClock.observe(record)) {
      observer.count('clock.refused');
      return false;
    }
    return from === config.id || isIntact(this.#nodeContext, record, this.#request.key);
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

  /** Sends the newest version to lagging replicas, and queries another node if they are late. */
  #writeBack(record: StoredRecord): void {
    const { observer, checksum, clock, config } = this.#nodeContext;
    const writeBack = this.#tally.startWriteBack(record.version);
    observer.count('reads.written-back');
    // A lagging replica may have to fetch most of a large value before it can store the value, so query another replica in the meantime.
    if (record.isTree) this.#fanOut.queryNext();
    this.#send(writeBack, buildRun([record], checksum), [...writeBack.pendingIds]);
    this.#cancelHedge = clock.startTimer(config.timing.hedgeAfterMs, () => {
      this.#isLocalWriteBackOverdue = [...writeBack.pendingIds].every((id) => id === config.id);
      this.#tally.markWriteBack('overdue');
      this.#fanOut.queryNext();
      this.#wake();
    });
  }

  /** An overloaded replica gets the write-back again until the read ends, because the read may have no other replica to turn to. */
  #send(writeBack: WriteBack, run: EntryRun, nodeIds: readonly NodeId[]): void {
    const { clock } = this.#nodeContext;
    sendRecords(this.#nodeContext, {
      run,
      nodeIds,
      hintFor: undefined,
      path: 'read',
      ageMsMax: undefined,
      timeoutMs: this.#request.timeoutMs,
      onResult: (from, reply) => {
        const result = reply.kind === 'stored' ? (reply.refusals[0]?.code ?? 'stored') : 'no reply';
        if (result === 'OVERLOADED' && !this.#isFinished) {
          this.#resendTimers.push(
            clock.startTimer(overloadedRetryMs, () => this.#send(writeBack, run, [from])),
          );
          this.#tally.markWriteBack('overdue');
          this.#fanOut.queryNext();
        } else {
          this.#tally.addWriteBackResult(writeBack, from, result);
        }
        this.#wake();
      },
    });
  }

  /** Drops the records of a purged version, and merges the others again. */
  #discard(): void {
    this.#nodeContext.observer.count('reads.past-versions');
    const purgedVersion = this.#tally.discard();
    this.#newest = undefined;
    for (const [from, record] of this.#recordsByNode) {
      if (compareVersions(record.version, purgedVersion) === 0) this.#recordsByNode.delete(from);
      else this.#newest = this.#mergeWithNewest(record);
    }
    if (this.#newest !== undefined) this.#observe(this.#newest);
    if (!this.#tally.hasQuorum) this.#fanOut.queryNext();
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
}): Extract<ReadOutcome, { kind: 'unavailable' }> {
  const { answered, required, timeoutMs } = options;
  const timeoutText = timeoutMs === undefined ? '' : ` within ${formatDuration(timeoutMs)}`;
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
    isTimeout: timeoutMs !== undefined,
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
