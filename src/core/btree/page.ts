/**
 * B+tree pages and their encoding. Pages are immutable: an edit creates new pages (btree.ts).
 *
 *   page    0  u8  kind: 0 leaf, 1 inner, 2 large value, 3 nested trees of an entry
 *           1      entries, branches, the value, or the trees
 *   entry      key length, key, value length × 4 + flags (1: the value has its own page; 2: the entry expires),
 *              u48 expiry if flagged, then either the inline value, or the name of the value's page and its page count
 *   branch     name of the child, entries in its subtree × 4 + flags (1: some expire; 2: all expire), pages in its subtree,
 *              u48 earliest and u48 latest expiry if flagged, key length, key
 *   trees      header length, opaque header, then for each tree: root page length, root page
 *
 * A branch is an inner page's pointer to a child. Lengths and counts are varints: 7 bits per byte,
 * least significant first, with the top bit set if another byte follows. The key of a branch is the shortest byte string that is greater
 * than all keys in earlier branches, and not greater than any key in its own subtree (Bayer & Unterauer, "Prefix B-trees", 1977).
 */

import { allocateBytes } from '../bytes/byte-pool.ts';
import { compareBytes, copyShort, readUint48, writeUint48 } from '../bytes/bytes.ts';
import { StoreError } from '../errors.ts';
import type { HlcTime } from '../clock/hybrid-logical-clock.ts';
import { isPageWrittenSince, pageIdBytes, type PageId } from './page-id.ts';

export interface OverflowValue {
  readonly name: PageId;
  /** Length of the value in bytes; 0 if the value consists of nested trees. */
  readonly length: number;
  /** Number of pages that the value occupies. */
  readonly pages: number;
}

/** Trees nested in an entry, such as a large list that is one of many keys in a key group. */
export interface NestedTreesPage {
  readonly kind: 'trees';
  /** An opaque header that the caller stores with the trees. */
  readonly head: Uint8Array;
  readonly roots: readonly TreePage[];
}

export interface Entry {
  /** The sort key; empty in a tree that is ordered by position. */
  readonly key: Uint8Array;
  /**
   * The value. When the entry is stored, any nested trees move to a separate page, and this field becomes an `OverflowValue` that refers to it.
   */
  readonly value: Uint8Array | OverflowValue | NestedTreesPage;
  /** Expiry time in wall-clock milliseconds; 0 if the entry never expires. */
  readonly expiresAtMs: number;
}

export interface Branch {
  readonly key: Uint8Array;
  /** The child: the page itself if it is not stored yet, otherwise its name. */
  readonly below: TreePage | PageId;
  readonly entries: number;
  readonly pages: number;
  /** The earliest expiry time in the subtree; 0 if no entry expires. */
  readonly expiresAtMs: number;
  /** The latest expiry time in the subtree; 0 if some entry never expires. */
  readonly lastExpiresAtMs: number;
}

export interface Leaf {
  readonly kind: 'leaf';
  readonly entries: readonly Entry[];
}

interface InnerPage {
  readonly kind: 'inner';
  readonly branches: readonly Branch[];
}

interface ValuePage {
  readonly kind: 'value';
  readonly value: Uint8Array;
}

export type TreePage = Leaf | InnerPage;
export type Page = TreePage | ValuePage | NestedTreesPage;

const kinds = ['leaf', 'inner', 'value', 'trees'] as const;
const expiryBytes = 6;
const noBytes = new Uint8Array(0);

export function isInnerPage(page: Uint8Array): boolean {
  return page[0] === kinds.indexOf('inner');
}

export function isTreePage(page: Page): page is TreePage {
  return page.kind === 'leaf' || page.kind === 'inner';
}

export function isPageId(child: TreePage | PageId): child is PageId {
  return child instanceof Uint8Array;
}

/** A branch's child page if it is not stored yet; otherwise undefined. */
export function childIfUnstored(branch: Branch): TreePage | undefined {
  if (branch instanceof StoredBranch) return undefined;
  const { below: child } = branch;
  return isPageId(child) ? undefined : child;
}

export interface UnstoredContent {
  /** The size of the keys and values. Storing the pages writes at least this much. */
  bytes: number;
  /** The number of new entries, and of entries that changed leaves have kept from their stored versions. */
  newCount: number;
  keptCount: number;
}

