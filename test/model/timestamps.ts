/**
 * In the register model, time is only an order. A new timestamp may fall into any gap between the existing ones, so the search covers
 * every clock skew. The low bits of a timestamp are its name: they identify the actor that minted it, however the gaps were filled.
 */

import type { Dot } from '../../src/core/record/dot.ts';

/** A mask of names fits a 32-bit integer. Name 0 stands for no time, and 1 for the initial version. */
const names = 32;
export const cutoffName = names - 1;
export const endOfTime = 2 ** 30;
export const firstTime = endOfTime / 2 + 1;

/** An actor mints a timestamp when it begins, and one for each further round. */
export const roundsMax = 3;
export const actorsMax = 7;

export function nameFor(actor: number, count: number): number {
  return 2 + (roundsMax + 1) * actor + count;
}

export function nameOf(time: number | undefined): number {
  return (time ?? 0) & (names - 1);
}

/** A timestamp with this name in each gap above `aboveMs`. */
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
