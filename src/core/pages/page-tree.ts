/**
 * A counted, copy-on-write B+tree. Entries are ordered by key, or by position alone.
 *
 * An edit returns a new tree that shares all untouched pages, so earlier trees stay valid. New pages receive their names (ids) when the
 * tree is stored (`write`). Each branch (child pointer) stores the number of entries in its subtree, which allows lookups by position and
 * rank queries.
 *
 * Simplification: a small page is merged with one neighbour; entries are not otherwise rebalanced between pages.
 */

import { compareBytes } from '../bytes/bytes.ts';
import { StoreError } from '../errors.ts';
import {
  branchesOf,
  cutPage,
  greatestExpiry,
  inlineMaxOfRoot,
  joinShort,
  leastExpiry,
  pagesBelow,
  type GrowsAt,
  type PageLimits,
} from './page-cut.ts';
import {
  compareKey,
  encodePage,
  isLong,
  isNamed,
  isTreePage,
  needsPage,
  newPageBelow,
  StoredLeaf,
  type Branch,
  type Entry,
  type Leaf,
  type Page,
  type TreePage,
  type TreesPage,
} from '../btree/page.ts';
import { PageMap } from '../btree/page-map.ts';
import type { NewPages, PageName } from './page-name.ts';

/** Looks up pages that are in memory. */
export interface PageSource {
  /** The name of the stored tree to which the pages belong. */
  readonly name?: string;
  /** Returns a page, or undefined if it is not in memory and must be fetched first. `bytes` is the page's size, if it is known. */
  page(name: PageName, bytes?: number): Page | undefined;
}

/** The page source for a tree that has never been stored. */
export const noPages: PageSource = { page: () => undefined };

/** Thrown by a read or an edit that needs pages that are not in memory. The caller loads them and retries. */
export class MissingPages extends Error {
  readonly names: readonly PageName[];

  constructor(names: readonly PageName[]) {
    super(`${names.length} B+tree pages are not loaded`);
    this.names = names;
  }
}

/** Maximum number of missing pages that one read reports. The limit ensures that all reported pages fit in memory for the retry. */
const missingMax = 1_024;

/** A range of more entries than this is a scan, whose leaves are not kept decoded. */
const scanEntriesMin = 128;

/** The default page size limits. An edit writes one page per tree level, and together these pages fill about one disk block. */
export const pageLimits: PageLimits = { pageBytesMax: 1_024, inlineBytesMax: 256, rootBytesMax: 8_192 };

const noBytes = new Uint8Array(0);
const emptyLeaf: TreePage = { kind: 'leaf', entries: [] };

/** An edit that inserts or replaces the entry for `key`, or removes it if `entry` is undefined. */
export interface KeyEdit {
  readonly key: Uint8Array;
  readonly entry?: Entry | undefined;
}

/** The trees nested in an entry, and the opaque header stored with them. */
export interface EntryTrees {
  readonly head: Uint8Array;
  readonly trees: readonly PageTree[];
}

/** The pages that replace an edited page. */
interface EditedPages {
  readonly pages: readonly TreePage[];
  readonly growsAt: GrowsAt;
}

/** Whether a page is the leftmost or the rightmost at its depth in the tree. */
interface Edges {
  readonly isFirst: boolean;
  readonly isLast: boolean;
}

export class PageTree {
  readonly root: TreePage;
  readonly #source: PageSource;
  readonly #limits: PageLimits;

  constructor(root: TreePage, source: PageSource, limits: PageLimits = pageLimits) {
    this.root = root;
    this.#source = source;
    this.#limits = limits;
  }

  /** Builds a tree from entries that are sorted by key. */
  static of(entries: readonly Entry[], source: PageSource, limits: PageLimits = pageLimits): PageTree {
    const pages = cutPage({ kind: 'leaf', entries }, limits, 'end');
    return new PageTree(emptyLeaf, source, limits).#withRoots(pages, 'end');
  }

