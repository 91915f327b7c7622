/**
 * Replays log segments in order, from the start of the log or from a checkpoint's position. A sequence number counts all entries ever
 * appended, so a jump in sequence numbers reveals entries that are missing between two segments.
 */

import type { Checksum } from '../../core/bytes/crc32.ts';
import type { Disk, DiskFile } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import { storageLimits } from '../storage-limits.ts';
import { readDoublewrite } from './doublewrite-recovery.ts';
import type { LogIndex } from '../index/log-index.ts';
import { isAllZeros, type Quarantine } from './quarantine.ts';
import {
  decodeDrop,
  decodeSegmentHeader,
  dropKind,
  firstGeneration,
  recordKind,
  segmentHeaderBytes,
  type EntryView,
  type SegmentHeader,
} from '../log/segment-format.ts';
import { segmentPath, type SegmentName } from '../log/segment-name.ts';
import { errorCodeOf, errorMessageOf, StoreError } from '../../core/errors.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { decodeRecord } from '../../core/record/record.ts';
import { FileWindow } from '../log/file-window.ts';
import { scanSegment, type SegmentScanResult } from '../log/segment-scan.ts';
import { Segment } from '../log/segment.ts';
import { isBefore, type AppliedPosition } from './applied-position.ts';
import type { RestoredSegment } from './checkpoint-restore.ts';
import { tryRead } from './retried-read.ts';

export interface LogReplayOptions {
  readonly checksum: Checksum;
  readonly disk: Disk;
  readonly observer: Observer;
  readonly quarantine: Quarantine;
  readonly index: LogIndex;
  /** The segments in log order. All must already be in the index's segment table. */
  readonly segmentFiles: readonly OpenedSegment[];
  readonly from: AppliedPosition;
}

/** Replays the log into the index, and returns the sequence number at the end of the log. */
export async function replayLog(options: LogReplayOptions): Promise<number> {
  const { segmentFiles, from, quarantine, index, checksum, disk, observer } = options;
  let { sequence } = from;
  for (const [fileIndex, { segment, size, hasValidHeader }] of segmentFiles.entries()) {
    if (isBefore(segment, from)) continue;
    const isResumed = segment.firstId === from.segmentId && from.offset > 0;
    const nextFile = segmentFiles[fileIndex + 1];
    if (!isResumed && hasValidHeader && segment.sequence > sequence) {
      const reason = `${segment.sequence - sequence} entries are missing before this segment`;
      quarantine.report({ file: segment.path, offset: 0, bytes: 0, reason });
      await quarantine.tryRecordLoss('damaged');
    }
    const result = await replaySegment({
      segment,
      size,
      index,
      checksum,
      disk,
      observer,
      quarantine,
      from: isResumed ? from : undefined,
      sequence,
      nextSequence: nextFile?.hasValidHeader === true ? nextFile.segment.sequence : undefined,
      // A segment counts as the last if all later files are empty, because an empty file does not prove that the segment was completely
      // written.
      isLast: segmentFiles.slice(fileIndex + 1).every((laterFile) => laterFile.size === 0),
    });
    if (!hasValidHeader && size > 0) {
      const reason = 'the header of the segment does not match its checksum';
      await quarantine.preserve({
        file: segment.path,
        offset: 0,
        bytes: Math.min(size, segmentHeaderBytes),
        reason,
      });
      // A header is durable before its file gets its name, so this is damage. It may reach the end of the log, unless a batch was found
      // after it. compat(0.5.0): these releases can tear a header, which then costs a resync.
      const hasLaterBatch = segment.end > (isResumed ? from.offset : segmentHeaderBytes);
      if (!hasLaterBatch && nextFile?.hasValidHeader !== true) await quarantine.tryRecordLoss('damaged');
    }
    if (result.hasDataLoss) await quarantine.tryRecordLoss('damaged');
    if (result.isCorrupt || (!hasValidHeader && !isResumed)) segment.isCorrupt = true;
    sequence = Math.max(sequence, result.sequence);
  }
  return sequence;
}

