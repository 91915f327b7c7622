/**
 * Preallocates a growing segment by writing zeros ahead of its end.
 *
 * An fsync of a file that grows also commits the file system's journal (docs/decisions/0035-syncs-without-growth.md). So a piece of
 * zeros is written in advance, and later batches overwrite it. Large batches are left out: they would go to the disk twice for
 * little gain.
 */

import { storageLimits } from '../storage-limits.ts';
import type { DiskFile } from '../../ports/disk.ts';

export class Preallocation {
  readonly #file: Pick<DiskFile, 'write'>;
  readonly #zeros: Uint8Array;
  readonly #endMax: number;
  /** End of the written bytes, including the current write. */
  #end: number;
  /** The write of the current piece, and the start of that piece. */
  #underWay: Promise<void> | undefined;
  #from = 0;

  /** `end` is the file's end. Each piece is as long as `zeros`, and none passes `endMax`. */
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
   * Prepares for a batch. The caller must first await the returned promise: the zeros being written overlap
   * the batch.
   */
  beforeWrite(start: number, end: number): Promise<void> | undefined {
    const { length } = this.#zeros;
    const blocking = end > this.#from ? this.#underWay : undefined;
    if (this.#underWay !== undefined || end - start > storageLimits.preallocatedForBytesMax) return blocking;
    if (end + length / 2 <= this.#end || end + length > this.#endMax) return undefined;
    this.#from = Math.max(this.#end, end);
    this.#end = this.#from + length;
    // If the disk is full, the next batch will notice it.
    this.#underWay = this.#file.write([this.#zeros], this.#from).then(
      () => this.#ended(),
      () => this.#ended(),
    );
    return undefined;
  }

  /** Waits for the current piece, then returns whether the file may extend past `end`. */
  async reachesBeyond(end: number): Promise<boolean> {
    await this.#underWay;
    return this.#end > end;
  }

  #ended(): void {
    this.#underWay = undefined;
  }
}
