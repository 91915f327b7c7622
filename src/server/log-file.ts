/**
 * The destination of a node's log: its standard error, with support for log rotation if that is a file.
 *
 * A process can't reopen its standard error. So this class determines the path of that file at startup, and `reopen` opens the same path
 * again.
 */

import { closeSync, fstatSync, openSync, statSync, readlinkSync, writeSync } from 'node:fs';

import { createLineWriter, type WriteLine } from './log-observer.ts';

const stderrFd = 2;

export class LogFile {
  readonly #path: string | undefined;
  readonly #writeToStderr = createLineWriter(process.stderr);
  #fd = stderrFd;

  /** `defaultPath` is the file to which `mini-dynamo up` redirects standard error. It is the fallback on systems without `/proc`. */
  constructor(defaultPath: string) {
    this.#path = pathOfStandardError(defaultPath);
  }

  /** The file descriptor that the log is currently written to. */
  get descriptor(): number {
    return this.#fd;
  }

  readonly write: WriteLine = (line, onLost) => {
    if (this.#fd === stderrFd) return this.#writeToStderr(line, onLost);
    try {
      writeSync(this.#fd, line);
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
    const previousFd = this.#fd;
    this.#fd = openSync(this.#path, 'a');
    if (previousFd !== stderrFd) closeSync(previousFd);
  }
}

function pathOfStandardError(defaultPath: string): string | undefined {
  try {
    const openStats = fstatSync(stderrFd);
    if (!openStats.isFile()) return undefined;
    const path = process.platform === 'linux' ? readlinkSync(`/proc/self/fd/${stderrFd}`) : defaultPath;
    const pathStats = statSync(path, { throwIfNoEntry: false });
    // Use the path only if it leads to the open file. It may not: a service manager may have opened the file in a folder that this process
    // cannot access.
    return pathStats?.ino === openStats.ino && pathStats.dev === openStats.dev ? path : undefined;
  } catch {
    return undefined;
  }
}
