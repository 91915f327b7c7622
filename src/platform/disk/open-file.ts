/**
 * An open file on the real disk.
 *
 * The descriptor is closed only after all pending operations finish. Otherwise a newly opened file could reuse the descriptor number and
 * receive a late write. After a failed fsync, all later fsyncs are rejected too, because the kernel reports the error only once and then
 * treats the unwritten pages as clean.
 */

import {
  close,
  fdatasync,
  fstat,
  fstatSync,
  ftruncate,
  read,
  readSync,
  writeSync,
  writev,
  type Stats,
} from 'node:fs';
import { stat } from 'node:fs/promises';
import { StoreError } from '../../core/errors.ts';
import { networkLimits } from '../network-limits.ts';
import type { DiskFile } from '../../ports/disk.ts';
import { closedFileError, diskError, errnoOf, type DiskOperation } from './disk-error.ts';
import { fromVoidCallback, fromCallback } from './from-callback.ts';

/** The result of a write that has finished synchronously. */
const done = Promise.resolve();

export class OpenFile implements DiskFile {
  readonly path: string;
  /** The inode number, which all hard links to the file share. */
  readonly inode: number;
  readonly #fullPath: string;
  readonly #descriptor: number;
  readonly #onClose: () => void;
  readonly #writeSome: WriteSome;
  #operationsInFlight = 0;
  #closePromise: Promise<void> | undefined;
  #onIdle: (() => void) | undefined;
  readonly #fsyncTracker = new FsyncTracker();

