/**
 * Reads many records in disk order, and coalesces nearby records into a single read.
 *
 * Records with adjacent tokens (key hashes) may be anywhere in the log, so each would need its own system call. Sorting the records by
 * position makes the reads sequential. If the records were written by a bulk load or a transfer in token order, they are contiguous, and a
 * few large reads fetch them all.
 */

import { errorCodeOf } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';
import { yieldToEventLoop, type Clock } from '../../ports/clock.ts';
import type { EntryPlace, EntryReader } from '../log/entry-reader.ts';
import type { LogReader } from './log-reader.ts';
import { isLater } from '../log/segment.ts';
import type { KeySpace } from '../index/log-index.ts';

/** The location of a log entry, and its token in the index. */
export interface PlacedToken {
  readonly token: Token;
  readonly place: EntryPlace;
}

/** A requested entry, with its position in the request. */
interface Wanted extends PlacedToken {
  readonly number: number;
}

export class PlaceReader {
  readonly #entries: EntryReader;
  readonly #reader: LogReader;
  readonly #clock: Clock;

  constructor(options: { readonly entries: EntryReader; readonly reader: LogReader; readonly clock: Clock }) {
    this.#entries = options.entries;
    this.#reader = options.reader;
    this.#clock = options.clock;
  }

  /**
   * Reads and verifies the records at these locations, and returns them in the given order. Unreadable records are omitted and marked as
   * corrupt.
   */
  async read(space: KeySpace, places: readonly PlacedToken[]): Promise<readonly StoredRecord[]> {
    return (await this.readEach(space, places)).filter((record) => record !== undefined);
  }

  /** Like `read`, but returns undefined in place of each unreadable record. */
  async readEach(
    space: KeySpace,
    places: readonly PlacedToken[],
  ): Promise<readonly (StoredRecord | undefined)[]> {
    const records: (StoredRecord | undefined)[] = Array.from(places, () => undefined);
    for (const { place } of places) place.segment.pin();
    try {
      let readInTurn = 0;
      for (const run of runsOf(places)) {
        if (readInTurn >= storageLimits.treeRecordsPerTurn) {
          await yieldToEventLoop(this.#clock);
          readInTurn = 0;
        }
        readInTurn += run.length;
        await this.#readRun(space, run, records);
      }
    } finally {
      for (const { place } of places) place.segment.release();
    }
    return records;
  }

  async #readRun(
    space: KeySpace,
    run: readonly Wanted[],
    records: (StoredRecord | undefined)[],
  ): Promise<void> {
    const bytes = run.length > 1 ? readTogether(run) : undefined;
    const start = run[0]?.place.offset ?? 0;
    for (const { number, token, place } of run) {
      const from = place.offset - start;
      const entry = bytes?.subarray(from, from + place.length);
      const record = entry === undefined ? undefined : this.#entries.recordIn(entry, space.nameBytes.length);
      records[number] = record ?? (await this.#readOne(space, token, place));
    }
  }

  async #readOne(space: KeySpace, token: Token, place: EntryPlace): Promise<StoredRecord | undefined> {
    try {
      return await this.#reader.recordAt(space, token, place);
    } catch (error) {
      const code = errorCodeOf(error);
      if (code === 'RECORD_CORRUPT' || code === 'DISK_READ_FAILED') return undefined;
      throw error;
    }
  }
}

/** Reads the whole byte range that a run of entries spans; undefined on an I/O error or a short read. */
function readTogether(run: readonly Wanted[]): Uint8Array | undefined {
  const first = run[0];
  const last = run.at(-1);
  if (first === undefined || last === undefined) return undefined;
  const { segment, offset } = first.place;
  const bytes = new Uint8Array(last.place.offset + last.place.length - offset);
  try {
    return segment.file.readSync(bytes, offset) === bytes.length ? bytes : undefined;
  } catch {
    // The caller falls back to reading each entry separately, which identifies the unreadable entries.
    return undefined;
  }
}

/** Sorts entries by log position, and groups them into runs whose entries are close enough together for a single read. */
function* runsOf(places: readonly PlacedToken[]): Generator<readonly Wanted[]> {
  const sorted = places
    .map((placed, number) => ({ ...placed, number }))
    .sort((left, right) => (isLater(left.place, right.place) ? 1 : -1));
  let run: Wanted[] = [];
  for (const wanted of sorted) {
    const first = run[0]?.place;
    const previous = run.at(-1)?.place;
    const { segment, offset, length } = wanted.place;
    const belongs =
      first !== undefined &&
      previous !== undefined &&
      segment === previous.segment &&
      offset - (previous.offset + previous.length) <= storageLimits.readGapBytesMax &&
      offset + length - first.offset <= storageLimits.synchronousReadBytesMax;
    if (!belongs && run.length > 0) {
      yield run;
      run = [];
    }
    run.push(wanted);
  }
  if (run.length > 0) yield run;
}
