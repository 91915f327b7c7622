/**
 * Coordinates a batch of plain (non-Paxos) writes that arrived in one event-loop tick and have the same replicas. Coordination starts once
 * the writes have their timestamps, and ends with the last replica's reply.
 *
 * The records are sent to all N replicas concurrently, in one RPC each. Each client is answered when W nodes hold its write durably
 * (DeCandia et al. 2007, §4.5, §4.6). The other RPCs continue: if a replica has not acknowledged by the deadline, another node stores a
 * durable hint for it. A replica that is down is treated as if it had replied "unreachable". Each machine counts toward W once per write, so
 * a hint counts only on a machine that holds no other copy of that write.
 *
 * A concurrent Paxos round on the key could miss a write that has only W copies, and overwrite it (write-copies.ts, and rule W2 in
 * docs/internals/consensus.md). Such a write is not "safe" yet, and its acknowledgement is delayed until more hints are stored.
 *
 * A replica that is up but overloaded must not cause a storm of hints. So each RPC gets at least the configured timeout, even if the
 * client's timeout is shorter. A late acknowledgement cancels the hint, and hints that the quorum does not need are rate-limited.
 */

import type { NodeId } from '../../../core/config.ts';
import { limitText } from '../../../core/text/format-duration.ts';
import { runOf, type EntryRun } from '../../../core/record/entry-run.ts';
import type { ErrorCode } from '../../../core/errors.ts';
import { replicaLimits } from '../../replica-limits.ts';
import {
  countsOf,
  inAfter,
  inBefore,
  inBoth,
  OwnerTallies,
  type BothCounts,
  type Holders,
} from '../../../core/ring/quorum.ts';
import type { Dot } from '../../../core/record/dot.ts';
import type { CancelTimer } from '../../../ports/clock.ts';
import type { RefusedRecord, Reply } from '../../../protocol/messages.ts';
import { preferenceOf, sendRecords, type NodeContext } from '../../node-context.ts';
import type { Silence, WriteOutcome } from '../api/request-outcomes.ts';
import type { CallResult } from '../../peers/rpc/remote-calls.ts';
import { plainWriteQuorum } from '../../consensus/quorum-sizes.ts';
import { needsQuorum } from '../../repair/replay-writes.ts';
import { WriteCopies } from './write-copies.ts';
import { placeHint } from './routing.ts';
import type { WriteRequest } from '../api/client-request.ts';

/** Errors that reject the record itself. No hint is stored for them, since the replica would refuse the hint too. */
const refusalsOfTheRecord: ReadonlySet<ErrorCode> = new Set([
  'CLOCK_SKEW',
  'RECORD_CORRUPT',
  'RECORD_INVALID',
  'FORMAT_UNSUPPORTED',
  'NOT_OWNER',
  'PLACEMENT_MISMATCH',
  'STALE_VERSION',
  'LIMIT_EXCEEDED',
  'AGREED',
]);

export interface WriteBatch {
  /** The records, with fresh timestamps, in the order of the writes. */
  readonly run: EntryRun;
  readonly writes: readonly WriteRequest[];
  /** The replicas, which are the same for all keys in the batch. Includes replicas that are down. */
  readonly holders: Holders;
  readonly w: number;
  /** True for a strict quorum: only replicas count toward W, not hints. */
  readonly strict: boolean;
  readonly timeoutMs: number;
  /** How long ago the records got their timestamps. */
  readonly timestampAgeMs: number;
  /** Called once for each write. */
  readonly onOutcome: (write: WriteRequest, outcome: WriteOutcome) => void;
  /**
   * Called instead of `onOutcome` for a write that was completed by a Paxos round (W6). The round handles placement changes itself, so the
   * caller must not restart the write.
   */
  readonly onAgreed: (write: WriteRequest, outcome: WriteOutcome | undefined) => void;
}

