/**
 * `log/reserve`: a file of zeros that reserves disk space for deletes, and for the compaction that reclaims the deleted data. So
 * deletes alone make a full disk writable again. ZFS keeps back its "slop space" for the same reason.
 *
 * Truncating the file releases space. The file grows again as soon as the disk has free space. Until then the store accepts only
 * writes that free space (`write/freeing-changes.ts`). Compaction needs the size of a segment, so deletes don't use that part.
 */

import type { Disk, DiskFile } from '../../ports/disk.ts';
import { storageLimits } from '../storage-limits.ts';
import { logDirectory } from './segment-name.ts';

const fileName = 'reserve';
const path = `${logDirectory}/${fileName}`;
/** Space for deletes until compaction has freed more, as a share of a segment: for an empty log, and for a large log. */
const deletesOfSegment = { atFirst: 1 / 64, most: 1 / 8 };
const deletesOfLog = 1 / 64;
/** If the reserve is too small, this share of it is kept for compaction. It is large, because many deletes free nothing on this node. */
const keptShare = 7 / 8;

/** Shrinks the reserve by `bytes` to make room for another file. Works without an open store. Returns false if the reserve was empty. */
export async function cutLogReserve(disk: Disk, bytes: number): Promise<boolean> {
  const file = await disk.open(path, 'readwrite').catch(() => undefined);
  if (file === undefined) return false;
  try {
    const length = await file.size();
    await file.truncate(Math.max(0, length - bytes));
    return length > 0;
  } finally {
    await file.close();
  }
}

export class LogReserve {
  readonly #disk: Disk;
  readonly #segmentBytesMax: number;
  /** Length of the file, and of the part that is reserved for compaction. */
  #bytes = 0;
  #forCompaction = 0;
  #isLent = false;
  /** The last change of the file; never rejects. */
  #queue: Promise<unknown> = Promise.resolve();

  constructor(options: { readonly disk: Disk; readonly segmentBytesMax: number }) {
    this.#disk = options.disk;
    this.#segmentBytesMax = options.segmentBytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether the reserve is shorter than it should be. */
  get isLent(): boolean {
    return this.#isLent;
  }

  /**
   * Resizes the file for a log of `logBytes`, and returns whether it succeeded. On a full disk the file takes all remaining space.
   * Never rejects: a failing disk is reported by the next write.
   */
  keep(logBytes: number): Promise<boolean> {
    const segmentBytes = this.#segmentBytesMax;
    const forCompaction = Math.min(segmentBytes, logBytes);
    const { atFirst, most } = deletesOfSegment;
    const forShortLog = Math.min(segmentBytes * most, segmentBytes * atFirst + logBytes);
    const forDeletes = Math.max(forShortLog, logBytes * deletesOfLog);
    const wanted = forCompaction + Math.ceil(forDeletes);
    return this.#change(async (file) => {
      const before = this.#bytes;
      if (before > 2 * wanted) await file.truncate(wanted);
      const zeros = new Uint8Array(Math.min(storageLimits.reserveWriteBytes, Math.max(0, wanted - before)));
      try {
        for (let at = before; at < wanted; at += zeros.length) {
          await file.write([zeros.subarray(0, wanted - at)], at);
        }
      } catch (error) {
        // Recompute compaction's share only if the file is smaller than that share. Doing so at every failure would shrink it to nothing.
        const bytes = await file.size();
        if (this.#forCompaction === 0 || bytes < this.#forCompaction) this.#forCompaction = bytes * keptShare;
        throw error;
      }
      this.#forCompaction = forCompaction;
      this.#isLent = false;
      return true;
    });
  }

  /** Gives space to a delete. Returns false if only the space for compaction is left. */
  lend(bytes: number): Promise<boolean> {
    return this.#change(async (file) => {
      const leftBytes = this.#bytes - this.#forCompaction;
      if (leftBytes < bytes) return false;
      return await this.#cut(file, Math.max(bytes, Math.ceil(leftBytes / 8)));
    });
  }

  /** Gives deletes a part of the remaining reserve. Call it when no compaction fits the space: only more deletes can change that. */
  shareWithDeletes(): void {
    this.#forCompaction = Math.min(this.#forCompaction, this.#bytes * keptShare);
  }

  /** Gives all space to a compaction. Returns false if there was none. */
  lendAll(): Promise<boolean> {
    return this.#change(async (file) => this.#bytes > 0 && (await this.#cut(file, this.#bytes)));
  }

  async #cut(file: DiskFile, bytes: number): Promise<boolean> {
    this.#isLent = true;
    await file.truncate(this.#bytes - bytes);
    return true;
  }

  /** Makes one change at a time, and notes the length of the file after it. Returns false if the disk refuses the change. */
  #change(change: (file: DiskFile) => Promise<boolean>): Promise<boolean> {
    const changed = this.#queue.then(async () => {
      const file = await this.#open();
      try {
        this.#bytes = await file.size();
        return await change(file);
      } finally {
        this.#bytes = await file.size();
        await file.close();
      }
    });
    const result = changed.catch(() => false);
    this.#queue = result;
    return result;
  }

  async #open(): Promise<DiskFile> {
    const names = (await this.#disk.list(logDirectory)).map(({ name }) => name);
    return await this.#disk.open(path, names.includes(fileName) ? 'readwrite' : 'create');
  }
}
