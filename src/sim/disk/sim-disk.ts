/**
 * An in-memory disk that gives exactly POSIX's guarantees. File content is durable after an fsync of the file, and a file name after an
 * fsync of its directory. A crash drops unsynced data or leaves it partially written (torn).
 *
 * A write becomes visible, though not durable, when it completes, not when it is requested. This exposes code that fsyncs or reads without
 * awaiting its write. After `crash` all existing file handles, locks and operations are invalid: operations in flight never settle, and
 * later operations reject with `STORE_CLOSED`. Code that may still run after the crash, such as another async task of the same node, must
 * use the handle from `session()`, which the crash invalidates. Calls made directly on the `SimDisk` keep working, because they always use
 * the newest session.
 *
 * Without `schedule` an operation takes one microtask, so unit tests need no scheduler.
 */

import { StoreError } from '../../core/errors.ts';
import type { Disk, DiskEntry, DiskFile, ReleaseLock } from '../../ports/disk.ts';
import type { Random } from '../../ports/random.ts';
import { DiskFaults, SimulatedCrash, type DiskOperation, type PlannedFault } from './disk-faults.ts';
import { SimDirectory } from './sim-directory.ts';
import { DiskSession } from './sim-disk-session.ts';
import type { SimInode, UnsyncedPolicy } from './sim-inode.ts';
import { SimNamespace } from './sim-namespace.ts';

export interface SimDiskOptions {
  /** Decides which unsynced data survives a crash with `unsynced: 'tear'`. Such a crash throws if this option is absent. */
  readonly random?: Random;
  /** The size of the disk. Writes that would exceed it fail with `DISK_FULL`. Unlimited by default. */
  readonly capacityBytes?: number;
  /** Simulates latency: must call `complete` when the operation is to finish. By default an operation takes one microtask. */
  readonly schedule?: (operation: DiskOperation, bytes: number, complete: () => void) => void;
  /**
   * How calls on a session behave after a crash. With `reject` (the default) they fail, which exposes mistakes in tests. With `hang` they
   * never settle, as in a dead process.
   */
  readonly afterCrash?: 'reject' | 'hang';
  /** A tracing hook, called for each operation as it takes effect. */
  readonly observe?: (operation: DiskOperation, path: string, position: number, bytes: number) => void;
  /** Returns the virtual time, which `unsyncedSinceMicros` needs. By default the time is always 0. */
  readonly nowMicros?: () => number;
}

export interface CrashOptions {
  /** What happens to unsynced data; `lose` by default. */
  readonly unsynced?: UnsyncedPolicy;
}

/** A hook that runs before a disk operation. It may throw `SimulatedCrash` to cut the power, or a `StoreError` to fail the operation. */
export type BeforeOperationHook = (operation: DiskOperation, path: string, index: number) => void;

/** The durable content of a disk at some time. */
export type DiskSnapshot = SimDirectory & { readonly __brand: 'DiskSnapshot' };

export class SimDisk implements Disk {
  /** The size of the disk. Writes that would exceed it fail with `DISK_FULL`. May be changed at any time. */
  capacityBytes: number;
  /** Called before every operation; `index` counts from 0 since the disk was created. */
  beforeOperation: BeforeOperationHook | undefined;
  /** If set, fsyncs of files under this folder succeed but make nothing durable, as on some drives. The empty string matches all files. */
  ignoredSyncFolder: string | undefined;
  /** What happens to unsynced data when `beforeOperation` throws `SimulatedCrash`. */
  unsyncedPolicy: UnsyncedPolicy = 'lose';
  readonly #options: SimDiskOptions;
  readonly #namespace: SimNamespace;
  readonly #faults = new DiskFaults();
  #session: DiskSession;
  #operationCount = 0;
  readonly #crashWaiters: (() => void)[] = [];

  constructor(options: SimDiskOptions = {}) {
    this.#options = options;
    this.capacityBytes = options.capacityBytes ?? Number.POSITIVE_INFINITY;
    this.#namespace = new SimNamespace(options.nowMicros);
    this.#session = this.#newSession();
  }

  /** The number of requested operations, including failed ones. */
  get operationCount(): number {
    return this.#operationCount;
  }

  /** The total size of all files. A file with several hard links counts once, and a removed file counts while it is open. */
  get usedBytes(): number {
    return this.#namespace.usedBytes(this.#session.openFiles);
  }

  /** The number of files that the current session has open. */
  get openFileCount(): number {
    return this.#session.openFiles.size;
  }

  /** Returns a handle to this disk that the next crash permanently invalidates. */
  session(): Disk {
    return this.#session;
  }

