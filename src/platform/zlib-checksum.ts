/**
 * CRC-32 by zlib: about twenty times as fast as `core/crc32.ts` on large values. For keys and headers `core/crc32.ts` is quicker, since the
 * call into native code costs more than reading the bytes.
 */

import { crc32 as nativeCrc32 } from 'node:zlib';
import { crc32, type Checksum } from '../core/crc32.ts';

/**
 * Up to this size the TypeScript CRC is used. The two are equally fast at about 300 bytes (measured), not counting the array view
 * that zlib needs.
 */
const plainBytesMax = 256;

export const zlibChecksum: Checksum = (bytes, seed = 0, start = 0, end = bytes.length) => {
  if (end - start <= plainBytesMax) return crc32(bytes, seed, start, end);
  const isWhole = start === 0 && end === bytes.length;
  return nativeCrc32(isWhole ? bytes : bytes.subarray(start, end), seed);
};
