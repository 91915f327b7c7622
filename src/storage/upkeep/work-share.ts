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
const restMsMin = 10;
/**
 * Upper limit on the measured duration of a slice. Slices take a millisecond or two, so a longer duration means that the process stalled.
 * Counting the stall would make the next pause too long.
 */
const sliceMsMax = 50;

export class WorkShare {
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  readonly #share: number;
  #owedMs = 0;

  /** `signal` is aborted when the store closes. `share` is between 0 and 1, and defaults to `storageLimits.maintenanceShare`. */
  constructor(options: { readonly clock: Clock; readonly signal: AbortSignal; readonly share?: number }) {
    this.#share = options.share ?? storageLimits.maintenanceShare;
    this.#clock = options.clock;
    this.#signal = options.signal;
  }

  /** Runs a slice of work, then pauses if enough pause time has accumulated. Throws `STORE_CLOSED` if the store is closing. */
  async slice(work: () => void): Promise<void> {
    checkStopped(this.#signal);
    await this.sliceToTheEnd(work);
    checkStopped(this.#signal);
  }

  /** Like `slice`, but for work that must run to completion. If the store is closing, the work continues without pauses. */
  async sliceToTheEnd(work: () => void): Promise<void> {
    const startMs = this.#clock.monotonicNow();
    work();
    const workMs = Math.min(sliceMsMax, this.#clock.monotonicNow() - startMs);
    this.#owedMs += (workMs * (1 - this.#share)) / this.#share;
    if (this.#owedMs < restMsMin) return;
    const restMs = this.#owedMs;
    this.#owedMs = 0;
    await sleep(this.#clock, restMs, this.#signal);
  }
}

/** Throws `STORE_CLOSED` once the signal is aborted. */
export function checkStopped(signal: AbortSignal): void {
  if (signal.aborted) throw new StoreError('STORE_CLOSED', 'the store is being closed');
}
