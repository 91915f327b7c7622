/**
 * Computes what a Paxos round proposes, by applying a batch of updates in order. The result is the next version of each record, and the
 * outcome to report to each client once those versions are chosen.
 *
 * A record's base is its newest version at the start of the round.
 * Rule ids refer to docs/internals/consensus.md; this file implements P2 and P4.
 */

import { append } from '../../core/append.ts';
import { assert, errorCodeOf, StoreError } from '../../core/errors.ts';
import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import { MissingPagesError } from '../../core/btree/missing-pages.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { RunPage } from '../../core/record/entry-run.ts';
import { determineOutcome, isPlainValue, type WriteOutcome } from '../../core/record/history.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { TimeBounds } from '../../core/clock/time-bounds.ts';
import { yieldToEventLoop } from '../../ports/clock.ts';
import { storageLimits } from '../../storage/storage-limits.ts';
import { expiryHorizonMs } from '../replica/expiry-horizon.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { DelegatingPageLoader, withPages, type PageLoader } from '../pages/tree-pages.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { KeyMutation } from '../requests/api/update-request.ts';
import {
  validateMutation,
  validateWrittenBytes,
  toRefusal,
  clientGoneRefusal,
  deadlineRefusal,
  type Refusal,
} from '../requests/api/write-validation.ts';
import { validateKeyBytes } from '../requests/api/transaction-limits.ts';
import type { StallDetector } from '../requests/admission/stall-detector.ts';
import type { JoinedRecords } from './joined-records.ts';
import { KeyPreviews, type PreviewSources } from './key-previews.ts';
import { createUnreadableError } from './key-state.ts';
import { KeyStates, type RoundRecord } from './key-states.ts';
import { totalPageBytes, type PrepareResult } from './paxos-phases.ts';
import { enterPhase, isRewrite, type NamedKey, type Outcome, type PendingUpdate } from './pending-update.ts';
import { extraRoundMs } from '../quorum/quorum-sizes.ts';
import type { RoundOptions } from './round-types.ts';

export function toRoundRecord(
  { pages }: Pick<NodeContext, 'pages'>,
  key: NamedKey,
  prepareResult: PrepareResult,
): RoundRecord {
  const base = prepareResult.isUnreadable === true ? undefined : prepareResult.newest;
  return { key, prepareResult, pages: pages.pagesOf(base) };
}

/** A record after all updates of the round. */
export interface DecidedRecord {
  readonly roundRecord: RoundRecord;
  /** Whether the record differs from its base, ignoring the dot. */
  readonly isChanged: boolean;
  /** The next version. A transaction needs none of a record that it only reads, so this may then be the base. */
  readonly record: StoredRecord;
  /** The new pages of the record's B+tree. */
  readonly newPages: readonly RunPage[];
}

export interface DecidedUpdate {
  readonly update: PendingUpdate;
  outcome: Outcome;
  /** The records that the update writes. */
  readonly writtenKeys: readonly NamedKey[];
}

/** The updates that fit in one round (a prefix of the batch), and the records that they use. */
export interface RoundProposal {
  readonly updates: readonly DecidedUpdate[];
  readonly roundRecords: readonly DecidedRecord[];
  /** Whether the round is a transaction: it uses several records and changes at least one. */
  readonly isTransaction: boolean;
  /** Whether the transaction's new versions name it as their `lastDirectCommit`. That is harmless if it takes two phases after all. */
  readonly isTagged: boolean;
}

