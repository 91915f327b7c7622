/**
 * Tells a torn write from corruption at the end of the log, where no later batch shows whether a batch was acknowledged (Alagappan et al.
 * 2018, "Protocol-aware recovery for consensus-based storage").
 *
 * A power cut may leave any sectors of a write unwritten. They keep their previous content: zeros, or stale bytes in a recycled file. As in
 * etcd's `isTornEntry`, an invalid batch counts as torn if such sectors can explain it. Otherwise a power cut on healthy disks would cost
 * nodes their authority. Some tails have both explanations:
 *
 * - A batch that is one bit away from valid counts as corrupt. It may be torn too: its unwritten sectors may have held just that bit, and
 *   0.2 % of torn batches per MiB match by chance. A torn write over the remains of a write that a full disk refused also counts as
 *   corrupt. The node then resyncs, and loses nothing.
 * - Wider corruption counts as torn if the batch now starts with a zero, or if its first invalid part now ends with zeros, overlaps a sector
 *   of zeros, or reaches past the file's end. In a recycled file, it also does if that part lies where stale bytes may remain. Only peers
 *   can notice such a loss (core/ring/incarnation.ts).
 */

import { writeUint32 } from '../../core/bytes/bytes.ts';
import { isOneBitError, type Checksum } from '../../core/bytes/crc32.ts';
import { storageLimits } from '../storage-limits.ts';
import type { FileWindow } from './file-window.ts';
import {
  batchChecksum,
  batchHeaderBytes,
  entryFits,
  entryHeaderBytes,
  isEntryIntact,
  readBatchHeader,
  readEntry,
  segmentHeaderBytes,
} from './segment-format.ts';

/** The bytes after the last valid batch of the log. */
export interface InvalidTail {
  readonly window: FileWindow;
  readonly offset: number;
  /** The sequence number and the mark that a batch at `offset` must have. The mark is undefined if the segment header is corrupt. */
  readonly sequence: number;
  readonly batchMark: number | undefined;
  /** Whether the file was recycled; undefined if the segment header is corrupt. */
  readonly isReused: boolean | undefined;
  readonly checksum: Checksum;
}

/** The smallest unit that a disk writes atomically. */
const sectorBytes = 512;

/** False if the tail is a batch that was corrupted after it was written. Rejects with `DISK_READ_FAILED`. */
export async function isTornWrite(tail: InvalidTail): Promise<boolean> {
  const { window, offset, batchMark, checksum } = tail;
  if (window.size - offset < batchHeaderBytes) return true;
  await window.load(offset, batchHeaderBytes);
  const header = readBatchHeader(window.bytes, offset - window.start);
  const hasSequence = header.sequence === tail.sequence;
  const hasMark = batchMark === undefined ? hasSequence : header.batchMark === batchMark;
  const length = Math.min(window.size - offset, hasMark || hasSequence ? Infinity : sectorBytes);
  await window.load(offset, length);
  const bytes = window.bytes.subarray(offset - window.start, offset - window.start + length);
  if ((hasMark || hasSequence) && hasOneFlippedBit(bytes, checksum)) return false;
  const isStale = tail.isReused === true && header.sequence < tail.sequence;
  const lacksStart = header.batchMark !== batchMark && (bytes[0] === 0 || isStale);
  if (lacksStart) return true;
  const invalid =
    hasMark && hasSequence ? findFirstInvalidPart(bytes, checksum) : { start: 0, end: batchHeaderBytes };
  return mayBeUnwritten(tail, bytes, invalid);
}

/** Whether the batch at the start of `bytes` would match its checksum if one bit were flipped. */
function hasOneFlippedBit(bytes: Uint8Array, checksum: Checksum): boolean {
  const header = readBatchHeader(bytes, 0);
  const fits = (payloadBytes: number): boolean => batchHeaderBytes + payloadBytes <= bytes.length;
  // A flipped bit in the length changes which bytes the checksum covers, so each such length is tried.
  for (let bit = 0; bit < 32; bit++) {
    const payloadBytes = (header.payloadBytes ^ (1 << bit)) >>> 0;
    if (!fits(payloadBytes)) continue;
    writeUint32(bytes, 4, payloadBytes);
    const isValid = batchChecksum(bytes, 0, payloadBytes, checksum) === header.checksum;
    writeUint32(bytes, 4, header.payloadBytes);
    if (isValid) return true;
  }
  if (!fits(header.payloadBytes)) return false;
  const actual = batchChecksum(bytes, 0, header.payloadBytes, checksum);
  return isOneBitError(actual ^ header.checksum, batchHeaderBytes + header.payloadBytes);
}

/** A range of offsets from the start of the batch. It may extend past the end of the file. */
interface BatchPart {
  readonly start: number;
  readonly end: number;
}

/** The first invalid entry of the batch at the start of `bytes`. If there is none, any part of the batch may be the invalid one. */
function findFirstInvalidPart(bytes: Uint8Array, checksum: Checksum): BatchPart {
  const { entryCount, payloadBytes } = readBatchHeader(bytes, 0);
  const batchEnd = batchHeaderBytes + payloadBytes;
  let start = batchHeaderBytes;
  for (let index = 0; index < entryCount && start < batchEnd; index++) {
    if (start + entryHeaderBytes > bytes.length) return { start, end: start + entryHeaderBytes };
    const end = start + Math.max(readEntry(bytes, start).length, entryHeaderBytes);
    if (!entryFits(bytes, start, bytes.length) || !isEntryIntact(bytes, start, checksum))
      return { start, end: Math.min(end, batchEnd) };
    start = end;
  }
  return { start: 0, end: start };
}

/** Whether a part of the batch may overlap a sector that still has the file's previous content. `bytes` starts at the batch. */
function mayBeUnwritten({ offset, isReused }: InvalidTail, bytes: Uint8Array, part: BatchPart): boolean {
  if (part.end > bytes.length) return true;
  // In a recycled file, the previous write was padded with zeros to the end of its page, so that much is not stale. If that write ended at
  // a sector boundary, it may itself be the torn one, and lack all of its padding.
  const isPadded = offset > segmentHeaderBytes && offset % sectorBytes !== 0;
  const paddingBytes = isPadded ? -offset & (storageLimits.diskPageBytes - 1) : 0;
  if (isReused === true && part.end > paddingBytes) return true;
  const nextSector = (position: number): number => position + (-(offset + position) & (sectorBytes - 1));
  const isZeros = (start: number, end: number): boolean =>
    bytes.subarray(start, end).every((byte) => byte === 0);
  for (let start = nextSector(part.start + 1) - sectorBytes; start < part.end; start += sectorBytes)
    if (isZeros(Math.max(start, 0), start + sectorBytes)) return true;
  return isZeros(part.end - 1, nextSector(part.end));
}
