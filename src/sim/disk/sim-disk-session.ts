/**
 * A simulated disk as one incarnation of a node sees it, until the next crash.
 *
 * Every operation takes effect when it completes. After a kill, operations in flight never settle, and later operations reject.
 */

import { StoreError } from '../../core/errors.ts';
import { checkDiskPath } from '../../ports/disk-path.ts';
import type { Disk, DiskEntry, DiskFile, ReleaseLock } from '../../ports/disk.ts';
import type { DiskOperation, InjectedFailure } from './disk-faults.ts';
import { SimFile, type DiskStep, type FileSession } from './sim-file.ts';
import type { SimInode } from './sim-inode.ts';
import type { SimNamespace } from './sim-namespace.ts';

export interface DiskSessionOptions {
  readonly namespace: SimNamespace;
  readonly schedule: (operation: DiskOperation, bytes: number, complete: () => void) => void;
  readonly observe: (operation: DiskOperation, path: string, position: number, bytes: number) => void;
  readonly afterCrash: 'reject' | 'hang';
  /** Returns the free space on the disk, in bytes. */
  readonly freeBytes: () => number;
  /** Whether the fsync of a file succeeds without making anything durable. */
  readonly ignoresSync: (path: string) => boolean;
  /** Counts the operation and returns the failure to inject into it, if any. May trigger a crash, which kills this session. */
  readonly takeFailure: (operation: DiskOperation, path: string) => InjectedFailure | undefined;
}

export class DiskSession implements Disk, FileSession {
  readonly #options: DiskSessionOptions;
  #isAlive = true;
  #isLocked = false;
  readonly #openFiles = new Set<SimFile>();

  constructor(options: DiskSessionOptions) {
    this.#options = options;
  }

  kill(): void {
    this.#isAlive = false;
  }

  lock(): Promise<ReleaseLock> {
    return this.#run({ operation: 'lock', path: '', effect: () => this.#acquireLock() });
  }

  makeDirectory(path: string): Promise<void> {
    const effect = (): void => {
      this.#options.namespace.makeDirectory(path, () => undefined);
    };
    return this.#run({ operation: 'makeDirectory', path, effect });
  }

  list(path: string): Promise<readonly DiskEntry[]> {
    const effect = (): readonly DiskEntry[] => {
      const folder = this.#options.namespace.findEntry(path);
      if (folder === undefined) return [];
      if (folder.kind === 'file') throw new StoreError('DISK_READ_FAILED', `${path}: is not a folder`);
      return Array.from(folder.entries(), ([name, entry]) => ({
        name,
        isDirectory: entry.kind === 'directory',
      }));
    };
    return this.#run({ operation: 'list', path, effect });
  }

