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
import { formatTimeout } from '../../../core/text/format-duration.ts';
import { buildRun, type EntryRun } from '../../../core/record/entry-run.ts';
import { isExpiryUpdate } from '../../../core/record/expiry-update.ts';
import type { ErrorCode } from '../../../core/errors.ts';
import { replicaLimits } from '../../replica-limits.ts';
import {
  voteWeight,
  newSetVote,
  oldSetVote,
  jointVote,
  AckTallies,
  type JointCount,
  type ReplicaSet,
} from '../../../core/ring/quorum.ts';
import type { Dot } from '../../../core/record/dot.ts';
import { compareTokens, type Token } from '../../../core/ring/token.ts';
import type { CancelTimer } from '../../../ports/clock.ts';
import type { RefusedRecord, Reply } from '../../../protocol/messages.ts';
import { getPreferenceList, sendRecords, type NodeContext } from '../../node-context.ts';
import type { QuorumFailure, WriteOutcome } from '../api/request-outcomes.ts';
import type { CallResult } from '../../peers/rpc/remote-calls.ts';
import { plainWriteQuorum } from '../../consensus/quorum-sizes.ts';
import { needsQuorum } from '../../repair/replay-writes.ts';
import { WriteCopies } from './write-copies.ts';
import type { OpenBatch, WriteOrder } from './write-order.ts';
import { placeHint } from './routing.ts';
import type { WriteRequest } from '../api/client-request.ts';

