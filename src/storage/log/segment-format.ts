/**
 * The on-disk format of a log segment. Integers are big-endian. This module only encodes and decodes; it does no I/O.
 *
 *   segment  0  u32  magic "MDSG"
 *            4  u16  format, 1
 *            6  u16  1 if the file was recycled from an older segment, else 0
 *            8  u32  first segment id covered
 *           12  u32  last segment id covered; equals the first until compaction merges segments
 *           16  u32  generation, 1 when written by a commit, higher when written by a compaction
 *           20  u32  batch mark: a random number that starts every batch of this segment
 *           24  u48  sequence number at which the segment starts
 *           30  u16  slot size of the doublewrite buffer (doublewrite.ts) ÷ 64; 0 if the segment has none
 *           32  u32  CRC-32 of bytes 0 to 31
 *           36       the doublewrite buffer, if any, then batches
 *   batch    0  u32  batch mark of the segment
 *            4  u32  payload bytes
 *            8  u32  number of entries
 *           12  u48  sequence number: count of entries ever appended to the log before this batch
 *           18  u16  zero
 *           20  u32  CRC-32 of bytes 0 to 19 and the payload
 *           24       payload: entries
 *   entry    0  u32  length of the whole entry
 *            4  u32  CRC-32 of the entry from offset 8
 *            8  u8   kind: 1 record, 2 drop (removes a key from this store only)
 *            9  u8   length of the key space name
 *           10       key space name, followed by the payload
 *   record payload   an encoded record (core/record/record.ts)
 *   drop payload     u16 key length, key, u48 wall milliseconds, u16 counter, u8 actor length, actor
 *
 * The key space name is empty for the records that this node stores as a replica. It is `.claims` for Paxos promises, `.commits` for
 * direct commits, the name of the tree for B+tree pages, and the id of the target node for hints.
 *
 * The batch mark is random so that recovery, when it searches for the next valid batch, cannot mistake bytes inside a client's value for a
 * batch. Sequence numbers count entries, so a gap between two batches or segments shows how many acknowledged entries are missing.
 */

import {
  readUint16,
  readUint32,
  readUint48,
  writeUint16,
  writeUint32,
  writeUint48,
} from '../../core/bytes/bytes.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import type { Dot } from '../../core/record/dot.ts';
import { entryHeaderBytes } from '../../core/record/entry-run.ts';

export { entryHeaderBytes, recordKind } from '../../core/record/entry-run.ts';

export const segmentHeaderBytes = 36;
export const batchHeaderBytes = 24;
/** The unit in which the header counts the size of a doublewrite slot. */
export const slotBytesMin = 64;
export const dropKind = 2;
/** The generation of a segment that has never been compacted. */
export const firstGeneration = 1;

const segmentMagic = 0x4d445347;
export const segmentFormat = 1;

export interface SegmentHeader {
  readonly firstId: number;
  readonly lastId: number;
  readonly generation: number;
  readonly batchMark: number;
  readonly sequence: number;
  /** Whether the file was recycled from an older segment. Old bytes may remain wherever they have not been overwritten. */
  readonly isReused: boolean;
  /** The slot size of the doublewrite buffer; 0 if there is none, as in the output of a compaction. */
  readonly slotBytes: number;
}

export interface BatchHeader {
  readonly batchMark: number;
  readonly payloadBytes: number;
  readonly entryCount: number;
  readonly sequence: number;
  readonly checksum: number;
}

/** A parsed entry header, with offsets into the buffer from which it was read. */
export interface EntryView {
  readonly kind: number;
  /** Offset of the entry in the buffer. */
  readonly start: number;
  readonly length: number;
  readonly spaceName: string;
  readonly payloadStart: number;
}

/** A log entry that removes, from this store only, every version of a key up to and including `dot`. */
export interface Drop {
  readonly key: Uint8Array;
  readonly dot: Dot;
}

export function encodeSegmentHeader(header: SegmentHeader, checksum: Checksum): Uint8Array {
  const bytes = new Uint8Array(segmentHeaderBytes);
  writeUint32(bytes, 0, segmentMagic);
  writeUint16(bytes, 4, segmentFormat);
  writeUint16(bytes, 6, header.isReused ? 1 : 0);
  writeUint32(bytes, 8, header.firstId);
  writeUint32(bytes, 12, header.lastId);
  writeUint32(bytes, 16, header.generation);
  writeUint32(bytes, 20, header.batchMark);
  writeUint48(bytes, 24, header.sequence);
  writeUint16(bytes, 30, header.slotBytes / slotBytesMin);
  writeUint32(bytes, 32, checksum(bytes, 0, 0, 32));
  return bytes;
}

/** Reads the header; undefined if it is corrupt or of another format. */
export function decodeSegmentHeader(bytes: Uint8Array, checksum: Checksum): SegmentHeader | undefined {
  if (bytes.length < segmentHeaderBytes || readUint32(bytes, 0) !== segmentMagic) return undefined;
  if (readUint16(bytes, 4) !== segmentFormat) return undefined;
  if (readUint32(bytes, 32) !== checksum(bytes, 0, 0, 32)) return undefined;
  return {
    firstId: readUint32(bytes, 8),
    lastId: readUint32(bytes, 12),
    generation: readUint32(bytes, 16),
    batchMark: readUint32(bytes, 20),
    sequence: readUint48(bytes, 24),
    isReused: readUint16(bytes, 6) === 1,
    slotBytes: readUint16(bytes, 30) * slotBytesMin,
  };
}

