/**
 * A folder with the last few backups, for `backup --keep`.
 *
 *   <folder>/2026-12-26T030000Z/    a backup, named after its start time in UTC
 *   <folder>/latest                 a symlink to the newest finished backup
 *
 * For backups of a single node, the node id is appended to both names, so they form a separate series. Files with other names are never
 * removed. Old backups are removed only after a new one is finished.
 */

import { existsSync } from 'node:fs';
import { lstat, readdir, rename, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';

import { errnoOf } from '../../platform/disk/disk-error.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { manifestName } from './backup-manifest.ts';

const timePattern = /^\d{4}-\d\d-\d\dT\d{6}Z/;

export class BackupSeries {
  readonly #folder: string;
  readonly #suffix: string;

  constructor(folder: string, node: string | undefined) {
    this.#folder = folder;
    this.#suffix = node === undefined ? '' : `-${node}`;
  }

  /**
   * The folder for a backup that starts at `nowMs`. If the name is taken, the time is advanced one second at a time until a name is free.
   */
  nextFolder(nowMs: number): string {
    for (let atMs = nowMs; ; atMs += 1_000) {
      const time = new Date(atMs)
        .toISOString()
        .replace(/\.\d+Z$/, 'Z')
        .replaceAll(':', '');
      const folder = join(this.#folder, time + this.#suffix);
      if (!existsSync(folder)) return folder;
    }
  }

  /**
   * Points `latest` at the finished backup `name`, and prunes the series to the newest `keep` finished backups. Unfinished backups are
   * removed if they are older than all retained backups. Returns the removed folders.
   */
  async advance(name: string, keep: number): Promise<readonly string[]> {
    await this.#link(name);
    const entries = await readdir(this.#folder, { withFileTypes: true });
    // The new backup is treated as the newest, even if the clock was set back.
    const others = entries
      .filter((entry) => entry.isDirectory() && entry.name !== name && this.#has(entry.name))
      .map((entry) => entry.name)
      .toSorted()
      .toReversed();
    const isFinished = (other: string): boolean => existsSync(join(this.#folder, other, manifestName));
    const kept = [name, ...others.filter(isFinished)].slice(0, keep);
    const isOld = (other: string): boolean => kept.every((one) => other < one);
    const removed = others.filter((other) => (isFinished(other) ? !kept.includes(other) : isOld(other)));
    for (const other of removed) {
      // Remove the manifest first, so that a half-removed backup is not mistaken for a complete one.
      await rm(join(this.#folder, other, manifestName), { force: true });
      await rm(join(this.#folder, other), { recursive: true, force: true });
    }
    return removed.map((other) => join(this.#folder, other));
  }

  #has(name: string): boolean {
    return timePattern.test(name) && name.replace(timePattern, '') === this.#suffix;
  }

  async #link(name: string): Promise<void> {
    const latest = join(this.#folder, `latest${this.#suffix}`);
    const present = await lstat(latest).catch(() => undefined);
    if (present?.isSymbolicLink() === false) {
      throw new CommandFailure(
        `Cannot link to the newest backup: ${latest} exists and is not a symlink. Rename it.`,
      );
    }
    const fresh = `${latest}.${process.pid}`;
    try {
      await symlink(name, fresh, 'junction');
    } catch (error) {
      // Some file systems, such as SMB shares, do not support symlinks. The folder names still identify the newest backup.
      if (['EPERM', 'ENOTSUP', 'ENOSYS'].includes(errnoOf(error) ?? '')) return;
      throw error;
    }
    // On Windows, a rename cannot replace a link to a folder.
    if (process.platform === 'win32') await rm(latest, { force: true });
    await rename(fresh, latest);
  }
}
