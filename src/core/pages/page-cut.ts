/** Splits B+tree pages that have grown too large, and merges neighbours that have become small. */

import {
  branchBytes,
  entryBytes,
  needsPage,
  newPageBelow,
  partPages,
  type Branch,
  type Entry,
  type TreePage,
} from '../btree/page.ts';

export interface PageLimits {
  /** A page larger than this is split, unless it has only one entry. */
  readonly pageBytesMax: number;
  /** Maximum size of an inline value. A larger value gets its own page, so that editing a neighbouring entry does not rewrite it. */
  readonly inlineBytesMax: number;
  /**
   * If the whole tree fits in a root page of this size, the root is not split and all values stay inline. Without this limit, the root is
   * split like any other page.
   */
  readonly rootBytesMax?: number;
}

/**
 * A page smaller than `shortShare` of the size limit is merged with its neighbour, unless the merged page would exceed `joinedShareMax` of
 * the limit.
 */
const shortShare = 1 / 4;
const joinedShareMax = 3 / 4;
/** Minimum number of children of an inner page. With only one, each tree level would have as many pages as the level below. */
const branchesMin = 2;

/** Where entries are being inserted. If a tree grows at one end, a split leaves free space only in the page at that end. */
export type GrowsAt = 'start' | 'end' | 'within';

function pageLength(page: TreePage, { inlineBytesMax }: Pick<PageLimits, 'inlineBytesMax'>): number {
  let length = 1;
  if (page.kind === 'leaf') for (const entry of page.entries) length += entryBytes(entry, inlineBytesMax);
  else for (const branch of page.branches) length += branchBytes(branch);
  return length;
}

/** Splits a page into pages within the size limit; returns no pages for an empty page. */
export function cutPage(page: TreePage, limits: PageLimits, growsAt: GrowsAt): TreePage[] {
  if (page.kind === 'leaf') {
    const { entries } = page;
    const lengthOf = (entry: Entry): number => entryBytes(entry, limits.inlineBytesMax);
    return cut(entries, { lengthOf, limits, growsAt, itemsMin: 1 }).map((part) => ({
      kind: 'leaf',
      entries: part,
    }));
  }
  const { branches } = page;
  return cut(branches, { lengthOf: branchBytes, limits, growsAt, itemsMin: branchesMin }).map((part) => ({
    kind: 'inner',
    branches: part,
  }));
}

function cut<Item>(
  items: readonly Item[],
  {
    lengthOf,
    limits: { pageBytesMax },
    growsAt,
    itemsMin,
  }: {
    readonly lengthOf: (item: Item) => number;
    readonly limits: PageLimits;
    readonly growsAt: GrowsAt;
    readonly itemsMin: number;
  },
): (readonly Item[])[] {
  if (items.length === 0) return [];
  let total = 1;
  for (const item of items) total += lengthOf(item);
  if (total <= pageBytesMax) return [items];
  if (growsAt === 'start') {
    const reversed = cut(items.toReversed(), {
      lengthOf,
      limits: { pageBytesMax, inlineBytesMax: 0 },
      growsAt: 'end',
      itemsMin,
    });
    return reversed.map((part) => part.toReversed()).reverse();
  }
  const wanted = growsAt === 'end' ? pageBytesMax : total / Math.ceil(total / pageBytesMax);
  const parts: Item[][] = [];
  let part: Item[] = [];
  let length = 1;
  for (const item of items) {
    const added = lengthOf(item);
    const isFull = length + added > pageBytesMax || (growsAt === 'within' && length + added / 2 > wanted);
    if (isFull && part.length >= itemsMin) {
      parts.push(part);
      part = [];
      length = 1;
    }
    part.push(item);
    length += added;
  }
  parts.push(part);
  return parts;
}

/** Creates the branches (child pointers) for these pages. `key` is the separator key of the first page. */
export function branchesOf(pages: readonly TreePage[], key: Uint8Array, limits: PageLimits): Branch[] {
  return pages.map((page, index) => {
    const before = pages[index - 1];
    return branchOf(page, before === undefined ? key : keyBetween(before, page), limits);
  });
}

/** The maximum size of an inline value in the root page. There is no limit if the whole root fits in `rootBytesMax`. */
export function inlineMaxOfRoot(root: TreePage, { inlineBytesMax, rootBytesMax }: PageLimits): number {
  if (root.kind !== 'leaf' || rootBytesMax === undefined) return inlineBytesMax;
  return pageLength(root, { inlineBytesMax: Infinity }) <= rootBytesMax ? Infinity : inlineBytesMax;
}

