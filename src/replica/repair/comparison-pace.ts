/**
 * Schedules anti-entropy comparisons with one peer, from heartbeats and earlier results.
 *
 * Under steady writes two replicas are never equal, because some writes are always in flight. A comparison then walks all their partitions
 * and finds nothing to fetch, so the interval grows each time. But a difference that stays the same over two heartbeats is not a write in
 * flight, and is compared after the normal interval. Replicas that were equal at a heartbeat need no comparison for one interval: any
 * difference is younger than that.
 */

import { replicaLimits } from '../replica-limits.ts';
import { emptySum, equalSums, type VersionSum } from '../../core/tree/version-sum.ts';

/** The result of a comparison. */
export type ComparisonOutcome =
  | 'fetched'
  /** In sync: any difference is too recent to be a missing version. */
  | 'level'
  /** The peer lacks versions, which it fetches itself, or the comparison failed. */
  | 'fruitless';

const pausesMax = { level: replicaLimits.comparisonPausesMax, fruitless: replicaLimits.healingBackoffMax };

export class ComparisonPace {
  readonly #pauseMs: number;
  #dueAtMs = 0;
  /** The number of normal intervals until the next comparison. */
  #pauses = 1;
  #comparedAtMs = 0;
  #latest: ComparisonOutcome = 'fetched';
  /** The difference that the latest heartbeat showed. */
  #difference = emptySum;

  /** `pauseMs` is the normal interval, `timing.antiEntropyMs`. */
  constructor(pauseMs: number) {
    this.#pauseMs = pauseMs;
  }

  get dueAtMs(): number {
    return this.#dueAtMs;
  }

  /** Schedules the next comparison after `pauses` intervals, because the peer has come up or its Merkle hashes match this node's. */
  restart(nowMs: number, pauses: number): void {
    this.#pauses = 1;
    this.#dueAtMs = nowMs + pauses * this.#pauseMs;
  }

  /** Delays the next comparison until one interval from now, if it is due earlier. */
  defer(nowMs: number): void {
    this.#dueAtMs = Math.max(this.#dueAtMs, nowMs + this.#pauseMs);
  }

  /** Records the difference of the two nodes' Merkle hashes from a heartbeat. */
  onDifference(difference: VersionSum): void {
    const isStanding = equalSums(this.#difference, difference);
    this.#difference = difference;
    if (!isStanding || this.#latest !== 'level') return;
    this.#pauses = 1;
    this.#dueAtMs = Math.min(this.#dueAtMs, this.#comparedAtMs + this.#pauseMs);
  }

  onCompared(outcome: ComparisonOutcome, nowMs: number): void {
    this.#latest = outcome;
    this.#comparedAtMs = nowMs;
    this.#pauses = outcome === 'fetched' ? 1 : Math.min(2 * this.#pauses, pausesMax[outcome]);
    this.#dueAtMs = nowMs + this.#pauses * this.#pauseMs;
  }
}

/**
 * Detects from heartbeats that a peer is catching up: the number of versions by which this node is ahead (its lead) keeps shrinking.
 *
 * Such a peer repairs itself. This node has almost nothing to fetch from it, but each comparison would descend the whole Merkle tree. The
 * wait is bounded, because every heartbeat must show a new lowest lead: a peer that stalls or falls back is compared at the normal
 * interval, and a peer that keeps catching up is compared after `replicaLimits.catchUpMsMax` at the latest.
 */
export class CatchUp {
  /** The smallest lead since the latest comparison. */
  #leastLead = Number.POSITIVE_INFINITY;
  #comparedAtMs: number;

  constructor(nowMs: number) {
    this.#comparedAtMs = nowMs;
  }

  /** Records this node's lead from a heartbeat. Returns true if the comparison can wait for the next heartbeat. */
  onLead(versions: number, nowMs: number): boolean {
    const gained = this.#leastLead - versions;
    if (gained > 0) this.#leastLead = versions;
    const isCatchingUp = gained >= replicaLimits.catchUpVersionsMin && Number.isFinite(gained);
    return isCatchingUp && versions > 0 && nowMs - this.#comparedAtMs < replicaLimits.catchUpMsMax;
  }

  /** Resets the measured lead after a comparison. */
  onCompared(nowMs: number): void {
    this.#leastLead = Number.POSITIVE_INFINITY;
    this.#comparedAtMs = nowMs;
  }
}
