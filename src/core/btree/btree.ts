/**
 * A counted, copy-on-write B+tree. Entries are ordered by key, or by position alone.
 *
 * An edit returns a new tree that shares all untouched pages, so earlier trees stay valid. New pages receive their names (ids) when the
 * tree is stored (`write`). Each branch stores the number of entries in its subtree, which allows lookups by position and
 * rank queries.
 *
 * Simplification: a small page is merged with one neighbour; entries are not otherwise rebalanced between pages.
 */

import { appendAll } from '../append.ts';
import { compareBytes } from '../bytes/bytes.ts';
import { StoreError } from '../errors.ts';
import {
  createBranches,
  splitPage,
  latestExpiry,
  rootInlineBytesMax,
  mergeIfUnderfull,
  earliestExpiry,
  countDescendants,
  type GrowthPoint,
  type PageLimits,
} from './page-split.ts';
import {
  compareKey,
  encodePage,
  isOverflow,
  isPageId,
  isTreePage,
  needsOverflowPage,
  childIfUnstored,
  StoredLeaf,
  type Branch,
  type Entry,
  type Leaf,
  type Page,
  type TreePage,
  type NestedTreesPage,
} from './page.ts';
import { MissingPageIds, MissingPagesError, type ReadAheadSource } from './missing-pages.ts';
import type { NewPages, PageId } from './page-id.ts';

/** Looks up pages that are in memory. */
export interface PageSource extends ReadAheadSource {
  /** The name of the stored tree to which the pages belong. */
  readonly name?: string;
  /** Returns a page, or undefined if it is not in memory and must be fetched first. `bytes` is the page's size, if it is known. */
  getPage(id: PageId, bytes?: number): Page | undefined;
}

/** The page source for a tree that has never been stored. */
export const noPages: PageSource = { getPage: () => undefined };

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

/** Up to `limit` keys from `start` to `end` (exclusive). A reverse range begins with its greatest key. */
export interface KeyRange {
  readonly start: Uint8Array | undefined;
  readonly end: Uint8Array | undefined;
  readonly isReverse: boolean;
  readonly limit: number;
}

/** The trees nested in an entry, and the opaque header stored with them. */
export interface NestedTrees {
  readonly head: Uint8Array;
  readonly trees: readonly BTree[];
}

/** The pages that replace an edited page. */
interface EditedPages {
  readonly pages: readonly TreePage[];
  readonly growthPoint: GrowthPoint;
}

/** Whether a page is the leftmost or the rightmost at its depth in the tree. */
interface Edges {
  readonly isFirst: boolean;
  readonly isLast: boolean;
}

export class BTree {
  readonly root: TreePage;
  readonly #source: PageSource;
  readonly #limits: PageLimits;

  constructor(root: TreePage, source: PageSource, limits: PageLimits = pageLimits) {
    this.root = root;
    this.#source = source;
    this.#limits = limits;
  }

  /** Builds a tree from entries that are sorted by key. */
  static of(entries: readonly Entry[], source: PageSource, limits: PageLimits = pageLimits): BTree {
    const pages = splitPage({ kind: 'leaf', entries }, limits, 'end');
    return new BTree(emptyLeaf, source, limits).#withTopLevel(pages, 'end');
  }

  /** Where the tree looks up the pages that it does not hold in memory. */
  get source(): PageSource {
    return this.#source;
  }

  /** Number of entries. */
  get length(): number {
    return countEntries(this.root);
  }

