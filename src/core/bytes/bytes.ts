/**
 * Byte-string comparison for keys and encoded records.
 *
 * A key may be any bytes. It reaches its replicas without being decoded to text, so keys that are invalid UTF-8 stay distinct.
 */

import { outOfRange } from '../errors.ts';

export function equalBytes(left: Uint8Array, right: Uint8Array): boolean {
  if (left.length !== right.length) return false;
  for (let index = 0; index < left.length; index++) {
    if (left[index] !== right[index]) return false;
  }
  return true;
}

/** Compares `length` bytes at two offsets. Both ranges must be in bounds. */
export function equalRanges(
  left: Uint8Array,
  leftStart: number,
  right: Uint8Array,
  rightStart: number,
  length: number,
): boolean {
  for (let index = 0; index < length; index++) {
    if (left[leftStart + index] !== right[rightStart + index]) return false;
  }
  return true;
}

/** A range of a larger array, from `start` (inclusive) to `end` (exclusive). */
export interface ByteRange {
  readonly source: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** Copies a range to `target` at `targetStart`; the caller has checked that it fits. */
export function copyRange({ source, start, end }: ByteRange, target: Uint8Array, targetStart: number): void {
  target.set(start === 0 && end === source.length ? source : source.subarray(start, end), targetStart);
}

/** Copies a short range, such as a key, without creating a subarray, which would cost more than the copy. Both ranges must be in bounds. */
export function copyShort(
  source: Uint8Array,
  start: number,
  length: number,
  target: Uint8Array,
  targetStart: number,
): void {
  if (length > shortBytesMax) {
    target.set(source.subarray(start, start + length), targetStart);
    return;
  }
  for (let index = 0; index < length; index++)
    target[targetStart + index] = source[start + index] ?? outOfRange();
}

const shortBytesMax = 64;

/** Compares lexicographically by unsigned bytes; a proper prefix sorts first. Returns a negative number, zero or a positive number. */
export function compareBytes(left: Uint8Array, right: Uint8Array): number {
  const commonLength = Math.min(left.length, right.length);
  for (let index = 0; index < commonLength; index++) {
    const difference = (left[index] ?? outOfRange()) - (right[index] ?? outOfRange());
    if (difference !== 0) return difference;
  }
  return left.length - right.length;
}

/** Reads an unsigned 32-bit big-endian integer; the caller has checked the bounds. */
export function readUint32(bytes: Uint8Array, offset: number): number {
  return (
    (((bytes[offset] ?? 0) << 24) |
      ((bytes[offset + 1] ?? 0) << 16) |
      ((bytes[offset + 2] ?? 0) << 8) |
      (bytes[offset + 3] ?? 0)) >>>
    0
  );
}

/** Reads an unsigned 16-bit big-endian integer; the caller has checked the bounds. */
export function readUint16(bytes: Uint8Array, offset: number): number {
  return ((bytes[offset] ?? 0) << 8) | (bytes[offset + 1] ?? 0);
}

/** Reads an unsigned 48-bit big-endian integer; the caller has checked the bounds. */
export function readUint48(bytes: Uint8Array, offset: number): number {
  return readUint16(bytes, offset) * 0x1_0000_0000 + readUint32(bytes, offset + 2);
}

/** Writes an unsigned 32-bit big-endian integer. */
export function writeUint32(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value >>> 24;
  bytes[offset + 1] = value >>> 16;
  bytes[offset + 2] = value >>> 8;
  bytes[offset + 3] = value;
}

/** Writes an unsigned 16-bit big-endian integer. */
export function writeUint16(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value >>> 8;
  bytes[offset + 1] = value;
}

/** Writes an unsigned 48-bit big-endian integer. */
export function writeUint48(bytes: Uint8Array, offset: number, value: number): void {
  writeUint16(bytes, offset, Math.floor(value / 0x1_0000_0000));
  writeUint32(bytes, offset + 2, value >>> 0);
}

/** Counts the leading items that fit in `bytesMax`. The first item is always included, even if it is too large. */
export function countFitting<Item>(
  items: readonly Item[],
  bytesMax: number,
  bytesOf: (item: Item) => number,
): number {
  let bytes = 0;
  const overflowIndex = items.findIndex((item) => (bytes += bytesOf(item)) > bytesMax);
  return overflowIndex < 0 ? items.length : Math.max(1, overflowIndex);
}

/** The least key that is greater than all keys with this prefix; undefined if there is none. */
export function prefixEnd(prefix: Uint8Array): Uint8Array | undefined {
  const last = prefix.findLastIndex((byte) => byte !== 0xff);
  if (last < 0) return undefined;
  return prefix.subarray(0, last + 1).map((byte, index) => (index === last ? byte + 1 : byte));
}
