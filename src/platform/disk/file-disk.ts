/**
 * The real disk: implements the `Disk` interface on one directory of the file system.
 *
 * All paths are confined to that directory. A lock file prevents a second process from using it (see `directory-lock.ts`).
 */

import { open } from 'node:fs';
import { link, mkdir, readdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { Disk, DiskEntry, DiskFile, ReleaseLock } from '../../ports/disk.ts';
import { checkDiskPath } from '../../ports/disk-path.ts';
import { lockDirectory } from './directory-lock.ts';
import { diskError, errnoOf, type DiskOperation } from './disk-error.ts';
import { readDiskSpace } from './disk-space.ts';
import { removeGradually } from './gradual-removal.ts';
import { OpenFile } from './open-file.ts';
import { fromCallback } from './from-callback.ts';
import { syncFolder } from './sync-folder.ts';
import { renameWithRetries } from './rename-with-retries.ts';

const flagsByMode = { create: 'w+', readwrite: 'r+', read: 'r' } as const;

export interface FileDiskOptions {
  /** The data directory; `lock` and `makeDirectory` create it if it is missing. */
  readonly root: string;
  /**
   * Called if the lock file disappears while this process holds the lock. Another process could then write to the same directory, so the
   * caller should stop immediately.
   */
  readonly onLockLost?: (message: string) => void;
}

export class FileDisk implements Disk {
  readonly #root: string;
  readonly #onLockLost: (message: string) => void;
  readonly #openFiles = new Set<OpenFile>();

  constructor(options: FileDiskOptions) {
    this.#root = resolve(options.root);
    this.#onLockLost = options.onLockLost ?? (() => {});
  }

  async lock(): Promise<ReleaseLock> {
    await this.#makeRoot();
    return lockDirectory(this.#root, { onLost: this.#onLockLost });
  }

  async makeDirectory(path: string): Promise<void> {
    const fullPath = this.#resolve(path);
    await withDiskError('write', `create the folder ${fullPath}`, () => mkdir(fullPath, { recursive: true }));
  }

  async list(path: string): Promise<readonly DiskEntry[]> {
    const fullPath = this.#resolve(path);
    try {
      const entries = await readdir(fullPath, { withFileTypes: true });
      return entries.map((entry) => ({ name: entry.name, isDirectory: entry.isDirectory() }));
    } catch (cause) {
      if (errnoOf(cause) === 'ENOENT') return [];
      throw diskError('read', `list the folder ${fullPath}`, cause);
    }
  }

  async open(path: string, mode: 'create' | 'readwrite' | 'read'): Promise<DiskFile> {
    const fullPath = this.#resolve(path);
    return await withDiskError(mode === 'create' ? 'write' : 'read', `open ${fullPath}`, async () => {
      const descriptor = await fromCallback<number>((done) => open(fullPath, flagsByMode[mode], done));
      const onClose = (): unknown => this.#openFiles.delete(file);
      const file = new OpenFile({ path, fullPath, descriptor, onClose });
      this.#openFiles.add(file);
      return file;
    });
  }

  async rename(from: string, to: string): Promise<void> {
    const sourcePath = this.#resolve(from);
    const targetPath = this.#resolve(to);
    await withDiskError('write', `rename ${sourcePath} to ${targetPath}`, () =>
      renameWithRetries(sourcePath, targetPath),
    );
  }

  async link(from: string, to: string): Promise<void> {
    const sourcePath = this.#resolve(from);
    const targetPath = this.#resolve(to);
    await withDiskError('write', `link ${sourcePath} as ${targetPath}`, () => link(sourcePath, targetPath));
  }

  async remove(path: string): Promise<void> {
    const fullPath = this.#resolve(path);
    const isInUse = (inode: number): boolean => [...this.#openFiles].some((file) => file.inode === inode);
    await withDiskError('write', `remove ${fullPath}`, () => removeGradually(fullPath, isInUse));
  }

  async syncDirectory(path: string): Promise<void> {
    const fullPath = this.#resolve(path);
    await withDiskError('sync', `sync the folder ${fullPath}`, () => syncFolder(fullPath));
  }

  async availableBytes(): Promise<number> {
    const space = await readDiskSpace(this.#root);
    // Some FUSE file systems report zero for everything.
    return space === undefined || space.sizeBytes === 0 ? Infinity : space.freeBytes;
  }

  /** The total size of the file system; undefined if it cannot be determined. */
  async sizeBytes(): Promise<number | undefined> {
    return (await readDiskSpace(this.#root))?.sizeBytes || undefined;
  }

  /** Creates the data directory and any missing parents, and fsyncs the new directory entries. */
  async #makeRoot(): Promise<void> {
    const action = `create the data directory ${this.#root}`;
    const firstCreated = await withDiskError('write', action, () => mkdir(this.#root, { recursive: true }));
    if (firstCreated === undefined) return;
    let folder = this.#root;
    while (folder.length >= firstCreated.length) {
      folder = dirname(folder);
      await syncFolder(folder).catch((cause: unknown) => {
        throw diskError('sync', action, cause);
      });
    }
  }

  #resolve(path: string): string {
    return join(this.#root, checkDiskPath(path));
  }
}

async function withDiskError<Result>(
  operation: DiskOperation,
  action: string,
  body: () => Promise<Result>,
): Promise<Result> {
  try {
    return await body();
  } catch (cause) {
    throw diskError(operation, action, cause);
  }
}
