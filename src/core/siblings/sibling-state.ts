/**
 * The state of a key that keeps siblings: its concurrent versions (the siblings), and a causal context that covers all versions that the
 * key's writers have seen (dotted version vectors: Preguiça et al. 2010).
 *
 * `joinStates` is commutative, associative and idempotent. It drops a version from one state only if the other state has seen that version
 * and no longer contains it. So a write that carries the context of a read replaces the versions returned by that read, and preserves
 * concurrent versions.
 *
 * Last-write-wins (LWW) versions date from a time when siblings were disabled for the key. Only the newest LWW version is kept, since LWW
 * writes replace earlier versions without a context. If siblings were disabled and later re-enabled, an LWW version written in between also
 * replaces the siblings from the earlier period.
 *
 * An expiry update from such a time carries a *copy* of its value (record/expiry-update.ts). It knows the timestamp of the original, but not
 * its actor. So the copy replaces the sibling with that timestamp, and is dropped if that sibling has been deleted or replaced.
 * A Paxos rewrite keeps its own dot, but stands for its value in the same way: it is deleted with that value, and takes its expiry updates.
 */

import { compareTimes, type HlcTime } from '../clock/hybrid-logical-clock.ts';
import { compareDots, noDot, type Dot } from '../record/dot.ts';
import { restampActor } from '../record/expiry-update.ts';
import {
  coversAny,
  coversDot,
  coversTime,
  listRewrites,
  joinContexts,
  latestTimestamp,
  newestLwwDot,
  filterContext,
  type CausalContext,
  type Rewrite,
  type Span,
} from './causal-context.ts';
import { applyExpiryUpdates, selectLatestUpdates, type ExpiryUpdate } from './sibling-expiry.ts';

export interface Sibling {
  readonly dot: Dot;
  readonly contentType: string;
  /** The sibling's expiry time (wall ms); 0 if it never expires. */
  readonly expiresAtMs: number;
  readonly value: Uint8Array;
}

export interface SiblingState {
  /** The siblings, sorted by dot. */
  readonly siblings: readonly Sibling[];
  readonly causalContext: CausalContext;
  /** At most one update for each sibling, sorted by the sibling's dot. The expiries in `siblings` already reflect them. */
  readonly expiryUpdates?: readonly ExpiryUpdate[];
}

/** Joins two states of one key. `lwwCutoffMs` is the time at which siblings were enabled for the key, or 0 if unknown. */
export function joinStates(left: SiblingState, right: SiblingState, lwwCutoffMs = 0): SiblingState {
  const causalContext = joinContexts(left.causalContext, right.causalContext);
  const newestLww = newestLwwDot(causalContext);
  const lwwDots =
    newestLww === undefined ? [] : [newestLwwDot(left.causalContext), newestLwwDot(right.causalContext)];
  const isOverwritten = ({ dot }: Sibling): boolean =>
    newestLww !== undefined &&
    compareDots(dot, newestLww) < 0 &&
    (dot.wallMs < lwwCutoffMs ||
      lwwDots.some((lwwDot) => lwwDot !== undefined && compareDots(dot, lwwDot) === 0));
  const rewrites = listRewrites(causalContext);
  const isStale = (sibling: Sibling, state: SiblingState): boolean =>
    isStaleCopy(sibling, state) || isStaleRewrite(sibling, rewrites, state);
  const siblings = [
    ...left.siblings.filter(({ dot }) => hasSibling(right, dot) || !coversDot(right.causalContext, dot)),
    ...right.siblings.filter(({ dot }) => !hasSibling(left, dot) && !coversDot(left.causalContext, dot)),
  ]
    .filter((sibling) => !isOverwritten(sibling) && !isStale(sibling, left) && !isStale(sibling, right))
    .sort((first, second) => compareDots(first.dot, second.dot));
  const isGone = (dot: Dot): boolean => coversDot(causalContext, dot) && !hasSibling({ siblings }, dot);
  const updates = [...(left.expiryUpdates ?? []), ...(right.expiryUpdates ?? [])].map((update) => {
    const copyDot = { ...update.siblingDot, actor: restampActor };
    if (hasSibling({ siblings }, copyDot)) return { ...update, siblingDot: copyDot };
    const rewrite = findLastRewrite(rewrites, update.siblingDot);
    return rewrite === undefined ? update : { ...update, siblingDot: rewrite.dot };
  });
  const expiryUpdates = selectLatestUpdates(updates.filter(({ siblingDot }) => !isGone(siblingDot)));
  return { siblings: applyExpiryUpdates(siblings, expiryUpdates), causalContext, expiryUpdates };
}

