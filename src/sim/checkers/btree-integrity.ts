/**
 * Checks that each node has all pages of the B+trees that it stores, and that unused pages are removed. Inspects the disks
 * of idle nodes.
 */

import type { PageId } from '../../core/btree/page-id.ts';
import { decodePage, referencedIds } from '../../core/btree/page.ts';
import { formatTreeName, type TreeName } from '../../core/btree/tree-name.ts';
import { decodeTreeValue, rootChildIds } from '../../core/btree/tree-value.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';
import type { PageStore } from '../../storage/pages/page-store.ts';

export interface BTreeReport {
  /** Trees that are missing a page. */
  readonly incomplete: readonly TreeName[];
  /** Trees with many more pages than they need. */
  readonly bloated: readonly TreeName[];
}

/** A tree may have up to `deadRatioMax` unreachable pages per live page, plus `deadPagesMin`. */
const deadRatioMax = 1 / 2;
const deadPagesMin = 8;

export async function inspectBTrees(store: PageStore, partitionCount: number): Promise<BTreeReport> {
  const incomplete: TreeName[] = [];
  const livePageCounts = new Map<TreeName, number>();
  for (let partition = 0; partition < partitionCount; partition++) {
    for (const record of await listRoots(store, partition)) {
      const value = decodeTreeValue(record.version.value);
      const name = formatTreeName(record.token, value.createdBy);
      const count = await countPages(store, name, rootChildIds(value));
      if (count === undefined) incomplete.push(name);
      else livePageCounts.set(name, count);
    }
  }
  const bloated = store
    .stored()
    .filter(({ tree, pages }) => pages > (livePageCounts.get(tree) ?? 0) * (1 + deadRatioMax) + deadPagesMin);
  return { incomplete, bloated: bloated.map(({ tree }) => tree) };
}

async function listRoots(store: PageStore, partition: number): Promise<readonly StoredRecord[]> {
  const roots: StoredRecord[] = [];
  let from: Token | undefined;
  do {
    const { records, next } = await store.roots(partition, from);
    roots.push(...records);
    from = next;
  } while (from !== undefined);
  return roots;
}

/** The number of pages in the subtrees rooted at `pageIds`; undefined if a page is missing. */
async function countPages(
  store: PageStore,
  tree: TreeName,
  pageIds: readonly PageId[],
): Promise<number | undefined> {
  let count = 0;
  for (const pageId of pageIds) {
    const record = await store.get(tree, pageId);
    const descendantCount =
      record && (await countPages(store, tree, referencedIds(decodePage(record.version.value))));
    if (descendantCount === undefined) return undefined;
    count += 1 + descendantCount;
  }
  return count;
}
