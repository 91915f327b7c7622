/**
 * Computes what a Paxos round proposes, by applying a batch of updates in order. The result is the next version of each record, and the
 * outcome to report to each client once those versions are chosen.
 *
 * A record's base is its newest version at the start of the round. A dot is a version id. An update function computes an update's writes
 * from the current values. Rule ids refer to docs/internals/consensus.md; this file implements P2 and P4.
 */

import { append } from '../../core/append.ts';
import { assert, errorCodeOf } from '../../core/errors.ts';
import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import { MissingPages } from '../../core/pages/page-tree.ts';
import { compareDots, type Dot } from '../../core/record/dot.ts';
import type { RunPage } from '../../core/record/entry-run.ts';
import { fateOf, historyAfter, isPlainValue, type Fate } from '../../core/record/history.ts';
import { readsAsDeleted, type StoredRecord } from '../../core/record/record.ts';
import type { TimeBounds } from '../../core/clock/time-bounds.ts';
import { nextTurn } from '../../ports/clock.ts';
import { expiryHorizonMs } from '../floor/expiry-horizon.ts';
import type { NodeContext } from '../node-context.ts';
import { PagesBehind, withPages, type LoadedPages, type TreePages } from '../pages/tree-pages.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { HeldValue, KeyChange, KeysToChange } from '../requests/api/update-request.ts';
import {
  validateMutation,
  toRefusal,
  deadlineRefusal,
  type Refusal,
} from '../requests/api/write-validation.ts';
import { KeyState, unreadable } from './key-state.ts';
import { lengthOf, type Promised } from './paxos-phases.ts';
import { isRewrite, type NamedKey, type Outcome, type PendingUpdate } from './pending-update.ts';

/** One record of a round, with its base version. */
export interface Part {
  readonly key: NamedKey;
  readonly promised: Promised;
  /** The pages of the base, if its value is a B+tree. */
  readonly pages: TreePages | undefined;
}

/** A record after all updates of the round. */
export interface DecidedPart {
  readonly part: Part;
  /** Whether the record differs from its base, ignoring the dot. */
  readonly isChanged: boolean;
  readonly record: StoredRecord;
  /** The new pages of the record's B+tree. */
  readonly added: readonly RunPage[];
}

export interface DecidedChange {
  readonly change: PendingUpdate;
  outcome: Outcome;
  /** The records that the update writes. */
  readonly changed: readonly NamedKey[];
}

/** The updates that fit in one round (a prefix of the batch), and the records that they use. */
export interface Decided {
  readonly changes: readonly DecidedChange[];
  readonly parts: readonly DecidedPart[];
  /** Whether the round is a transaction: it uses several records and changes at least one. A transaction needs a two-phase commit. */
  readonly isTransaction: boolean;
}

export interface Deciding {
  readonly nodeContext: Pick<
    NodeContext,
    'clock' | 'checksum' | 'partitioner' | 'placement' | 'config' | 'nodeClock'
  >;
  /** All records that the updates use. */
  readonly parts: readonly Part[];
  /** The ballot of the round, which is also the dot of the last update. Earlier updates get the dots just below it. */
  readonly dot: Dot;
  /** The size of the accept quorum, which is reported to clients. */
  readonly required: number;
  readonly isContended: (key: NamedKey) => boolean;
  /** `onLong` is called repeatedly while a slow update function runs, to extend the timeouts of waiting updates. */
  readonly batch: { onLong(): void };
}

/** Undefined if a page is unavailable, and `unfinished` if the first update needs more time. */
export type DecideResult = Decided | 'unfinished' | undefined;

/** An update function that runs for at least this long counts as slow (see `onLong`). */
const longMsMin = 5;

/**
 * If a slow update function runs for longer than this, it continues in a new round. That round's prepare phase reveals whether another node
 * has changed the records.
 */
const roundMsMax = 200;

/** A round writes at most this many times the maximum value size. */
const valuesPerRound = 4;

/**
 * Applies as many updates as fit in one round, fetching any B+tree pages that this node lacks. An update fails if it exceeds the size
 * limits even when it is alone in the round. Returns a promise only if it has to wait for pages or for a slow update function.
 */
