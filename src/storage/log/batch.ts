/**
 * A batch of log entries for one group commit, as the bytes that go to disk in one write.
 *
 * Small records are copied into one buffer. Large ones are written from the caller's memory, so their bytes
 * must not change until the batch has settled.
 */

import { copyRange, writeUint32, type ByteRange } from '../../core/bytes.ts';
import { joinChecksums, type Checksum } from '../../core/crc32.ts';
import { storageLimits } from '../storage-limits.ts';
import { limits } from '../../core/limits.ts';
import type { EntryRun } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { batchHeaderBytes, entryHeaderBytes, writeBatchHeader, writeEntryHead } from './segment-format.ts';

/**
 * Buffers of settled batches, kept for reuse: allocating and clearing a buffer costs more than filling it.
 */
export class BatchBuffers {
  readonly #free: Uint8Array[] = [];

  take(): Uint8Array {
    return this.#free.pop() ?? new Uint8Array(64 * 1024);
  }

  give(buffer: Uint8Array): void {
    if (buffer.length <= storageLimits.batchBufferBytesMax && this.#free.length < 3) this.#free.push(buffer);
  }
}

/**
 * A piece with a known checksum, from which the batch's checksum is computed without reading the bytes again.
 */
interface SummedPiece {
  /** Position of the piece in the buffer; for a piece outside it, the position before which it is written. */
  readonly at: number;
  readonly length: number;
  readonly checksum: number;
  /** The bytes of a piece that is outside the buffer. */
  readonly outside: Uint8Array | undefined;
}

/** `Entry` and `Rows` are the bookkeeping that the store attaches to appended records. */
export class Batch<Entry = unknown, Rows = unknown> {
  /** In log order. */
  readonly entries: Entry[] = [];
  /** Bookkeeping for entries that is packed into a typed array instead of objects (write/staging.ts); undefined if there is none. */
  rows: Rows | undefined = undefined;
  /** Callers that wait for the batch without an entry of their own. */
  readonly #settled: ((error: Error | undefined) => void)[] = [];
  readonly #checksum: Checksum;
  #buffer: Uint8Array;
  #used = batchHeaderBytes;
  readonly #summed: SummedPiece[] = [];
  #outsideBytes = 0;
  #count = 0;
  #arrivals = 0;
  #lastArrival: number | undefined;
  /** Number of batches with small entries that have overtaken this batch since its first entry. */
  overtakenBy = 0;
  /** An earlier batch with B+tree pages that this batch's versions need. If that batch is refused, this one must be refused too. */
  needs: Pick<Batch, 'refusal'> | undefined = undefined;
  /** Why the batch was not written, once it has settled. */
  refusal: Error | undefined = undefined;

  constructor(options: { readonly checksum: Checksum; readonly buffer: Uint8Array }) {
    this.#checksum = options.checksum;
    this.#buffer = options.buffer;
  }

  /** Bytes of the whole batch, its header included. */
  get bytes(): number {
    return this.#used + this.#outsideBytes;
  }

  /** Number of entries appended. */
  get count(): number {
    return this.#count;
  }

  /** Number of arrivals among the entries. An arrival is a group of entries that a client or peer sent together. */
  get arrivals(): number {
    return this.#arrivals;
  }

  /** Whether writing the batch takes so long that small entries should go first. */
  get isLong(): boolean {
    return this.bytes > limits.batchBytesMax;
  }

  get buffer(): Uint8Array {
    return this.#buffer;
  }

  /** Whether the batch has space for another entry of this length. */
  hasRoomFor(length: number, bytesMax: number): boolean {
    return (
      this.#count === 0 || (this.#count < storageLimits.batchEntriesMax && this.bytes + length <= bytesMax)
    );
  }

