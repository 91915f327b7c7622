/** An open file on a simulated disk. It becomes unusable when the process that opened it crashes. */

import { StoreError } from '../../core/errors.ts';
import type { DiskFile } from '../../ports/disk.ts';
import { defaultErrorCode, type DiskOperation, type InjectedFailure } from './disk-faults.ts';
import { totalBytes, type SimInode } from './sim-inode.ts';

/** One disk operation: its description for the trace, and its effect on the file. */
export interface DiskStep<Result> {
  readonly operation: DiskOperation;
  readonly path: string;
  readonly position?: number;
  readonly bytes?: number;
  /** Applies the effect. Called when the operation completes. */
  readonly effect: () => Result;
  /** Applies the partial effect of an operation that fails. */
  readonly onFailure?: (failure: InjectedFailure) => void;
}

/** The disk session in which a file was opened. A session lasts until the next crash. */
export interface FileSession {
  readonly isAlive: boolean;
  /** Free space on the disk. */
  readonly freeBytes: number;
  isShared(inode: SimInode): boolean;
  isLinked(file: SimFile): boolean;
  /** Whether an fsync of this file reports success without making anything durable. */
  ignoresSync(path: string): boolean;
  perform<Result>(step: DiskStep<Result>): Promise<Result>;
  performSync<Result>(step: DiskStep<Result>): Result;
  /** The result of any call after the crash: a promise that rejects or never settles. */
  failAfterCrash(path: string): Promise<never>;
  onFileClosed(file: SimFile): void;
}

export class SimFile implements DiskFile {
  readonly path: string;
  readonly #session: FileSession;
  readonly inode: SimInode;
  readonly #isWritable: boolean;
  #isOpen = true;

  constructor(session: FileSession, path: string, inode: SimInode, isWritable: boolean) {
    this.#session = session;
    this.path = path;
    this.inode = inode;
    this.#isWritable = isWritable;
  }

  size(): Promise<number> {
    return this.#run({ operation: 'size', effect: () => this.inode.written.length });
  }

  isShared(): Promise<boolean> {
    return this.#run({ operation: 'size', effect: () => this.#session.isShared(this.inode) });
  }

  /** Takes no time and never fails, since a kernel has the names of open files in memory. */
  isLinked(): Promise<boolean> {
    return Promise.resolve(this.#session.isLinked(this));
  }

  read(target: Uint8Array, position: number): Promise<number> {
    const effect = (): number => this.inode.written.read(target, position);
    return this.#run({ operation: 'read', position, bytes: target.length, effect });
  }

  readSync(target: Uint8Array, position: number): number {
    if (!this.#isOpen) throw this.#closedError('read');
    const effect = (): number => this.inode.written.read(target, position);
    return this.#session.performSync({
      operation: 'read',
      path: this.path,
      position,
      bytes: target.length,
      effect,
    });
  }

  async write(chunks: readonly Uint8Array[], position: number): Promise<void> {
    this.#checkWritable();
    if (!this.#session.isAlive) return await this.#session.failAfterCrash(this.path);
    const write = { chunks, position };
    const length = totalBytes(chunks);
    this.inode.beginWrite(write);
    await this.#run({
      operation: 'write',
      position,
      bytes: length,
      effect: () => {
        const growthBytes = Math.max(0, position + length - this.inode.written.length);
        const shortfallBytes = growthBytes - Math.min(growthBytes, this.#session.freeBytes);
        this.inode.completeWrite(write, length - shortfallBytes);
        if (shortfallBytes > 0) throw this.#fullError(position);
      },
      onFailure: (failure) => this.inode.completeWrite(write, failure.bytesWritten),
    });
  }

  async sync(): Promise<void> {
    const mark = this.inode.syncMark();
    await this.#run({
      operation: 'sync',
      effect: () => {
        if (!this.#session.ignoresSync(this.path)) this.inode.syncTo(mark);
      },
      onFailure: () => this.inode.abandonTo(mark),
    });
  }

  async truncate(length: number): Promise<void> {
    this.#checkWritable();
    await this.#run({ operation: 'truncate', position: length, effect: () => this.inode.truncate(length) });
  }

  async close(): Promise<void> {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#session.onFileClosed(this);
    await this.#session.perform({ operation: 'close', path: this.path, effect: () => undefined });
  }

  #run<Result>(step: Omit<DiskStep<Result>, 'path'>): Promise<Result> {
    if (!this.#isOpen) return Promise.reject(this.#closedError(step.operation));
    return this.#session.perform({ ...step, path: this.path });
  }

  #checkWritable(): void {
    if (!this.#isOpen || !this.#isWritable) throw this.#closedError('write');
  }

  #closedError(operation: DiskOperation): StoreError {
    const state = this.#isOpen ? 'open for reading only' : 'closed';
    return new StoreError(
      defaultErrorCode(operation),
      `${this.path}: ${operation} failed because the file is ${state}`,
    );
  }

  #fullError(position: number): StoreError {
    return new StoreError(
      'DISK_FULL',
      `${this.path}: the disk became full during a write at offset ${position}`,
    );
  }
}
