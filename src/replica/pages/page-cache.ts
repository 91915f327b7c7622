/**
 * A cache of recently read B+tree pages. Every read of a tree goes through its inner pages, so without the cache a non-replica node would
 * fetch those pages on every read. Pages are immutable, so the cache needs no invalidation.
 *
 * The cache key includes the tree, because page names are unique only within one tree. Names are derived from the version id, and all keys
 * that one transaction writes share that id.
 */

import { PageMap } from '../../core/btree/page-map.ts';
import type { PageId } from '../../core/btree/page-id.ts';
import { decodePage, isInnerPage, type Page } from '../../core/btree/page.ts';
import type { TreeName } from '../../core/btree/tree-name.ts';
import type { StoredRecord } from '../../core/record/record.ts';

/** Maximum cached inner pages (about 6 MiB). Enough for a tree with a million entries, plus a few smaller trees. */
const innerMax = 4_096;
/** Maximum cached leaf pages. Enough for the hot leaves of a few requests. */
const leavesMax = 1_024;
/** Pages larger than this are not cached. Only pages with large entry names or values are affected. */
const bytesMax = 2_048;
/** Cached pages are copied into slabs of this size, since allocating a separate array for a page would cost more than decoding the page. */
const slabBytes = 64 * 1024;

export class PageCache {
  readonly #inner = new GenerationalCache(innerMax);
  readonly #leaves = new GenerationalCache(leavesMax);

  get(tree: TreeName, name: PageId): Page | undefined {
    const bytes = this.#inner.get(tree, name) ?? this.#leaves.get(tree, name);
    return bytes && decodePage(bytes);
  }

  /**
   * Returns the bytes of a page, and caches them unless they exceed `bytesMax`. Pages are cached encoded, because a decoded page takes
   * several times the memory.
   */
  put(tree: TreeName, { key: name, version: { value } }: StoredRecord): Uint8Array {
    if (value.length > bytesMax) return value;
    return (isInnerPage(value) ? this.#inner : this.#leaves).add(tree, name, value);
  }
}

/**
 * An approximate LRU cache with two generations. A hit copies the page to the newer generation. When the newer generation is full, the
 * entire older one is dropped, and with it the slabs that hold its pages.
 */
class GenerationalCache {
  readonly #max: number;
  #newer = new PageMap<Uint8Array>();
  #older = new PageMap<Uint8Array>();
  /** The number of pages copied into the slabs of the newer generation. A page that is added twice counts twice. */
  #copies = 0;
  #slab = new Uint8Array(0);
  #slabUsed = 0;

  constructor(max: number) {
    this.#max = max;
  }

  get(tree: TreeName, name: PageId): Uint8Array | undefined {
    const newer = this.#newer.get(name, tree);
    if (newer !== undefined) return newer;
    const older = this.#older.get(name, tree);
    return older && this.add(tree, name, older);
  }

  /** Caches a copy of a page, since `name` and `bytes` may be views of a much larger buffer. Returns the copy. */
  add(tree: TreeName, name: PageId, bytes: Uint8Array): Uint8Array {
    if (this.#copies++ >= this.#max / 2) {
      this.#older = this.#newer;
      this.#newer = new PageMap();
      this.#copies = 1;
    }
    const copy = this.#copy(bytes);
    this.#newer.set(this.#copy(name), copy, tree);
    return copy;
  }

  #copy(bytes: Uint8Array): Uint8Array {
    if (this.#slabUsed + bytes.length > this.#slab.length) {
      this.#slab = new Uint8Array(slabBytes);
      this.#slabUsed = 0;
    }
    const start = this.#slabUsed;
    this.#slabUsed += bytes.length;
    this.#slab.set(bytes, start);
    return this.#slab.subarray(start, this.#slabUsed);
  }
}
