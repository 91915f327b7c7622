/**
 * Reads many records in disk order, and coalesces nearby records into a single read.
 *
 * Records with adjacent tokens may be anywhere in the log, so each would need its own system call. Sorting the records by
 * position makes the reads sequential. If the records were written by a bulk load or a transfer in token order, they are contiguous, and a
 * few large reads fetch them all.
 */

import { errorCodeOf } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';
import { yieldToEventLoop, type Clock } from '../../ports/clock.ts';
import type { EntryLocation, EntryReader } from '../log/entry-reader.ts';
import type { LogReader } from './log-reader.ts';
import { isLaterInLog } from '../log/segment.ts';
import type { KeySpace } from '../index/log-index.ts';

/** The location of a log entry, and its token in the index. */
export interface LocatedToken {
  readonly token: Token;
  readonly location: EntryLocation;
}

/** A requested entry, with its position in the request. */
interface RequestedEntry extends LocatedToken {
  readonly index: number;
}

export class BatchReader {
  readonly #entryReader: EntryReader;
  readonly #logReader: LogReader;
  readonly #clock: Clock;

  constructor(options: {
    readonly entryReader: EntryReader;
    readonly logReader: LogReader;
    readonly clock: Clock;
  }) {
    this.#entryReader = options.entryReader;
    this.#logReader = options.logReader;
    this.#clock = options.clock;
  }

  /**
   * Reads and verifies the records at these locations, and returns them in the given order. Unreadable records are omitted and marked as
   * corrupt.
   */
  async read(space: KeySpace, locations: readonly LocatedToken[]): Promise<readonly StoredRecord[]> {
    return (await this.readEach(space, locations)).filter((record) => record !== undefined);
  }

  /** Like `read`, but returns undefined in place of each unreadable record. */
  async readEach(
    space: KeySpace,
    locations: readonly LocatedToken[],
  ): Promise<readonly (StoredRecord | undefined)[]> {
    const records: (StoredRecord | undefined)[] = Array.from(locations, () => undefined);
    for (const { location } of locations) location.segment.pin();
    try {
      let recordsThisTick = 0;
      for (const group of groupAdjacent(locations)) {
        if (recordsThisTick >= storageLimits.rangeRecordsPerTick) {
          await yieldToEventLoop(this.#clock);
          recordsThisTick = 0;
        }
        recordsThisTick += group.length;
        await this.#readGroup(space, group, records);
      }
    } finally {
      for (const { location } of locations) location.segment.unpin();
    }
    return records;
  }

  async #readGroup(
    space: KeySpace,
    group: readonly RequestedEntry[],
    records: (StoredRecord | undefined)[],
  ): Promise<void> {
    const bytes = group.length > 1 ? readGroupBytes(group) : undefined;
    const start = group[0]?.location.offset ?? 0;
    for (const { index, token, location } of group) {
      const entryStart = location.offset - start;
      const entry = bytes?.subarray(entryStart, entryStart + location.length);
      const record =
        entry === undefined ? undefined : this.#entryReader.decodeIfIntact(entry, space.nameBytes.length);
      records[index] = record ?? (await this.#readOne(space, token, location));
    }
  }

  async #readOne(space: KeySpace, token: Token, location: EntryLocation): Promise<StoredRecord | undefined> {
    try {
      return await this.#logReader.readRecordAt(space, token, location);
    } catch (error) {
      const code = errorCodeOf(error);
      if (code === 'RECORD_CORRUPT' || code === 'DISK_READ_FAILED') return undefined;
      throw error;
    }
  }
}

/** Reads the whole byte range that a run of entries spans; undefined on an I/O error or a short read. */
function readGroupBytes(group: readonly RequestedEntry[]): Uint8Array | undefined {
  const first = group[0];
  const last = group.at(-1);
  if (first === undefined || last === undefined) return undefined;
  const { segment, offset } = first.location;
  const bytes = new Uint8Array(last.location.offset + last.location.length - offset);
  try {
    return segment.file.readSync(bytes, offset) === bytes.length ? bytes : undefined;
  } catch {
    // The caller falls back to reading each entry separately, which identifies the unreadable entries.
    return undefined;
  }
}

/** Sorts entries by log position, and groups them into runs whose entries are close enough together for a single read. */
function* groupAdjacent(locations: readonly LocatedToken[]): Generator<readonly RequestedEntry[]> {
  const sorted = locations
    .map((locatedToken, index) => ({ ...locatedToken, index }))
    .sort((left, right) => (isLaterInLog(left.location, right.location) ? 1 : -1));
  let group: RequestedEntry[] = [];
  for (const entry of sorted) {
    const first = group[0]?.location;
    const previous = group.at(-1)?.location;
    const { segment, offset, length } = entry.location;
    const isAdjacent =
      first !== undefined &&
      previous !== undefined &&
      segment === previous.segment &&
      offset - (previous.offset + previous.length) <= storageLimits.readGapBytesMax &&
      offset + length - first.offset <= storageLimits.synchronousReadBytesMax;
    if (!isAdjacent && group.length > 0) {
      yield group;
      group = [];
    }
    group.push(entry);
  }
  if (group.length > 0) yield group;
}
