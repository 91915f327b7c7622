/**
 * An in-memory disk that gives exactly POSIX's guarantees. Bytes are durable after an fsync of the file, names after an fsync of the
 * folder, and a crash drops or tears the rest.
 *
 * A write becomes visible, though not durable, when it completes, not when it is requested. This exposes code that fsyncs or reads without
 * awaiting its write. After `crash` all earlier files, locks and operations are dead: operations in flight never settle, and later
 * operations reject with `STORE_CLOSED`. Code that may still run after the crash, such as another async task of the same node, must use a
 * `session()`, which dies as a whole. Calls on the disk itself always go to the newest session.
 *
 * Without `schedule` an operation takes one microtask, so plain tests need no scheduler.
 */

import { StoreError } from '../../core/errors.ts';
import type { Disk, DiskEntry, DiskFile, ReleaseLock } from '../../ports/disk.ts';
import type { Random } from '../../ports/random.ts';
import { DiskFaults, SimulatedCrash, type DiskOperation, type PlannedFault } from './disk-faults.ts';
import { SimDirectory } from './sim-directory.ts';
import { DiskSession } from './sim-disk-session.ts';
import type { SimInode, UnsyncedFate } from './sim-inode.ts';
import { SimNamespace } from './sim-namespace.ts';

export interface SimDiskOptions {
  /** Decides which unsynced data survives a torn crash. Without it, `tear` is refused. */
  readonly random?: Random;
  /**
   * When all files together exceed this number of bytes, writes fail with `DISK_FULL`. By default there is no
   * limit.
   */
  readonly capacityBytes?: number;
  /**
   * Calls `complete` when an operation on this number of bytes is done. By default that takes one microtask.
   */
  readonly schedule?: (operation: DiskOperation, bytes: number, complete: () => void) => void;
  /**
   * What happens to calls on a session after its crash. `reject` (default) shows a test its mistake, and `hang` imitates a dead process.
   */
  readonly afterDeath?: 'reject' | 'hang';
  /** Called for each operation as it takes effect, for a trace. */
  readonly observe?: (operation: DiskOperation, path: string, position: number, bytes: number) => void;
  /** Virtual time, for `unsyncedSinceMicros`; always 0 by default. */
  readonly nowMicros?: () => number;
}

export interface CrashOptions {
  /** `lose` by default. */
  readonly unsynced?: UnsyncedFate;
}

/** May throw `SimulatedCrash` (the power goes out) or a `StoreError` (this operation fails). */
export type BeforeOperation = (operation: DiskOperation, path: string, index: number) => void;

/** The durable content of a disk at some time. */
export type DiskSnapshot = SimDirectory & { readonly __brand: 'DiskSnapshot' };

export class SimDisk implements Disk {
  /** When files exceed this number of bytes, writes fail with `DISK_FULL`. May be changed at any time. */
  capacityBytes: number;
  /** Called before every operation; `index` counts from 0 since the disk was created. */
  beforeOperation: BeforeOperation | undefined;
  /** Fsyncs of files below this folder succeed but make nothing durable, as on some drives; '' for all files. */
  lyingFolder: string | undefined;
  /** The fate of unsynced data when `beforeOperation` throws `SimulatedCrash`. */
  crashFate: UnsyncedFate = 'lose';
  readonly #options: SimDiskOptions;
  readonly #namespace: SimNamespace;
  readonly #faults = new DiskFaults();
  #session: DiskSession;
  #operations = 0;
  readonly #crashWaiters: (() => void)[] = [];

  constructor(options: SimDiskOptions = {}) {
    this.#options = options;
    this.capacityBytes = options.capacityBytes ?? Number.POSITIVE_INFINITY;
    this.#namespace = new SimNamespace(options.nowMicros);
    this.#session = this.#newSession();
  }

  /** The number of requested operations, including failed ones. */
  get operations(): number {
    return this.#operations;
  }

  /** Bytes of all files. A file with several names counts once, and a removed file counts while it is open. */
  get usedBytes(): number {
    return this.#namespace.usedBytes(this.#session.openFiles);
  }

  /** Files that the current session holds open. */
  get openFiles(): number {
    return this.#session.openFiles.size;
  }

  /** A handle to this disk that is valid until the next crash, and stays dead afterwards. */
  session(): Disk {
    return this.#session;
  }

