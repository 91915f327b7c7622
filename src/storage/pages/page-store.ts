/**
 * The store's interface for the pages of large values (core/pages/page-tree.ts). Each tree has a key space of its own.
 *
 * A page never changes, so a store only adds and forgets pages. It keeps them through restarts, compactions and backups like
 * records. But they count in no sum, and leave no tombstone.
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
   * Adds the pages of a run without records. Durable when it resolves. Rejects like `Store.merge`, and may have kept the first
   * pages then.
   */
  put(run: EntryRun): Promise<void>;
  /**
   * Versions of the own key space that are trees, in a partition from a token on. `next` is the token at which to continue; a page of
   * results may be empty before the end.
   */
  roots(partition: number, from: Token | undefined): Promise<RootPage>;
  /** All trees with pages in this store. */
  held(): readonly HeldTree[];
  /** A string that changes whenever the version under a tree's key changes or is found corrupt. Reads the index only. */
  keyState(tree: TreeName): string;
  /**
   * Forgets the pages of a tree, except live pages and pages with names later than `until`; returns how many
   * it forgot. A restart may bring them back, which is harmless.
   */
  forget(tree: TreeName, keep: { readonly live: Iterable<PageName>; readonly until: Dot }): Promise<number>;
}
