/** Runs an operation for each of several keys or calls, with limited concurrency. */

import { clientLimits } from '../../client-limits.ts';
import { limits } from '../../../core/limits.ts';

const { redisKeysAtOnceMax } = clientLimits;

/**
 * Returns the size of the next batch of keys, given that the first `done` keys returned `bytes` in total. A batch holds all its values in
 * memory, so batches are smaller if values are large.
 */
export function keysAtOnce(done: number, bytes: number): number {
  const areShort = done > 0 && bytes <= done * limits.sampledReplyBytesMax;
  return areShort ? limits.keysPerMessageMax : redisKeysAtOnceMax;
}

/**
 * Runs the operation for each item, in concurrent batches. Resolves to the results in order, or rejects with the first failure. `countOf`
 * receives the number of finished items and returns the size of the next batch, or 0 to stop.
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
    // Wait for the whole batch, so that no part of a failed command is still running after its reply.
    for (const ended of await Promise.allSettled(next.map(operation))) {
      if (ended.status === 'rejected') throw ended.reason;
      results.push(ended.value);
    }
  }
}

/** Removes duplicate arguments. */
export function distinct(args: readonly Buffer[]): Buffer[] {
  return [...new Map(args.map((arg) => [arg.toString('latin1'), arg])).values()];
}