export function decide(changes: readonly PendingUpdate[], deciding: Deciding): MaybePromise<DecideResult> {
  const { parts } = deciding;
  // Each update copies the value, so with large values fewer updates share a round.
  const count = Math.ceil(replicaLimits.updatedBytesPerRound / longestOf(parts));
  const decider = new Decider(deciding, trackPages(changes, pagesOf(parts)));
  return decider.run(count < changes.length ? changes.slice(0, count) : changes);
}

/** Applies updates again and again, until they have their pages, have finished, and fit in the round. */
class Decider {
  readonly #deciding: Deciding;
  readonly #pages: LoadedPages | undefined;
  readonly #startedAtMs: number;

  constructor(deciding: Deciding, pages: LoadedPages | undefined) {
    this.#deciding = deciding;
    this.#pages = pages;
    this.#startedAtMs = deciding.nodeContext.clock.monotonicNow();
  }

  get #tookMs(): number {
    return this.#deciding.nodeContext.clock.monotonicNow() - this.#startedAtMs;
  }

  run(changes: readonly PendingUpdate[]): MaybePromise<DecideResult> {
    let running;
    try {
      running = withPages(this.#pages, () => decideOnce(changes, this.#deciding));
    } catch (error) {
      return this.#onError(changes, error);
    }
    if (!(running instanceof Promise)) return this.#onResult(changes, running?.result);
    return running.then(
      (run) => this.#onResult(changes, run?.result),
      (error: unknown) => this.#onError(changes, error),
    );
  }

  #onResult(changes: readonly PendingUpdate[], decided: DecideResult): MaybePromise<DecideResult> {
    const { nodeContext, batch } = this.#deciding;
    const { valueBytesMax } = nodeContext.config;
    if (decided === 'unfinished' || this.#tookMs >= longMsMin) batch.onLong();
    if (decided === undefined) return undefined;
    if (decided === 'unfinished') return this.#resume(changes);
    const problem = problemWithLength(decided, valueBytesMax);
    // Updates whose pages need several RPCs are split over several rounds, unless they are a transaction.
    const isWhole = changes.length === 1 || decided.isTransaction;
    const fits = problem === undefined && (isWhole || pagesFitInAccepts(decided, valueBytesMax));
    return fits ? decided : this.#runHalf(changes, problem);
  }

  async #resume(changes: readonly PendingUpdate[]): Promise<DecideResult> {
    await nextTurn(this.#deciding.nodeContext.clock);
    return this.#tookMs > roundMsMax ? 'unfinished' : await this.run(changes);
  }

  #onError(changes: readonly PendingUpdate[], error: unknown): MaybePromise<DecideResult> {
    // No loader knows of this missing page. That is no outcome for a client, so the round fails and is retried.
    if (error instanceof MissingPages) return undefined;
    // The updates write more B+tree pages than a single version may add.
    if (errorCodeOf(error) !== 'VALUE_TOO_LARGE') throw error;
    return this.#runHalf(changes, toRefusal(error));
  }

  #runHalf(changes: readonly PendingUpdate[], problem: Refusal | undefined): MaybePromise<DecideResult> {
    if (changes.length > 1 || problem === undefined) return this.run(changes.slice(0, changes.length >>> 1));
    changes[0]?.fail(problem);
    return { changes: [], parts: [], isTransaction: false };
  }
}

function longestOf(parts: readonly Part[]): number {
  let length = 1;
  for (const { promised } of parts) length = Math.max(length, promised.newest?.length ?? 1);
  return length;
}

/** The state of each record of a round, by name. */
class States {
  readonly #firstName: string | undefined;
  readonly #first: KeyState | undefined;
  readonly #others: Map<string, KeyState> | undefined;

