/**
 * The flow of a quorum write, like Riak's `riak_kv_put_fsm`. It only sends messages, sets timers and answers clients. write-tally.ts makes
 * the decisions, and write-hints.ts chooses the nodes for hints.
 *
 * 1. Send the record to all N replicas at once. A replica that is down counts as having replied "unreachable".
 * 2. Add each reply to the tally. If a node has not stored the write, ask another node to store a hint.
 * 3. Do what the tally says. The flow outlives the answer to the client, so that replicas outside the quorum get their hints too.
 *
 * The plain (non-Paxos) writes of one event-loop tick that have the same replicas share their messages, but each has its own tally.
 */

import type { NodeId } from '../../core/config.ts';
import { assert } from '../../core/errors.ts';
import type { Dot } from '../../core/record/dot.ts';
import { buildRun, type EntryRun } from '../../core/record/entry-run.ts';
import { isExpiryUpdate } from '../../core/record/expiry-update.ts';
import { jointVote, voteWeight, type ReplicaSet } from '../../core/ring/quorum.ts';
import { compareTokens, type Token } from '../../core/ring/token.ts';
import type { CancelTimer } from '../../ports/clock.ts';
import type { Reply } from '../../protocol/messages.ts';
import { plainWriteQuorum } from '../quorum/quorum-sizes.ts';
import { sendRecords, type NodeContext } from '../quorum/node-context.ts';
import type { CallResult } from '../peers/rpc/remote-calls.ts';
import { needsQuorum } from '../repair/replay-writes.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { WriteRequest } from '../requests/api/client-request.ts';
import type { WriteOutcome } from '../requests/api/request-outcomes.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import { describeFailedWrite } from './write-failure.ts';
import { WriteHints, type TalliedWrite } from './write-hints.ts';
import type { OpenBatch, WriteOrder } from './write-order.ts';
import { WriteTally, type WriteTarget } from './write-tally.ts';

export interface WriteBatch {
  /** The records, with fresh timestamps, in the order of the writes. */
  readonly run: EntryRun;
  readonly writes: readonly WriteRequest[];
  /** The replicas, which are the same for all keys in the batch. Includes replicas that are down. */
  readonly replicaSet: ReplicaSet;
  readonly w: number;
  /** True for a strict quorum: only replicas count toward W, not hints. */
  readonly strict: boolean;
  readonly timeoutMs: number;
  /** How long ago the records got their timestamps. */
  readonly timestampAgeMs: number;
  /** Whether other replicas may already hold the records: they were sent before a placement change, or are imported. */
  readonly isRestarted: boolean;
  readonly writeOrder: WriteOrder;
  /** Called once for each write. */
  readonly onOutcome: (write: WriteRequest, outcome: WriteOutcome) => void;
  /**
   * Called instead of `onOutcome` for a write that was completed by a Paxos round (W6). The round handles placement changes itself, so the
   * caller must not restart the write.
   */
  readonly onConsensusOutcome: (write: WriteRequest, outcome: WriteOutcome | undefined) => void;
}

/** Sends a batch of writes. Each write is answered once its tally has decided, or at the deadline. */
export function coordinateWrites(nodeContext: NodeContext, batch: WriteBatch): void {
  new CoordinatedWrites(nodeContext, batch).start();
}

interface Write extends TalliedWrite {
  readonly request: WriteRequest;
  /** A write is `unsafe` while the timer for its safety hints runs. */
  state: 'open' | 'unsafe' | 'answered';
}

/** The writes that a node did not store, each with the node's refusal if it replied. */
type Failures = ReadonlyMap<Write, Refusal | undefined>;

class CoordinatedWrites implements OpenBatch {
  readonly #nodeContext: NodeContext;
  readonly #batch: WriteBatch;
  readonly #writes: readonly Write[];
  readonly #liveReplicas: readonly NodeId[];
  readonly #startMs: number;
  #unansweredCount: number;
  /** The number of RPCs in flight, plus 1 until `start` returns. */
  #inFlightCount = 1;
  /** True once the deadline has passed, or an RPC has timed out, which may happen just before. */
  #hasTimedOut = false;
  #cancelDeadline: CancelTimer | undefined;
  /** Most batches need no hints, so this is created on demand. */
  #hints: WriteHints | undefined;