/** Sends a batch of writes. Each write is answered at W acknowledgements, at the deadline, or as soon as W can no longer be reached. */
export function coordinateWrites(nodeContext: NodeContext, batch: WriteBatch): void {
  new CoordinatedWrites(nodeContext, batch).start();
}

/** A node that was asked to store writes, either as a replica or as hints. */
interface AskedHolder {
  readonly holder: NodeId;
  /** The replica that the hints are meant for; undefined if the node stores the writes as a replica. */
  readonly hintFor: NodeId | undefined;
  /**
   * The quorums in which the node's acknowledgement counts. During a rebalance there are two quorums: a write needs W acknowledgements from
   * the former owners and W from the new owners.
   */
  readonly counts: BothCounts;
  /** The batch indexes of the writes that the node was sent. */
  readonly indexes: readonly number[];
}

const noHints: readonly never[] = [];

class CoordinatedWrites {
  readonly #nodeContext: NodeContext;
  readonly #batch: WriteBatch;
  readonly #startMs: number;
  readonly #timestampMs: number;
  /** The batch indexes of all writes. */
  readonly #all: readonly number[];
  readonly #tallies: OwnerTallies;
  readonly #isAnswered: boolean[];
  #unanswered: number;
  /** The number of RPCs in flight, plus 1 while more may be sent. */
  #waiting = 1;
  #cancelDeadline: CancelTimer = () => undefined;
  /** Replicas that were up at the start, and so were sent every write. */
  #ownersAsked: readonly NodeId[] = [];
  /** For each write that needed a hint: all nodes that store the write or have been asked to store it. */
  #holders: Map<number, Set<NodeId>> | undefined;
  readonly #copies: WriteCopies;
  /** Hints that this node stores. A hint is dropped when the write has reached both the hint's target replica and a quorum of replicas. */
  #ownHints: readonly { readonly index: number; readonly owner: NodeId }[] = noHints;
  /** Writes that have W acknowledgements but are not safe yet (W2). The state is `hinted` once additional hints have been requested. */
  #unsafe: Map<number, 'waiting' | 'hinted'> | undefined;
  /** Writes that a replica refused because their keys must be updated through Paxos. */
  #agreed: Set<number> | undefined;
  /** Replicas that refused at least one write. */
  #refusers: Set<NodeId> | undefined;
  /** Replicas that did not store at least one write. */
  #missed: Set<NodeId> | undefined;
  /** The pairs of fallback and replica for which a hint was refused because the hint store is full. */
  #fullStores: Set<string> | undefined;
  /** True once an RPC has timed out. That may happen just before the writes' own deadline fires. */
  #hasTimedOut = false;
  /** Writes that were refused because a disk is full. */
  #diskFull: Set<number> | undefined;
  /** For each write that exceeds a storage limit: the error message, and how many replicas refused the write for that reason. */
  #overLimit: Map<number, { readonly message: string; readonly owners: number }> | undefined;
  /**
   * During a rebalance, a hint on a pending owner (a new replica) may count toward W in place of a former owner, but only once per write.
   * This set holds the pairs of write index and pending owner that have been counted in this way.
   */
  #standIns: Set<string> | undefined;
  /** True if another node has reported that this node's clock is behind. Hints requested after that do not count as acknowledgements. */
  #clockLags = false;

