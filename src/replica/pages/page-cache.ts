/**
 * A cache of recently read B+tree pages. Every read of a tree goes through its inner pages, and without the cache a node that is not a
 * replica of the key would fetch them each time. Pages are immutable, so the cache needs no invalidation.
 *
 * A page is cached under its own name and that of its tree: a multi-key transaction gives all its keys the same version, so page names are
 * unique only within one tree.
 */

import { textOfName, type PageName } from '../../core/pages/page-name.ts';
import { decodePage, isInnerPage, type Page } from '../../core/pages/page.ts';
import { tokenOfTree, type TreeName } from '../../core/pages/tree-name.ts';
import type { StoredRecord } from '../../core/record/record.ts';

/** Some 6 MiB: the inner pages of a tree with a million entries, and a few others. */
const innerMax = 4_096;
/** Enough for the hot leaves of a few requests. */
const leavesMax = 1_024;
/** Larger pages have large names or values, and are not cached. */
const bytesMax = 2_048;

export class PageCache {
  readonly #inner = new LatelyUsed(innerMax);
  readonly #leaves = new LatelyUsed(leavesMax);

  /** The tree of the last read: many reads of one tree follow one another. */
  #tree: TreeName | undefined;
  #textOfTree = '';

  get(tree: TreeName, name: PageName): Page | undefined {
    const text = this.#textOf(tree, name);
    const bytes = this.#inner.get(text) ?? this.#leaves.get(text);
    return bytes && decodePage(bytes);
  }

  /** Caches the bytes of a page unless it is large, and returns them. A decoded page would take several times the memory. */
  keep(tree: TreeName, { key: name, version: { value } }: StoredRecord): Uint8Array {
    if (value.length > bytesMax) return value;
    // The bytes may be a part of a much larger buffer.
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
 * A cache of two generations: an entry that is used again moves to the newer one, and the older one is dropped as a
 * whole.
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
