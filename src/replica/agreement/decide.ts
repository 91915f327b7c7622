/**
 * Applies changes to the newest versions of their records, one after the other. The result is the next version of each
 * record, and the outcome that each client gets once these have taken effect.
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
import { lengthOf, type Grant } from './owner-rounds.ts';
import type { NamedKey, Outcome, PendingChange } from './pending-change.ts';

/** A record of a round, with the version that the round starts from. */
export interface Part {
  readonly key: NamedKey;
  readonly grant: Grant;
  /** Pages of that version, if it is a tree. */
  readonly pages: TreePages | undefined;
}

/** A record after all changes. */
export interface DecidedPart {
  readonly part: Part;
  /** Whether the record differs from the former one by more than its dot. */
  readonly isChanged: boolean;
  readonly record: StoredRecord;
  /** Pages that the record adds to its tree. */
  readonly added: readonly RunPage[];
}

export interface DecidedChange {
  readonly change: PendingChange;
  outcome: Outcome;
  /** The records to which it has written. */
  readonly changed: readonly NamedKey[];
}

/** The first changes of a round, as many as can be written at once, and their records. */
export interface Decided {
  readonly changes: readonly DecidedChange[];
  readonly parts: readonly DecidedPart[];
  /** Whether it is a step: it has several records and changes some, so a ledger must name it. */
  readonly isStep: boolean;
}

export interface Deciding {
  readonly nodeContext: Pick<NodeContext, 'clock' | 'checksum' | 'placement' | 'config' | 'nodeClock'>;
  /** All records of the changes. */
  readonly parts: readonly Part[];
  /** The stamp of the round. The last change has this dot, and the others those before it. */
  readonly dot: Dot;
  /** How many owners hold a change that is done. */
  readonly required: number;
  /** Called while a decision takes long. */
  readonly onLong: () => void;
}

/** A decision that takes this long gives the changes behind it more time. */
const longMsMin = 5;

/** A longer decision goes on in another round, whose claim shows whether another node has changed the records. */
const roundMsMax = 200;

/** A round writes at most as many bytes as this many values of the greatest length. */
const valuesPerRound = 4;

/**
 * Decides as many changes as can be written at once, and loads pages that this node lacks. A change that is too long by
 * itself fails. Undefined if a page can't be had now, and `unfinished` if the first change takes long.
 */
export async function decide(
  changes: readonly PendingChange[],
  deciding: Deciding,
): Promise<Decided | 'unfinished' | undefined> {
  const { parts, nodeContext, onLong } = deciding;
  const { clock, config } = nodeContext;
  const pages = pagesOf(parts);
  const beganAtMs = clock.monotonicNow();
  // Long values are copied by each change, so fewer of them share a round.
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
      // The changes write more pages than a version can name.
      if (errorCodeOf(error) !== 'VALUE_TOO_LARGE') throw error;
      problem = refusalOf(error);
    }
    if (count === 1 && problem !== undefined) {
      changes[0]?.fail(problem);
      return { changes: [], parts: [], isStep: false };
    }
    count = Math.floor(count / 2);
  }
}

function longestOf(parts: readonly Part[]): number {
  let length = 1;
  for (const { grant } of parts) length = Math.max(length, grant.newest?.length ?? 1);
  return length;
}

type States = ReadonlyMap<string, KeyState>;

function decideOnce(changes: readonly PendingChange[], deciding: Deciding): Decided | 'unfinished' {
  const { nodeContext, dot } = deciding;
  const time = nodeContext.nodeClock.timeBounds();
  const states = new Map<string, KeyState>();
  for (const { key, grant, pages } of deciding.parts)
    states.set(key.name, new KeyState(grant, time.earliestMs, pages));
  const decided: DecidedChange[] = [];
  // Clients tell versions apart by dots, so each change has its own.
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
      // A long decision can go on only from stored versions, so it is first in the next round.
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
  if (state === undefined) throw new Error('a round lacks a record of one of its changes');
  return state;
}

/** The outcome of a change if an earlier attempt took effect, or may have: one of this node, or of an earlier request. */
function earlierOutcome(change: PendingChange, states: States): Outcome | undefined {
  let isForgotten = false;
  for (const { key, dot, outcome, isRefused } of change.attempts) {
    const fate = fateIn(stateOf(states, key.name).grant, dot);
    if (fate === 'took-effect') return outcome;
    isForgotten ||= fate === 'unknown' && !isRefused;
  }
  if (isForgotten) return forgotten;
  for (const attempt of change.retryOf) {
    const own = change.records.map(({ name }) => stateOf(states, name));
    const fates = own.map(({ grant }) => fateOfRetry(attempt, grant, change));
    const [only] = own.length === 1 ? own : [];
    if (fates.includes('took-effect')) return { kind: 'repeated', attempt, held: only?.held };
    if (fates.includes('unknown'))
      return only?.grant.isUnreadable === true ? change.outcomeWithout(unreadable()) : forgotten;
  }
  return undefined;
}

function fateIn({ newest, floorMs, cutoffMs = 0 }: Grant, attempt: Dot): Fate {
  return fateOf(attempt, newest, Math.max(floorMs, cutoffMs));
}

