/** Lengths and strings in the dump format of Redis. A length has 6, 14, 32 or 64 bits, depending on its first byte. */

import { CommandError } from '../protocol/reply.ts';
import { decompress, type DumpReader } from './compact-encodings.ts';
import { sizeText } from '../../../core/text/format-size.ts';

export interface DumpLimits {
  /** The maximum size of a decompressed string. */
  readonly bytesMax: number;
}

/** Reads a string, which may be stored as an integer or compressed. Throws `CommandError` for a compressed string over the limit. */
export function stringIn(reader: DumpReader, { bytesMax }: DumpLimits): Buffer {
  const code = reader.bytes[reader.at] ?? 0;
  if (code < 0xc0) return reader.take(lengthIn(reader));
  reader.byte();
  if (code <= 0xc2) return Buffer.from(String(reader.integer(2 ** (code - 0xc0))));
  if (code !== 0xc3) throw new RangeError('unknown string encoding');
  const [packed, length] = [lengthIn(reader), lengthIn(reader)];
  if (length > bytesMax) throw tooLong(length, bytesMax);
  return decompress(reader.take(packed), length);
}

/** Reads the header of a string, and returns the number of bytes that follow it. */
export function stringBytesIn(reader: DumpReader): number {
  const code = reader.bytes[reader.at] ?? 0;
  if (code < 0xc0) return lengthIn(reader);
  reader.byte();
  if (code <= 0xc2) return 2 ** (code - 0xc0);
  if (code !== 0xc3) throw new RangeError('unknown string encoding');
  const packed = lengthIn(reader);
  lengthIn(reader);
  return packed;
}

export function tooLong(bytes: number, bytesMax: number): CommandError {
  return new CommandError(
    `VALUE_TOO_LARGE the value is ${sizeText(bytes)}, but the limit is ${sizeText(bytesMax)}`,
  );
}

export function lengthIn(reader: DumpReader): number {
  return Number(wideLengthIn(reader));
}

/** Reads a length as a bigint, since it may use all 64 bits. */
export function wideLengthIn(reader: DumpReader): bigint {
  const code = reader.byte();
  if (code < 0x40) return BigInt(code);
  if (code < 0x80) return BigInt(((code & 0x3f) << 8) | reader.byte());
  if (code === 0x80) return BigInt(reader.take(4).readUInt32BE());
  if (code === 0x81) return reader.take(8).readBigUInt64BE();
  throw new RangeError('unknown length encoding');
}

export function lengthBytes(length: number | bigint): Buffer {
  if (length < 0x40) return Buffer.of(Number(length));
  if (length < 0x4000) return Buffer.of(0x40 | (Number(length) >>> 8), Number(length) & 0xff);
  const isWide = length >= 2 ** 32;
  const bytes = Buffer.alloc(isWide ? 9 : 5, isWide ? 0x81 : 0x80);
  if (isWide) bytes.writeBigUInt64BE(BigInt(length), 1);
  else bytes.writeUInt32BE(Number(length), 1);
  return bytes;
}
