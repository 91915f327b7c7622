/**
 * The clock of this machine.
 *
 * A Node timer counts from a whole millisecond, so it may fire up to one millisecond early, and a delay above 2^31 ms fires at once. The
 * `Clock` port guarantees "at least", so an early timer waits again for the rest.
 */

import type { CancelTimer, Clock } from '../ports/clock.ts';
import { DelayQueue } from './delay-queue.ts';

/** Longest delay of Node's timers. */
const nodeDelayMsMax = 2 ** 31 - 1;
/**
 * Delays up to this length are rounded up to whole milliseconds and use a `DelayQueue`. The limit bounds the number of queues, which
 * are never freed.
 */
const queuedDelayMsMax = 4_096;

export class SystemClock implements Clock {
  readonly #queues = new Map<number, DelayQueue>();

  wallNow(): number {
    return Date.now();
  }

  monotonicNow(): number {
    return performance.now();
  }

  startTimer(delayMs: number, callback: () => void): CancelTimer {
    if (delayMs > 0 && delayMs <= queuedDelayMsMax) {
      return this.#queueOf(Math.ceil(delayMs)).start(callback);
    }
    const dueMs = performance.now() + delayMs;
    let timer = setTimeout(onTimer, clampDelay(delayMs));
    function onTimer(): void {
      const remainingMs = dueMs - performance.now();
      if (remainingMs > 0) timer = setTimeout(onTimer, clampDelay(remainingMs));
      else callback();
    }
    return () => clearTimeout(timer);
  }

  nextTurn(callback: () => void): void {
    setImmediate(callback);
  }

  #queueOf(delayMs: number): DelayQueue {
    let queue = this.#queues.get(delayMs);
    if (queue === undefined) {
      queue = new DelayQueue(delayMs);
      this.#queues.set(delayMs, queue);
    }
    return queue;
  }
}

function clampDelay(delayMs: number): number {
  return Math.min(Math.ceil(delayMs), nodeDelayMsMax);
}
