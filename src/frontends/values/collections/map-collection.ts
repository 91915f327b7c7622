/**
 * The base class of collections with named elements: Redis hashes, sets and sorted sets. A small collection is a map in insertion order. A
 * large collection is a B+tree, ordered by a hash code of each name.
 */

import { BTree, noPages } from '../../../core/btree/btree.ts';
import type { Entry } from '../../../core/btree/page.ts';
import { decodeKeyHash, encodeHashKey, encodeNameKey } from '../../../core/btree/tree-keys.ts';
import { compareBytes } from '../../../core/bytes/bytes.ts';
import { bytesOf, type BinaryText } from '../text-codec.ts';
import type { AnyCollection, Element, OnePiece, Positioned, ScanPart } from './collection.ts';
import { EditedTree, entriesIn, hashedNames } from './tree-editor.ts';

/** Converts an element's value to and from the bytes stored in the tree. */
export interface ValueBytes<Value> {
  readonly encode: (value: Value) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => Value;
}

type Named<Value> = readonly [name: BinaryText, value: Value];

export abstract class NamedCollection<Value> implements AnyCollection, Iterable<Named<Value>> {
  abstract readonly kind: string;
  readonly #valueBytes: ValueBytes<Value>;
  /** The elements of a small collection; undefined for a large collection. */
  readonly #short: Map<BinaryText, Value> | undefined;
  #editedTree: EditedTree | undefined;
  #treeSize: number;

  /** Takes ownership of `content`. */
  constructor(content: Map<BinaryText, Value> | readonly BTree[], valueBytes: ValueBytes<Value>) {
    const isShort = content instanceof Map;
    this.#valueBytes = valueBytes;
    this.#short = isShort ? content : undefined;
    this.#editedTree = isShort ? undefined : new EditedTree(content[0], hashedNames);
    this.#treeSize = isShort ? 0 : (content[0]?.length ?? 0);
  }

  /** The tree of a large collection. It is created lazily, so a small collection never allocates one. */
  get #tree(): EditedTree {
    return (this.#editedTree ??= new EditedTree(undefined, hashedNames));
  }

  get isLong(): boolean {
    return this.#short === undefined;
  }

  get size(): number {
    return this.#short?.size ?? this.#treeSize;
  }

  abstract get inline(): OnePiece;

  get trees(): readonly BTree[] {
    if (this.#short === undefined) return [this.#tree.tree];
    const entries = Array.from(this.#short, ([name, value]) => ({
      key: encodeNameKey(bytesOf(name)),
      value: this.#valueBytes.encode(value),
      expiresAtMs: 0,
    }));
    return [treeOf(entries)];
  }

  get(name: BinaryText): Value | undefined {
    if (this.#short !== undefined) return this.#short.get(name);
    const bytes = this.#tree.bytes(name);
    return bytes && this.#valueBytes.decode(bytes);
  }

  has(name: BinaryText): boolean {
    return this.#short?.has(name) ?? this.#tree.has(name);
  }

  /** Looks up several names before they are read or written, so that the pages of a large collection are fetched together. */
  prepare(names: readonly BinaryText[], _values?: readonly Value[]): void {
    if (this.isLong) this.#tree.prepare(names);
  }

  set(name: BinaryText, value: Value): this {
    if (this.#short !== undefined) this.#short.set(name, value);
    else {
      if (!this.#tree.has(name)) this.#treeSize++;
      this.#tree.set(name, this.#valueBytes.encode(value));
    }
    return this;
  }

  /** Adds or overwrites elements. They must be in the form that this collection's `elements` returns. */
  append(elements: readonly Element[]): this {
    const pairs = elements.map(([name, value]): Named<Value> => [name, value as Value]);
    this.prepare(
      pairs.map(([name]) => name),
      pairs.map(([, value]) => value),
    );
    for (const [name, value] of pairs) this.set(name, value);
    return this;
  }

  delete(name: BinaryText): boolean {
    if (this.#short !== undefined) return this.#short.delete(name);
    if (!this.#tree.has(name)) return false;
    this.#treeSize--;
    this.#tree.delete(name);
    return true;
  }

  keys(): Iterable<BinaryText> {
    return this.#short?.keys() ?? this.#names();
  }

  *#names(): Generator<BinaryText> {
    for (const entries of entriesIn(this.#tree.tree))
      for (const entry of entries) yield this.#tree.nameOf(entry);
  }

  /** All elements: a new array for a small collection, and a lazy view for a large collection. */
  get elements(): Positioned<Named<Value>> {
    if (this.#short !== undefined) return [...this.#short];
    const { tree } = this.#tree;
    return {
      length: tree.length,
      at: (position) => this.#named(tree.slice(position, position + 1))[0],
      slice: (start, end) => this.#named(tree.slice(start, end)),
    };
  }

  [Symbol.iterator](): IterableIterator<Named<Value>> {
    return this.#short?.entries() ?? this.#walk();
  }

  *#walk(): Generator<Named<Value>> {
    for (const entries of entriesIn(this.#tree.tree)) yield* this.#named(entries);
  }

  #named(entries: readonly Entry[]): readonly Named<Value>[] {
    const values = this.#tree.tree.valuesOf(entries);
    return entries.map((entry, at) => [
      this.#tree.nameOf(entry),
      this.#valueBytes.decode(values[at] ?? entry.key),
    ]);
  }

  /**
   * Returns about `count` elements, in order of their names' hash codes, starting at `hash`. Elements with the same hash code are returned
   * together. Hash codes never change, so a full scan finds every element that exists for the whole duration of the scan. This holds even
   * if the collection is converted to a tree in the meantime.
   */
  scan(hash: number, count: number): ScanPart<Named<Value>> {
    if (this.#short !== undefined) return scanMap(this.#short, hash, count);
    const { tree } = this.#tree;
    const start = tree.rankOf(encodeHashKey(hash));
    for (let wanted = count; ; wanted *= 2) {
      const found = tree.slice(start, start + wanted + 1);
      if (found.length <= wanted) return { elements: this.#named(found), next: 0 };
      const after = decodeKeyHash(found.at(-1)?.key ?? encodeHashKey(0));
      const elements = found.filter(({ key }) => decodeKeyHash(key) < after);
      if (elements.length > 0) return { elements: this.#named(elements), next: after };
    }
  }
}

/** Like `NamedCollection.scan`, for names that are in no particular order. */
export function scanNames(names: Iterable<BinaryText>, from: number, count: number): ScanPart<BinaryText> {
  const ordered = Array.from(names, (name) => ({ name, hash: decodeKeyHash(encodeNameKey(bytesOf(name))) }))
    .filter(({ hash }) => hash >= from)
    .sort((one, other) => one.hash - other.hash);
  let end = count;
  while (end < ordered.length && ordered[end]?.hash === ordered[end - 1]?.hash) end++;
  return { elements: ordered.slice(0, end).map(({ name }) => name), next: ordered[end]?.hash ?? 0 };
}

function scanMap<Value>(map: Map<BinaryText, Value>, from: number, count: number): ScanPart<Named<Value>> {
  const { elements, next } = scanNames(map.keys(), from, count);
  return { elements: elements.map((name) => [name, map.get(name) as Value]), next };
}

/** Builds a tree from unsorted entries. */
export function treeOf(entries: Entry[]): BTree {
  return BTree.of(
    entries.sort((left, right) => compareBytes(left.key, right.key)),
    noPages,
  );
}
