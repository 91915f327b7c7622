/**
 * The keys of the B+trees that store large collections, encoded so that byte order equals logical order.
 *
 *   by name    u32 hash of the name, name. The hash spreads out elements that are added together, and serves as a stateless scan cursor
 *   by score   8 bytes of the score, member
 */

import { readUint32, writeUint32 } from '../bytes/bytes.ts';
import { murmurHash } from '../ring/token.ts';

/** The sizes of the hash prefix and the score prefix of a key. */
export const [hashBytes, scoreBytes] = [4, 8];
const signBit = 0x8000_0000;
/** A shared scratch buffer. Creating a `DataView` for each call would cost more than the rest of the call. */
const scoreView = new DataView(new ArrayBuffer(scoreBytes));

export function encodeNameKey(name: Uint8Array): Uint8Array {
  const key = new Uint8Array(hashBytes + name.length);
  writeUint32(key, 0, murmurHash(name).high);
  key.set(name, hashBytes);
  return key;
}

/** The smallest key with this hash. */
export function minKeyForHash(hash: number): Uint8Array {
  const key = new Uint8Array(hashBytes);
  writeUint32(key, 0, hash);
  return key;
}

export function decodeKeyHash(key: Uint8Array): number {
  return readUint32(key, 0);
}

/** Encodes a score and a member as a key. If `member` is omitted, the key sorts before all members with this score. */
export function encodeScoreKey(score: number, member: Uint8Array = new Uint8Array(0)): Uint8Array {
  const key = new Uint8Array(scoreBytes + member.length);
  // Adding zero normalises -0 to 0, so that both get the same key.
  scoreView.setFloat64(0, score + 0);
  const [high, low] = [scoreView.getUint32(0), scoreView.getUint32(4)];
  // Negative numbers sort in reverse byte order, so their bits are inverted.
  const isNegative = (high & signBit) !== 0;
  writeUint32(key, 0, isNegative ? ~high : high ^ signBit);
  writeUint32(key, 4, isNegative ? ~low : low);
  key.set(member, scoreBytes);
  return key;
}

export function decodeKeyScore(key: Uint8Array): number {
  const [high, low] = [readUint32(key, 0), readUint32(key, 4)];
  const isNegative = (high & signBit) === 0;
  scoreView.setUint32(0, isNegative ? ~high : high ^ signBit);
  scoreView.setUint32(4, isNegative ? ~low : low);
  return scoreView.getFloat64(0);
}
