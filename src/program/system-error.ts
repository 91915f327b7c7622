/**
 * Describes errors of the operating system to the user of a command, with the path and the reason.
 *
 * Commands need not catch such errors, because `main.ts` reports them this way. A node describes errors of
 * its disk with `platform/disk/disk-error.ts`.
 */

import { getSystemErrorMap } from 'node:util';

import { errorMessageOf, isError, StoreError } from '../core/errors.ts';
import { CommandFailure, UsageFailure } from './command-failure.ts';

const actions: Readonly<Record<string, string>> = {
  mkdir: 'make the folder',
  mkdtemp: 'make a folder such as',
  scandir: 'list the folder',
  rmdir: 'remove',
  unlink: 'remove',
  lstat: 'access',
  stat: 'access',
};

const reasons: Readonly<Record<string, string>> = {
  EACCES: 'this user has no permission',
  EPERM: 'this user has no permission',
  EROFS: 'the file system is read-only',
  ENOENT: 'it does not exist',
  ENOTDIR: 'there is a file where a folder should be',
  EEXIST: 'there is a file of that name',
  EISDIR: 'it is a folder',
  ENOSPC: 'the disk is full',
};

/** The sentence with which a command reports a fatal error. */
export function describeError(error: unknown): string {
  if (error instanceof CommandFailure || error instanceof UsageFailure || error instanceof StoreError) {
    return error.message;
  }
  const refused = describeSystemError(error);
  if (refused !== undefined) return refused;
  // An unexpected error is a bug: its stack helps to report it.
  return isError(error) ? (error.stack ?? error.message) : errorMessageOf(error);
}

/**
 * A sentence such as `cannot open /data/n1/node.log: this user has no permission (EACCES)`. Undefined for
 * errors that are not from the system.
 */
function describeSystemError(error: unknown): string | undefined {
  if (!isError(error) || !('syscall' in error) || !('code' in error)) return undefined;
  const action = actions[String(error.syscall)] ?? String(error.syscall);
  const path = 'path' in error ? ` ${String(error.path)}` : '';
  return `cannot ${action}${path}: ${reasonOf(error)}`;
}

/** The reason alone, to follow a path. For errors that are not from the system, their message. */
export function reasonOf(error: unknown): string {
  if (!isError(error) || !('syscall' in error) || !('code' in error)) return errorMessageOf(error);
  const code = String(error.code);
  const known = [...getSystemErrorMap().values()].find(([name]) => name === code)?.[1];
  return `${reasons[code] ?? known ?? error.message} (${code})`;
}
