/**
 * The state of one atomic update across its Paxos rounds, until its outcome is reported to the caller.
 *
 * The update fails when its timeout expires. The timeout restarts whenever the updates queued ahead of it make progress.
 */

import type { RequestPhase } from '../../core/latency/request-timeline.ts';
import { append } from '../../core/append.ts';
import { allocateBytes } from '../../core/bytes/byte-pool.ts';
import { equalBytes } from '../../core/bytes/bytes.ts';
import type { NodeId } from '../../core/config.ts';
import { limits } from '../../core/limits.ts';
import type { Dot } from '../../core/record/dot.ts';
import { keyBytes, keyToString, type TokenKey } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import type { CancelTimer, Clock } from '../../ports/clock.ts';
import type { PageLoader, TreePages } from '../pages/tree-pages.ts';
import { describeSlowTransaction } from '../requests/api/transaction-limits.ts';
import type { Work, WorkPermit } from '../requests/admission/work-limiter.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { UpdateInput, UpdateOutcome, MultiKeyUpdateRequest } from '../requests/api/update-request.ts';
import type { QuorumFailure } from '../requests/api/request-outcomes.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import { extraRoundMs } from '../quorum/quorum-sizes.ts';

export type Outcome = UpdateOutcome<unknown>;

/** The key of a record. `source` is a private copy of the key's bytes, and `name` is the key as a string. */
export interface NamedKey extends TokenKey {
  readonly name: string;
}

/**
 * Why an update runs.
 *
 * - `request`: a client requested the update.
 * - `plain write`: it completes a plain write that the replicas refused (rule W6 in docs/internals/consensus.md). The update also succeeds
 *   if a later plain write has superseded that write.
 * - `ledger`: it adds or removes an entry of a ledger.
 * - `resolve intent`: it resolves a transaction's intent.
 * - `settle`: it clears Paxos promises that other proposers abandoned, or applies a write that arrived late, as a hint or from
 *   a former home region.
 */
export type UpdatePurpose = 'request' | 'plain write' | 'ledger' | 'resolve intent' | 'settle';

export interface UpdateOptions {
  /** The update to run. Its keys identify stored records, so a key in a key group is replaced by the key of the group's record. */
  readonly request: MultiKeyUpdateRequest<unknown>;
  readonly purpose: UpdatePurpose;
  readonly timeoutMs: number;
  /** The records that the update is known to need. By default those of the request's keys. */
  readonly records?: readonly NamedKey[] | undefined;
  /**
   * A plain write that arrived late through hinted handoff. The round applies it unless it is superseded. Used only if `purpose` is
   * `settle`.
   */
  readonly lateWrite?: StoredRecord | undefined;
  /** Called exactly once. `chosenRecord` is the version that Paxos chose; it is passed only if the update succeeded in a single-record round. */
  readonly onOutcome: (outcome: Outcome, chosenRecord?: StoredRecord) => void;
}

/**
 * A proposal for one record that has not been confirmed by an accept quorum. If it turns out to be chosen, the update's result is
 * `outcome`.
 */
export interface Attempt {
  readonly key: NamedKey;
  readonly dot: Dot;
  readonly outcome: Outcome;
  /** True if all replicas refused the proposal. */
  isRefused: boolean;
}

export interface UpdateContext {
  readonly clock: Clock;
  readonly partitioner: Partitioner;
  /** Lists the replicas of a key for an error message, such as `n1, n2, n3; down: n2`. */
  readonly describeReplicas: (key: TokenKey) => string;
  /**
   * Returns the replicas of a key that are down or have been silent for at least `durationMs`. As a side effect, probes replicas that have not
   * been heard from recently.
   */
  readonly findSilentReplicas: (key: TokenKey, durationMs: number) => readonly NodeId[];
  /** Whether another node competes for one of the records, while each has a quorum of replicas that answer within `durationMs`. */
  readonly isOnlyContended: (keys: readonly NamedKey[], durationMs: number) => boolean;
  /** Called when an update times out in a key's queue, to increment a metric. */
  readonly onQueueTimeout: () => void;
}

const noQuorumCause = 'without a quorum';
const emptyList: readonly never[] = [];

