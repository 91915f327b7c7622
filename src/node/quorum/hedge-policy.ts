/**
 * Decides when and how often a read is hedged by asking one more replica ("The Tail at Scale", Dean and Barroso 2013).
 *
 * A read is hedged once it has waited longer than the 98th percentile of reply latency. At most `hedgeFractionMax` of all reads may be hedged;
 * otherwise a cluster that is slow as a whole would slow itself down further. Asking another replica in place of a node that is suspected
 * to be down does not count as a hedge. New reads avoid such nodes, so this exemption applies only to reads that are already in flight.
 */

import { replicaLimits } from '../base/replica-limits.ts';

/** The maximum fraction of reads that may be hedged. */
const hedgeFractionMax = 0.05;

export class HedgePolicy {
  readonly #delayMsMax: number;
  readonly #tailLatencyMs: () => number;
  #budget: number = replicaLimits.hedgeBurst;

  constructor(options: {
    /** The maximum hedging delay (the `hedgeAfterMs` setting). */
    readonly delayMsMax: number;
    /** The time within which nearly all replies arrive. */
    readonly tailLatencyMs: () => number;
  }) {
    this.#delayMsMax = options.delayMsMax;
    this.#tailLatencyMs = options.tailLatencyMs;
  }

  /** Called for every read. Returns the delay after which the read checks for missing replies. */
  startRead(): number {
    this.#budget = Math.min(replicaLimits.hedgeBurst, this.#budget + hedgeFractionMax);
    return Math.min(this.#delayMsMax, Math.max(replicaLimits.hedgeAfterMsMin, this.#tailLatencyMs()));
  }

  /** The interval between a read's checks for missing replies. */
  get checkIntervalMs(): number {
    return Math.min(this.#delayMsMax, replicaLimits.suspectAfterMsMin);
  }

  /** Takes one hedge from the budget. Returns false if the budget is exhausted. */
  tryHedge(): boolean {
    if (this.#budget < 1) return false;
    this.#budget--;
    return true;
  }
}

/** Creates a node's hedging policy, whose delay tracks the usual latency of its peers. */
export function createHedgePolicy(
  timing: { readonly hedgeAfterMs: number },
  peerLatency: { readonly tailLatencyMs: number },
): HedgePolicy {
  return new HedgePolicy({ delayMsMax: timing.hedgeAfterMs, tailLatencyMs: () => peerLatency.tailLatencyMs });
}
