/**
 * The clock interface. Core, storage and replica code uses it for all time readings and timers, so that the simulator can give each node
 * its own clock, which drifts and jumps.
 */

/** Cancels a timer; calling it again, or after the timer fired, does nothing. */
export type CancelTimer = () => void;

export interface Clock {
  /** Wall-clock time in whole milliseconds since the Unix epoch. May jump forwards or backwards. */
  wallNow(): number;
  /** Monotonic time in fractional milliseconds. Only differences between readings are meaningful. */
  monotonicNow(): number;
  /** Calls `callback` once, after at least `delayMs`. */
  startTimer(delayMs: number, callback: () => void): CancelTimer;
  /** Calls `callback` in a later tick of the event loop, after all callbacks queued in the current tick. */
  setImmediate(callback: () => void): void;
}

/** Resolves after at least `delayMs`, or as soon as `signal` aborts. Never rejects. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) return resolve();
    const cancel = clock.startTimer(delayMs, () => {
      signal?.removeEventListener('abort', onAbort);
      resolve();
    });
    function onAbort(): void {
      cancel();
      resolve();
    }
    signal?.addEventListener('abort', onAbort, { once: true });
  });
}

/** Yields to the event loop. Long-running tasks call this every few milliseconds. */
export function yieldToEventLoop(clock: Pick<Clock, 'setImmediate'>): Promise<void> {
  return new Promise((resolve) => clock.setImmediate(resolve));
}