export class PendingUpdate {
  readonly request: MultiKeyUpdateRequest<unknown>;
  readonly purpose: UpdatePurpose;
  readonly lateWrite: StoredRecord | undefined;
  /** When the update was created, in monotonic time. */
  readonly startedAtMs: number;
  /** The distinct records that the update is known to need, sorted by name. */
  records: readonly NamedKey[];
  /**
   * Keys that `decide` has accessed but that are not in `records` yet, by name. They are kept across calls to `decide`, because an update
   * function that is paused and resumed does not access those keys again.
   */
  missingKeys: Map<string, NamedKey> | undefined;
  /** The one input through which all of `missingKeys` were read. `inexact` after a preview, or after reads through several inputs. */
  missingKeySource: UpdateInput | 'inexact' | undefined;
  /** Whether an earlier run has added missing keys to `records`. */
  hasDiscoveredKeys = false;
  attempts: Attempt[] = [];
  /** The ids of the versions that the update wrote in a transaction whose commit is still unconfirmed. */
  uncommittedDots: readonly Dot[] = emptyList;
  /** Whether the next round must run the prepare phase, for example to find out whether an earlier attempt was accepted. */
  needsPrepare: boolean;
  /** Whether the update must not be batched with updates of other records. */
  runsAlone: boolean;
  /**
   * The page loaders of the update's earlier rounds. An update function may resume a run, or reuse a result, from such a round. The B+trees
   * of that run still report their missing pages to that round's loader.
   */
  earlierLoaders: readonly PageLoader[] = emptyList;
  /**
   * The B+tree pages of the last round in which the update function was too slow to finish, by record name. A missing page restarts the
   * function, so it would never finish if each round loaded its pages again.
   */
  keptPages: ReadonlyMap<string, TreePages | undefined> | undefined;
  /** What admission control has granted to a client's update of several records. */
  permit: WorkPermit | undefined;
  /** Set if the update was refused only because it has turned out to need this much work. It is then admitted again. */
  outgrownWork: Work | undefined;
  /** How often the update has outgrown its permit. A run from an earlier admission is not reused, because its time is stale. */
  readmissionCount = 0;
  /** Whether a finished run was set aside to spare a ballot. That happens only once, since its result may not be reusable. */
  wasSetAside = false;
  /** The number of backoffs after failed rounds. */
  failureCount = 0;
  isSettled = false;
  /** Whether the client left during a stall. It stays set: the refusal discards `missingKeys`, which a paused function needs to resume. */
  isAbandoned = false;

  readonly #timeoutMs: number;
  readonly #onOutcome: UpdateOptions['onOutcome'];
  readonly #context: UpdateContext;
  #recordKeysByName: ReadonlyMap<string, NamedKey> | undefined;
  #deadlineMs: number;
  #isGraceUsed = false;
  #failedRoundCount = 0;
  /** True if the update has reached the limit on queueing time, so that its timeout is no longer extended. */
  #isQueueWaitExceeded = false;
  #cancelTimer: CancelTimer;

  constructor(options: UpdateOptions, context: UpdateContext) {
    const { request, purpose, timeoutMs } = options;
    this.request = request;
    this.purpose = purpose;
    this.lateWrite = options.lateWrite;
    this.#timeoutMs = timeoutMs;
    this.#onOutcome = options.onOutcome;
    this.#context = context;
    this.records = options.records ?? listRecordKeys(request, context.partitioner);
    if (this.isMultiRecord) this.#recordKeysByName = new Map(this.records.map((key) => [key.name, key]));
    const needsOwnPrepare = purpose === 'settle' || request.needsLatestTimestamp === true;
    // A slow batch of several records unlocks its queues, which would let a later plain write of the key overtake this one (W6).
    this.runsAlone = needsOwnPrepare || purpose === 'plain write';
    // In a client's batch, all keys of a joint rewrite would get intents again.
    this.runsAlone ||= purpose === 'resolve intent' && this.isMultiRecord;
    this.needsPrepare = needsOwnPrepare || this.retryOf.length > 0;
    this.startedAtMs = context.clock.monotonicNow();
    this.#deadlineMs = this.startedAtMs + timeoutMs + extraRoundMs(this.records.length);
    this.#cancelTimer = context.clock.startTimer(timeoutMs / 2, this.#onHalfTimeout.bind(this));
  }

  /** If the request is a retry, the version ids of the earlier attempts. */
  get retryOf(): readonly Dot[] {
    return this.request.retryOf ?? emptyList;
  }

  get wasAttempted(): boolean {
    return this.attempts.length > 0 || this.retryOf.length > 0;
  }

  get isMultiRecord(): boolean {
    return this.records.length > 1;
  }

  /** Moves `missingKeys` to `records`, so that the update's next batch locks them too. */
  addMissingKeys(): void {
    if (this.missingKeys === undefined) return;
    this.#addRecords(this.missingKeys.values());
    this.missingKeys = this.missingKeySource = undefined;
    this.hasDiscoveredKeys = true;
  }