export interface DecideContext extends PreviewSources {
  readonly nodeContext: Pick<
    NodeContext,
    'clock' | 'checksum' | 'partitioner' | 'placement' | 'config' | 'nodeClock' | 'replica' | 'pages'
  >;
  /** All records that the updates use. */
  readonly roundRecords: readonly RoundRecord[];
  /** Appends the records of undeclared keys to `roundRecords`. Undefined if none may join. */
  readonly joined?: JoinedRecords | undefined;
  /** The ballot of the round, which is also the dot of the last update. Earlier updates get the dots just below it. */
  readonly dot: Dot;
  /** Returns a new ballot, which replaces `dot`. Undefined if the ballot has been prepared, so that it cannot change. */
  readonly renewBallot?: (() => Dot) | undefined;
  /** The size of the accept quorum, which is reported to clients. */
  readonly required: number;
  readonly isContended: (key: NamedKey) => boolean;
  readonly mayCommitDirectly: () => boolean;
  readonly stallDetector: Pick<StallDetector, 'dropIfAbandoned'>;
  readonly admitGrowth: RoundOptions['admitGrowth'];
  /** `onSlow` is called repeatedly while a slow update function runs, to extend the timeouts of waiting updates. */
  readonly batch: { onSlow(cause: 'slow-batch' | 'slow-round'): void };
}

/** Undefined if a page is unavailable, and `unfinished` if the first update needs more time. */
export type DecideResult = RoundProposal | 'unfinished' | undefined;

/** An update function that runs for at least this long counts as slow (see `onSlow`). */
const slowMsMin = 5;

/**
 * If a slow update function runs for longer than this, it continues in a new round. That round's prepare phase reveals whether another node
 * has changed the records.
 */
const roundMsMax = 200;

/** The share of a prepared ballot's life that the update functions of a transaction may take, however wide it is. */
const ballotShareMax = 0.25;

/** A value that was acknowledged may exceed this node's `valueBytesMax`: the setting was higher then, or is higher in another region. */
const storedValueLimits = { valueBytesMax: storageLimits.valueBytesCeiling };

const emptyProposal: RoundProposal = { updates: [], roundRecords: [], isTransaction: false, isTagged: false };

function storesAcknowledgedValue({ purpose }: PendingUpdate): boolean {
  return purpose === 'settle';
}

/**
 * Applies as many updates as fit in one round, fetching any B+tree pages that this node lacks. An update fails if it exceeds the size
 * limits even when it is alone in the round. Returns a promise only if it has to wait for pages or for a slow update function.
 */
export function decide(
  updates: readonly PendingUpdate[],
  context: DecideContext,
): MaybePromise<DecideResult> {
  const { roundRecords } = context;
  // Each update copies the value, so with large values fewer updates share a round.
  const updateCountMax = Math.ceil(replicaLimits.updatedBytesPerRound / largestValueBytes(roundRecords));
  reuseKeptPages(updates, roundRecords);
  const decider = new Decider(context, trackPageLoaders(updates, combinePageLoaders(context)));
  return decider.run(updateCountMax < updates.length ? updates.slice(0, updateCountMax) : updates);
}

/** Applies updates again and again, until they have their pages, have finished, and fit in the round. */
class Decider {
  #context: DecideContext;
  readonly #pageLoader: PageLoader | undefined;
  readonly #startedAtMs: number;
  readonly #previews: KeyPreviews;
  /** The states of the last run, if it was unfinished. */
  #pausedStates: KeyStates | undefined;
  #hasPaused = false;

  constructor(context: DecideContext, pageLoader: PageLoader | undefined) {
    this.#context = context;
    this.#pageLoader = pageLoader;
    this.#previews = new KeyPreviews(context);
    this.#startedAtMs = context.nodeContext.clock.monotonicNow();
  }

