/**
 * Applies a batch of updates, in order, to the base versions of their records (P2). The result is the next version of each record, and the
 * outcome that each client gets once those versions are chosen. A record's base is its newest version at the start of the round.
 */

import { errorCodeOf } from '../../core/errors.ts';
import type { Dot } from '../../core/record/dot.ts';
import type { RunPage } from '../../core/record/entry-run.ts';
import { fateOf, historyAfter, isPlainValue, type Fate } from '../../core/record/history.ts';
import { readsAsDeleted, type StoredRecord } from '../../core/record/record.ts';
import type { TimeBounds } from '../../core/time-bounds.ts';
import { nextTurn } from '../../ports/clock.ts';
import type { NodeContext } from '../node-context.ts';
import { PagesBehind, withPages, type LoadedPages, type TreePages } from '../pages/tree-pages.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { HeldValue, KeyChange } from '../requests/change-request.ts';
import { problemWithChange, refusalOf, tooLate, type Refusal } from '../requests/version-check.ts';
import { KeyState, unreadable } from './key-state.ts';
import { lengthOf, type Promised } from './paxos-phases.ts';
import type { NamedKey, Outcome, PendingUpdate } from './pending-update.ts';

/** One record of a round, with its base version. */
export interface Part {
  readonly key: NamedKey;
  readonly promised: Promised;
  /** The pages of the base, if it is a tree. */
  readonly pages: TreePages | undefined;
}

/** A record after all updates of the round. */
export interface DecidedPart {
  readonly part: Part;
  /** Whether the record differs from its base in anything but its dot (version id). */
  readonly isChanged: boolean;
  readonly record: StoredRecord;
  /** Pages that the record adds to its tree. */
  readonly added: readonly RunPage[];
}

export interface DecidedChange {
  readonly change: PendingUpdate;
  outcome: Outcome;
  /** The records that the update has written. */
  readonly changed: readonly NamedKey[];
}

/** The leading updates of a batch, as many as fit in one round, and their records. */
export interface Decided {
  readonly changes: readonly DecidedChange[];
  readonly parts: readonly DecidedPart[];
  /**
   * Whether this is a transaction: it uses several records and changes at least one, so it must commit through a ledger (the key that
   * stores transaction records).
   */
  readonly isTransaction: boolean;
}

export interface Deciding {
  readonly nodeContext: Pick<NodeContext, 'clock' | 'checksum' | 'placement' | 'config' | 'nodeClock'>;
  /** All records of the updates. */
  readonly parts: readonly Part[];
  /** The ballot of the round. It is the dot of the last update; the earlier updates get the preceding dots. */
  readonly dot: Dot;
  /** The accept quorum, as reported to clients. */
  readonly required: number;
  /** Called repeatedly during a slow change function. */
  readonly onLong: () => void;
}

/** A change function that runs this long extends the timeouts of the updates queued after it. */
const longMsMin = 5;

/** After this time a change function continues in a new round, whose prepare shows whether another node has changed the records. */
const roundMsMax = 200;

/** A round writes at most this many times the maximum value size. */
const valuesPerRound = 4;

/**
 * Applies as many updates as fit in one round, and fetches pages that this node lacks. An update that is too large even alone fails.
 * Returns undefined if a page is unavailable, and `unfinished` if the first update needs more time.
 */
export async function decide(
  changes: readonly PendingUpdate[],
  deciding: Deciding,
): Promise<Decided | 'unfinished' | undefined> {
  const { parts, nodeContext, onLong } = deciding;
  const { clock, config } = nodeContext;
  const pages = pagesOf(parts);
  const beganAtMs = clock.monotonicNow();
  // Each update copies the value, so with large values fewer updates share a round.
  let count = Math.min(changes.length, Math.ceil(replicaLimits.changedBytesPerRound / longestOf(parts)));
  for (;;) {
    let problem: Refusal | undefined;
    try {
      const some = count === changes.length ? changes : changes.slice(0, count);
      const running = withPages(pages, () => decideOnce(some, deciding));
      const decided = (running instanceof Promise ? await running : running)?.result;
      if (decided === 'unfinished' || clock.monotonicNow() - beganAtMs >= longMsMin) onLong();
      if (decided === undefined) return undefined;
      if (decided === 'unfinished') {
        await nextTurn(clock);
        if (clock.monotonicNow() - beganAtMs > roundMsMax) return decided;
        continue;
      }
      problem = problemWithLength(decided, config.valueBytesMax);
      if (problem === undefined && (count === 1 || fitsOneMessage(decided, config.valueBytesMax)))
        return decided;
    } catch (error) {
      // The updates write more pages than one version can reference.
      if (errorCodeOf(error) !== 'VALUE_TOO_LARGE') throw error;
      problem = refusalOf(error);
    }
    if (count === 1 && problem !== undefined) {
      changes[0]?.fail(problem);
      return { changes: [], parts: [], isTransaction: false };
    }
    count = Math.floor(count / 2);
  }
}