  #addRecords(keys: Iterable<NamedKey>): void {
    const byName = new Map<string, NamedKey>();
    for (const key of [...keys, ...this.records]) byName.set(key.name, key);
    this.records = sortByName(byName);
    this.#recordKeysByName = byName;
  }

  /** Returns the entry of `records` for a key. If there is none, adds the key to `missingKeys`, and returns that entry. */
  findOrRequestRecord(key: Uint8Array): NamedKey {
    const first = this.records[0];
    if (first !== undefined && equalBytes(first.source, key)) return first;
    const name = keyToString(keyBytes(key));
    let recordKey = this.#recordKeysByName?.get(name) ?? this.missingKeys?.get(name);
    if (recordKey === undefined) {
      recordKey = toNamedKey(key, this.#context.partitioner);
      (this.missingKeys ??= new Map()).set(name, recordKey);
    }
    return recordKey;
  }

  uses({ name }: NamedKey): boolean {
    return this.#recordKeysByName?.has(name) ?? this.records[0]?.name === name;
  }

  /** Called for each failed round, whether or not a backoff follows. */
  onRoundFailed(): void {
    if (++this.#failedRoundCount < (this.request.failedRoundsMax ?? Infinity) || this.wasAttempted) return;
    this.fail({
      code: 'LIMIT_EXCEEDED',
      message: `the transaction has failed ${this.#failedRoundCount} times`,
    });
  }

  addAttempt(attempt: Attempt): void {
    this.attempts = append(this.attempts, attempt);
  }

  settle(outcome: Outcome, chosenRecord?: StoredRecord): void {
    if (this.isSettled) return;
    this.isSettled = true;
    this.#cancelTimer();
    this.#onOutcome(outcome, chosenRecord);
  }

  fail(refusal: Refusal): void {
    this.settle(this.toFailureOutcome(refusal));
  }

  /**
   * Returns the outcome of a failed update: `refused` if no proposal was sent, otherwise `unknown`, since the proposal may still be chosen.
   */
  toFailureOutcome({ code, message }: Refusal, quorumFailure?: QuorumFailure): Outcome {
    const attempts = [...this.retryOf, ...this.attempts.map(({ dot }) => dot), ...this.uncommittedDots];
    const cause = { code, ...(quorumFailure && { silence: quorumFailure }) };
    if (attempts.length === 0)
      return { kind: 'refused', ...cause, message: `${message}; nothing was changed` };
    return {
      kind: 'unknown',
      ...cause,
      message: `${message}; the change may have taken effect, or may still take effect`,
      attempts,
    };
  }

  remainingMs(nowMs: number): number {
    return this.#deadlineMs - nowMs;
  }

  /**
   * Restarts the timeout. `blockedBy` is what the update is waiting for, which limits its total wait:
   *
   * - `fast-queue`: fast updates ahead in the queue. The limit is `keyQueueWaitMsMax`.
   * - `slow-queue`: a slow update ahead in the queue. The limit is `queueWaitMsMax`.
   * - `slow-batch`: a slow update function in the same batch. There is no limit.
   * - `slow-round`: a slow update function that has finished. The limit is `keyQueueWaitMsMax`, because its rounds may keep failing.
   */
  extendDeadline(nowMs: number, blockedBy: 'fast-queue' | 'slow-queue' | 'slow-batch' | 'slow-round'): void {
    const timeoutMs = this.#timeoutMs;
    const waitMsMax = {
      'fast-queue': replicaLimits.keyQueueWaitMsMax,
      'slow-queue': limits.queueWaitMsMax - timeoutMs,
      'slow-batch': Infinity,
      'slow-round': replicaLimits.keyQueueWaitMsMax,
    }[blockedBy];
    const fromMs = Math.min(nowMs, this.startedAtMs + waitMsMax);
    this.#isQueueWaitExceeded = fromMs < nowMs && blockedBy !== 'slow-round';
    this.#deadlineMs = Math.max(this.#deadlineMs, fromMs + timeoutMs + extraRoundMs(this.records.length));
  }

  get #isWide(): boolean {
    return this.purpose === 'request' && this.records.length > replicaLimits.recordsPerBatch;
  }

  /** Runs halfway through the timeout. Probes the replicas, so that a timeout error can name the unresponsive nodes. */
  #onHalfTimeout(): void {
    const { clock, findSilentReplicas } = this.#context;
    for (const key of this.records) findSilentReplicas(key, 0);
    this.#cancelTimer = clock.startTimer(Math.max(0, this.remainingMs(clock.monotonicNow())), () =>
      this.#checkDeadline(),
    );
  }

  #checkDeadline(): void {
    const { clock } = this.#context;
    const nowMs = clock.monotonicNow();
    if (
      this.remainingMs(nowMs) < 1 &&
      !this.#isGraceUsed &&
      this.attempts.length + this.uncommittedDots.length > 0
    ) {
      this.#isGraceUsed = true;
      // A fast-path accept (sent without a prepare phase) may have used up the whole timeout. Allow extra time for a full round to find out
      // whether that proposal was accepted.
      const recoveryMs = this.needsPrepare ? 0 : this.#timeoutMs / 2;
      this.#deadlineMs = nowMs + recoveryMs + (this.request.graceMs ?? 0);
    }
    if (this.remainingMs(nowMs) >= 1) {
      this.#cancelTimer = clock.startTimer(this.remainingMs(nowMs), () => this.#checkDeadline());
      return;
    }
    this.#timeOut();
  }

  #timeOut(): void {
    const { clock, describeReplicas, findSilentReplicas } = this.#context;
    const replicasText = [...new Set(this.records.map(describeReplicas))].join(' and ');
    const elapsedMs = clock.monotonicNow() - this.startedAtMs;
    if (this.#isQueueWaitExceeded) this.#context.onQueueTimeout();
    const replicas = [
      ...new Set(this.records.flatMap((key) => findSilentReplicas(key, elapsedMs))),
    ].toSorted();
    const silentReplicasText = replicas.length === 0 ? '' : `no answer from ${replicas.join(', ')}; `;
    const cause = this.#describeTimeoutCause();
    const isTooWide = this.#isWide && replicas.length === 0 && cause === noQuorumCause;
    const details = isTooWide
      ? describeSlowTransaction(this.records)
      : `${cause} (${silentReplicasText}replicas ${replicasText})`;
    const message = `timed out after ${Math.round(elapsedMs)} ms ${details}`;
    this.settle(this.toFailureOutcome({ code: 'QUORUM_NOT_MET', message }, { isTimeout: true, replicas }));
  }

  #describeTimeoutCause(): string {
    if (this.#isQueueWaitExceeded) return 'while queued behind other updates of the same keys';
    // A commit waits for the replicas of its ledger, not for those of the records.
    const isCommitting = this.uncommittedDots.length > 0;
    // The replicas were probed halfway through the timeout, so one that stopped answering before then has been silent for longer.
    return !isCommitting && this.#context.isOnlyContended(this.records, this.#timeoutMs / 4)
      ? 'under contention: other nodes are updating the same keys'
      : noQuorumCause;
  }
}