  get #elapsedMs(): number {
    return this.#context.nodeContext.clock.monotonicNow() - this.#startedAtMs;
  }

  run(updates: readonly PendingUpdate[]): MaybePromise<DecideResult> {
    let evaluation;
    try {
      evaluation = withPages(this.#pageLoader, () => this.#runOnce(updates));
    } catch (error) {
      return this.#onError(updates, error);
    }
    if (!(evaluation instanceof Promise)) return this.#onResult(updates, evaluation?.result);
    return evaluation.then(
      (decision) => this.#onResult(updates, decision?.result),
      (error: unknown) => this.#onError(updates, error),
    );
  }

  #runOnce(updates: readonly PendingUpdate[]): RoundProposal | 'unfinished' {
    const { nodeContext, roundRecords, joined } = this.#context;
    const time = nodeContext.nodeClock.timeBounds();
    const states =
      this.#pausedStates ??
      new KeyStates(
        roundRecords,
        time.earliestMs,
        expiryHorizonMs(nodeContext, time),
        this.#previews,
        joined,
      );
    this.#pausedStates = undefined;
    const result = decideOnce(updates, states, time, this.#context);
    if (result === 'unfinished') this.#pausedStates = states;
    this.#hasPaused ||= result === 'unfinished';
    return result;
  }

  #onResult(updates: readonly PendingUpdate[], proposal: DecideResult): MaybePromise<DecideResult> {
    const { nodeContext, batch, admitGrowth } = this.#context;
    const { valueBytesMax } = nodeContext.config;
    if (proposal === 'unfinished') batch.onSlow('slow-batch');
    else if (this.#elapsedMs >= slowMsMin) batch.onSlow('slow-round');
    if (proposal === undefined) return undefined;
    // An update that must be admitted again leaves the batch. The others run again without it.
    const growth = { isUnfinished: proposal === 'unfinished' };
    for (const update of updates) if (!admitGrowth(update, growth)) return emptyProposal;
    const discoverer = this.#findDiscoverer(updates, proposal);
    if (discoverer !== undefined) return this.#continueDiscovery(updates, discoverer);
    if (proposal === 'unfinished') return this.#resume(updates);
    if (proposal.isTransaction && this.#hasSpentBallot && !updates.some(({ wasSetAside }) => wasSetAside)) {
      for (const update of updates) update.wasSetAside = true;
      return this.#endUnfinished(updates);
    }
    const limits = updates.every(storesAcknowledgedValue) ? storedValueLimits : nodeContext.config;
    const problem = validateSize(proposal, limits.valueBytesMax);
    // Updates whose pages need several RPCs are split over several rounds, unless they are a transaction.
    const isIndivisible = updates.length === 1 || proposal.isTransaction;
    const fits = problem === undefined && (isIndivisible || pagesFitInAccepts(proposal, valueBytesMax));
    if (!fits) return this.#retryFirstHalf(updates, problem);
    return !proposal.isTransaction || this.#admitBytes(proposal) ? proposal : emptyProposal;
  }

  /** Only now are the sizes of the new values known, and those of the old values on other nodes. */
  #admitBytes({ updates, roundRecords }: RoundProposal): boolean {
    const sizeOf = (record: DecidedRecord): number =>
      countIntentBytes(record) + totalPageBytes(record.newPages);
    const largeRecords = roundRecords.filter((record) => sizeOf(record) > replicaLimits.workBytesPerRecord);
    if (largeRecords.length === 0) return true;
    return updates.every(({ update }) => {
      const usedRecords = largeRecords.filter(({ roundRecord }) => update.uses(roundRecord.key));
      const bytes = usedRecords.reduce((sum, record) => sum + sizeOf(record), 0);
      return this.#context.admitGrowth(update, { bytes });
    });
  }

  /**
   * Returns an update that has found missing keys, and may find more in this round. Most updates find all their keys in one run, so a
   * finished run is repeated with fetched previews only if an earlier round has found keys too, and if no other update is ready.
   */
  #findDiscoverer(
    updates: readonly PendingUpdate[],
    proposal: RoundProposal | 'unfinished',
  ): PendingUpdate | undefined {
    if (proposal === 'unfinished') {
      const update = this.#pausedStates?.paused?.update;
      return update?.missingKeys === undefined ? undefined : update;
    }
    if (!this.#previews.needsFetch || proposal.updates.length > 0) return undefined;
    return updates.find(
      ({ missingKeys, hasDiscoveredKeys }) => missingKeys !== undefined && hasDiscoveredKeys,
    );
  }

  /** Lets an update find more keys. When its time is up, the round ends without a proposal, and the next one includes the keys so far. */
  async #continueDiscovery(
    updates: readonly PendingUpdate[],
    { records, missingKeys, request }: PendingUpdate,
  ): Promise<DecideResult> {
    const recordCount = records.length + (missingKeys?.size ?? 0);
    const remainingMs = roundMsMax + extraRoundMs(recordCount) - this.#elapsedMs;
    if (remainingMs <= 0 || recordCount > replicaLimits.recordsPerTransaction) return emptyProposal;
    if (this.#previews.needsFetch && request.canLookAhead?.() !== true) {
      enterPhase(updates, 'undeclared-keys');
      if (!(await this.#previews.fetch(remainingMs))) return emptyProposal;
      enterPhase(updates, 'execution');
      this.#pausedStates = undefined;
    } else await yieldToEventLoop(this.#context.nodeContext.clock);
    return await this.#continue(updates);
  }

  async #resume(updates: readonly PendingUpdate[]): Promise<DecideResult> {
    await yieldToEventLoop(this.#context.nodeContext.clock);
    if (this.#elapsedMs <= roundMsMax + extraRoundMs(this.#context.roundRecords.length))
      return await this.#continue(updates);
    const slowUpdate = this.#pausedStates?.paused?.update;
    return this.#endUnfinished(slowUpdate === undefined ? [] : [slowUpdate]);
  }

  /** Takes a new ballot first if it can, so that the time of a slow function is not taken from that of its commit. */
  #continue(updates: readonly PendingUpdate[]): MaybePromise<DecideResult> {
    const dot = this.#context.renewBallot?.();
    if (dot !== undefined) this.#context = { ...this.#context, dot };
    return this.run(updates);
  }

  /** Whether a slow function has left too little of a prepared ballot for the commit. The next round normally reuses its result. */
  get #hasSpentBallot(): boolean {
    const { renewBallot, nodeContext, roundRecords } = this.#context;
    if (renewBallot !== undefined || !this.#hasPaused) return false;
    const { requestTimeoutMs } = nodeContext.config.timing;
    const spareMs = requestTimeoutMs - extraRoundMs(roundRecords.length);
    return this.#elapsedMs > Math.max(roundMsMax, ballotShareMax * requestTimeoutMs, spareMs);
  }

  #endUnfinished([slowUpdate]: readonly PendingUpdate[]): 'unfinished' {
    if (slowUpdate !== undefined)
      slowUpdate.keptPages = new Map(this.#context.roundRecords.map(({ key, pages }) => [key.name, pages]));
    return 'unfinished';
  }

  #onError(updates: readonly PendingUpdate[], error: unknown): MaybePromise<DecideResult> {
    // No loader knows of this missing page. That is no outcome for a client, so the round fails and is retried.
    if (error instanceof MissingPagesError) return undefined;
    // The updates write more B+tree pages than a single version may add, or more bytes than a transaction may.
    if (errorCodeOf(error) !== 'VALUE_TOO_LARGE') throw error;
    return this.#retryFirstHalf(updates, toRefusal(error));
  }

  #retryFirstHalf(
    updates: readonly PendingUpdate[],
    problem: Refusal | undefined,
  ): MaybePromise<DecideResult> {
    if (updates.length > 1 || problem === undefined) return this.run(updates.slice(0, updates.length >>> 1));
    updates[0]?.fail(problem);
    return emptyProposal;
  }
}

