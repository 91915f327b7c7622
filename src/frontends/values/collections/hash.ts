/**
 * A hash: fields with their values. Fields may expire.
 *
 * Field expiries are kept in a separate sorted set, so expired fields can be counted without reading them. Expired fields stay
 * stored until a write removes them, and `hideExpired` hides them. Without that call, as in exports, all fields are visible.
 *
 * Once every field has an expiry, the stored record is given the expiry of the last field, so that the store treats the hash like any other
 * expired key from then on. The expiry that a client set on the key itself is then saved inside the hash (`HashEnd`).
 *
 *   small, format 2   expiry of the record · expiry of the key · for each field: field, value, expiry; 0 for none
 *   large             tree of the fields · two trees of the expiries · tree with the `HashEnd` as its one entry
 *
 * A hash without expiries has format 1, or one tree. Hashes with expiries need compatibility level 5.
 */

import { wallMsMax } from '../../../core/hybrid-logical-clock.ts';
import type { PageTree } from '../../../core/pages/page-tree.ts';
import { bytesOf, numberText, textOf, TextReader, withLength, type BinaryText } from '../text-codec.ts';
import type { Element, OnePiece, Positioned, ScanPart } from './collection.ts';
import { NamedCollection, treeOf } from './named-collection.ts';
import { SortedSet } from './sorted-set.ts';

type Field = readonly [name: BinaryText, value: BinaryText];

/** Wall-clock times. `recordMs`: when the last field, and so the stored record, expires. `keyMs`: the key's own expiry, or 0. */
export interface HashEnd {
  readonly recordMs: number;
  readonly keyMs: number;
}

/** The format of a small hash with expiries. */
export const expiringFormat = 2;
/** Each write to a large hash deletes up to this many expired fields, plus two more for each expiry that it sets. */
const removedPerWrite = 16;

export class Hash extends NamedCollection<BinaryText> {
  readonly kind = 'hash';
  /** Set if the record expires with the last field. */
  end: HashEnd | undefined;
  #expiries: SortedSet | undefined;
  /** Fields that expire up to this time are hidden. `#hidden` is their number; they come first in `#expiries`. */
  #hiddenUpToMs = 0;
  #hidden = 0;
  #expiriesSet = 0;

  constructor(content: Map<BinaryText, BinaryText> | readonly PageTree[] = new Map()) {
    super(content, { encode: bytesOf, decode: textOf });
    if (content instanceof Map || content.length < 2) return;
    this.#expiries = new SortedSet(content.slice(1, 3));
    const end = content[3]?.at(0)?.value;
    this.end = end instanceof Uint8Array ? readEnd(new TextReader(end)) : undefined;
  }

  static read(reader: TextReader, count: number): Hash {
    const fields = new Map<BinaryText, BinaryText>();
    for (let index = 0; index < count && reader.isSound; index++) fields.set(reader.text(), reader.text());
    return new Hash(fields);
  }

  /** `read` for `expiringFormat`. */
  static readExpiring(reader: TextReader, count: number): Hash {
    const hash = new Hash();
    hash.end = readEnd(reader);
    for (let index = 0; index < count && reader.isSound; index++) {
      const name = reader.text();
      hash.set(name, reader.text()).expireAt(name, readTime(reader));
    }
    return hash;
  }

  /** The oldest field first. */
  get inOnePiece(): OnePiece {
    if (!this.hasExpiries) {
      let text = '';
      for (const [name, value] of this) text += withLength(name) + withLength(value);
      return { text };
    }
    const { expiries } = this;
    let text = endText(this.end);
    for (const [name, value] of this)
      text += withLength(name) + withLength(value) + numberText(expiries.get(name) ?? 0);
    return { text, format: expiringFormat };
  }

