/**
 * Schedules anti-entropy comparisons with one peer, based on heartbeats and earlier results.
 *
 * Under steady writes two replicas are never equal, because some writes are always in flight. A comparison then walks all their partitions
 * and finds nothing to fetch, so the interval doubles each time. But if two consecutive heartbeats show the same difference, writes in
 * flight are not the cause, and the interval returns to normal. If a heartbeat shows that the replicas are equal, the next comparison is
 * postponed by one interval, because any difference must have arisen since that heartbeat.
 */

import { replicaLimits } from '../base/replica-limits.ts';
import { emptyRangeHash, equalHashes, type RangeHash } from '../../core/merkle/range-hash.ts';

/** The result of a comparison. */
export type ComparisonOutcome =
  | 'fetched'
  /** The replicas are in sync, apart from recent writes that may still be in flight. */
  | 'in-sync'
  /** Either the comparison failed, or only the peer lacks versions. The peer fetches those versions in its own session. */
  | 'no-progress';

const backoffFactorMax = {
  'in-sync': replicaLimits.comparisonBackoffMax,
  'no-progress': replicaLimits.antiEntropyBackoffMax,
};

export class ComparisonSchedule {
  readonly #intervalMs: number;
  #dueAtMs = 0;
  /** The current delay between comparisons, as a multiple of the normal interval. */
  #backoffFactor = 1;
  #comparedAtMs = 0;
  #lastOutcome: ComparisonOutcome = 'fetched';
  /** The difference between the two nodes' Merkle hashes at the latest heartbeat. */
  #difference = emptyRangeHash;

  /** `intervalMs` is the normal interval, `timing.antiEntropyMs`. */
  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  get dueAtMs(): number {
    return this.#dueAtMs;
  }

  /**
   * Resets the backoff, and schedules the next comparison after `intervalCount` intervals. Called when the peer comes up, or when its Merkle hash
   * matches this node's.
   */
  restart(nowMs: number, intervalCount: number): void {
    this.#backoffFactor = 1;
    this.#dueAtMs = nowMs + intervalCount * this.#intervalMs;
  }

  /** Delays the next comparison until one interval from now, if it is due earlier. */
  defer(nowMs: number): void {
    this.#dueAtMs = Math.max(this.#dueAtMs, nowMs + this.#intervalMs);
  }

  /** Records the difference between the two nodes' Merkle hashes, as seen in a heartbeat. */
  onDifference(difference: RangeHash): void {
    const isPersistent = equalHashes(this.#difference, difference);
    this.#difference = difference;
    if (!isPersistent || this.#lastOutcome !== 'in-sync') return;
    this.#backoffFactor = 1;
    this.#dueAtMs = Math.min(this.#dueAtMs, this.#comparedAtMs + this.#intervalMs);
  }

  onCompared(outcome: ComparisonOutcome, nowMs: number): void {
    this.#lastOutcome = outcome;
    this.#comparedAtMs = nowMs;
    this.#backoffFactor =
      outcome === 'fetched' ? 1 : Math.min(2 * this.#backoffFactor, backoffFactorMax[outcome]);
    this.#dueAtMs = nowMs + this.#backoffFactor * this.#intervalMs;
  }
}

/**
 * Detects from heartbeats that a peer is catching up, so that the comparison with it can be postponed. A peer is catching up if this node's
 * lead (how many more versions it has than the peer) keeps shrinking.
 *
 * Such a peer is already repairing itself. This node has almost nothing to fetch from it, but each comparison would descend the whole
 * Merkle tree. The comparison is postponed only while each heartbeat shows a smaller lead than all earlier ones, and for at most
 * `replicaLimits.catchUpMsMax`. A peer that stalls or falls further behind is compared at the normal interval.
 */
export class CatchUpDetector {
  /** The smallest lead since the latest comparison. */
  #minLead = Number.POSITIVE_INFINITY;
  #comparedAtMs: number;

  constructor(nowMs: number) {
    this.#comparedAtMs = nowMs;
  }

  /** Records this node's lead from a heartbeat. Returns true if the comparison can wait for the next heartbeat. */
  recordLead(lead: number, nowMs: number): boolean {
    const leadDecrease = this.#minLead - lead;
    if (leadDecrease > 0) this.#minLead = lead;
    const isCatchingUp = leadDecrease >= replicaLimits.catchUpVersionsMin && Number.isFinite(leadDecrease);
    return isCatchingUp && lead > 0 && nowMs - this.#comparedAtMs < replicaLimits.catchUpMsMax;
  }

  /** Resets the measured lead after a comparison. */
  onCompared(nowMs: number): void {
    this.#minLead = Number.POSITIVE_INFINITY;
    this.#comparedAtMs = nowMs;
  }
}
