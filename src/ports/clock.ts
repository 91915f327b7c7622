/**
 * Time, as a port: core, storage and replica code reads the clock and waits only through it.
 * The simulator gives each node its own clock, which drifts and jumps.
 */

/** Cancels a timer; calling it again, or after the timer fired, does nothing. */
export type CancelTimer = () => void;

export interface Clock {
  /** Wall clock in milliseconds since the Unix epoch, an integer. May jump either way. */
  wallNow(): number;
  /** Milliseconds of a clock that never jumps, with a fraction. Only differences between readings have a meaning. */
  monotonicNow(): number;
  /** Calls `callback` once, after at least `delayMs`. */
  startTimer(delayMs: number, callback: () => void): CancelTimer;
  /** Calls `callback` in a later tick of the event loop, after everything that this tick has queued. */
  nextTurn(callback: () => void): void;
}

/** Resolves after at least `delayMs`, or at once when `signal` aborts. Never rejects. */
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

/** Lets other events run. Long work calls it every few milliseconds. */
export function nextTurn(clock: Pick<Clock, 'nextTurn'>): Promise<void> {
  return new Promise((resolve) => clock.nextTurn(resolve));
}
