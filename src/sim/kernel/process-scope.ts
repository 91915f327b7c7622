/**
 * One simulated process. Every callback of the process runs through its scope.
 *
 * Killing the process drops all its callbacks, so no pending `finally` block runs. This is equivalent to a SIGKILL between two events.
 * Pausing the process models a long garbage collection or SIGSTOP: callbacks are queued, and run in order when it resumes. Callbacks take
 * no virtual time, so the process uses CPU time only in `compute`.
 */

import type { CpuMeter, CpuReading } from '../../ports/cpu-meter.ts';
import type { Scheduler } from './scheduler.ts';

/** See `CpuReading.blockedMs`. */
const blockedMsMin = 200;

export class ProcessScope implements CpuMeter {
  readonly name: string;
  readonly #scheduler: Scheduler;
  #isAlive = true;
  #isPaused = false;
  #pausedAtMicros = 0;
  #cpuMs = 0;
  #blockedMs = 0;
  #queue: (() => void)[] = [];
  readonly #killListeners = new Set<() => void>();

  constructor(name: string, scheduler: Scheduler) {
    this.name = name;
    this.#scheduler = scheduler;
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  /** The number of callbacks queued because of a pause. */
  get queueLength(): number {
    return this.#queue.length;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Runs `callback` in this process. The callback is queued if the process is paused, and dropped if the process is dead. */
  enter(callback: () => void): void {
    if (!this.#isAlive) return;
    if (this.#isPaused || this.#queue.length > 0) this.#queue.push(callback);
    else callback();
  }

  pause(): void {
    if (!this.#isPaused) this.#pausedAtMicros = this.#scheduler.nowMicros;
    this.#isPaused = true;
  }

  /** Ends the pause and runs the queued callbacks in order, each in its own event. New callbacks are queued behind them. */
  resume(): void {
    const pausedMs = (this.#scheduler.nowMicros - this.#pausedAtMicros) / 1_000;
    if (this.#isPaused && pausedMs >= blockedMsMin) this.#blockedMs += pausedMs;
    this.#isPaused = false;
    this.#scheduler.after(1, () => this.#runNextQueued());
  }

  /** Models a long computation: a pause that counts as CPU time. */
  compute(durationMicros: number): void {
    this.pause();
    this.#scheduler.after(durationMicros, () => {
      this.#cpuMs += durationMicros / 1_000;
      this.resume();
    });
  }

  read(): CpuReading {
    return { cpuMs: this.#cpuMs, activeMs: this.#cpuMs, blockedMs: this.#blockedMs };
  }

  #runNextQueued(): void {
    if (this.#isPaused) return;
    this.#queue.shift()?.();
    if (this.#queue.length > 0) this.#scheduler.after(1, () => this.#runNextQueued());
  }

  /** Registers a callback to run when this process is killed. Returns a function that unregisters it. */
  onKilled(callback: () => void): () => void {
    this.#killListeners.add(callback);
    return () => this.#killListeners.delete(callback);
  }

  kill(): void {
    this.#isAlive = false;
    this.#queue = [];
    const listeners = [...this.#killListeners];
    this.#killListeners.clear();
    for (const callback of listeners) callback();
  }
}
