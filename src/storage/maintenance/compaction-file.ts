/**
 * Writes the output file of a compaction. Log entries are copied byte for byte and grouped into new batches.
 *
 * Each batch carries the log sequence number of its first entry, so sequence numbers still increase, but with gaps. A final empty batch
 * holds the sequence number at which the next segment starts, and shows that the file is complete.
 */

import { freeBytes } from '../../core/bytes/byte-pool.ts';
import { writeUint32 } from '../../core/bytes/bytes.ts';
import type { Checksum } from '../../core/bytes/crc32.ts';
import { storageLimits } from '../storage-limits.ts';
import type { DiskFile } from '../../ports/disk.ts';
import {
  batchChecksum,
  batchHeaderBytes,
  encodeSegmentHeader,
  segmentHeaderBytes,
  writeBatchHeader,
  type SegmentHeader,
} from '../log/segment-format.ts';

export class CompactionFile {
  readonly #file: Pick<DiskFile, 'write' | 'sync'>;
  readonly #header: SegmentHeader;
  readonly #checksum: Checksum;
  #buffer = new Uint8Array(16 * 1024);
  #usedBytes = batchHeaderBytes;
  #entryCount = 0;
  #sequence = 0;
  /** File offset up to which the content has been fsynced. */
  #syncedEnd = 0;
  /** File offset of the batch being filled. */
  #position = segmentHeaderBytes;

  constructor(options: {
    readonly file: Pick<DiskFile, 'write' | 'sync'>;
    readonly header: SegmentHeader;
    readonly checksum: Checksum;
  }) {
    this.#file = options.file;
    this.#header = options.header;
    this.#checksum = options.checksum;
  }

  /** Bytes written so far. After `finish`, this is the length of the file. */
  get end(): number {
    return this.#position;
  }

  get isFull(): boolean {
    return this.#usedBytes >= storageLimits.maintenanceReadBytes;
  }

  async start(): Promise<void> {
    await this.#file.write([encodeSegmentHeader(this.#header, this.#checksum)], 0);
  }

  /** Copies an entry; returns its position in the file. */
  add(entry: Uint8Array, sequence: number): number {
    if (this.#entryCount === 0) this.#sequence = sequence;
    const requiredBytes = this.#usedBytes + entry.length;
    if (requiredBytes > this.#buffer.length) {
      const newBuffer = new Uint8Array(Math.max(requiredBytes, this.#buffer.length * 2));
      newBuffer.set(this.#buffer.subarray(0, this.#usedBytes));
      freeBytes(this.#buffer);
      this.#buffer = newBuffer;
    }
    this.#buffer.set(entry, this.#usedBytes);
    const offset = this.#position + this.#usedBytes;
    this.#usedBytes = requiredBytes;
    this.#entryCount++;
    return offset;
  }

  /**
   * Writes the added entries as one batch, and fsyncs every few batches. Each fsync must be short, because it delays the fsyncs of the log.
   */
  async flush(): Promise<void> {
    if (this.#entryCount > 0) await this.#writeBatch();
    if (this.#position - this.#syncedEnd < storageLimits.maintenanceSyncBytes) return;
    this.#syncedEnd = this.#position;
    await this.#file.sync();
  }

  /** Writes the remaining entries and the final empty batch, and makes the content durable. */
  async finish(endSequence: number): Promise<void> {
    await this.flush();
    this.#sequence = endSequence;
    await this.#writeBatch();
    freeBytes(this.#buffer);
    await this.#file.sync();
  }

  async #writeBatch(): Promise<void> {
    const buffer = this.#buffer;
    const payloadBytes = this.#usedBytes - batchHeaderBytes;
    writeBatchHeader(buffer, 0, {
      batchMark: this.#header.batchMark,
      payloadBytes,
      entryCount: this.#entryCount,
      sequence: this.#sequence,
    });
    writeUint32(buffer, 20, batchChecksum(buffer, 0, payloadBytes, this.#checksum));
    await this.#file.write([buffer.subarray(0, this.#usedBytes)], this.#position);
    this.#position += this.#usedBytes;
    this.#usedBytes = batchHeaderBytes;
    this.#entryCount = 0;
  }
}