  open(path: string, mode: 'create' | 'readwrite' | 'read'): Promise<DiskFile> {
    return this.#run({
      operation: 'open',
      path,
      effect: () => {
        const file = new SimFile(this, path, this.#openInode(path, mode), mode !== 'read');
        this.#openFiles.add(file);
        return file;
      },
    });
  }

  async rename(from: string, to: string): Promise<void> {
    checkDiskPath(to);
    const effect = (): void => {
      const source = this.#options.namespace.locate(from);
      const target = this.#options.namespace.locate(to);
      const entry = source.parent.get(source.name);
      const existing = target.parent.get(target.name);
      if (entry === undefined) throw new StoreError('DISK_NOT_FOUND', `${from}: no such file`);
      if (entry === existing) return;
      if (existing !== undefined && (existing.kind !== entry.kind || !isReplaceable(existing))) {
        throw new StoreError(
          'DISK_WRITE_FAILED',
          `${to}: cannot be replaced: it is a non-empty folder or of a different type`,
        );
      }
      if (source.parent === target.parent) return source.parent.move(source.name, target.name, entry);
      target.parent.set(target.name, entry);
      source.parent.unset(source.name);
    };
    await this.#run({ operation: 'rename', path: from, effect });
  }

  async link(from: string, to: string): Promise<void> {
    checkDiskPath(to);
    const effect = (): void => {
      const inode = this.#options.namespace.findFile(from);
      const target = this.#options.namespace.locate(to);
      if (inode === undefined) throw new StoreError('DISK_NOT_FOUND', `${from}: no such file`);
      if (target.parent.get(target.name) !== undefined) {
        throw new StoreError('DISK_WRITE_FAILED', `${to}: already exists`);
      }
      target.parent.set(target.name, inode);
    };
    await this.#run({ operation: 'link', path: from, effect });
  }

  remove(path: string): Promise<void> {
    const effect = (): void => {
      const entry = this.#options.namespace.findEntry(path);
      if (entry === undefined) return;
      if (entry.kind === 'directory') throw new StoreError('DISK_WRITE_FAILED', `${path}: is a folder`);
      const { parent, name } = this.#options.namespace.locate(path);
      parent.unset(name);
    };
    return this.#run({ operation: 'remove', path, effect });
  }

  syncDirectory(path: string): Promise<void> {
    // The fsync covers only changes that had completed when it was requested.
    const folder = this.#options.namespace.findEntry(path);
    const mark = folder?.kind === 'directory' ? folder.syncMark() : 0;
    return this.#run({
      operation: 'syncDirectory',
      path,
      effect: () => {
        if (folder?.kind !== 'directory') throw new StoreError('DISK_NOT_FOUND', `${path}: no such folder`);
        folder.syncTo(mark);
      },
    });
  }

  availableBytes(): Promise<number> {
    return Promise.resolve(this.freeBytes);
  }

  get openFiles(): ReadonlySet<SimFile> {
    return this.#openFiles;
  }

  onFileClosed(file: SimFile): void {
    this.#openFiles.delete(file);
  }

  /** Runs one operation. Injected faults are checked now. The effect is applied on completion, unless the session has crashed by then. */
  perform<Result>(step: DiskStep<Result>): Promise<Result> {
    return this.#run(step);
  }

  /** Runs one operation synchronously. Throws if a fault is injected into it. */
  performSync<Result>(step: DiskStep<Result>): Result {
    if (!this.#isAlive) throw this.crashedError(step.path);
    const failure = this.#options.takeFailure(step.operation, step.path);
    if (!this.isAlive) throw this.crashedError(step.path);
    if (failure !== undefined) throw failure.error;
    this.#options.observe(step.operation, step.path, step.position ?? 0, step.bytes ?? 0);
    return step.effect();
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  /** Handles a call made after the crash: rejects or never settles, depending on `afterCrash`. */
  async failAfterCrash(path: string): Promise<never> {
    if (this.#options.afterCrash === 'reject') throw this.crashedError(path);
    return await new Promise<never>(() => undefined);
  }

  crashedError(path: string): StoreError {
    return new StoreError('STORE_CLOSED', `${path}: this disk session ended with a crash`);
  }

  ignoresSync(path: string): boolean {
    return this.#options.ignoresSync(path);
  }

  isLinked({ path, inode }: SimFile): boolean {
    return this.#options.namespace.findFile(path) === inode;
  }

  isShared(inode: SimInode): boolean {
    return this.#options.namespace.linkCount(inode) > 1;
  }

  get freeBytes(): number {
    return this.#options.freeBytes();
  }

  async #run<Result>(step: DiskStep<Result>): Promise<Result> {
    if (!this.#isAlive) return await this.failAfterCrash(step.path);
    checkDiskPath(step.path);
    const failure = this.#options.takeFailure(step.operation, step.path);
    return await new Promise((resolve, reject) => {
      if (!this.isAlive) return;
      this.#options.schedule(step.operation, step.bytes ?? 0, () => {
        if (!this.#isAlive) return;
        this.#options.observe(step.operation, step.path, step.position ?? 0, step.bytes ?? 0);
        if (failure !== undefined) {
          step.onFailure?.(failure);
          return reject(failure.error);
        }
        try {
          resolve(step.effect());
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  #acquireLock(): ReleaseLock {
    if (this.#isLocked) {
      throw new StoreError('DIRECTORY_LOCKED', 'the data directory is held by another simulated process');
    }
    this.#isLocked = true;
    let isHeld = true;
    return () => {
      if (isHeld) this.#isLocked = false;
      isHeld = false;
      return Promise.resolve();
    };
  }

  #openInode(path: string, mode: 'create' | 'readwrite' | 'read'): SimInode {
    const { parent, name } = this.#options.namespace.locate(path);
    const entry = parent.get(name);
    if (entry?.kind === 'directory') throw new StoreError('DISK_WRITE_FAILED', `${path}: is a folder`);
    if (mode !== 'create') {
      if (entry === undefined) throw new StoreError('DISK_NOT_FOUND', `${path}: no such file`);
      return entry;
    }
    if (entry !== undefined) {
      entry.truncate(0);
      return entry;
    }
    const inode = this.#options.namespace.newFile();
    parent.set(name, inode);
    return inode;
  }
}

function isReplaceable(
  entry: { readonly kind: 'file' } | { readonly kind: 'directory'; readonly size: number },
): boolean {
  return entry.kind === 'file' || entry.size === 0;
}
