/**
 * A set-associative cache of the keys of recent log entries, so that most lookups need not read a key from the log to compare it.
 *
 * Distinct keys may have the same token. But a version id, which consists of a timestamp and an actor,
 * identifies one write, and that write has one key. So a cached key is valid for every index slot with the same token and version id. A key
 * stays cached until a new key in the same set overwrites it. The cache is bounded and off-heap, like `node/replica/arrival-log.ts`. Long
 * keys are not cached, because one more log read adds little to their cost.
 */

import { outOfRange } from '../../core/errors.ts';
import { copyShort, equalRanges } from '../../core/bytes/bytes.ts';
import type { KeyBytes } from '../../core/record/key-bytes.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Token } from '../../core/ring/token.ts';

/**
 * 32-bit words per cache slot: the first five words of an index slot (token and version), one word for the actor and the key length, and
 * then the key. A cache slot is the size of a CPU cache line, so a lookup costs one CPU cache miss.
 */
const slotWords = 16;
const keyOffset = 24;
const keyBytesMax = 4 * slotWords - keyOffset;
/**
 * Slots per set; a token may occupy any slot of its set. More slots per set mean fewer evictions: when half full, a direct-mapped cache
 * would evict one key in five, and a four-way cache one in fifty. Each evicted key costs a log read the next time it is written.
 */
const associativity = 8;
/** Initial number of slots. It is small because simulations start thousands of nodes. */
const slotsMin = 256;

export class KeyCache {
  readonly #slotsMax: number;
  #mask: number;
  /** The cache slots. `#bytes` is a byte view of the same memory. */
  #words: Uint32Array;
  #bytes: Uint8Array;
  #usedSlotCount = 0;
  #nextVictim = 0;

  /** `slotsMax` must be a power of two. */
  constructor(slotsMax: number = storageLimits.keyCacheSlots) {
    const slotCount = Math.min(slotsMin, slotsMax);
    this.#slotsMax = slotsMax;
    this.#mask = slotCount - 1;
    this.#words = new Uint32Array(slotCount * slotWords);
    this.#bytes = new Uint8Array(this.#words.buffer);
  }

