/**
 * A cache of recently read B+tree pages. Every read of a tree goes through its inner pages, and without the cache a node that is not a
 * replica of the key would fetch them each time. Pages are immutable, so the cache needs no invalidation.
 *
 * The cache key includes the tree, because page names are unique only within one tree. They are derived from the version id, which all keys
 * of a multi-key transaction share.
 */

import { textOfName, type PageName } from '../../core/pages/page-name.ts';
import { decodePage, isInnerPage, type Page } from '../../core/pages/page.ts';
import { tokenOfTree, type TreeName } from '../../core/pages/tree-name.ts';
import type { StoredRecord } from '../../core/record/record.ts';

/** Maximum cached inner pages (about 6 MiB). Enough for a tree with a million entries, plus a few smaller trees. */
const innerMax = 4_096;
/** Maximum cached leaf pages. Enough for the hot leaves of a few requests. */
const leavesMax = 1_024;
/** The maximum size of a cached page. Only pages with large entry names or values exceed it. */
const bytesMax = 2_048;

export class PageCache {
  readonly #inner = new LatelyUsed(innerMax);
  readonly #leaves = new LatelyUsed(leavesMax);

  /** The most recently accessed tree. Its part of the cache key is reused, because consecutive reads usually go to the same tree. */
  #tree: TreeName | undefined;
  #textOfTree = '';

  get(tree: TreeName, name: PageName): Page | undefined {
    const text = this.#textOf(tree, name);
    const bytes = this.#inner.get(text) ?? this.#leaves.get(text);
    return bytes && decodePage(bytes);
  }

  /**
   * Returns the bytes of a page, and caches them unless they exceed `bytesMax`. Pages are cached encoded, because a decoded page takes
   * several times the memory.
   */
  keep(tree: TreeName, { key: name, version: { value } }: StoredRecord): Uint8Array {
    if (value.length > bytesMax) return value;
    // Copy the bytes, since they may be a view of a much larger buffer.
    const bytes = value.slice();
    (isInnerPage(bytes) ? this.#inner : this.#leaves).add(this.#textOf(tree, name), bytes);
    return bytes;
  }

  /** The cache key of a page: its name, followed by the token of its tree. */
  #textOf(tree: TreeName, name: PageName): string {
    if (tree !== this.#tree) {
      const { high, low } = tokenOfTree(tree);
      this.#tree = tree;
      this.#textOfTree = String.fromCharCode(high >>> 16, high & 0xffff, low >>> 16, low & 0xffff);
    }
    return textOfName(name) + this.#textOfTree;
  }
}

/**
 * An approximate LRU cache with two generations. A hit copies the entry to the newer generation. When the newer generation is full, the
 * entire older one is dropped.
 */
class LatelyUsed {
  readonly #max: number;
  #newer = new Map<string, Uint8Array>();
  #older = new Map<string, Uint8Array>();

  constructor(max: number) {
    this.#max = max;
  }

  get(name: string): Uint8Array | undefined {
    const newer = this.#newer.get(name);
    if (newer !== undefined) return newer;
    const older = this.#older.get(name);
    if (older !== undefined) this.add(name, older);
    return older;
  }

  add(name: string, bytes: Uint8Array): void {
    if (this.#newer.size >= this.#max / 2) {
      this.#older = this.#newer;
      this.#newer = new Map();
    }
    this.#newer.set(name, bytes);
  }
}
