/**
 * One simulated process. Every callback of the process runs through its scope.
 *
 * A kill drops all callbacks, and skips every `finally`. Between two events this is exactly a SIGKILL. During a pause, as in a long garbage
 * collection or under SIGSTOP, callbacks wait, and run in order afterwards.
 */

import type { Scheduler } from './scheduler.ts';

export class ProcessScope {
  readonly name: string;
  readonly #scheduler: Scheduler;
  #isAlive = true;
  #isPaused = false;
  #waiting: (() => void)[] = [];
  readonly #mourners = new Set<() => void>();

  constructor(name: string, scheduler: Scheduler) {
    this.name = name;
    this.#scheduler = scheduler;
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  /** The number of callbacks that wait for the end of the pause. */
  get waiting(): number {
    return this.#waiting.length;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Runs `callback` in this process: now, after the pause, or never. */
  enter(callback: () => void): void {
    if (!this.#isAlive) return;
    if (this.#isPaused || this.#waiting.length > 0) this.#waiting.push(callback);
    else callback();
  }

  pause(): void {
    this.#isPaused = true;
  }

  /** Runs the waiting callbacks one by one, each in its own event. New callbacks wait behind them. */
  resume(): void {
    this.#isPaused = false;
    this.#scheduler.after(1, () => this.#enterFirst());
  }

  #enterFirst(): void {
    if (this.#isPaused) return;
    this.#waiting.shift()?.();
    if (this.#waiting.length > 0) this.#scheduler.after(1, () => this.#enterFirst());
  }

  /** Calls back when this process is killed; the returned function cancels that. */
  onKilled(callback: () => void): () => void {
    this.#mourners.add(callback);
    return () => this.#mourners.delete(callback);
  }

  kill(): void {
    this.#isAlive = false;
    this.#waiting = [];
    const mourners = [...this.#mourners];
    this.#mourners.clear();
    for (const callback of mourners) callback();
  }
}