  /** Number of pages below the root. */
  get pages(): number {
    return countDescendants(this.root, this.#limits);
  }

  /** The earliest expiry time of any entry; 0 if no entry expires. */
  get expiresAtMs(): number {
    return earliestExpiry(this.root);
  }

  /** The latest expiry time of any entry; 0 if some entry never expires, or if the tree is empty. */
  get lastExpiresAtMs(): number {
    return latestExpiry(this.root);
  }

  find(key: Uint8Array): Entry | undefined {
    let page = this.root;
    while (page.kind === 'inner')
      page = this.#loadChild(branchAt(page.branches, branchIndexFor(page.branches, key)));
    return findEntry(page, key);
  }

  /**
   * Looks up several keys, reading each page only once. If pages are missing, the `MissingPagesError` lists the next page that each lookup
   * needs.
   */
  findMany(keys: readonly Uint8Array[]): (Entry | undefined)[] {
    if (keys.length <= 1) return keys.map((key) => this.find(key));
    const sorted = keys.map((key, index) => ({ key, index }));
    sorted.sort((first, second) => compareBytes(first.key, second.key));
    const found = new Array<Entry | undefined>(keys.length).fill(undefined);
    const missing = new MissingPageIds();
    const visit = (page: TreePage, start: number, end: number): void => {
      for (let from = start; from < end;) {
        const { key, index } = sorted[from] ?? { key: noBytes, index: 0 };
        if (page.kind === 'leaf') {
          found[index] = findEntry(page, key);
          from++;
          continue;
        }
        const branchIndex = branchIndexFor(page.branches, key);
        const runEnd = Math.min(end, findRunEnd(sorted, from, page.branches[branchIndex + 1]?.key));
        const child = missing.try(() => this.#loadChild(branchAt(page.branches, branchIndex)));
        if (child !== undefined) visit(child, from, runEnd);
        from = runEnd;
      }
    };
    visit(this.root, 0, sorted.length);
    missing.throwIfAny();
    return found;
  }

  /** Returns an entry's value, whether it is inline or on its own page. */
  valueOf(entry: Entry): Uint8Array {
    const content = this.readContent(entry);
    if (content instanceof Uint8Array) return content;
    throw unexpectedTypeError();
  }

  /** Returns an entry's value or its nested trees. */
  readContent({ value }: Entry): Uint8Array | NestedTrees {
    if (value instanceof Uint8Array) return value;
    if (!isOverflow(value)) return this.#openNestedTrees(value);
    const page = this.#source.getPage(value.name, value.length);
    if (page === undefined) throw new MissingPagesError([value.name], value.length, this.#source);
    if (page.kind === 'value') return page.value;
    if (page.kind === 'trees') return this.#openNestedTrees(page);
    throw unexpectedTypeError();
  }

  #openNestedTrees({ head: header, roots }: NestedTreesPage): NestedTrees {
    return { head: header, trees: roots.map((root) => new BTree(root, this.#source, this.#limits)) };
  }

  readValues(entries: readonly Entry[]): Uint8Array[] {
    const missing = new MissingPageIds();
    const values = entries.map((entry) => missing.try(() => this.valueOf(entry)) ?? noBytes);
    missing.throwIfAny();
    return values;
  }

  /** Number of entries whose keys are less than `key`. */
  rank(key: Uint8Array): number {
    let page = this.root;
    let rank = 0;
    while (page.kind === 'inner') {
      const index = branchIndexFor(page.branches, key);
      for (const { entries: entryCount } of page.branches.slice(0, index)) rank += entryCount;
      page = this.#loadChild(branchAt(page.branches, index));
    }
    return rank + lowerBound(page.entries, key);
  }

  at(position: number): Entry | undefined {
    return this.slice(position, position + 1)[0];
  }

  /**
   * The entries from `start` to `end` (exclusive). `readAhead` requests read-ahead: if pages are missing, the error also lists the pages that
   * follow the range.
   */
  slice(start: number, end: number, readAhead?: 'ahead'): Entry[] {
    const entries: Entry[] = [];
    const missing = new MissingPageIds();
    this.#collect(this.root, { start, end }, entries, missing);
    if (readAhead !== undefined && missing.hasMissing)
      this.#collect(this.root, { start: end, end: Infinity }, [], missing);
    missing.throwIfAny();
    return entries;
  }

  #collect(page: TreePage, { start, end }: PositionRange, entries: Entry[], missing: MissingPageIds): void {
    if (page.kind === 'leaf') {
      const leafEntries =
        page instanceof StoredLeaf && end - start > scanEntriesMin ? page.decode() : page.entries;
      for (const entry of leafEntries.slice(Math.max(0, start), Math.max(0, end))) entries.push(entry);
      return;
    }
    let entriesBefore = 0;
    for (const branch of page.branches) {
      if (entriesBefore >= end || missing.isFull) return;
      const childRange = { start: start - entriesBefore, end: end - entriesBefore };
      entriesBefore += branch.entries;
      if (entriesBefore <= start) continue;
      const child = missing.try(() => this.#loadChild(branch));
      if (child === undefined) continue;
      // A wrong count could make an iteration by position loop forever.
      if (countEntries(child) !== branch.entries) throw wrongCountError();
      this.#collect(child, childRange, entries, missing);
    }
  }

  /** The entries of a range that have not expired by `nowMs`. Subtrees in which all entries have expired are not read. */
  findRange({ start = noBytes, end, isReverse, limit }: KeyRange, nowMs: number): Entry[] {
    const found: Entry[] = [];
    const missing = new MissingPageIds();
    /** The entries below missing pages count toward the limit, so that no more pages are requested than the range can need. */
    let missingCount = 0;
    const visit = (page: TreePage): void => {
      const items: (Entry | Branch)[] =
        page.kind === 'leaf'
          ? page.entries.slice(lowerBound(page.entries, start), end && lowerBound(page.entries, end))
          : page.branches.slice(
              branchIndexFor(page.branches, start),
              end && branchIndexFor(page.branches, end) + 1,
            );
      for (const item of isReverse ? items.reverse() : items) {
        if (found.length + missingCount >= limit) return;
        const expiresAtMs = 'below' in item ? item.lastExpiresAtMs : item.expiresAtMs;
        if (expiresAtMs !== 0 && expiresAtMs <= nowMs) continue;
        if ('below' in item) {
          const child = missing.try(() => this.#loadChild(item));
          if (child === undefined) missingCount += item.entries;
          else visit(child);
        } else found.push(item);
      }
    };
    visit(this.root);
    missing.throwIfAny();
    return found;
  }

  /** Up to `limit` entries that have expired by `nowMs`, in order. */
  findExpired(nowMs: number, limit: number): Entry[] {
    const found: Entry[] = [];
    const visit = (page: TreePage): void => {
      for (const item of page.kind === 'leaf' ? page.entries : page.branches) {
        if (found.length >= limit) return;
        if (item.expiresAtMs === 0 || item.expiresAtMs > nowMs) continue;
        if ('below' in item) visit(this.#loadChild(item));
        else found.push(item);
      }
    };
    visit(this.root);
    return found;
  }

  /** Number of entries in a range that have expired by `nowMs`. Subtrees in which all or no entries have expired are not read. */
  countExpired({ start, end }: PositionRange, nowMs: number): number {
    const missing = new MissingPageIds();
    const hasPassed = (expiresAtMs: number): boolean => expiresAtMs !== 0 && expiresAtMs <= nowMs;
    const countIn = (page: TreePage, position: number): number => {
      let count = 0;
      for (const item of page.kind === 'leaf' ? page.entries : page.branches) {
        const first = position;
        position += 'below' in item ? item.entries : 1;
        const countInRange = Math.min(end, position) - Math.max(start, first);
        if (countInRange <= 0 || !hasPassed(item.expiresAtMs)) continue;
        if (!('below' in item) || hasPassed(item.lastExpiresAtMs)) count += countInRange;
        else count += countIn(missing.try(() => this.#loadChild(item)) ?? emptyLeaf, first);
      }
      return count;
    };
    const count = countIn(this.root, 0);
    missing.throwIfAny();
    return count;
  }

  /** Inserts an entry, or replaces the entry with the same key. */
  put(entry: Entry): BTree {
    return this.edit([{ key: entry.key, entry }]);
  }

  /** Removes the entry with this key, if it exists. */
  remove(key: Uint8Array): BTree {
    return this.edit([{ key }]);
  }

  /** Applies a batch of edits with distinct keys, rewriting each affected page only once. */
  edit(edits: readonly KeyEdit[]): BTree {
    const removals = edits.filter(({ entry }) => entry === undefined);
    const existing = this.findMany(removals.map(({ key }) => key));
    const noOps = new Set(removals.filter((_, index) => existing[index] === undefined));
    const effectiveEdits = edits.filter((edit) => !noOps.has(edit));
    if (effectiveEdits.length === 0) return this;
    effectiveEdits.sort((first, second) => compareBytes(first.key, second.key));
    const { pages, growthPoint } = this.#applyEdits(this.root, effectiveEdits, {
      isFirst: true,
      isLast: true,
    });
    return this.#withTopLevel(pages, growthPoint);
  }

  /** Inserts entries at a position, in a tree that is ordered by position. */
  insertAt(position: number, newEntries: readonly Entry[]): BTree {
    const { pages, growthPoint } = this.#insert(this.root, position, newEntries, {
      isFirst: true,
      isLast: true,
    });
    return this.#withTopLevel(pages, growthPoint);
  }

  /** Removes the entries from `start` to `end` (exclusive). Pages entirely inside the range need not be in memory. */
  removeRange(start: number, end: number): BTree {
    if (end <= start) return this;
    return this.#withTopLevel(this.#removeRange(this.root, { start, end }), 'within');
  }

  /**
   * Prepares this tree to be stored as the value of a database key. `target` is that key's current tree, or undefined for a new key. If this
   * tree's pages are stored under a different database key, all of them are copied.
   */
  within(target: BTree | undefined): BTree {
    const source = target === undefined ? noPages : target.#source;
    const isSameTree = source.name !== undefined && this.#source.name === source.name;
    if (this.#source === noPages || this.#source === source || isSameTree) return this;
    const missing = new MissingPageIds();
    const root = this.#copyPage(this.root, missing);
    missing.throwIfAny();
    return new BTree(root, source, this.#limits);
  }

  #copyPage(page: TreePage, missing: MissingPageIds): TreePage {
    // A leaf that names no other page is valid under any key, so its bytes are stored again as they are.
    if (page instanceof StoredLeaf && !page.hasRefs) return page;
    if (page.kind === 'inner') {
      const branches = page.branches.map((branch) => {
        const { key, entries, pages: pageCount, expiresAtMs, lastExpiresAtMs } = branch;
        const child = missing.try(() => this.#loadChild(branch));
        const copy = child === undefined ? emptyLeaf : this.#copyPage(child, missing);
        return {
          key,
          below: copy,
          entries,
          pages: pageCount,
          expiresAtMs,
          lastExpiresAtMs,
        };
      });
      return { kind: 'inner', branches };
    }
    const entries = page.entries.map((entry): Entry => {
      const { key, expiresAtMs } = entry;
      const content = missing.try(() => this.readContent(entry)) ?? noBytes;
      if (content instanceof Uint8Array) return { key, value: content, expiresAtMs };
      const roots = content.trees.map(({ root }) => this.#copyPage(root, missing));
      return { key, value: { kind: 'trees', head: content.head, roots }, expiresAtMs };
    });
    return { kind: 'leaf', entries };
  }

  /** Assigns names to all new pages, bottom up, adds them to `newPages`, and returns the encoded root. */
  write(newPages: NewPages): Uint8Array {
    return encodePage(this.#writeRoot(this.root, newPages));
  }

  #writeRoot(root: TreePage, newPages: NewPages): TreePage {
    return this.#writePage(root, newPages, rootInlineBytesMax(root, this.#limits));
  }

  #writeValue(value: Entry['value'], newPages: NewPages): Entry['value'] {
    if (value instanceof Uint8Array)
      return { name: newPages.add(encodePage({ kind: 'value', value })), length: value.length, pages: 1 };
    if (isOverflow(value)) return value;
    const descendantCount = value.roots.reduce((sum, root) => sum + countDescendants(root, this.#limits), 0);
    const roots = value.roots.map((root) => this.#writeRoot(root, newPages));
    return { name: newPages.add(encodePage({ ...value, roots })), length: 0, pages: 1 + descendantCount };
  }

  #writePage(page: TreePage, newPages: NewPages, inlineMax = this.#limits.inlineBytesMax): TreePage {
    if (page.kind === 'leaf') {
      const entries = page.entries.map((entry) => {
        if (!needsOverflowPage(entry, inlineMax)) return entry;
        const { key, value, expiresAtMs } = entry;
        return { key, value: this.#writeValue(value, newPages), expiresAtMs };
      });
      return { kind: 'leaf', entries };
    }
    const branches = page.branches.map((branch) => {
      const child = childIfUnstored(branch);
      if (child === undefined) return branch;
      const bytes = child instanceof StoredLeaf ? child.bytes : encodePage(this.#writePage(child, newPages));
      return { ...branch, below: newPages.add(bytes) };
    });
    return { kind: 'inner', branches };
  }

  /** Applies edits, sorted by key, to the subtree of a page. */
  #applyEdits(page: TreePage, edits: readonly KeyEdit[], { isFirst, isLast }: Edges): EditedPages {
    if (page.kind === 'leaf') {
      const { entries } = page;
      const [start, end] = [edits[0], edits.at(-1)].map((edit) => lowerBound(entries, edit?.key ?? noBytes));
      const growthPoint =
        isLast && start === entries.length ? 'end' : isFirst && end === 0 ? 'start' : 'within';
      const leaf = { kind: 'leaf', entries: mergeEdits(entries, edits) } as const;
      return { pages: splitPage(leaf, this.#limits, growthPoint), growthPoint };
    }
    const { branches } = page;
    const missing = new MissingPageIds();
    const newBranches: Branch[] = [];
    const mergeCandidates: number[] = [];
    let growthPoint: GrowthPoint = 'within';
    let copiedCount = 0;
    for (let from = 0; from < edits.length;) {
      const index = branchIndexFor(branches, edits[from]?.key ?? noBytes);
      const branch = branchAt(branches, index);
      const end = findRunEnd(edits, from, branches[index + 1]?.key);
      const childEdits = end - from === edits.length ? edits : edits.slice(from, end);
      const edges = { isFirst: isFirst && index === 0, isLast: isLast && index === branches.length - 1 };
      const child = missing.try(() => this.#applyEdits(this.#loadChild(branch), childEdits, edges));
      from = end;
      for (; copiedCount < index; copiedCount++) newBranches.push(branchAt(branches, copiedCount));
      copiedCount++;
      if (child === undefined) continue;
      if (childEdits === edits) growthPoint = child.growthPoint;
      if (child.pages.length === 1) mergeCandidates.push(newBranches.length);
      appendAll(newBranches, createBranches(child.pages, branch.key, this.#limits));
    }
    for (; copiedCount < branches.length; copiedCount++) newBranches.push(branchAt(branches, copiedCount));
    for (const index of mergeCandidates.reverse())
      missing.try(() => this.#mergeIfUnderfull(newBranches, index));
    missing.throwIfAny();
    return {
      pages: splitPage({ kind: 'inner', branches: newBranches }, this.#limits, growthPoint),
      growthPoint,
    };
  }

  #insert(
    page: TreePage,
    position: number,
    newEntries: readonly Entry[],
    { isFirst, isLast }: Edges,
  ): EditedPages {
    if (page.kind === 'leaf') {
      const { entries } = page;
      const growthPoint =
        isLast && position >= entries.length ? 'end' : isFirst && position === 0 ? 'start' : 'within';
      const combined = [...entries.slice(0, position), ...newEntries, ...entries.slice(position)];
      return {
        pages: splitPage({ kind: 'leaf', entries: combined }, this.#limits, growthPoint),
        growthPoint,
      };
    }
    const { branches } = page;
    const { index, offset } = findChildAt(branches, position);
    const branch = branchAt(branches, index);
    const edges = { isFirst: isFirst && index === 0, isLast: isLast && index === branches.length - 1 };
    const { pages, growthPoint } = this.#insert(this.#loadChild(branch), offset, newEntries, edges);
    const newBranches = branches
      .slice(0, index)
      .concat(createBranches(pages, branch.key, this.#limits), branches.slice(index + 1));
    if (pages.length === 1) this.#mergeIfUnderfull(newBranches, index);
    return {
      pages: splitPage({ kind: 'inner', branches: newBranches }, this.#limits, growthPoint),
      growthPoint,
    };
  }

  #removeRange(page: TreePage, { start, end }: PositionRange): readonly TreePage[] {
    if (page.kind === 'leaf') {
      const from = Math.max(0, start);
      return splitPage(
        { kind: 'leaf', entries: page.entries.toSpliced(from, end - from) },
        this.#limits,
        'within',
      );
    }
    const remaining: Branch[] = [];
    const mergeCandidates: number[] = [];
    let entriesBefore = 0;
    for (const branch of page.branches) {
      const childRange = { start: start - entriesBefore, end: end - entriesBefore };
      entriesBefore += branch.entries;
      if (childRange.end <= 0 || childRange.start >= branch.entries) remaining.push(branch);
      else if (childRange.start > 0 || childRange.end < branch.entries) {
        mergeCandidates.push(remaining.length);
        remaining.push(
          ...createBranches(this.#removeRange(this.#loadChild(branch), childRange), branch.key, this.#limits),
        );
      }
    }
    for (const index of mergeCandidates.reverse()) this.#mergeIfUnderfull(remaining, index);
    return splitPage({ kind: 'inner', branches: remaining }, this.#limits, 'within');
  }

  #mergeIfUnderfull(branches: Branch[], index: number): void {
    mergeIfUnderfull(branches, index, { limits: this.#limits, load: (branch) => this.#loadChild(branch) });
  }

  /** Builds a new tree from the sibling pages that replace the root, adding or removing levels as needed. */
  #withTopLevel(level: readonly TreePage[], growthPoint: GrowthPoint): BTree {
    if (this.root.kind === 'leaf') {
      const entries = level.flatMap((page) => (page.kind === 'leaf' ? page.entries : []));
      const leaf: TreePage = { kind: 'leaf', entries };
      if (rootInlineBytesMax(leaf, this.#limits) === Infinity)
        return new BTree(leaf, this.#source, this.#limits);
    }
    let pages = level;
    while (pages.length > 1) {
      const branches = createBranches(pages, noBytes, this.#limits);
      pages = splitPage({ kind: 'inner', branches }, this.#limits, growthPoint);
    }
    let root = pages[0] ?? emptyLeaf;
    while (root.kind === 'inner' && root.branches.length === 1)
      root = this.#loadChild(branchAt(root.branches, 0));
    return new BTree(root, this.#source, this.#limits);
  }

  #loadChild({ below: child }: Branch): TreePage {
    if (!isPageId(child)) return child;
    const page = this.#source.getPage(child);
    if (page === undefined) throw new MissingPagesError([child], 0, this.#source);
    if (!isTreePage(page)) throw unexpectedTypeError();
    return page;
  }
}

/** A range of positions from `start` to `end` (exclusive), relative to the first entry in a page's subtree. */
/** The entries from position `start` to `end` (exclusive). */
export interface PositionRange {
  readonly start: number;
  readonly end: number;
}

function unexpectedTypeError(): StoreError {
  return new StoreError('RECORD_INVALID', 'invalid B+tree: a page has an unexpected type');
}

function wrongCountError(): StoreError {
  return new StoreError('RECORD_INVALID', 'invalid B+tree: a page has an unexpected number of entries');
}

function countEntries(page: TreePage): number {
  if (page.kind === 'leaf') return page instanceof StoredLeaf ? page.count : page.entries.length;
  let count = 0;
  for (const branch of page.branches) count += branch.entries;
  return count;
}

/** Merges edits, sorted by key, into the entries of a leaf. */
function mergeEdits(entries: readonly Entry[], edits: readonly KeyEdit[]): readonly Entry[] {
  const merged: Entry[] = [];
  let copiedCount = 0;
  for (const { key, entry } of edits) {
    const index = lowerBound(entries, key);
    merged.push(...entries.slice(copiedCount, index));
    const existing = entries[index];
    copiedCount = existing !== undefined && compareKey(existing, key) === 0 ? index + 1 : index;
    if (entry !== undefined) merged.push(entry);
  }
  merged.push(...entries.slice(copiedCount));
  return merged;
}

/** The index of the first item after `from` whose key is at least `key`. */
function findRunEnd(
  items: readonly Pick<KeyEdit, 'key'>[],
  from: number,
  key: Uint8Array | undefined,
): number {
  if (key === undefined) return items.length;
  let end = from + 1;
  for (let item = items[end]; item !== undefined && compareBytes(item.key, key) < 0; item = items[end]) end++;
  return end;
}

function findEntry(leaf: Leaf, key: Uint8Array): Entry | undefined {
  if (leaf instanceof StoredLeaf) return leaf.find(key);
  const { entries } = leaf;
  const entry = entries[lowerBound(entries, key)];
  return entry !== undefined && compareKey(entry, key) === 0 ? entry : undefined;
}

/** The branch that contains a position, and the position relative to that branch. */
function findChildAt(
  branches: readonly Branch[],
  position: number,
): { readonly index: number; readonly offset: number } {
  let offset = position;
  let index = 0;
  for (; index < branches.length - 1; index++) {
    const { entries: entryCount } = branchAt(branches, index);
    if (offset <= entryCount) break;
    offset -= entryCount;
  }
  return { index, offset };
}

function branchAt(branches: readonly Branch[], index: number): Branch {
  const branch = branches[index];
  if (branch === undefined) throw unexpectedTypeError();
  return branch;
}

/** The index of the last branch whose key is at most `key`; 0 if there is none. */
function branchIndexFor(branches: readonly Branch[], key: Uint8Array): number {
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