/** Writes a batch header except for the checksum, which also covers the payload. */
export function writeBatchHeader(
  bytes: Uint8Array,
  offset: number,
  header: Omit<BatchHeader, 'checksum'>,
): void {
  writeUint32(bytes, offset, header.batchMark);
  writeUint32(bytes, offset + 4, header.payloadBytes);
  writeUint32(bytes, offset + 8, header.entryCount);
  writeUint48(bytes, offset + 12, header.sequence);
  writeUint16(bytes, offset + 18, 0);
}

/** Reads a batch header without verifying it; the caller has checked that it is within `bytes`. */
export function readBatchHeader(bytes: Uint8Array, offset: number): BatchHeader {
  return {
    batchMark: readUint32(bytes, offset),
    payloadBytes: readUint32(bytes, offset + 4),
    entryCount: readUint32(bytes, offset + 8),
    sequence: readUint48(bytes, offset + 12),
    checksum: readUint32(bytes, offset + 20),
  };
}

/** The checksum of a whole batch; the caller has checked its bounds. */
export function batchChecksum(
  bytes: Uint8Array,
  offset: number,
  payloadBytes: number,
  checksum: Checksum,
): number {
  const payloadStart = offset + batchHeaderBytes;
  const headerChecksum = checksum(bytes, 0, offset, offset + 20);
  return checksum(bytes, headerChecksum, payloadStart, payloadStart + payloadBytes);
}

/** Whether the entry at `offset` has consistent lengths and does not extend past `end`. */
export function entryFits(bytes: Uint8Array, offset: number, end: number): boolean {
  if (offset + entryHeaderBytes > end) return false;
  const length = readUint32(bytes, offset);
  return length >= entryHeaderBytes + (bytes[offset + 9] ?? 0) && offset + length <= end;
}

/** Whether an entry matches its checksum. The caller has checked its lengths with `entryFits`. */
export function isEntryIntact(bytes: Uint8Array, offset: number, checksum: Checksum): boolean {
  const length = readUint32(bytes, offset);
  return readUint32(bytes, offset + 4) === checksum(bytes, 0, offset + 8, offset + length);
}

/** Reads an entry header; the caller has checked its lengths with `entryFits`. */
export function readEntry(bytes: Uint8Array, offset: number): EntryView {
  const nameLength = bytes[offset + 9] ?? 0;
  const nameStart = offset + entryHeaderBytes;
  return {
    kind: bytes[offset + 8] ?? 0,
    start: offset,
    length: readUint32(bytes, offset),
    spaceName: nameLength === 0 ? '' : readAscii(bytes, nameStart, nameLength),
    payloadStart: nameStart + nameLength,
  };
}

/** Writes an entry header except for the checksum, and returns the offset of the payload. */
export function writeEntryHeader(
  bytes: Uint8Array,
  offset: number,
  header: { readonly length: number; readonly kind: number; readonly spaceName: Uint8Array },
): number {
  writeUint32(bytes, offset, header.length);
  bytes[offset + 8] = header.kind;
  bytes[offset + 9] = header.spaceName.length;
  if (header.spaceName.length > 0) bytes.set(header.spaceName, offset + entryHeaderBytes);
  return offset + entryHeaderBytes + header.spaceName.length;
}

/** Builds an entry with the kind and key space of another entry, whose bytes up to its payload are `header`. */
export function replacePayload(header: Uint8Array, payload: Uint8Array, checksum: Checksum): Uint8Array {
  const bytes = new Uint8Array(header.length + payload.length);
  bytes.set(header);
  bytes.set(payload, header.length);
  writeUint32(bytes, 0, bytes.length);
  writeUint32(bytes, 4, checksum(bytes, 0, 8, bytes.length));
  return bytes;
}

export function encodeDrop(drop: Drop): Uint8Array {
  const { key, dot } = drop;
  const bytes = new Uint8Array(11 + key.length + dot.actor.length);
  writeUint16(bytes, 0, key.length);
  bytes.set(key, 2);
  let offset = 2 + key.length;
  writeUint48(bytes, offset, dot.wallMs);
  writeUint16(bytes, offset + 6, dot.counter);
  bytes[offset + 8] = dot.actor.length;
  offset += 9;
  for (let index = 0; index < dot.actor.length; index++) bytes[offset + index] = dot.actor.charCodeAt(index);
  return bytes;
}

/** Decodes the payload of a drop entry; undefined if its lengths are inconsistent. */
export function decodeDrop(payload: Uint8Array): Drop | undefined {
  if (payload.length < 11) return undefined;
  const keyLength = readUint16(payload, 0);
  const dotStart = 2 + keyLength;
  if (dotStart + 9 > payload.length) return undefined;
  const actorLength = payload[dotStart + 8] ?? 0;
  if (dotStart + 9 + actorLength !== payload.length) return undefined;
  return {
    key: payload.slice(2, dotStart),
    dot: {
      wallMs: readUint48(payload, dotStart),
      counter: readUint16(payload, dotStart + 6),
      actor: readAscii(payload, dotStart + 9, actorLength),
    },
  };
}

/** Encodes an ASCII string, such as a node id. */
export function asciiBytes(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0) & 0x7f);
}

function readAscii(bytes: Uint8Array, offset: number, length: number): string {
  let text = '';
  for (let index = offset; index < offset + length; index++) text += String.fromCharCode(bytes[index] ?? 0);
  return text;
}
