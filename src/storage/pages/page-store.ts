/**
 * The store's interface for the B+tree pages of large values (core/pages/page-tree.ts). Each tree has a key space of its own.
 *
 * Pages are immutable, so a store only adds and deletes them. Like records, they survive restarts and compactions, and are part of backups.
 * Unlike records, they are excluded from Merkle hashes, and are deleted without tombstones.
 */

import type { MaybePromise } from '../../core/maybe-promise.ts';
import type { PageName } from '../../core/pages/page-name.ts';
import type { TreeName } from '../../core/pages/tree-name.ts';
import type { Dot } from '../../core/record/dot.ts';
import type { EntryRun } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';

export interface HeldTree {
  readonly tree: TreeName;
  readonly pages: number;
  /** Number of unreadable pages. */
  readonly damaged: number;
}

export interface RootPage {
  readonly records: readonly StoredRecord[];
  readonly next: Token | undefined;
}

export interface PageStore {
  /** Whether a page is in the index and not known to be corrupt. */
  has(tree: TreeName, name: PageName): boolean;
  /** The verified record of a page; undefined if it is missing or unreadable. Returned synchronously where possible. Never rejects. */
  get(tree: TreeName, name: PageName): MaybePromise<StoredRecord | undefined>;
  /**
   * Stores a batch of entries that contains only pages. Durable when it resolves. Rejects like `Store.merge`; the first pages may be stored
   * even then.
   */
  put(run: EntryRun): Promise<void>;
  /**
   * Lists a partition's records that are B+tree roots, starting at token `from`. `next` is the token at which to continue; `records` may be
   * empty even if more follow.
   */
  roots(partition: number, from: Token | undefined): Promise<RootPage>;
  /** All trees with pages in this store. */
  held(): readonly HeldTree[];
  /** A string that changes whenever the version under a tree's key changes or is found corrupt. Reads the index only. */
  keyState(tree: TreeName): string;
  /**
   * Deletes a tree's pages, except those in `live` and those written by versions after `until`. Returns the number of deleted pages. A
   * restart may bring them back, which is harmless.
   */
  forget(tree: TreeName, keep: { readonly live: Iterable<PageName>; readonly until: Dot }): Promise<number>;
}
