/**
 * The history of an agreed version: the last versions from which it was made, newest first.
 *
 * With it, a coordinator that got no answer to a write finds out whether the write took effect. Every agreed version is made from
 * the newest one that a majority of the owners holds. So the versions that took effect form one line, and an attempt that a later
 * version passed over never joins it.
 */

import { crc32 } from '../crc32.ts';
import { compareTimes, type HlcTime } from '../hybrid-logical-clock.ts';
import { compareDots, type Dot } from './dot.ts';
import { writtenTime } from './former-dot.ts';
import type { TaggedFields } from './tagged-fields.ts';

/** The dot of a version, with a CRC-32 of its actor to save room. */
export interface Ancestor extends HlcTime {
  readonly actorSum: number;
}

export interface History extends TaggedFields {
  /**
   * At most `ancestorsMax`, or `treeAncestorsMax` for a tree. A version that repeats its value lists earlier repetitions behind
   * the first ancestor, newest first: a client may have read the value under any of their dots. They are later than the first
   * ancestor, which tells them from the steps before it.
   */
  readonly ancestors: readonly Ancestor[];
  /** Whether the list is complete: the last ancestor was made from nothing. */
  readonly isWhole: boolean;
  /**
   * The version repeats the value of its newest ancestor under a later dot, for a condition that did not hold. It is no step of
   * its own: a client that has seen the ancestor has seen this value.
   */
  readonly repeats: boolean;
}

/** A version; it has a history if the owners agreed on it. */
export interface VersionWithHistory extends Dot {
  readonly history: History | undefined;
}

export const ancestorsMax = 8;
/**
 * Limit for a tree. A tree may be a group, whose keys many clients change through all nodes. So more versions may follow before a
 * coordinator asks for the fate of its own.
 */
export const treeAncestorsMax = 64;
/** Further repetitions would displace ancestors, which tell the fate of writes. */
const repetitionsMax = 4;

const encoder = new TextEncoder();

/** Consecutive versions often have the same actor. */
let lastActor = { name: '', sum: 0 };

/** The checksum that stands for an actor in histories. */
export function sumOfActor(actor: string): number {
  if (lastActor.name !== actor) lastActor = { name: actor, sum: crc32(encoder.encode(actor)) };
  return lastActor.sum;
}

export function ancestorOf({ wallMs, counter, actor }: Dot): Ancestor {
  return { wallMs, counter, actorSum: sumOfActor(actor) };
}

/**
 * When a client last wrote the key. A rewrite keeps that time under its later ballot: a recovery round, a failed condition, a
 * transaction that only read the key or was aborted, the renewal of a cached value. An imported value keeps the time of its source.
 */
export function writtenOf(version: VersionWithHistory): HlcTime {
  const { history } = version;
  if (history === undefined) return writtenTime(version);
  // compat(level 4): a rewrite has the time of the version that it repeats as its first ancestor only.
  return history.written ?? (history.repeats ? history.ancestors[0] : undefined) ?? version;
}

/**
 * The history of a version that is made from `held`, or repeats it. One that replaces an unreadable version begins an incomplete
 * history.
 */
export function historyAfter(
  held: VersionWithHistory | 'unreadable' | undefined,
  repeats = false,
  countMax = ancestorsMax,
): History {
  if (held === undefined || held === 'unreadable')
    return { ancestors: [], isWhole: held === undefined, repeats: false };
  // Read once, since each access decodes it.
  const { history, wallMs, counter, actor } = held;
  const { repetitions, steps } = partsOf(history);
  const repeatsAgain = repeats && history?.repeats === true;
  const newest = repeatsAgain ? steps[0] : ancestorOf(held);
  const ancestors: Ancestor[] = [];
  if (newest !== undefined) {
    ancestors.push(newest);
    if (repeatsAgain) ancestors.push(ancestorOf(held), ...repetitions.slice(0, repetitionsMax - 1));
    for (const earlier of steps) if (earlier !== newest) ancestors.push(earlier);
  }
  const isWhole = history?.isWhole === true && ancestors.length <= countMax;
  if (ancestors.length > countMax) ancestors.length = countMax;
  return {
    ancestors,
    isWhole,
    repeats,
    written: repeats ? writtenOf({ wallMs, counter, actor, history }) : undefined,
    valueWritten: repeats ? history?.valueWritten : undefined,
    lastTransaction: history?.lastTransaction,
  };
}

