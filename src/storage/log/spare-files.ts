/**
 * Recycles the files of dead segments: new segments overwrite them.
 *
 * An fsync of a file that grows also commits the file system's journal, for its new length and blocks. An fsync of overwritten
 * bytes sends only those bytes to the disk. PostgreSQL and RocksDB reuse their logs for the same reason
 * (docs/decisions/0035-syncs-without-growth.md).
 *
 * The old content remains after the new bytes, and after a power cut perhaps between them. So a file gets the name of a segment only once
 * its new header is durable. The header has a new random batch mark, by which a scan tells new batches from old batches.
 */

import type { Durability } from '../../core/config.ts';
import { errorMessageOf } from '../../core/errors.ts';
import { storageLimits } from '../storage-limits.ts';
import type { Disk, DiskFile } from '../../ports/disk.ts';
import type { Observer } from '../../ports/observer.ts';
import { logDirectory } from './segment-name.ts';
import type { Segment } from './segment.ts';

const suffix = '.spare';

/** Takes over the spare files of an earlier start. */
export async function findSpares(options: {
  readonly disk: Disk;
  readonly observer: Observer;
  readonly durability: Durability;
  readonly segmentBytesMax?: number;
}): Promise<SpareFiles> {
  const { disk, observer, durability, segmentBytesMax = storageLimits.segmentBytesDefault } = options;
  const entries = await disk.list(logDirectory);
  const paths = entries.flatMap(({ name }) => (name.endsWith(suffix) ? [`${logDirectory}/${name}`] : []));
  // Without an fsync for every write, spare files gain hardly anything.
  const countMax = durability.mode === 'always' ? storageLimits.spareFilesMax : 0;
  for (const path of paths.splice(countMax)) await disk.remove(path);
  return new SpareFiles({ disk, observer, paths, countMax, bytesMin: segmentBytesMax / 2 });
}

interface SpareFilesOptions {
  readonly disk: Disk;
  readonly observer: Observer;
  readonly paths: readonly string[];
  readonly countMax: number;
  /** Shorter files are not worth keeping. */
  readonly bytesMin: number;
}

export class SpareFiles {
  readonly #options: SpareFilesOptions;
  readonly #paths: string[];
  #keepsNone = false;

  constructor(options: SpareFilesOptions) {
    this.#options = options;
    this.#paths = [...options.paths];
  }

  /**
   * Removes unreferenced segments permanently, or keeps their files as spares. Rejects with the disk's error.
   */
  async bury(segments: readonly Segment[]): Promise<void> {
    const { disk, bytesMin, countMax } = this.#options;
    const kept: string[] = [];
    for (const segment of segments) {
      const hasRoom = this.#paths.length + kept.length < countMax && !this.#keepsNone;
      const isWanted = hasRoom && segment.end >= bytesMin && !segment.isBeingRead;
      segment.retire();
      if (isWanted && (await this.#rename(segment.path))) kept.push(segment.path + suffix);
      else await disk.remove(segment.path);
    }
    // The rename must be durable before the file is overwritten: a power cut could bring back the old name.
    if (segments.length > 0) await disk.syncDirectory(logDirectory);
    this.#paths.push(...kept);
  }

  /**
   * Opens a spare file as the new segment `path`, with `header` durable at its start; undefined if there is
   * none. The new name is durable once the caller has fsynced the folder.
   */
  async take(path: string, header: Uint8Array): Promise<DiskFile | undefined> {
    const { disk, observer } = this.#options;
    for (let spare = this.#paths.shift(); spare !== undefined; spare = this.#paths.shift()) {
      try {
        if (await this.#prepare(spare, header)) {
          await disk.rename(spare, path);
          const file = await disk.open(path, 'readwrite');
          observer.count('log.file-reused');
          return file;
        }
      } catch (error) {
        const fields = { file: spare, error: errorMessageOf(error) };
        observer.log('warn', 'log.spare-failed', `${spare} cannot be reused; it is removed`, fields);
      }
      // The next start removes a leftover.
      await disk.remove(spare).catch(() => undefined);
    }
    return undefined;
  }

  /** Runs `work` without spare files on the disk, and keeps none of the files that it frees. */
  async without(work: () => Promise<void>): Promise<void> {
    this.#keepsNone = true;
    try {
      await this.removeAll();
      await work();
    } finally {
      this.#keepsNone = false;
    }
  }

  /** Deletes the spare files to free space on a full disk, as far as possible. Returns whether there were any. */
  async removeAll(): Promise<boolean> {
    const paths = this.#paths.splice(0);
    for (const path of paths) await this.#options.disk.remove(path).catch(() => undefined);
    return paths.length > 0;
  }

  /** Returns false if the rename fails. The next start finds a file that was renamed by an earlier attempt. */
  async #rename(path: string): Promise<boolean> {
    try {
      await this.#options.disk.rename(path, path + suffix);
      return true;
    } catch {
      return false;
    }
  }

  /** Writes the header. Returns false if the file has another hard link, such as in a backup. */
  async #prepare(path: string, header: Uint8Array): Promise<boolean> {
    const file = await this.#options.disk.open(path, 'readwrite');
    try {
      if (await file.isShared()) return false;
      await file.write([header], 0);
      await file.sync();
      return true;
    } finally {
      await file.close();
    }
  }
}
