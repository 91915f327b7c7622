/** Builds the log entries of a version that is stored as B+trees, including its pages, as a replica receives them from the writer. */

import { crc32 } from '../../../src/core/bytes/crc32.ts';
import { NewPages, encodeVersionId } from '../../../src/core/btree/page-id.ts';
import type { BTree } from '../../../src/core/btree/btree.ts';
import { formatTreeName } from '../../../src/core/btree/tree-name.ts';
import { encodeTreeValue } from '../../../src/core/btree/tree-value.ts';
import type { Dot } from '../../../src/core/record/dot.ts';
import { buildRun, type EntryRun } from '../../../src/core/record/entry-run.ts';
import { encodeRecord } from '../../../src/core/record/record.ts';
import { murmur3 } from '../../../src/core/ring/partitioner.ts';

/** `includesPage` selects, by index, the pages to include. By default, all pages are included. */
export function buildBTreeRun(
  key: Uint8Array,
  dot: Dot,
  { trees, contentType }: { readonly trees: readonly BTree[]; readonly contentType?: string | undefined },
  includesPage: (page: number) => boolean = () => true,
): EntryRun {
  const began = encodeVersionId(dot);
  const added = new NewPages(dot);
  const value = encodeTreeValue(
    began,
    trees.map((tree) => tree.write(added)),
  );
  const history = { ancestors: [], isComplete: true, isRewrite: false };
  const root = encodeRecord({ key, dot, value, contentType, history, isTree: true }, crc32, murmur3);
  const pages = added.pages.map(({ id, bytes }) => ({
    tree: formatTreeName(root.token, began),
    record: encodeRecord({ key: id, dot, value: bytes }, crc32, murmur3),
  }));
  return buildRun(
    [root],
    crc32,
    pages.filter((_, page) => includesPage(page)),
  );
}
