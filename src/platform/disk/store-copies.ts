/**
 * Copies of a node's store for backups. They are in its data directory, because hard links work only there. The client that asked
 * for a copy links or reads its files.
 *
 *   <data directory>/copies-for-backup/<random name>/…
 *   <data directory>/last-backup      when the last backup of the whole cluster was finished, ISO 8601
 *
 * A copy keeps old segments on the disk, so it is removed after some time without a reader.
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
  /** Absolute path on the machine of the node. */
  readonly folder: string;
  /** Paths are relative to the folder, with `/`. */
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

  /** Removes copies that an earlier process left behind. The caller holds the lock on the directory. */
  async removeAll(): Promise<void> {
    await rm(join(this.#dataDirectory, copiesFolder), { recursive: true, force: true });
  }

  /** Records the time of a finished backup. The file is not fsynced: losing it in a power loss can only cause an alert. */
  async noteBackup(wallMs: number): Promise<void> {
    const path = join(this.#dataDirectory, lastBackupName);
    try {
      await writeFile(`${path}.tmp`, `${new Date(wallMs).toISOString()}\n`);
      await rename(`${path}.tmp`, path);
    } catch (error) {
      throw diskError('write', `write ${path}`, error);
    }
  }

  /** The time last passed to `noteBackup`, even before a restart; undefined if the file is missing or unreadable. */
  async lastBackupWallMs(): Promise<number | undefined> {
    const text = await readFile(join(this.#dataDirectory, lastBackupName), 'utf8').catch(() => '');
    const wallMs = Date.parse(text.trim());
    return Number.isNaN(wallMs) ? undefined : wallMs;
  }

  /** `copyTo` copies the store to a new folder of the data directory. */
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

  /** A piece of a file; empty at its end. Throws `NOT_FOUND` for a file outside the copies. */
  async read(name: string, path: string, from: number): Promise<Uint8Array> {
    const copy = this.#kept.get(name);
    if (copy?.files.some((file) => file.path === path) !== true) {
      throw new StoreError(
        'NOT_FOUND',
        'there is no such file, or the copy was removed because nobody read it',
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

/** All files below a folder with their lengths, by path. */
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
