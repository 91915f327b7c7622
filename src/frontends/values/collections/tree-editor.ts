/**
 * A mutable view of a B+tree that maps element names, such as hash fields, to values. It buffers a command's edits, so that each page is
 * rewritten only once.
 */

import { noPages, BTree, type KeyEdit } from '../../../core/btree/btree.ts';
import { valueLength, type Entry } from '../../../core/btree/page.ts';
import { hashBytes, encodeNameKey } from '../../../core/btree/tree-keys.ts';
import { bytesOf, textFrom, textOf, type BinaryText } from '../text-codec.ts';

/** A range of positions, from `start` (inclusive) to `end` (exclusive). */
export interface TreeRange {
  readonly start: number;
  readonly end: number;
}

/** How a name is converted to its key in the tree. */
interface Keys {
  readonly keyOf: (name: Uint8Array) => Uint8Array;
  /** The byte offset of the name within its key. */
  readonly nameStart: number;
}

const itself: Keys = { keyOf: (name) => name, nameStart: 0 };
/** Keys begin with a hash of the name. This spreads elements over the tree, and lets a scan resume at any hash. */
export const hashedNames: Keys = { keyOf: encodeNameKey, nameStart: hashBytes };

/** The maximum number of cached lookups. A single call to `prepare` may exceed it. */
const knownMax = 1_024;
/** The number of entries that an iteration reads at a time. */
const walkEntries = 1_024;
/** A batch of an iteration is cut short once its values exceed this size. */
const walkBytes = 512 * 1024;

export class EditedTree {
  #held: BTree;
  readonly #keys: Keys;
  readonly #edits = new Map<BinaryText, KeyEdit>();
  /** Whether all buffered edits are appends. */
  #onlyAppends = true;
  /** Cached lookup results by name. They do not reflect the buffered edits. */
  #known = new Map<BinaryText, KeyEdit>();

  constructor(tree = BTree.of([], noPages), keys = itself) {
    this.#held = tree;
    this.#keys = keys;
  }

  /** Applies the buffered edits and returns the resulting tree. */
  get tree(): BTree {
    if (this.#edits.size > 0) this.#replace(this.#held.edit([...this.#edits.values()]));
    return this.#held;
  }

  /** Number of entries. Appended entries are counted without editing the tree. */
  get length(): number {
    return this.#onlyAppends ? this.#held.length + this.#edits.size : this.tree.length;
  }

  #replace(tree: BTree): void {
    this.#held = tree;
    this.#edits.clear();
    this.#onlyAppends = true;
    this.#known.clear();
  }

  get(name: BinaryText): BinaryText | undefined {
    const bytes = this.bytes(name);
    return bytes && textOf(bytes);
  }

  bytes(name: BinaryText): Uint8Array | undefined {
    const { entry } = this.#find(name);
    return entry && this.#held.valueOf(entry);
  }

  has(name: BinaryText): boolean {
    return this.#find(name).entry !== undefined;
  }

