/**
 * A range hash is an order-independent hash of a set of record versions. It consists of the sum of their hashes modulo 2^64, and their
 * count.
 *
 * Two replicas with equal sums hold the same versions, barring a collision (probability 2^-64). Because order does not matter, a write
 * updates the sum by adding the new version and subtracting the old version. So a sum can serve as an incrementally updated Merkle tree
 * leaf (Merkle 1987; AdHash, Bellare and Micciancio 1997). An attacker could craft collisions, but members trust each other, so a sum only
 * has to detect accidental differences. With XOR in place of addition, a version that is present twice would cancel out.
 *
 * A version is hashed as five 32-bit words. Its slot in the storage index starts with the same words, so it can be hashed in place:
 *
 *   0 token high   1 token low   2 wall ms >>> 16   3 (wall ms & 0xffff) << 16 | counter   4 checksum
 *
 * The key, writer id, expiry and flags are not hashed separately, since the checksum covers them.
 */

import { outOfRange } from '../errors.ts';
import type { Token } from '../ring/token.ts';

/** The hash as two unsigned 32-bit halves, and the number of versions. */
export interface RangeHash {
  readonly high: number;
  readonly low: number;
  readonly count: number;
}

export const emptyRangeHash: RangeHash = { high: 0, low: 0, count: 0 };

/** The fields of a version that go into a sum. */
export interface HashedVersion {
  readonly token: Token;
  readonly wallMs: number;
  readonly counter: number;
  readonly checksum: number;
  /** Whether the record holds siblings. If so, an older version of the record may contain siblings that this version lacks. */
  readonly hasSiblings?: boolean;
}

/**
 * `hashWords` returns the two halves of its hash in these variables, to avoid allocating an object for each write. The halves are signed,
 * here and in `RunningHash`, since V8 stores integers of 2^31 or more on the heap.
 */
let hashHigh = 0;
let hashLow = 0;

const scratch = new Uint32Array(5);

export function addHashes(left: RangeHash, right: RangeHash): RangeHash {
  const low = left.low + right.low;
  const carry = low > 0xffff_ffff ? 1 : 0;
  return {
    high: (left.high + right.high + carry) >>> 0,
    low: low >>> 0,
    count: left.count + right.count,
  };
}

/** `left` minus `right`; the count may be negative. */
export function subtractHashes(left: RangeHash, right: RangeHash): RangeHash {
  const borrow = left.low < right.low ? 1 : 0;
  return {
    high: (left.high - right.high - borrow) >>> 0,
    low: (left.low - right.low) >>> 0,
    count: left.count - right.count,
  };
}

export function equalHashes(left: RangeHash, right: RangeHash): boolean {
  return left.low === right.low && left.high === right.high && left.count === right.count;
}

export class RunningHash implements RangeHash {
  /** The halves are stored as signed integers, so that updating them allocates nothing. */
  #high = 0;
  #low = 0;
  #count = 0;

  get high(): number {
    return this.#high >>> 0;
  }

  get low(): number {
    return this.#low >>> 0;
  }

  get count(): number {
    return this.#count;
  }

  /** Adds the version whose five words start at `words[offset]`. */
  addWords(words: Uint32Array, offset: number): void {
    hashWords(words, offset);
    const low = (this.#low + hashLow) | 0;
    const carry = low >>> 0 < this.#low >>> 0 ? 1 : 0;
    this.#high = (this.#high + hashHigh + carry) | 0;
    this.#low = low;
    this.#count++;
  }

  /** Removes a version that `addWords` added. */
  subtractWords(words: Uint32Array, offset: number): void {
    hashWords(words, offset);
    const borrow = this.#low >>> 0 < hashLow >>> 0 ? 1 : 0;
    this.#high = (this.#high - hashHigh - borrow) | 0;
    this.#low = (this.#low - hashLow) | 0;
    this.#count--;
  }

  add(version: HashedVersion): void {
    writeVersionWords(version, scratch, 0);
    this.addWords(scratch, 0);
  }

  subtract(version: HashedVersion): void {
    writeVersionWords(version, scratch, 0);
    this.subtractWords(scratch, 0);
  }

  clear(): void {
    this.#high = 0;
    this.#low = 0;
    this.#count = 0;
  }

  snapshot(): RangeHash {
    return { high: this.high, low: this.low, count: this.#count };
  }
}

/** Writes the five words of a version into `words`, starting at `offset`. */
export function writeVersionWords(version: HashedVersion, words: Uint32Array, offset: number): void {
  const { token, wallMs, counter, checksum } = version;
  words[offset] = token.high;
  words[offset + 1] = token.low;
  words[offset + 2] = Math.floor(wallMs / 0x1_0000);
  words[offset + 3] = ((wallMs & 0xffff) << 16) | counter;
  words[offset + 4] = checksum;
}

/**
 * Hashes the five words in two 32-bit lanes with different constants, and mixes the lanes at the end. It uses the block step and the
 * finaliser of MurmurHash3 (Austin Appleby, public domain).
 */
function hashWords(words: Uint32Array, offset: number): void {
  let high = 0x2f6e2b1;
  let low = 0x51c3a9d7;
  for (let index = offset; index < offset + 5; index++) {
    const word = words[index] ?? outOfRange();
    const left = Math.imul(word, 0x239b961b);
    high ^= Math.imul((left << 15) | (left >>> 17), 0xab0e9789);
    high = (Math.imul((high << 13) | (high >>> 19), 5) + 0x561ccd1b) | 0;
    const right = Math.imul(word, 0x38b34ae5);
    low ^= Math.imul((right << 17) | (right >>> 15), 0xa1e38b93);
    low = (Math.imul((low << 11) | (low >>> 21), 5) + 0x0bcaa747) | 0;
  }
  high = (high + low) | 0;
  low = (low + high) | 0;
  high = finalMix(high);
  low = finalMix(low);
  high = (high + low) | 0;
  hashHigh = high;
  hashLow = (low + high) | 0;
}

function finalMix(value: number): number {
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35);
  return value ^ (value >>> 16);
}
