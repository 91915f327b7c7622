/**
 * Many timers with the same delay, served by a single Node timer.
 *
 * Timers of equal delay expire in the order in which they were started, so they are kept in a ring buffer. Nearly all are cancelled long
 * before they are due, and starting and cancelling a timer here costs a quarter as much as with `setTimeout`. A slot is cleared when its
 * timer fires or is cancelled, so the garbage collector can free the callback.
 */

// The global `performance` is a getter, which would run at each reading of the clock.
import { performance } from 'node:perf_hooks';

/** The monotonic time and the timers of the runtime. Tests supply their own, to control when timers fire. */
export interface TimeSource {
  now(): number;
  /** Like `setTimeout`: the callback may run up to a millisecond early. */
  startTimeout(callback: () => void, delayMs: number): Timeout;
}

export type Timeout = Record<'ref' | 'unref' | 'close', () => unknown>;

export const nodeTimeSource: TimeSource = {
  now: () => performance.now(),
  startTimeout: (callback, delayMs) => setTimeout(callback, delayMs),
};

interface Entry {
  readonly dueMs: number;
  /** Cleared when the timer fires or is cancelled. */
  callback: (() => void) | undefined;
}

const slotsMin = 16;

export class DelayQueue {
  readonly #delayMs: number;
  readonly #time: TimeSource;
  #slots: (Entry | undefined)[] = new Array<Entry | undefined>(slotsMin).fill(undefined);
  /** Positions of the oldest timer and of the next free slot. Both increase monotonically, and are masked to index `#slots`. */
  #head = 0;
  #tail = 0;
  #liveCount = 0;
  /** The Node timer. It stays set while its callbacks run, so that a callback's `start` does not arm it for the full delay. */
  #timer: Timeout | undefined;

  /** `delayMs` must be an integer within the range that `setTimeout` accepts. */
  constructor(delayMs: number, time = nodeTimeSource) {
    this.#time = time;
    this.#delayMs = delayMs;
  }

  /** Calls `callback` once after the delay, in a later tick. The returned function cancels the timer. */
  start(callback: () => void): () => void {
    const entry: Entry = { dueMs: this.#time.now() + this.#delayMs, callback };
    if (this.#tail - this.#head === this.#slots.length) this.#grow();
    this.#slots[this.#tail++ & (this.#slots.length - 1)] = entry;
    this.#liveCount++;
    if (this.#timer === undefined) this.#timer = this.#time.startTimeout(this.#onTimer, this.#delayMs);
    else if (this.#liveCount === 1) this.#timer.ref();
    return () => this.#cancel(entry);
  }

  #cancel(entry: Entry): void {
    if (entry.callback === undefined) return;
    this.#deactivate(entry);
    this.#peekLive();
  }

  #deactivate(entry: Entry): void {
    entry.callback = undefined;
    this.#liveCount--;
    // Keep the Node timer for the next `start`, but unref it so that the process can exit.
    if (this.#liveCount === 0) this.#timer?.unref();
  }

  /** Moves the head past fired and cancelled timers. Returns the oldest live timer, or undefined if there is none. */
  #peekLive(): Entry | undefined {
    const mask = this.#slots.length - 1;
    for (; this.#head < this.#tail; this.#head++) {
      const entry = this.#slots[this.#head & mask];
      if (entry?.callback !== undefined) return entry;
      this.#slots[this.#head & mask] = undefined;
    }
    return undefined;
  }

  readonly #onTimer = (): void => {
    const nowMs = this.#time.now();
    try {
      for (let entry = this.#peekLive(); entry !== undefined; entry = this.#peekLive()) {
        if (entry.dueMs > nowMs) break;
        const { callback } = entry;
        this.#deactivate(entry);
        callback?.();
      }
    } finally {
      // Re-arm the Node timer even if a callback throws, so that the remaining timers still fire.
      const next = this.#peekLive();
      this.#timer =
        next && this.#time.startTimeout(this.#onTimer, Math.max(1, Math.ceil(next.dueMs - this.#time.now())));
    }
  };

  #grow(): void {
    const oldSlots = this.#slots;
    this.#slots = new Array<Entry | undefined>(oldSlots.length * 2).fill(undefined);
    const mask = this.#slots.length - 1;
    for (let position = this.#head; position < this.#tail; position++)
      this.#slots[position & mask] = oldSlots[position & (oldSlots.length - 1)];
  }
}
