/**
 * Decides whether a Paxos round incorporates a late write (docs/internals/consensus.md). A late write is a plain (non-consensus) write that
 * is delivered from a hint after the replicas have promised or accepted a ballot for its key.
 *
 * Comparing ballots is not enough, because a round may rewrite an old value unchanged under a new ballot. So the late write's timestamp is
 * compared with the time at which a client last wrote the key. If the late write is newer, every version with a higher ballot must be such
 * a rewrite. The late write is then inserted into the key's history at its own timestamp, and the round builds on that write.
 *
 * A value adopted from a former home region is the exception. It was adopted only because the late write was not visible yet, so it
 * loses to that write although its write time is later.
 */

import { compareTimes, type HlcTime } from '../clock/hybrid-logical-clock.ts';
import type { Dot } from '../record/dot.ts';
import { originalWriteTime } from '../record/imported-dot.ts';
import {
  toAncestor,
  ancestorsMax,
  nextHistory,
  lastWriteTime,
  type Ancestor,
  type History,
  type VersionWithHistory,
} from '../record/history.ts';

export interface LateWrite {
  readonly dot: Dot;
  readonly tombstone: boolean;
  /** The base's `takeover`, if the write comes from the region that adopted the base's value. */
  readonly takeover?: HlcTime | undefined;
}

/** The combined replies of a prepare quorum. */
export interface PrepareResult {
  /** The version with the highest ballot; undefined if the key is absent or evicted. */
  readonly base: VersionWithHistory | undefined;
  /**
   * The highest tombstone floor in the replies. The floor never passes an undelivered hint, so a late write below the floor
   * must come from a rolled-back disk.
   */
  readonly floorMs: number;
  /**
   * The highest cache eviction cutoff in the replies. If the key is absent, a write with a timestamp up to this cutoff may have been
   * evicted.
   */
  readonly cutoffMs: number;
}

/** Returns the version id and history under which the round adopts the late write; undefined if the write is superseded. */
export function adoptLateWrite(
  lateWrite: LateWrite,
  { base, floorMs, cutoffMs }: PrepareResult,
): { readonly dot: Dot; readonly history: History } | undefined {
  const { dot, takeover } = lateWrite;
  if (dot.wallMs <= floorMs || (base === undefined && dot.wallMs <= cutoffMs)) return undefined;
  const { ancestors, isComplete, lastTransaction, lastDirectCommit } = nextHistory(base);
  const written = originalWriteTime(dot);
  const valueWritten = base?.history?.valueWritten;
  const replacesAdoptedValue =
    takeover !== undefined && valueWritten === undefined && compareTimes(written, takeover) > 0;
  if (base === undefined || compareTimes(written, lastWriteTime(base)) > 0 || replacesAdoptedValue) {
    const earlierAncestors = ancestors.filter((ancestor) => compareTimes(ancestor, dot) < 0);
    return {
      dot,
      history: {
        ancestors: earlierAncestors,
        isComplete,
        isRewrite: false,
        written,
        lastTransaction,
        lastDirectCommit,
      },
    };
  }
  if (
    !lateWrite.tombstone ||
    valueWritten === undefined ||
    compareTimes(written, takeover ?? valueWritten) <= 0
  )
    return undefined;
  // After this late delete was issued, clients changed only the key's expiry. An expiry update has no effect on a deleted key, so the
  // delete still applies. Keep the expiry updates in the history so that they are not retried, and keep `written` so that it never
  // decreases.
  const olderAncestors = insertAncestor(ancestors.slice(1), toAncestor(dot), isComplete);
  const history = {
    ancestors: olderAncestors.slice(0, ancestorsMax),
    isComplete: isComplete && olderAncestors.length <= ancestorsMax,
    isRewrite: false,
    written: lastWriteTime(base),
    lastTransaction,
    lastDirectCommit,
  };
  return { dot: { wallMs: base.wallMs, counter: base.counter, actor: base.actor }, history };
}

/**
 * Inserts an ancestor in timestamp order. If the history is truncated, an ancestor older than all its entries is left out, because a
 * history must have no gaps.
 */
function insertAncestor(
  ancestors: readonly Ancestor[],
  newAncestor: Ancestor,
  isComplete: boolean,
): readonly Ancestor[] {
  const index = ancestors.findIndex((ancestor) => compareTimes(ancestor, newAncestor) < 0);
  if (index >= 0) return ancestors.toSpliced(index, 0, newAncestor);
  return isComplete ? [...ancestors, newAncestor] : ancestors;
}