/** Adds up the entries of `page` and of all pages below it that have not been stored yet. Nested trees are not counted. */
export function countUnstored(
  page: TreePage,
  total: UnstoredContent = { bytes: 0, newCount: 0, keptCount: 0 },
): UnstoredContent {
  if (page instanceof StoredLeaf) total.bytes += page.bytes.length;
  else if (page.kind === 'inner') {
    for (const branch of page.branches)
      if (!(branch instanceof StoredBranch || isPageId(branch.below))) countUnstored(branch.below, total);
  } else {
    for (const entry of page.entries) {
      if (entry instanceof StoredEntry) {
        total.keptCount++;
        total.bytes += entry.end - entry.start;
      } else {
        total.newCount++;
        total.bytes += entry.key.length + (entry.value instanceof Uint8Array ? entry.value.length : 0);
      }
    }
  }
  return total;
}

/** A referenced page, and the number of pages in its subtree. */
export interface PageRef {
  readonly name: PageId;
  readonly pages: number;
  /** The length of the value, if the page holds one. */
  readonly length?: number;
}

/** The pages that `page` refers to. A replica that stores `page` must also store all of them. */
export function pageRefs(page: Page): PageRef[] {
  switch (page.kind) {
    case 'leaf':
      if (page instanceof StoredLeaf && !page.hasRefs) return [];
      return page.entries.flatMap(({ value }) => (isOverflow(value) ? [value] : []));
    case 'inner':
      return page.branches.flatMap(({ below: child, pages }) =>
        isPageId(child) ? [{ name: child, pages }] : [],
      );
    case 'trees':
      return page.roots.flatMap(pageRefs);
    case 'value':
      return [];
  }
}

export function referencedIds(page: Page): PageId[] {
  return pageRefs(page).map(({ name: id }) => id);
}

/**
 * Returns the names of the pages that an encoded page refers to, without fully decoding the page. If `since` is given, includes only pages
 * written at or after that time.
 */
export function scanReferencedIds(page: Uint8Array, since?: HlcTime): PageId[] {
  const kind = kinds[page[0] ?? kinds.length];
  const ids: PageId[] = [];
  if (kind === 'value') return ids;
  const reader = new PageReader(page, 1);
  if (kind === 'trees') reader.skipPrefixed();
  while (!reader.isAtEnd) {
    if (kind === 'trees') {
      ids.push(...scanReferencedIds(reader.lengthPrefixed(), since));
      continue;
    }
    const idOffset = kind === 'leaf' ? reader.skipEntry() : reader.skipBranch();
    if (idOffset === undefined || (since !== undefined && !isPageWrittenSince(page, idOffset, since)))
      continue;
    ids.push(page.subarray(idOffset, idOffset + pageIdBytes));
  }
  return ids;
}

/** Whether a value has a stored page of its own. */
export function isOverflow(value: Entry['value']): value is OverflowValue {
  return 'name' in value;
}

/** Whether a value needs its own page. `inlineMax` is the maximum size of an inline value. */
export function needsOverflowPage(entry: Entry, inlineMax: number): boolean {
  if (entry instanceof StoredEntry) return entry.pages === undefined && entry.length > inlineMax;
  const { value } = entry;
  return value instanceof Uint8Array ? value.length > inlineMax : !isOverflow(value);
}

/** The length of an entry's value in bytes; 0 if the value consists of nested trees. */
export function valueLength(entry: Entry): number {
  if (entry instanceof StoredEntry) return entry.length;
  return 'length' in entry.value ? entry.value.length : 0;
}

/** Number of stored pages that an entry's value occupies; 0 if the value is inline. */
export function countOverflowPages(entry: Entry): number {
  if (entry instanceof StoredEntry) return entry.pages ?? 0;
  return isOverflow(entry.value) ? entry.value.pages : 0;
}

/** The encoded size of an entry. `inlineMax` is the maximum size of an inline value. */
export function entryBytes(entry: Entry, inlineMax: number): number {
  if (entry instanceof StoredEntry && (entry.pages !== undefined || entry.length <= inlineMax))
    return entry.bytes;
  const { key, value, expiresAtMs } = entry;
  const expiryLength = expiresAtMs === 0 ? 0 : expiryBytes;
  const length = 'kind' in value ? 0 : value.length;
  const isInline = value instanceof Uint8Array && length <= inlineMax;
  const payloadBytes = isInline ? length : pageIdBytes + varintBytes(isOverflow(value) ? value.pages : 1);
  return prefixedBytes(key.length) + varintBytes(length * 4) + expiryLength + payloadBytes;
}

/** Compares the key of an entry or a branch with `key`. */
export function compareKey(item: Entry | Branch, key: Uint8Array): number {
  const isEncoded = item instanceof StoredEntry || item instanceof StoredBranch;
  return isEncoded ? item.compareKey(key) : compareBytes(item.key, key);
}

