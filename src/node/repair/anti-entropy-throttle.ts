/**
 * Throttles anti-entropy in favour of client requests.
 *
 * The load is measured by the length of event-loop ticks. On a busy loop, anti-entropy pauses in proportion to the work that it has done,
 * so that it uses only a fixed share of the time. On an idle loop, only the byte rate limit applies. The share is larger for urgent work,
 * when the node is recovering acknowledged writes that it may have lost.
 *
 * There is always a pause between comparisons that are not urgent. On a lightly loaded cluster the ticks stay short, so comparisons would
 * otherwise run back to back. Client requests would then queue behind them, on this node and on the peer.
 */

import { replicaLimits } from '../base/replica-limits.ts';
import { sleep, type Clock } from '../../ports/clock.ts';

export interface AntiEntropyWork {
  readonly workMs: number;
  readonly bytes: number;
  /** True if this node may be missing acknowledged writes in the partition until the work is done. */
  readonly isUrgent: boolean;
  /** True if the work only compared Merkle hashes or version lists, and fetched nothing. */
  readonly isComparison: boolean;
}

/** How long to pause after a piece of work. `tickMs` is the average length of an event-loop tick. */
export function computePauseMs(work: AntiEntropyWork, tickMs: number): number {
  const byteRateMs = (work.bytes * 1_000) / replicaLimits.antiEntropyBytesPerSecond - work.workMs;
  const isBusy = tickMs >= replicaLimits.antiEntropyBusyTickMs;
  const timeFraction = work.isUrgent
    ? replicaLimits.antiEntropyUrgentTimeFraction
    : replicaLimits.antiEntropyTimeFraction;
  const throttleMs = isBusy ? (work.workMs * (1 - timeFraction)) / timeFraction : 0;
  const minPauseMs = work.isComparison && !work.isUrgent ? replicaLimits.antiEntropyComparisonPauseMs : 0;
  return Math.max(minPauseMs, byteRateMs, throttleMs);
}

export class AntiEntropyThrottle {
  readonly #clock: Clock;
  /** The number of ticks measured since the last pause, and their total length. */
  #tickCount = 0;
  #totalTickMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when the next piece of work may begin, or when `signal` aborts. */
  async pauseAfter(work: AntiEntropyWork, signal: AbortSignal): Promise<void> {
    await this.yieldTick();
    // Use the average, because a single long tick may be just a garbage collection.
    const pauseMs = computePauseMs(work, this.#totalTickMs / this.#tickCount);
    this.#tickCount = this.#totalTickMs = 0;
    if (pauseMs >= 1) await sleep(this.#clock, pauseMs, signal);
  }

  /** Yields to the event loop, and measures how long the tick takes. */
  async yieldTick(): Promise<void> {
    const startMs = this.#clock.monotonicNow();
    await new Promise<void>((resolve) => this.#clock.setImmediate(resolve));
    this.#tickCount += 1;
    this.#totalTickMs += this.#clock.monotonicNow() - startMs;
  }
}