/** Copies the key, since the caller may reuse its buffer before the update runs. */
export function toNamedKey(key: Uint8Array, { tokenOf }: Partitioner): NamedKey {
  const source = allocateBytes(key.length);
  source.set(key);
  return {
    source,
    keyStart: 0,
    keyLength: key.length,
    token: tokenOf(key),
    name: keyToString(keyBytes(source)),
  };
}

/** The distinct records of a request, sorted by name. The list ends as soon as it is too long for a transaction. */
export function listRecordKeys(
  { key, keys }: Pick<MultiKeyUpdateRequest<unknown>, 'key' | 'keys'>,
  partitioner: Partitioner,
): readonly NamedKey[] {
  const first = toNamedKey(key, partitioner);
  if (keys === undefined || keys.length === 0) return [first];
  const byName = new Map([[first.name, first]]);
  for (const other of keys) {
    const namedKey = toNamedKey(other, partitioner);
    if (byName.set(namedKey.name, namedKey).size > replicaLimits.recordsPerTransaction) break;
  }
  return sortByName(byName);
}

/** Records that the requests of these updates enter a phase. */
export function enterPhase(updates: readonly PendingUpdate[], phase: RequestPhase): void {
  for (const { request, isSettled } of updates) if (!isSettled) request.timeline?.enter(phase);
}

export function isRewrite({ request }: PendingUpdate): boolean {
  return request.isRewrite === true;
}

/** The distinct records of these updates, sorted by name. */
export function collectRecordKeys(updates: readonly PendingUpdate[]): readonly NamedKey[] {
  const first = updates[0];
  if (first !== undefined && updates.length === 1) return first.records;
  const byName = new Map<string, NamedKey>();
  for (const { records } of updates) for (const key of records) byName.set(key.name, key);
  return sortByName(byName);
}

function sortByName(byName: ReadonlyMap<string, NamedKey>): readonly NamedKey[] {
  return [...byName.values()].sort((left, right) => (left.name < right.name ? -1 : 1));
}
