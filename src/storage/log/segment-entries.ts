/**
 * Iterates over the entries of a sealed log segment that was intact when it was written or recovered.
 *
 * Corruption aborts the iteration with `LOG_CORRUPT`, because compaction must copy only valid entries.
 */

import { readUint32 } from '../../core/bytes/bytes.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { errorCodeOf, StoreError } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import { yieldToEventLoop, type Clock } from '../../ports/clock.ts';
import { FileWindow } from './file-window.ts';
import {
  batchChecksum,
  batchHeaderBytes,
  entryFits,
  entryHeaderBytes,
  isEntryIntact,
  readBatchHeader,
  readEntry,
  type EntryView,
} from './segment-format.ts';
import type { Segment } from './segment.ts';

/** A batch, or part of a large batch; valid until the next part is requested. */
export interface EntryChunk {
  /** The log sequence number of the first entry: the number of entries that precede it in the whole log. */
  readonly sequence: number;
  readonly bytes: Uint8Array;
  /** Position of `bytes` in the file. */
  readonly fileOffset: number;
  readonly entries: readonly EntryView[];
}

export interface SegmentReadOptions {
  readonly checksum: Checksum;
  readonly clock: Pick<Clock, 'setImmediate'>;
}

/**
 * Yields all entries in log order. Lets the event loop run between parts, so that client requests are not delayed. Sets `segment.isCorrupt`
 * if the segment is corrupt.
 */
export function readEntryChunks(segment: Segment, options: SegmentReadOptions): AsyncGenerator<EntryChunk> {
  return withCorruptionFlag(segment, scanAllEntries(segment, options));
}

/**
 * Yields only the entries at `offsets`, which must be ascending, and verifies each entry separately. The entries' exact log sequence
 * numbers are unknown, so each part reports a lower bound. These bounds still increase from part to part.
 */
export function readEntryChunksAt(
  segment: Segment,
  offsets: Uint32Array,
  options: SegmentReadOptions,
): AsyncGenerator<EntryChunk> {
  return withCorruptionFlag(segment, scanEntriesAt(segment, offsets, options));
}

async function* withCorruptionFlag(
  segment: Segment,
  chunks: AsyncGenerator<EntryChunk>,
): AsyncGenerator<EntryChunk> {
  try {
    yield* chunks;
  } catch (error) {
    const code = errorCodeOf(error);
    if (code === 'LOG_CORRUPT' || code === 'DISK_READ_FAILED') {
      if (segment.isCorrupt) segment.unreadableLiveBytes = segment.liveBytes;
      segment.isCorrupt = true;
    }
    throw error;
  }
}

async function* scanAllEntries(segment: Segment, options: SegmentReadOptions): AsyncGenerator<EntryChunk> {
  const { checksum, clock } = options;
  let entriesInTick = 0;
  const window = new FileWindow(segment.file, segment.end, storageLimits.maintenanceReadBytes);
  let offset = segment.start;
  while (offset < segment.end) {
    if (offset + batchHeaderBytes > segment.end) throw corruptSegmentError(segment, offset);
    if (!window.has(offset, batchHeaderBytes)) await window.load(offset, batchHeaderBytes);
    const header = readBatchHeader(window.bytes, offset - window.start);
    const length = batchHeaderBytes + header.payloadBytes;
    if (header.batchMark !== segment.batchMark || offset + length > segment.end)
      throw corruptSegmentError(segment, offset);
    if (!window.has(offset, length)) await window.load(offset, length);
    const { bytes, start } = window;
    const windowOffset = offset - start;
    if (batchChecksum(bytes, windowOffset, header.payloadBytes, checksum) !== header.checksum) {
      throw corruptSegmentError(segment, offset);
    }
    let sequence = header.sequence;
    let entries: EntryView[] = [];
    for (
      let entryOffset = windowOffset + batchHeaderBytes;
      entryFits(bytes, entryOffset, windowOffset + length);
    ) {
      const entry = readEntry(bytes, entryOffset);
      entries.push(entry);
      entryOffset += entry.length;
      if (++entriesInTick < storageLimits.maintenanceEntriesPerTick) continue;
      yield { sequence, bytes, fileOffset: start, entries };
      await yieldToEventLoop(clock);
      sequence += entries.length;
      entries = [];
      entriesInTick = 0;
    }
    if (entries.length > 0) yield { sequence, bytes, fileOffset: start, entries };
    offset += length;
  }
}

async function* scanEntriesAt(
  segment: Segment,
  offsets: Uint32Array,
  { checksum, clock }: SegmentReadOptions,
): AsyncGenerator<EntryChunk> {
  const window = new FileWindow(segment.file, segment.end, storageLimits.maintenanceReadBytes);
  let { sequence } = segment;
  let entries: EntryView[] = [];
  let previousOffset = -1;
  for (const offset of offsets) {
    if (offset === previousOffset) continue;
    previousOffset = offset;
    if (!hasEntry(window, offset)) {
      if (entries.length > 0) {
        yield { sequence, bytes: window.bytes, fileOffset: window.start, entries };
        await yieldToEventLoop(clock);
      }
      sequence += entries.length;
      entries = [];
      await loadEntry(segment, window, offset);
    }
    const windowOffset = offset - window.start;
    if (!isEntryIntact(window.bytes, windowOffset, checksum))
      throw corruptSegmentError(segment, offset, 'entry');
    entries.push(readEntry(window.bytes, windowOffset));
    if (entries.length < storageLimits.maintenanceEntriesPerTick) continue;
    yield { sequence, bytes: window.bytes, fileOffset: window.start, entries };
    await yieldToEventLoop(clock);
    sequence += entries.length;
    entries = [];
  }
  if (entries.length > 0) yield { sequence, bytes: window.bytes, fileOffset: window.start, entries };
}

/** Whether the whole entry at an offset is in memory. */
function hasEntry(window: FileWindow, offset: number): boolean {
  return (
    window.has(offset, entryHeaderBytes) &&
    entryFits(window.bytes, offset - window.start, window.end - window.start)
  );
}

async function loadEntry(segment: Segment, window: FileWindow, offset: number): Promise<void> {
  if (offset + entryHeaderBytes > segment.end) throw corruptSegmentError(segment, offset, 'entry');
  await window.load(offset, entryHeaderBytes);
  const windowOffset = offset - window.start;
  if (!entryFits(window.bytes, windowOffset, windowOffset + segment.end - offset))
    throw corruptSegmentError(segment, offset, 'entry');
  await window.load(offset, readUint32(window.bytes, windowOffset));
}

function corruptSegmentError(
  segment: Segment,
  offset: number,
  unit: 'batch' | 'entry' = 'batch',
): StoreError {
  return new StoreError(
    'LOG_CORRUPT',
    `the ${unit} at offset ${offset} of ${segment.path} does not match its checksum; ` +
      'the segment is left unchanged, and corrupt records are repaired from other replicas when they are read',
  );
}
