/**
 * Runs a named background loop, which its owner can abort and await with `stop()`.
 *
 * Each iteration returns how long to wait until the next, and `wake` cuts the wait short. An iteration that throws is counted, logged,
 * and retried after a pause. While a task runs, it is in its process's `TaskList`, which shows the operator its last error, as Garage's list of
 * workers does. So no loop fails silently.
 */

import { errorCodeOf, errorMessageOf, type ErrorCode } from '../../core/errors.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';

export interface TaskStatus {
  readonly name: string;
  /** The number of consecutive iterations that have failed, up to the latest; 0 if that one succeeded. */
  readonly failureCount: number;
  /** The time from the first of those failures to the last. */
  readonly failingMs: number;
  /** The latest error, even if the task has recovered since; undefined if it has never failed. */
  readonly lastError:
    | { readonly code: ErrorCode; readonly message: string; readonly agoMs: number }
    | undefined;
}

/** The running tasks of one process. A task adds itself when it starts, and removes itself when it stops. */
export class TaskList {
  readonly #tasks = new Set<Pick<BackgroundTask, 'status'>>();

  add(task: Pick<BackgroundTask, 'status'>): void {
    this.#tasks.add(task);
  }

  remove(task: Pick<BackgroundTask, 'status'>): void {
    this.#tasks.delete(task);
  }

  /** Sorted by name. */
  status(): readonly TaskStatus[] {
    const statuses = Array.from(this.#tasks, (task) => task.status());
    return statuses.sort((left, right) => (left.name < right.name ? -1 : 1));
  }
}

export class BackgroundTask {
  readonly name: string;
  readonly #tasks: TaskList;
  readonly #clock: Clock;
  readonly #observer: Observer;
  readonly #iterate: (signal: AbortSignal) => Promise<number>;
  readonly #errorBackoffMs: number;
  readonly #initialDelayMs: number;
  readonly #abortController = new AbortController();
  #interruptWait: () => void = () => undefined;
  #wakeRequested = false;
  #loop: Promise<void> | undefined;
  #failureCount = 0;
  /** When the latest series of failures began, in monotonic time. */
  #failingSinceMs = 0;
  #lastError: { readonly code: ErrorCode; readonly message: string; readonly atMs: number } | undefined;

  constructor(options: {
    readonly name: string;
    readonly tasks: TaskList;
    readonly clock: Clock;
    readonly observer: Observer;
    /** Runs one iteration, and returns the milliseconds to wait before the next. `Infinity` waits for `wake`. */
    readonly iterate: (signal: AbortSignal) => Promise<number>;
    readonly errorBackoffMs: number;
    /** The delay before the first iteration, for example to give peers time to connect. `wake` cuts it short too. */
    readonly initialDelayMs?: number;
  }) {
    this.name = options.name;
    this.#tasks = options.tasks;
    this.#clock = options.clock;
    this.#observer = options.observer;
    this.#iterate = options.iterate;
    this.#errorBackoffMs = options.errorBackoffMs;
    this.#initialDelayMs = options.initialDelayMs ?? 0;
  }

  /** Why the latest iteration failed; empty if it succeeded. */
  get currentError(): string {
    return this.#failureCount === 0 ? '' : (this.#lastError?.message ?? '');
  }

  status(): TaskStatus {
    const [name, failureCount] = [this.name, this.#failureCount];
    if (this.#lastError === undefined) return { name, failureCount, failingMs: 0, lastError: undefined };
    const { code, message, atMs } = this.#lastError;
    return {
      name,
      failureCount,
      failingMs: failureCount === 0 ? 0 : atMs - this.#failingSinceMs,
      lastError: { code, message, agoMs: this.#clock.monotonicNow() - atMs },
    };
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
    this.#tasks.add(this);
    if (this.#initialDelayMs > 0) await this.#wait(this.#initialDelayMs);
    while (!this.#abortController.signal.aborted) {
      this.#wakeRequested = false;
      const pauseMs = await this.#iterateOnce();
      if (this.#wakeRequested || this.#abortController.signal.aborted) continue;
      await this.#wait(pauseMs);
    }
    this.#tasks.remove(this);
  }

  /**
   * Waits for `pauseMs`, or until `#interruptWait` is called. An abort signal would cost more than this callback, and `wake` can be very
   * frequent: it is called for every message from a peer that has come back.
   */
  #wait(pauseMs: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = pauseMs === Infinity ? undefined : this.#clock.startTimer(pauseMs, resolve);
      this.#interruptWait = () => {
        cancel?.();
        resolve();
      };
    });
  }

  async #iterateOnce(): Promise<number> {
    try {
      const pauseMs = await this.#iterate(this.#abortController.signal);
      this.#failureCount = 0;
      return pauseMs;
    } catch (error) {
      const [message, atMs] = [errorMessageOf(error), this.#clock.monotonicNow()];
      if (this.#failureCount++ === 0) this.#failingSinceMs = atMs;
      this.#lastError = { code: errorCodeOf(error), message, atMs };
      this.#observer.count(`${this.name}.errors`);
      this.#observer.log('warn', `${this.name}.failed`, message);
      return this.#errorBackoffMs;
    }
  }
}