  /** Takes ownership of `descriptor`. `onClose` is called when the file is being closed, after its last operation has finished. */
  constructor(options: {
    readonly path: string;
    readonly fullPath: string;
    readonly descriptor: number;
    readonly onClose: () => void;
  }) {
    this.path = options.path;
    this.#fullPath = options.fullPath;
    this.#descriptor = options.descriptor;
    this.#onClose = options.onClose;
    this.inode = fstatSync(options.descriptor).ino;
    this.#writeSome = (chunks, position) =>
      fromCallback<number>((done) => writev(this.#descriptor, chunks, position, done));
  }

  async size(): Promise<number> {
    return (await this.#fstat()).size;
  }

  async isShared(): Promise<boolean> {
    return (await this.#fstat()).nlink > 1;
  }

  async isLinked(): Promise<boolean> {
    // The link count would not do: a backup keeps a deleted file linked, and NFS renames it.
    const named = await stat(this.#fullPath).catch((cause: unknown) => {
      if (errnoOf(cause) === 'ENOENT') return undefined;
      throw diskError('read', `stat ${this.#fullPath}`, cause);
    });
    // Some file systems, such as FAT, change the inode number of an open file.
    return named !== undefined && (named.ino === this.inode || named.ino === (await this.#fstat()).ino);
  }

  read(target: Uint8Array, position: number): Promise<number> {
    const body = async (): Promise<number> => {
      let total = 0;
      while (total < target.length) {
        const start = total;
        const bytesRead = await fromCallback<number>((done) =>
          read(this.#descriptor, target, start, target.length - start, position + start, done),
        );
        if (bytesRead === 0) break;
        total += bytesRead;
      }
      return total;
    };
    return this.#runOperation('read', body, () => this.#describeRead(target, position));
  }

  readSync(target: Uint8Array, position: number): number {
    if (this.#closePromise !== undefined) throw closedFileError('read', this.#fullPath);
    let total = 0;
    try {
      while (total < target.length) {
        const bytesRead = readSync(this.#descriptor, target, total, target.length - total, position + total);
        if (bytesRead === 0) break;
        total += bytesRead;
      }
    } catch (cause) {
      throw diskError('read', this.#describeRead(target, position), cause);
    }
    return total;
  }

  write(chunks: readonly Uint8Array[], position: number): Promise<void> {
    const singleChunk = chunks.length === 1 ? chunks[0] : undefined;
    const isSmall = singleChunk !== undefined && singleChunk.length <= networkLimits.synchronousWriteBytesMax;
    if (!isSmall) return this.#writeInThreadPool(chunks, position);
    // A small write into the page cache takes a few microseconds. Handing it to another thread would take longer.
    if (this.#closePromise !== undefined) return Promise.reject(closedFileError('write', this.#fullPath));
    try {
      const bytesWritten = writeSync(this.#descriptor, singleChunk, 0, singleChunk.length, position);
      if (bytesWritten === singleChunk.length) return done;
      return this.#writeInThreadPool([singleChunk.subarray(bytesWritten)], position + bytesWritten);
    } catch (cause) {
      return Promise.reject(diskError('write', this.#describeWrite(position), cause));
    }
  }

  sync(): Promise<void> {
    if (this.#closePromise !== undefined) return Promise.reject(closedFileError('sync', this.#fullPath));
    return this.#fsyncTracker.run((done) => {
      this.#operationsInFlight++;
      fdatasync(this.#descriptor, (cause) => {
        this.#onOperationDone();
        done(cause === null ? undefined : diskError('sync', `sync ${this.#fullPath}`, cause));
      });
    });
  }

  truncate(length: number): Promise<void> {
    return this.#runOperation(
      'write',
      () => fromVoidCallback((done) => ftruncate(this.#descriptor, length, done)),
      () => `truncate ${this.#fullPath} to ${length} bytes`,
    );
  }

  close(): Promise<void> {
    this.#closePromise ??= this.#closeWhenIdle();
    return this.#closePromise;
  }

  async #closeWhenIdle(): Promise<void> {
    if (this.#operationsInFlight > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve;
      });
    }
    this.#onClose();
    try {
      await fromVoidCallback((done) => close(this.#descriptor, done));
    } catch (cause) {
      throw diskError('write', `close ${this.#fullPath}`, cause);
    }
  }

  #writeInThreadPool(chunks: readonly Uint8Array[], position: number): Promise<void> {
    const body = (): Promise<void> => writeFully(this.#writeSome, chunks, position);
    return this.#runOperation('write', body, () => this.#describeWrite(position));
  }

  #fstat(): Promise<Stats> {
    const body = (): Promise<Stats> => fromCallback((done) => fstat(this.#descriptor, done));
    return this.#runOperation('read', body, () => `stat ${this.#fullPath}`);
  }

  /** Runs an operation, and keeps the descriptor open until it finishes. */
  async #runOperation<Result>(
    operation: DiskOperation,
    body: () => Promise<Result>,
    describe: () => string,
  ): Promise<Result> {
    if (this.#closePromise !== undefined) throw closedFileError(operation, this.#fullPath);
    this.#operationsInFlight++;
    try {
      return await body();
    } catch (cause) {
      throw cause instanceof StoreError ? cause : diskError(operation, describe(), cause);
    } finally {
      this.#onOperationDone();
    }
  }

  #onOperationDone(): void {
    this.#operationsInFlight--;
    if (this.#operationsInFlight === 0) this.#onIdle?.();
  }

  #describeWrite(position: number): string {
    return `write at offset ${position} of ${this.#fullPath}`;
  }

  #describeRead(target: Uint8Array, position: number): string {
    return `read ${target.length} bytes at offset ${position} of ${this.#fullPath}`;
  }
}

/**
 * Decides the outcomes of one file's fsyncs. The kernel reports a failed writeback only once, to whichever fsync looks first. So after a
 * failure every fsync fails, and a success counts only once the fsyncs that overlapped it have succeeded too.
 */
export class FsyncTracker {
  #failure: StoreError | undefined;
  #lastId = 0;
  /** The numbers of the fsyncs in flight, in ascending order. */
  readonly #inFlightIds: number[] = [];
  /** The fsyncs that have returned, each with the number of the last one that was started before then. */
  readonly #unsettledSyncs: { readonly lastOverlappingId: number; readonly settle: () => void }[] = [];

  /** `start` must start an fsync, and later call `done` with its error, if any. */
  run(start: (done: (failure: StoreError | undefined) => void) => void): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    return new Promise((resolve, reject) => {
      const id = ++this.#lastId;
      this.#inFlightIds.push(id);
      start((failure) => {
        this.#failure ??= failure;
        this.#inFlightIds.splice(this.#inFlightIds.indexOf(id), 1);
        const settle = (): void => (this.#failure === undefined ? resolve() : reject(this.#failure));
        this.#unsettledSyncs.push({ lastOverlappingId: this.#lastId, settle });
        const oldestInFlightId = this.#inFlightIds[0] ?? Infinity;
        while ((this.#unsettledSyncs[0]?.lastOverlappingId ?? Infinity) < oldestInFlightId)
          this.#unsettledSyncs.shift()?.settle();
      });
    });
  }
}

/** A single positional write call. Resolves to the number of bytes written, which may be fewer than requested. */
export type WriteSome = (chunks: readonly Uint8Array[], position: number) => Promise<number>;

/**
 * Writes all of `chunks`, retrying after short writes. A short write can occur just before the disk fills up or the file reaches its size
 * limit; the next call then fails with the cause. Throws if a call writes zero bytes without reporting an error.
 */
export async function writeFully(
  writeSome: WriteSome,
  chunks: readonly Uint8Array[],
  position: number,
): Promise<void> {
  let rest = chunks;
  let remainingBytes = byteLengthOf(chunks);
  let nextPosition = position;
  while (remainingBytes > 0) {
    const bytesWritten = await writeSome(rest, nextPosition);
    if (bytesWritten <= 0) throw new Error(`the operating system wrote none of ${remainingBytes} bytes`);
    remainingBytes -= bytesWritten;
    nextPosition += bytesWritten;
    if (remainingBytes > 0) rest = dropBytes(bytesWritten, rest);
  }
}

function byteLengthOf(chunks: readonly Uint8Array[]): number {
  let total = 0;
  for (const chunk of chunks) total += chunk.length;
  return total;
}

function dropBytes(count: number, chunks: readonly Uint8Array[]): readonly Uint8Array[] {
  const rest: Uint8Array[] = [];
  let skip = count;
  for (const chunk of chunks) {
    if (skip < chunk.length) rest.push(chunk.subarray(skip));
    skip = Math.max(0, skip - chunk.length);
  }
  return rest;
}
