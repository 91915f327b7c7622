/**
 * CRC-32 (IEEE 802.3, reflected polynomial 0xEDB88320) in plain TypeScript.
 *
 * Computes the same checksum as `zlib.crc32`, for browsers and simulations, which lack zlib. Tests use this implementation as the
 * reference. It processes eight bytes at a time (Kounavis and Berry, "A systematic approach to building high performance software-based CRC
 * generators", 2005), which is nearly three times as fast as byte by byte.
 */

import { outOfRange } from '../errors.ts';

/**
 * Returns the unsigned 32-bit CRC of `bytes`, or of the range from `start` to `end` (exclusive). `seed` is the CRC of any preceding bytes.
 * The function accepts a range because creating a short subarray costs as much as checksumming it.
 */
export type Checksum = (bytes: Uint8Array, seed?: number, start?: number, end?: number) => number;

/** Eight tables of 256 entries. Table n holds the CRC of each byte value followed by n zero bytes. */
const tables = new Int32Array(8 * 256);
for (let index = 0; index < 256; index++) {
  let remainder = index;
  for (let bit = 0; bit < 8; bit++) {
    remainder = remainder & 1 ? (remainder >>> 1) ^ 0xedb88320 : remainder >>> 1;
  }
  tables[index] = remainder;
}
for (let index = 256; index < tables.length; index++) {
  const previous = tables[index - 256] ?? outOfRange();
  tables[index] = (tables[previous & 0xff] ?? outOfRange()) ^ (previous >>> 8);
}

/** The table entry for a byte followed by `zeros` zero bytes. */
function tableEntry(zeros: number, byte: number): number {
  return tables[(zeros << 8) | (byte & 0xff)] ?? outOfRange();
}

export const crc32: Checksum = (bytes, seed = 0, start = 0, end = bytes.length) => {
  let remainder = ~seed;
  let index = start;
  const blocksEnd = end - 7;
  const view = end - start < viewBytesMin ? undefined : getCachedView(bytes);
  if (view === undefined) {
    for (; index < blocksEnd; index += 8) {
      remainder = updateEightBytes(remainder ^ readInt32LE(bytes, index), readInt32LE(bytes, index + 4));
    }
  } else {
    for (; index < blocksEnd; index += 8) {
      remainder = updateEightBytes(remainder ^ view.getInt32(index, true), view.getInt32(index + 4, true));
    }
  }
  for (; index < end; index++) {
    remainder = tableEntry(0, remainder ^ (bytes[index] ?? 0)) ^ (remainder >>> 8);
  }
  return ~remainder >>> 0;
};

/** Advances the CRC by eight bytes. `low` is the first four bytes, already XORed with the running remainder. */
function updateEightBytes(low: number, high: number): number {
  return (
    tableEntry(7, low) ^
    tableEntry(6, low >>> 8) ^
    tableEntry(5, low >>> 16) ^
    tableEntry(4, low >>> 24) ^
    tableEntry(3, high) ^
    tableEntry(2, high >>> 8) ^
    tableEntry(1, high >>> 16) ^
    tableEntry(0, high >>> 24)
  );
}

function readInt32LE(bytes: Uint8Array, offset: number): number {
  return (
    (bytes[offset] ?? 0) |
    ((bytes[offset + 1] ?? 0) << 8) |
    ((bytes[offset + 2] ?? 0) << 16) |
    ((bytes[offset + 3] ?? 0) << 24)
  );
}

/** Minimum range length for using a `DataView`. For shorter ranges, looking up the view would cost more than it saves. */
const viewBytesMin = 32;
/** The array that was checksummed last, and its `DataView` if it was checksummed twice in a row. */
let lastArray: Uint8Array | undefined;
let lastView: DataView | undefined;

/**
 * Returns a `DataView` of an array that is checksummed at least twice in a row. A view reads four bytes at once, which cuts the time by a
 * third. But creating a view pays off only for an array that holds hundreds of records.
 */
function getCachedView(bytes: Uint8Array): DataView | undefined {
  if (bytes !== lastArray) {
    lastArray = bytes;
    lastView = undefined;
    return undefined;
  }
  return (lastView ??= new DataView(bytes.buffer, bytes.byteOffset, bytes.length));
}

