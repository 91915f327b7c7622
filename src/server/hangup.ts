/** Handles SIGHUP: the node reopens its log and reloads its certificates and users. The signal never terminates the node. */

import { errorMessageOf } from '../core/errors.ts';
import type { Observer } from '../ports/observer.ts';
import type { LogFile } from './log-file.ts';

export class Hangup {
  readonly #log: LogFile;
  readonly #observer: Observer;
  #reload: (() => void) | undefined;
  /** Set by a signal during startup. The files may already have been read by then, so they are reloaded once the node has started. */
  #isPending = false;

  /** Handles the signal from now on. */
  constructor(log: LogFile, observer: Observer) {
    this.#log = log;
    this.#observer = observer;
    process.on('SIGHUP', () => this.handle());
  }

  /** The file descriptor of the log, for a worker that starts after a rotation. */
  get logDescriptor(): number {
    return this.#log.descriptor;
  }

  /** Registers the function that reloads the files, once the node has started. */
  onReload(reload: () => void): void {
    this.#reload = reload;
    if (this.#isPending) reload();
  }

  handle(): void {
    try {
      this.#log.reopen();
    } catch (error) {
      this.#observer.log('error', 'log.not-reopened', `the log stays in this file: ${errorMessageOf(error)}`);
    }
    this.#observer.log('info', 'node.reloading', 'SIGHUP: reloading certificates and users');
    if (this.#reload === undefined) this.#isPending = true;
    else this.#reload();
  }
}