interface SegmentReplayOptions {
  readonly segment: Segment;
  /** Length of the file. */
  readonly size: number;
  readonly index: LogIndex;
  readonly checksum: Checksum;
  readonly disk: Disk;
  readonly observer: Observer;
  readonly quarantine: Quarantine;
  /** The position at which replay starts; undefined to start at the beginning of the segment. */
  readonly from: { readonly offset: number; readonly sequence: number } | undefined;
  /** Number of entries in the log before this segment. Stale data in a reused file has lower sequence numbers. */
  readonly sequence: number;
  /** Sequence number at the start of the next segment, if known. */
  readonly nextSequence: number | undefined;
  readonly isLast: boolean;
}

/** Reads a segment to its end, and sets the segment's `end` and `batchMark`. */
async function replaySegment(options: SegmentReplayOptions): Promise<SegmentScanResult> {
  const { segment } = options;
  const { batchMark, dropBytes, collectedBytes } = segment;
  for (let attempt = 1; ; attempt++) {
    try {
      return await readSegment(options);
    } catch (error) {
      if (errorCodeOf(error) !== 'DISK_READ_FAILED') throw error;
      if (attempt === storageLimits.recoveryReadAttemptsMax) return skipUnreadableSegment(options, error);
      // Restore the counters, because the next attempt replays and counts the same entries again.
      segment.batchMark = batchMark;
      segment.dropBytes = dropBytes;
      segment.collectedBytes = collectedBytes;
    }
  }
}

/** Skips an unreadable segment and reports its data as lost, so that the node can still start with the remaining segments. */
function skipUnreadableSegment(
  { segment, size, quarantine, nextSequence }: SegmentReplayOptions,
  error: unknown,
): SegmentScanResult {
  quarantine.report({ file: segment.path, offset: 0, bytes: size, reason: errorMessageOf(error) });
  segment.end = size;
  return {
    end: size,
    sequence: nextSequence ?? segment.sequence,
    hasDataLoss: true,
    isCorrupt: true,
    endsWithEmptyBatch: false,
    batchMark: segment.batchMark,
  };
}

async function readSegment(options: SegmentReplayOptions): Promise<SegmentScanResult> {
  const { segment, size, index, checksum, quarantine, from } = options;
  const isHeaderKnown = segment.batchMark !== undefined;
  const isCompacted = segment.generation > firstGeneration;
  const tail = options.nextSequence === undefined ? await readDoublewrite(segment, options) : undefined;
  const result = await scanSegment({
    window: new FileWindow(segment.file, size),
    checksum,
    offset: from?.offset ?? segment.start,
    sequence: from?.sequence ?? (isHeaderKnown ? segment.sequence : options.sequence),
    batchMark: segment.batchMark,
    isReused: segment.isReused,
    hasGaps: isCompacted || !isHeaderKnown,
    nextSequence: options.nextSequence,
    isLast: options.isLast,
    tail,
    onEntry: (entry, bytes, offset) => replayEntry(index, segment, entry, bytes, offset),
    onCorruption: async (corruption) => {
      const range = {
        file: segment.path,
        offset: corruption.offset,
        bytes: corruption.bytes,
        reason: corruption.reason,
      };
      // A torn tail of only zeros is not worth quarantining. It is preallocated space, or an unacknowledged write lost in a power cut.
      const isZeroTail =
        corruption.isTornTail && (await isAllZeros(segment.file, corruption.offset, corruption.bytes));
      if (!isZeroTail) await quarantine.preserve(range);
    },
  });
  segment.end = result.end;
  segment.batchMark = result.batchMark;
  if (tail?.isCorrupt === true) {
    const reason = 'the doublewrite buffer is corrupt, so the last batches may be missing';
    quarantine.report({
      file: segment.path,
      offset: segmentHeaderBytes,
      bytes: segment.start - segmentHeaderBytes,
      reason,
    });
    return { ...result, hasDataLoss: true };
  }
  if (isCompacted && !result.endsWithEmptyBatch) {
    const reason = 'the compacted segment is truncated';
    quarantine.report({ file: segment.path, offset: result.end, bytes: 0, reason });
    return { ...result, hasDataLoss: true, isCorrupt: true };
  }
  return result;
}

