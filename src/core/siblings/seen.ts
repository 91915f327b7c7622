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
 */

import { compareTimes, type HlcTime } from '../clock/hybrid-logical-clock.ts';
import { compareDots, type Dot } from '../record/dot.ts';

/** The range of timestamps from `after` (exclusive) to `to` (inclusive). */
export interface Span {
  readonly after: HlcTime;
  readonly to: HlcTime;
}

/** Maps each actor to its spans, which are sorted and neither overlap nor touch. */
export type Seen = ReadonlyMap<string, readonly Span[]>;

export const nothingSeen: Seen = new Map();

/** The prefix of the actor id in a span that covers LWW versions. No node id starts with it. */
const plainMark = '~';
const beginning: HlcTime = { wallMs: 0, counter: 0 };

/**
 * Returns a context that covers one version. If `after` is given, the span starts at that time. The actor must have written no other
 * version of the key in between.
 */
export function seenOne({ wallMs, counter, actor }: Dot, after?: HlcTime): Seen {
  const to = { wallMs, counter };
  return new Map([[actor, [{ after: after ?? justBefore(to), to }]]]);
}

/** Returns a context that covers one LWW version and all earlier LWW versions. */
export function seenPlain(dot: Dot): Seen {
  const { wallMs, counter, actor } = dot;
  const line = [{ after: beginning, to: { wallMs, counter } }];
  return new Map([...seenOne(dot), [plainMark + actor, line]]);
}

/** Returns the id of the newest LWW version in the context; undefined if there is none. */
export function newestPlain(seen: Seen): Dot | undefined {
  let newest: Dot | undefined;
  for (const [marked, spans] of seen) {
    const to = marked.startsWith(plainMark) ? spans.at(-1)?.to : undefined;
    if (to === undefined) continue;
    const dot = { ...to, actor: marked.slice(plainMark.length) };
    if (newest === undefined || compareDots(dot, newest) > 0) newest = dot;
  }
  return newest;
}

export function hasSeen(seen: Seen, dot: Dot): boolean {
  return (seen.get(dot.actor) ?? []).some((span) => covers(span, dot));
}

function covers({ after, to }: Span, time: HlcTime): boolean {
  return compareTimes(after, time) < 0 && compareTimes(time, to) <= 0;
}

/** Whether `span`, which belongs to `actor`, covers any of `versions`. */
export function coversAny(actor: string, span: Span, versions: readonly { readonly dot: Dot }[]): boolean {
  return versions.some(
    ({ dot }) => (dot.actor === actor || plainMark + dot.actor === actor) && covers(span, dot),
  );
}

/** Returns only the spans for which `isKept` is true. The result covers fewer versions, which is always safe. */
export function partOfSeen(seen: Seen, isKept: (span: Span, actor: string) => boolean): Seen {
  const part = new Map<string, readonly Span[]>();
  for (const [actor, spans] of seen) {
    const kept = spans.filter((span) => isKept(span, actor));
    if (kept.length > 0) part.set(actor, kept);
  }
  return part;
}

export function joinSeen(left: Seen, right: Seen): Seen {
  const joined = new Map(left);
  for (const [actor, spans] of right) {
    const own = joined.get(actor);
    joined.set(actor, own === undefined ? spans : joinSpans(own, spans));
  }
  return joined;
}

function joinSpans(left: readonly Span[], right: readonly Span[]): readonly Span[] {
  const joined: Span[] = [];
  for (const span of [...left, ...right].sort((one, other) => compareTimes(one.after, other.after))) {
    const last = joined.at(-1);
    if (last === undefined || compareTimes(last.to, span.after) < 0) joined.push(span);
    else if (compareTimes(last.to, span.to) < 0)
      joined[joined.length - 1] = { after: last.after, to: span.to };
  }
  return joined;
}

/** Returns the latest timestamp in the context, across all actors; undefined if the context is empty. */
export function latestSeen(seen: Seen): HlcTime | undefined {
  let latest: HlcTime | undefined;
  for (const spans of seen.values()) {
    const to = spans.at(-1)?.to;
    if (to !== undefined && (latest === undefined || compareTimes(to, latest) > 0)) latest = to;
  }
  return latest;
}

function justBefore({ wallMs, counter }: HlcTime): HlcTime {
  return counter > 0 ? { wallMs, counter: counter - 1 } : { wallMs: wallMs - 1, counter: 0xffff };
}
