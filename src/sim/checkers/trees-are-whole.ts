/**
 * Checks that each node has all pages of the B+trees (large values) that it stores, and that unused pages are removed. Inspects the disks
 * of idle nodes.
 */

import type { PageId } from '../../core/btree/page-id.ts';
import { decodePage, referencedIds } from '../../core/btree/page.ts';
import { formatTreeName, type TreeName } from '../../core/btree/tree-name.ts';
import { decodeTreeValue, rootChildIds } from '../../core/btree/tree-value.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';
import type { PageStore } from '../../storage/pages/page-store.ts';

export interface TreeState {
  /** Trees that are missing a page. */
  readonly torn: readonly TreeName[];
  /** Trees with many more pages than they need. */
  readonly wasteful: readonly TreeName[];
}

/** A tree may have up to `deadShareMax` unreachable pages per live page, plus `deadMin`. */
const deadShareMax = 1 / 2;
const deadMin = 8;

export async function treesOf(store: PageStore, partitions: number): Promise<TreeState> {
  const torn: TreeName[] = [];
  const needed = new Map<TreeName, number>();
  for (let partition = 0; partition < partitions; partition++) {
    for (const record of await rootsIn(store, partition)) {
      const value = decodeTreeValue(record.version.value);
      const name = formatTreeName(record.token, value.createdBy);
      const count = await countBelow(store, name, rootChildIds(value));
      if (count === undefined) torn.push(name);
      else needed.set(name, count);
    }
  }
  const wasteful = store
    .stored()
    .filter(({ tree, pages }) => pages > (needed.get(tree) ?? 0) * (1 + deadShareMax) + deadMin);
  return { torn, wasteful: wasteful.map(({ tree }) => tree) };
}

async function rootsIn(store: PageStore, partition: number): Promise<readonly StoredRecord[]> {
  const roots: StoredRecord[] = [];
  let from: Token | undefined;
  do {
    const { records, next } = await store.roots(partition, from);
    roots.push(...records);
    from = next;
  } while (from !== undefined);
  return roots;
}

/** The number of pages in the subtrees rooted at `names`; undefined if a page is missing. */
async function countBelow(
  store: PageStore,
  tree: TreeName,
  names: readonly PageId[],
): Promise<number | undefined> {
  let count = 0;
  for (const name of names) {
    const record = await store.get(tree, name);
    const below = record && (await countBelow(store, tree, referencedIds(decodePage(record.version.value))));
    if (below === undefined) return undefined;
    count += 1 + below;
  }
  return count;
}
