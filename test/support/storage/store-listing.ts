/** Helpers for store tests that list keys by prefix and count disk reads. */

import { merkleRange, merkleRoot } from '../../../src/core/merkle/merkle-tree.ts';
import { compareTokens, type TokenRange } from '../../../src/core/ring/token.ts';
import type { SimDisk } from '../../../src/sim/disk/sim-disk.ts';
import type { Store } from '../../../src/storage/store.ts';
import { bytesOf } from './store-contract-records.ts';

const decoder = new TextDecoder();

/** Starts counting disk reads. The returned function reports the number of reads since it was last called. */
export function countReads(disk: SimDisk): () => number {
  let reads = 0;
  disk.beforeOperation = (operation) => void (reads += Number(operation === 'read'));
  return () => {
    const counted = reads;
    reads = 0;
    return counted;
  };
}

/** Returns the sorted keys that `listFiltered` selects for a prefix. Assumes that the store has 16 partitions. */
export async function keysUnder(store: Store, prefix: string, limit = 100): Promise<string[]> {
  const filter = { prefixes: [bytesOf(prefix)], hasTags: false, tokens: [] };
  const keys: string[] = [];
  let ranges: TokenRange[] = Array.from({ length: 16 }, (_, partition) =>
    merkleRange(merkleRoot(partition), 16),
  );
  for (;;) {
    const { versions, next } = await store.listFiltered(ranges, filter, limit);
    for (const { token } of versions) {
      keys.push(...(await store.readTokens([token], Infinity)).records.map(({ key }) => decoder.decode(key)));
    }
    if (next === undefined) return keys.toSorted();
    ranges = ranges
      .filter(({ last }) => compareTokens(last, next) >= 0)
      .map((range, at) => (at === 0 ? { ...range, first: next } : range));
  }
}

/** Returns the number of keys in each branch (top-level key prefix, such as `cart/`). */
export function countKeysByBranch(store: Store, nowMs = 0): Record<string, number> {
  return Object.fromEntries(
    store.branches(nowMs).branches.map(({ name, keys }) => [decoder.decode(name), keys]),
  );
}
