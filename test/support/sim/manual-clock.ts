/**
 * A manually advanced clock, for unit tests that need time but no network or disk.
 *
 * `advance` runs due timers in deadline order.
 */

import type { CancelTimer, Clock } from '../../../src/ports/clock.ts';

interface ManualTimer {
  readonly atMs: number;
  readonly callback: () => void;
}

export class ManualClock implements Clock {
  #wallMs: number;
  #elapsedMs = 0;
  readonly #timers = new Set<ManualTimer>();

  constructor(wallMs = 1_000_000) {
    this.#wallMs = wallMs;
  }

  wallNow(): number {
    return this.#wallMs;
  }

  monotonicNow(): number {
    return this.#elapsedMs;
  }

  /** The number of pending timers. */
  get timers(): number {
    return this.#timers.size;
  }

  startTimer(delayMs: number, callback: () => void): CancelTimer {
    const timer: ManualTimer = { atMs: this.#elapsedMs + delayMs, callback };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  }

  setImmediate(callback: () => void): void {
    this.startTimer(0, callback);
  }

  /** Sets the wall clock without affecting the monotonic clock or the timers. */
  setWall(wallMs: number): void {
    this.#wallMs = wallMs;
  }

  /** Advances the wall and monotonic clocks, running each timer at its deadline. */
  advance(byMs: number): void {
    const untilMs = this.#elapsedMs + byMs;
    for (;;) {
      const next = this.#earliest();
      if (next === undefined || next.atMs > untilMs) break;
      this.#timers.delete(next);
      this.#moveTo(Math.max(next.atMs, this.#elapsedMs));
      next.callback();
    }
    this.#moveTo(untilMs);
  }

  /** Simulates a stalled process: advances the wall and monotonic clocks first, then runs all overdue timers. */
  stall(byMs: number): void {
    this.#moveTo(this.#elapsedMs + byMs);
    this.advance(0);
  }

  #earliest(): ManualTimer | undefined {
    let earliest: ManualTimer | undefined;
    for (const timer of this.#timers) {
      if (earliest === undefined || timer.atMs < earliest.atMs) earliest = timer;
    }
    return earliest;
  }

  #moveTo(elapsedMs: number): void {
    this.#wallMs += elapsedMs - this.#elapsedMs;
    this.#elapsedMs = elapsedMs;
  }
}
