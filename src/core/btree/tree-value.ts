/**
 * A large collection is stored as a B+tree. Only the root pages are in the value of the collection's record. All other pages are stored
 * separately, under their page names (storage/store.ts). The value has this format:
 *
 *   0  u8   format, 1
 *   1  u8   number of roots
 *   2  u16  zero
 *   4       version that created the tree (12 bytes, page-id.ts)
 *  16       roots: u32 length, page
 *
 * A sorted set has two roots: one ordered by member and one by score. The id of the version that created the tree distinguishes its pages
 * from those of any earlier tree under the same key.
 */

import { readUint32, writeUint32 } from '../bytes/bytes.ts';
import { StoreError } from '../errors.ts';
import { versionIdBytes } from './page-id.ts';
import { countDescendants } from './page-split.ts';
import { decodePage, isTreePage, referencedIds, type TreePage } from './page.ts';
import type { PageId } from './page-id.ts';

const format = 1;
const headerBytes = 4 + versionIdBytes;
const lengthBytes = 4;
const typicalPageBytes = 900;

export interface TreeValue {
  /** The version that created the tree, encoded as in page names. */
  readonly createdBy: Uint8Array;
  readonly roots: readonly TreePage[];
}

/** Encodes the roots that `BTree.write` returned. */
export function encodeTreeValue(createdBy: Uint8Array, roots: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(roots.reduce((sum, root) => sum + lengthBytes + root.length, headerBytes));
  bytes[0] = format;
  bytes[1] = roots.length;
  bytes.set(createdBy, 4);
  let offset = headerBytes;
  for (const root of roots) {
    writeUint32(bytes, offset, root.length);
    bytes.set(root, offset + lengthBytes);
    offset += lengthBytes + root.length;
  }
  return bytes;
}

/** Decodes a tree value. Throws `FORMAT_UNSUPPORTED` for an unknown format, and `RECORD_INVALID` if the value is malformed. */
export function decodeTreeValue(bytes: Uint8Array): TreeValue {
  const { createdBy, roots } = splitTreeValue(bytes);
  const pages = roots.map((root) => {
    const page = decodePage(root);
    if (!isTreePage(page)) throw invalidTreeError();
    return page;
  });
  return { createdBy, roots: pages };
}

/** Reads a tree value without decoding its roots. */
export function splitTreeValue(bytes: Uint8Array): {
  readonly createdBy: Uint8Array;
  readonly roots: readonly Uint8Array[];
} {
  if (bytes[0] !== format) {
    throw new StoreError(
      'FORMAT_UNSUPPORTED',
      `unsupported B+tree format ${bytes[0] ?? 'none'}; this release reads format ${format}`,
    );
  }
  const roots: Uint8Array[] = [];
  let offset = headerBytes;
  for (let remaining = bytes[1] ?? 0; remaining > 0; remaining--) {
    const start = offset + lengthBytes;
    const end = start + readUint32(bytes, offset);
    if (end > bytes.length) throw invalidTreeError();
    roots.push(bytes.subarray(start, end));
    offset = end;
  }
  if (offset !== bytes.length) throw invalidTreeError();
  return { createdBy: bytes.subarray(4, headerBytes), roots };
}

/** Number of pages below the roots. */
export function countPages({ roots }: TreeValue): number {
  // A stored tree already has its large values on separate pages, so no inline limit is needed.
  return roots.reduce(
    (sum, root) => sum + countDescendants(root, { pageBytesMax: 0, inlineBytesMax: Infinity }),
    0,
  );
}

/** Estimates the stored size of a tree in bytes from its page count. */
export function estimateTreeBytes(pageCount: number): number {
  return pageCount * typicalPageBytes;
}

/** The names of the pages that the roots refer to directly. */
export function rootChildIds({ roots }: TreeValue): PageId[] {
  return roots.flatMap(referencedIds);
}

function invalidTreeError(): StoreError {
  return new StoreError(
    'RECORD_INVALID',
    'invalid B+tree: the root pages are malformed or do not match the length of the value',
  );
}
