/**
 * In the register model, only the order of timestamps matters. A new timestamp may fall into any gap between the existing ones, so the
 * search covers every clock skew. The low bits of a timestamp are called its name. They identify the actor (coordinator or hint holder) and
 * the round that issued the timestamp, wherever it falls in the order.
 */

import type { Dot } from '../../src/core/record/dot.ts';

/**
 * The number of names, chosen so that a bit mask of names fits in 32 bits. Name 0 means no timestamp, and name 1 is the initial version's.
 */
const names = 32;
export const cutoffName = names - 1;
export const endOfTime = 2 ** 30;
export const firstTime = endOfTime / 2 + 1;

/** The maximum number of rounds per actor. An actor issues one timestamp when it begins, and one for each further round. */
export const roundsMax = 3;
export const actorsMax = 7;

export function nameFor(actor: number, count: number): number {
  return 2 + (roundsMax + 1) * actor + count;
}

export function nameOf(time: number | undefined): number {
  return (time ?? 0) & (names - 1);
}

/** Returns one new timestamp with the given name for each gap between `times` that is above `aboveMs`. */
export function timesAbove(times: readonly number[], aboveMs: number, name: number): readonly number[] {
  const found: number[] = [];
  let lower = 0;
  for (const upper of [...times, endOfTime]) {
    if (lower >= aboveMs) found.push(Math.floor((lower + upper) / 2 / names) * names + name);
    lower = upper;
  }
  return found;
}

export function dotAt(wallMs: number): Dot {
  return { wallMs, counter: 0, actor: 'model' };
}
