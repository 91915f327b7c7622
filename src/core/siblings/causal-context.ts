/**
 * The causal context of a write to a key that keeps siblings: the versions of the key that the writer has seen.
 *
 * A version vector with the latest timestamp of each actor (coordinator) would be smaller, but would also cover versions that the writer
 * has not seen. The reason is that a coordinator need not be a replica of the key, so it may not hold its own earlier writes. The context
 * therefore consists of spans. A span states that all of one actor's versions in a range of timestamps have been seen. If a coordinator
 * remembers its previous write to a key, its next write carries the previous timestamp (`after`). The spans of the two writes can then be
 * merged.
 *
 * Last-write-wins (LWW) versions, written before the key kept siblings, are totally ordered. A writer that has seen one LWW version has in
 * effect seen all earlier LWW versions, whichever node wrote them. So the newest LWW version gets a span that starts at time zero. That
 * span is stored under the version's actor id, prefixed with `~`. Earlier releases preserve such spans.
 *
 * An LWW version may be a Paxos rewrite, whose dot is later than the write of its value. Other replicas may know that value only by the
 * time of its write. So the context also records a rewrite's write times, as a span under the rewrite's dot, prefixed with `=`. That
 * span covers no dot, and earlier releases preserve it too.
 */

import { compareTimes, nextTime, type HlcTime } from '../clock/hybrid-logical-clock.ts';
import { compareDots, formatDot, parseDot, type Dot } from '../record/dot.ts';
import type { PlainWriteTimes } from '../record/tagged-fields.ts';

/** The range of timestamps from `after` (exclusive) to `to` (inclusive). */
export interface Span {
  readonly after: HlcTime;
  readonly to: HlcTime;
}

/** Maps each actor to its spans, which are sorted and neither overlap nor touch. */
export type CausalContext = ReadonlyMap<string, readonly Span[]>;

/** An LWW version that Paxos has stored under a later dot than that of its value, with the same expiry or a new one. */
export interface Rewrite extends PlainWriteTimes {
  readonly dot: Dot;
}

export const emptyContext: CausalContext = new Map();

/** The prefix of the actor id in a span that covers LWW versions. No node id starts with it. */
const lwwPrefix = '~';
/** The prefix of the dot under which the write times of a Paxos rewrite are stored. No node id starts with it. */
const rewritePrefix = '=';
const zeroTime: HlcTime = { wallMs: 0, counter: 0 };

/**
 * Returns a context that covers one version. If `after` is given, the span starts at that time. The actor must have written no other
 * version of the key in between.
 */
export function contextForDot({ wallMs, counter, actor }: Dot, after?: HlcTime): CausalContext {
  const to = { wallMs, counter };
  return new Map([[actor, [{ after: after ?? previousTime(to), to }]]]);
}

/**
 * Returns a context that covers no version, and only orders a write after `time`. Use it for the dot of a joined record, whose actor starts
 * with `lwwPrefix` and so would cover LWW versions.
 */
export function contextForTime(time: HlcTime): CausalContext {
  // The actor of every node contains a full stop.
  return contextForDot({ ...time, actor: 'none' });
}

/** Returns a context that covers one LWW version and all earlier LWW versions. */
export function contextForLww(dot: Dot): CausalContext {
  const { wallMs, counter, actor } = dot;
  const lwwSpans = [{ after: zeroTime, to: { wallMs, counter } }];
  return new Map([...contextForDot(dot), [lwwPrefix + actor, lwwSpans]]);
}

/** Returns a context that covers a Paxos rewrite, like `contextForLww`, and records its write times. */
export function contextForRewrite({ dot, written, valueWritten }: Rewrite): CausalContext {
  const spans = [{ after: previousTime(valueWritten), to: written }];
  return new Map([...contextForLww(dot), [rewritePrefix + formatDot(dot), spans]]);
}

/** Returns the Paxos rewrites that the context records, sorted by dot. */
export function listRewrites(context: CausalContext): Rewrite[] {
  const rewrites: Rewrite[] = [];
  for (const [key, [span]] of context) {
    const dot = key.startsWith(rewritePrefix) ? parseDot(key.slice(rewritePrefix.length)) : undefined;
    if (dot !== undefined && span !== undefined)
      rewrites.push({ dot, written: span.to, valueWritten: nextTime(span.after) });
  }
  return rewrites.sort((left, right) => compareDots(left.dot, right.dot));
}

/** Returns the id of the newest LWW version in the context; undefined if there is none. */
export function newestLwwDot(context: CausalContext): Dot | undefined {
  let newest: Dot | undefined;
  for (const [actorKey, spans] of context) {
    const to = actorKey.startsWith(lwwPrefix) ? spans.at(-1)?.to : undefined;
    if (to === undefined) continue;
    const dot = { ...to, actor: actorKey.slice(lwwPrefix.length) };
    if (newest === undefined || compareDots(dot, newest) > 0) newest = dot;
  }
  return newest;
}

export function coversDot(context: CausalContext, dot: Dot): boolean {
  return (context.get(dot.actor) ?? []).some((span) => spanCovers(span, dot));
}

/** Whether a span of any actor covers `time`. */
export function coversTime(context: CausalContext, time: HlcTime): boolean {
  return [...context.values()].some((spans) => spans.some((span) => spanCovers(span, time)));
}

function spanCovers({ after, to }: Span, time: HlcTime): boolean {
  return compareTimes(after, time) < 0 && compareTimes(time, to) <= 0;
}

/** Whether `span`, which belongs to `actor`, covers any of `versions`. */
export function coversAny(actor: string, span: Span, versions: readonly { readonly dot: Dot }[]): boolean {
  return versions.some(
    ({ dot }) => (dot.actor === actor || lwwPrefix + dot.actor === actor) && spanCovers(span, dot),
  );
}

/** Returns only the spans for which `predicate` is true. The result covers fewer versions, which is always safe. */
export function filterContext(
  context: CausalContext,
  predicate: (span: Span, actor: string) => boolean,
): CausalContext {
  const filtered = new Map<string, readonly Span[]>();
  for (const [actor, spans] of context) {
    const matching = spans.filter((span) => predicate(span, actor));
    if (matching.length > 0) filtered.set(actor, matching);
  }
  return filtered;
}

export function joinContexts(left: CausalContext, right: CausalContext): CausalContext {
  const joined = new Map(left);
  for (const [actor, spans] of right) {
    const existing = joined.get(actor);
    joined.set(actor, existing === undefined ? spans : joinSpans(existing, spans));
  }
  return joined;
}

function joinSpans(left: readonly Span[], right: readonly Span[]): readonly Span[] {
  const joined: Span[] = [];
  for (const span of [...left, ...right].sort((first, second) => compareTimes(first.after, second.after))) {
    const last = joined.at(-1);
    if (last === undefined || compareTimes(last.to, span.after) < 0) joined.push(span);
    else if (compareTimes(last.to, span.to) < 0)
      joined[joined.length - 1] = { after: last.after, to: span.to };
  }
  return joined;
}

/** Returns the latest timestamp in the context, across all actors; undefined if the context is empty. */
export function latestTimestamp(context: CausalContext): HlcTime | undefined {
  let latest: HlcTime | undefined;
  for (const spans of context.values()) {
    const to = spans.at(-1)?.to;
    if (to !== undefined && (latest === undefined || compareTimes(to, latest) > 0)) latest = to;
  }
  return latest;
}

export function previousTime({ wallMs, counter }: HlcTime): HlcTime {
  return counter > 0 ? { wallMs, counter: counter - 1 } : { wallMs: wallMs - 1, counter: 0xffff };
}
