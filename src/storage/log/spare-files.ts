/**
 * Recycles the files of obsolete log segments as "spare files", which new segments overwrite.
 *
 * An fsync of a file that has grown also commits the file system's journal, to record the new length and blocks. An fsync after an
 * overwrite flushes only the data. PostgreSQL and RocksDB recycle their log files for the same reason. Copy-on-write file systems gain
 * nothing, and compaction fsyncs too rarely to need spare files.
 *
 * In a recycled file, the new batches are followed by old content. After a power loss, there may also be old content between them. So the
 * file is renamed to a segment name only once its new header is durable. The header contains a new random number (the batch mark) that
 * starts every new batch, so a scan can distinguish new batches from old ones.
 *
 * Entries have no such mark, because nodes exchange them as they are stored. So no entry of a corrupt batch in a recycled file is trusted.
 * A file is reused only once its old name is durably removed, and never while it is being read or a backup has a hard link to it.
 */

import type { Durability } from '../../core/config.ts';
import { errorMessageOf } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Disk, DiskFile } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import { logDirectory } from './segment-name.ts';
import type { Segment } from './segment.ts';

const suffix = '.spare';

/** Adopts the spare files left by a previous run. */
export async function findSpareFiles(options: {
  readonly disk: Disk;
  readonly observer: Observer;
  readonly durability: Durability;
  readonly segmentBytesMax?: number;
}): Promise<SpareFiles> {
  const { disk, observer, durability, segmentBytesMax = storageLimits.segmentBytesDefault } = options;
  const entries = await disk.list(logDirectory);
  const paths = entries.flatMap(({ name }) => (name.endsWith(suffix) ? [`${logDirectory}/${name}`] : []));
  // Spare files bring almost no benefit unless every write is fsynced.
  const countMax = durability.mode === 'always' ? storageLimits.spareFilesMax : 0;
  for (const path of paths.splice(countMax)) await disk.remove(path);
  return new SpareFiles({ disk, observer, paths, countMax, bytesMin: segmentBytesMax / 2 });
}

interface SpareFilesOptions {
  readonly disk: Disk;
  readonly observer: Observer;
  readonly paths: readonly string[];
  readonly countMax: number;
  /** Minimum size of a file that is worth keeping as a spare. */
  readonly bytesMin: number;
}

export class SpareFiles {
  readonly #options: SpareFilesOptions;
  readonly #paths: string[];
  #isDisabled = false;

  constructor(options: SpareFilesOptions) {
    this.#options = options;
    this.#paths = [...options.paths];
  }

  /**
   * Removes the files of retired segments permanently, or keeps them as spares. Rejects with the disk's error.
   */
  async recycle(segments: readonly Pick<Segment, 'path' | 'end' | 'isBeingRead'>[]): Promise<void> {
    const { disk, bytesMin, countMax } = this.#options;
    const recycledPaths: string[] = [];
    for (const segment of segments) {
      const hasCapacity = this.#paths.length + recycledPaths.length < countMax && !this.#isDisabled;
      const shouldRecycle = hasCapacity && segment.end >= bytesMin && !segment.isBeingRead;
      if (shouldRecycle && (await this.#renameToSpare(segment.path)))
        recycledPaths.push(segment.path + suffix);
      else await disk.remove(segment.path);
    }
    // The rename must be durable before the file is overwritten. Otherwise, after a power loss, the file could have its old name but the
    // new content.
    if (segments.length > 0) await disk.syncDirectory(logDirectory);
    this.#paths.push(...recycledPaths);
  }

  /**
   * Turns a spare file into the new segment `path`, with `header` durably written at its start. Returns undefined if no spare file is
   * usable. The new name is durable only once the caller has fsynced the directory.
   */
  async reuseAs(path: string, header: readonly Uint8Array[]): Promise<DiskFile | undefined> {
    const { disk, observer } = this.#options;
    for (let sparePath = this.#paths.shift(); sparePath !== undefined; sparePath = this.#paths.shift()) {
      try {
        if (await this.#tryWriteHeader(sparePath, header)) {
          await disk.rename(sparePath, path);
          const file = await disk.open(path, 'readwrite');
          observer.count('log.file-reused');
          return file;
        }
      } catch (error) {
        const fields = { file: sparePath, error: errorMessageOf(error) };
        observer.log(
          'warn',
          'log.spare-failed',
          `cannot reuse the spare log file ${sparePath}; deleting it`,
          fields,
        );
      }
      // If the removal fails, the file is found again at the next startup.
      await disk.remove(sparePath).catch(() => undefined);
    }
    return undefined;
  }

  /** Deletes all spare files, then runs `work`. Segment files that `work` frees are deleted instead of being kept as spares. */
  async withoutSpares(work: () => Promise<void>): Promise<void> {
    this.#isDisabled = true;
    try {
      await this.removeAll();
      await work();
    } finally {
      this.#isDisabled = false;
    }
  }

  /** Deletes all spare files, ignoring errors, to free space on a full disk. Returns whether there were any. */
  async removeAll(): Promise<boolean> {
    const paths = this.#paths.splice(0);
    for (const path of paths) await this.#options.disk.remove(path).catch(() => undefined);
    return paths.length > 0;
  }

  /**
   * Renames a segment file to a spare file. Returns false if the rename fails. If it fails because an earlier attempt already renamed the
   * file, the spare file is found at the next startup.
   */
  async #renameToSpare(path: string): Promise<boolean> {
    try {
      await this.#options.disk.rename(path, path + suffix);
      return true;
    } catch {
      return false;
    }
  }

  /** Writes and fsyncs the header. Returns false, without writing, if the file has another hard link, for example from a backup. */
  async #tryWriteHeader(path: string, header: readonly Uint8Array[]): Promise<boolean> {
    const file = await this.#options.disk.open(path, 'readwrite');
    try {
      if (await file.isShared()) return false;
      await file.write(header, 0);
      await file.sync();
      return true;
    } finally {
      await file.close();
    }
  }
}