  /** Loses, tears or keeps unsynced data; files, locks and pending operations are dead. */
  crash(options: CrashOptions = {}): void {
    const fate = options.unsynced ?? 'lose';
    const random = this.#options.random;
    if (random === undefined && fate === 'tear') {
      throw new StoreError('INTERNAL', 'a crash that tears needs a SimDisk with `random`');
    }
    this.#session.kill();
    this.#namespace.root.crash(fate, random ?? { below: () => 0 }, new Set());
    this.#session = this.#newSession();
    for (const wake of this.#crashWaiters.splice(0)) wake();
  }

  /** The data that would survive a power loss now. */
  snapshot(): DiskSnapshot {
    return this.#namespace.root.durableCopy(new Map()) as DiskSnapshot;
  }

  /** Replaces the disk's content with a snapshot, or with nothing. Existing sessions die, as in a crash. */
  replace(content?: DiskSnapshot): void {
    this.crash({ unsynced: 'lose' });
    this.#namespace.root = content?.durableCopy(new Map()) ?? new SimDirectory();
  }

  /** Resolves at the next crash. Race it against work that a crash leaves hanging. */
  whenCrashed(): Promise<void> {
    return new Promise((resolve) => this.#crashWaiters.push(resolve));
  }

  /** Plans a failure of coming operations; the returned function cancels it. */
  failNext(fault: PlannedFault): () => void {
    return this.#faults.failNext(fault);
  }

  /** Cancels all planned failures. */
  clearFaults(): void {
    this.#faults.clear();
  }

  /** The file's content as a read would see it now; undefined if there is no such file. */
  readNow(path: string): Uint8Array | undefined {
    return this.#namespace.file(path)?.written.toBytes();
  }

  /** The file's content that would survive a power loss now. */
  readDurable(path: string): Uint8Array | undefined {
    return this.#namespace.file(path)?.durable.toBytes();
  }

  /** Writes a file and its folders, durable at once. */
  writeNow(path: string, bytes: Uint8Array): void {
    this.#namespace.fileMade(path).editBoth((content) => {
      content.truncate(0);
      content.write(bytes, 0);
    });
  }

  /** Removes a file, durable at once. */
  removeNow(path: string): void {
    const { parent, name } = this.#namespace.locate(path);
    parent.unset(name);
    parent.syncTo(parent.syncMark());
  }

  /** Flips the bits of `mask` in one byte, both in the written and in the durable content. */
  corrupt(path: string, offset: number, mask: number): void {
    this.#existing(path).editBoth((content) => {
      if (offset >= content.length) return;
      const byte = new Uint8Array(1);
      content.read(byte, offset);
      content.write(Uint8Array.of((byte[0] ?? 0) ^ mask), offset);
    });
  }

  /** Truncates a file, durable at once. */
  truncateNow(path: string, length: number): void {
    this.#existing(path).editBoth((content) => content.truncate(length));
  }

  /** The time before which all writes below a folder, to files with this suffix, are durable; undefined if all writes are durable. */
  unsyncedSinceMicros(folder: string, ending = ''): number | undefined {
    return this.#namespace.unsyncedSinceMicros(folder, ending);
  }

  /** All files, sorted. */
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

  #existing(path: string): SimInode {
    const inode = this.#namespace.file(path);
    if (inode === undefined) throw new StoreError('DISK_NOT_FOUND', `${path}: no such file`);
    return inode;
  }

  #newSession(): DiskSession {
    const microtask = (_operation: DiskOperation, _bytes: number, complete: () => void): void => {
      void Promise.resolve().then(complete);
    };
    return new DiskSession({
      namespace: this.#namespace,
      schedule: this.#options.schedule ?? microtask,
      observe: this.#options.observe ?? (() => undefined),
      afterDeath: this.#options.afterDeath ?? 'reject',
      roomBytes: () => this.#roomBytes(),
      syncLies: (path) => this.lyingFolder !== undefined && path.startsWith(this.lyingFolder),
      admit: (operation, path) => this.#admit(operation, path),
    });
  }

  /** Counts an operation, calls the hook and checks the planned faults. */
  #admit(operation: DiskOperation, path: string): ReturnType<DiskFaults['take']> {
    const index = this.#operations++;
    try {
      this.beforeOperation?.(operation, path, index);
    } catch (error) {
      if (error instanceof SimulatedCrash) this.crash({ unsynced: this.crashFate });
      else if (error instanceof StoreError) return { error, bytesWritten: 0 };
      else throw error;
    }
    return this.#faults.take(operation, path);
  }

  #roomBytes(): number {
    if (this.capacityBytes === Number.POSITIVE_INFINITY) return this.capacityBytes;
    return Math.max(0, this.capacityBytes - this.usedBytes);
  }
}
