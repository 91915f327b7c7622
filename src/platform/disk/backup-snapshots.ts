/**
 * Point-in-time copies of a node's store, for backups. They are created inside the data directory, because they use hard links, which
 * cannot cross file systems. The backup client then hard-links or downloads the copy's files.
 *
 *   <data directory>/copies-for-backup/<random name>/…
 *   <data directory>/last-backup      completion time of the last cluster-wide backup, ISO 8601
 *
 * A copy keeps old log segments on disk, so it is deleted after `networkLimits.snapshotIdleMs` without a read.
 */

import { randomBytes } from 'node:crypto';
import { open, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';

import { StoreError } from '../../core/errors.ts';
import { networkLimits } from '../network-limits.ts';
import { diskError } from './disk-error.ts';
import { renameWithRetries } from './rename-with-retries.ts';

export const snapshotsFolder = 'copies-for-backup';
const lastBackupFileName = 'last-backup';

export interface BackupSnapshot {
  readonly name: string;
  /** The copy's absolute path on the node's machine. */
  readonly folder: string;
  /** The copy's files. Paths are relative to `folder`, with `/` as the separator. */
  readonly files: readonly { readonly path: string; readonly bytes: number }[];
}

interface RetainedSnapshot extends BackupSnapshot {
  readonly idleTimer: NodeJS.Timeout;
}

export class BackupSnapshots {
  readonly #dataDirectory: string;
  readonly #snapshots = new Map<string, RetainedSnapshot>();
  /** Kept in memory, so that the metrics can be read while the disk hangs. */
  #lastBackupWallMs: number | undefined;

  constructor(dataDirectory: string) {
    this.#dataDirectory = resolve(dataDirectory);
  }

  /** Removes copies left behind by an earlier process, and reads the time of the last backup. The caller must hold the data directory lock. */
  async open(): Promise<void> {
    await rm(join(this.#dataDirectory, snapshotsFolder), { recursive: true, force: true });
    const text = await readFile(join(this.#dataDirectory, lastBackupFileName), 'utf8').catch(() => '');
    const wallMs = Date.parse(text.trim());
    this.#lastBackupWallMs = Number.isNaN(wallMs) ? undefined : wallMs;
  }

  /** Records the completion time of a backup. The file is not fsynced, since losing it can at worst cause a false alert. */
  async recordBackup(wallMs: number): Promise<void> {
    const path = join(this.#dataDirectory, lastBackupFileName);
    try {
      await writeFile(`${path}.tmp`, `${new Date(wallMs).toISOString()}\n`);
      await renameWithRetries(`${path}.tmp`, path);
      this.#lastBackupWallMs = wallMs;
    } catch (error) {
      throw diskError('write', `write ${path}`, error);
    }
  }

  /** The time most recently passed to `recordBackup`, even before a restart; undefined if the file is missing or unreadable. */
  get lastBackupWallMs(): number | undefined {
    return this.#lastBackupWallMs;
  }

  /** Creates a copy. `copyTo` must copy the store to the given path, which is relative to the data directory. */
  async create(copyTo: (path: string) => Promise<void>): Promise<BackupSnapshot> {
    const name = randomBytes(8).toString('hex');
    const folder = join(this.#dataDirectory, snapshotsFolder, name);
    try {
      await copyTo(`${snapshotsFolder}/${name}`);
      const snapshot = { name, folder, files: await listFiles(folder) };
      const idleTimer = setTimeout(
        () => void this.remove(name).catch(() => undefined),
        networkLimits.snapshotIdleMs,
      );
      this.#snapshots.set(name, { ...snapshot, idleTimer: idleTimer.unref() });
      return snapshot;
    } catch (error) {
      await rm(folder, { recursive: true, force: true });
      throw error;
    }
  }

  /**
   * Reads one chunk of a copy's file, starting at offset `offset`. Returns an empty chunk at end of file. Throws `NOT_FOUND` if the copy or
   * the file is unknown.
   */
  async read(name: string, path: string, offset: number): Promise<Uint8Array> {
    const snapshot = this.#snapshots.get(name);
    if (snapshot?.files.some((file) => file.path === path) !== true) {
      throw new StoreError(
        'NOT_FOUND',
        'no such file in the backup copy, or the copy expired because it was not being read',
      );
    }
    snapshot.idleTimer.refresh();
    const fullPath = join(snapshot.folder, path);
    try {
      await using file = await open(fullPath, 'r');
      const chunk = Buffer.allocUnsafeSlow(networkLimits.snapshotChunkBytes);
      const { bytesRead } = await file.read(chunk, 0, chunk.length, offset);
      return chunk.subarray(0, bytesRead);
    } catch (error) {
      throw diskError('read', `read ${fullPath}`, error);
    }
  }

  async remove(name: string): Promise<void> {
    const snapshot = this.#snapshots.get(name);
    if (snapshot === undefined) return;
    clearTimeout(snapshot.idleTimer);
    this.#snapshots.delete(name);
    await rm(snapshot.folder, { recursive: true, force: true });
  }
}

/** Lists all files under a folder recursively, with their sizes, sorted by path. */
export async function listFiles(folder: string): Promise<BackupSnapshot['files']> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile());
  const fileInfos = await Promise.all(
    files.map(async ({ parentPath, name }) => {
      const fullPath = join(parentPath, name);
      const path = fullPath.slice(folder.length + 1).replaceAll('\\', '/');
      return { path, bytes: (await stat(fullPath)).size };
    }),
  );
  return fileInfos.toSorted((left, right) => (left.path < right.path ? -1 : 1));
}
