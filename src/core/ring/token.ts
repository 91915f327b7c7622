/**
 * A token is a key's 64-bit position on the ring (partitioner.ts), stored as two unsigned 32-bit halves.
 *
 * The hash is the first 64 bits of MurmurHash3 x86_128 (Austin Appleby, public domain). That variant uses only 32-bit multiplications, so
 * computing it needs no BigInt. Unlike FNV, it spreads sequential keys evenly. It is not a cryptographic hash. Distinct keys may have equal
 * tokens, so each lookup by token also compares the key itself.
 */

import { outOfRange } from '../errors.ts';

export interface Token {
  /** Upper 32 bits; the most significant bits are the partition number. */
  readonly high: number;
  readonly low: number;
}

/** The tokens from `first` to `last`, inclusive. */
export interface TokenRange {
  readonly first: Token;
  readonly last: Token;
}

export const allTokens: TokenRange = {
  first: { high: 0, low: 0 },
  last: { high: 0xffff_ffff, low: 0xffff_ffff },
};

const c1 = 0x239b961b;
const c2 = 0xab0e9789;
const c3 = 0x38b34ae5;
const c4 = 0xa1e38b93;

function rotateLeft(value: number, bits: number): number {
  return (value << bits) | (value >>> (32 - bits));
}

function finalMix(value: number): number {
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35);
  return value ^ (value >>> 16);
}

function readWord(bytes: Uint8Array, offset: number): number {
  return (
    (bytes[offset] ?? outOfRange()) |
    ((bytes[offset + 1] ?? outOfRange()) << 8) |
    ((bytes[offset + 2] ?? outOfRange()) << 16) |
    ((bytes[offset + 3] ?? outOfRange()) << 24)
  );
}

/** Reads a 32-bit word from the tail of the key. Bytes at or after `end` are read as zero. */
function readTailWord(bytes: Uint8Array, offset: number, end: number): number {
  const remaining = end - offset;
  if (remaining >= 4) return readWord(bytes, offset);
  const first = bytes[offset] ?? outOfRange();
  if (remaining === 1) return first;
  const twoBytes = first | ((bytes[offset + 1] ?? outOfRange()) << 8);
  return remaining === 2 ? twoBytes : twoBytes | ((bytes[offset + 2] ?? outOfRange()) << 16);
}

/** Hashes `bytes[start, end)`; by default, all of `bytes`. For the token of a key, use the cluster's `Partitioner`. */
export function murmurHash(bytes: Uint8Array, start = 0, end = bytes.length): Token {
  let h1 = 0;
  let h2 = 0;
  let h3 = 0;
  let h4 = 0;
  const length = end - start;
  const bodyEnd = start + (length & ~15);
  for (let offset = start; offset < bodyEnd; offset += 16) {
    h1 ^= Math.imul(rotateLeft(Math.imul(readWord(bytes, offset), c1), 15), c2);
    h1 = (Math.imul(rotateLeft(h1, 19) + h2, 5) + 0x561ccd1b) | 0;
    h2 ^= Math.imul(rotateLeft(Math.imul(readWord(bytes, offset + 4), c2), 16), c3);
    h2 = (Math.imul(rotateLeft(h2, 17) + h3, 5) + 0x0bcaa747) | 0;
    h3 ^= Math.imul(rotateLeft(Math.imul(readWord(bytes, offset + 8), c3), 17), c4);
    h3 = (Math.imul(rotateLeft(h3, 15) + h4, 5) + 0x96cd1c35) | 0;
    h4 ^= Math.imul(rotateLeft(Math.imul(readWord(bytes, offset + 12), c4), 18), c1);
    h4 = (Math.imul(rotateLeft(h4, 13) + h1, 5) + 0x32ac3b17) | 0;
  }
  const tailBytes = end - bodyEnd;
  if (tailBytes > 12)
    h4 ^= Math.imul(rotateLeft(Math.imul(readTailWord(bytes, bodyEnd + 12, end), c4), 18), c1);
  if (tailBytes > 8)
    h3 ^= Math.imul(rotateLeft(Math.imul(readTailWord(bytes, bodyEnd + 8, end), c3), 17), c4);
  if (tailBytes > 4)
    h2 ^= Math.imul(rotateLeft(Math.imul(readTailWord(bytes, bodyEnd + 4, end), c2), 16), c3);
  if (tailBytes > 0) h1 ^= Math.imul(rotateLeft(Math.imul(readTailWord(bytes, bodyEnd, end), c1), 15), c2);
  h1 ^= length;
  h2 ^= length;
  h3 ^= length;
  h4 ^= length;
  h1 = (h1 + h2 + h3 + h4) | 0;
  h2 = (h2 + h1) | 0;
  h3 = (h3 + h1) | 0;
  h4 = (h4 + h1) | 0;
  h1 = finalMix(h1);
  h2 = finalMix(h2);
  h3 = finalMix(h3);
  h4 = finalMix(h4);
  h1 = (h1 + h2 + h3 + h4) | 0;
  h2 = (h2 + h1) | 0;
  return { high: h1 >>> 0, low: h2 >>> 0 };
}

/** Compares two tokens in ring order, for sorting. */
export function compareTokens(left: Token, right: Token): number {
  return left.high - right.high || left.low - right.low;
}

/** Formats a token for display, as 16 hexadecimal digits. */
export function formatToken({ high, low }: Token): string {
  return high.toString(16).padStart(8, '0') + low.toString(16).padStart(8, '0');
}

/** The partition that contains a token. `partitionCount` must be a power of two, at most 2^16. */
export function partitionOf(token: Token, partitionCount: number): number {
  return partitionOfHighBits(token.high, partitionCount);
}

/** Like `partitionOf`, given only the token's upper 32 bits, as a signed or unsigned number. */
export function partitionOfHighBits(tokenHigh: number, partitionCount: number): number {
  return partitionCount === 1 ? 0 : tokenHigh >>> (Math.clz32(partitionCount) + 1);
}

/** Returns the next token in ring order; undefined if `token` is the largest. */
export function nextToken(token: Token): Token | undefined {
  if (token.low < 0xffff_ffff) return { high: token.high, low: token.low + 1 };
  return token.high < 0xffff_ffff ? { high: token.high + 1, low: 0 } : undefined;
}

export function isInRange(token: Token, range: TokenRange): boolean {
  return compareTokens(token, range.first) >= 0 && compareTokens(token, range.last) <= 0;
}
