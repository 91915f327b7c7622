/**
 * Exit codes of commands: 0 for success, 1 for failure, 2 for invalid arguments, configuration or data. They let a script distinguish a
 * missing key from a typo, and let a supervisor see that a restart will not help.
 */

import { StoreError, type ErrorCode } from '../core/errors.ts';

export const exitCodes = {
  ok: 0,
  failed: 1,
  usage: 2,
  /** `get` keeps 1 for a missing key, and exits with this code for any other failure. */
  readFailed: 3,
  /** A worker exits with this code to tell its node's main process that it is no longer a cluster member. */
  workerRemoved: 3,
} as const;

/** Fails a command with exit code 1 and a message for its user. */
export class CommandFailure extends Error {
  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'CommandFailure';
  }
}

/** Fails a command with exit code 2, because its arguments are invalid. */
export class UsageFailure extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'UsageFailure';
  }
}

/** Permanent errors: they recur until an operator fixes the cause. */
const permanentCodes: ReadonlySet<ErrorCode> = new Set([
  'CONFIG_INVALID',
  'FORMAT_UNSUPPORTED',
  'LOG_CORRUPT',
]);

export function toExitCode(error: unknown): number {
  if (error instanceof UsageFailure) return exitCodes.usage;
  if (!(error instanceof StoreError) || error.retryable) return exitCodes.failed;
  return permanentCodes.has(error.code) ? exitCodes.usage : exitCodes.failed;
}