export function branchBytes(branch: Branch): number {
  if (branch instanceof StoredBranch) return branch.bytes;
  const { key, entries: entryCount, pages: pageCount, expiresAtMs, lastExpiresAtMs } = branch;
  const expiryLength = (expiresAtMs === 0 ? 0 : expiryBytes) + (lastExpiresAtMs === 0 ? 0 : expiryBytes);
  return (
    pageIdBytes +
    varintBytes(entryCount * 4) +
    varintBytes(pageCount) +
    expiryLength +
    prefixedBytes(key.length)
  );
}

/** Encodes a page. Every page that it refers to must already have a name. */
export function encodePage(page: Page): Uint8Array {
  if (page.kind === 'value') {
    const bytes = new Uint8Array(1 + page.value.length);
    bytes[0] = kinds.indexOf('value');
    bytes.set(page.value, 1);
    return bytes;
  }
  if (page.kind === 'trees') {
    const parts = [page.head, ...page.roots.map(encodePage)];
    const writer = new PageWriter(parts.reduce((sum, part) => sum + prefixedBytes(part.length), 1));
    writer.varint(kinds.indexOf('trees'));
    for (const part of parts) writer.lengthPrefixed(part);
    return writer.finish();
  }
  let length = 1;
  if (page.kind === 'leaf') for (const entry of page.entries) length += entryBytes(entry, Infinity);
  else for (const branch of page.branches) length += branchBytes(branch);
  const writer = new PageWriter(length);
  writer.varint(kinds.indexOf(page.kind));
  if (page.kind === 'leaf') for (const entry of page.entries) writer.entry(entry);
  else for (const branch of page.branches) writer.branch(branch);
  return writer.finish();
}

/** Decodes a page. Throws `RECORD_INVALID` if it is malformed. */
export function decodePage(bytes: Uint8Array): Page {
  const kind = kinds[bytes[0] ?? kinds.length];
  if (kind === 'value') return { kind, value: bytes.subarray(1) };
  if (kind === 'leaf') return new StoredLeaf(bytes);
  const reader = new PageReader(bytes, 1);
  if (kind === 'trees') {
    const header = reader.lengthPrefixed();
    const roots: TreePage[] = [];
    while (!reader.isAtEnd) {
      const root = decodePage(reader.lengthPrefixed());
      if (!isTreePage(root)) throw invalidPageError(`the root of a nested tree is a "${root.kind}" page`);
      roots.push(root);
    }
    return { kind, head: header, roots };
  }
  if (kind === undefined) throw invalidPageError(`unknown page type ${bytes[0] ?? 'none'}`);
  const branches: Branch[] = [];
  while (!reader.isAtEnd) branches.push(reader.branch());
  if (branches.length === 0) throw invalidPageError('an inner page has no children');
  return { kind, branches };
}

/** A stored leaf, decoded lazily. Until `entries` is accessed, it uses little more memory than its encoded bytes. */
export class StoredLeaf implements Leaf {
  readonly kind = 'leaf';
  /** Whether the leaf refers to other pages. */
  readonly hasRefs: boolean = false;
  /** The number of entries. */
  readonly count: number = 0;
  readonly #bytes: Uint8Array;
  #entries: readonly Entry[] | undefined;

