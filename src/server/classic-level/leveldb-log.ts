/**
 * compat(0.1.0): reads the log format that LevelDB uses for its write-ahead logs and its list of tables (`MANIFEST`). Based on
 * `doc/log_format.md` and `db/log_reader.cc` of LevelDB 1.20.
 *
 *   file      blocks of 32 KiB, the last one shorter; if fewer than 7 bytes remain in a block, they are zero padding
 *   piece     0  u32  masked CRC-32C of type and data         (all integers little-endian)
 *             4  u16  length of the data
 *             6  u8   type: 1 whole record, 2 first piece, 3 middle piece, 4 last piece
 *             7       data
 */

import type { DiskFile } from '../../ports/disk.ts';

/** Called for each corrupt part of a file. */
export type OnDamage = (damage: {
  readonly file: string;
  readonly offset: number;
  readonly reason: string;
}) => void;

const blockBytes = 32 * 1024;
const pieceHeaderBytes = 7;
const [wholeRecord, recordStart, recordEnd] = [1, 2, 4];

/**
 * Yields the records of a log. If a crash truncated the last record, no corruption is reported, because that record was never acknowledged.
 */
export async function* logRecords(file: DiskFile, onDamage: OnDamage): AsyncGenerator<Uint8Array> {
  const size = await file.size();
  const block = new Uint8Array(blockBytes);
  let pieces: Uint8Array[] | undefined;
  for (let start = 0; start < size; start += blockBytes) {
    const length = await file.read(block, start);
    for (let at = 0; at + pieceHeaderBytes <= length;) {
      const dataBytes = (block[at + 4] ?? 0) | ((block[at + 5] ?? 0) << 8);
      const kind = block[at + 6] ?? 0;
      const end = at + pieceHeaderBytes + dataBytes;
      // The rest of the block was preallocated but never written.
      if (kind === 0 && dataBytes === 0) break;
      if (end > length && length < blockBytes) return;
      const isIntact = end <= length && readMasked(block, at) === crc32c(block, at + 6, end);
      const begins = kind === wholeRecord || kind === recordStart;
      if (!isIntact || (!begins && pieces === undefined) || (begins && pieces !== undefined)) {
        onDamage({ file: file.path, offset: start + at, reason: 'a log record is incomplete' });
        pieces = undefined;
      }
      if (!isIntact) break;
      if (begins) pieces = [];
      pieces?.push(block.slice(at + pieceHeaderBytes, end));
      if (pieces !== undefined && (kind === wholeRecord || kind === recordEnd)) {
        yield joined(pieces);
        pieces = undefined;
      }
      at = end;
    }
  }
}

/**
 * Reads and unmasks a checksum. LevelDB masks each CRC (rotates it and adds a constant), because a CRC is weak over data that contains
 * embedded CRCs.
 */
export function readMasked(bytes: Uint8Array, at: number): number {
  const turned = (readLittle32(bytes, at) - 0xa282ead8) >>> 0;
  return ((turned >>> 17) | (turned << 15)) >>> 0;
}

export function readLittle32(bytes: Uint8Array, at: number): number {
  const [low, second, third, high] = [bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]];
  return ((low ?? 0) | ((second ?? 0) << 8) | ((third ?? 0) << 16) | ((high ?? 0) << 24)) >>> 0;
}

const crcTable = Uint32Array.from({ length: 256 }, (_, byte) => {
  let remainder = byte;
  for (let bit = 0; bit < 8; bit++) remainder = (remainder >>> 1) ^ (remainder & 1 ? 0x82f63b78 : 0);
  return remainder;
});

/** CRC-32C (Castagnoli) of the bytes from `start` (inclusive) to `end` (exclusive). */
export function crc32c(bytes: Uint8Array, start: number, end: number): number {
  let remainder = -1;
  for (let at = start; at < end; at++) {
    remainder = (crcTable[(remainder ^ (bytes[at] ?? 0)) & 0xff] ?? 0) ^ (remainder >>> 8);
  }
  return ~remainder >>> 0;
}

/** Reads little-endian integers and byte strings sequentially from a LevelDB record. */
export class LittleCursor {
  readonly bytes: Uint8Array;
  at: number;

  constructor(bytes: Uint8Array, at = 0) {
    this.bytes = bytes;
    this.at = at;
  }

  get isAtEnd(): boolean {
    return this.at >= this.bytes.length;
  }

  /** Reads a varint: seven bits per byte, least significant first. The top bit means that another byte follows. */
  varint(): number {
    for (let value = 0, unit = 1; ; unit *= 128) {
      const byte = this.bytes[this.at++] ?? 0;
      value += (byte & 0x7f) * unit;
      if (byte < 0x80) return value;
    }
  }

  /** Reads a little-endian integer of `length` bytes, at most eight. */
  little(length: number): number {
    return this.take(length).reduceRight((value, byte) => value * 256 + byte, 0);
  }

  take(length: number): Uint8Array {
    this.at += length;
    return this.bytes.subarray(this.at - length, this.at);
  }

  /** Reads a length, then that many bytes. */
  text(): Uint8Array {
    return this.take(this.varint());
  }
}

function joined(pieces: readonly Uint8Array[]): Uint8Array {
  const [only] = pieces;
  if (only !== undefined && pieces.length === 1) return only;
  const whole = new Uint8Array(pieces.reduce((bytes, piece) => bytes + piece.length, 0));
  let at = 0;
  for (const piece of pieces) {
    whole.set(piece, at);
    at += piece.length;
  }
  return whole;
}