  #find(name: BinaryText): KeyEdit {
    const known = this.#edits.get(name) ?? this.#known.get(name);
    if (known !== undefined) return known;
    const key = this.#keys.keyOf(bytesOf(name));
    const found = { key, entry: this.#held.find(key) };
    if (this.#known.size >= knownMax) this.#known.clear();
    this.#known.set(name, found);
    return found;
  }

  /** Looks up several names in one batch and caches the results, so that their pages are fetched together. */
  prepare(names: readonly BinaryText[]): void {
    const keys = names.map((name) => this.#keys.keyOf(bytesOf(name)));
    const entries = this.#held.findMany(keys);
    this.#known = new Map(names.map((name, at) => [name, { key: keys[at] ?? noValue, entry: entries[at] }]));
  }

  /** Returns the values of `names` in order. Stops before their total size exceeds `bytesMax`, but always returns at least one value. */
  getEach(names: readonly BinaryText[], bytesMax: number): (BinaryText | undefined)[] {
    this.prepare(names);
    const entries = names.map((name) => this.#find(name).entry);
    const fitting = entries.slice(0, fittingIn(entries, bytesMax));
    const values = this.#held.valuesOf(fitting.flatMap((entry) => entry ?? []));
    return fitting.map((entry) => entry && textOf(values.shift() ?? entry.key));
  }

  set(name: BinaryText, value: BinaryText | Uint8Array): void {
    const key = this.#keyOf(name);
    const bytes = typeof value === 'string' ? bytesOf(value) : value;
    this.#onlyAppends = false;
    this.#edits.set(name, { key, entry: { key, value: bytes, expiresAtMs: 0 } });
  }

  /** Adds an entry whose name sorts after all other names. */
  append(name: BinaryText, value: BinaryText): void {
    const onlyAppends = this.#onlyAppends;
    this.set(name, value);
    this.#onlyAppends = onlyAppends;
  }

  delete(name: BinaryText): void {
    this.#onlyAppends = false;
    this.#edits.set(name, { key: this.#keyOf(name) });
  }

  #keyOf(name: BinaryText): Uint8Array {
    return this.#known.get(name)?.key ?? this.#keys.keyOf(bytesOf(name));
  }

  /** The position range of the names from `from` (inclusive) to `before` (exclusive). Without `before`, the range extends to the end. */
  between(from: BinaryText, before?: BinaryText): TreeRange {
    const { tree } = this;
    const start = tree.rankOf(bytesOf(from));
    return { start, end: before === undefined ? tree.length : Math.max(start, tree.rankOf(bytesOf(before))) };
  }

  /**
   * Returns a range's names and values in order. Stops before the values exceed `bytesMax` in total, but always returns at least one entry.
   * `ahead` is a read-ahead hint: the caller will continue reading past the range.
   */
  slice(
    { start, end }: TreeRange,
    { bytesMax = Infinity, ahead }: { readonly bytesMax?: number; readonly ahead?: 'ahead' } = {},
  ): (readonly [name: BinaryText, value: BinaryText])[] {
    const all: readonly Entry[] = this.tree.slice(start, end, ahead);
    return this.pairsOf(bytesMax === Infinity ? all : all.slice(0, fittingIn(all, bytesMax)));
  }

  /** Converts entries of this tree to name-value pairs. */
  pairsOf(entries: readonly Entry[]): (readonly [name: BinaryText, value: BinaryText])[] {
    const values = this.tree.valuesOf(entries);
    return entries.map((entry, index) => [this.nameOf(entry), textOf(values[index] ?? entry.key)]);
  }

  nameOf({ key }: Entry): BinaryText {
    return textFrom(key, this.#keys.nameStart);
  }

  removeRange({ start, end }: TreeRange): void {
    this.#replace(this.tree.removeRange(start, end));
  }
}

const noValue = new Uint8Array(0);

/** The entries in a range of positions, in batches. */
export function* entriesIn(tree: BTree, start = 0, end = tree.length): Generator<readonly Entry[]> {
  for (let from = start; from < end; from += walkEntries) {
    const to = Math.min(from + walkEntries, end);
    let rest = tree.slice(from, to, to < end ? 'ahead' : undefined);
    while (rest.length > 0) {
      const count = fittingIn(rest, walkBytes);
      yield count === rest.length ? rest : rest.slice(0, count);
      rest = rest.slice(count);
    }
  }
}

/** The number of leading entries whose values total at most `bytesMax`. The first entry is always included, whatever its size. */
function fittingIn(entries: readonly (Entry | undefined)[], bytesMax: number): number {
  let bytes = 0;
  const end = entries.findIndex((entry, index) => {
    if (entry !== undefined) bytes += valueLength(entry);
    return bytes > bytesMax && index > 0;
  });
  return end < 0 ? entries.length : end;
}