/** Errors that reject the record itself. No hint is stored for them, since the replica would refuse the hint too. */
const recordRejectionCodes: ReadonlySet<ErrorCode> = new Set([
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
  readonly replicaSet: ReplicaSet;
  readonly w: number;
  /** True for a strict quorum: only replicas count toward W, not hints. */
  readonly strict: boolean;
  readonly timeoutMs: number;
  /** How long ago the records got their timestamps. */
  readonly timestampAgeMs: number;
  readonly writeOrder: WriteOrder;
  /** Called once for each write. */
  readonly onOutcome: (write: WriteRequest, outcome: WriteOutcome) => void;
  /**
   * Called instead of `onOutcome` for a write that was completed by a Paxos round (W6). The round handles placement changes itself, so the
   * caller must not restart the write.
   */
  readonly onConsensusOutcome: (write: WriteRequest, outcome: WriteOutcome | undefined) => void;
}

/** Sends a batch of writes. Each write is answered at W acknowledgements, at the deadline, or as soon as W can no longer be reached. */
export function coordinateWrites(nodeContext: NodeContext, batch: WriteBatch): void {
  new CoordinatedWrites(nodeContext, batch).start();
}

/** A node that was asked to store writes, either as a replica or as hints. */
interface WriteTarget {
  readonly nodeId: NodeId;
  /** The replica that the hints are meant for; undefined if the node stores the writes as a replica. */
  readonly hintFor: NodeId | undefined;
  /**
   * The quorums in which the node's acknowledgement counts. During a rebalance there are two quorums: a write needs W acknowledgements from
   * the former owners and W from the new owners.
   */
  readonly weight: JointCount;
  /** The batch indexes of the writes that the node was sent. */
  readonly indexes: readonly number[];
}

const noHints: readonly never[] = [];

class CoordinatedWrites implements OpenBatch {
  readonly #nodeContext: NodeContext;
  readonly #batch: WriteBatch;
  readonly #startMs: number;
  readonly #oldestTimestampMs: number;
  /** The batch indexes of all writes. */
  readonly #allIndexes: readonly number[];
  readonly #tallies: AckTallies;
  readonly #isAnswered: boolean[];
  #unansweredCount: number;
  /** The number of RPCs in flight, plus 1 while more may be sent. */
  #inFlightCount = 1;
  #cancelDeadline: CancelTimer = () => undefined;
  /** Replicas that were up at the start, and so were sent every write. */
  #liveReplicas: readonly NodeId[] = [];
  /** For each write that needed a hint: all nodes that store the write or have been asked to store it. */
  #nodesByWrite: Map<number, Set<NodeId>> | undefined;
  readonly #copies: WriteCopies;
  /** Hints that this node stores. A hint is dropped when the write has reached both the hint's target replica and a quorum of replicas. */
  #localHints: readonly { readonly index: number; readonly replicaId: NodeId }[] = noHints;
  /** Writes that have W acknowledgements but are not safe yet (W2). The state is `hinted` once additional hints have been requested. */
  #unsafeWrites: Map<number, 'waiting' | 'hinted'> | undefined;
  /** Writes that a replica refused because their keys must be updated through Paxos. */
  #consensusIndexes: Set<number> | undefined;
  /** Replicas that refused at least one write. */
  #refusingReplicas: Set<NodeId> | undefined;
  /** Replicas that did not store at least one write. */
  #failedReplicas: Set<NodeId> | undefined;
  /** The pairs of fallback and replica for which a hint was refused because the hint store is full. */
  #fullHintStores: Set<string> | undefined;
  /** True once an RPC has timed out. That may happen just before the writes' own deadline fires. */
  #hasTimedOut = false;
  /** Writes that were refused because a disk is full. */
  #diskFullIndexes: Set<number> | undefined;
  /** For each write that exceeds a storage limit: the error message, and how many replicas refused the write for that reason. */
  #limitRefusals: Map<number, { readonly message: string; readonly refusalCount: number }> | undefined;
  /**
   * During a rebalance, a hint on a pending owner (a new replica) may count toward W in place of a former owner, but only once per write.
   * This set holds the pairs of write index and pending owner that have been counted in this way.
   */
  #countedSubstitutes: Set<string> | undefined;
  /** True if another node has reported that this node's clock is behind. Hints requested after that do not count as acknowledgements. */
  #isClockBehind = false;

  constructor(nodeContext: NodeContext, batch: WriteBatch) {
    const { length } = batch.writes;
    this.#nodeContext = nodeContext;
    this.#batch = batch;
    this.#startMs = nodeContext.clock.monotonicNow();
    // The writes have consecutive version ids, so the first write has the earliest timestamp.
    this.#oldestTimestampMs = batch.run.records[0]?.wallMs ?? 0;
    this.#allIndexes = getIndexes(length);
    this.#tallies = new AckTallies(batch.replicaSet, batch.w, length);
    this.#copies = new WriteCopies(batch.replicaSet, {
      w: batch.w,
      quorum: plainWriteQuorum(nodeContext.config.quorum),
      machines: nodeContext.placement.machines,
    });
    this.#isAnswered = new Array<boolean>(length).fill(false);
    this.#unansweredCount = length;
  }

  get replicaSet(): ReplicaSet {
    return this.#batch.replicaSet;
  }

  start(): void {
    const { clock, isUp, inFlightWrites } = this.#nodeContext;
    const { timeoutMs } = this.#batch;
    const { replicaIds } = this.#batch.replicaSet;
    inFlightWrites.begin(this.#oldestTimestampMs);
    this.#batch.writeOrder.openBatch(this);
    this.#cancelDeadline = clock.startTimer(timeoutMs, () => {
      for (const index of this.#allIndexes) this.#fail(index, 'deadline');
    });
    this.#liveReplicas = replicaIds.filter(isUp);
    this.#send(this.#liveReplicas, { hintFor: undefined, weight: 0, indexes: this.#allIndexes });
    for (const nodeId of replicaIds) {
      if (this.#liveReplicas.includes(nodeId)) continue;
      this.#inFlightCount++;
      const target = {
        nodeId,
        hintFor: undefined,
        weight: this.#voteWeightOf(nodeId),
        indexes: this.#allIndexes,
      };
      this.#onResult(target, { kind: 'unreachable' });
    }
    this.#onCallDone();
  }

  #voteWeightOf(replicaId: NodeId): JointCount {
    return voteWeight(this.#batch.replicaSet, replicaId);
  }

  /**
   * Sends the same writes to several nodes, encoded once as one frame. `target.weight` applies only to hints: for a replica, it is derived
   * from the placement.
   */
  #send(nodeIds: readonly NodeId[], target: Omit<WriteTarget, 'nodeId'>): void {
    const { config, clock, checksum } = this.#nodeContext;
    const { hintFor, indexes } = target;
    const { run } = this.#batch;
    const isFullBatch = indexes.length === run.records.length;
    const sentRun = isFullBatch ? run : buildRun(pick(run.records, indexes), checksum);
    // A short client timeout does not shorten the RPC timeout.
    const timeoutMs = Math.max(this.#batch.timeoutMs, config.timing.requestTimeoutMs);
    const ageMs = this.#batch.timestampAgeMs + clock.monotonicNow() - this.#startMs;
    this.#inFlightCount += nodeIds.length;
    const isSmall = run.end - run.start <= replicaLimits.lateReplyRecordBytesMax;
    sendRecords(this.#nodeContext, {
      run: sentRun,
      nodeIds,
      hintFor,
      path: 'write',
      ageMsMax: this.#isClockBehind ? undefined : timeoutMs + ageMs,
      timeoutMs,
      onResult: (nodeId, result) => {
        const weight = hintFor === undefined ? this.#voteWeightOf(nodeId) : target.weight;
        this.#onResult({ nodeId, hintFor, weight, indexes }, result);
      },
      onLateReply:
        hintFor === undefined && isSmall
          ? (replicaId, reply) => this.#onLateReply(replicaId, reply)
          : undefined,
    });
  }

  #onResult(target: WriteTarget, result: CallResult): void {
    const { indexes } = target;
    if (result.kind === 'stored' && result.count === indexes.length) {
      this.#onStored(target, result.refusals);
    } else {
      this.#hasTimedOut ||= result.kind === 'timeout';
      const refusal = result.kind === 'refused' ? result : undefined;
      this.#onNotStored(target, indexes, () => refusal);
    }
    this.#cancelHints();
    this.#onCallDone();
  }

  /** Handles a node's acknowledgement: it has stored all records except those in `refusals`. */
  #onStored(target: WriteTarget, refusals: readonly RefusedRecord[]): void {
    const { indexes, weight, hintFor, nodeId } = target;
    const refusalsByIndex =
      refusals.length === 0
        ? undefined
        : new Map(refusals.map((refusal) => [indexes[refusal.index] ?? -1, refusal]));
    if (hintFor === undefined) this.#copies.addReplica(nodeId, refusalsByIndex);
    else
      this.#recordHints(
        target,
        hintFor,
        indexes.filter((index) => refusalsByIndex?.has(index) !== true),
      );
    let acknowledgedCount = 0;
    for (const index of indexes) {
      if (refusalsByIndex?.has(index) === true) continue;
      // Once a replica has refused the write because its key needs Paxos, hints no longer count toward W. The write is completed by a Paxos
      // round instead, which gives a stronger guarantee.
      const isCounted = hintFor === undefined || this.#consensusIndexes?.has(index) !== true;
      this.#tallies.add(weight, isCounted, index);
      if (this.#advance(index)) acknowledgedCount++;
    }
    if (acknowledgedCount > 0) this.#nodeContext.observer.count('puts.acknowledged', acknowledgedCount);
    if (refusalsByIndex !== undefined)
      this.#onNotStored(target, [...refusalsByIndex.keys()], (index) => refusalsByIndex.get(index));
  }

  #recordHints({ nodeId }: WriteTarget, replicaId: NodeId, indexes: readonly number[]): void {
    for (const index of indexes) this.#copies.addHint(index, nodeId);
    if (nodeId === this.#nodeContext.config.id)
      this.#localHints = [...this.#localHints, ...indexes.map((index) => ({ index, replicaId }))];
  }

  /** Decides the next action for a write from the replies so far. Returns true if this call acknowledged the write to its client. */
  #advance(index: number): boolean {
    if (this.#isAnswered[index] === true) return false;
    const isQuorumMet = this.#tallies.isMet(index);
    if (isQuorumMet && this.#isSafe(index)) {
      if (this.#copies.dependsOnHints(index) && !this.#admitHinted(index)) return false;
      const { regionSender } = this.#nodeContext;
      const { w: required, run } = this.#batch;
      this.#resolve(index, { kind: 'stored', dot: this.#dotOf(index), acknowledged: required, required });
      const record = regionSender && run.records[index];
      // Only a replica can tell whether an expiry update still has a key to apply to. The other region would store it unchecked.
      if (record !== undefined && !(isExpiryUpdate(record) && this.#copies.dependsOnHints(index)))
        regionSender?.send(record);
      return true;
    }
    if (this.#consensusIndexes?.has(index) === true && this.#tallies.isDecided(index))
      this.#completeByConsensus(index);
    else if (isQuorumMet && this.#unsafeWrites?.get(index) !== 'hinted') this.#scheduleSafetyHints(index);
    else if (this.#tallies.hasAllReplies(index)) this.#fail(index, 'missed');
    return false;
  }

  /** Whether a write that no quorum of replicas has stored may be acknowledged now. If not, it is answered later (write-order.ts). */
  #admitHinted(index: number): boolean {
    const { writes, writeOrder } = this.#batch;
    const write = writes[index];
    if (write === undefined) return true;
    const decision = writeOrder.admitHinted(write.token, this.#dotOf(index), () => {
      if (this.#advance(index)) this.#nodeContext.observer.count('puts.acknowledged');
    });
    if (decision === 'needs round') this.#completeByConsensus(index);
    return decision === 'acknowledge';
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
  #scheduleSafetyHints(index: number): void {
    const { clock, config } = this.#nodeContext;
    const canWait = !this.#tallies.hasAllReplies(index) && this.#batch.w >= plainWriteQuorum(config.quorum);
    this.#unsafeWrites ??= new Map();
    if (!canWait) return this.#requestSafetyHints([index]);
    const hasTimer = [...this.#unsafeWrites.values()].includes('waiting');
    this.#unsafeWrites.set(index, 'waiting');
    if (hasTimer) return;
    clock.startTimer(Math.min(config.timing.hedgeAfterMs, this.#remainingMs / 2), () =>
      this.#requestSafetyHints(
        [...(this.#unsafeWrites ?? [])].flatMap(([unsafeIndex, state]) =>
          state === 'waiting' ? [unsafeIndex] : [],
        ),
      ),
    );
  }

  /** Requests the hints that make writes safe, even if hinted handoff is disabled. */
  #requestSafetyHints(indexes: readonly number[]): void {
    const hints = indexes.flatMap((index) => {
      this.#unsafeWrites?.set(index, 'hinted');
      if (this.#isAnswered[index] === true) return [];
      return this.#copies
        .missingHints(index, this.#nodeContext.config.id)
        .map((hint) => ({ ...hint, index, weight: jointVote }));
    });
    // Count the hints as outstanding, so that a write is not failed while one of its hints is in flight.
    for (const { index, weight } of hints) this.#tallies.addPending(weight, index);
    this.#sendHints(hints);
  }

  /** Handles writes that a node did not store: requests hints on another node, and fails writes that can no longer reach W. */
  #onNotStored(
    target: WriteTarget,
    indexes: readonly number[],
    getRefusal: (index: number) => Pick<RefusedRecord, 'code' | 'message'> | undefined,
  ): void {
    const indexesToHint = indexes.filter((index) => {
      const refusal = getRefusal(index);
      if (refusal === undefined) return true;
      if (target.hintFor === undefined) (this.#refusingReplicas ??= new Set()).add(target.nodeId);
      this.#recordRefusal(index, refusal);
      if (refusal.code === 'LIMIT_EXCEEDED' && target.hintFor === undefined)
        this.#recordLimitRefusal(index, refusal.message);
      return !recordRejectionCodes.has(refusal.code);
    });
    // Request the hints before counting the failure; otherwise the write would be failed too early.
    if (this.#nodeContext.config.hintedHandoff !== false) this.#requestHints(target, indexesToHint);
    if (target.hintFor === undefined) (this.#failedReplicas ??= new Set()).add(target.nodeId);
    else if (target.weight !== 0)
      this.#readdressHints(
        target,
        indexes.filter((index) => getRefusal(index)?.code === 'HINTS_FULL'),
      );
    for (const index of indexes) {
      this.#tallies.add(target.weight, false, index);
      this.#advance(index);
    }
  }

  #recordRefusal(index: number, { code, message }: Pick<RefusedRecord, 'code' | 'message'>): void {
    if (code === 'AGREED') (this.#consensusIndexes ??= new Set()).add(index);
    if (code === 'DISK_FULL') (this.#diskFullIndexes ??= new Set()).add(index);
    if (code !== 'CLOCK_BEHIND') return;
    this.#isClockBehind = true;
    this.#nodeContext.observer.log('error', 'clock.lags', message, { code });
  }

  #recordLimitRefusal(index: number, message: string): void {
    const refusalCount = (this.#limitRefusals?.get(index)?.refusalCount ?? 0) + 1;
    (this.#limitRefusals ??= new Map()).set(index, { message, refusalCount });
  }

  /** Asks other nodes to store hints for a replica that did not get the records. */
  #requestHints(failedTarget: WriteTarget, indexes: readonly number[]): void {
    const hintFor = failedTarget.hintFor ?? failedTarget.nodeId;
    const hints = indexes.flatMap((index) => {
      const hintTarget = this.#chooseHintNode(index, hintFor, failedTarget);
      return hintTarget === undefined ? [] : [{ ...hintTarget, hintFor, index }];
    });
    this.#sendHints(hints);
  }

  /**
   * Handles a fallback whose hint store for one replica is full. Its limit is per replica, so it can still provide its copy of a write as a
   * hint for another replica that missed the write.
   */
  #readdressHints({ nodeId, hintFor }: WriteTarget, indexes: readonly number[]): void {
    if (indexes.length === 0) return;
    const fullHintStores = (this.#fullHintStores ??= new Set()).add(`${nodeId} ${hintFor}`);
    const hints = indexes.flatMap((index) => {
      const hasHintSpace = (replicaId: NodeId): boolean =>
        !fullHintStores.has(`${nodeId} ${replicaId}`) && !this.#copies.isStoredOn(index, replicaId);
      const replicaId = [...(this.#failedReplicas ?? [])].find(hasHintSpace);
      const needsHint =
        this.#isAnswered[index] !== true &&
        !this.#isClockBehind &&
        !this.#batch.replicaSet.replicaIds.includes(nodeId);
      return replicaId === undefined || !needsHint
        ? []
        : [{ nodeId, hintFor: replicaId, weight: this.#voteWeightOf(replicaId), index }];
    });
    for (const { index, weight } of hints) this.#tallies.addPending(weight, index);
    this.#sendHints(hints);
  }

  #sendHints(hints: readonly (Omit<WriteTarget, 'indexes'> & { readonly index: number })[]): void {
    const targets = new Map<string, WriteTarget & { readonly indexes: number[] }>();
    for (const { index, ...hint } of hints) {
      const targetKey = `${hint.nodeId} ${hint.hintFor} ${hint.weight}`;
      if (targets.get(targetKey)?.indexes.push(index) === undefined)
        targets.set(targetKey, { ...hint, indexes: [index] });
    }
    for (const { nodeId, ...request } of targets.values()) this.#send([nodeId], request);
  }

  /**
   * Picks the node that will store a hint: the next healthy fallback, or this node if there is none. Returns undefined if no hint should be
   * stored.
   */
  #chooseHintNode(
    index: number,
    replicaId: NodeId,
    failedTarget: WriteTarget,
  ): Pick<WriteTarget, 'nodeId' | 'weight'> | undefined {
    const { config, placement, clock, isUp, hintAdmission, observer } = this.#nodeContext;
    const { token } = this.#batch.writes[index] ?? {};
    if (token === undefined) return undefined;
    this.#nodesByWrite ??= new Map();
    let usedNodes = this.#nodesByWrite.get(index);
    if (usedNodes === undefined) this.#nodesByWrite.set(index, (usedNodes = new Set(this.#liveReplicas)));
    const { nodeId, isCounted: isSeparateCopy } = placeHint({
      replicaId,
      usedNodes,
      isUp,
      coordinator: config.id,
      strict: this.#batch.strict,
      preference: getPreferenceList(placement, token),
    });
    if (nodeId === replicaId || (failedTarget.hintFor !== undefined && nodeId === failedTarget.nodeId)) {
      observer.count('hints.refused');
      const message = `no node could store a hint for ${replicaId}, which will lack the write until anti-entropy repairs it`;
      observer.log('warn', 'hint.not-kept', message);
      return undefined;
    }
    const weight = isSeparateCopy
      ? this.#voteWeightOf(replicaId)
      : this.#substituteWeight(index, replicaId, nodeId);
    const isNeededForQuorum = weight !== 0 && !this.#tallies.isMet(index);
    if (!isNeededForQuorum && isUp(replicaId) && !hintAdmission.admit(replicaId, clock.monotonicNow())) {
      observer.count('hints.left-out');
      observer.log(
        'warn',
        'hint.left-out',
        `${replicaId} is overloaded, so hints for it are being skipped; anti-entropy will repair the writes that it misses`,
      );
      return undefined;
    }
    usedNodes.add(nodeId);
    if (weight === 0 || this.#isClockBehind) return { nodeId, weight: 0 };
    this.#tallies.addPending(weight, index);
    return { nodeId, weight };
  }

  /**
   * The quorums in which a hint counts if `nodeId` already has a copy of the write. Usually there are none. The exception is a pending
   * owner: its copy counts only among the new owners, so its hint can still stand in for one former owner.
   */
  #substituteWeight(index: number, replicaId: NodeId, nodeId: NodeId): JointCount {
    const pairKey = `${index} ${nodeId}`;
    const { machines } = this.#nodeContext.placement;
    const sharesMachine = this.#batch.replicaSet.before.some(
      (other) => machines !== undefined && machines.get(other) === machines.get(nodeId),
    );
    const canSubstitute = !this.#batch.strict && this.#voteWeightOf(nodeId) === newSetVote && !sharesMachine;
    if (
      !canSubstitute ||
      this.#voteWeightOf(replicaId) === newSetVote ||
      this.#countedSubstitutes?.has(pairKey) === true
    )
      return 0;
    (this.#countedSubstitutes ??= new Set()).add(pairKey);
    return oldSetVote;
  }

  /**
   * Handles an acknowledgement that arrived after the RPC timed out: drops the hints that this node stored for that replica, where that is
   * safe.
   */
  #onLateReply(replicaId: NodeId, reply: Reply): void {
    if (reply.kind !== 'stored' || reply.count !== this.#allIndexes.length) return;
    this.#copies.addReplica(replicaId, new Set(reply.refusals.map(({ index }) => index)));
    this.#cancelHints();
  }

  #cancelHints(): void {
    if (this.#localHints.length === 0) return;
    this.#localHints = this.#localHints.filter(({ index, replicaId }) => {
      const record = this.#batch.run.records[index];
      if (record === undefined || !this.#copies.isStoredOn(index, replicaId)) return true;
      if (!this.#copies.hasQuorum(index) && needsQuorum(this.#nodeContext, record)) return true;
      void this.#nodeContext.replica.cancelHint(replicaId, record);
      return false;
    });
  }

  /**
   * Marks one RPC as finished. The writes remain in flight until the last RPC finishes, which may be long after the clients were answered.
   */
  #onCallDone(): void {
    this.#inFlightCount--;
    if (this.#inFlightCount === 0) this.#nodeContext.inFlightWrites.end(this.#oldestTimestampMs);
  }

  #dotOf(index: number): Dot {
    const { wallMs = 0, counter = 0, actor = '' } = this.#batch.run.records[index] ?? {};
    return { wallMs, counter, actor };
  }

  /** Fails a write that has too few acknowledgements, because no node is left to try or the deadline has passed. */
  #fail(index: number, reason: 'missed' | 'deadline'): void {
    if (this.#isAnswered[index] === true) return;
    const acknowledged = this.#tallies.acks(index);
    const { w: required, timeoutMs, replicaSet, timestampAgeMs } = this.#batch;
    const limitRefusal = this.#limitRefusals?.get(index);
    // Report a refusal only on the first attempt. A write that was restarted after a placement change may already be stored on former
    // owners.
    if (limitRefusal?.refusalCount === replicaSet.replicaIds.length && timestampAgeMs === 0) {
      this.#resolve(index, { kind: 'refused', code: 'LIMIT_EXCEEDED', message: limitRefusal.message });
      return;
    }
    this.#nodeContext.observer.count('puts.unknown');
    const code = this.#diskFullIndexes?.has(index) === true ? 'DISK_FULL' : 'QUORUM_NOT_MET';
    const defaultAdvice =
      code === 'DISK_FULL'
        ? 'The disk of a replica is full: delete keys, or add disk space.'
        : `${acknowledged < required ? '' : 'Too few nodes could store a hint for the write. '}Read the key, or write again.`;
    const quorumFailure = this.#describeQuorumFailure(index, reason);
    const silentReplicasText =
      quorumFailure.replicas.length === 0 ? '' : ` (no answer from ${quorumFailure.replicas.join(', ')})`;
    this.#resolve(index, {
      kind: 'unknown',
      code,
      dot: this.#dotOf(index),
      acknowledged,
      required,
      silence: quorumFailure,
      message:
        (quorumFailure.isTimeout ? `timed out: within ${formatTimeout(timeoutMs)}, ` : '') +
        `${acknowledged} of the required ${required} replicas acknowledged the write${silentReplicasText}; it may still take effect. ` +
        (this.#isClockBehind
          ? "This node's clock is behind the other nodes' clocks: write through another node, and check NTP on this node."
          : (limitRefusal?.message ?? defaultAdvice)),
    });
  }

  #describeQuorumFailure(index: number, reason: 'missed' | 'deadline'): QuorumFailure {
    const isSilent = (replicaId: NodeId): boolean =>
      !this.#copies.isStoredOn(index, replicaId) && this.#refusingReplicas?.has(replicaId) !== true;
    const replicas = this.#batch.replicaSet.replicaIds.filter(isSilent).toSorted();
    return { isTimeout: reason === 'deadline' || this.#hasTimedOut, replicas };
  }

  /** Completes a write with a Paxos round, after the replicas refused it as a plain write (W6). */
  #completeByConsensus(index: number): void {
    const { writes, writeOrder } = this.#batch;
    const write = writes[index];
    if (write !== undefined) writeOrder.completeEarlierWrites(this, write.token);
    this.#startRound(index);
  }

  completeWritesOf(token: Token): void {
    for (const [index, write] of this.#batch.writes.entries())
      if (compareTokens(write.token, token) === 0) this.#startRound(index);
  }

  #startRound(index: number): void {
    const { writes, writeOrder } = this.#batch;
    const { token } = writes[index] ?? {};
    if (token !== undefined && writeOrder.precedesHintedWrite(token, this.#dotOf(index)))
      return this.#fail(index, 'missed');
    const write = this.#markAnswered(index);
    if (write === undefined) return;
    const { observer, consensus } = this.#nodeContext;
    const endRound = writeOrder.beginRound(write.token);
    observer.count('puts.agreed');
    void consensus.completePlainWrite(write, this.#dotOf(index), this.#remainingMs).then((outcome) => {
      this.#batch.onConsensusOutcome(write, outcome);
      endRound(outcome?.kind === 'stored' ? outcome.dot : undefined);
    });
  }

  get #remainingMs(): number {
    return Math.max(1, this.#batch.timeoutMs - (this.#nodeContext.clock.monotonicNow() - this.#startMs));
  }

  #resolve(index: number, outcome: WriteOutcome): void {
    const write = this.#markAnswered(index);
    if (write !== undefined) this.#batch.onOutcome(write, outcome);
  }

  /**
   * Marks a write as answered and returns it; the caller must then answer the client. Returns undefined if the write was already answered.
   */
  #markAnswered(index: number): WriteRequest | undefined {
    const write = this.#batch.writes[index];
    if (write === undefined || this.#isAnswered[index] === true) return undefined;
    this.#isAnswered[index] = true;
    this.#unansweredCount--;
    if (this.#unansweredCount > 0) return write;
    this.#cancelDeadline();
    this.#batch.writeOrder.closeBatch(this);
    return write;
  }
}

/** The integers from 0 to `length - 1`. The list is immutable, so all batches of the same length share it. */
function getIndexes(length: number): readonly number[] {
  return (indexLists[length] ??= Array.from({ length }, (_, index) => index));
}

const indexLists: (readonly number[] | undefined)[] = [];

function pick<Item>(items: readonly Item[], indexes: readonly number[]): Item[] {
  return indexes.flatMap((index) => items[index] ?? []);
}
