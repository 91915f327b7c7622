/**
 * CRC-32 using zlib, which is about twenty times as fast as `core/bytes/crc32.ts` on large values. For keys and headers, `core/bytes/crc32.ts` is
 * faster, because the overhead of a native call dominates.
 */

import { crc32 as nativeCrc32 } from 'node:zlib';
import { crc32, type Checksum } from '../core/bytes/crc32.ts';

/**
 * Inputs up to this size use the TypeScript implementation. The measured break-even point is about 300 bytes, excluding the cost of the
 * array view that zlib needs.
 */
const jsCrcBytesMax = 256;

export const zlibChecksum: Checksum = (bytes, seed = 0, start = 0, end = bytes.length) => {
  if (end - start <= jsCrcBytesMax) return crc32(bytes, seed, start, end);
  const isFullRange = start === 0 && end === bytes.length;
  return nativeCrc32(isFullRange ? bytes : bytes.subarray(start, end), seed);
};