  constructor(parts: readonly Part[], time: TimeBounds, horizonMs: number) {
    for (const { key, promised, pages } of parts) {
      const state = new KeyState(promised, time.earliestMs, pages, horizonMs);
      if (this.#first === undefined) {
        this.#first = state;
        this.#firstName = key.name;
      } else (this.#others ??= new Map()).set(key.name, state);
    }
  }

  get({ name }: NamedKey): KeyState {
    const state = name === this.#firstName ? this.#first : this.#others?.get(name);
    if (state === undefined)
      throw new Error('expected the round to include every record that its updates use');
    return state;
  }
}

function decideOnce(changes: readonly PendingUpdate[], deciding: Deciding): Decided | 'unfinished' {
  const { nodeContext, dot } = deciding;
  const time = nodeContext.nodeClock.timeBounds();
  const states = new States(deciding.parts, time, expiryHorizonMs(nodeContext, time));
  let decided: DecidedChange[] = [];
  // Clients identify versions by dots, so each update gets its own dot.
  let counter = dot.counter - changes.length;
  let missing: MissingPages | undefined;
  for (const change of changes) {
    const own = ++counter === dot.counter ? dot : { wallMs: dot.wallMs, counter, actor: dot.actor };
    const applying: Applying = { states, time, dot: own, changed: [] };
    let outcome: ReturnType<typeof apply> = change.wasAttempted ? earlierOutcome(change, states) : undefined;
    try {
      if (outcome !== undefined) change.wanted = [];
      outcome ??= apply(change, applying, deciding);
    } catch (error) {
      // Continue, so that the pages of all updates are fetched at once.
      if (error instanceof MissingPages) missing ??= error;
      outcome = { kind: 'refused', ...toRefusal(error) };
    }
    if (outcome === undefined || change.wanted.length > 0) continue;
    if (outcome === 'unfinished') {
      // A slow update function can resume only if its inputs are stored versions, not results of earlier updates in this batch. So end the
      // batch here, and run this update first in the next round.
      if (decided.length > 0) break;
      return outcome;
    }
    for (const key of change.records) states.get(key).isUsed = true;
    decided = append(decided, { change, outcome, changed: applying.changed });
  }
  if (missing !== undefined) throw missing;
  return withRecords(decided, states, deciding);
}

/**
 * Deduplicates retries (P4). Returns the update's outcome if an earlier attempt was, or may have been, applied. An earlier attempt is
 * either a previous round of this request, or a previous request of which this one is a retry.
 */
function earlierOutcome(change: PendingUpdate, states: States): Outcome | undefined {
  let isForgotten = false;
  for (const { key, dot, outcome, isRefused } of change.attempts) {
    const fate = fateIn(states.get(key).promised, dot);
    if (fate === 'took-effect') return outcome;
    isForgotten ||= fate === 'unknown' && !isRefused;
  }
  if (isForgotten) return forgotten;
  for (const attempt of change.retryOf) {
    const own = change.records.map((key) => states.get(key));
    const fates = own.map(({ promised }) => fateOfRetry(attempt, promised, change));
    const [only] = own.length === 1 ? own : [];
    if (fates.includes('took-effect')) return { kind: 'repeated', attempt, held: only?.held };
    if (fates.includes('unknown'))
      return only?.promised.isUnreadable === true ? change.outcomeWithout(unreadable()) : forgotten;
  }
  return undefined;
}

function fateIn({ newest, floorMs, cutoffMs = 0 }: Promised, attempt: Dot): Fate {
  return fateOf(attempt, newest, Math.max(floorMs, cutoffMs));
}

function fateOfRetry(attempt: Dot, promised: Promised, { purpose }: PendingUpdate): Fate {
  const { newest, isUnreadable } = promised;
  const isPlain = purpose === 'plain write';
  // A plain (last-write-wins) write always replaces an unreadable value, even if that value came from its own earlier attempt.
  if (isUnreadable === true) return isPlain ? 'never' : 'unknown';
  const fate = fateIn(promised, attempt);
  // Plain writes overwrite each other without leaving a history. So if a plain write's outcome is unknown, treat it as applied and then
  // overwritten.
  const isOverwritten = isPlain && fate === 'unknown' && newest !== undefined && isPlainValue(newest);
  return isOverwritten ? 'took-effect' : fate;
}

/**
 * The outcome when the key's version history does not reach back to an earlier attempt (P4). `attempts` is empty, because another retry
 * could not determine the result either.
 */
const forgotten: Outcome = {
  kind: 'unknown',
  code: 'QUORUM_NOT_MET',
  attempts: [],
  message: 'an earlier attempt may have taken effect; the version history of the key is too short to tell',
};

interface Applying {
  readonly states: States;
  readonly time: TimeBounds;
  readonly dot: Dot;
  /** Output: collects the records that the update writes. */
  changed: NamedKey[];
}

/** Runs one update function and applies its result. Returns undefined if the function needs records that are not in this round. */
function apply(
  change: PendingUpdate,
  applying: Applying,
  { nodeContext, required }: Deciding,
): Outcome | 'unfinished' | undefined {
  const { request, records } = change;
  const { states, time, dot } = applying;
  if (nodeContext.nodeClock.nextMs > (request.client?.waitsUntilMs ?? Infinity)) {
    change.wanted = [];
    return { kind: 'refused', ...deadlineRefusal };
  }
  const held = valuesFor(change, applying);
  const only = records.length === 1 && records[0] !== undefined ? states.get(records[0]) : undefined;
  const onNothing = only?.isUnreadable === true ? request.decide(noValues, time, dot) : undefined;
  if (onNothing === 'unfinished') return onNothing;
  const run = request.decide(held, time, dot);
  if (run === 'unfinished') return run;
  const { changes, answer } = run;
  if (onNothing !== undefined) checkBlind(changes, onNothing.changes);
  for (const { key } of changes) change.recordOf(key);
  if (change.wanted.length > 0) return undefined;
  for (const each of changes) {
    const problem = validateMutation(nodeContext.config, each.change);
    if (problem !== undefined) return { kind: 'refused', ...problem };
  }
  for (const { key, change: made } of changes) {
    const record = change.recordOf(key);
    if (record === undefined || made.kind === 'keep') continue;
    const state = states.get(record);
    if (state.supersedes(made)) continue;
    state.apply(made, dot);
    applying.changed = append(applying.changed, record);
  }
  return { kind: 'done', answer, dot: only === undefined ? dot : only.dot, acknowledged: required, required };
}

function noValues(): undefined {
  return undefined;
}

/** The values that an update function sees: the bases, as changed by the earlier updates of the batch. */
function valuesFor(change: PendingUpdate, { states, time }: Applying): KeysToChange {
  const { records } = change;
  let areStored = true;
  for (const key of records) {
    const { isChanged, isUnreadable } = states.get(key);
    areStored &&= !isChanged && !isUnreadable;
  }
  const valueOf = (key: Uint8Array): HeldValue | undefined => {
    const record = change.recordOf(key);
    return record && states.get(record).held;
  };
  return Object.assign(valueOf, {
    versionOf: () => (areStored ? versionOf(records, states, time.earliestMs) : undefined),
    writeTimesOf: (key: Uint8Array) => {
      const record = change.recordOf(key);
      return record && states.get(record).writeTimes;
    },
  });
}

/**
 * Returns a fingerprint of the stored values of these records. It does not change when a round stores the same values under a new ballot.
 */
function versionOf(records: readonly NamedKey[], states: States, nowMs: number): string {
  const names = records.map((key) => {
    const { newest } = states.get(key).promised;
    return newest === undefined || readsAsDeleted(newest, nowMs)
      ? 0
      : historyAfter(newest, true).ancestors[0];
  });
  return JSON.stringify(names);
}

/**
 * Throws unless the update is a blind write, the only kind allowed on an unreadable value. A delete is blind. A put is blind if the update
 * function also returns a put when the key is absent.
 */
function checkBlind([made]: readonly KeyChange[], [madeOnNothing]: readonly KeyChange[]): void {
  const [kind, onNothing] = [made?.change.kind, madeOnNothing?.change.kind];
  if (kind !== 'delete' && !(kind === 'put' && onNothing === 'put')) throw unreadable();
}

/** Builds the next version of each record that the applied updates use. */
function withRecords(changes: readonly DecidedChange[], states: States, deciding: Deciding): Decided {
  const { dot, nodeContext } = deciding;
  let used = 0;
  let changed = 0;
  for (const { key } of deciding.parts) {
    const { isUsed, isChanged } = states.get(key);
    if (isUsed) used++;
    if (isUsed && isChanged) changed++;
  }
  const isTransaction = used > 1 && changed > 0;
  let parts: DecidedPart[] = [];
  for (const part of deciding.parts) {
    const state = states.get(part.key);
    if (!state.isUsed) continue;
    const { isChanged } = state;
    state.isContended = deciding.isContended(part.key);
    // In a transaction, a changed value keeps the dot of its update. Every other version gets the round's ballot as its dot.
    const own = (isTransaction && isChanged && state.dot) || dot;
    // If the value is unchanged, clients are given the base's dot. But if the base is itself a rewrite (the same value under a later
    // ballot), clients are given this round's ballot.
    const keepsName = isTransaction || (!isChanged && part.promised.newest?.history?.repeats !== true);
    if (!keepsName && state.dot !== undefined && state.dot !== dot) rename(changes, state.dot, dot);
    const transaction = isChanged && changed > 1 ? dot : undefined;
    const { record, pages: added } = state.record(part.key, own, nodeContext, transaction);
    parts = append(parts, { part, isChanged, record, added });
  }
  return { changes, parts, isTransaction };
}

/** Replaces the dot `last` with `dot` in the outcomes, because the round stores that version under `dot`. */
function rename(changes: readonly DecidedChange[], last: Dot, dot: Dot): void {
  for (const decided of changes) {
    const { outcome } = decided;
    if (outcome.kind === 'done' && outcome.dot === last) decided.outcome = { ...outcome, dot };
  }
}

/** Adds this round's loader to the `earlierPages` of the updates. Returns a loader for the pages of this round and of all earlier ones. */
function trackPages(
  changes: readonly PendingUpdate[],
  pages: LoadedPages | undefined,
): LoadedPages | undefined {
  let all: Set<LoadedPages> | undefined;
  const first = pages === undefined ? undefined : [pages];
  for (const change of changes) {
    const { earlierPages } = change;
    for (const earlier of earlierPages) (all ??= new Set(first)).add(earlier);
    if (first !== undefined)
      change.earlierPages = earlierPages.length === 0 ? first : [...earlierPages, ...first];
  }
  return all === undefined ? pages : PagesBehind.all([...all]);
}

/** Combines the pages of several trees, so that they are loaded together. */
function pagesOf(parts: readonly Part[]): LoadedPages | undefined {
  if (parts.length === 1) return parts[0]?.pages;
  const trees = parts.flatMap(({ pages }) => pages ?? []);
  return trees.length === 0 ? undefined : PagesBehind.all(trees);
}

/** Whether each record's new pages fit in one RPC. */
export function pagesFitInAccepts({ parts }: Decided, valueBytesMax: number): boolean {
  for (const { added } of parts) if (lengthOf(added) > valueBytesMax) return false;
  return true;
}

/** Checks the size limits of a whole round, which can be exceeded even if each value is within its own limit. */
function problemWithLength({ parts, isTransaction }: Decided, valueBytesMax: number): Refusal | undefined {
  const code = 'VALUE_TOO_LARGE';
  let bytes = 0;
  for (const { part, record, isChanged, added } of parts) {
    const both = isTransaction ? (part.promised.newest?.length ?? 0) + (isChanged ? record.length : 0) : 0;
    if (both > valueBytesMax) {
      const message = `in a multi-key transaction, the old and new values of a key must total at most ${valueBytesMax} bytes`;
      return { code, message };
    }
    if (isChanged && record.isTree && record.version.value.length > valueBytesMax)
      return {
        code,
        message:
          'the element names in this collection are too long: its index exceeds the maximum value size',
      };
    bytes += both + lengthOf(added);
  }
  const bytesMax = valuesPerRound * valueBytesMax;
  if (bytes <= bytesMax) return undefined;
  return {
    code,
    message: `one ${isTransaction ? 'transaction' : 'update of a collection'} can't write more than ${bytesMax} bytes`,
  };
}

/** Checks the invariants of what a round is about to propose under `ballot`. */
export function assertProposal({ parts, isTransaction }: Decided, ballot: Dot): void {
  assert(
    isTransaction || parts.length === 1 || !parts.some(({ isChanged }) => isChanged),
    'a round that changes one of several records must be a transaction',
  );
  for (const { part, record } of parts) {
    const base = part.promised.newest;
    assert(
      record.agreed && base?.isIntent !== true,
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
export function needsCutoff({ parts }: Decided, changes: readonly PendingUpdate[]): boolean {
  for (const { part } of parts) {
    const { newest, cutoffMs = 0 } = part.promised;
    if (newest === undefined && (changes.some(isRewrite) || (parts.length > 1 && cutoffMs > 0))) return true;
  }
  return false;
}
