/**
 * An open log segment file with its counters, and the table that assigns each segment an ordinal. An ordinal is a small number by which the
 * index refers to a segment.
 *
 * Reads use explicit file offsets, so one open file serves all readers. When compaction replaces a segment, the segment is retired: the
 * file stays readable until its last reader is done, and is then closed.
 */

import { assert, StoreError } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import type { DiskFile } from '../../ports/disk.ts';
import { firstBatchOffset } from './doublewrite.ts';
import { dropKind } from './segment-format.ts';
import { segmentPath, type SegmentName } from './segment-name.ts';

export interface SegmentOptions extends SegmentName {
  readonly batchMark: number | undefined;
  readonly sequence: number;
  /** See `SegmentHeader.isReused`; undefined if the header is corrupt. */
  readonly isReused?: boolean | undefined;
  /** See `SegmentHeader.slotBytes`; 0 by default. */
  readonly slotBytes?: number | undefined;
  readonly file: DiskFile;
  /** The file offset at which the last batch ends; 0 until the first batch is written. */
  readonly end: number;
}

export class Segment implements SegmentName {
  readonly firstId: number;
  readonly lastId: number;
  readonly generation: number;
  /**
   * The random number that starts each batch of this segment. If the header is corrupt, the number is unknown until the file is scanned.
   */
  batchMark: number | undefined;
  /** Number of entries in the whole log before this segment. */
  readonly sequence: number;
  readonly isReused: boolean | undefined;
  readonly slotBytes: number;
  /** The file offset of the first batch of entries. */
  readonly start: number;
  readonly file: DiskFile;
  readonly path: string;
  /** The segment's ordinal in the `SegmentTable`; -1 until the segment is added. */
  ordinal = -1;
  /** The file offset at which the last valid batch ends. */
  end: number;
  /** The file offset up to which the content is known to be durable. */
  syncedEnd: number;
  /** The total size of the live entries, which are the entries that the index points to. */
  liveBytes = 0;
  /** The total size of the drops. A drop must be kept as long as an older segment may still hold the dropped entry. */
  dropBytes = 0;
  /**
   * The total size of purged tombstones, purged expired values, and drops of this node's own replica records. Recovery needs these entries
   * as long as an older segment may still hold an earlier version of their keys.
   */
  collectedBytes = 0;
  /**
   * No log entry before this sequence supersedes an entry in this segment. It is 0 unless compaction wrote the segment.
   *
   * Suppose that this segment holds a value, and a later segment holds its tombstone at sequence 50. The tombstone must stay in the log, or
   * recovery would revive the value. A compaction at sequence 80 rewrites this segment without the value. Once a crash can no longer bring
   * back the replaced file, `cleanSequence` becomes 80, and this segment no longer keeps the tombstone in the log.
   */
  cleanSequence = 0;
  /** The initial value of `liveBytes` if compaction wrote this segment with live entries only; -1 for all other segments. */
  fullyLiveBytes = -1;
  /** False only if the segment is known to hold no hints. */
  mayHoldHints = false;
  sealed = false;
  /**
   * The in-memory cache of the log's tail holds this file's bytes from `tailStart` to `tailEnd`. A byte's position in the cache is its file
   * offset plus `tailBase`. The cache may already have overwritten the oldest of these bytes.
   */
  tailStart = 0;
  tailEnd = 0;
  tailBase = 0;
  /** Whether part of the segment is unreadable. If so, compaction copies only the live entries. */
  isCorrupt = false;
  /**
   * The value of `liveBytes` when compaction last failed to read even the live entries. Compaction retries when `liveBytes` falls below
   * this value.
   */
  unreadableLiveBytes = Infinity;
  #readerCount = 0;
  #isRetired = false;

  constructor(options: SegmentOptions) {
    this.firstId = options.firstId;
    this.lastId = options.lastId;
    this.generation = options.generation;
    this.batchMark = options.batchMark;
    this.sequence = options.sequence;
    this.isReused = options.isReused;
    this.slotBytes = options.slotBytes ?? 0;
    this.start = firstBatchOffset(this.slotBytes);
    this.file = options.file;
    this.end = options.end;
    this.syncedEnd = options.end;
    this.path = segmentPath(options);
  }

