/**
 * The store's interface for the B+tree pages of large values (core/btree/btree.ts). Each tree has its own key space.
 *
 * Pages are immutable, so a store only adds and deletes them. Like records, they survive restarts and compactions, and are included in
 * backups. Unlike records, they are excluded from Merkle hashes, and are deleted without tombstones.
 */

import type { MaybePromise } from '../../core/async/maybe-promise.ts';
import type { PageId } from '../../core/btree/page-id.ts';
import type { TreeName } from '../../core/btree/tree-name.ts';
import type { Dot } from '../../core/record/dot.ts';
import type { EntryRun } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';

export interface StoredTree {
  readonly tree: TreeName;
  readonly pages: number;
  /** Total size of the pages in the log. */
  readonly bytes: number;
  /** Number of unreadable pages. */
  readonly corruptPages: number;
  /** How often a page has been found corrupt since the store was opened. A repair does not lower it. */
  readonly corruptionCount: number;
}

export interface RootListing {
  readonly records: readonly StoredRecord[];
  readonly next: Token | undefined;
}

export interface PageStore {
  /** Whether a page is in the index and not known to be corrupt. */
  has(tree: TreeName, id: PageId): boolean;
  /**
   * Reads and verifies a page's record; undefined if it is missing or unreadable. Returns synchronously where possible, and never rejects.
   */
  get(tree: TreeName, id: PageId): MaybePromise<StoredRecord | undefined>;
  /**
   * Stores a batch of log entries, all of which must be pages, and resolves once they are durable. Rejects with the same errors as
   * `Store.merge`; some of the pages may have been stored even then.
   */
  put(run: EntryRun): Promise<void>;
  /**
   * Lists a partition's records that are B+tree roots, starting at token `from`. `next` is the token at which to continue. `records` may be
   * empty even if more roots follow.
   */
  roots(partition: number, from: Token | undefined): Promise<RootListing>;
  /** All trees with pages in this store. */
  stored(): readonly StoredTree[];
  /**
   * A fingerprint that changes whenever the record that owns the tree gets a new version or is found to be corrupt. Reads only the index.
   */
  rootFingerprint(tree: TreeName): string;
  /**
   * Deletes a tree's pages. Keeps the pages that are in `liveIds`, and those written by a version later than `until`. Returns the number of
   * deleted pages. Deleted pages may reappear after a restart, which is harmless.
   */
  deleteUnreferenced(
    tree: TreeName,
    retention: { readonly liveIds: Iterable<PageId>; readonly until: Dot },
  ): Promise<number>;
}
