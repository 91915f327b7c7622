/**
 * The destination of a node's log: its standard error, with support for log rotation if that is a file.
 *
 * A process can't reopen its standard error. So this class determines the path of that file at startup, and `reopen` opens the same path
 * again.
 */

import { closeSync, fstatSync, openSync, statSync, readlinkSync, writeSync } from 'node:fs';

import { createLineWriter, type WriteLine } from './log-observer.ts';

const standardError = 2;

export class LogFile {
  readonly #path: string | undefined;
  readonly #toStandardError = createLineWriter(process.stderr);
  #descriptor = standardError;

  /** `defaultPath` is the file to which `mini-dynamo up` redirects standard error. It is the fallback on systems without `/proc`. */
  constructor(defaultPath: string) {
    this.#path = pathOfStandardError(defaultPath);
  }

  /** The file descriptor that the log is currently written to. */
  get descriptor(): number {
    return this.#descriptor;
  }

  readonly write: WriteLine = (line, onLost) => {
    if (this.#descriptor === standardError) return this.#toStandardError(line, onLost);
    try {
      writeSync(this.#descriptor, line);
    } catch {
      onLost();
    }
  };

  /**
   * Reopens the log file after a rotation. Does nothing if standard error is a terminal, a pipe or the systemd journal. If the path cannot
   * be opened, throws and keeps using the old file.
   */
  reopen(): void {
    if (this.#path === undefined) return;
    const previous = this.#descriptor;
    this.#descriptor = openSync(this.#path, 'a');
    if (previous !== standardError) closeSync(previous);
  }
}

function pathOfStandardError(defaultPath: string): string | undefined {
  try {
    const openStats = fstatSync(standardError);
    if (!openStats.isFile()) return undefined;
    const path = process.platform === 'linux' ? readlinkSync(`/proc/self/fd/${standardError}`) : defaultPath;
    const pathStats = statSync(path, { throwIfNoEntry: false });
    // Use the path only if it leads to the open file. It may not: a service manager may have opened the file in a folder that this process
    // cannot access.
    return pathStats?.ino === openStats.ino && pathStats.dev === openStats.dev ? path : undefined;
  } catch {
    return undefined;
  }
}