function largestValueBytes(roundRecords: readonly RoundRecord[]): number {
  let length = 1;
  for (const { prepareResult } of roundRecords) length = Math.max(length, prepareResult.newest?.length ?? 1);
  return length;
}

function decideOnce(
  updates: readonly PendingUpdate[],
  states: KeyStates,
  time: TimeBounds,
  context: DecideContext,
): RoundProposal | 'unfinished' {
  const { dot } = context;
  let decidedUpdates: DecidedUpdate[] = [];
  // Clients identify versions by dots, so each update gets its own dot.
  let counter = dot.counter - updates.length;
  let missingPagesError: MissingPagesError | undefined;
  for (const update of updates) {
    const updateDot = ++counter === dot.counter ? dot : { wallMs: dot.wallMs, counter, actor: dot.actor };
    const applyContext: ApplyContext = { states, time, dot: updateDot, writtenKeys: [] };
    let outcome: ReturnType<typeof applyUpdate> = update.wasAttempted
      ? findEarlierOutcome(update, states)
      : undefined;
    try {
      if (outcome !== undefined) update.missingKeys = undefined;
      outcome ??= applyUpdate(update, applyContext, context);
    } catch (error) {
      // Continue, so that the pages of all updates are fetched at once.
      if (error instanceof MissingPagesError && update.missingKeys === undefined) missingPagesError ??= error;
      outcome = { kind: 'refused', ...toRefusal(error) };
    }
    if (outcome === 'unfinished') {
      // A slow update function can resume only if its inputs are stored versions, not results of earlier updates in this batch. So end the
      // batch here, and run this update first in the next round.
      if (decidedUpdates.length > 0) break;
      return outcome;
    }
    if (outcome === undefined || update.missingKeys !== undefined) continue;
    for (const key of update.records) states.get(key).isUsed = true;
    decidedUpdates = append(decidedUpdates, { update, outcome, writtenKeys: applyContext.writtenKeys });
  }
  if (missingPagesError !== undefined) throw missingPagesError;
  return buildProposal(decidedUpdates, states, context);
}

