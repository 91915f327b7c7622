/**
 * The versions of a key that a writer has seen: the causal context of a sibling write.
 *
 * A version vector with the latest timestamp of each actor (coordinator) would be shorter, but would cover too much: a coordinator
 * that is not a replica of the key may not have seen its own earlier writes. So the context consists of spans: each says that all
 * versions of one actor in a range of timestamps have been seen. If a coordinator remembers its previous write of a key, its next
 * write carries that timestamp (`after`), so that the spans of the two writes can be merged.
 *
 * Plain (last-write-wins) versions, from before a key kept siblings, are totally ordered: a writer that has seen one plain version
 * has seen all earlier ones, whichever node wrote them. So the newest plain version gets a span from time zero, stored under `~`
 * followed by its actor. Earlier releases preserve such spans.
 */

import { compareTimes, type HlcTime } from '../hybrid-logical-clock.ts';
import { compareDots, type Dot } from '../record/dot.ts';

/** The times later than `after`, up to and including `to`. */
export interface Span {
  readonly after: HlcTime;
  readonly to: HlcTime;
}

/** The spans of each actor, in order and with gaps between them. */
export type Seen = ReadonlyMap<string, readonly Span[]>;

export const nothingSeen: Seen = new Map();

/** Marks the actor of a span for plain versions. No node id begins with it. */
const plainMark = '~';
const beginning: HlcTime = { wallMs: 0, counter: 0 };

/** The context for one seen version. With `after`, it also states that the actor wrote no version between `after` and this version. */
export function seenOne({ wallMs, counter, actor }: Dot, after?: HlcTime): Seen {
  const to = { wallMs, counter };
  return new Map([[actor, [{ after: after ?? justBefore(to), to }]]]);
}

/** The context for one seen plain version, which also covers all earlier plain versions. */
export function seenPlain(dot: Dot): Seen {
  const { wallMs, counter, actor } = dot;
  const line = [{ after: beginning, to: { wallMs, counter } }];
  return new Map([...seenOne(dot), [plainMark + actor, line]]);
}

/** The newest plain version among the seen ones. */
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

/** Whether a span of an actor covers one of these versions. */
export function coversAny(actor: string, span: Span, versions: readonly { readonly dot: Dot }[]): boolean {
  return versions.some(
    ({ dot }) => (dot.actor === actor || plainMark + dot.actor === actor) && covers(span, dot),
  );
}

/** Keeps the spans that `isKept` accepts. The result covers fewer versions, which is always safe. */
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

/** The latest seen time of all actors; undefined if nothing was seen. */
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
