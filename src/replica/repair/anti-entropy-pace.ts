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

import { replicaLimits } from '../replica-limits.ts';
import { sleep, type Clock } from '../../ports/clock.ts';

export interface HealingWork {
  readonly workMs: number;
  readonly bytes: number;
  /** True if this node may be missing acknowledged writes in the partition until the work is done. */
  readonly urgent: boolean;
  /** True if the work only compared Merkle hashes or version lists, and fetched nothing. */
  readonly isComparison: boolean;
}

/** How long to pause after a piece of work. `turnMs` is the average length of an event-loop tick. */
export function healingPauseMs(work: HealingWork, turnMs: number): number {
  const byteRateMs = (work.bytes * 1_000) / replicaLimits.antiEntropyBytesPerSecond - work.workMs;
  const isBusy = turnMs >= replicaLimits.antiEntropyBusyTickMs;
  const share = work.urgent
    ? replicaLimits.antiEntropyUrgentTimeFraction
    : replicaLimits.antiEntropyTimeFraction;
  const shareMs = isBusy ? (work.workMs * (1 - share)) / share : 0;
  const restMs = work.isComparison && !work.urgent ? replicaLimits.antiEntropyComparisonPauseMs : 0;
  return Math.max(restMs, byteRateMs, shareMs);
}

export class AntiEntropyPace {
  readonly #clock: Clock;
  /** The number of ticks measured since the last pause, and their total length. */
  #turns = 0;
  #turnsMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves when the next piece of work may begin, or when `signal` aborts. */
  async rest(work: HealingWork, signal: AbortSignal): Promise<void> {
    await this.turn();
    // Use the average, because a single long tick may be just a garbage collection.
    const pauseMs = healingPauseMs(work, this.#turnsMs / this.#turns);
    this.#turns = this.#turnsMs = 0;
    if (pauseMs >= 1) await sleep(this.#clock, pauseMs, signal);
  }

  /** Yields to the event loop, and measures how long the tick takes. */
  async turn(): Promise<void> {
    const startMs = this.#clock.monotonicNow();
    await new Promise<void>((resolve) => this.#clock.nextTurn(resolve));
    this.#turns += 1;
    this.#turnsMs += this.#clock.monotonicNow() - startMs;
  }
}