/** Separates the steps of the line from repetitions of the last step. */
function partsOf(history: History | undefined): Record<'repetitions' | 'steps', readonly Ancestor[]> {
  if (history === undefined) return { repetitions: [], steps: [] };
  const { ancestors, repeats } = history;
  const newest = ancestors[0];
  if (!repeats || newest === undefined) return { repetitions: [], steps: ancestors };
  const isStep = (dot: Ancestor): boolean => compareTimes(dot, newest) <= 0;
  return { repetitions: ancestors.filter((dot) => !isStep(dot)), steps: ancestors.filter(isStep) };
}

/** The version from which this one was made, or which it repeats; undefined if there was none. */
export function baseOf({ history }: VersionWithHistory): Ancestor | undefined {
  const { repetitions, steps } = partsOf(history);
  return repetitions[0] ?? steps[0];
}

/** Whether `held` is the version from which another one was made, or an earlier one. */
export function isUpToBase(held: Dot, base: Ancestor | undefined): boolean {
  if (base === undefined) return false;
  const order = compareTimes(held, base);
  return order < 0 || (order === 0 && isNamed(ancestorOf(held), base));
}

/** Whether a value was written without reading the one before, and was only repeated since. */
export function isPlainValue({ history }: VersionWithHistory): boolean {
  return (
    history === undefined || (history.repeats && !history.isWhole && partsOf(history).steps.length === 1)
  );
}

/** The stamp with which the value was first decided, even if its owners have repeated it since. */
export function valueTime(held: VersionWithHistory): HlcTime {
  const [first] = held.history?.repeats === true ? partsOf(held.history).steps : [];
  return first ?? held;
}

/** Whether a client that has seen the version with this dot has seen this value. */
export function isValueOf(held: VersionWithHistory, dot: Dot): boolean {
  if (compareDots(held, dot) === 0) return true;
  if (held.history?.repeats !== true) return false;
  const { repetitions, steps } = partsOf(held.history);
  const seen = ancestorOf(dot);
  return [...steps.slice(0, 1), ...repetitions].some((name) => isNamed(name, seen));
}

function isNamed(left: Ancestor, right: Ancestor): boolean {
  return compareTimes(left, right) === 0 && left.actorSum === right.actorSum;
}

/** The fate of a write without an answer. */
export type Fate = 'took-effect' | 'never' | 'unknown';

/**
 * Looks for an attempt in the version that the owners hold. They have granted a later claim, so the attempt can't arrive any
 * more. `floorMs` is the greatest floor of these owners: below it, keys may have been forgotten.
 */
export function fateOf(attempt: Dot, held: VersionWithHistory | undefined, floorMs: number): Fate {
  const beforeAll: Fate = attempt.wallMs > floorMs ? 'never' : 'unknown';
  if (held === undefined) return beforeAll;
  const order = compareDots(attempt, held);
  if (order >= 0) return order === 0 ? 'took-effect' : 'never';
  const { history } = held;
  // A plain version doesn't name the version that it replaced.
  if (history === undefined) return 'unknown';
  const named = ancestorOf(attempt);
  const { steps } = partsOf(history);
  if (steps.some((ancestor) => isNamed(ancestor, named))) return 'took-effect';
  const oldest = steps.at(-1);
  if (oldest !== undefined && compareTimes(named, oldest) >= 0) return 'never';
  return history.isWhole ? beforeAll : 'unknown';
}
