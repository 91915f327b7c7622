/** Handles SIGHUP: the node reopens its log and reloads its certificates and users. The signal never terminates the node. */

import { errorMessageOf } from '../core/errors.ts';
import type { Observer } from '../ports/observer.ts';
import type { LogFile } from './log-file.ts';

export class SighupHandler {
  readonly #logFile: LogFile;
  readonly #observer: Observer;
  #reload: (() => void) | undefined;
  /**
   * True if SIGHUP arrived during startup. The certificates and users may already have been read by then, so they are reloaded once the
   * node has started.
   */
  #isReloadPending = false;

  constructor(logFile: LogFile, observer: Observer) {
    this.#logFile = logFile;
    this.#observer = observer;
    process.on('SIGHUP', () => this.handle());
  }

  /** The file descriptor of the current log file. A worker that starts after a log rotation must inherit this descriptor. */
  get logDescriptor(): number {
    return this.#logFile.descriptor;
  }

  /** Registers the function that reloads the certificates and users. Call it once the node has started. */
  onReload(reload: () => void): void {
    this.#reload = reload;
    if (this.#isReloadPending) reload();
  }

  handle(): void {
    try {
      this.#logFile.reopen();
    } catch (error) {
      this.#observer.log(
        'error',
        'log.not-reopened',
        `cannot reopen the log file, so logging continues in the old file: ${errorMessageOf(error)}`,
      );
    }
    this.#observer.log('info', 'node.reloading', 'SIGHUP: reloading certificates and users');
    if (this.#reload === undefined) this.#isReloadPending = true;
    else this.#reload();
  }
}
