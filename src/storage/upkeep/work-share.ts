/**
 * Throttles background work to a share of the event loop's time, in addition to its limit in bytes a second. With small entries,
 * the CPU time of this work delays clients more than its disk I/O does.
 *
 * The work runs in time slices that are short enough for clients to wait for, with pauses between them.
 */

import { sleep, type Clock } from '../../ports/clock.ts';
import { storageLimits } from '../storage-limits.ts';
import { StoreError } from '../../core/errors.ts';

/** Timers are coarse: many short pauses would take much longer than asked. */
const restMsMin = 10;
/** Slices take a millisecond or two. If a slice seems to take longer, the process stalled, and the following pause would be too long. */
const sliceMsMax = 50;

export class WorkShare {
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  readonly #share: number;
  #owedMs = 0;

  /**
   * `signal` aborts when the store closes. `share` is between 0 and 1, by default `storageLimits.maintenanceShare`.
   */
  constructor(options: { readonly clock: Clock; readonly signal: AbortSignal; readonly share?: number }) {
    this.#share = options.share ?? storageLimits.maintenanceShare;
    this.#clock = options.clock;
    this.#signal = options.signal;
  }

  /** Runs a slice of work, and pauses once enough pause time is due. Throws `STORE_CLOSED` when the store closes. */
  async slice(work: () => void): Promise<void> {
    checkStopped(this.#signal);
    await this.sliceToTheEnd(work);
    checkStopped(this.#signal);
  }

  /** Like `slice`, for work that must not stay half done: when the store closes it continues without pauses. */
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
