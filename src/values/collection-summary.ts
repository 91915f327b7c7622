/** The type and size of a collection, computed from its root pages alone. */

import { noPages, BTree } from '../core/btree/btree.ts';
import { decodeTreeValue } from '../core/btree/tree-value.ts';
import type { Version } from '../core/record/record.ts';
import type { TreePages } from '../node/pages/tree-pages.ts';
import { decodeValue, openLargeValue, estimateStoredBytes, type RedisValue } from './redis-value.ts';

export interface CollectionSummary {
  readonly type: 'hash' | 'set' | 'sorted_set' | 'list' | 'stream';
  readonly elements: number;
  /** The approximate size on each replica, in bytes. */
  readonly bytes: number;
}

/**
 * Returns the type and size of a collection, or undefined for any other value. Pass `pages` if the value is a large collection in a key
 * group. The size of a small hash excludes fields that have expired by `nowMs`.
 */
export function summarizeCollection(
  version: Pick<Version, 'value' | 'contentType' | 'isTree'>,
  pages?: Pick<TreePages, 'trees'>,
  nowMs = 0,
): CollectionSummary | undefined {
  const decoded = openRoots(version, pages);
  if (decoded.kind === 'string') return undefined;
  if (decoded.kind === 'hash' && !decoded.isLarge) decoded.hideExpired(nowMs);
  const type = decoded.kind === 'zset' ? 'sorted_set' : decoded.kind;
  return { type, elements: decoded.size, bytes: estimateStoredBytes(decoded) };
}

/** The expiry that a client has set on a key; 0 for none. The record of a hash also expires with its last field. */
export function findKeyExpiryMs(version: Version, pages?: Pick<TreePages, 'trees'>): number {
  if (version.expiresAtMs === 0) return 0;
  const decoded = openRoots(version, pages);
  return decoded.kind === 'hash' ? decoded.keyExpiryMs(version.expiresAtMs) : version.expiresAtMs;
}

function openRoots(
  { value, contentType, isTree }: Pick<Version, 'value' | 'contentType' | 'isTree'>,
  pages: Pick<TreePages, 'trees'> | undefined,
): RedisValue {
  const trees =
    pages?.trees ??
    (isTree === true ? decodeTreeValue(value).roots.map((root) => new BTree(root, noPages)) : undefined);
  return trees === undefined ? decodeValue({ value, contentType }) : openLargeValue({ trees, contentType });
}
