/**
 * Point-in-time copies of a node's store, for backups. They are created inside the data directory, because they use hard links, which
 * cannot cross file systems. The backup client then hard-links or downloads the copy's files.
 *
 *   <data directory>/copies-for-backup/<random name>/…
 *   <data directory>/last-backup      completion time of the last cluster-wide backup, ISO 8601
 *
 * A copy keeps old log segments on disk, so it is deleted after `networkLimits.copyIdleMs` without a read.
 */

import { randomBytes } from 'node:crypto';
import { open, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';

import { StoreError } from '../../core/errors.ts';
import { networkLimits } from '../network-limits.ts';
import { diskError } from './disk-error.ts';

export const copiesFolder = 'copies-for-backup';
const lastBackupName = 'last-backup';

export interface StoreCopy {
  readonly name: string;
  /** The copy's absolute path on the node's machine. */
  readonly folder: string;
  /** The copy's files. Paths are relative to `folder`, with `/` as the separator. */
  readonly files: readonly { readonly path: string; readonly bytes: number }[];
}

interface Kept extends StoreCopy {
  readonly expiry: NodeJS.Timeout;
}

export class StoreCopies {
  readonly #dataDirectory: string;
  readonly #kept = new Map<string, Kept>();

  constructor(dataDirectory: string) {
    this.#dataDirectory = resolve(dataDirectory);
  }

  /** Removes copies left behind by an earlier process. The caller must hold the data directory lock. */
  async removeAll(): Promise<void> {
    await rm(join(this.#dataDirectory, copiesFolder), { recursive: true, force: true });
  }

  /** Records the completion time of a backup. The file is not fsynced, since losing it can at worst cause a false alert. */
  async noteBackup(wallMs: number): Promise<void> {
    const path = join(this.#dataDirectory, lastBackupName);
    try {
      await writeFile(`${path}.tmp`, `${new Date(wallMs).toISOString()}\n`);
      await rename(`${path}.tmp`, path);
    } catch (error) {
      throw diskError('write', `write ${path}`, error);
    }
  }

  /** The time most recently passed to `noteBackup`, even before a restart; undefined if the file is missing or unreadable. */
  async lastBackupWallMs(): Promise<number | undefined> {
    const text = await readFile(join(this.#dataDirectory, lastBackupName), 'utf8').catch(() => '');
    const wallMs = Date.parse(text.trim());
    return Number.isNaN(wallMs) ? undefined : wallMs;
  }

  /** Creates a copy. `copyTo` must copy the store to the given path, which is relative to the data directory. */
  async make(copyTo: (path: string) => Promise<void>): Promise<StoreCopy> {
    const name = randomBytes(8).toString('hex');
    const folder = join(this.#dataDirectory, copiesFolder, name);
    try {
      await copyTo(`${copiesFolder}/${name}`);
      const copy = { name, folder, files: await filesIn(folder) };
      const expiry = setTimeout(
        () => void this.remove(name).catch(() => undefined),
        networkLimits.copyIdleMs,
      );
      this.#kept.set(name, { ...copy, expiry: expiry.unref() });
      return copy;
    } catch (error) {
      await rm(folder, { recursive: true, force: true });
      throw error;
    }
  }

  /**
   * Reads one chunk of a copy's file, starting at offset `from`. Returns an empty chunk at end of file. Throws `NOT_FOUND` if the copy or
   * the file is unknown.
   */
  async read(name: string, path: string, from: number): Promise<Uint8Array> {
    const copy = this.#kept.get(name);
    if (copy?.files.some((file) => file.path === path) !== true) {
      throw new StoreError(
        'NOT_FOUND',
        'no such file in the backup copy, or the copy expired because it was not being read',
      );
    }
    copy.expiry.refresh();
    const full = join(copy.folder, path);
    try {
      await using file = await open(full, 'r');
      const piece = Buffer.allocUnsafeSlow(networkLimits.copyPieceBytes);
      const { bytesRead } = await file.read(piece, 0, piece.length, from);
      return piece.subarray(0, bytesRead);
    } catch (error) {
      throw diskError('read', `read ${full}`, error);
    }
  }

  async remove(name: string): Promise<void> {
    const copy = this.#kept.get(name);
    if (copy === undefined) return;
    clearTimeout(copy.expiry);
    this.#kept.delete(name);
    await rm(copy.folder, { recursive: true, force: true });
  }
}

/** Lists all files under a folder recursively, with their sizes, sorted by path. */
export async function filesIn(folder: string): Promise<StoreCopy['files']> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile());
  const found = await Promise.all(
    files.map(async ({ parentPath, name }) => {
      const full = join(parentPath, name);
      const path = full.slice(folder.length + 1).replaceAll('\\', '/');
      return { path, bytes: (await stat(full)).size };
    }),
  );
  return found.toSorted((left, right) => (left.path < right.path ? -1 : 1));
}
