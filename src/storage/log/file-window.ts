/**
 * A read-ahead buffer for a file that is read from front to back. It turns requests of any size into large sequential reads.
 */

import { StoreError } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import type { DiskFile } from '../../ports/disk.ts';

export class FileWindow {
  readonly file: DiskFile;
  /** Length of the file when reading began. */
  readonly size: number;
  readonly #readBytesMin: number;
  #bytes = new Uint8Array(0);
  #start = 0;
  #filledBytes = 0;

  /**
   * `readBytesMin` is the minimum size of a read. Processing the bytes of one read blocks the event loop, so background tasks pass a smaller
   * size.
   */
  constructor(file: DiskFile, size: number, readBytesMin: number = storageLimits.segmentReadBytes) {
    this.file = file;
    this.size = size;
    this.#readBytesMin = readBytesMin;
  }

  /** The buffered bytes: file offset `x` is at index `x - start`. Valid until the next `load`. */
  get bytes(): Uint8Array {
    return this.#bytes;
  }

  get start(): number {
    return this.#start;
  }

  /** The file offset at which the buffered bytes end. */
  get end(): number {
    return this.#start + this.#filledBytes;
  }

  has(offset: number, length: number): boolean {
    return offset >= this.#start && offset + length <= this.end;
  }

  /** Loads a range into memory; the caller has checked that it is within the file. */
  async load(offset: number, length: number): Promise<void> {
    if (this.has(offset, length)) return;
    const targetBytes = Math.min(Math.max(length, this.#readBytesMin), this.size - offset);
    // Move the bytes that are already buffered to the front, and read only the rest.
    const reusedBytes = offset >= this.#start && offset < this.end ? this.end - offset : 0;
    const reusedStart = offset - this.#start;
    if (targetBytes > this.#bytes.length) {
      const newBuffer = new Uint8Array(targetBytes);
      if (reusedBytes > 0) newBuffer.set(this.#bytes.subarray(reusedStart, reusedStart + reusedBytes));
      this.#bytes = newBuffer;
    } else if (reusedBytes > 0) {
      this.#bytes.copyWithin(0, reusedStart, reusedStart + reusedBytes);
    }
    this.#start = offset;
    this.#filledBytes = reusedBytes;
    if (reusedBytes >= targetBytes) return;
    const bytesRead = await this.file.read(
      this.#bytes.subarray(reusedBytes, targetBytes),
      offset + reusedBytes,
    );
    this.#filledBytes = reusedBytes + bytesRead;
    if (this.#filledBytes < length) {
      throw new StoreError(
        'DISK_READ_FAILED',
        `cannot read ${length} bytes at offset ${offset}: ${this.file.path} ends at offset ${this.end}`,
      );
    }
  }
}