  /** Adds an entry to the segment's counters, even if the entry is not live. */
  countEntry(
    kind: number,
    space: { readonly isReplicaSpace: boolean; readonly isTree: boolean },
    length: number,
  ): void {
    if (kind === dropKind) {
      if (space.isReplicaSpace) this.collectedBytes += length;
      else this.dropBytes += length;
    } else if (!space.isReplicaSpace && !space.isTree) this.mayHoldHints = true;
  }

  /** Accounts for an entry that the index now points to or, if `bytes` is negative, no longer points to. */
  addLiveBytes(bytes: number): void {
    this.liveBytes += bytes;
    assert(this.liveBytes >= 0, 'expected a segment to lose no more live bytes than it has');
  }

  /** Whether compaction wrote this segment with live entries only, and all of them are still live. */
  get isFullyLive(): boolean {
    return this.liveBytes === this.fullyLiveBytes;
  }

  /** Whether compaction is expected to be able to read the entries that it must copy. */
  get isReadable(): boolean {
    return !this.isCorrupt || this.liveBytes < this.unreadableLiveBytes;
  }

  get isBeingRead(): boolean {
    return this.#readerCount > 0;
  }

  /** Keeps the file open until the matching `unpin`. */
  pin(): void {
    this.#readerCount++;
  }

  unpin(): void {
    this.#readerCount--;
    this.#closeWhenUnused();
  }

  /** Closes the file after its last reader is done. */
  retire(): void {
    this.#isRetired = true;
    this.#closeWhenUnused();
  }

  #closeWhenUnused(): void {
    // A failed close loses nothing: the content was fsynced, and the OS releases the descriptor anyway.
    if (this.#isRetired && this.#readerCount === 0) this.file.close().catch(() => undefined);
  }
}

/** The maximum segment size on a disk of this size. */
export function segmentBytesForDisk(diskBytes = Infinity): number {
  const { segmentBytesMin, segmentBytesDefault, segmentsPerDiskMin } = storageLimits;
  return Math.min(segmentBytesDefault, Math.max(segmentBytesMin, Math.floor(diskBytes / segmentsPerDiskMin)));
}

/** A position in the log. */
export interface SegmentPosition {
  readonly segment: SegmentName;
  readonly offset: number;
}

/** Whether `position` comes after `other` in the log. */
export function isLaterInLog(position: SegmentPosition, other: SegmentPosition): boolean {
  const segmentOrder = position.segment.firstId - other.segment.firstId;
  return segmentOrder === 0 ? position.offset > other.offset : segmentOrder > 0;
}

/** Maps ordinals to segments. Ordinals are reused, so an ordinal in the index is valid only while its segment is in this table. */
export class SegmentTable {
  readonly #byOrdinal: (Segment | undefined)[] = [];
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** The total size of the log. */
  get bytes(): number {
    return this.#byOrdinal.reduce((sum, segment) => sum + (segment?.end ?? 0), 0);
  }

  /** Adds a segment under the lowest free ordinal. Recovery passes `ordinal` to restore the ordinal from a checkpoint. */
  add(segment: Segment, ordinal: number = this.#findFreeOrdinal()): void {
    if (ordinal >= storageLimits.segmentsMax) {
      throw new StoreError(
        'LIMIT_EXCEEDED',
        `the log has ${this.#count} segments, which is the maximum; open the store with larger segments`,
      );
    }
    segment.ordinal = ordinal;
    this.#byOrdinal[ordinal] = segment;
    this.#count++;
  }

  at(ordinal: number): Segment {
    const segment = this.#byOrdinal[ordinal];
    if (segment === undefined) throw new StoreError('INTERNAL', `no segment has ordinal ${ordinal}`);
    return segment;
  }

  has(ordinal: number): boolean {
    return this.#byOrdinal[ordinal] !== undefined;
  }

  remove(segment: Segment): void {
    if (this.#byOrdinal[segment.ordinal] !== segment) return;
    this.#byOrdinal[segment.ordinal] = undefined;
    this.#count--;
  }

  /** All segments in log order. */
  inOrder(): Segment[] {
    const segments: Segment[] = [];
    for (const segment of this.#byOrdinal) if (segment !== undefined) segments.push(segment);
    return segments.sort((left, right) => left.firstId - right.firstId || left.generation - right.generation);
  }

  #findFreeOrdinal(): number {
    const free = this.#byOrdinal.indexOf(undefined);
    return free < 0 ? this.#byOrdinal.length : free;
  }
}

/** The location of a written batch in the log. */
export interface BatchLocation {
  readonly segment: Segment;
  readonly offset: number;
}