  /**
   * Appends an entry and returns its start, counted from the start of the batch. A known checksum of a large payload saves reading
   * it twice more.
   */
  append(kind: number, spaceName: Uint8Array, payload: ByteRange, payloadChecksum?: number): number {
    const payloadBytes = payload.end - payload.start;
    const isOutside = payloadBytes > storageLimits.batchCopyBytesMax;
    const headBytes = entryHeaderBytes + spaceName.length;
    const length = headBytes + payloadBytes;
    const start = this.#used;
    const batchOffset = this.bytes;
    this.#reserve(isOutside ? headBytes : length);
    const buffer = this.#buffer;
    const payloadStart = writeEntryHead(buffer, start, { length, kind, spaceName });
    if (isOutside) {
      this.#used = payloadStart;
      const { source, start: from, end } = payload;
      const checksum = payloadChecksum ?? this.#checksum(source, 0, from, end);
      const outside = source.subarray(from, end);
      this.#summed.push({ at: payloadStart, length: payloadBytes, checksum, outside });
      this.#outsideBytes += payloadBytes;
      const headChecksum = this.#checksum(buffer, 0, start + 8, payloadStart);
      writeUint32(buffer, start + 4, joinChecksums(headChecksum, checksum, payloadBytes));
    } else {
      copyRange(payload, buffer, payloadStart);
      this.#used = payloadStart + payloadBytes;
      writeUint32(buffer, start + 4, this.#checksum(buffer, 0, start + 8, this.#used));
    }
    this.#count++;
    return batchOffset;
  }

  /** Copies consecutive encoded entries (a "run"), and returns their offset in the batch. `checksum` is the run's checksum, if known. */
  appendRun(run: ByteRange, count: number, checksum?: number): number {
    const batchOffset = this.bytes;
    const length = run.end - run.start;
    this.#reserve(length);
    if (checksum !== undefined) {
      this.#summed.push({ at: this.#used, length, checksum, outside: undefined });
    }
    copyRange(run, this.#buffer, this.#used);
    this.#used += length;
    this.#count += count;
    return batchOffset;
  }

  /** Counts the arrival of the entry just appended. Arrival numbers only rise. */
  noteArrival(arrival: number): void {
    if (arrival === this.#lastArrival) return;
    this.#lastArrival = arrival;
    this.#arrivals++;
  }

  /**
   * Returns the bytes to write, followed by `padding` zeros. They stay valid until the buffer goes to another
   * batch.
   */
  seal(batchMark: number, sequence: number, padding = 0): Uint8Array[] {
    this.#reserve(padding);
    const buffer = this.#buffer;
    const payloadBytes = this.bytes - batchHeaderBytes;
    writeBatchHeader(buffer, 0, { batchMark, payloadBytes, entries: this.#count, sequence });
    const chunks: Uint8Array[] = [];
    let checksum = this.#checksum(buffer, 0, 0, 20);
    let from = 0;
    let summedTo = batchHeaderBytes;
    for (const { at, length, outside, checksum: pieceChecksum } of this.#summed) {
      if (at > summedTo) checksum = this.#checksum(buffer, checksum, summedTo, at);
      checksum = joinChecksums(checksum, pieceChecksum, length);
      summedTo = at;
      if (outside === undefined) {
        summedTo += length;
      } else {
        chunks.push(buffer.subarray(from, at), outside);
        from = at;
      }
    }
    const end = this.#used + padding;
    buffer.fill(0, this.#used, end);
    if (from < end) chunks.push(buffer.subarray(from, end));
    writeUint32(buffer, 20, this.#checksum(buffer, checksum, summedTo, this.#used));
    return chunks;
  }

  /** Resolves once the batch is durable, or rejects with its error. */
  whenSettled(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#settled.push((error) => (error === undefined ? resolve() : reject(error)));
    });
  }

  settle(error: Error | undefined): void {
    this.refusal = error;
    for (const waiter of this.#settled.splice(0)) waiter(error);
  }

  #reserve(bytes: number): void {
    const needed = this.#used + bytes;
    if (needed <= this.#buffer.length) return;
    const grown = new Uint8Array(Math.max(needed, this.#buffer.length * 2));
    grown.set(this.#buffer.subarray(0, this.#used));
    this.#buffer = grown;
  }
}

export interface RunOverflow<Entry, Rows> {
  readonly bytesMax: number;
  readonly batchAfter: (full: Batch<Entry, Rows>) => Batch<Entry, Rows>;
}

/**
 * Copies the chosen entries of a run into a batch, or into several if they exceed a segment. Neighbours are copied together.
 *
 * The position of an entry is known before it is copied, because no other entry is appended meanwhile.
 */
export class RunCopy<Entry = unknown, Rows = unknown> {
  /** The batch that takes the next record. */
  batch: Batch<Entry, Rows>;
  readonly #run: EntryRun;
  readonly #overflow: RunOverflow<Entry, Rows>;
  /** The range of entries that are chosen but not copied yet. */
  #start = 0;
  #end = 0;
  #count = 0;

  constructor(batch: Batch<Entry, Rows>, run: EntryRun, overflow: RunOverflow<Entry, Rows>) {
    this.batch = batch;
    this.#run = run;
    this.#overflow = overflow;
  }

  /** Continues in another batch if this one has no space for the record. Must be called before `take`. */
  makeRoomFor(record: StoredRecord, nameLength = 0): void {
    const chosenBytes = this.#count === 0 ? 0 : this.#end - this.#start;
    const bytes = this.batch.bytes + chosenBytes + entryHeaderBytes + nameLength + record.length;
    if (bytes <= this.#overflow.bytesMax || this.batch.count + this.#count === 0) return;
    this.close();
    this.batch = this.#overflow.batchAfter(this.batch);
  }

  /**
   * Chooses the next record; returns the start of its entry, counted from the start of the batch.
   * `nameLength` is the length of its space's name.
   */
  take(record: StoredRecord, nameLength = 0): number {
    const start = record.start - entryHeaderBytes - nameLength;
    if (this.#count === 0) this.#start = start;
    this.#end = record.end;
    this.#count++;
    return this.batch.bytes + start - this.#start;
  }

  /** Copies the entries chosen so far. Must be called before a record is skipped, and after the last record. */
  close(): void {
    if (this.#count === 0) return;
    const { source, start, end, checksum } = this.#run;
    const isWhole = this.#start === start && this.#end === end;
    this.batch.appendRun(
      { source, start: this.#start, end: this.#end },
      this.#count,
      isWhole ? checksum : undefined,
    );
    this.#count = 0;
  }
}
