/**
 * A batch of log entries for one group commit, encoded as the bytes of a single disk write.
 *
 * Small records are copied into one buffer. Large records are written directly from the caller's memory, so their bytes must not change
 * until the batch has settled (has been written, or has failed).
 */

import { copyRange, writeUint32, type ByteRange } from '../../core/bytes/bytes.ts';
import { combineChecksums, type Checksum } from '../../core/bytes/crc32.ts';
import { storageLimits } from '../storage-limits.ts';
import { limits } from '../../core/limits.ts';
import type { EntryRun } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { batchHeaderBytes, entryHeaderBytes, writeBatchHeader, writeEntryHeader } from './segment-format.ts';

/**
 * A pool that reuses the buffers of settled batches, because allocating and zeroing a new buffer costs more than copying entries into it.
 */
export class BufferPool {
  readonly #freeBuffers: Uint8Array[] = [];

  acquire(): Uint8Array {
    return this.#freeBuffers.pop() ?? new Uint8Array(64 * 1024);
  }

  release(buffer: Uint8Array): void {
    if (buffer.length <= storageLimits.batchBufferBytesMax && this.#freeBuffers.length < 3)
      this.#freeBuffers.push(buffer);
  }
}

/** A piece of the batch whose checksum is already known, so the piece need not be read again to compute the batch's checksum. */
interface ChecksummedRange {
  /**
   * The piece's offset in the buffer. For a large payload that is not copied into the buffer, the offset at which it is spliced into the
   * write.
   */
  readonly offset: number;
  readonly length: number;
  readonly checksum: number;
  /** The bytes of a large payload that is not copied into the buffer; undefined for any other piece. */
  readonly external: Uint8Array | undefined;
}

/** `Entry` and `Rows` are the types of the metadata that the store attaches to appended records. */
export class Batch<Entry = unknown, Rows = unknown> {
  /** The store's metadata for each entry, in log order. */
  readonly entries: Entry[] = [];
  /** Entry metadata that is packed into a typed array instead of objects (write/staging.ts); undefined if there is none. */
  rows: Rows | undefined = undefined;
  /** Callbacks to run when the batch settles. They belong to callers that have no entry in the batch. */
  readonly #waiters: ((error: Error | undefined) => void)[] = [];
  readonly #checksum: Checksum;
  #buffer: Uint8Array;
  #usedBytes = batchHeaderBytes;
  readonly #checksummedRanges: ChecksummedRange[] = [];
  #externalBytes = 0;
  #count = 0;
  #arrivalCount = 0;
  #lastArrivalNumber: number | undefined;
  /** How many batches of small entries have been queued ahead of this batch since it was created. */
  overtakenCount = 0;
  /** Whether the log's reserve was whole when the batch was created, so that its writes were admitted without a check for a full disk. */
  predatesRelease = false;
  /** An earlier batch that holds B+tree pages to which this batch's records refer. If the earlier batch fails, this batch must fail too. */
  dependency: Pick<Batch, 'failure'> | undefined = undefined;
  /** The error with which the batch failed; undefined if it was written or has not settled yet. */
  failure: Error | undefined = undefined;

  constructor(options: { readonly checksum: Checksum; readonly buffer: Uint8Array }) {
    this.#checksum = options.checksum;
    this.#buffer = options.buffer;
  }

  /** The size of the whole batch, including its header. */
  get bytes(): number {
    return this.#usedBytes + this.#externalBytes;
  }

  get count(): number {
    return this.#count;
  }

  /** The number of arrivals in the batch. An arrival is a group of entries that a client or peer sent together. */
  get arrivalCount(): number {
    return this.#arrivalCount;
  }

  /** Whether the batch is so large that small entries should be written ahead of it. */
  get isLarge(): boolean {
    return this.bytes > limits.batchBytesMax;
  }

  get buffer(): Uint8Array {
    return this.#buffer;
  }

  /** Whether the batch has space for another entry of this length. */
  canFit(length: number, bytesMax: number): boolean {
    return (
      this.#count === 0 || (this.#count < storageLimits.batchEntriesMax && this.bytes + length <= bytesMax)
    );
  }