/**
 * Combines the CRCs of two adjacent byte ranges without reading the bytes, like Mark Adler's `crc32_combine` in zlib. Apart from its
 * initial and final complement, a CRC is a polynomial remainder, and appending a byte multiplies that remainder by x^8.
 */
export function combineChecksums(first: number, second: number, secondBytes: number): number {
  return (shiftCrc(first, secondBytes) ^ second) >>> 0;
}

/** Derives the CRC of a suffix from the CRC of the whole range, the CRC of the prefix, and the length of the suffix. */
export function suffixChecksum(totalCrc: number, prefixCrc: number, suffixBytes: number): number {
  return combineChecksums(prefixCrc, totalCrc, suffixBytes);
}

/** Entry n is x^(2^n), modulo the CRC polynomial. The highest bit is the coefficient of x^0. */
const powers = new Int32Array(32);
for (let index = 0, power = 1 << 30; index < powers.length; index++) {
  powers[index] = power;
  power = multiply(power, power);
}

/**
 * Multiplies two polynomials modulo the CRC polynomial. The loop is branch-free because the CPU would mispredict half of the branches,
 * which would triple the time.
 */
function multiply(left: number, right: number): number {
  let sum = 0;
  for (let bit = 31; bit >= 0; bit--) {
    sum ^= right & -((left >>> bit) & 1);
    right = multiplyByX(right);
  }
  return sum;
}

function multiplyByX(polynomial: number): number {
  return (polynomial >>> 1) ^ (0xedb88320 & -(polynomial & 1));
}

/** Caches the factor x^(8 × length) for each short length, since most values in a store share a few lengths. 0 means not yet computed. */
const factors = new Int32Array(4096);

/**
 * A lookup table that multiplies a CRC by the factor for the length `productsLength`, with one lookup per byte of the CRC. Filling the table
 * costs as much as a hundred multiplications, so it is refilled for another length only after 256 misses for that length.
 */
const products = new Int32Array(4 * 256);
let productsLength = -1;
const missCounts = new Uint8Array(factors.length);

/** Multiplies a CRC by x^(8 × `length`), modulo the polynomial. */
function shiftCrc(crc: number, length: number): number {
  if (length === productsLength) {
    return (
      (products[crc & 0xff] ?? outOfRange()) ^
      (products[0x100 | ((crc >>> 8) & 0xff)] ?? outOfRange()) ^
      (products[0x200 | ((crc >>> 16) & 0xff)] ?? outOfRange()) ^
      (products[0x300 | (crc >>> 24)] ?? outOfRange())
    );
  }
  if (length >= factors.length) return multiply(computeFactor(length), crc);
  factors[length] ||= computeFactor(length);
  const factor = factors[length] ?? outOfRange();
  const misses = (missCounts[length] ?? outOfRange()) + 1;
  missCounts[length] = misses;
  if (misses === 256) fillProducts(length, factor);
  return multiply(factor, crc);
}

function fillProducts(length: number, factor: number): void {
  // Multiplication is linear, so fill the single-bit entries first and XOR them to get the rest. The highest bit is x^0.
  for (let bit = 31, bitProduct = factor; bit >= 0; bit--, bitProduct = multiplyByX(bitProduct)) {
    products[(bit >>> 3) * 256 + (1 << (bit & 7))] = bitProduct;
  }
  for (let tableStart = 0; tableStart < products.length; tableStart += 256) {
    for (let byte = 1; byte < 256; byte++) {
      const lowestBit = byte & -byte;
      products[tableStart + byte] =
        (products[tableStart + lowestBit] ?? outOfRange()) ^
        (products[tableStart + (byte ^ lowestBit)] ?? outOfRange());
    }
  }
  productsLength = length;
}

function computeFactor(length: number): number {
  let factor = 1 << 31;
  // `powers[3]` is x^8, the factor for one byte. The powers repeat after 32 entries.
  for (let rest = length, index = 3; rest > 0; rest = Math.floor(rest / 2), index++) {
    if (rest % 2 === 1) factor = multiply(powers[index & 31] ?? outOfRange(), factor);
  }
  return factor;
}
