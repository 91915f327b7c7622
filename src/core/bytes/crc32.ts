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
  const before = tables[index - 256] ?? outOfRange();
  tables[index] = (tables[before & 0xff] ?? outOfRange()) ^ (before >>> 8);
}

/** The table entry for a byte followed by `zeros` zero bytes. */
function word(zeros: number, byte: number): number {
  return tables[(zeros << 8) | (byte & 0xff)] ?? outOfRange();
}

export const crc32: Checksum = (bytes, seed = 0, start = 0, end = bytes.length) => {
  let remainder = ~seed;
  let index = start;
  const whole = end - 7;
  const view = end - start < viewedBytesMin ? undefined : viewOfRepeated(bytes);
  if (view === undefined) {
    for (; index < whole; index += 8) {
      remainder = eightBytes(remainder ^ fourBytes(bytes, index), fourBytes(bytes, index + 4));
    }
  } else {
    for (; index < whole; index += 8) {
      remainder = eightBytes(remainder ^ view.getInt32(index, true), view.getInt32(index + 4, true));
    }
  }
  for (; index < end; index++) {
    remainder = word(0, remainder ^ (bytes[index] ?? 0)) ^ (remainder >>> 8);
  }
  return ~remainder >>> 0;
};

/** Advances the CRC by eight bytes. `low` is the first four bytes, already XORed with the running remainder. */
function eightBytes(low: number, high: number): number {
  return (
    word(7, low) ^
    word(6, low >>> 8) ^
    word(5, low >>> 16) ^
    word(4, low >>> 24) ^
    word(3, high) ^
    word(2, high >>> 8) ^
    word(1, high >>> 16) ^
    word(0, high >>> 24)
  );
}

function fourBytes(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at] ?? 0) |
    ((bytes[at + 1] ?? 0) << 8) |
    ((bytes[at + 2] ?? 0) << 16) |
    ((bytes[at + 3] ?? 0) << 24)
  );
}

/** Minimum range length for using a `DataView`. For shorter ranges, looking up the view would cost more than it saves. */
const viewedBytesMin = 32;
/** The array that was checksummed last, and its `DataView` if it was checksummed twice in a row. */
let latest: Uint8Array | undefined;
let latestView: DataView | undefined;

/**
 * Returns a `DataView` of an array that is checksummed at least twice in a row. A view reads four bytes at once, which cuts the time by a
 * third. But creating a view pays off only for an array that holds hundreds of records.
 */
function viewOfRepeated(bytes: Uint8Array): DataView | undefined {
  if (bytes !== latest) {
    latest = bytes;
    latestView = undefined;
    return undefined;
  }
  return (latestView ??= new DataView(bytes.buffer, bytes.byteOffset, bytes.length));
}

/**
 * Combines the CRCs of two adjacent byte ranges without reading the bytes, like Mark Adler's `crc32_combine` in zlib. Apart from its
 * initial and final complement, a CRC is a polynomial remainder, and appending a byte multiplies that remainder by x^8.
 */
export function joinChecksums(first: number, second: number, secondBytes: number): number {
  return (shifted(first, secondBytes) ^ second) >>> 0;
}

/** Derives the CRC of a suffix from the CRC of the whole range, the CRC of the prefix, and the length of the suffix. */
export function checksumOfRest(whole: number, first: number, restBytes: number): number {
  return joinChecksums(first, whole, restBytes);
}

/** Entry n is x^(2^n), modulo the CRC polynomial. The highest bit is the coefficient of x^0. */
const powers = new Int32Array(32);
for (let index = 0, power = 1 << 30; index < powers.length; index++) {
  powers[index] = power;
  power = product(power, power);
}

/**
 * Multiplies two polynomials modulo the CRC polynomial. The loop is branch-free because the CPU would mispredict half of the branches,
 * which would triple the time.
 */
function product(left: number, right: number): number {
  let sum = 0;
  for (let bit = 31; bit >= 0; bit--) {
    sum ^= right & -((left >>> bit) & 1);
    right = timesX(right);
  }
  return sum;
}

function timesX(polynomial: number): number {
  return (polynomial >>> 1) ^ (0xedb88320 & -(polynomial & 1));
}

/** Caches the factor x^(8 × length) for each short length, since most values in a store share a few lengths. 0 means not yet computed. */
const factors = new Int32Array(4096);

/**
 * A lookup table that multiplies a CRC by the factor for the length `productsBytes`, with one lookup per byte of the CRC. Filling the table
 * costs as much as a hundred multiplications, so it is refilled for another length only after 256 misses for that length.
 */
const products = new Int32Array(4 * 256);
let productsBytes = -1;
const timesWithout = new Uint8Array(factors.length);

/** Multiplies a CRC by x^(8 × `bytes`), modulo the polynomial. */
function shifted(crc: number, bytes: number): number {
  if (bytes === productsBytes) {
    return (
      (products[crc & 0xff] ?? outOfRange()) ^
      (products[0x100 | ((crc >>> 8) & 0xff)] ?? outOfRange()) ^
      (products[0x200 | ((crc >>> 16) & 0xff)] ?? outOfRange()) ^
      (products[0x300 | (crc >>> 24)] ?? outOfRange())
    );
  }
  if (bytes >= factors.length) return product(factorOf(bytes), crc);
  factors[bytes] ||= factorOf(bytes);
  const factor = factors[bytes] ?? outOfRange();
  const times = (timesWithout[bytes] ?? outOfRange()) + 1;
  timesWithout[bytes] = times;
  if (times === 256) fillProducts(bytes, factor);
  return product(factor, crc);
}

function fillProducts(bytes: number, factor: number): void {
  // Multiplication is linear, so fill the single-bit entries first and XOR them to get the rest. The highest bit is x^0.
  for (let bit = 31, ofBit = factor; bit >= 0; bit--, ofBit = timesX(ofBit)) {
    products[(bit >>> 3) * 256 + (1 << (bit & 7))] = ofBit;
  }
  for (let first = 0; first < products.length; first += 256) {
    for (let byte = 1; byte < 256; byte++) {
      const lowest = byte & -byte;
      products[first + byte] =
        (products[first + lowest] ?? outOfRange()) ^ (products[first + (byte ^ lowest)] ?? outOfRange());
    }
  }
  productsBytes = bytes;
}

function factorOf(bytes: number): number {
  let factor = 1 << 31;
  // `powers[3]` is x^8, the factor for one byte. The powers repeat after 32 entries.
  for (let rest = bytes, index = 3; rest > 0; rest = Math.floor(rest / 2), index++) {
    if (rest % 2 === 1) factor = product(powers[index & 31] ?? outOfRange(), factor);
  }
  return factor;
}
