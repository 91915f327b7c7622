/** Runs something for each of several keys or calls, a limited number of them at once. */

import { clientLimits } from '../client-limits.ts';
import { limits } from '../../core/limits.ts';

const { redisKeysAtOnceMax } = clientLimits;

/**
 * How many keys are asked for at once after the first `done` with replies of `bytes` together. Long values
 * are all in memory at once, so fewer of them are asked for.
 */
export function keysAtOnce(done: number, bytes: number): number {
  const areShort = done > 0 && bytes <= done * limits.sampledReplyBytesMax;
  return areShort ? limits.keysAtOnceMax : redisKeysAtOnceMax;
}

/**
 * Runs the operation for each item; resolves to the results in order, or rejects with the first failure. `countOf` tells how
 * many go together once some are done, and ends the work by 0.
 */
export async function forEachKey<Item, Result>(
  items: readonly Item[],
  operation: (item: Item) => Promise<Result>,
  countOf: (done: number) => number = () => redisKeysAtOnceMax,
): Promise<Result[]> {
  const results: Result[] = [];
  for (;;) {
    const next = items.slice(results.length, results.length + countOf(results.length));
    if (next.length === 0) return results;
    // Waits for all, so that no part of a refused command is still running after its reply.
    for (const ended of await Promise.allSettled(next.map(operation))) {
      if (ended.status === 'rejected') throw ended.reason;
      results.push(ended.value);
    }
  }
}

/** The words without repetitions. */
export function distinct(words: readonly Buffer[]): Buffer[] {
  return [...new Map(words.map((word) => [word.toString('latin1'), word])).values()];
}
