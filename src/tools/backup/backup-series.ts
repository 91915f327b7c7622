/**
 * A folder with the last few backups, for `backup --keep`.
 *
 *   <folder>/2026-12-26T030000Z/    a backup, named after its start time in UTC
 *   <folder>/latest                 a symlink to the newest finished backup
 *
 * For backups of a single node, the node id is appended to both names, so they form a separate series. Files with other names are never
 * removed. Old backups are removed only after a new one is finished, and only if they are of the same cluster.
 */

import { existsSync } from 'node:fs';
import { lstat, mkdir, readdir, rm, rmdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';

import { errnoOf } from '../../platform/disk/disk-error.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { manifestName, readManifest } from './backup-manifest.ts';
import { removeInterruptedBackup } from './interrupted-backup.ts';
import { renameWithRetries } from '../../platform/disk/rename-with-retries.ts';

const timePattern = /^\d{4}-\d\d-\d\dT\d{6}Z/;
/** A running backup leaves its folder empty only between attempts, and creates it again if it is gone. */
const emptyFolderAgeMsMax = 3_600_000;

/** What `rotate` did with the older backups, by their paths. */
export interface PruneResult {
  readonly removed: readonly string[];
  /** Backups that do not count towards `keep`, and that are never removed. `reason` completes the sentence "It is kept because …". */
  readonly retained: readonly { readonly folder: string; readonly reason: string }[];
}

export class BackupSeries {
  readonly #folder: string;
  readonly #suffix: string;
  /** The backups that were finished at `begin`. Only these are pruned, or two concurrent backups could remove each other. */
  #earlierFolders: readonly string[] | undefined;

  constructor(folder: string, node: string | undefined) {
    this.#folder = folder;
    this.#suffix = node === undefined ? '' : `-${node}`;
  }

  /** Creates the folder of a backup that starts at `nowMs`. If the name is taken, the time is advanced by seconds until a name is free. */
  async begin(nowMs: number): Promise<string> {
    await mkdir(this.#folder, { recursive: true });
    this.#earlierFolders = (await this.#listBackups())
      .map((name) => join(this.#folder, name))
      .filter((folder) => existsSync(join(folder, manifestName)));
    for (let atMs = nowMs; ; atMs += 1_000) {
      const time = new Date(atMs)
        .toISOString()
        .replace(/\.\d+Z$/, 'Z')
        .replaceAll(':', '');
      const folder = join(this.#folder, time + this.#suffix);
      try {
        await mkdir(folder);
        return folder;
      } catch (error) {
        if (errnoOf(error) !== 'EEXIST') throw error;
      }
    }
  }

  /** Removes the unfinished backups whose writers are gone, and returns their folders. */
  async removeInterruptedBackups(): Promise<readonly string[]> {
    if (!existsSync(this.#folder)) return [];
    const folders = (await this.#listBackups()).map((name) => join(this.#folder, name));
    const wereRemoved = await Promise.all(
      folders.map(
        async (folder) => (await removeIfUnused(folder)) || (await removeInterruptedBackup(folder)),
      ),
    );
    const removed = folders.filter((_, index) => wereRemoved[index]);
    // A folder stays if somebody has put other files into it.
    await Promise.allSettled(removed.map((folder) => rmdir(folder)));
    return removed;
  }

  /** Points `latest` at the finished backup `name`, and prunes the backups of its cluster to the newest `keepCount`. */
  async rotate(name: string, keepCount: number): Promise<PruneResult> {
    await this.#linkLatest(name);
    const { id } = (await readManifest(join(this.#folder, name))).record;
    const sameClusterFolders: string[] = [];
    const retained: PruneResult['retained'][number][] = [];
    // The new backup is treated as the newest, even if the clock was set back.
    for (const otherName of (await this.#listBackups()).filter((candidate) => candidate !== name)) {
      const folder = join(this.#folder, otherName);
      const reason = await reasonToKeep(folder, id);
      if (reason === undefined) sameClusterFolders.push(folder);
      else retained.push({ folder, reason });
    }
    const removed = sameClusterFolders
      .slice(keepCount - 1)
      .filter((folder) => this.#earlierFolders?.includes(folder) !== false);
    for (const folder of removed) {
      // Remove the manifest first, so that a half-removed backup is not mistaken for a complete one.
      await rm(join(folder, manifestName), { force: true });
      await rm(folder, { recursive: true, force: true });
    }
    return { removed, retained };
  }

  /** The names of the backups, finished or not, newest first. */
  async #listBackups(): Promise<readonly string[]> {
    const entries = await readdir(this.#folder, { withFileTypes: true });
    return entries
      .filter((entry) => entry.isDirectory() && this.#isInSeries(entry.name))
      .map((entry) => entry.name)
      .toSorted()
      .toReversed();
  }

  #isInSeries(name: string): boolean {
    return timePattern.test(name) && name.replace(timePattern, '') === this.#suffix;
  }

  async #linkLatest(name: string): Promise<void> {
    const latestPath = join(this.#folder, `latest${this.#suffix}`);
    const existing = await lstat(latestPath).catch(() => undefined);
    if (existing?.isSymbolicLink() === false) {
      throw new CommandFailure(
        `Cannot link to the newest backup: ${latestPath} exists and is not a symlink. Rename it.`,
      );
    }
    const temporaryLink = `${latestPath}.${process.pid}`;
    try {
      await symlink(name, temporaryLink, 'junction');
    } catch (error) {
      // Some file systems, such as SMB shares, do not support symlinks. The folder names still identify the newest backup.
      if (['EPERM', 'ENOTSUP', 'ENOSYS'].includes(errnoOf(error) ?? '')) return;
      throw error;
    }
    // On Windows, a rename cannot replace a link to a folder.
    if (process.platform === 'win32') await rm(latestPath, { force: true });
    await renameWithRetries(temporaryLink, latestPath);
  }
}

/** Removes the empty folder of a backup that was killed before an attempt, and so held no lock. Returns whether it did. */
async function removeIfUnused(folder: string): Promise<boolean> {
  try {
    if (Date.now() - (await lstat(folder)).mtimeMs < emptyFolderAgeMsMax) return false;
    await rmdir(folder);
    return true;
  } catch {
    // The folder has files, is gone, or belongs to another user.
    return false;
  }
}

/**
 * Why a backup must not be pruned by the cluster `clusterId`; undefined if it is of that cluster. A restored cluster has a new id and may run
 * beside the original, so it cannot claim the backups from before the restore.
 */
async function reasonToKeep(folder: string, clusterId: string | undefined): Promise<string | undefined> {
  if (!existsSync(join(folder, manifestName))) return 'it is unfinished, and may still be written';
  const manifest = await readManifest(folder).catch(() => undefined);
  if (manifest === undefined) return `its ${manifestName} cannot be read`;
  const { id } = manifest.record;
  if (id === undefined) return 'it has no cluster id, so it may be of another cluster';
  if (id === clusterId) return undefined;
  return `it has the cluster id ${id}: it is of another cluster, or from before a restore`;
}