/** Number of pages below the root. */
export function pagesBelow(root: TreePage, limits: PageLimits): number {
  return branchOf(root, new Uint8Array(0), limits, inlineMaxOfRoot(root, limits)).pages - 1;
}

/** Number of pages that an entry's value occupies; 0 if the value is inline. */
function pagesOfEntry(entry: Entry, limits: PageLimits, inlineMax: number): number {
  if (!needsPage(entry, inlineMax)) return partPages(entry);
  const { value } = entry;
  return 'roots' in value ? value.roots.reduce((sum, root) => sum + pagesBelow(root, limits), 1) : 1;
}

function branchOf(
  page: TreePage,
  key: Uint8Array,
  limits: PageLimits,
  inlineMax = limits.inlineBytesMax,
): Branch {
  let entries = 0;
  let pages = 1;
  if (page.kind === 'leaf') {
    entries = page.entries.length;
    for (const entry of page.entries) pages += pagesOfEntry(entry, limits, inlineMax);
  } else {
    for (const branch of page.branches) {
      entries += branch.entries;
      pages += branch.pages;
    }
  }
  return { key, below: page, entries, pages, expiresAtMs: leastExpiry(page), endsAtMs: greatestExpiry(page) };
}

/** The earliest expiry time in a page's subtree; 0 if no entry expires. */
export function leastExpiry(page: TreePage): number {
  let least = Infinity;
  for (const { expiresAtMs } of page.kind === 'leaf' ? page.entries : page.branches) {
    if (expiresAtMs !== 0 && expiresAtMs < least) least = expiresAtMs;
  }
  return least === Infinity ? 0 : least;
}

/** The latest expiry time in a page's subtree; 0 if some entry never expires, or if there are no entries. */
export function greatestExpiry(page: TreePage): number {
  let greatest = 0;
  for (const item of page.kind === 'leaf' ? page.entries : page.branches) {
    const endsAtMs = 'endsAtMs' in item ? item.endsAtMs : item.expiresAtMs;
    if (endsAtMs === 0) return 0;
    if (endsAtMs > greatest) greatest = endsAtMs;
  }
  return greatest;
}

/** The shortest separator key: greater than all keys in `before`, and not greater than any key in `page`. */
function keyBetween(before: TreePage, page: TreePage): Uint8Array {
  if (page.kind === 'inner') return page.branches[0]?.key ?? new Uint8Array(0);
  const last = before.kind === 'leaf' ? before.entries.at(-1)?.key : undefined;
  const first = page.entries[0]?.key ?? new Uint8Array(0);
  let shared = 0;
  while (shared < first.length && last?.[shared] === first[shared]) shared++;
  return first.slice(0, shared + 1);
}

/** Merges the child page at `index` with a neighbour if it has become too small. `load` returns the page that a branch points to. */
export function joinShort(
  branches: Branch[],
  index: number,
  { limits, load }: { readonly limits: PageLimits; readonly load: (branch: Branch) => TreePage },
): void {
  const changed = branches[index];
  const short = changed && newPageBelow(changed);
  if (short === undefined || branches.length < 2) return;
  if (pageLength(short, limits) > limits.pageBytesMax * shortShare) return;
  const at = index > 0 ? index - 1 : index;
  const [left, right] = branches.slice(at, at + 2);
  if (left === undefined || right === undefined) return;
  const joined = joinPages(load(left), load(right), right.key);
  if (pageLength(joined, limits) > limits.pageBytesMax * joinedShareMax) return;
  branches.splice(at, 2, branchOf(joined, left.key, limits));
}

function joinPages(left: TreePage, right: TreePage, rightKey: Uint8Array): TreePage {
  if (left.kind === 'leaf' && right.kind === 'leaf') {
    return { kind: 'leaf', entries: [...left.entries, ...right.entries] };
  }
  const branches = [left, right].flatMap((page) => (page.kind === 'inner' ? page.branches : []));
  const first = left.kind === 'inner' ? left.branches.length : 0;
  return {
    kind: 'inner',
    branches: branches.map((branch, at) => (at === first ? withKey(branch, rightKey) : branch)),
  };
}

function withKey({ below, entries, pages, expiresAtMs, endsAtMs }: Branch, key: Uint8Array): Branch {
  return { key, below, entries, pages, expiresAtMs, endsAtMs };
}
