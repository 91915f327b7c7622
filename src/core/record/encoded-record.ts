/** Reads individual fields of an encoded record (record.ts) without decoding the whole record. */

import { readUint16, readUint48 } from '../bytes/bytes.ts';
import { outOfRange, StoreError } from '../errors.ts';
import type { KeyBytes } from './key-bytes.ts';
import { recordKeyOffset, tombstoneFlag } from './record.ts';
import type { Token } from '../ring/token.ts';
import type { Partitioner } from '../ring/partitioner.ts';

/** Offset of the 48-bit expiry in an encoded record with a key of this length. */
export function recordExpiryOffset(keyLength: number): number {
  return recordKeyOffset + keyLength + 16;
}

/**
 * Computes the token of the encoded record from `start` to `end`. The record must already have been verified. Throws
 * `RECORD_INVALID` if the key extends past `end`.
 */
export function computeEncodedToken(
  bytes: Uint8Array,
  partitioner: Partitioner,
  start: number,
  end: number,
): Token {
  const keyStart = start + recordKeyOffset;
  const keyEnd = keyStart + readUint16(bytes, start + 6);
  if (keyEnd > end) throw new StoreError('RECORD_INVALID', 'the key extends past the end of the record');
  return partitioner.tokenOf(bytes, keyStart, keyEnd);
}

/** Whether the encoded record at `start` is a tombstone or has an expiry time. The record must already have been verified. */
export function isEncodedDeleteOrExpiry(bytes: Uint8Array, start: number): boolean {
  const keyLength = readUint16(bytes, start + 6);
  const flags = bytes[start + recordKeyOffset + keyLength + 22] ?? outOfRange();
  return (flags & tombstoneFlag) !== 0 || readEncodedExpiry(bytes, start) !== 0;
}

/** The expiry time of the encoded record at `start`; 0 if it has none. The record must already have been verified. */
export function readEncodedExpiry(bytes: Uint8Array, start: number): number {
  return readUint48(bytes, start + recordExpiryOffset(readUint16(bytes, start + 6)));
}

/** The key of the encoded record at `start`. The record must already have been verified. */
export function readEncodedKey(bytes: Uint8Array, start: number): KeyBytes {
  return { source: bytes, keyStart: start + recordKeyOffset, keyLength: readUint16(bytes, start + 6) };
}

/** The wall-clock part of the timestamp of the encoded record at `start`. The record must already have been verified. */
export function readEncodedWallMs(bytes: Uint8Array, start: number): number {
  return readUint48(bytes, start + recordKeyOffset + readUint16(bytes, start + 6) + 8);
}
