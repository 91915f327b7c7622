/**
 * Converts file system errors into a `StoreError` that names the file, the offset and a remedy.
 *
 * A full disk has its own code because it is recoverable: reads continue, and writes resume once there is space. A failed fsync is always
 * `DISK_SYNC_FAILED`, even on a full disk, because it is unknown which of the data was persisted.
 */

import { type ErrorCode, errorMessageOf, isError, StoreError } from '../../core/errors.ts';

/** The operation that failed. It determines the error code, unless the system error maps to a more specific one, such as `DISK_FULL`. */
export type DiskOperation = 'read' | 'write' | 'sync';

const codeByOperation: Readonly<Record<DiskOperation, ErrorCode>> = {
  read: 'DISK_READ_FAILED',
  write: 'DISK_WRITE_FAILED',
  sync: 'DISK_SYNC_FAILED',
};

const adviceByErrno: Readonly<Record<string, string>> = {
  ENOSPC:
    'free some space on this file system, or delete keys; writes resume automatically once there is space',
  EDQUOT: 'raise the disk quota of this user, or delete keys; writes then resume automatically',
  EFBIG: 'raise the file size limit of this process (ulimit -f), then restart the node',
  EROFS: 'the file system is read-only: check the kernel log for the cause, then remount it read-write',
  EACCES: 'give the user that runs this process access to the data directory',
  EPERM: 'give the user that runs this process access to the data directory',
  EMFILE: 'raise the open file limit of this process (ulimit -n)',
  ENFILE: 'raise the system-wide open file limit (fs.file-max)',
  EIO: 'the device reported an I/O error: check the kernel log and replace the device. The other replicas still have the data',
};

/** Readable descriptions of system errors that need no further advice. */
const reasonByErrno: Readonly<Record<string, string>> = {
  ENOENT: 'it does not exist',
  ENOTDIR: 'there is a file where a folder should be',
};

/**
 * Wraps the error of a file system call. `action` completes "cannot …", with the full path and offset,
 * e.g. `write 4096 bytes at offset 8192 of /data/n1/log/7.log`.
 */
export function diskError(operation: DiskOperation, action: string, cause: unknown): StoreError {
  const errno = errnoOf(cause);
  // An fsync of a folder must open the folder first. If that failed (for example, too many open files), no fsync was attempted, so do not
  // report a failed fsync. On Windows, the folder is only looked up.
  const isOpenFailure =
    isError(cause) && 'syscall' in cause && (cause.syscall === 'open' || cause.syscall === 'access');
  const code = chooseCode(operation === 'sync' && isOpenFailure ? 'write' : operation, errno);
  return new StoreError(code, `cannot ${action}: ${describeCause(errno, cause)}`, {
    cause,
    retryable: code === 'DISK_FULL',
  });
}

function describeCause(errno: string | undefined, cause: unknown): string {
  if (errno === undefined) return `${errorMessageOf(cause)}; check the kernel log for the cause`;
  const reason = reasonByErrno[errno];
  if (reason !== undefined) return `${reason} (${errno})`;
  return `${errno}; ${adviceByErrno[errno] ?? 'check the kernel log for the cause'}`;
}

/** Creates the error for an operation on a closed file. */
export function closedFileError(operation: DiskOperation, path: string): StoreError {
  return new StoreError(codeByOperation[operation], `cannot ${operation} ${path}: the file is closed`);
}

/** The name of the system error, e.g. `ENOSPC`. */
export function errnoOf(error: unknown): string | undefined {
  if (!isError(error) || !('code' in error)) return undefined;
  return typeof error.code === 'string' ? error.code : undefined;
}

function chooseCode(operation: DiskOperation, errno: string | undefined): ErrorCode {
  if (operation === 'sync') return 'DISK_SYNC_FAILED';
  switch (errno) {
    case 'ENOSPC':
    case 'EDQUOT':
    case 'EFBIG':
      return 'DISK_FULL';
    case 'ENOENT':
      return 'DISK_NOT_FOUND';
    default:
      return codeByOperation[operation];
  }
}
