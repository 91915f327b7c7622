/**
 * Throttles background work to a fraction of event loop time. A limit in bytes per second is not enough: when log entries are small, the
 * CPU time of the work delays clients more than its disk I/O does.
 *
 * The work runs in time slices with pauses between them. Each slice is short enough not to delay clients noticeably.
 */

import { sleep, type Clock } from '../../ports/clock.ts';
import { storageLimits } from '../storage-limits.ts';
import { StoreError } from '../../core/errors.ts';

/** The minimum length of a pause. Timers are coarse, so many short pauses would take much longer than requested. */
const pauseMsMin = 10;
/**
 * Upper limit on the measured duration of a slice. Slices take a millisecond or two, so a longer duration means that the process stalled.
 * Counting the stall would make the next pause too long.
 */
const sliceMsMax = 50;

export class CpuThrottle {
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  readonly #cpuFraction: number;
  #pauseDebtMs = 0;

  /** `signal` is aborted when the store closes. `cpuFraction` is between 0 and 1, and defaults to `storageLimits.maintenanceCpuFraction`. */
  constructor(options: {
    readonly clock: Clock;
    readonly signal: AbortSignal;
    readonly cpuFraction?: number;
  }) {
    this.#cpuFraction = options.cpuFraction ?? storageLimits.maintenanceCpuFraction;
    this.#clock = options.clock;
    this.#signal = options.signal;
  }

  /** Runs a slice of work, then pauses if enough pause time has accumulated. Throws `STORE_CLOSED` if the store is closing. */
  async runSlice(work: () => void): Promise<void> {
    throwIfStopped(this.#signal);
    await this.runSliceUnabortable(work);
    throwIfStopped(this.#signal);
  }

  /** Like `runSlice`, but for work that must run to completion. If the store is closing, the work continues without pauses. */
  async runSliceUnabortable(work: () => void): Promise<void> {
    const startMs = this.#clock.monotonicNow();
    work();
    const workMs = Math.min(sliceMsMax, this.#clock.monotonicNow() - startMs);
    this.#pauseDebtMs += (workMs * (1 - this.#cpuFraction)) / this.#cpuFraction;
    if (this.#pauseDebtMs < pauseMsMin) return;
    const pauseMs = this.#pauseDebtMs;
    this.#pauseDebtMs = 0;
    await sleep(this.#clock, pauseMs, this.#signal);
  }
}

export function throwIfStopped(signal: AbortSignal): void {
  if (signal.aborted) throw new StoreError('STORE_CLOSED', 'the store is being closed');
}