/** Returns the timestamp of the latest write that the state reflects; undefined if there is none. */
export function latestWriteTime({ causalContext, expiryUpdates = [] }: SiblingState): HlcTime | undefined {
  return expiryUpdates.reduce(
    (latest, { time }) => (latest === undefined || compareTimes(time, latest) > 0 ? time : latest),
    latestTimestamp(causalContext),
  );
}

/** Whether the state holds the value that was written at `time`, or a copy or rewrite of it. */
export function hasValueWrittenAt({ siblings, causalContext }: SiblingState, time: HlcTime): boolean {
  const rewrite = findLastRewrite(listRewrites(causalContext), time);
  return (
    siblings.some(({ dot }) => compareTimes(dot, time) === 0) ||
    (rewrite !== undefined && hasSibling({ siblings }, rewrite.dot))
  );
}

/** The newest rewrite of the value that was written, or rewritten, at `time`. */
function findLastRewrite(rewrites: readonly Rewrite[], time: HlcTime): Rewrite | undefined {
  const valueTime = rewrites.find(({ dot }) => compareTimes(dot, time) === 0)?.valueWritten ?? time;
  return rewrites.findLast(({ valueWritten }) => compareTimes(valueWritten, valueTime) === 0);
}

/** Whether a sibling is the copy that an expiry update has made of its value. */
export function isCopy({ dot }: Sibling): boolean {
  return dot.actor === restampActor;
}

function isStaleCopy(sibling: Sibling, state: SiblingState): boolean {
  return (
    isCopy(sibling) && coversTime(state.causalContext, sibling.dot) && !hasValueWrittenAt(state, sibling.dot)
  );
}

/** Whether a sibling is one of `rewrites`, and `state` has deleted or replaced its value without having seen the rewrite. */
function isStaleRewrite({ dot }: Sibling, rewrites: readonly Rewrite[], state: SiblingState): boolean {
  const rewrite = rewrites.find((candidate) => compareDots(candidate.dot, dot) === 0);
  if (rewrite === undefined) return false;
  const { written, valueWritten } = rewrite;
  const lwwDot = newestLwwDot(state.causalContext) ?? noDot;
  if (compareTimes(lwwDot, valueWritten) !== 0 || hasValueWrittenAt(state, valueWritten)) return false;
  // If Paxos has changed the expiry, the original may be missing merely because it has expired. A copy has the later expiry.
  return lwwDot.actor === restampActor || compareTimes(written, valueWritten) === 0;
}

function hasSibling({ siblings }: Pick<SiblingState, 'siblings'>, dot: Dot): boolean {
  return siblings.some((sibling) => compareDots(sibling.dot, dot) === 0);
}

/**
 * Prunes the causal context by dropping its spans that end at or before `tombstoneFloorMs`. A span is
 * kept if it covers one of `versions`, since a replica may still hold those versions. Expiry updates that are still waiting for their
 * siblings are dropped at the same floor.
 *
 * Call this only for states older than the floor. All replicas agree on the versions up to the floor, and no more such versions can
 * arrive. So the dropped spans are no longer needed.
 */
export function pruneContext(
  { siblings, causalContext, expiryUpdates = [] }: SiblingState,
  {
    tombstoneFloorMs,
    versions,
  }: { readonly tombstoneFloorMs: number; readonly versions: readonly Sibling[] },
): SiblingState {
  const keepsSpan = (span: Span, actor: string): boolean =>
    span.to.wallMs > tombstoneFloorMs || coversAny(actor, span, versions);
  const keepsUpdate = ({ time, siblingDot }: ExpiryUpdate): boolean =>
    time.wallMs > tombstoneFloorMs || hasSibling({ siblings }, siblingDot);
  return {
    siblings,
    causalContext: filterContext(causalContext, keepsSpan),
    expiryUpdates: expiryUpdates.filter(keepsUpdate),
  };
}