  /** Throws `RECORD_INVALID` if the page is malformed. */
  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    const reader = new PageReader(bytes, 1);
    for (; !reader.isAtEnd; this.count++) if (reader.skipEntry() !== undefined) this.hasRefs = true;
  }

  /** The encoded page. */
  get bytes(): Uint8Array {
    return this.#bytes;
  }

  get entries(): readonly Entry[] {
    return (this.#entries ??= this.decode());
  }

  /** Returns the entries without caching them. A scan reads each leaf once, and decoded leaves take several times their size in heap. */
  decode(): readonly Entry[] {
    if (this.#entries !== undefined) return this.#entries;
    const reader = new PageReader(this.#bytes, 1);
    const entries: Entry[] = [];
    while (!reader.isAtEnd) entries.push(reader.entry());
    return entries;
  }

  /** Looks up a key. The leaf must be sorted by key. */
  find(key: Uint8Array): Entry | undefined {
    const reader = new PageReader(this.#bytes, 1);
    while (!reader.isAtEnd) {
      const order = reader.comparePrefixed(key);
      if (order === 0) return reader.entry();
      if (order > 0) return undefined;
      reader.skipEntry();
    }
    return undefined;
  }
}

/**
 * An entry that is read in place from its encoded page. Creating subarrays for the key and value is the main cost of decoding, and most
 * entries are only copied to another page, so the subarrays are created on demand.
 */
class StoredEntry implements Entry {
  readonly expiresAtMs: number;
  /** Length of the value in bytes; 0 if the value consists of nested trees. */
  readonly length: number;
  /** Number of pages that the value occupies; undefined if the value is inline. */
  readonly pages: number | undefined;
  readonly page: Uint8Array;
  readonly start: number;
  readonly #valueStart: number;
  readonly end: number;

  constructor(page: Uint8Array, reader: PageReader) {
    this.page = page;
    this.start = reader.offset;
    reader.skipPrefixed();
    const header = reader.varint();
    const isInline = (header & 1) === 0;
    this.length = Math.floor(header / 4);
    this.expiresAtMs = (header & 2) === 0 ? 0 : reader.expiry();
    this.#valueStart = reader.offset;
    reader.skip(isInline ? this.length : pageIdBytes);
    this.pages = isInline ? undefined : reader.varint();
    this.end = reader.offset;
  }

  get bytes(): number {
    return this.end - this.start;
  }

  get key(): Uint8Array {
    return new PageReader(this.page, this.start).lengthPrefixed();
  }

  get value(): Uint8Array | OverflowValue {
    const { length, pages } = this;
    if (pages === undefined) return this.page.subarray(this.#valueStart, this.end);
    return { name: this.page.subarray(this.#valueStart, this.#valueStart + pageIdBytes), length, pages };
  }

  compareKey(key: Uint8Array): number {
    return new PageReader(this.page, this.start).comparePrefixed(key);
  }
}

/** A branch that is read in place from its encoded page, like `StoredEntry`. */
class StoredBranch implements Branch {
  readonly entries: number;
  readonly pages: number;
  readonly expiresAtMs: number;
  readonly lastExpiresAtMs: number;
  readonly page: Uint8Array;
  readonly start: number;
  readonly #keyStart: number;
  readonly end: number;

  constructor(page: Uint8Array, reader: PageReader) {
    this.page = page;
    this.start = reader.offset;
    reader.skip(pageIdBytes);
    const header = reader.varint();
    this.entries = Math.floor(header / 4);
    this.pages = reader.varint();
    this.expiresAtMs = (header & 1) === 0 ? 0 : reader.expiry();
    this.lastExpiresAtMs = (header & 2) === 0 ? 0 : reader.expiry();
    this.#keyStart = reader.offset;
    reader.skipPrefixed();
    this.end = reader.offset;
  }

  get bytes(): number {
    return this.end - this.start;
  }

  get below(): PageId {
    return this.page.subarray(this.start, this.start + pageIdBytes);
  }

  get key(): Uint8Array {
    return new PageReader(this.page, this.#keyStart).lengthPrefixed();
  }

  compareKey(key: Uint8Array): number {
    return new PageReader(this.page, this.#keyStart).comparePrefixed(key);
  }
}

function invalidPageError(problem: string): StoreError {
  return new StoreError('RECORD_INVALID', `invalid B+tree: ${problem}`);
}

function varintBytes(number: number): number {
  let bytes = 1;
  for (let rest = number; rest >= 0x80; rest /= 0x80) bytes++;
  return bytes;
}

function prefixedBytes(length: number): number {
  return varintBytes(length) + length;
}

class PageWriter {
  readonly #bytes: Uint8Array;
  #offset = 0;
  /**
   * A byte range of a stored page that is still to be copied. Adjacent entries or branches extend the range, so that one call copies them
   * all.
   */
  #source: Uint8Array = noBytes;
  #start = 0;
  #end = 0;

  constructor(length: number) {
    this.#bytes = allocateBytes(length);
  }

  /** Copies the pending range, and returns the encoded page. */
  finish(): Uint8Array {
    this.#deferCopy(noBytes, 0, 0);
    return this.#bytes;
  }

  varint(number: number): void {
    let rest = number;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.#bytes[this.#offset++] = (rest % 0x80) + 0x80;
    this.#bytes[this.#offset++] = rest;
  }

  entry(entry: Entry): void {
    if (entry instanceof StoredEntry) return this.#deferCopy(entry.page, entry.start, entry.end);
    this.#deferCopy(noBytes, 0, 0);
    const { key, value, expiresAtMs } = entry;
    if ('kind' in value) throw invalidPageError('cannot encode an entry before its nested trees are stored');
    this.lengthPrefixed(key);
    this.varint(value.length * 4 + (isOverflow(value) ? 1 : 0) + (expiresAtMs === 0 ? 0 : 2));
    this.#putExpiry(expiresAtMs);
    if (!isOverflow(value)) return this.#put(value);
    this.#put(value.name);
    this.varint(value.pages);
  }

  branch(branch: Branch): void {
    if (branch instanceof StoredBranch) return this.#deferCopy(branch.page, branch.start, branch.end);
    this.#deferCopy(noBytes, 0, 0);
    const { key, below: child, entries: entryCount, pages: pageCount, expiresAtMs, lastExpiresAtMs } = branch;
    if (!isPageId(child))
      throw invalidPageError('cannot encode an inner page before its children are stored');
    this.#put(child);
    this.varint(entryCount * 4 + (expiresAtMs === 0 ? 0 : 1) + (lastExpiresAtMs === 0 ? 0 : 2));
    this.varint(pageCount);
    this.#putExpiry(expiresAtMs);
    this.#putExpiry(lastExpiresAtMs);
    this.lengthPrefixed(key);
  }

  /** Extends the pending range, or copies it and starts a new range. */
  #deferCopy(source: Uint8Array, start: number, end: number): void {
    if (source !== this.#source || start !== this.#end) {
      const length = this.#end - this.#start;
      copyShort(this.#source, this.#start, length, this.#bytes, this.#offset);
      this.#offset += length;
      this.#source = source;
      this.#start = start;
    }
    this.#end = end;
  }

  #putExpiry(expiresAtMs: number): void {
    if (expiresAtMs === 0) return;
    writeUint48(this.#bytes, this.#offset, expiresAtMs);
    this.#offset += expiryBytes;
  }

  lengthPrefixed(bytes: Uint8Array): void {
    this.varint(bytes.length);
    this.#put(bytes);
  }

  #put(bytes: Uint8Array): void {
    this.#bytes.set(bytes, this.#offset);
    this.#offset += bytes.length;
  }
}

class PageReader {
  offset: number;
  readonly #bytes: Uint8Array;

  constructor(bytes: Uint8Array, offset: number) {
    this.offset = offset;
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.offset === this.#bytes.length;
  }

  entry(): Entry {
    return new StoredEntry(this.#bytes, this);
  }

  branch(): Branch {
    return new StoredBranch(this.#bytes, this);
  }

  /** Skips an entry. If the entry refers to another page, returns the offset of that page's name. */
  skipEntry(): number | undefined {
    this.skipPrefixed();
    const header = this.varint();
    if ((header & 2) !== 0) this.skip(expiryBytes);
    const { offset } = this;
    const isOverflow = (header & 1) !== 0;
    this.skip(isOverflow ? pageIdBytes : Math.floor(header / 4));
    if (!isOverflow) return undefined;
    this.varint();
    return offset;
  }

  /** Skips a branch. Returns the offset of the child page's name. */
  skipBranch(): number {
    const { offset } = this;
    this.skip(pageIdBytes);
    const header = this.varint();
    this.varint();
    if ((header & 1) !== 0) this.skip(expiryBytes);
    if ((header & 2) !== 0) this.skip(expiryBytes);
    this.skipPrefixed();
    return offset;
  }

  /** Compares the length-prefixed byte string at the current position with `other`, without advancing. */
  comparePrefixed(other: Uint8Array): number {
    const savedOffset = this.offset;
    const length = this.varint();
    const start = this.offset;
    this.offset = savedOffset;
    const commonLength = Math.min(length, other.length);
    for (let index = 0; index < commonLength; index++) {
      const difference = (this.#bytes[start + index] ?? 0) - (other[index] ?? 0);
      if (difference !== 0) return difference;
    }
    return length - other.length;
  }

  lengthPrefixed(): Uint8Array {
    const length = this.varint();
    const start = this.offset;
    this.skip(length);
    return this.#bytes.subarray(start, this.offset);
  }

  skipPrefixed(): void {
    this.skip(this.varint());
  }

  expiry(): number {
    const start = this.offset;
    this.skip(expiryBytes);
    return readUint48(this.#bytes, start);
  }

  varint(): number {
    let number = 0;
    for (let unit = 1; ; unit *= 0x80) {
      const byte = this.#bytes[this.offset++];
      if (byte === undefined || unit > 2 ** 42) throw invalidPageError('a page is truncated');
      number += (byte & 0x7f) * unit;
      if (byte < 0x80) return number;
    }
  }

  skip(length: number): void {
    this.offset += length;
    if (this.offset > this.#bytes.length) throw invalidPageError('a page is truncated');
  }
}
