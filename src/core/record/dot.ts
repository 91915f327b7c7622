/**
 * A dot, (time, actor), is the unique id of one written version (Preguiça et al. 2010).
 *
 * The time is a hybrid logical clock reading. The actor is `<node id>.<generation>`: the coordinator that issued the dot, and the
 * generation of that node's disk. A node whose disk was lost or rolled back comes back as a new actor, so it can never issue a dot twice.
 */

import { compareTimes, type HlcTime } from '../clock/hybrid-logical-clock.ts';

export interface Dot extends HlcTime {
  /** The writer's id. It is part of the ETag, so it is limited to 1 to 255 printable ASCII characters, excluding space and `"`. */
  readonly actor: string;
}

/** A sentinel for "no version". It sorts before every other dot. */
export const noDot: Dot = { wallMs: 0, counter: 0, actor: '' };

/** The total order that decides which of two versions wins: time first, then actor. */
export function compareDots(left: Dot, right: Dot): number {
  const timeOrder = compareTimes(left, right);
  if (timeOrder !== 0) return timeOrder;
  return left.actor < right.actor ? -1 : left.actor > right.actor ? 1 : 0;
}

/** The node part of an actor, e.g. `n1` of `n1.k3f9xa`. */
export function actorNodeId(actor: string): string {
  const separator = actor.indexOf('.');
  return separator < 0 ? actor : actor.slice(0, separator);
}

/** Formats a dot as `wallMs-counter-actor`, for ETags, logs and traces. */
export function formatDot(dot: Dot): string {
  return `${dot.wallMs}-${dot.counter}-${dot.actor}`;
}

/** Parses the output of `formatDot`. Returns undefined for invalid input. */
export function parseDot(text: string): Dot | undefined {
  const match = /^(\d{1,15})-(\d{1,5})-([\x21\x23-\x7e]{1,255})$/.exec(text);
  if (match === null) return undefined;
  const wallMs = Number(match[1]);
  const counter = Number(match[2]);
  const actor = match[3] ?? '';
  if (wallMs >= 2 ** 48 || counter > 0xffff) return undefined;
  return { wallMs, counter, actor };
}