function longestOf(parts: readonly Part[]): number {
  let length = 1;
  for (const { promised } of parts) length = Math.max(length, promised.newest?.length ?? 1);
  return length;
}

type States = ReadonlyMap<string, KeyState>;

function decideOnce(changes: readonly PendingUpdate[], deciding: Deciding): Decided | 'unfinished' {
  const { nodeContext, dot } = deciding;
  const time = nodeContext.nodeClock.timeBounds();
  const states = new Map<string, KeyState>();
  for (const { key, promised, pages } of deciding.parts)
    states.set(key.name, new KeyState(promised, time.earliestMs, pages));
  const decided: DecidedChange[] = [];
  // Clients identify versions by dots, so each update gets its own dot.
  let counter = dot.counter - changes.length;
  for (const change of changes) {
    const own = { wallMs: dot.wallMs, counter: ++counter, actor: dot.actor };
    const changed: NamedKey[] = [];
    let outcome: ReturnType<typeof apply> = earlierOutcome(change, states);
    try {
      if (outcome !== undefined) change.wanted = [];
      outcome ??= apply(change, { states, time, dot: own, changed }, deciding);
    } catch (error) {
      outcome = { kind: 'refused', ...refusalOf(error) };
    }
    if (outcome === undefined || change.wanted.length > 0) continue;
    if (outcome === 'unfinished') {
      // A slow change function can resume only from stored versions, so it goes first in the next round.
      if (decided.length > 0) break;
      return outcome;
    }
    for (const { name } of change.records) stateOf(states, name).isUsed = true;
    decided.push({ change, outcome, changed });
  }
  return withRecords(decided, states, deciding);
}

function stateOf(states: States, name: string): KeyState {
  const state = states.get(name);
  if (state === undefined) throw new Error('a round lacks a record of one of its updates');
  return state;
}

/**
 * Deduplicates retries (P4): returns the update's outcome if an earlier attempt was, or may have been, applied. That attempt may belong to
 * this request or to an earlier one.
 */