  constructor(nodeContext: NodeContext, batch: WriteBatch) {
    const {
      config,
      placement: { machines },
      clock,
      isUp,
    } = nodeContext;
    const { replicaSet, w } = batch;
    const quorums = { replicaSet, w, plainWriteQuorum: plainWriteQuorum(config.quorum), machines };
    this.#nodeContext = nodeContext;
    this.#batch = batch;
    this.#writes = batch.writes.map((request, index): Write => {
      const record = batch.run.records[index];
      assert(record !== undefined, 'each write must have a record');
      return { request, record, tally: new WriteTally(quorums), state: 'open' };
    });
    this.#liveReplicas = replicaSet.replicaIds.filter(isUp);
    this.#startMs = clock.monotonicNow();
    this.#unansweredCount = this.#writes.length;
  }

  get replicaSet(): ReplicaSet {
    return this.#batch.replicaSet;
  }

  start(): void {
    const { clock, inFlightWrites } = this.#nodeContext;
    inFlightWrites.begin(this.#oldestTimestampMs);
    this.#batch.writeOrder.openBatch(this);
    this.#cancelDeadline = clock.startTimer(this.#batch.timeoutMs, () => {
      this.#hasTimedOut = true;
      for (const write of this.#writes) this.#fail(write);
    });
    this.#send(this.#liveReplicas, this.#writes);
    for (const replicaId of this.replicaSet.replicaIds) {
      if (!this.#liveReplicas.includes(replicaId))
        this.#onResult(this.#toTarget(replicaId), this.#writes, { kind: 'unreachable' });
    }
    this.#onCallDone();
  }

  completeWritesOf(token: Token): void {
    for (const write of this.#writes)
      if (compareTokens(write.request.token, token) === 0) this.#startRound(write);
  }

  /** Sends writes, which must be in batch order, to replicas or to the node of `hint`. The message is encoded once. */
  #send(nodeIds: readonly NodeId[], writes: readonly Write[], hint?: WriteTarget): void {
    const { config, clock, checksum } = this.#nodeContext;
    const { run, timestampAgeMs } = this.#batch;
    // An impatient client must not cause hints for replicas that reply within the configured timeout.
    const timeoutMs = Math.max(this.#batch.timeoutMs, config.timing.requestTimeoutMs);
    const ageMs = timestampAgeMs + clock.monotonicNow() - this.#startMs;
    const awaitsLateReply =
      hint === undefined && run.end - run.start <= replicaLimits.lateReplyRecordBytesMax;
    // A write that waits for an earlier write's round can need safety hints after its last RPC, if its key's mode has changed meanwhile.
    if (this.#inFlightCount === 0) this.#nodeContext.inFlightWrites.begin(this.#oldestTimestampMs);
    this.#inFlightCount += nodeIds.length;
    sendRecords(this.#nodeContext, {
      run:
        writes.length === run.records.length
          ? run
          : buildRun(
              writes.map(({ record }) => record),
              checksum,
            ),
      nodeIds,
      hintFor: hint?.hintFor,
      path: 'write',
      ageMsMax: this.#hints?.isClockBehind === true ? undefined : timeoutMs + ageMs,
      timeoutMs,
      onResult: (nodeId, result) => {
        this.#onResult(hint ?? this.#toTarget(nodeId), writes, result);
        this.#onCallDone();
      },
      onLateReply: awaitsLateReply ? (replicaId, reply) => this.#onLateReply(replicaId, reply) : undefined,
    });
  }

  #onResult(target: WriteTarget, writes: readonly Write[], result: CallResult): void {
    this.#hasTimedOut ||= result.kind === 'timeout';
    const failures = findFailures(writes, result);
    for (const write of writes) {
      if (failures?.has(write) === true) continue;
      write.tally.addAck(target);
      if (target.hintFor !== undefined) this.#openHints().onStored(write, target);
      this.#advance(write);
    }
    if (failures !== undefined) this.#onFailures(target, failures);
    this.#hints?.cancelDelivered();
  }

  #onFailures(target: WriteTarget, failures: Failures): void {
    const hints = this.#openHints();
    for (const [{ tally }, refusal] of failures) {
      if (refusal !== undefined) tally.noteRefusal({ target, code: refusal.code, message: refusal.message });
      if (refusal?.code !== 'CLOCK_BEHIND') continue;
      hints.isClockBehind = true;
      this.#nodeContext.observer.log('error', 'clock.lags', refusal.message, { code: refusal.code });
    }
    // Request the hints before counting the failure. Otherwise the tally would find no reply outstanding, and fail the write.
    const writes = [...failures.keys()];
    this.#sendHints(writes, (write) => [hints.replace(write, target, failures.get(write)?.code)]);
    const blocked = writes.filter(
      (write) => write.state !== 'answered' && failures.get(write)?.code === 'HINTS_FULL',
    );
    this.#sendHints(blocked, (write) => [hints.readdress(write, target)]);
    for (const write of writes) {
      write.tally.addFailure(target);
      this.#advance(write);
    }
  }

  #onLateReply(replicaId: NodeId, reply: Reply): void {
    const failures = findFailures(this.#writes, reply);
    for (const write of this.#writes) if (failures?.has(write) !== true) write.tally.noteLateCopy(replicaId);
    this.#hints?.cancelDelivered();
  }

  /** The writes hold back the tombstone floor until the last RPC finishes, which may be long after the clients were answered. */
  #onCallDone(): void {
    if (--this.#inFlightCount === 0) this.#nodeContext.inFlightWrites.end(this.#oldestTimestampMs);
  }

  /** Does what the write's tally says. */
  #advance(write: Write): void {
    if (write.state === 'answered') return;
    switch (write.tally.next({ mustBeSafe: needsQuorum(this.#nodeContext, write.record) })) {
      case 'wait':
        return;
      case 'acknowledge':
        return write.tally.dependsOnHints ? this.#acknowledgeInOrder(write) : this.#acknowledge(write);
      case 'hint soon':
        return this.#scheduleSafetyHints(write);
      case 'hint now':
        return this.#sendSafetyHints([write]);
      case 'run paxos':
        return this.#runPaxos(write);
      case 'fail':
        return this.#fail(write);
    }
  }

  #acknowledge(write: Write): void {
    const { request, record, tally } = write;
    const { observer, regionSender } = this.#nodeContext;
    const { w, onOutcome } = this.#batch;
    this.#markAnswered(write);
    observer.count('puts.acknowledged');
    onOutcome(request, { kind: 'stored', dot: dotOf(write), acknowledged: w, required: w });
    // Only a replica can tell whether an expiry update still has a key to apply to. The other region would store it unchecked.
    if (!(tally.dependsOnHints && isExpiryUpdate(record))) regionSender?.send(record);
  }

  /** The Paxos round of an earlier write to the key could overtake a write that depends on hints (write-order.ts). */
  #acknowledgeInOrder(write: Write): void {
    const decision = this.#batch.writeOrder.admitHinted(write.request.token, dotOf(write), () =>
      this.#advance(write),
    );
    if (decision === 'needs round') this.#runPaxos(write);
    else if (decision === 'acknowledge') this.#acknowledge(write);
  }

  /** The unsafe writes of a batch share one timer, so that they share their messages too. */
  #scheduleSafetyHints(write: Write): void {
    const { clock, config } = this.#nodeContext;
    const hasTimer = this.#writes.some(isUnsafe);
    write.state = 'unsafe';
    if (hasTimer) return;
    const delayMs = Math.min(config.timing.hedgeAfterMs, this.#remainingMs / 2);
    clock.startTimer(delayMs, () => this.#sendSafetyHints(this.#writes.filter(isUnsafe)));
  }

  /** Safety hints are sent even if hinted handoff is disabled. */
  #sendSafetyHints(writes: readonly Write[]): void {
    const { id } = this.#nodeContext.config;
    for (const write of writes) write.state = 'open';
    this.#sendHints(writes, ({ tally }) =>
      tally.planSafetyHints(id).map((hint) => ({ ...hint, weight: jointVote })),
    );
  }

  /** Sends each write to the targets that `choose` returns for it, with one message per target. */
  #sendHints(writes: readonly Write[], choose: (write: Write) => readonly (WriteTarget | undefined)[]): void {
    const messages: { readonly target: WriteTarget; readonly writes: Write[] }[] = [];
    for (const write of writes) {
      for (const target of choose(write)) {
        if (target === undefined) continue;
        write.tally.expect(target);
        const message = messages.find((other) => isSameTarget(other.target, target));
        if (message === undefined) messages.push({ target, writes: [write] });
        else message.writes.push(write);
      }
    }
    for (const message of messages) this.#send([message.target.nodeId], message.writes, message.target);
  }

  /** Completes a write with a Paxos round, after the earlier writes to its key (W6). */
  #runPaxos(write: Write): void {
    this.#batch.writeOrder.completeEarlierWrites(this, write.request.token);
    this.#startRound(write);
  }

  #startRound(write: Write): void {
    if (write.state === 'answered') return;
    const { request } = write;
    const { observer, consensus } = this.#nodeContext;
    const { writeOrder, onConsensusOutcome } = this.#batch;
    if (writeOrder.precedesHintedWrite(request.token, dotOf(write))) return this.#fail(write);
    this.#markAnswered(write);
    const endRound = writeOrder.beginRound(request.token);
    observer.count('puts.agreed');
    void consensus.completePlainWrite(request, dotOf(write), this.#remainingMs).then((outcome) => {
      onConsensusOutcome(request, outcome);
      endRound(outcome?.kind === 'stored' ? outcome.dot : undefined);
    });
  }

  #fail(write: Write): void {
    if (write.state === 'answered') return;
    const outcome = describeFailedWrite(write.tally, {
      ...this.#batch,
      dot: dotOf(write),
      isTimeout: this.#hasTimedOut,
      isClockBehind: this.#hints?.isClockBehind === true,
    });
    if (outcome.kind === 'unknown') this.#nodeContext.observer.count('puts.unknown');
    this.#markAnswered(write);
    this.#batch.onOutcome(write.request, outcome);
  }

  #markAnswered(write: Write): void {
    assert(write.state !== 'answered', 'a write must be answered only once');
    write.state = 'answered';
    if (--this.#unansweredCount > 0) return;
    this.#cancelDeadline?.();
    this.#batch.writeOrder.closeBatch(this);
  }

  #openHints(): WriteHints {
    const { replicaSet, strict } = this.#batch;
    return (this.#hints ??= new WriteHints(this.#nodeContext, {
      replicaSet,
      strict,
      liveReplicas: this.#liveReplicas,
    }));
  }

  #toTarget(replicaId: NodeId): WriteTarget {
    return { nodeId: replicaId, hintFor: undefined, weight: voteWeight(this.replicaSet, replicaId) };
  }

  /** The writes have consecutive version ids, so the first write has the earliest timestamp. */
  get #oldestTimestampMs(): number {
    return this.#writes[0]?.record.wallMs ?? 0;
  }

  get #remainingMs(): number {
    return Math.max(1, this.#batch.timeoutMs - (this.#nodeContext.clock.monotonicNow() - this.#startMs));
  }
}

/** Returns the writes of a message that its result does not confirm, in order; undefined if it confirms all. */
function findFailures(writes: readonly Write[], result: CallResult): Failures | undefined {
  if (result.kind !== 'stored' || result.count !== writes.length)
    return new Map(writes.map((write) => [write, result.kind === 'refused' ? result : undefined]));
  if (result.refusals.length === 0) return undefined;
  const refusals = new Map(result.refusals.map((refusal) => [writes[refusal.index], refusal]));
  return new Map(writes.filter((write) => refusals.has(write)).map((write) => [write, refusals.get(write)]));
}

function isUnsafe({ state }: Write): boolean {
  return state === 'unsafe';
}

function isSameTarget(left: WriteTarget, right: WriteTarget): boolean {
  return left.nodeId === right.nodeId && left.hintFor === right.hintFor && left.weight === right.weight;
}

function dotOf({ record: { wallMs, counter, actor } }: Write): Dot {
  return { wallMs, counter, actor };
}
