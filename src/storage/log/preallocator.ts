/**
 * Preallocates a growing segment by writing zeros beyond its last batch.
 *
 * An fsync of a file that has grown also commits the file system's journal. So a chunk of zeros is written in advance, and later batches
 * overwrite it. Large batches trigger no preallocation, since it would double the bytes written for little gain.
 */

import { storageLimits } from '../storage-limits.ts';
import type { DiskFile } from '../../ports/disk.ts';

export class Preallocator {
  readonly #file: Pick<DiskFile, 'write'>;
  readonly #zeros: Uint8Array;
  readonly #endMax: number;
  /** The offset at which the preallocated range ends, including the chunk that is being written. */
  #end: number;
  /** The in-flight write of a chunk of zeros. `#inFlightOffset` is the offset of that chunk. */
  #inFlightWrite: Promise<void> | undefined;
  #inFlightOffset = 0;

  /** `end` is the current length of the file. Each chunk is as large as `zeros`, and no chunk extends past `endMax`. */
  constructor(options: {
    readonly file: Pick<DiskFile, 'write'>;
    readonly end: number;
    readonly zeros: Uint8Array;
    readonly endMax: number;
  }) {
    this.#file = options.file;
    this.#end = options.end;
    this.#zeros = options.zeros;
    this.#endMax = options.endMax;
  }

  /**
   * Call before writing a batch from `start` to `end`. Starts preallocating the next chunk if needed. Returns a promise if an in-flight
   * write of zeros may overlap the batch; the caller must await it before writing.
   */
  beforeWrite(start: number, end: number): Promise<void> | undefined {
    const { length } = this.#zeros;
    const overlappingWrite = end > this.#inFlightOffset ? this.#inFlightWrite : undefined;
    if (this.#inFlightWrite !== undefined || end - start > storageLimits.preallocationBatchBytesMax)
      return overlappingWrite;
    if (end + length / 2 <= this.#end || end + length > this.#endMax) return undefined;
    this.#inFlightOffset = Math.max(this.#end, end);
    this.#end = this.#inFlightOffset + length;
    // Errors are ignored here. If the disk is full, the write of the next batch fails too.
    this.#inFlightWrite = this.#file.write([this.#zeros], this.#inFlightOffset).then(
      () => this.#onWriteDone(),
      () => this.#onWriteDone(),
    );
    return undefined;
  }

  /** Waits for the in-flight write of zeros, then returns whether the file may extend past `end`. */
  async extendsPast(end: number): Promise<boolean> {
    await this.#inFlightWrite;
    return this.#end > end;
  }

  #onWriteDone(): void {
    this.#inFlightWrite = undefined;
  }
}