  /** Number of entries. */
  get length(): number {
    return countOf(this.root);
  }

  /** Number of pages below the root. */
  get pages(): number {
    return pagesBelow(this.root, this.#limits);
  }

  /** The earliest expiry time of any entry; 0 if no entry expires. */
  get expiresAtMs(): number {
    return leastExpiry(this.root);
  }

  /** The latest expiry time of any entry; 0 if some entry never expires, or if the tree is empty. */
  get endsAtMs(): number {
    return greatestExpiry(this.root);
  }

  find(key: Uint8Array): Entry | undefined {
    let page = this.root;
    while (page.kind === 'inner') page = this.#below(branchAt(page.branches, indexOfKey(page.branches, key)));
    return entryIn(page, key);
  }

  /**
   * Looks up several keys, reading each page only once. If pages are missing, the `MissingPages` error lists the next page that each lookup
   * needs.
   */
  findEach(keys: readonly Uint8Array[]): (Entry | undefined)[] {
    const sorted = keys.map((key, index) => ({ key, index }));
    sorted.sort((one, other) => compareBytes(one.key, other.key));
    const found = new Array<Entry | undefined>(keys.length).fill(undefined);
    const missing = new MissingNames();
    const look = (page: TreePage, start: number, end: number): void => {
      for (let from = start; from < end;) {
        const { key, index } = sorted[from] ?? { key: noBytes, index: 0 };
        if (page.kind === 'leaf') {
          found[index] = entryIn(page, key);
          from++;
          continue;
        }
        const at = indexOfKey(page.branches, key);
        const next = Math.min(end, endBefore(sorted, from, page.branches[at + 1]?.key));
        const below = missing.try(() => this.#below(branchAt(page.branches, at)));
        if (below !== undefined) look(below, from, next);
        from = next;
      }
    };
    look(this.root, 0, sorted.length);
    missing.check();
    return found;
  }

  /** Returns an entry's value, whether it is inline or on its own page. */
  valueOf(entry: Entry): Uint8Array {
    const content = this.contentOf(entry);
    if (content instanceof Uint8Array) return content;
    throw misplaced();
  }

  /** Returns an entry's value or its nested trees. */
  contentOf({ value }: Entry): Uint8Array | EntryTrees {
    if (value instanceof Uint8Array) return value;
    if (!isLong(value)) return this.#treesIn(value);
    const page = this.#source.page(value.name, value.length);
    if (page === undefined) throw new MissingPages([value.name]);
    if (page.kind === 'value') return page.value;
    if (page.kind === 'trees') return this.#treesIn(page);
    throw misplaced();
  }

  #treesIn({ head, roots }: TreesPage): EntryTrees {
    return { head, trees: roots.map((root) => new PageTree(root, this.#source, this.#limits)) };
  }

  valuesOf(entries: readonly Entry[]): Uint8Array[] {
    const missing = new MissingNames();
    const values = entries.map((entry) => missing.try(() => this.valueOf(entry)) ?? noBytes);
    missing.check();
    return values;
  }

  /** Number of entries whose keys are less than `key`. */
  rankOf(key: Uint8Array): number {
    let page = this.root;
    let rank = 0;
    while (page.kind === 'inner') {
      const index = indexOfKey(page.branches, key);
      for (const { entries } of page.branches.slice(0, index)) rank += entries;
      page = this.#below(branchAt(page.branches, index));
    }
    return rank + lowerBound(page.entries, key);
  }

  at(position: number): Entry | undefined {
    return this.slice(position, position + 1)[0];
  }

  /**
   * The entries from `start` to `end` (exclusive). `ahead` requests read-ahead: if pages are missing, the error also lists the pages that
   * follow the range.
   */
  slice(start: number, end: number, ahead?: 'ahead'): Entry[] {
    const entries: Entry[] = [];
    const missing = new MissingNames();
    this.#collect(this.root, { start, end }, entries, missing);
    if (ahead !== undefined && missing.isAny)
      this.#collect(this.root, { start: end, end: Infinity }, [], missing);
    missing.check();
    return entries;
  }

  #collect(page: TreePage, { start, end }: PositionRange, entries: Entry[], missing: MissingNames): void {
    if (page.kind === 'leaf') {
      const all = page instanceof StoredLeaf && end - start > scanEntriesMin ? page.decode() : page.entries;
      for (const entry of all.slice(Math.max(0, start), Math.max(0, end))) entries.push(entry);
      return;
    }
    let before = 0;
    for (const branch of page.branches) {
      if (before >= end || missing.isFull) return;
      const part = { start: start - before, end: end - before };
      before += branch.entries;
      if (before <= start) continue;
      const below = missing.try(() => this.#below(branch));
      if (below === undefined) continue;
      // A wrong count could make an iteration by position loop forever.
      if (countOf(below) !== branch.entries) throw miscounted();
      this.#collect(below, part, entries, missing);
    }
  }

  /** Up to `limit` entries that have expired by `nowMs`, in order. */
  expired(nowMs: number, limit: number): Entry[] {
    const found: Entry[] = [];
    const look = (page: TreePage): void => {
      for (const item of page.kind === 'leaf' ? page.entries : page.branches) {
        if (found.length >= limit) return;
        if (item.expiresAtMs === 0 || item.expiresAtMs > nowMs) continue;
        if ('below' in item) look(this.#below(item));
        else found.push(item);
      }
    };
    look(this.root);
    return found;
  }

  /** Inserts an entry, or replaces the entry with the same key. */
  put(entry: Entry): PageTree {
    return this.edit([{ key: entry.key, entry }]);
  }

  /** Removes the entry with this key, if it exists. */
  remove(key: Uint8Array): PageTree {
    return this.edit([{ key }]);
  }

  /** Applies a batch of edits with distinct keys, rewriting each affected page only once. */
  edit(edits: readonly KeyEdit[]): PageTree {
    const removed = edits.filter(({ entry }) => entry === undefined);
    const held = this.findEach(removed.map(({ key }) => key));
    const absent = new Set(removed.filter((_, index) => held[index] === undefined));
    const left = edits.filter((edit) => !absent.has(edit));
    if (left.length === 0) return this;
    left.sort((one, other) => compareBytes(one.key, other.key));
    const { pages, growsAt } = this.#edited(this.root, left, { isFirst: true, isLast: true });
    return this.#withRoots(pages, growsAt);
  }

  /** Inserts entries at a position, in a tree that is ordered by position. */
  insertAt(position: number, added: readonly Entry[]): PageTree {
    const { pages, growsAt } = this.#inserted(this.root, position, added, { isFirst: true, isLast: true });
    return this.#withRoots(pages, growsAt);
  }

  /** Removes the entries from `start` to `end` (exclusive). Pages entirely inside the range need not be in memory. */
  removeRange(start: number, end: number): PageTree {
    if (end <= start) return this;
    return this.#withRoots(this.#without(this.root, { start, end }), 'within');
  }

  /**
   * Prepares this tree to be stored as the value of a database key. `home` is that key's current tree, or undefined for a new key. If this
   * tree's pages are stored under a different database key, all of them are copied.
   */
  within(home: PageTree | undefined): PageTree {
    const source = home === undefined ? noPages : home.#source;
    const isSameTree = source.name !== undefined && this.#source.name === source.name;
    if (this.#source === noPages || this.#source === source || isSameTree) return this;
    const missing = new MissingNames();
    const root = this.#copied(this.root, missing);
    missing.check();
    return new PageTree(root, source, this.#limits);
  }

  #copied(page: TreePage, missing: MissingNames): TreePage {
    if (page.kind === 'inner') {
      const branches = page.branches.map((branch) => {
        const { key, entries, pages, expiresAtMs, endsAtMs } = branch;
        const below = missing.try(() => this.#below(branch));
        const copy = below === undefined ? emptyLeaf : this.#copied(below, missing);
        return { key, below: copy, entries, pages, expiresAtMs, endsAtMs };
      });
      return { kind: 'inner', branches };
    }
    const entries = page.entries.map((entry): Entry => {
      const { key, expiresAtMs } = entry;
      const content = missing.try(() => this.contentOf(entry)) ?? noBytes;
      if (content instanceof Uint8Array) return { key, value: content, expiresAtMs };
      const roots = content.trees.map(({ root }) => this.#copied(root, missing));
      return { key, value: { kind: 'trees', head: content.head, roots }, expiresAtMs };
    });
    return { kind: 'leaf', entries };
  }

  /** Assigns names to all new pages, bottom up, adds them to `pages`, and returns the encoded root. */
  write(pages: NewPages): Uint8Array {
    return encodePage(this.#namedRoot(this.root, pages));
  }

  #namedRoot(root: TreePage, pages: NewPages): TreePage {
    return this.#named(root, pages, inlineMaxOfRoot(root, this.#limits));
  }

  #namedValue(value: Entry['value'], pages: NewPages): Entry['value'] {
    if (value instanceof Uint8Array)
      return { name: pages.add(encodePage({ kind: 'value', value })), length: value.length, pages: 1 };
    if (isLong(value)) return value;
    const below = value.roots.reduce((sum, root) => sum + pagesBelow(root, this.#limits), 0);
    const roots = value.roots.map((root) => this.#namedRoot(root, pages));
    return { name: pages.add(encodePage({ ...value, roots })), length: 0, pages: 1 + below };
  }

  #named(page: TreePage, pages: NewPages, inlineMax = this.#limits.inlineBytesMax): TreePage {
    if (page.kind === 'leaf') {
      const entries = page.entries.map((entry) => {
        if (!needsPage(entry, inlineMax)) return entry;
        const { key, value, expiresAtMs } = entry;
        return { key, value: this.#namedValue(value, pages), expiresAtMs };
      });
      return { kind: 'leaf', entries };
    }
    const branches = page.branches.map((branch) => {
      const below = newPageBelow(branch);
      return below === undefined
        ? branch
        : { ...branch, below: pages.add(encodePage(this.#named(below, pages))) };
    });
    return { kind: 'inner', branches };
  }

  /** Applies edits, sorted by key, to the subtree of a page. */
  #edited(page: TreePage, edits: readonly KeyEdit[], { isFirst, isLast }: Edges): EditedPages {
    if (page.kind === 'leaf') {
      const { entries } = page;
      const [start, end] = [edits[0], edits.at(-1)].map((edit) => lowerBound(entries, edit?.key ?? noBytes));
      const growsAt = isLast && start === entries.length ? 'end' : isFirst && end === 0 ? 'start' : 'within';
      const left = { kind: 'leaf', entries: mergedWith(entries, edits) } as const;
      return { pages: cutPage(left, this.#limits, growsAt), growsAt };
    }
    const { branches } = page;
    const missing = new MissingNames();
    const edited: Branch[] = [];
    const shrunk: number[] = [];
    let growsAt: GrowsAt = 'within';
    let copied = 0;
    for (let from = 0; from < edits.length;) {
      const index = indexOfKey(branches, edits[from]?.key ?? noBytes);
      const branch = branchAt(branches, index);
      const end = endBefore(edits, from, branches[index + 1]?.key);
      const part = end - from === edits.length ? edits : edits.slice(from, end);
      const edges = { isFirst: isFirst && index === 0, isLast: isLast && index === branches.length - 1 };
      const below = missing.try(() => this.#edited(this.#below(branch), part, edges));
      from = end;
      for (; copied < index; copied++) edited.push(branchAt(branches, copied));
      copied++;
      if (below === undefined) continue;
      if (part === edits) growsAt = below.growsAt;
      if (below.pages.length === 1) shrunk.push(edited.length);
      edited.push(...branchesOf(below.pages, branch.key, this.#limits));
    }
    for (; copied < branches.length; copied++) edited.push(branchAt(branches, copied));
    for (const index of shrunk.reverse()) missing.try(() => this.#join(edited, index));
    missing.check();
    return { pages: cutPage({ kind: 'inner', branches: edited }, this.#limits, growsAt), growsAt };
  }

  #inserted(
    page: TreePage,
    position: number,
    added: readonly Entry[],
    { isFirst, isLast }: Edges,
  ): EditedPages {
    if (page.kind === 'leaf') {
      const { entries } = page;
      const growsAt =
        isLast && position >= entries.length ? 'end' : isFirst && position === 0 ? 'start' : 'within';
      const left = [...entries.slice(0, position), ...added, ...entries.slice(position)];
      return { pages: cutPage({ kind: 'leaf', entries: left }, this.#limits, growsAt), growsAt };
    }
    const { branches } = page;
    const { index, rest } = stepTo(branches, position);
    const branch = branchAt(branches, index);
    const edges = { isFirst: isFirst && index === 0, isLast: isLast && index === branches.length - 1 };
    const { pages, growsAt } = this.#inserted(this.#below(branch), rest, added, edges);
    const edited = branches.toSpliced(index, 1, ...branchesOf(pages, branch.key, this.#limits));
    if (pages.length === 1) this.#join(edited, index);
    return { pages: cutPage({ kind: 'inner', branches: edited }, this.#limits, growsAt), growsAt };
  }

  #without(page: TreePage, { start, end }: PositionRange): readonly TreePage[] {
    if (page.kind === 'leaf') {
      const from = Math.max(0, start);
      return cutPage(
        { kind: 'leaf', entries: page.entries.toSpliced(from, end - from) },
        this.#limits,
        'within',
      );
    }
    const left: Branch[] = [];
    const cutAt: number[] = [];
    let before = 0;
    for (const branch of page.branches) {
      const part = { start: start - before, end: end - before };
      before += branch.entries;
      if (part.end <= 0 || part.start >= branch.entries) left.push(branch);
      else if (part.start > 0 || part.end < branch.entries) {
        cutAt.push(left.length);
        left.push(...branchesOf(this.#without(this.#below(branch), part), branch.key, this.#limits));
      }
    }
    for (const index of cutAt.reverse()) this.#join(left, index);
    return cutPage({ kind: 'inner', branches: left }, this.#limits, 'within');
  }

  #join(branches: Branch[], index: number): void {
    joinShort(branches, index, { limits: this.#limits, load: (branch) => this.#below(branch) });
  }

  /** Builds a new tree from the sibling pages that replace the root, adding or removing levels as needed. */
  #withRoots(level: readonly TreePage[], growsAt: GrowsAt): PageTree {
    if (this.root.kind === 'leaf') {
      const entries = level.flatMap((page) => (page.kind === 'leaf' ? page.entries : []));
      const whole: TreePage = { kind: 'leaf', entries };
      if (inlineMaxOfRoot(whole, this.#limits) === Infinity)
        return new PageTree(whole, this.#source, this.#limits);
    }
    let pages = level;
    while (pages.length > 1) {
      const branches = branchesOf(pages, noBytes, this.#limits);
      pages = cutPage({ kind: 'inner', branches }, this.#limits, growsAt);
    }
    let root = pages[0] ?? emptyLeaf;
    while (root.kind === 'inner' && root.branches.length === 1)
      root = this.#below(branchAt(root.branches, 0));
    return new PageTree(root, this.#source, this.#limits);
  }

  #below({ below }: Branch): TreePage {
    if (!isNamed(below)) return below;
    const page = this.#source.page(below);
    if (page === undefined) throw new MissingPages([below]);
    if (!isTreePage(page)) throw misplaced();
    return page;
  }
}

/** A range of positions from `start` to `end` (exclusive), relative to the first entry in a page's subtree. */
interface PositionRange {
  readonly start: number;
  readonly end: number;
}

/** Collects the names of missing pages, so that they can be fetched in one batch. */
class MissingNames {
  /** Undefined until a page is missing, which is rare. */
  #names: PageMap<PageName> | undefined;

  get isAny(): boolean {
    return this.#names !== undefined;
  }

  get isFull(): boolean {
    return (this.#names?.size ?? 0) >= missingMax;
  }

  try<Result>(read: () => Result): Result | undefined {
    if (this.isFull) return undefined;
    try {
      return read();
    } catch (error) {
      if (!(error instanceof MissingPages)) throw error;
      for (const name of error.names) (this.#names ??= new PageMap()).set(name, name);
      return undefined;
    }
  }

  check(): void {
    if (this.#names !== undefined) throw new MissingPages(this.#names.values());
  }
}

function misplaced(): StoreError {
  return new StoreError('RECORD_INVALID', 'invalid B+tree: a page has an unexpected type');
}

function miscounted(): StoreError {
  return new StoreError('RECORD_INVALID', 'invalid B+tree: a page has an unexpected number of entries');
}

function countOf(page: TreePage): number {
  if (page.kind === 'leaf') return page instanceof StoredLeaf ? page.count : page.entries.length;
  let entries = 0;
  for (const branch of page.branches) entries += branch.entries;
  return entries;
}

/** Merges edits, sorted by key, into the entries of a leaf. */
function mergedWith(entries: readonly Entry[], edits: readonly KeyEdit[]): readonly Entry[] {
  const merged: Entry[] = [];
  let copied = 0;
  for (const { key, entry } of edits) {
    const at = lowerBound(entries, key);
    merged.push(...entries.slice(copied, at));
    const held = entries[at];
    copied = held !== undefined && compareKey(held, key) === 0 ? at + 1 : at;
    if (entry !== undefined) merged.push(entry);
  }
  merged.push(...entries.slice(copied));
  return merged;
}

/** The index of the first item after `from` whose key is at least `key`. */
function endBefore(
  items: readonly Pick<KeyEdit, 'key'>[],
  from: number,
  key: Uint8Array | undefined,
): number {
  if (key === undefined) return items.length;
  let end = from + 1;
  for (let item = items[end]; item !== undefined && compareBytes(item.key, key) < 0; item = items[end]) end++;
  return end;
}

function entryIn(leaf: Leaf, key: Uint8Array): Entry | undefined {
  if (leaf instanceof StoredLeaf) return leaf.find(key);
  const { entries } = leaf;
  const entry = entries[lowerBound(entries, key)];
  return entry !== undefined && compareKey(entry, key) === 0 ? entry : undefined;
}

/** The branch that contains a position, and the position relative to that branch. */
function stepTo(
  branches: readonly Branch[],
  position: number,
): { readonly index: number; readonly rest: number } {
  let rest = position;
  let index = 0;
  for (; index < branches.length - 1; index++) {
    const { entries } = branchAt(branches, index);
    if (rest <= entries) break;
    rest -= entries;
  }
  return { index, rest };
}

function branchAt(branches: readonly Branch[], index: number): Branch {
  const branch = branches[index];
  if (branch === undefined) throw misplaced();
  return branch;
}

/** The index of the last branch whose key is at most `key`; 0 if there is none. */
function indexOfKey(branches: readonly Branch[], key: Uint8Array): number {
  let low = 1;
  let high = branches.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareKey(branchAt(branches, middle), key) <= 0) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** The index of the first entry whose key is at least `key`. */
function lowerBound(entries: readonly Entry[], key: Uint8Array): number {
  let low = 0;
  let high = entries.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const entry = entries[middle];
    if (entry !== undefined && compareKey(entry, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