/**
 * Deduplicates retries (P4). Returns the update's outcome if an earlier attempt was, or may have been, applied. An earlier attempt is
 * either a previous round of this request, or a previous request of which this one is a retry.
 */
function findEarlierOutcome(update: PendingUpdate, states: KeyStates): Outcome | undefined {
  let isBeyondHistory = false;
  for (const { key, dot, outcome, isRefused } of update.attempts) {
    const status = findAttemptStatus(states.get(key).prepareResult, dot);
    if (status === 'took-effect') return outcome;
    isBeyondHistory ||= status === 'unknown' && !isRefused;
  }
  if (isBeyondHistory) return historyTooShortOutcome;
  for (const attempt of update.retryOf) {
    const recordStates = update.records.map((key) => states.get(key));
    const statuses = recordStates.map(({ prepareResult }) => findRetryStatus(attempt, prepareResult, update));
    const [soleState] = recordStates.length === 1 ? recordStates : [];
    if (statuses.includes('took-effect')) return { kind: 'repeated', attempt, stored: soleState?.current };
    if (statuses.includes('unknown'))
      return soleState?.prepareResult.isUnreadable === true
        ? update.toFailureOutcome(createUnreadableError())
        : historyTooShortOutcome;
  }
  return undefined;
}

function findAttemptStatus({ newest, floorMs, cutoffMs = 0 }: PrepareResult, attempt: Dot): WriteOutcome {
  return determineOutcome(attempt, newest, Math.max(floorMs, cutoffMs));
}

function findRetryStatus(
  attempt: Dot,
  prepareResult: PrepareResult,
  { purpose }: PendingUpdate,
): WriteOutcome {
  const { newest, isUnreadable } = prepareResult;
  const isPlain = purpose === 'plain write';
  // A plain (last-write-wins) write always replaces an unreadable value, even if that value came from its own earlier attempt.
  if (isUnreadable === true) return isPlain ? 'never' : 'unknown';
  const status = findAttemptStatus(prepareResult, attempt);
  // Plain writes overwrite each other without leaving a history. So if a plain write's outcome is unknown, treat it as applied and then
  // overwritten.
  const isOverwritten = isPlain && status === 'unknown' && newest !== undefined && isPlainValue(newest);
  return isOverwritten ? 'took-effect' : status;
}

/**
 * The outcome when the key's version history does not reach back to an earlier attempt (P4). `attempts` is empty, because another retry
 * could not determine the result either.
 */
const historyTooShortOutcome: Outcome = {
  kind: 'unknown',
  code: 'QUORUM_NOT_MET',
  attempts: [],
  message: 'an earlier attempt may have taken effect; the version history of the key is too short to tell',
};

