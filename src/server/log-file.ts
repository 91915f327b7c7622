/**
 * The destination of a node's log: its standard error, with support for log rotation if that is a file.
 *
 * A process can't reopen its standard error. So this class determines the path of that file at startup, and `reopen` opens the same path
 * again.
 */

import { closeSync, fstatSync, openSync, statSync, readlinkSync, writeSync } from 'node:fs';

import { lineWriter, type WriteLine } from './log-observer.ts';

const standardError = 2;

export class LogFile {
  readonly #path: string | undefined;
  readonly #toStandardError = lineWriter(process.stderr);
  #descriptor = standardError;

  /** `usualPath` is the file to which `mini-dynamo up` redirects standard error. It is the fallback on systems without `/proc`. */
  constructor(usualPath: string) {
    this.#path = pathOfStandardError(usualPath);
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
    const former = this.#descriptor;
    this.#descriptor = openSync(this.#path, 'a');
    if (former !== standardError) closeSync(former);
  }
}

function pathOfStandardError(usualPath: string): string | undefined {
  try {
    const open = fstatSync(standardError);
    if (!open.isFile()) return undefined;
    const path = process.platform === 'linux' ? readlinkSync(`/proc/self/fd/${standardError}`) : usualPath;
    const named = statSync(path, { throwIfNoEntry: false });
    // Use the path only if it leads to the open file. It may not: a service manager may have opened the file in a folder that this process
    // cannot access.
    return named?.ino === open.ino && named.dev === open.dev ? path : undefined;
  } catch {
    return undefined;
  }
}
