/**
 * A fingerprint consists of a version's timestamp and checksum. Replicas compare fingerprints to find out whether they hold the same
 * version for a token.
 *
 * The fingerprints of many tokens are packed into one array of numbers, with three 32-bit words per fingerprint:
 *
 *   0 wall ms >>> 16   1 (wall ms & 0xffff) << 16 | counter   2 checksum
 *
 * Anti-entropy distinguishes versions by the same words (range-hash.ts). The checksum covers the key, actor, expiry and flags. No version
 * has timestamp 0, so that timestamp marks a missing version. The last word is then `absentMarker` (the key is absent) or `unknownMarker` (the replica
 * cannot tell).
 *
 * Words are signed, here and in token lists, because V8 would allocate numbers of 2^31 or more on the heap.
 *
 * Two versions from different coordinators with the same timestamp and the same checksum would be treated as equal.
 */

import { outOfRange } from '../errors.ts';
import type { HlcTime } from '../clock/hybrid-logical-clock.ts';
import type { Token } from '../ring/token.ts';

/** Number of words in a fingerprint, and in a token. */
export const fingerprintWords = 3;
export const tokenWords = 2;

/** The values of the last word when the timestamp is 0. */
const absentMarker = 0;
const unknownMarker = 1;

export function pushToken(tokens: number[], { high, low }: Token): void {
  tokens.push(high | 0, low | 0);
}

/** Packs the tokens of many keys into one array, with two words per token. */
export function packTokens(keys: readonly { readonly token: Token }[]): number[] {
  const tokens = new Array<number>(tokenWords * keys.length);
  let offset = 0;
  for (const { token } of keys) {
    tokens[offset++] = token.high | 0;
    tokens[offset++] = token.low | 0;
  }
  return tokens;
}

/** One replica's fingerprints for a list of tokens. An `index` argument is the position of a token in that list. */
export class Fingerprints {
  readonly words: number[];
  /** The offset in `words` at which the next fingerprint is written. */
  #end: number;

  constructor(words: number[] = []) {
    this.words = words;
    this.#end = words.length;
  }

  /** Preallocates a list of `count` fingerprints. The caller must then add exactly that many. */
  static withCapacity(count: number): Fingerprints {
    const fingerprints = new Fingerprints(new Array<number>(fingerprintWords * count));
    fingerprints.#end = 0;
    return fingerprints;
  }

  get count(): number {
    return this.words.length / fingerprintWords;
  }

  addVersion({ wallMs, counter }: HlcTime, checksum: number): void {
    if (wallMs === 0) this.addUnknown();
    else this.#add((wallMs / 0x1_0000) | 0, ((wallMs & 0xffff) << 16) | counter, checksum | 0);
  }

  /** Adds a version's fingerprint directly from its index slot. `offset` is the offset of the slot's timestamp. */
  addFromSlot(slots: Uint32Array, offset: number): void {
    const [high, low] = [slots[offset] ?? outOfRange(), slots[offset + 1] ?? outOfRange()];
    if (high === 0 && low < 0x1_0000) this.addUnknown();
    else this.#add(high | 0, low | 0, (slots[offset + 2] ?? outOfRange()) | 0);
  }

  addAbsent(): void {
    this.#add(0, 0, absentMarker);
  }

  /**
   * Adds an `unknownMarker` fingerprint, which makes the coordinator read by key. It is used if the replica may have lost writes, or if several
   * keys share the token.
   */
  addUnknown(): void {
    this.#add(0, 0, unknownMarker);
  }

  /** Appends a copy of the fingerprint at `index` in another list. */
  addCopy({ words }: Fingerprints, index: number): void {
    const offset = index * fingerprintWords;
    this.#add(words[offset] ?? 0, words[offset + 1] ?? 0, words[offset + 2] ?? 0);
  }

  isAuthoritative(index: number): boolean {
    const offset = index * fingerprintWords;
    return (
      this.words[offset + 2] !== unknownMarker || this.words[offset + 1] !== 0 || this.words[offset] !== 0
    );
  }

  /** Whether both replicas hold the same version, or both hold none. */
  equalsAt(index: number, other: Fingerprints): boolean {
    const offset = index * fingerprintWords;
    const [words, otherWords] = [this.words, other.words];
    return (
      words[offset] === otherWords[offset] &&
      words[offset + 1] === otherWords[offset + 1] &&
      words[offset + 2] === otherWords[offset + 2]
    );
  }

  /** The timestamp of the version at `index`; 0 if there is no version. */
  timeAt(index: number): HlcTime {
    const offset = index * fingerprintWords;
    const low = this.words[offset + 1] ?? 0;
    const wallMs = ((this.words[offset] ?? 0) >>> 0) * 0x1_0000 + (low >>> 16);
    return { wallMs, counter: low & 0xffff };
  }

  /** The latest timestamp in the list. */
  get newestTime(): HlcTime {
    const { words } = this;
    let newestOffset = 0;
    let [newestHigh, newestLow] = [0, 0];
    for (let offset = 0; offset < words.length; offset += fingerprintWords) {
      const high = (words[offset] ?? 0) >>> 0;
      if (high < newestHigh) continue;
      const low = (words[offset + 1] ?? 0) >>> 0;
      if (high === newestHigh && low <= newestLow) continue;
      newestOffset = offset;
      newestHigh = high;
      newestLow = low;
    }
    return this.timeAt(newestOffset / fingerprintWords);
  }

  #add(high: number, low: number, checksum: number): void {
    const { words } = this;
    const offset = this.#end;
    words[offset] = high;
    words[offset + 1] = low;
    words[offset + 2] = checksum;
    this.#end = offset + fingerprintWords;
  }
}
