/**
 * Decides whether a round adopts a late write: a plain write that reaches the replicas from a hint, after they have promised or
 * accepted something for its key (docs/internals/consensus.md).
 *
 * Ballots can't decide it, since rewrites put old values under new ballots. So the write's timestamp is compared with the time at
 * which a client last wrote the key. If the write is later, only rewrites have followed it. It is then inserted into the key's
 * history at its own timestamp, and the round continues from there.
 */

import { compareTimes } from '../hybrid-logical-clock.ts';
import type { Dot } from '../record/dot.ts';
import { writtenTime } from '../record/former-dot.ts';
import {
  ancestorOf,
  ancestorsMax,
  historyAfter,
  writtenOf,
  type Ancestor,
  type History,
  type VersionWithHistory,
} from '../record/history.ts';

export interface LateWrite {
  readonly dot: Dot;
  readonly tombstone: boolean;
}

/** The combined promises of a prepare quorum. */
export interface Prepared {
  /** The version with the highest ballot; undefined if the key is absent or evicted. */
  readonly base: VersionWithHistory | undefined;
  /** The highest tombstone floor. A hint holds the floor back, so a write below it comes from a disk that was rolled back. */
  readonly floorMs: number;
  /** The highest eviction cutoff. An absent key may have been written at any time up to it. */
  readonly cutoffMs: number;
}

/** The version from which the round continues, with the late write's content; undefined if the write is superseded. */
export function adoptLateWrite(
  late: LateWrite,
  { base, floorMs, cutoffMs }: Prepared,
): { readonly dot: Dot; readonly history: History } | undefined {
  const { dot } = late;
  if (dot.wallMs <= floorMs || (base === undefined && dot.wallMs <= cutoffMs)) return undefined;
  const { ancestors, isWhole, lastTransaction } = historyAfter(base);
  const written = writtenTime(dot);
  if (base === undefined || compareTimes(written, writtenOf(base)) > 0) {
    const earlier = ancestors.filter((ancestor) => compareTimes(ancestor, dot) < 0);
    return { dot, history: { ancestors: earlier, isWhole, repeats: false, written, lastTransaction } };
  }
  const valueWritten = base.history?.valueWritten;
  if (!late.tombstone || valueWritten === undefined || compareTimes(written, valueWritten) <= 0)
    return undefined;
  // Only the expiry was updated after this delete, which would have changed nothing on a deleted key. Those updates stay in the
  // history, so that none is repeated, and `written` never falls.
  const older = withAncestor(ancestors.slice(1), ancestorOf(dot), isWhole);
  const history = {
    ancestors: older.slice(0, ancestorsMax),
    isWhole: isWhole && older.length <= ancestorsMax,
    repeats: false,
    written: writtenOf(base),
    lastTransaction,
  };
  return { dot: { wallMs: base.wallMs, counter: base.counter, actor: base.actor }, history };
}

/** A history has no gaps down to its oldest entry, so an incomplete one can't take a still older entry. */
function withAncestor(
  ancestors: readonly Ancestor[],
  added: Ancestor,
  isWhole: boolean,
): readonly Ancestor[] {
  const at = ancestors.findIndex((ancestor) => compareTimes(ancestor, added) < 0);
  if (at >= 0) return ancestors.toSpliced(at, 0, added);
  return isWhole ? [...ancestors, added] : ancestors;
}
