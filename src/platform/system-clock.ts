/**
 * The real clock of this machine.
 *
 * Node's timers round their start time to a whole millisecond, so they may fire up to 1 ms early. With a delay above 2^31 ms they fire
 * immediately. The `Clock` interface guarantees that a timer never fires early, so an early timer is re-armed for the remaining time.
 *
 * The monotonic time includes a suspend from the next reading of the wall clock on. Timers do not count it.
 */

import type { CancelTimer, Clock } from '../ports/clock.ts';
import { DelayQueue, nodeTimeSource, type TimeSource } from './delay-queue.ts';
import { SuspendedTime, suspendMsMin } from './suspended-time.ts';

/** The longest delay that `setTimeout` supports. */
const nodeDelayMsMax = 2 ** 31 - 1;
/**
 * Delays up to this length are rounded up to whole milliseconds and use one `DelayQueue` per delay. The limit bounds the number of queues,
 * which are never freed.
 */
const queuedDelayMsMax = 4_096;

export class SystemClock implements Clock {
  readonly #queues = new Map<number, DelayQueue>();
  readonly #time: TimeSource;
  readonly #suspended: SuspendedTime;
  #lastWallMs: number;
  /** How far the wall clock was then ahead of Node's monotonic clock. */
  #wallLeadMs: number;

  constructor(time = nodeTimeSource, suspended = new SuspendedTime()) {
    this.#suspended = suspended;
    this.#time = time;
    this.#lastWallMs = Date.now();
    this.#wallLeadMs = this.#lastWallMs - time.now();
  }

  wallNow(): number {
    const wallMs = Date.now();
    if (wallMs === this.#lastWallMs) return wallMs;
    const leadMs = wallMs - this.#time.now();
    if (leadMs - this.#wallLeadMs > suspendMsMin) this.#suspended.onWallJump(leadMs - this.#wallLeadMs);
    this.#wallLeadMs = leadMs;
    this.#lastWallMs = wallMs;
    return wallMs;
  }

  monotonicNow(): number {
    const { totalMs } = this.#suspended;
    // The sum would allocate a number, dozens of times for each request.
    return totalMs === 0 ? this.#time.now() : this.#time.now() + totalMs;
  }

  startTimer(delayMs: number, callback: () => void): CancelTimer {
    const usesQueue = delayMs > 0 && delayMs <= queuedDelayMsMax;
    return usesQueue
      ? this.#getQueue(Math.ceil(delayMs)).start(callback)
      : this.#startTimeout(delayMs, callback);
  }

  #startTimeout(delayMs: number, callback: () => void): CancelTimer {
    const time = this.#time;
    const dueMs = time.now() + delayMs;
    let timer = time.startTimeout(onTimer, clampDelay(delayMs));
    function onTimer(): void {
      const remainingMs = dueMs - time.now();
      if (remainingMs > 0) timer = time.startTimeout(onTimer, clampDelay(remainingMs));
      else callback();
    }
    return () => void timer.close();
  }

  setImmediate(callback: () => void): void {
    setImmediate(callback);
  }

  #getQueue(delayMs: number): DelayQueue {
    let queue = this.#queues.get(delayMs);
    if (queue === undefined) {
      queue = new DelayQueue(delayMs, this.#time);
      this.#queues.set(delayMs, queue);
    }
    return queue;
  }
}

/** Node prints a warning for a delay that is negative or too long. */
function clampDelay(delayMs: number): number {
  return Math.min(Math.max(0, Math.ceil(delayMs)), nodeDelayMsMax);
}
