/**
 * A set-associative cache of the keys of recent entries, so that most lookups need not read a key from the log to compare it.
 *
 * Distinct keys may have equal tokens. But a version id (timestamp and actor) identifies one write, and that write has one key. So a cached
 * key belongs to every index slot with the same token and version. It stays valid until a new key in its set overwrites it. The cache is
 * bounded and outside the heap, like `replica/arrival-memory.ts`. Long keys are not cached: reading their entry adds little to their cost.
 */

import { copyShort, equalRanges } from '../../core/bytes.ts';
import type { KeyBytes } from '../../core/record/key-bytes.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Token } from '../../core/ring/token.ts';

/**
 * A slot has the first five words of an index slot (token and version), a word with the actor and the key length, and the key. It
 * is the size of a CPU cache line, so a lookup waits for memory once.
 */
const slotWords = 16;
const keyOffset = 24;
const keyBytesMax = 4 * slotWords - keyOffset;
/**
 * Slots in a set; a token may take any slot of its set. When half full, a direct-mapped cache would displace a fifth of the keys, and sets
 * of four would displace one in fifty. Each displaced key costs a read of the log at its next write.
 */
const ways = 8;
/** Initial number of slots. It is small because simulations start thousands of nodes. */
const slotsMin = 256;

export class KeyMemory {
  readonly #slotsMax: number;
  #mask: number;
  /** The slots, and the same memory as bytes. */
  #words: Uint32Array;
  #bytes: Uint8Array;
  #taken = 0;
  #rotation = 0;

  /** `slotsMax` is a power of two. */
  constructor(slotsMax: number = storageLimits.keysRemembered) {
    const slots = Math.min(slotsMin, slotsMax);
    this.#slotsMax = slotsMax;
    this.#mask = slots - 1;
    this.#words = new Uint32Array(slots * slotWords);
    this.#bytes = new Uint8Array(this.#words.buffer);
  }

  /** Caches `key`, unless it is long, for the index slot whose words begin at `from`. */
  remember(key: KeyBytes, slots: Uint32Array, from: number): void {
    const { source, keyStart, keyLength } = key;
    if (keyLength > keyBytesMax) return;
    if (2 * this.#taken > this.#mask && this.#mask + 1 < this.#slotsMax) this.#grow();
    const at = this.#slotFor(slots[from] ?? 0, slots[from + 1] ?? 0) * slotWords;
    if (this.#words[at + 5] === 0) this.#taken++;
    this.#setVersion(at, slots, from, keyLength);
    copyShort(source, keyStart, keyLength, this.#bytes, 4 * at + keyOffset);
  }

  /** Whether this is the key of the index slot whose words begin at `from`. False means unknown. */
  isKeyOf(slots: Uint32Array, from: number, key: KeyBytes): boolean {
    return this.#find(slots, from, key) >= 0;
  }

  /**
   * Like `isKeyOf`; if true, it also moves the key to the later version whose words begin at `laterFrom`.
   * That is one lookup for both, and no copy of the key.
   */
  renew(slots: Uint32Array, from: number, key: KeyBytes, later: Uint32Array, laterFrom: number): boolean {
    const at = this.#find(slots, from, key);
    if (at >= 0) this.#setVersion(at, later, laterFrom, key.keyLength);
    return at >= 0;
  }

  /** Position of the remembered words of this version and key, or -1. */
  #find(slots: Uint32Array, from: number, { source, keyStart, keyLength }: KeyBytes): number {
    if (keyLength > keyBytesMax) return -1;
    const at = this.#slotOf(slots[from] ?? 0, slots[from + 1] ?? 0) * slotWords;
    const words = this.#words;
    if (
      at < 0 ||
      words[at + 2] !== slots[from + 2] ||
      words[at + 3] !== slots[from + 3] ||
      words[at + 4] !== slots[from + 4] ||
      words[at + 5] !== lengthWord(slots[from + 5] ?? 0, keyLength)
    ) {
      return -1;
    }
    return equalRanges(this.#bytes, 4 * at + keyOffset, source, keyStart, keyLength) ? at : -1;
  }

  #setVersion(at: number, slots: Uint32Array, from: number, keyLength: number): void {
    const words = this.#words;
    for (let word = 0; word < 5; word++) words[at + word] = slots[from + word] ?? 0;
    words[at + 5] = lengthWord(slots[from + 5] ?? 0, keyLength);
  }

  /** A word of the first slot that a search for a token reads; for `LogIndex.touch`. */
  homeWord({ high, low }: Token): number {
    return this.#words[((low & this.#mask & -ways) + (high & (ways - 1))) * slotWords] ?? 0;
  }

  /** The slot that holds a token, or -1. */
  #slotOf(high: number, low: number): number {
    const words = this.#words;
    const first = low & this.#mask & -ways;
    for (let way = 0; way < ways; way++) {
      const slot = first + ((high + way) & (ways - 1));
      const at = slot * slotWords;
      if (words[at + 1] === low && words[at] === high && words[at + 5] !== 0) return slot;
    }
    return -1;
  }

  /**
   * The slot for a token: the slot that holds it, else a free slot of its set, else the next slot to be overwritten. The search
   * starts at a slot derived from the token, where the token usually is.
   */
  #slotFor(high: number, low: number): number {
    const known = this.#slotOf(high, low);
    if (known >= 0) return known;
    const first = low & this.#mask & -ways;
    for (let way = 0; way < ways; way++) {
      const slot = first + ((high + way) & (ways - 1));
      if (this.#words[slot * slotWords + 5] === 0) return slot;
    }
    this.#rotation = (this.#rotation + 1) & (ways - 1);
    return first + this.#rotation;
  }

  /** Doubles the slots. Every set becomes two, so all keys stay. */
  #grow(): void {
    const words = this.#words;
    const slots = 2 * (this.#mask + 1);
    this.#mask = slots - 1;
    this.#words = new Uint32Array(slots * slotWords);
    this.#bytes = new Uint8Array(this.#words.buffer);
    for (let at = 0; at < words.length; at += slotWords) {
      if (words[at + 5] === 0) continue;
      const slot = this.#slotFor(words[at] ?? 0, words[at + 1] ?? 0);
      this.#words.set(words.subarray(at, at + slotWords), slot * slotWords);
    }
  }
}

/** The actor from word 5 of an index slot, combined with the length of the key. It is never 0, since no key is empty. */
function lengthWord(locationWord: number, keyLength: number): number {
  return ((locationWord << 16) | keyLength) >>> 0;
}