  /**
   * Appends an entry, and returns its offset in the batch. Passing `payloadChecksum` avoids reading a large payload to compute checksums.
   */
  append(kind: number, spaceName: Uint8Array, payload: ByteRange, payloadChecksum?: number): number {
    const payloadBytes = payload.end - payload.start;
    const isExternal = payloadBytes > storageLimits.batchCopyBytesMax;
    const headerBytes = entryHeaderBytes + spaceName.length;
    const length = headerBytes + payloadBytes;
    const start = this.#usedBytes;
    const batchOffset = this.bytes;
    this.#reserve(isExternal ? headerBytes : length);
    const buffer = this.#buffer;
    const payloadStart = writeEntryHeader(buffer, start, { length, kind, spaceName });
    if (isExternal) {
      this.#usedBytes = payloadStart;
      const { source, start: sourceStart, end } = payload;
      const checksum = payloadChecksum ?? this.#checksum(source, 0, sourceStart, end);
      const external = source.subarray(sourceStart, end);
      this.#checksummedRanges.push({ offset: payloadStart, length: payloadBytes, checksum, external });
      this.#externalBytes += payloadBytes;
      const headerChecksum = this.#checksum(buffer, 0, start + 8, payloadStart);
      writeUint32(buffer, start + 4, combineChecksums(headerChecksum, checksum, payloadBytes));
    } else {
      copyRange(payload, buffer, payloadStart);
      this.#usedBytes = payloadStart + payloadBytes;
      writeUint32(buffer, start + 4, this.#checksum(buffer, 0, start + 8, this.#usedBytes));
    }
    this.#count++;
    return batchOffset;
  }

  /** Copies a run, and returns their offset in the batch. `checksum` is the run's checksum, if known. */
  appendRun(run: ByteRange, count: number, checksum?: number): number {
    const batchOffset = this.bytes;
    const length = run.end - run.start;
    this.#reserve(length);
    if (checksum !== undefined) {
      this.#checksummedRanges.push({ offset: this.#usedBytes, length, checksum, external: undefined });
    }
    copyRange(run, this.#buffer, this.#usedBytes);
    this.#usedBytes += length;
    this.#count += count;
    return batchOffset;
  }

  /** Notes the arrival to which the last appended entry belongs. Arrival numbers must never decrease. */
  recordArrival(arrivalNumber: number): void {
    if (arrivalNumber === this.#lastArrivalNumber) return;
    this.#lastArrivalNumber = arrivalNumber;
    this.#arrivalCount++;
  }

  /** Returns the bytes to write, followed by `paddingBytes` zeros. The result is valid until another batch reuses the buffer. */
  seal(batchMark: number, sequence: number, paddingBytes = 0): Uint8Array[] {
    this.#reserve(paddingBytes);
    const buffer = this.#buffer;
    const payloadBytes = this.bytes - batchHeaderBytes;
    writeBatchHeader(buffer, 0, { batchMark, payloadBytes, entryCount: this.#count, sequence });
    const chunks: Uint8Array[] = [];
    let checksum = this.#checksum(buffer, 0, 0, 20);
    let chunkStart = 0;
    let checksummedEnd = batchHeaderBytes;
    for (const { offset, length, external, checksum: rangeChecksum } of this.#checksummedRanges) {
      if (offset > checksummedEnd) checksum = this.#checksum(buffer, checksum, checksummedEnd, offset);
      checksum = combineChecksums(checksum, rangeChecksum, length);
      checksummedEnd = offset;
      if (external === undefined) {
        checksummedEnd += length;
      } else {
        chunks.push(buffer.subarray(chunkStart, offset), external);
        chunkStart = offset;
      }
    }
    const end = this.#usedBytes + paddingBytes;
    if (paddingBytes > 0) buffer.fill(0, this.#usedBytes, end);
    if (chunkStart < end) chunks.push(buffer.subarray(chunkStart, end));
    writeUint32(buffer, 20, this.#checksum(buffer, checksum, checksummedEnd, this.#usedBytes));
    return chunks;
  }

  /** Resolves once the batch is durable, or rejects with its error. */
  whenSettled(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.push((error) => (error === undefined ? resolve() : reject(error)));
    });
  }

  settle(error: Error | undefined): void {
    this.failure = error;
    if (this.#waiters.length > 0) for (const waiter of this.#waiters.splice(0)) waiter(error);
  }

  #reserve(bytes: number): void {
    const requiredBytes = this.#usedBytes + bytes;
    if (requiredBytes <= this.#buffer.length) return;
    const newBuffer = new Uint8Array(Math.max(requiredBytes, this.#buffer.length * 2));
    newBuffer.set(this.#buffer.subarray(0, this.#usedBytes));
    this.#buffer = newBuffer;
  }
}

export interface RunOverflow<Entry, Rows> {
  readonly bytesMax: number;
  readonly nextBatch: (fullBatch: Batch<Entry, Rows>) => Batch<Entry, Rows>;
}

/**
 * Copies selected entries of a run into a batch. If the entries exceed the size of a log segment, they are
 * split over several batches. Adjacent entries are copied together.
 *
 * An entry's offset is known before the entry is copied, because nothing else is appended to the batch in the meantime.
 */
export class RunCopier<Entry = unknown, Rows = unknown> {
  /** The batch that receives the next record. */
  batch: Batch<Entry, Rows>;
  readonly #run: EntryRun;
  readonly #overflow: RunOverflow<Entry, Rows>;
  /** The byte range of the entries that have been selected but not yet copied. */
  #start = 0;
  #end = 0;
  #selectedCount = 0;

  constructor(batch: Batch<Entry, Rows>, run: EntryRun, overflow: RunOverflow<Entry, Rows>) {
    this.batch = batch;
    this.#run = run;
    this.#overflow = overflow;
  }

  /** Switches to a new batch if the record does not fit into the current batch. Must be called before `select`. */
  ensureCapacity(record: StoredRecord, nameLength = 0): void {
    const selectedBytes = this.#selectedCount === 0 ? 0 : this.#end - this.#start;
    const bytes = this.batch.bytes + selectedBytes + entryHeaderBytes + nameLength + record.length;
    if (bytes <= this.#overflow.bytesMax || this.batch.count + this.#selectedCount === 0) return;
    this.flush();
    this.batch = this.#overflow.nextBatch(this.batch);
  }

  /**
   * Selects the next record, and returns the offset of its entry in the batch. `nameLength` is the length of the key space name that
   * precedes the record in the log entry.
   */
  select(record: StoredRecord, nameLength = 0): number {
    const start = record.start - entryHeaderBytes - nameLength;
    if (this.#selectedCount === 0) this.#start = start;
    this.#end = record.end;
    this.#selectedCount++;
    return this.batch.bytes + start - this.#start;
  }

  /** Copies the entries selected so far. Must be called before a record is skipped, and after the last record. */
  flush(): void {
    if (this.#selectedCount === 0) return;
    const { source, start, end, checksum } = this.#run;
    const isFullRun = this.#start === start && this.#end === end;
    this.batch.appendRun(
      { source, start: this.#start, end: this.#end },
      this.#selectedCount,
      isFullRun ? checksum : undefined,
    );
    this.#selectedCount = 0;
  }
}