  constructor(nodeContext: NodeContext, batch: WriteBatch) {
    const { length } = batch.writes;
    this.#nodeContext = nodeContext;
    this.#batch = batch;
    this.#startMs = nodeContext.clock.monotonicNow();
    // The writes have consecutive version ids, so the first write has the earliest timestamp.
    this.#timestampMs = batch.run.records[0]?.wallMs ?? 0;
    this.#all = positions(length);
    this.#tallies = new OwnerTallies(batch.holders, batch.w, length);
    this.#copies = new WriteCopies(batch.holders, {
      w: batch.w,
      quorum: plainWriteQuorum(nodeContext.config.quorum),
      machines: nodeContext.placement.machines,
    });
    this.#isAnswered = new Array<boolean>(length).fill(false);
    this.#unanswered = length;
  }

  start(): void {
    const { clock, isUp, writesUnderWay } = this.#nodeContext;
    const { timeoutMs } = this.#batch;
    const { owners } = this.#batch.holders;
    writesUnderWay.begin(this.#timestampMs);
    this.#cancelDeadline = clock.startTimer(timeoutMs, () => {
      for (const index of this.#all) this.#giveUp(index, 'deadline');
    });
    this.#ownersAsked = owners.filter(isUp);
    this.#ask(this.#ownersAsked, { hintFor: undefined, counts: 0, indexes: this.#all });
    for (const holder of owners) {
      if (this.#ownersAsked.includes(holder)) continue;
      this.#waiting++;
      const asked = { holder, hintFor: undefined, counts: this.#countsOf(holder), indexes: this.#all };
      this.#onResult(asked, { kind: 'unreachable' });
    }
    this.#doneWithOne();
  }

  #countsOf(owner: NodeId): BothCounts {
    return countsOf(this.#batch.holders, owner);
  }

  /**
   * Sends the same writes to several nodes, encoded once as one frame. `what.counts` applies only to hints: for a replica, it is derived
   * from the placement.
   */
  #ask(holders: readonly NodeId[], what: Omit<AskedHolder, 'holder'>): void {
    const { config, clock, checksum } = this.#nodeContext;
    const { hintFor, indexes } = what;
    const { run } = this.#batch;
    const isWhole = indexes.length === run.records.length;
    const records = isWhole ? run : runOf(pick(run.records, indexes), checksum);
    // A short client timeout does not shorten the RPC timeout.
    const timeoutMs = Math.max(this.#batch.timeoutMs, config.timing.requestTimeoutMs);
    const ageMs = this.#batch.timestampAgeMs + clock.monotonicNow() - this.#startMs;
    this.#waiting += holders.length;
    const isShort = run.end - run.start <= replicaLimits.lateReplyRecordBytesMax;
    sendRecords(this.#nodeContext, {
      run: records,
      holders,
      hintFor,
      path: 'write',
      ageMsMax: this.#clockLags ? undefined : timeoutMs + ageMs,
      timeoutMs,
      onResult: (holder, result) => {
        const counts = hintFor === undefined ? this.#countsOf(holder) : what.counts;
        this.#onResult({ holder, hintFor, counts, indexes }, result);
      },
      onLateReply:
        hintFor === undefined && isShort ? (owner, reply) => this.#onLateReply(owner, reply) : undefined,
    });
  }

  #onResult(asked: AskedHolder, result: CallResult): void {
    const { indexes } = asked;
    if (result.kind === 'stored' && result.count === indexes.length) {
      this.#onStored(asked, result.refusals);
    } else {
      this.#hasTimedOut ||= result.kind === 'timeout';
      const refusal = result.kind === 'refused' ? result : undefined;
      this.#onMissed(asked, indexes, () => refusal);
    }
    this.#cancelHints();
    this.#doneWithOne();
  }

  /** Handles a node's acknowledgement: it has stored all records except those in `refusals`. */
  #onStored(asked: AskedHolder, refusals: readonly RefusedRecord[]): void {
    const { indexes, counts, hintFor, holder } = asked;
    const refused =
      refusals.length === 0
        ? undefined
        : new Map(refusals.map((refusal) => [indexes[refusal.index] ?? -1, refusal]));
    if (hintFor === undefined) this.#copies.addReplica(holder, refused);
    else
      this.#noteHints(
        asked,
        hintFor,
        indexes.filter((index) => refused?.has(index) !== true),
      );
    let acknowledged = 0;
    for (const index of indexes) {
      if (refused?.has(index) === true) continue;
      // Once a replica has refused the write because its key needs Paxos, hints no longer count toward W. The write is completed by a Paxos
      // round instead, which gives a stronger guarantee.
      const isCounted = hintFor === undefined || this.#agreed?.has(index) !== true;
      this.#tallies.add(counts, isCounted, index);
      if (this.#conclude(index)) acknowledged++;
    }
    if (acknowledged > 0) this.#nodeContext.observer.count('puts.acknowledged', acknowledged);
    if (refused !== undefined) this.#onMissed(asked, [...refused.keys()], (index) => refused.get(index));
  }

  #noteHints({ holder }: AskedHolder, owner: NodeId, indexes: readonly number[]): void {
    for (const index of indexes) this.#copies.addHint(index, holder);
    if (holder === this.#nodeContext.config.id)
      this.#ownHints = [...this.#ownHints, ...indexes.map((index) => ({ index, owner }))];
  }

  /** Decides the next action for a write from the replies so far. Returns true if this call acknowledged the write to its client. */
  #conclude(index: number): boolean {
    if (this.#isAnswered[index] === true) return false;
    const isMet = this.#tallies.isMet(index);
    if (isMet && this.#isSafe(index)) {
      const { regionSending } = this.#nodeContext;
      const { w: required, run } = this.#batch;
      this.#resolve(index, { kind: 'stored', dot: this.#dotOf(index), acknowledged: required, required });
      const record = regionSending && run.records[index];
      if (record !== undefined) regionSending?.send(record);
      return true;
    }
    if (this.#agreed?.has(index) === true && this.#tallies.isSettled(index)) this.#agree(index);
    else if (isMet && this.#unsafe?.get(index) !== 'hinted') this.#secureSoon(index);
    else if (this.#tallies.isOver(index)) this.#giveUp(index, 'missed');
    return false;
  }

  #isSafe(index: number): boolean {
    if (this.#copies.isSafe(index)) return true;
    const record = this.#batch.run.records[index];
    return record !== undefined && !needsQuorum(this.#nodeContext, record);
  }

  /**
   * Requests the hints that make a write safe. Waits briefly first, since the next reply usually makes the hints unnecessary. Does not wait
   * if the client's W is less than a quorum.
   */
  #secureSoon(index: number): void {
    const { clock, config } = this.#nodeContext;
    const mayWait = !this.#tallies.isOver(index) && this.#batch.w >= plainWriteQuorum(config.quorum);
    this.#unsafe ??= new Map();
    if (!mayWait) return this.#secure([index]);
    const isTimed = [...this.#unsafe.values()].includes('waiting');
    this.#unsafe.set(index, 'waiting');
    if (isTimed) return;
    clock.startTimer(Math.min(config.timing.hedgeAfterMs, this.#leftMs / 2), () =>
      this.#secure([...(this.#unsafe ?? [])].flatMap(([at, state]) => (state === 'waiting' ? [at] : []))),
    );
  }

  /** Requests the hints that make writes safe, even if hinted handoff is disabled. */
  #secure(indexes: readonly number[]): void {
    const hints = indexes.flatMap((index) => {
      this.#unsafe?.set(index, 'hinted');
      if (this.#isAnswered[index] === true) return [];
      return this.#copies
        .missingHints(index, this.#nodeContext.config.id)
        .map((hint) => ({ ...hint, index, counts: inBoth }));
    });
    // Count the hints as outstanding, so that a write is not failed while one of its hints is in flight.
    for (const { index, counts } of hints) this.#tallies.ask(counts, index);
    this.#askForHints(hints);
  }

  /** Handles writes that a node did not store: requests hints on another node, and fails writes that can no longer reach W. */
  #onMissed(
    asked: AskedHolder,
    indexes: readonly number[],
    refusalOf: (index: number) => Pick<RefusedRecord, 'code' | 'message'> | undefined,
  ): void {
    const toHint = indexes.filter((index) => {
      const refusal = refusalOf(index);
      if (refusal === undefined) return true;
      if (asked.hintFor === undefined) (this.#refusers ??= new Set()).add(asked.holder);
      this.#note(index, refusal);
      if (refusal.code === 'LIMIT_EXCEEDED' && asked.hintFor === undefined)
        this.#noteLimit(index, refusal.message);
      return !refusalsOfTheRecord.has(refusal.code);
    });
    // Request the hints before counting the failure; otherwise the write would be failed too early.
    if (this.#nodeContext.config.hintedHandoff !== false) this.#keepHints(asked, toHint);
    if (asked.hintFor === undefined) (this.#missed ??= new Set()).add(asked.holder);
    else if (asked.counts !== 0)
      this.#readdressHints(
        asked,
        indexes.filter((index) => refusalOf(index)?.code === 'HINTS_FULL'),
      );
    for (const index of indexes) {
      this.#tallies.add(asked.counts, false, index);
      this.#conclude(index);
    }
  }

  #note(index: number, { code, message }: Pick<RefusedRecord, 'code' | 'message'>): void {
    if (code === 'AGREED') (this.#agreed ??= new Set()).add(index);
    if (code === 'DISK_FULL') (this.#diskFull ??= new Set()).add(index);
    if (code !== 'CLOCK_BEHIND') return;
    this.#clockLags = true;
    this.#nodeContext.observer.log('error', 'clock.lags', message, { code });
  }

  #noteLimit(index: number, message: string): void {
    const owners = (this.#overLimit?.get(index)?.owners ?? 0) + 1;
    (this.#overLimit ??= new Map()).set(index, { message, owners });
  }

  /** Asks other nodes to store hints for a replica that did not get the records. */
  #keepHints(failed: AskedHolder, indexes: readonly number[]): void {
    const hintFor = failed.hintFor ?? failed.holder;
    const hints = indexes.flatMap((index) => {
      const found = this.#hintHolderOf(index, hintFor, failed);
      return found === undefined ? [] : [{ ...found, hintFor, index }];
    });
    this.#askForHints(hints);
  }

  /**
   * Handles a fallback whose hint store for one replica is full. Its limit is per replica, so it can still provide its copy of a write as a
   * hint for another replica that missed the write.
   */
  #readdressHints({ holder, hintFor }: AskedHolder, indexes: readonly number[]): void {
    if (indexes.length === 0) return;
    const full = (this.#fullStores ??= new Set()).add(`${holder} ${hintFor}`);
    const hints = indexes.flatMap((index) => {
      const isFree = (owner: NodeId): boolean =>
        !full.has(`${holder} ${owner}`) && !this.#copies.isAt(index, owner);
      const owner = [...(this.#missed ?? [])].find(isFree);
      const isWanted =
        this.#isAnswered[index] !== true && !this.#clockLags && !this.#batch.holders.owners.includes(holder);
      return owner === undefined || !isWanted
        ? []
        : [{ holder, hintFor: owner, counts: this.#countsOf(owner), index }];
    });
    for (const { index, counts } of hints) this.#tallies.ask(counts, index);
    this.#askForHints(hints);
  }

  #askForHints(hints: readonly (Omit<AskedHolder, 'indexes'> & { readonly index: number })[]): void {
    const groups = new Map<string, AskedHolder & { readonly indexes: number[] }>();
    for (const { index, ...hint } of hints) {
      const name = `${hint.holder} ${hint.hintFor} ${hint.counts}`;
      if (groups.get(name)?.indexes.push(index) === undefined)
        groups.set(name, { ...hint, indexes: [index] });
    }
    for (const { holder, ...what } of groups.values()) this.#ask([holder], what);
  }

  /**
   * Picks the node that will store a hint: the next healthy fallback, or this node if there is none. Returns undefined if no hint should be
   * stored.
   */
  #hintHolderOf(
    index: number,
    owner: NodeId,
    failed: AskedHolder,
  ): Pick<AskedHolder, 'holder' | 'counts'> | undefined {
    const { config, placement, clock, isUp, hintAdmission, observer } = this.#nodeContext;
    const { token } = this.#batch.writes[index] ?? {};
    if (token === undefined) return undefined;
    this.#holders ??= new Map();
    let holders = this.#holders.get(index);
    if (holders === undefined) this.#holders.set(index, (holders = new Set(this.#ownersAsked)));
    const { holder, counts: isOfItsOwn } = placeHint({
      owner,
      holders,
      isUp,
      coordinator: config.id,
      strict: this.#batch.strict,
      preference: preferenceOf(placement, token),
    });
    if (holder === owner || (failed.hintFor !== undefined && holder === failed.holder)) {
      observer.count('hints.refused');
      const message = `no node could store a hint for ${owner}, which will lack the write until anti-entropy repairs it`;
      observer.log('warn', 'hint.not-kept', message);
      return undefined;
    }
    const counts = isOfItsOwn ? this.#countsOf(owner) : this.#countsOfStandIn(index, owner, holder);
    const isNeeded = counts !== 0 && !this.#tallies.isMet(index);
    if (!isNeeded && isUp(owner) && !hintAdmission.admit(owner, clock.monotonicNow())) {
      observer.count('hints.left-out');
      observer.log(
        'warn',
        'hint.left-out',
        `${owner} is overloaded, so hints for it are being skipped; anti-entropy will repair the writes that it misses`,
      );
      return undefined;
    }
    holders.add(holder);
    if (counts === 0 || this.#clockLags) return { holder, counts: 0 };
    this.#tallies.ask(counts, index);
    return { holder, counts };
  }

  /**
   * The quorums in which a hint counts if `holder` already has a copy of the write. Usually there are none. The exception is a pending
   * owner: its copy counts only among the new owners, so its hint can still stand in for one former owner.
   */
  #countsOfStandIn(index: number, owner: NodeId, holder: NodeId): BothCounts {
    const name = `${index} ${holder}`;
    const { machines } = this.#nodeContext.placement;
    const sharesMachine = this.#batch.holders.before.some(
      (other) => machines !== undefined && machines.get(other) === machines.get(holder),
    );
    const isPossible = !this.#batch.strict && this.#countsOf(holder) === inAfter && !sharesMachine;
    if (!isPossible || this.#countsOf(owner) === inAfter || this.#standIns?.has(name) === true) return 0;
    (this.#standIns ??= new Set()).add(name);
    return inBefore;
  }

  /**
   * Handles an acknowledgement that arrived after the RPC timed out: drops the hints that this node stored for that replica, where that is
   * safe.
   */
  #onLateReply(owner: NodeId, reply: Reply): void {
    if (reply.kind !== 'stored' || reply.count !== this.#all.length) return;
    this.#copies.addReplica(owner, new Set(reply.refusals.map(({ index }) => index)));
    this.#cancelHints();
  }

  #cancelHints(): void {
    if (this.#ownHints.length === 0) return;
    this.#ownHints = this.#ownHints.filter(({ index, owner }) => {
      const record = this.#batch.run.records[index];
      if (record === undefined || !this.#copies.isAt(index, owner)) return true;
      if (!this.#copies.hasQuorum(index) && needsQuorum(this.#nodeContext, record)) return true;
      void this.#nodeContext.replica.cancelHint(owner, record);
      return false;
    });
  }

  /**
   * Marks one RPC as finished. The writes remain in flight until the last RPC finishes, which may be long after the clients were answered.
   */
  #doneWithOne(): void {
    this.#waiting--;
    if (this.#waiting === 0) this.#nodeContext.writesUnderWay.end(this.#timestampMs);
  }

  #dotOf(index: number): Dot {
    const { wallMs = 0, counter = 0, actor = '' } = this.#batch.run.records[index] ?? {};
    return { wallMs, counter, actor };
  }

  /** Fails a write that has too few acknowledgements, because no node is left to try or the deadline has passed. */
  #giveUp(index: number, reason: 'missed' | 'deadline'): void {
    if (this.#isAnswered[index] === true) return;
    const acknowledged = this.#tallies.agreed(index);
    const { w: required, timeoutMs, holders, timestampAgeMs } = this.#batch;
    const overLimit = this.#overLimit?.get(index);
    // Report a refusal only on the first attempt. A write that was restarted after a placement change may already be stored on former
    // owners.
    if (overLimit?.owners === holders.owners.length && timestampAgeMs === 0) {
      this.#resolve(index, { kind: 'refused', code: 'LIMIT_EXCEEDED', message: overLimit.message });
      return;
    }
    this.#nodeContext.observer.count('puts.unknown');
    const code = this.#diskFull?.has(index) === true ? 'DISK_FULL' : 'QUORUM_NOT_MET';
    const usualAdvice =
      code === 'DISK_FULL'
        ? 'The disk of a replica is full: delete keys, or add disk space.'
        : `${acknowledged < required ? '' : 'Too few nodes could store a hint for the write. '}Read the key, or write again.`;
    const silence = this.#silenceAt(index, reason);
    const silent = silence.replicas.length === 0 ? '' : ` (no answer from ${silence.replicas.join(', ')})`;
    this.#resolve(index, {
      kind: 'unknown',
      code,
      dot: this.#dotOf(index),
      acknowledged,
      required,
      silence,
      message:
        (silence.isTimeout ? `timed out: within ${limitText(timeoutMs)}, ` : '') +
        `${acknowledged} of the required ${required} replicas acknowledged the write${silent}; it may still take effect. ` +
        (this.#clockLags
          ? "This node's clock is behind the other nodes' clocks: write through another node, and check NTP on this node."
          : (overLimit?.message ?? usualAdvice)),
    });
  }

  #silenceAt(index: number, reason: 'missed' | 'deadline'): Silence {
    const isSilent = (owner: NodeId): boolean =>
      !this.#copies.isAt(index, owner) && this.#refusers?.has(owner) !== true;
    const replicas = this.#batch.holders.owners.filter(isSilent).toSorted();
    return { isTimeout: reason === 'deadline' || this.#hasTimedOut, replicas };
  }

  /** Completes a write with a Paxos round, after the replicas refused it as a plain write (W6). */
  #agree(index: number): void {
    const write = this.#takeOver(index);
    if (write === undefined) return;
    const { observer, agreement } = this.#nodeContext;
    observer.count('puts.agreed');
    void agreement
      .finish(write, this.#dotOf(index), this.#leftMs)
      .then((outcome) => this.#batch.onAgreed(write, outcome));
  }

  get #leftMs(): number {
    return Math.max(1, this.#batch.timeoutMs - (this.#nodeContext.clock.monotonicNow() - this.#startMs));
  }

  #resolve(index: number, outcome: WriteOutcome): void {
    const write = this.#takeOver(index);
    if (write !== undefined) this.#batch.onOutcome(write, outcome);
  }

  /**
   * Marks a write as answered and returns it; the caller must then answer the client. Returns undefined if the write was already answered.
   */
  #takeOver(index: number): WriteRequest | undefined {
    const write = this.#batch.writes[index];
    if (write === undefined || this.#isAnswered[index] === true) return undefined;
    this.#isAnswered[index] = true;
    this.#unanswered--;
    if (this.#unanswered === 0) this.#cancelDeadline();
    return write;
  }
}

/** The integers from 0 to `length - 1`. The list is immutable, so all batches of the same length share it. */
function positions(length: number): readonly number[] {
  return (positionLists[length] ??= Array.from({ length }, (_, index) => index));
}

const positionLists: (readonly number[] | undefined)[] = [];

function pick<Item>(items: readonly Item[], indexes: readonly number[]): Item[] {
  return indexes.flatMap((index) => items[index] ?? []);
}
