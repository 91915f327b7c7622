/**
 * The disk interface. It has only the operations that the storage engine needs.
 *
 * Durability follows POSIX: written bytes are durable after `DiskFile.sync`. Creating, renaming, linking or removing a file is durable
 * after `Disk.syncDirectory` of its folder. After a failed fsync any part of the data may be on the disk, and the fsync must not be
 * retried.
 *
 * Paths are relative to the data directory, with `/` as the separator. Every failure is a `StoreError`: `DISK_FULL` (no space, quota, file
 * size limit), `DISK_READ_FAILED`, `DISK_WRITE_FAILED`, `DISK_SYNC_FAILED`, `DISK_NOT_FOUND`, `DIRECTORY_LOCKED`, `BAD_REQUEST` (a path
 * outside the data directory, see `disk-path.ts`). The error message includes the file and offset.
 */

export interface DiskEntry {
  readonly name: string;
  readonly isDirectory: boolean;
}

export interface DiskFile {
  readonly path: string;
  /** Current length in bytes. */
  size(): Promise<number>;
  /** Whether the file has another hard link, for example from a backup. Writing to it would then change the backup too. */
  isShared(): Promise<boolean>;
  /** Whether `path` still names this file: false once the file has been removed, renamed or replaced. */
  isLinked(): Promise<boolean>;
  /**
   * Reads `target.length` bytes at `position` into `target`, or fewer at the end of the file. Resolves to
   * the number of bytes read.
   */
  read(target: Uint8Array, position: number): Promise<number>;
  /** Synchronous version of `read`, meant for small reads that are likely to hit the page cache. */
  readSync(target: Uint8Array, position: number): number;
  /**
   * Writes all `chunks` contiguously, starting at `position`. The caller must not modify them until the promise settles. If the write
   * fails, any part of the data may have reached the file.
   */
  write(chunks: readonly Uint8Array[], position: number): Promise<void>;
  /** Makes the content and length of this file durable (fsync). */
  sync(): Promise<void>;
  truncate(length: number): Promise<void>;
  /** Closes the file; later reads and writes fail. Idempotent. */
  close(): Promise<void>;
}

/** Releases the lock on the data directory. */
export type ReleaseLock = () => Promise<void>;

export interface Disk {
  /**
   * Locks the data directory for this process, creating the directory if it is missing. If it is already locked, throws `DIRECTORY_LOCKED`
   * with a message that identifies the lock holder.
   */
  lock(): Promise<ReleaseLock>;
  /** Creates a folder and any missing parents. Succeeds if the folder already exists. */
  makeDirectory(path: string): Promise<void>;
  /** Lists a folder in no particular order. Returns an empty list if the folder does not exist. */
  list(path: string): Promise<readonly DiskEntry[]>;
  /** `create` opens an empty file for reading and writing, truncating any existing file. The other modes require an existing file. */
  open(path: string, mode: 'create' | 'readwrite' | 'read'): Promise<DiskFile>;
  /** Renames a file, atomically replacing `to` if it exists. */
  rename(from: string, to: string): Promise<void>;
  /** Creates a hard link. Backups use it. Throws `DISK_WRITE_FAILED` on a file system without hard links. */
  link(from: string, to: string): Promise<void>;
  /** Removes a file. Succeeds if the file does not exist. */
  remove(path: string): Promise<void>;
  syncDirectory(path: string): Promise<void>;
  /** The free space that this process may use; infinite if there is no limit, or if the file system does not report it. */
  availableBytes(): Promise<number>;
}
