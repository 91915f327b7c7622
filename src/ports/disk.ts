/**
 * The disk, as a port: only the operations that the log engine needs.
 *
 * Durability follows POSIX: written bytes are durable after `DiskFile.sync`; a name that was created,
 * renamed, linked or removed is durable after `Disk.syncDirectory` of its folder.
 * After a failed fsync any part of the data may be on the disk, and the fsync must not be retried.
 *
 * Paths are relative to the data directory, with `/`. Every failure is a `StoreError`:
 * `DISK_FULL` (no space, quota, file size limit), `DISK_READ_FAILED`, `DISK_WRITE_FAILED`,
 * `DISK_SYNC_FAILED`, `DISK_NOT_FOUND`, `DIRECTORY_LOCKED`, `BAD_REQUEST` (a path outside the data
 * directory, see `disk-path.ts`). Its message names file and offset.
 */

export interface DiskEntry {
  readonly name: string;
  readonly isDirectory: boolean;
}

export interface DiskFile {
  readonly path: string;
  /** Current length in bytes. */
  size(): Promise<number>;
  /** Whether the file has another hard link, for example in a backup, which a write would change too. */
  isShared(): Promise<boolean>;
  /**
   * Reads `target.length` bytes at `position` into `target`, or fewer at the end of the file. Resolves to
   * the number of bytes read.
   */
  read(target: Uint8Array, position: number): Promise<number>;
  /** Reads synchronously: for small reads that the page cache most likely holds. */
  readSync(target: Uint8Array, position: number): number;
  /**
   * Writes all of `chunks`, one after the other, at `position`. The caller must not change them before the
   * promise settles. After a rejection any part of the chunks may be in the file.
   */
  write(chunks: readonly Uint8Array[], position: number): Promise<void>;
  /** Makes the content and length of this file durable (fsync). */
  sync(): Promise<void>;
  truncate(length: number): Promise<void>;
  /** Later reads and writes fail; closing again does nothing. */
  close(): Promise<void>;
}

/** Releases the lock on the data directory. */
export type ReleaseLock = () => Promise<void>;

export interface Disk {
  /**
   * Locks the data directory for this process and creates it if missing. Throws `DIRECTORY_LOCKED`, naming
   * the holder.
   */
  lock(): Promise<ReleaseLock>;
  /** Creates a folder and its parents; existing ones are fine. */
  makeDirectory(path: string): Promise<void>;
  /** Entries of a folder in no particular order; empty when it does not exist. */
  list(path: string): Promise<readonly DiskEntry[]>;
  /** `create` opens an empty file for reading and writing, truncating any existing file. The other modes require an existing file. */
  open(path: string, mode: 'create' | 'readwrite' | 'read'): Promise<DiskFile>;
  /** Replaces `to` if it exists, atomically. */
  rename(from: string, to: string): Promise<void>;
  /** Creates a hard link. Backups use it. */
  link(from: string, to: string): Promise<void>;
  /** Removes a file; a missing one is fine. */
  remove(path: string): Promise<void>;
  syncDirectory(path: string): Promise<void>;
}
