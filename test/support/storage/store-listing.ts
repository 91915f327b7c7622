/** Listings by prefix, and counts of disk reads, for the tests of the store. */

import { treeRange, treeRoot } from '../../../src/core/tree/hash-tree.ts';
import { compareTokens, type TokenRange } from '../../../src/core/ring/token.ts';
import type { SimDisk } from '../../../src/sim/disk/sim-disk.ts';
import type { Store } from '../../../src/storage/store.ts';
import { bytesOf } from './store-contract-records.ts';

const decoder = new TextDecoder();

/** Returns a function that returns the number of reads since its last call. */
export function countReads(disk: SimDisk): () => number {
  let reads = 0;
  disk.beforeOperation = (operation) => void (reads += Number(operation === 'read'));
  return () => {
    const counted = reads;
    reads = 0;
    return counted;
  };
}

/** The keys that the filter for a prefix lets pass in a store of 16 partitions, sorted. */
export async function keysUnder(store: Store, prefix: string, limit = 100): Promise<string[]> {
  const filter = { prefixes: [bytesOf(prefix)], hasTags: false, tokens: [] };
  const keys: string[] = [];
  let ranges: TokenRange[] = Array.from({ length: 16 }, (_, partition) => treeRange(treeRoot(partition), 16));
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

/** The number of keys by branch. */
export function branchesOf(store: Store, nowMs = 0): Record<string, number> {
  return Object.fromEntries(
    store.branches(nowMs).branches.map(({ name, keys }) => [decoder.decode(name), keys]),
  );
}