interface ApplyContext {
  readonly states: KeyStates;
  readonly time: TimeBounds;
  readonly dot: Dot;
  /** Output: collects the records that the update writes. */
  writtenKeys: NamedKey[];
}

/** Runs one update function and applies its result. Returns undefined if the function needs records that are not in this round. */
function applyUpdate(
  update: PendingUpdate,
  applyContext: ApplyContext,
  { nodeContext, required, stallDetector }: DecideContext,
): Outcome | 'unfinished' | undefined {
  const { request, records } = update;
  const { states, time, dot } = applyContext;
  const isLate = nodeContext.nodeClock.nextMs > (request.client?.clientDeadlineMs ?? Infinity);
  update.isAbandoned ||= stallDetector.dropIfAbandoned(request.client);
  if (isLate || update.isAbandoned) {
    update.missingKeys = undefined;
    return { kind: 'refused', ...(isLate ? deadlineRefusal : clientGoneRefusal) };
  }
  const values = states.inputFor(update, nodeContext.nodeClock.countJumps());
  const soleState = records.length === 1 && records[0] !== undefined ? states.get(records[0]) : undefined;
  const decisionIfAbsent = soleState?.isUnreadable === true ? request.decide(noValues, time, dot) : undefined;
  if (decisionIfAbsent === 'unfinished') return decisionIfAbsent;
  const decision = request.decide(values, time, dot);
  if (decision === 'unfinished') {
    states.paused = { update, input: values };
    return decision;
  }
  const { mutations, result } = decision;
  if (decisionIfAbsent !== undefined) assertBlindWrite(mutations, decisionIfAbsent.mutations);
  for (const { key } of mutations) update.findOrRequestRecord(key);
  if (update.missingKeys !== undefined && !states.isExactRun(update, values)) return undefined;
  update.addMissingKeys();
  const limits = storesAcknowledgedValue(update) ? storedValueLimits : nodeContext.config;
  for (const keyMutation of mutations) {
    const problem = validateMutation(limits, keyMutation.mutation);
    if (problem !== undefined) return { kind: 'refused', ...problem };
  }
  for (const { key, mutation } of mutations) {
    const recordKey = update.findOrRequestRecord(key);
    if (mutation.kind === 'keep') continue;
    const state = states.get(recordKey);
    if (state.supersedes(mutation)) continue;
    state.apply(mutation, dot);
    states.paused = undefined;
    applyContext.writtenKeys = append(applyContext.writtenKeys, recordKey);
  }
  return {
    kind: 'done',
    result,
    dot: soleState === undefined || update.isMultiRecord ? dot : soleState.dot,
    acknowledged: required,
    required,
  };
}

function noValues(): undefined {
  return undefined;
}

/**
 * Throws unless the update is a blind write, the only kind allowed on an unreadable value. A delete is blind. A put is blind if the update
 * function also returns a put when the key is absent.
 */
function assertBlindWrite(
  [mutation]: readonly KeyMutation[],
  [mutationIfAbsent]: readonly KeyMutation[],
): void {
  const [kind, kindIfAbsent] = [mutation?.mutation.kind, mutationIfAbsent?.mutation.kind];
  if (kind !== 'delete' && !(kind === 'put' && kindIfAbsent === 'put')) throw createUnreadableError();
}