function fateOfRetry(attempt: Dot, grant: Grant, { purpose }: PendingChange): Fate {
  const { newest, isUnreadable } = grant;
  const isPlain = purpose === 'plain write';
  // A plain write replaces an unreadable value, even one that it wrote itself.
  if (isUnreadable === true) return isPlain ? 'never' : 'unknown';
  const fate = fateIn(grant, attempt);
  // Plain writes may replace each other unseen. So the attempt took effect first, and was then replaced.
  const isOverwritten = isPlain && fate === 'unknown' && newest !== undefined && isPlainValue(newest);
  return isOverwritten ? 'took-effect' : fate;
}

/** Names no attempts: the owners have forgotten them, so asking again can't help. */
const forgotten: Outcome = {
  kind: 'unknown',
  code: 'QUORUM_NOT_MET',
  attempts: [],
  message: 'the owners have forgotten what became of an earlier attempt; it may have taken effect',
};

interface Applying {
  readonly states: States;
  readonly time: TimeBounds;
  readonly dot: Dot;
  /** Gets the records that are written. */
  readonly changed: NamedKey[];
}

/** Decides one change and applies it; undefined if it has asked for further records. */
function apply(
  change: PendingChange,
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

/** Names the stored values of some records. A value that is written again keeps its name. */
function versionOf(states: readonly KeyState[], nowMs: number): string {
  const names = states.map(({ grant: { newest } }) =>
    newest === undefined || readsAsDeleted(newest, nowMs) ? 0 : historyAfter(newest, true).ancestors[0],
  );
  return JSON.stringify(names);
}

/** An unreadable value allows only changes that would be made to any value: a delete, or a put that an empty key gets too. */
function checkBlind([made]: readonly KeyChange[], [madeOnNothing]: readonly KeyChange[]): void {
  const [kind, onNothing] = [made?.change.kind, madeOnNothing?.change.kind];
  if (kind !== 'delete' && !(kind === 'put' && onNothing === 'put')) throw unreadable();
}

/** Makes the next version of each record that a decided change names. */
function withRecords(changes: readonly DecidedChange[], states: States, deciding: Deciding): Decided {
  const { dot, nodeContext } = deciding;
  const used = deciding.parts.filter(({ key }) => stateOf(states, key.name).isUsed);
  const changed = used.filter(({ key }) => stateOf(states, key.name).isChanged).length;
  const isStep = used.length > 1 && changed > 0;
  const parts = used.map((part): DecidedPart => {
    const state = stateOf(states, part.key.name);
    const { isChanged } = state;
    // Behind an open version, a value keeps the dot of the change that made it. Any other has that of the round.
    const own = (isStep && isChanged && state.dot) || dot;
    // A value that is only repeated keeps the name that it had, unless that was a repetition itself.
    const keepsName = isStep || (!isChanged && part.grant.newest?.history?.repeats !== true);
    if (!keepsName && state.dot !== undefined) rename(changes, state.dot, dot);
    const step = isChanged && changed > 1 ? dot : undefined;
    const { record, pages: added } = state.record(part.key, own, nodeContext, step);
    return { part, isChanged, record, added };
  });
  return { changes, parts, isStep };
}

/** Tells clients the dot under which the last version of a round is stored. */
function rename(changes: readonly DecidedChange[], last: Dot, dot: Dot): void {
  for (const decided of changes) {
    const { outcome } = decided;
    if (outcome.kind === 'done' && outcome.dot === last) decided.outcome = { ...outcome, dot };
  }
}

/** The pages of several trees, loaded as if they were one. */
function pagesOf(parts: readonly Part[]): LoadedPages | undefined {
  if (parts.length === 1) return parts[0]?.pages;
  const trees = parts.flatMap(({ pages }) => pages ?? []);
  return trees.length === 0 ? undefined : PagesBehind.all(trees);
}

/** Changes of one record that fill a message each are written in separate rounds. */
function fitsOneMessage({ parts, isStep }: Decided, valueBytesMax: number): boolean {
  return isStep || parts.every(({ added }) => lengthOf(added) <= valueBytesMax);
}

/** Why a round can't be written, though each of its values is short enough. */
function problemWithLength({ parts, isStep }: Decided, valueBytesMax: number): Refusal | undefined {
  const code = 'VALUE_TOO_LARGE';
  let bytes = 0;
  for (const { part, record, isChanged, added } of parts) {
    const both = isStep ? (part.grant.newest?.length ?? 0) + (isChanged ? record.length : 0) : 0;
    if (both > valueBytesMax) {
      const message = `in a change of several keys, the old and the new value of each have at most ${valueBytesMax} bytes together`;
      return { code, message };
    }
    if (isChanged && record.isTree && record.version.value.length > valueBytesMax)
      return {
        code,
        message: 'the names in this collection are too long: together they fill more than one value',
      };
    bytes += both + lengthOf(added);
  }
  const bytesMax = valuesPerRound * valueBytesMax;
  if (bytes <= bytesMax) return undefined;
  return {
    code,
    message: `one ${isStep ? 'step' : 'change of a collection'} can't write more than ${bytesMax} bytes`,
  };
}
