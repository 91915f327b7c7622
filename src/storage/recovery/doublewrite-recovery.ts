/**
 * Uses the doublewrite buffer (log/doublewrite.ts) during recovery: restores the newest batches from their copies, and tells how far the
 * segment was durable.
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { errorMessageOf } from '../../core/errors.ts';
import type { Disk } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import { decodeSlot, encodeBuffer, slotOffset, type SlotContent } from '../log/doublewrite.ts';
import {
  batchChecksum,
  batchHeaderBytes,
  readBatchHeader,
  segmentHeaderBytes,
} from '../log/segment-format.ts';
import type { TailRecovery } from '../log/segment-scan.ts';
import type { Segment } from '../log/segment.ts';
import { withReserve } from '../node-files/reserve.ts';
import { tryRead } from './retried-read.ts';

interface DoublewriteRecoveryOptions {
  readonly disk: Disk;
  readonly checksum: Checksum;
  readonly observer: Observer;
}

/**
 * Reads a segment's buffer. One slot may be torn. If the other slot or the sentinel is invalid too, the buffer is corrupt, and the end of
 * the segment is unknown.
 */
export async function readDoublewrite(
  segment: Segment,
  { disk, checksum, observer }: DoublewriteRecoveryOptions,
): Promise<TailRecovery & { readonly isCorrupt: boolean }> {
  const slots = [await readSlot(segment, 0, checksum), await readSlot(segment, 1, checksum)].filter(
    (slot) => slot !== undefined,
  );
  const isIntact = slots.length === 2 || (slots.length === 1 && (await hasSentinel(segment, checksum)));
  let durableEnd = Math.max(0, ...slots.map((slot) => slot.durableEnd));
  const restore = async (offset: number): Promise<number | undefined> => {
    const slot = slots.find(
      (each) => each.durableEnd <= offset && offset < each.durableEnd + each.copy.length,
    );
    if (slot === undefined) return undefined;
    // Each copy is tried once, so that the scan ends even if the disk drops the write.
    slots.splice(slots.indexOf(slot), 1);
    if (!(await startsLikeLog(segment, slot, offset))) return undefined;
    const bytes = slot.copy.subarray(offset - slot.durableEnd);
    const end = offset + bytes.length;
    durableEnd = Math.max(durableEnd, end);
    const fields = { file: segment.path, offset, bytes: bytes.length };
    const problem = `${bytes.length} bytes at offset ${offset} of ${segment.path} were torn or corrupt`;
    try {
      await withReserve(disk, () => segment.file.write([bytes], offset));
    } catch (error) {
      observer.log('warn', 'log.restore-failed', `${problem}: ${errorMessageOf(error)}`, fields);
      return undefined;
    }
    observer.log('warn', 'log.batch-restored', `${problem}, and were restored from their copy`, fields);
    return end;
  };
  return { restore, durableEnd: () => durableEnd, isCorrupt: segment.slotBytes > 0 && !isIntact };
}

/**
 * Makes both slots say that the segment is durable up to its end, which the caller has fsynced. Rejects with the disk's error.
 *
 * The slots may not yet cover the recovered batches, or may describe batches that were lost. They are written one at a time, so that a power
 * cut tears at most one.
 */
export async function resetDoublewrite(segment: Segment, checksum: Checksum): Promise<void> {
  const { file, batchMark, sequence, slotBytes } = segment;
  if (batchMark === undefined || slotBytes === 0) return;
  const bytes = encodeBuffer({ batchMark, sequence, slotBytes }, segment.end, checksum);
  const split = slotOffset(slotBytes, 1) - segmentHeaderBytes;
  const parts = [
    { bytes: bytes.subarray(0, split), position: segmentHeaderBytes },
    { bytes: bytes.subarray(split), position: segmentHeaderBytes + split },
  ];
  const [first, second] = [await readSlot(segment, 0, checksum), await readSlot(segment, 1, checksum)];
  // The slot that covers more of the log is replaced last.
  if (coveredEnd(first) > coveredEnd(second)) parts.reverse();
  for (const part of parts) {
    await file.write([part.bytes], part.position);
    await file.sync();
  }
}

function coveredEnd(slot: SlotContent | undefined): number {
  return slot === undefined ? 0 : slot.durableEnd + slot.copy.length;
}

async function readSlot(
  segment: Segment,
  slot: number,
  checksum: Checksum,
): Promise<SlotContent | undefined> {
  const { file, batchMark, slotBytes } = segment;
  if (batchMark === undefined || slotBytes === 0) return undefined;
  const pages = await tryRead(file, { offset: slotOffset(slotBytes, slot), length: slotBytes });
  return pages && decodeSlot(pages, { batchMark, slotBytes }, checksum);
}

async function hasSentinel({ file, start, batchMark }: Segment, checksum: Checksum): Promise<boolean> {
  const bytes = await tryRead(file, { offset: start - batchHeaderBytes, length: batchHeaderBytes });
  if (bytes === undefined) return false;
  const header = readBatchHeader(bytes, 0);
  return header.batchMark === batchMark && header.checksum === batchChecksum(bytes, 0, 0, checksum);
}

/**
 * Whether the copy equals the log up to `offset`. compat(0.5.0): after a rollback, these releases drop a torn batch and append others in
 * its place, but leave its copy.
 */
async function startsLikeLog(segment: Segment, slot: SlotContent, offset: number): Promise<boolean> {
  const logBytes = new Uint8Array(offset - slot.durableEnd);
  await segment.file.read(logBytes, slot.durableEnd);
  return equalBytes(logBytes, slot.copy.subarray(0, logBytes.length));
}
