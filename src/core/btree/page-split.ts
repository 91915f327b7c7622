/** Splits B+tree pages that have grown too large, and merges neighbours that have become small. */

import {
  branchBytes,
  entryBytes,
  needsOverflowPage,
  childIfUnstored,
  countOverflowPages,
  type Branch,
  type Entry,
  type TreePage,
} from './page.ts';

export interface PageLimits {
  /** A page larger than this is split, unless it has only one entry, or too few children for two pages. */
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
 * A page smaller than `underfullRatio` of the size limit is merged with its neighbour, unless the merged page would exceed `mergedRatioMax` of
 * the limit.
 */
const underfullRatio = 1 / 4;
const mergedRatioMax = 3 / 4;
/** Minimum number of children of an inner page. With only one, each tree level would have as many pages as the level below. */
const branchesMin = 2;

/** Where entries are being inserted. If a tree grows at one end, a split leaves free space only in the page at that end. */
export type GrowthPoint = 'start' | 'end' | 'within';

function pageBytes(page: TreePage, { inlineBytesMax }: Pick<PageLimits, 'inlineBytesMax'>): number {
  let length = 1;
  if (page.kind === 'leaf') for (const entry of page.entries) length += entryBytes(entry, inlineBytesMax);
  else for (const branch of page.branches) length += branchBytes(branch);
  return length;
}

/** Splits a page into pages within the size limit; returns no pages for an empty page. */
export function splitPage(page: TreePage, limits: PageLimits, growthPoint: GrowthPoint): TreePage[] {
  if (page.kind === 'leaf') {
    const { entries } = page;
    const bytesOf = (entry: Entry): number => entryBytes(entry, limits.inlineBytesMax);
    return splitItems(entries, { bytesOf, limits, growthPoint, itemsMin: 1 }).map((chunk) => ({
      kind: 'leaf',
      entries: chunk,
    }));
  }
  const { branches } = page;
  return splitItems(branches, { bytesOf: branchBytes, limits, growthPoint, itemsMin: branchesMin }).map(
    (chunk) => ({
      kind: 'inner',
      branches: chunk,
    }),
  );
}

function splitItems<Item>(
  items: readonly Item[],
  {
    bytesOf,
    limits: { pageBytesMax },
    growthPoint,
    itemsMin,
  }: {
    readonly bytesOf: (item: Item) => number;
    readonly limits: PageLimits;
    readonly growthPoint: GrowthPoint;
    readonly itemsMin: number;
  },
): (readonly Item[])[] {
  if (items.length === 0) return [];
  let totalBytes = 1;
  for (const item of items) totalBytes += bytesOf(item);
  if (totalBytes <= pageBytesMax) return [items];
  if (growthPoint === 'start') {
    const reversed = splitItems(items.toReversed(), {
      bytesOf,
      limits: { pageBytesMax, inlineBytesMax: 0 },
      growthPoint: 'end',
      itemsMin,
    });
    return reversed.map((chunk) => chunk.toReversed()).reverse();
  }
  const targetBytes =
    growthPoint === 'end' ? pageBytesMax : totalBytes / Math.ceil(totalBytes / pageBytesMax);
  const chunks: Item[][] = [];
  let chunk: Item[] = [];
  let chunkBytes = 1;
  let remainingCount = items.length;
  for (const item of items) {
    const itemBytes = bytesOf(item);
    const isFull =
      chunkBytes + itemBytes > pageBytesMax ||
      (growthPoint === 'within' && chunkBytes + itemBytes / 2 > targetBytes);
    if (isFull && chunk.length >= itemsMin && remainingCount >= itemsMin) {
      chunks.push(chunk);
      chunk = [];
      chunkBytes = 1;
    }
    chunk.push(item);
    chunkBytes += itemBytes;
    remainingCount--;
  }
  chunks.push(chunk);
  return chunks;
}

/** Creates the branches for these pages. `key` is the separator key of the first page. */
export function createBranches(pages: readonly TreePage[], key: Uint8Array, limits: PageLimits): Branch[] {
  return pages.map((page, index) => {
    const previous = pages[index - 1];
    return createBranch(page, previous === undefined ? key : separatorKey(previous, page), limits);
  });
}

/** The maximum size of an inline value in the root page. There is no limit if the whole root fits in `rootBytesMax`. */
export function rootInlineBytesMax(root: TreePage, { inlineBytesMax, rootBytesMax }: PageLimits): number {
  if (root.kind !== 'leaf' || rootBytesMax === undefined) return inlineBytesMax;
  return pageBytes(root, { inlineBytesMax: Infinity }) <= rootBytesMax ? Infinity : inlineBytesMax;
}

/** Number of pages below the root. */
export function countDescendants(root: TreePage, limits: PageLimits): number {
  return createBranch(root, new Uint8Array(0), limits, rootInlineBytesMax(root, limits)).pages - 1;
}

/** Number of pages that an entry's value occupies; 0 if the value is inline. */
function countEntryPages(entry: Entry, limits: PageLimits, inlineMax: number): number {
  if (!needsOverflowPage(entry, inlineMax)) return countOverflowPages(entry);
  const { value } = entry;
  return 'roots' in value ? value.roots.reduce((sum, root) => sum + countDescendants(root, limits), 1) : 1;
}

function createBranch(
  page: TreePage,
  key: Uint8Array,
  limits: PageLimits,
  inlineMax = limits.inlineBytesMax,
): Branch {
  let entryCount = 0;
  let pageCount = 1;
  if (page.kind === 'leaf') {
    entryCount = page.entries.length;
    for (const entry of page.entries) pageCount += countEntryPages(entry, limits, inlineMax);
  } else {
    for (const branch of page.branches) {
      entryCount += branch.entries;
      pageCount += branch.pages;
    }
  }
  return {
    key,
    below: page,
    entries: entryCount,
    pages: pageCount,
    expiresAtMs: earliestExpiry(page),
    lastExpiresAtMs: latestExpiry(page),
  };
}

/** The earliest expiry time in a page's subtree; 0 if no entry expires. */
export function earliestExpiry(page: TreePage): number {
  let earliest = Infinity;
  for (const { expiresAtMs } of page.kind === 'leaf' ? page.entries : page.branches) {
    if (expiresAtMs !== 0 && expiresAtMs < earliest) earliest = expiresAtMs;
  }
  return earliest === Infinity ? 0 : earliest;
}

/** The latest expiry time in a page's subtree; 0 if some entry never expires, or if there are no entries. */
export function latestExpiry(page: TreePage): number {
  let latest = 0;
  for (const item of page.kind === 'leaf' ? page.entries : page.branches) {
    const lastExpiresAtMs = 'lastExpiresAtMs' in item ? item.lastExpiresAtMs : item.expiresAtMs;
    if (lastExpiresAtMs === 0) return 0;
    if (lastExpiresAtMs > latest) latest = lastExpiresAtMs;
  }
  return latest;
}

/** The shortest separator key: greater than all keys in `previous`, and not greater than any key in `page`. */
function separatorKey(previous: TreePage, page: TreePage): Uint8Array {
  if (page.kind === 'inner') return page.branches[0]?.key ?? new Uint8Array(0);
  const last = previous.kind === 'leaf' ? previous.entries.at(-1)?.key : undefined;
  const first = page.entries[0]?.key ?? new Uint8Array(0);
  let commonLength = 0;
  while (commonLength < first.length && last?.[commonLength] === first[commonLength]) commonLength++;
  return first.slice(0, commonLength + 1);
}

/** Merges the child page at `index` with a neighbour if it has become too small. `load` returns the page that a branch points to. */
export function mergeIfUnderfull(
  branches: Branch[],
  index: number,
  { limits, load }: { readonly limits: PageLimits; readonly load: (branch: Branch) => TreePage },
): void {
  const branch = branches[index];
  const page = branch && childIfUnstored(branch);
  if (page === undefined || branches.length < 2) return;
  // With long separators, even a page with one child is large. Left alone, such pages would keep a shrinking tree at its height.
  const lacksBranches = page.kind === 'inner' && page.branches.length < branchesMin;
  if (!lacksBranches && pageBytes(page, limits) > limits.pageBytesMax * underfullRatio) return;
  const leftIndex = index > 0 ? index - 1 : index;
  const [left, right] = branches.slice(leftIndex, leftIndex + 2);
  if (left === undefined || right === undefined) return;
  const merged = mergePages(load(left), load(right), right.key);
  if (!lacksBranches && pageBytes(merged, limits) > limits.pageBytesMax * mergedRatioMax) return;
  branches.splice(leftIndex, 2, ...createBranches(splitPage(merged, limits, 'within'), left.key, limits));
}

function mergePages(left: TreePage, right: TreePage, rightKey: Uint8Array): TreePage {
  if (left.kind === 'leaf' && right.kind === 'leaf') {
    return { kind: 'leaf', entries: [...left.entries, ...right.entries] };
  }
  const branches = [left, right].flatMap((page) => (page.kind === 'inner' ? page.branches : []));
  const firstRightIndex = left.kind === 'inner' ? left.branches.length : 0;
  return {
    kind: 'inner',
    branches: branches.map((branch, index) =>
      index === firstRightIndex ? withKey(branch, rightKey) : branch,
    ),
  };
}

function withKey(
  { below: child, entries: entryCount, pages: pageCount, expiresAtMs, lastExpiresAtMs }: Branch,
  key: Uint8Array,
): Branch {
  return { key, below: child, entries: entryCount, pages: pageCount, expiresAtMs, lastExpiresAtMs };
}