/** Builds the next version of each record that the applied updates use. */
function buildProposal(
  updates: readonly DecidedUpdate[],
  states: KeyStates,
  context: DecideContext,
): RoundProposal {
  const { dot, nodeContext } = context;
  let usedCount = 0;
  let changedCount = 0;
  for (const { key } of context.roundRecords) {
    const { isUsed, isChanged } = states.get(key);
    if (isUsed) usedCount++;
    if (isUsed && isChanged) changedCount++;
  }
  const isTransaction = usedCount > 1 && changedCount > 0;
  const isTagged = isTransaction && context.mayCommitDirectly();
  const tags = isTransaction
    ? { lastTransaction: changedCount > 1 ? dot : undefined, lastDirectCommit: isTagged ? dot : undefined }
    : undefined;
  let roundRecords: DecidedRecord[] = [];
  let changedBytes = 0;
  for (const roundRecord of context.roundRecords) {
    const state = states.get(roundRecord.key);
    if (!state.isUsed) continue;
    const { isChanged } = state;
    const base = roundRecord.prepareResult.newest;
    if (isTransaction && !isChanged && base !== undefined) {
      roundRecords = append(roundRecords, { roundRecord, isChanged, record: base, newPages: [] });
      continue;
    }
    state.isContended = context.isContended(roundRecord.key);
    // In a transaction, a changed value keeps the dot of its update. Every other version gets the round's ballot as its dot.
    const recordDot = (isTransaction && isChanged && state.dot) || dot;
    // If the value is unchanged, clients are given the base's dot. But if the base is itself a rewrite (the same value under a later
    // ballot), clients are given this round's ballot.
    const keepsDot =
      isTransaction || (!isChanged && roundRecord.prepareResult.newest?.history?.isRewrite !== true);
    if (!keepsDot && state.dot !== undefined && state.dot !== dot) replaceDot(updates, state.dot, dot);
    const { record, pages: newPages } = state.encode(
      roundRecord.key,
      recordDot,
      nodeContext,
      isChanged ? tags : undefined,
    );
    if (isTransaction && isChanged) changedBytes += record.length;
    if (changedBytes > nodeContext.config.valueBytesMax) checkChangedBytes(changedBytes, updates, context);
    roundRecords = append(roundRecords, { roundRecord, isChanged, record, newPages });
  }
  return { updates, roundRecords, isTransaction, isTagged };
}

/** Throws as soon as `validateSize` is sure to refuse a transaction. Keys can share one value after a `COPY`, but each record copies it. */
function checkChangedBytes(
  bytes: number,
  updates: readonly DecidedUpdate[],
  { nodeContext }: DecideContext,
): void {
  const isAcknowledged = updates.every(({ update }) => storesAcknowledgedValue(update));
  const { valueBytesMax } = isAcknowledged ? storedValueLimits : nodeContext.config;
  const problem = validateWrittenBytes(bytes, 'transaction', valueBytesMax);
  if (problem !== undefined) throw new StoreError(problem.code, problem.message);
}

/** Replaces the dot `oldDot` with `dot` in the outcomes, because the round stores that version under `dot`. */
function replaceDot(updates: readonly DecidedUpdate[], oldDot: Dot, dot: Dot): void {
  for (const decidedUpdate of updates) {
    const { outcome } = decidedUpdate;
    if (outcome.kind === 'done' && outcome.dot === oldDot) decidedUpdate.outcome = { ...outcome, dot };
  }
}

/** Lets this round start with the pages that the first slow update has loaded in earlier rounds. */
function reuseKeptPages(updates: readonly PendingUpdate[], roundRecords: readonly RoundRecord[]): void {
  for (const { keptPages } of updates) {
    if (keptPages === undefined) continue;
    for (const { key, pages } of roundRecords) {
      const earlier = keptPages.get(key.name);
      if (earlier !== undefined) pages?.shareLoaded(earlier);
    }
    return;
  }
}

/** Adds this round's loader to the `earlierLoaders` of the updates. Returns a loader for the pages of this round and of all earlier ones. */
function trackPageLoaders(
  updates: readonly PendingUpdate[],
  pageLoader: PageLoader | undefined,
): PageLoader | undefined {
  let loaders: Set<PageLoader> | undefined;
  const currentLoaders = pageLoader === undefined ? undefined : [pageLoader];
  for (const update of updates) {
    const { earlierLoaders } = update;
    for (const earlier of earlierLoaders) (loaders ??= new Set(currentLoaders)).add(earlier);
    if (currentLoaders !== undefined)
      update.earlierLoaders =
        earlierLoaders.length === 0 ? currentLoaders : [...earlierLoaders, ...currentLoaders];
  }
  return loaders === undefined ? pageLoader : DelegatingPageLoader.all([...loaders]);
}

