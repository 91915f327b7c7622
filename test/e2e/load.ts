/** Helpers that generate a small load in end-to-end tests and check that it was stored. */

import type { KeyClient } from '../../src/program/api-client/key-client.ts';
import { waitUntil } from '../../src/program/wait-until.ts';

const arriveWithinMs = 60_000;
const readers = 16;

/** Returns the keys `name-1` to `name-<count>`. */
export function numberedKeys(name: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `${name}-${index + 1}`);
}

/** Calls `action` for every item, with at most `concurrency` calls in flight. Rejects with the first failure. */
export async function eachInParallel<Item>(
  items: readonly Item[],
  concurrency: number,
  action: (item: Item) => Promise<void>,
): Promise<void> {
  const queue = items.values();
  async function work(): Promise<void> {
    for (const item of queue) await action(item);
  }
  await Promise.all(Array.from({ length: concurrency }, work));
}

/**
 * Waits until a node stores all these keys locally, with the expected values if `valueOf` is given. Returns the number of keys that are
 * still missing at the timeout.
 */
export async function findMissingKeys(
  node: KeyClient,
  keys: readonly string[],
  valueOf?: (key: string) => string,
): Promise<number> {
  const missing = new Set(keys);
  await waitUntil(
    async () => {
      await eachInParallel([...missing], readers, async (key) => {
        const record = await node.fetchLocalRecord(key);
        if (record.kind !== 'value') return;
        if (valueOf === undefined || record.value.toString() === valueOf(key)) missing.delete(key);
      });
      return missing.size === 0;
    },
    { timeoutMs: arriveWithinMs },
  );
  return missing.size;
}
