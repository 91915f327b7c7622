/**
 * An open segment file with its counters, and the table that gives segments the short ordinals of index
 * slots.
 *
 * A "drop" is a log entry that removes a key from this store only, such as a delivered hint. A "sequence" is a log sequence number: the
 * count of entries appended before a given point.
 *
 * Segments are read by position, so one open file serves all readers. A segment that compaction has replaced is retired: it stays
 * readable until its last reader is done, and is then closed.
 */

import { StoreError } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import type { DiskFile } from '../../ports/disk.ts';
import { dropKind } from './segment-format.ts';
import { segmentPath, type SegmentName } from './segment-name.ts';

export interface SegmentParts extends SegmentName {
  readonly batchMark: number | undefined;
  readonly sequence: number;
  /** See `SegmentHeader.isReused`; undefined if the header is corrupt. */
  readonly isReused?: boolean | undefined;
  readonly file: DiskFile;
  /** Position of the next batch; 0 until the header is written. */
  readonly end: number;
}

export class Segment implements SegmentName {
  readonly firstId: number;
  readonly lastId: number;
  readonly generation: number;
  /** Undefined if the header is corrupt, until a scan finds the mark. */
  batchMark: number | undefined;
  /** Number of entries in the whole log before this segment. */
  readonly sequence: number;
  readonly isReused: boolean | undefined;
  readonly file: DiskFile;
  readonly path: string;
  /** Ordinal in the segment table; -1 before it is added. */
  ordinal = -1;
  /** End of the last good batch. */
  end: number;
  /** End of the content known to be durable. */
  syncedEnd: number;
  /** Bytes of entries that the index points to. */
  liveBytes = 0;
  /** Bytes of drops. They must be kept while an older segment may hold the entries they removed. */
  dropBytes = 0;
  /**
   * Bytes of purged tombstones and expired values, and of drops of the node's own records. A replay needs these entries while an older
   * segment may hold the versions that they superseded.
   */
  collectedBytes = 0;
  /**
   * No entry of this segment was superseded by an entry before this sequence. The same holds for the files that this segment replaced, as
   * long as a crash may bring them back. 0 if no compaction has written the segment.
   */
  cleanSequence = 0;
  /** Live bytes right after a compaction that wrote live entries only; -1 for all other segments. */
  spotlessBytes = -1;
  /** False only when the segment holds no hints. */
  mayHoldHints = false;
  sealed = false;
  /**
   * The log tail in memory has the bytes of this file from `tailFrom` to `tailTo`, at their offset plus `tailBase`. The oldest of
   * them may be overwritten already.
   */
  tailFrom = 0;
  tailTo = 0;
  tailBase = 0;
  /** A part of the segment is unreadable. Compaction then copies only entries to which the index points. */
  damaged = false;
  /** The value of `liveBytes` when even the copy of only the live entries failed. The next attempt waits until fewer bytes are live. */
  unreadableLiveBytes = Infinity;
  #readers = 0;
  #retired = false;

  constructor(parts: SegmentParts) {
    this.firstId = parts.firstId;
    this.lastId = parts.lastId;
    this.generation = parts.generation;
    this.batchMark = parts.batchMark;
    this.sequence = parts.sequence;
    this.isReused = parts.isReused;
    this.file = parts.file;
    this.end = parts.end;
    this.syncedEnd = parts.end;
    this.path = segmentPath(parts);
  }

  /** Adds an entry to the segment's counters, even if the index does not point to it. */
  note(kind: number, space: { readonly isOwn: boolean; readonly isTree: boolean }, length: number): void {
    if (kind === dropKind) {
      if (space.isOwn) this.collectedBytes += length;
      else this.dropBytes += length;
    } else if (!space.isOwn && !space.isTree) this.mayHoldHints = true;
  }

  /** Whether the index points to all of its entries. */
  get isSpotless(): boolean {
    return this.liveBytes === this.spotlessBytes;
  }

  /** Whether compaction can copy the needed entries, as far as known. */
  get isReadable(): boolean {
    return !this.damaged || this.liveBytes < this.unreadableLiveBytes;
  }

  get isBeingRead(): boolean {
    return this.#readers > 0;
  }

  /** Keeps the file open until the matching `release`. */
  pin(): void {
    this.#readers++;
  }

  release(): void {
    this.#readers--;
    this.#closeWhenUnused();
  }

  /** Closes the file after its last reader is done. */
  retire(): void {
    this.#retired = true;
    this.#closeWhenUnused();
  }

  #closeWhenUnused(): void {
    // A failed close loses nothing: the content was fsynced, and the system frees the descriptor.
    if (this.#retired && this.#readers === 0) this.file.close().catch(() => undefined);
  }
}

/** The maximum segment size on a disk of this size. */
export function segmentBytesOn(diskBytes = Infinity): number {
  const { segmentBytesMin, segmentBytesDefault, segmentsOfDiskMin } = storageLimits;
  return Math.min(segmentBytesDefault, Math.max(segmentBytesMin, Math.floor(diskBytes / segmentsOfDiskMin)));
}

/** A point in the log. */
export interface LogPoint {
  readonly segment: SegmentName;
  readonly offset: number;
}

/** Whether a point of the log is after another. */
export function isLater(point: LogPoint, than: LogPoint): boolean {
  const first = point.segment.firstId - than.segment.firstId;
  return first === 0 ? point.offset > than.offset : first > 0;
}

/**
 * Segments by ordinal. Ordinals are reused, so a slot's ordinal is valid only while its segment is in the
 * table.
 */
export class SegmentTable {
  readonly #byOrdinal: (Segment | undefined)[] = [];
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** Length of the log. */
  get bytes(): number {
    return this.#byOrdinal.reduce((sum, segment) => sum + (segment?.end ?? 0), 0);
  }

  /** Gives a segment the lowest free ordinal, or the one it had in a checkpoint. */
  add(segment: Segment, ordinal: number = this.#freeOrdinal()): void {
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

  #freeOrdinal(): number {
    const free = this.#byOrdinal.indexOf(undefined);
    return free < 0 ? this.#byOrdinal.length : free;
  }
}

/** The place of a written batch. */
export interface BatchPlace {
  readonly segment: Segment;
  readonly offset: number;
}