/** Combines the pages of several trees, so that they are loaded together. */
function combinePageLoaders({ roundRecords, joined }: DecideContext): PageLoader | undefined {
  let loaders: PageLoader[] | undefined;
  for (const { pages } of roundRecords) if (pages !== undefined) (loaders ??= []).push(pages);
  if (loaders === undefined) return joined;
  if (joined !== undefined) loaders.push(joined);
  return DelegatingPageLoader.all(loaders);
}

/** Whether an update of the proposal has its outcome already, because it has timed out. */
export function hasSettledUpdate({ updates }: RoundProposal): boolean {
  for (const { update } of updates) if (update.isSettled) return true;
  return false;
}

/** Whether each record's new pages fit in one RPC. */
export function pagesFitInAccepts({ roundRecords }: RoundProposal, valueBytesMax: number): boolean {
  for (const { newPages } of roundRecords) if (totalPageBytes(newPages) > valueBytesMax) return false;
  return true;
}

/** An intent holds the old value, and the new one if it differs. */
function countIntentBytes({ roundRecord, record, isChanged }: DecidedRecord): number {
  return (roundRecord.prepareResult.newest?.length ?? 0) + (isChanged ? record.length : 0);
}

/** Checks the size limits of a whole round, which can be exceeded even if each value is within its own limit. */
function validateSize(
  { roundRecords, isTransaction }: RoundProposal,
  valueBytesMax: number,
): Refusal | undefined {
  const code = 'VALUE_TOO_LARGE';
  let bytes = 0;
  for (const decided of roundRecords) {
    const { record, isChanged, newPages } = decided;
    const intentBytes = isTransaction ? countIntentBytes(decided) : 0;
    if (intentBytes > valueBytesMax) {
      const message = `in a multi-key transaction, the old and new values of a key must total at most ${valueBytesMax} bytes`;
      return { code, message };
    }
    if (isChanged && record.isTree && record.version.value.length > valueBytesMax)
      return {
        code,
        message:
          'the element names in this collection are too long: its index exceeds the maximum value size',
      };
    bytes += intentBytes + totalPageBytes(newPages);
  }
  const problem = validateWrittenBytes(
    bytes,
    isTransaction ? 'transaction' : 'update of a collection',
    valueBytesMax,
  );
  if (problem !== undefined || !isTransaction) return problem;
  return validateKeyBytes(
    roundRecords.map(({ roundRecord }) => roundRecord.key),
    valueBytesMax,
  );
}

/** Checks the invariants of what a round is about to propose under `ballot`. */
export function assertProposal({ roundRecords, isTransaction }: RoundProposal, ballot: Dot): void {
  assert(
    isTransaction || roundRecords.length === 1 || !roundRecords.some(({ isChanged }) => isChanged),
    'a round that changes one of several records must be a transaction',
  );
  for (const { roundRecord, record } of roundRecords) {
    const base = roundRecord.prepareResult.newest;
    if (record === base) continue;
    assert(
      record.isConsensus && base?.isIntent !== true,
      'a proposal must be a consensus version, and its base must not be an intent',
    );
    assert(
      base === undefined || compareDots(record, base) > 0,
      'a proposal must have a higher ballot than its base',
    );
    assert(
      isTransaction ? compareDots(record, ballot) <= 0 : compareDots(record, ballot) === 0,
      'a proposal must have the ballot of its round (or, in a transaction, an earlier dot)',
    );
  }
}

/**
 * Whether the round needs a prepare phase to learn a quorum's cache eviction cutoff. The cutoff is needed to rewrite an absent key, or to
 * write an intent to it (C3).
 */
export function needsEvictionCutoff(
  { roundRecords }: RoundProposal,
  updates: readonly PendingUpdate[],
): boolean {
  for (const { roundRecord } of roundRecords) {
    const { newest, cutoffMs = 0 } = roundRecord.prepareResult;
    if (newest === undefined && (updates.some(isRewrite) || (roundRecords.length > 1 && cutoffMs > 0)))
      return true;
  }
  return false;
}