function replayEntry(
  index: LogIndex,
  segment: Segment,
  entry: EntryView,
  bytes: Uint8Array,
  offset: number,
): void {
  const payload = bytes.subarray(entry.payloadStart, entry.start + entry.length);
  const location = { segment, offset, length: entry.length };
  const space = index.space(entry.spaceName);
  if (entry.kind === recordKind) {
    const record = decodeRecord(payload, index.partitioner);
    segment.countEntry(recordKind, space, entry.length);
    index.applyRecord(space, record, location);
    // Cache the key, since its next version often follows soon. B+tree pages are skipped, because each has only one version.
    if (!space.isTree && !index.cutoffs.isEvicted(record)) index.addToKeyCache(space, record);
    return;
  }
  const drop = entry.kind === dropKind ? decodeDrop(payload) : undefined;
  if (drop === undefined) {
    throw new StoreError(
      'FORMAT_UNSUPPORTED',
      `the log entry at offset ${offset} of ${segment.path} has kind ${entry.kind}, which this version does not ` +
        'support; start the newer version that wrote it',
    );
  }
  segment.countEntry(dropKind, space, entry.length);
  index.applyDrop(
    space,
    { ...keyBytes(drop.key), token: index.partitioner.tokenOf(drop.key), ...drop.dot },
    location,
  );
}

export interface OpenedSegment {
  readonly segment: Segment;
  /** Length of the file. */
  readonly size: number;
  /** Whether the segment header is intact. */
  readonly hasValidHeader: boolean;
  /** The checkpoint's record for this segment; undefined if no checkpoint lists it. */
  readonly checkpointEntry: RestoredSegment | undefined;
}

/** Opens a segment file and reads its header. The segment is marked as sealed until recovery decides to append to it. */
export async function openSegment(
  disk: Disk,
  name: SegmentName,
  options: {
    readonly checksum: Checksum;
    readonly mode: 'readwrite' | 'read';
    readonly checkpointEntry: RestoredSegment | undefined;
  },
): Promise<OpenedSegment> {
  const { checksum, mode, checkpointEntry } = options;
  const file = await disk.open(segmentPath(name), mode);
  const size = await file.size();
  const header = await readHeader(file, size, checksum);
  const validHeader = header !== undefined && matchesName(header, name) ? header : undefined;
  // A checkpoint stores 0 if the segment's batch mark is unknown.
  const checkpointBatchMark =
    checkpointEntry === undefined || checkpointEntry.batchMark === 0 ? undefined : checkpointEntry.batchMark;
  const segment = new Segment({
    ...name,
    batchMark: validHeader?.batchMark ?? checkpointBatchMark,
    sequence: validHeader?.sequence ?? checkpointEntry?.sequence ?? 0,
    isReused: validHeader?.isReused,
    slotBytes: validHeader?.slotBytes,
    file,
    end: checkpointEntry?.end ?? 0,
  });
  segment.sealed = true;
  if (checkpointEntry !== undefined) {
    segment.liveBytes = checkpointEntry.extent.liveBytes;
    segment.dropBytes = checkpointEntry.dropBytes;
    segment.collectedBytes = checkpointEntry.collectedBytes;
    segment.cleanSequence = checkpointEntry.cleanSequence;
    segment.mayHoldHints = checkpointEntry.mayHoldHints;
    segment.isCorrupt = checkpointEntry.isCorrupt;
  }
  return { segment, size, hasValidHeader: validHeader !== undefined, checkpointEntry };
}

/** Reads a segment header. Returns undefined if it is corrupt or unreadable. */
async function readHeader(
  file: DiskFile,
  size: number,
  checksum: Checksum,
): Promise<SegmentHeader | undefined> {
  const bytes = await tryRead(file, { offset: 0, length: Math.min(size, segmentHeaderBytes) });
  return bytes === undefined ? undefined : decodeSegmentHeader(bytes, checksum);
}

function matchesName(header: SegmentHeader, name: SegmentName): boolean {
  return (
    header.firstId === name.firstId && header.lastId === name.lastId && header.generation === name.generation
  );
}
