/**
 * Runs a named background loop, which its owner can abort and await with `stop()`.
 *
 * Each iteration returns how long to wait until the next, and `wake` cuts the wait short. An iteration that throws is counted,
 * shown to the operator as `lastError`, and retried after a pause, so no loop dies silently.
 */

import { errorMessageOf } from '../core/errors.ts';
import type { Clock } from '../ports/clock.ts';
import type { Observer } from '../ports/observer.ts';

export class BackgroundTask {
  readonly name: string;
  readonly #clock: Clock;
  readonly #observer: Observer;
  readonly #iterate: (signal: AbortSignal) => Promise<number>;
  readonly #errorBackoffMs: number;
  readonly #initialDelayMs: number;
  readonly #abortController = new AbortController();
  #interruptWait: () => void = () => undefined;
  #wakeRequested = false;
  #loop: Promise<void> | undefined;
  #lastError = '';

  constructor(options: {
    readonly name: string;
    readonly clock: Clock;
    readonly observer: Observer;
    /** Runs one iteration, and returns the milliseconds to wait before the next. */
    readonly iterate: (signal: AbortSignal) => Promise<number>;
    readonly errorBackoffMs: number;
    /** The delay before the first iteration, for example to give peers time to connect. `wake` cuts it short too. */
    readonly initialDelayMs?: number;
  }) {
    this.name = options.name;
    this.#clock = options.clock;
    this.#observer = options.observer;
    this.#iterate = options.iterate;
    this.#errorBackoffMs = options.errorBackoffMs;
    this.#initialDelayMs = options.initialDelayMs ?? 0;
  }

  /** Why the latest iteration failed; empty if it succeeded. */
  get lastError(): string {
    return this.#lastError;
  }

  start(): void {
    this.#loop ??= this.#run();
  }

  /** Cuts the current wait short, or skips the next wait if an iteration is running. */
  wake(): void {
    this.#wakeRequested = true;
    this.#interruptWait();
  }

  /** Aborts the running iteration through its signal, and resolves once that iteration has finished. */
  async stop(): Promise<void> {
    this.#abortController.abort();
    this.#interruptWait();
    await this.#loop;
  }

  async #run(): Promise<void> {
    if (this.#initialDelayMs > 0) await this.#wait(this.#initialDelayMs);
    while (!this.#abortController.signal.aborted) {
      this.#wakeRequested = false;
      const pauseMs = await this.#iterateOnce();
      if (this.#wakeRequested || this.#abortController.signal.aborted) continue;
      await this.#wait(pauseMs);
    }
  }

  /**
   * Waits for `pauseMs`, or until `#interruptWait` is called. An abort signal would cost more than this callback, and `wake` can be very
   * frequent: it is called for every message from a peer that has come back.
   */
  #wait(pauseMs: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#clock.startTimer(pauseMs, resolve);
      this.#interruptWait = () => {
        cancel();
        resolve();
      };
    });
  }

  async #iterateOnce(): Promise<number> {
    try {
      const pauseMs = await this.#iterate(this.#abortController.signal);
      this.#lastError = '';
      return pauseMs;
    } catch (error) {
      this.#lastError = errorMessageOf(error);
      this.#observer.count(`${this.name}.errors`);
      this.#observer.log('warn', `${this.name}.failed`, this.#lastError);
      return this.#errorBackoffMs;
    }
  }
}