  /**
   * Simulates a crash. Unsynced data is lost, torn or kept according to `options`. All file handles, locks and pending operations become
   * invalid.
   */
  crash(options: CrashOptions = {}): void {
    const policy = options.unsynced ?? 'lose';
    const random = this.#options.random;
    if (random === undefined && policy === 'tear') {
      throw new StoreError('INTERNAL', 'a crash with torn writes requires the SimDisk option `random`');
    }
    this.#session.kill();
    this.#namespace.root.crash(policy, random ?? { below: () => 0 }, new Set());
    this.#session = this.#newSession();
    for (const wake of this.#crashWaiters.splice(0)) wake();
  }

  /** The data that would survive a power loss now. */
  snapshot(): DiskSnapshot {
    return this.#namespace.root.durableCopy(new Map()) as DiskSnapshot;
  }

  /** Replaces the disk's content with a snapshot, or empties the disk. Existing sessions are invalidated, as in a crash. */
  replace(content?: DiskSnapshot): void {
    this.crash({ unsynced: 'lose' });
    this.#namespace.root = content?.durableCopy(new Map()) ?? new SimDirectory();
  }

  /** Resolves at the next crash. Use it in `Promise.race` with operations that would never settle after a crash. */
  whenCrashed(): Promise<void> {
    return new Promise((resolve) => this.#crashWaiters.push(resolve));
  }

  /** Injects a fault into upcoming operations; the returned function cancels it. */
  failNext(fault: PlannedFault): () => void {
    return this.#faults.failNext(fault);
  }

  /** Cancels all pending faults. */
  clearFaults(): void {
    this.#faults.clear();
  }

  /** The file's content as a read would see it now; undefined if there is no such file. */
  readNow(path: string): Uint8Array | undefined {
    return this.#namespace.findFile(path)?.written.toBytes();
  }

  /** The file's content that would survive a power loss now. */
  readDurable(path: string): Uint8Array | undefined {
    return this.#namespace.findFile(path)?.durable.toBytes();
  }

  /** Writes a file, creating its parent folders. The change is durable immediately. */
  writeNow(path: string, bytes: Uint8Array): void {
    this.#namespace.ensureFile(path).editDurably((content) => {
      content.truncate(0);
      content.write(bytes, 0);
    });
  }

  /** Removes a file. The change is durable immediately. */
  removeNow(path: string): void {
    const { parent, name } = this.#namespace.locate(path);
    parent.unset(name);
    parent.syncTo(parent.syncMark());
  }

  /** Flips the bits of `mask` in one byte, both in the written and in the durable content. */
  corrupt(path: string, offset: number, mask: number): void {
    this.#requireFile(path).editDurably((content) => {
      if (offset >= content.length) return;
      const byte = new Uint8Array(1);
      content.read(byte, offset);
      content.write(Uint8Array.of((byte[0] ?? 0) ^ mask), offset);
    });
  }

  /** Truncates a file. The change is durable immediately. */
  truncateNow(path: string, length: number): void {
    this.#requireFile(path).editDurably((content) => content.truncate(length));
  }

  /**
   * The time of the oldest unsynced write to files under `folder` whose names end in `suffix`; undefined if all their writes are durable.
   */
  unsyncedSinceMicros(folder: string, suffix = ''): number | undefined {
    return this.#namespace.unsyncedSinceMicros(folder, suffix);
  }

  /** The paths of all files, sorted. */
  paths(): string[] {
    return this.#namespace.paths();
  }

  lock(): Promise<ReleaseLock> {
    return this.#session.lock();
  }

  makeDirectory(path: string): Promise<void> {
    return this.#session.makeDirectory(path);
  }

  list(path: string): Promise<readonly DiskEntry[]> {
    return this.#session.list(path);
  }

  open(path: string, mode: 'create' | 'readwrite' | 'read'): Promise<DiskFile> {
    return this.#session.open(path, mode);
  }

  rename(from: string, to: string): Promise<void> {
    return this.#session.rename(from, to);
  }

  link(from: string, to: string): Promise<void> {
    return this.#session.link(from, to);
  }

  remove(path: string): Promise<void> {
    return this.#session.remove(path);
  }

  syncDirectory(path: string): Promise<void> {
    return this.#session.syncDirectory(path);
  }

  availableBytes(): Promise<number> {
    return this.#session.availableBytes();
  }

  #requireFile(path: string): SimInode {
    const inode = this.#namespace.findFile(path);
    if (inode === undefined) throw new StoreError('DISK_NOT_FOUND', `${path}: no such file`);
    return inode;
  }

  #newSession(): DiskSession {
    const scheduleMicrotask = (_operation: DiskOperation, _bytes: number, complete: () => void): void => {
      void Promise.resolve().then(complete);
    };
    return new DiskSession({
      namespace: this.#namespace,
      schedule: this.#options.schedule ?? scheduleMicrotask,
      observe: this.#options.observe ?? (() => undefined),
      afterCrash: this.#options.afterCrash ?? 'reject',
      freeBytes: () => this.#freeBytes(),
      ignoresSync: (path) => this.ignoredSyncFolder !== undefined && path.startsWith(this.ignoredSyncFolder),
      takeFailure: (operation, path) => this.#takeFailure(operation, path),
    });
  }

  /** Counts an operation, calls `beforeOperation`, and returns the failure to inject, if any. */
  #takeFailure(operation: DiskOperation, path: string): ReturnType<DiskFaults['takeFailure']> {
    const index = this.#operationCount++;
    try {
      this.beforeOperation?.(operation, path, index);
    } catch (error) {
      if (error instanceof SimulatedCrash) this.crash({ unsynced: this.unsyncedPolicy });
      else if (error instanceof StoreError) return { error, bytesWritten: 0 };
      else throw error;
    }
    return this.#faults.takeFailure(operation, path);
  }

  #freeBytes(): number {
    if (this.capacityBytes === Number.POSITIVE_INFINITY) return this.capacityBytes;
    return Math.max(0, this.capacityBytes - this.usedBytes);
  }
}