  override get trees(): readonly PageTree[] {
    if (this.#expiries === undefined || this.#expiries.size === 0) return super.trees;
    const end =
      this.end && treeOf([{ key: Uint8Array.of(0), value: bytesOf(endText(this.end)), expiresAtMs: 0 }]);
    return [...super.trees, ...this.#expiries.trees, ...(end === undefined ? [] : [end])];
  }

  override get size(): number {
    return super.size - this.#hidden;
  }

  /** Whether any field that is not hidden has an expiry. */
  get hasExpiries(): boolean {
    return (this.#expiries?.size ?? 0) > this.#hidden;
  }

  /** All expiries by their fields, in wall milliseconds. */
  get expiries(): ReadonlyMap<BinaryText, number> {
    return new Map(this.#expiries ?? []);
  }

  /** When the next field expires; 0 if none does. */
  get nextExpiryMs(): number {
    return this.hasExpiries ? (this.#expiries?.elements.at(this.#hidden)?.[1] ?? 0) : 0;
  }

  /** When the last field expires; 0 if some field never does. */
  get lastExpiryMs(): number {
    const expiries = this.#expiries;
    return expiries?.size === super.size ? (expiries.elements.at(expiries.size - 1)?.[1] ?? 0) : 0;
  }

  /** Hides the fields that expire up to a time. */
  hideExpired(upToMs: number): this {
    const [from, to] = [
      { value: 0, isOpen: false },
      { value: upToMs, isOpen: false },
    ];
    this.#hidden = this.#expiries?.betweenScores(from, to).end ?? 0;
    this.#hiddenUpToMs = upToMs;
    return this;
  }

  /** Removes some hidden fields of a large hash before it is written. A small hash is always written without hidden fields. */
  removeSomeExpired(): void {
    if (this.isLong) this.#removeHidden(removedPerWrite + 2 * this.#expiriesSet);
    this.#expiriesSet = 0;
  }

  #removeHidden(countMax: number): void {
    const names = this.#hiddenNames(countMax);
    if (names.length > 0) this.prepare(names);
    for (const name of names) this.delete(name);
  }

  #hiddenNames(countMax = Infinity): readonly BinaryText[] {
    const count = Math.min(this.#hidden, countMax);
    return count === 0 ? [] : (this.#expiries?.elements.slice(0, count).map(([name]) => name) ?? []);
  }

  #isHidden(name: BinaryText): boolean {
    return this.#hidden > 0 && (this.#expiries?.get(name) ?? Infinity) <= this.#hiddenUpToMs;
  }

  /** The key's own expiry, given its record's expiry; 0 for none. */
  keyExpiryMs(recordMs: number): number {
    return this.end?.recordMs === recordMs ? this.end.keyMs : recordMs;
  }

  /**
   * Sets `end`, given the key's own expiry `keyMs`, and returns the expiry that the stored record must get. For a part of a hash, pass the
   * whole hash's `lastMs`.
   */
  endWith(keyMs: number, lastMs = this.lastExpiryMs): number {
    this.end = lastMs !== 0 && (keyMs === 0 || lastMs < keyMs) ? { recordMs: lastMs, keyMs } : undefined;
    return this.end?.recordMs ?? keyMs;
  }

  /** The expiry of an existing field; 0 for none. */
  expiryOf(name: BinaryText): number {
    return this.#expiries?.get(name) ?? 0;
  }

  /** Sets the expiry of an existing field; 0 for none. */
  expireAt(name: BinaryText, expiresAtMs: number): this {
    if (this.#isHidden(name)) this.#hidden--;
    if (expiresAtMs === 0) this.#expiries?.delete(name);
    else {
      (this.#expiries ??= new SortedSet()).set(name, expiresAtMs);
      this.#expiriesSet++;
      if (expiresAtMs <= this.#hiddenUpToMs) this.#hidden++;
    }
    return this;
  }

  override prepare(names: readonly BinaryText[]): void {
    super.prepare(names);
    this.#expiries?.prepare(names);
  }

  override get(name: BinaryText): BinaryText | undefined {
    return this.#isHidden(name) ? undefined : super.get(name);
  }

  override has(name: BinaryText): boolean {
    return !this.#isHidden(name) && super.has(name);
  }

  /** Sets a field, and removes its expiry. */
  override set(name: BinaryText, value: BinaryText): this {
    if (this.#expiries !== undefined) this.expireAt(name, 0);
    return super.set(name, value);
  }

  /** Sets a field, and keeps its expiry unless that has passed. */
  update(name: BinaryText, value: BinaryText): this {
    return this.#isHidden(name) ? this.set(name, value) : super.set(name, value);
  }

  override delete(name: BinaryText): boolean {
    const wasHidden = this.#isHidden(name);
    this.expireAt(name, 0);
    return super.delete(name) && !wasHidden;
  }

  override append(elements: readonly Element[]): this {
    super.append(elements);
    for (const [name, , expiresAtMs = 0] of elements) if (expiresAtMs !== 0) this.expireAt(name, expiresAtMs);
    return this;
  }

  override keys(): Iterable<BinaryText> {
    return this.#hidden === 0 ? super.keys() : this.#shown(super.keys(), (name) => name);
  }

  override [Symbol.iterator](): IterableIterator<Field> {
    const all = super[Symbol.iterator]();
    return this.#hidden === 0 ? all : this.#shown(all, ([name]) => name);
  }

  *#shown<Item>(items: Iterable<Item>, nameOf: (item: Item) => BinaryText): Generator<Item> {
    const hidden = new Set(this.#hiddenNames());
    for (const item of items) if (!hidden.has(nameOf(item))) yield item;
  }

  /** Removes the hidden fields first, since they would occupy positions. */
  override get elements(): Positioned<Field> {
    this.#removeHidden(Infinity);
    return super.elements;
  }

  /** A range of `elements` with their expiries, as `append` takes them. */
  expiringElements(start: number, end: number): readonly Element[] {
    const fields = this.elements.slice(start, end);
    this.#expiries?.prepare(fields.map(([name]) => name));
    return fields.map(([name, value]) => [name, value, this.expiryOf(name)]);
  }

  override scan(hash: number, count: number): ScanPart<Field> {
    const { elements, next } = super.scan(hash, count);
    if (this.#hidden > 0) this.#expiries?.prepare(elements.map(([name]) => name));
    return { elements: elements.filter(([name]) => !this.#isHidden(name)), next };
  }
}

function endText(end: HashEnd | undefined): BinaryText {
  return numberText(end?.recordMs ?? 0) + numberText(end?.keyMs ?? 0);
}

function readEnd(reader: TextReader): HashEnd | undefined {
  const [recordMs, keyMs] = [readTime(reader), readTime(reader)];
  return recordMs === 0 ? undefined : { recordMs, keyMs };
}

function readTime(reader: TextReader): number {
  return Math.min(reader.number(), wallMsMax);
}
