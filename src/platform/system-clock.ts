/**
 * The real clock of this machine.
 *
 * Node's timers round their start time to a whole millisecond, so they may fire up to 1 ms early. With a delay above 2^31 ms they fire
 * immediately. The `Clock` interface guarantees that a timer never fires early, so an early timer is re-armed for the remaining time.
 */

import type { CancelTimer, Clock } from '../ports/clock.ts';
import { DelayQueue } from './delay-queue.ts';

/** The longest delay that `setTimeout` supports. */
const nodeDelayMsMax = 2 ** 31 - 1;
/**
 * Delays up to this length are rounded up to whole milliseconds and use one `DelayQueue` per delay. The limit bounds the number of queues,
 * which are never freed.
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
