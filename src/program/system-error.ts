/**
 * Formats operating system errors for the CLI, with the path and the reason.
 *
 * Commands need not catch these errors, because `main.ts` catches and reports them. Disk errors in a running node are formatted by
 * `platform/disk/disk-error.ts` instead.
 */

import util from 'node:util';

import { errorMessageOf, isError, StoreError } from '../core/errors.ts';
import { CommandFailure, UsageFailure } from './command-failure.ts';

const actionBySyscall: Readonly<Record<string, string>> = {
  mkdir: 'create the folder',
  mkdtemp: 'create the temporary folder',
  scandir: 'list the folder',
  rmdir: 'remove',
  unlink: 'remove',
  lstat: 'access',
  stat: 'access',
};

const reasonByErrno: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EPERM: 'operation not permitted',
  EROFS: 'the file system is read-only',
  ENOENT: 'it does not exist',
  ENOTDIR: 'there is a file where a folder should be',
  EEXIST: 'a file with that name already exists',
  EISDIR: 'it is a folder',
  ENOSPC: 'the disk is full',
};

/** The message that a command prints for a fatal error. */
export function describeError(error: unknown): string {
  if (error instanceof CommandFailure || error instanceof UsageFailure || error instanceof StoreError) {
    return error.message;
  }
  const description = describeSystemError(error);
  if (description !== undefined) return description;
  // An unexpected error is a bug, so print its stack trace for the bug report.
  return isError(error) ? (error.stack ?? error.message) : errorMessageOf(error);
}

/** Formats a system call error, such as `cannot open /data/n1/node.log: permission denied (EACCES)`. Undefined for other errors. */
function describeSystemError(error: unknown): string | undefined {
  if (!isError(error) || !('syscall' in error) || !('code' in error)) return undefined;
  const action = actionBySyscall[String(error.syscall)] ?? String(error.syscall);
  const path = 'path' in error ? ` ${String(error.path)}` : '';
  return `cannot ${action}${path}: ${describeCause(error)}`;
}

/** The reason for a system call error, without the operation or path. For other errors, returns the error message. */
export function describeCause(error: unknown): string {
  if (!isError(error) || !('syscall' in error) || !('code' in error)) return errorMessageOf(error);
  const code = String(error.code);
  // Deno 2.8 lacks this function.
  const systemErrors = (util as Partial<typeof util>).getSystemErrorMap?.().values() ?? [];
  const systemMessage = [...systemErrors].find(([name]) => name === code)?.[1];
  return `${reasonByErrno[code] ?? systemMessage ?? error.message} (${code})`;
}
