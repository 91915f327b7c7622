/**
 * The versions of a key that keeps siblings, and all versions that their writers have seen (dotted version vectors: Preguiça et
 * al. 2010).
 *
 * `joinStates` is commutative, associative and idempotent. It drops a version only if the other state has seen that version and no
 * longer contains it. So a write with the context of a read replaces the versions of that read, and keeps concurrent versions.
 *
 * Plain (last-write-wins) versions date from a time when the key kept no siblings. Only the newest plain version stays, since it
 * replaced the earlier ones without a context. If siblings were switched off and on again, the old siblings also lose to a plain
 * version written in between.
 */

import { compareDots, type Dot } from '../record/dot.ts';
import { coversAny, hasSeen, joinSeen, newestPlain, partOfSeen, type Seen, type Span } from './seen.ts';

export interface Sibling {
  readonly dot: Dot;
  readonly contentType: string;
  /** Wall milliseconds from which the sibling counts as deleted; 0 for never. */
  readonly expiresAtMs: number;
  readonly value: Uint8Array;
}

export interface SiblingState {
  /** In the order of their dots. */
  readonly siblings: readonly Sibling[];
  readonly seen: Seen;
}

/** `sinceMs` is when the key began to keep siblings, or 0. */
export function joinStates(left: SiblingState, right: SiblingState, sinceMs = 0): SiblingState {
  const seen = joinSeen(left.seen, right.seen);
  const newest = newestPlain(seen);
  const plain = newest === undefined ? [] : [newestPlain(left.seen), newestPlain(right.seen)];
  const isOverwritten = ({ dot }: Sibling): boolean =>
    newest !== undefined &&
    compareDots(dot, newest) < 0 &&
    (dot.wallMs < sinceMs || plain.some((one) => one !== undefined && compareDots(dot, one) === 0));
  const siblings = [
    ...left.siblings.filter(({ dot }) => holds(right, dot) || !hasSeen(right.seen, dot)),
    ...right.siblings.filter(({ dot }) => !holds(left, dot) && !hasSeen(left.seen, dot)),
  ];
  return {
    siblings: siblings
      .filter((sibling) => !isOverwritten(sibling))
      .sort((one, other) => compareDots(one.dot, other.dot)),
    seen,
  };
}

function holds({ siblings }: SiblingState, dot: Dot): boolean {
  return siblings.some((sibling) => compareDots(sibling.dot, dot) === 0);
}

/**
 * Removes replaced versions up to `floorMs`, the tombstone GC watermark, from the causal context. `versions` are the versions that a
 * replica may still hold. Only for states older than the watermark: up to it, all replicas hold the same versions and no other
 * version can arrive, so that context is no longer needed.
 */
export function forgetReplaced(
  { siblings, seen }: SiblingState,
  { floorMs, versions }: { readonly floorMs: number; readonly versions: readonly Sibling[] },
): SiblingState {
  const isNeeded = (span: Span, actor: string): boolean =>
    span.to.wallMs > floorMs || coversAny(actor, span, versions);
  return { siblings, seen: partOfSeen(seen, isNeeded) };
}