function earlierOutcome(change: PendingUpdate, states: States): Outcome | undefined {
  let isForgotten = false;
  for (const { key, dot, outcome, isRefused } of change.attempts) {
    const fate = fateIn(stateOf(states, key.name).promised, dot);
    if (fate === 'took-effect') return outcome;
    isForgotten ||= fate === 'unknown' && !isRefused;
  }
  if (isForgotten) return forgotten;
  for (const attempt of change.retryOf) {
    const own = change.records.map(({ name }) => stateOf(states, name));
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
  // A plain write replaces an unreadable value, even if that value is its own earlier attempt.
  if (isUnreadable === true) return isPlain ? 'never' : 'unknown';
  const fate = fateIn(promised, attempt);
  // Plain writes may overwrite each other without a trace. So the attempt can count as applied and then overwritten.
  const isOverwritten = isPlain && fate === 'unknown' && newest !== undefined && isPlainValue(newest);
  return isOverwritten ? 'took-effect' : fate;
}

/**
 * The outcome when the key's version history no longer reaches back to an earlier attempt (P4). It lists no attempts, because another retry
 * could not find them either.
 */
const forgotten: Outcome = {
  kind: 'unknown',
  code: 'QUORUM_NOT_MET',
  attempts: [],
  message: 'an earlier attempt is too old to be found in the history of the key; it may have taken effect',
};

interface Applying {
  readonly states: States;
  readonly time: TimeBounds;
  readonly dot: Dot;
  /** Output: collects the records that the update writes. */
  readonly changed: NamedKey[];
}

/** Runs one change function and applies its result. Returns undefined if the function asked for more records. */
function apply(
  change: PendingUpdate,
  { states, time, dot, changed }: Applying,
  { nodeContext, required }: Deciding,
): Outcome | 'unfinished' | undefined {
  const { request } = change;
  if (nodeContext.nodeClock.nextMs > (request.client?.waitsUntilMs ?? Infinity)) {
    change.wanted = [];
    return { kind: 'refused', ...tooLate };
  }
  const own = change.records.map(({ name }) => stateOf(states, name));
  const valueOf = (key: Uint8Array): HeldValue | undefined => {
    const record = change.recordOf(key);
    return record && stateOf(states, record.name).held;
  };
  const areStored = own.every(({ isChanged, isUnreadable }) => !isChanged && !isUnreadable);
  const held = Object.assign(valueOf, {
    versionOf: () => (areStored ? versionOf(own, time.earliestMs) : undefined),
    writeTimesOf: (key: Uint8Array) => {
      const record = change.recordOf(key);
      return record && stateOf(states, record.name).writeTimes;
    },
  });
  const only = own.length === 1 ? own[0] : undefined;
  const onNothing = only?.isUnreadable === true ? request.decide(() => undefined, time, dot) : undefined;
  if (onNothing === 'unfinished') return onNothing;
  const run = request.decide(held, time, dot);
  if (run === 'unfinished') return run;
  const { changes, answer } = run;
  if (onNothing !== undefined) checkBlind(changes, onNothing.changes);
  for (const { key } of changes) change.recordOf(key);
  if (change.wanted.length > 0) return undefined;
  for (const each of changes) {
    const problem = problemWithChange(nodeContext.config, each.change);
    if (problem !== undefined) return { kind: 'refused', ...problem };
  }
  for (const { key, change: made } of changes) {
    const record = change.recordOf(key);
    if (record === undefined || made.kind === 'keep') continue;
    const state = stateOf(states, record.name);
    if (state.supersedes(made)) continue;
    state.apply(made, dot);
    changed.push(record);
  }
  return { kind: 'done', answer, dot: only === undefined ? dot : only.dot, acknowledged: required, required };
}

/** An identifier for the stored values of these records. It stays the same when a round rewrites the values unchanged. */
function versionOf(states: readonly KeyState[], nowMs: number): string {
  const names = states.map(({ promised: { newest } }) =>
    newest === undefined || readsAsDeleted(newest, nowMs) ? 0 : historyAfter(newest, true).ancestors[0],
  );
  return JSON.stringify(names);
}

/** An unreadable value allows only blind writes: a delete, or a put that the change function also makes on an absent key. */
function checkBlind([made]: readonly KeyChange[], [madeOnNothing]: readonly KeyChange[]): void {
  const [kind, onNothing] = [made?.change.kind, madeOnNothing?.change.kind];
  if (kind !== 'delete' && !(kind === 'put' && onNothing === 'put')) throw unreadable();
}

/** Builds the next version of each record that the applied updates use. */
function withRecords(changes: readonly DecidedChange[], states: States, deciding: Deciding): Decided {
  const { dot, nodeContext } = deciding;
  const used = deciding.parts.filter(({ key }) => stateOf(states, key.name).isUsed);
  const changed = used.filter(({ key }) => stateOf(states, key.name).isChanged).length;
  const isTransaction = used.length > 1 && changed > 0;
  const parts = used.map((part): DecidedPart => {
    const state = stateOf(states, part.key.name);
    const { isChanged } = state;
    // In an intent's after image, a changed value keeps the dot of its update. Every other version gets the round's ballot.
    const own = (isTransaction && isChanged && state.dot) || dot;
    // An unchanged value is still reported under its former dot, unless its base was itself a rewrite.
    const keepsName = isTransaction || (!isChanged && part.promised.newest?.history?.repeats !== true);
    if (!keepsName && state.dot !== undefined) rename(changes, state.dot, dot);
    const transaction = isChanged && changed > 1 ? dot : undefined;
    const { record, pages: added } = state.record(part.key, own, nodeContext, transaction);
    return { part, isChanged, record, added };
  });
  return { changes, parts, isTransaction };
}

/** Replaces the dot `last` in the outcomes by the dot under which the round stores that version. */
function rename(changes: readonly DecidedChange[], last: Dot, dot: Dot): void {
  for (const decided of changes) {
    const { outcome } = decided;
    if (outcome.kind === 'done' && outcome.dot === last) decided.outcome = { ...outcome, dot };
  }
}

/** Combines the pages of several trees, so that they are loaded together. */
function pagesOf(parts: readonly Part[]): LoadedPages | undefined {
  if (parts.length === 1) return parts[0]?.pages;
  const trees = parts.flatMap(({ pages }) => pages ?? []);
  return trees.length === 0 ? undefined : PagesBehind.all(trees);
}

/** False if the new pages of a record exceed one RPC. Its updates are then split over several rounds. */
function fitsOneMessage({ parts, isTransaction }: Decided, valueBytesMax: number): boolean {
  return isTransaction || parts.every(({ added }) => lengthOf(added) <= valueBytesMax);
}

/** Checks the size limits of a whole round, which can be exceeded even if each value is within its own limit. */
function problemWithLength({ parts, isTransaction }: Decided, valueBytesMax: number): Refusal | undefined {
  const code = 'VALUE_TOO_LARGE';
  let bytes = 0;
  for (const { part, record, isChanged, added } of parts) {
    const both = isTransaction ? (part.promised.newest?.length ?? 0) + (isChanged ? record.length : 0) : 0;
    if (both > valueBytesMax) {
      const message = `in a multi-key transaction, the old and the new value of a key may have at most ${valueBytesMax} bytes together`;
      return { code, message };
    }
    if (isChanged && record.isTree && record.version.value.length > valueBytesMax)
      return {
        code,
        message: 'the names in this collection are too long: its index exceeds the maximum value size',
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