  /** Caches `key` for the index slot that starts at `slots[slotStart]`. Long keys are ignored. */
  put(key: KeyBytes, slots: Uint32Array, slotStart: number): void {
    const { source, keyStart, keyLength } = key;
    if (keyLength > keyBytesMax) return;
    if (2 * this.#usedSlotCount > this.#mask && this.#mask + 1 < this.#slotsMax) this.#grow();
    const cacheStart =
      this.#chooseSlot(slots[slotStart] ?? outOfRange(), slots[slotStart + 1] ?? outOfRange()) * slotWords;
    if (this.#words[cacheStart + 5] === 0) this.#usedSlotCount++;
    this.#setVersion(cacheStart, slots, slotStart, keyLength);
    copyShort(source, keyStart, keyLength, this.#bytes, 4 * cacheStart + keyOffset);
  }

  /** Whether `key` is cached as the key of the index slot that starts at `slots[slotStart]`. False does not prove that the keys differ. */
  matches(slots: Uint32Array, slotStart: number, key: KeyBytes): boolean {
    return this.#findOffset(slots, slotStart, key) >= 0;
  }

  /**
   * Like `matches`, but on a hit it also reassigns the cached key to the newer version that starts at `newSlots[newSlotStart]`. This saves a
   * second lookup and a copy of the key.
   */
  reassign(
    slots: Uint32Array,
    slotStart: number,
    key: KeyBytes,
    newSlots: Uint32Array,
    newSlotStart: number,
  ): boolean {
    const cacheStart = this.#findOffset(slots, slotStart, key);
    if (cacheStart >= 0) this.#setVersion(cacheStart, newSlots, newSlotStart, key.keyLength);
    return cacheStart >= 0;
  }

  /** A copy of the key of the index slot that starts at `slots[slotStart]`; undefined if it is not cached. */
  copyKey(slots: Uint32Array, slotStart: number): Uint8Array | undefined {
    const cacheStart = this.#findVersion(slots, slotStart);
    if (cacheStart < 0) return undefined;
    const key = new Uint8Array((this.#words[cacheStart + 5] ?? outOfRange()) & 0xffff);
    copyShort(this.#bytes, 4 * cacheStart + keyOffset, key.length, key, 0);
    return key;
  }

  /** The word offset of the cache slot that holds this version and key, or -1. */
  #findOffset(slots: Uint32Array, slotStart: number, { source, keyStart, keyLength }: KeyBytes): number {
    if (keyLength > keyBytesMax) return -1;
    const cacheStart = this.#findVersion(slots, slotStart);
    return cacheStart >= 0 &&
      ((this.#words[cacheStart + 5] ?? outOfRange()) & 0xffff) === keyLength &&
      equalRanges(this.#bytes, 4 * cacheStart + keyOffset, source, keyStart, keyLength)
      ? cacheStart
      : -1;
  }

  /** The word offset of the cache slot that holds this token and version, or -1. */
  #findVersion(slots: Uint32Array, slotStart: number): number {
    const cacheStart =
      this.#findSlot(slots[slotStart] ?? outOfRange(), slots[slotStart + 1] ?? outOfRange()) * slotWords;
    const words = this.#words;
    return cacheStart >= 0 &&
      words[cacheStart + 2] === slots[slotStart + 2] &&
      words[cacheStart + 3] === slots[slotStart + 3] &&
      words[cacheStart + 4] === slots[slotStart + 4] &&
      (words[cacheStart + 5] ?? outOfRange()) >>> 16 === ((slots[slotStart + 5] ?? outOfRange()) & 0xffff)
      ? cacheStart
      : -1;
  }

  #setVersion(cacheStart: number, slots: Uint32Array, slotStart: number, keyLength: number): void {
    const words = this.#words;
    for (let word = 0; word < 5; word++) words[cacheStart + word] = slots[slotStart + word] ?? outOfRange();
    words[cacheStart + 5] = packActorAndLength(slots[slotStart + 5] ?? outOfRange(), keyLength);
  }

  /** Reads a word of the first slot that a lookup of this token probes. `LogIndex.prefetch` uses this to prefetch the slot. */
  prefetchSlot({ high, low }: Token): number {
    return (
      this.#words[((low & this.#mask & -associativity) + (high & (associativity - 1))) * slotWords] ??
      outOfRange()
    );
  }

  /** The slot that holds a token, or -1. */
  #findSlot(high: number, low: number): number {
    const words = this.#words;
    const setStart = low & this.#mask & -associativity;
    for (let way = 0; way < associativity; way++) {
      const slot = setStart + ((high + way) & (associativity - 1));
      const cacheStart = slot * slotWords;
      if (words[cacheStart + 1] === low && words[cacheStart] === high && words[cacheStart + 5] !== 0)
        return slot;
    }
    return -1;
  }

  /**
   * Chooses the slot for a token: the slot that already holds it, else a free slot in its set, else a round-robin victim. Probing starts at
   * a slot derived from the token, so the first probe usually hits.
   */
  #chooseSlot(high: number, low: number): number {
    const existing = this.#findSlot(high, low);
    if (existing >= 0) return existing;
    const setStart = low & this.#mask & -associativity;
    for (let way = 0; way < associativity; way++) {
      const slot = setStart + ((high + way) & (associativity - 1));
      if (this.#words[slot * slotWords + 5] === 0) return slot;
    }
    this.#nextVictim = (this.#nextVictim + 1) & (associativity - 1);
    return setStart + this.#nextVictim;
  }

  /** Doubles the number of slots. Every set splits in two, so no key is evicted. */
  #grow(): void {
    const words = this.#words;
    const slotCount = 2 * (this.#mask + 1);
    this.#mask = slotCount - 1;
    this.#words = new Uint32Array(slotCount * slotWords);
    this.#bytes = new Uint8Array(this.#words.buffer);
    for (let cacheStart = 0; cacheStart < words.length; cacheStart += slotWords) {
      if (words[cacheStart + 5] === 0) continue;
      const slot = this.#chooseSlot(words[cacheStart] ?? outOfRange(), words[cacheStart + 1] ?? outOfRange());
      this.#words.set(words.subarray(cacheStart, cacheStart + slotWords), slot * slotWords);
    }
  }
}

/** Packs the actor (from word 5 of an index slot) and the key length into one word. The result is never 0, since no key is empty. */
function packActorAndLength(ordinals: number, keyLength: number): number {
  return ((ordinals << 16) | keyLength) >>> 0;
}
