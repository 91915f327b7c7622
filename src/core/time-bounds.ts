/**
 * The time bounds by which atomic updates set and check expiries, so that a lease has one holder despite clock skew.
 *
 * A TTL counts from a time that a majority of the nodes' clocks has not yet passed. A value has expired once a majority of the clocks
 * has passed its expiry. The two majorities have a clock in common, and on that clock the whole TTL has elapsed. This is the interval
 * of Spanner's TrueTime (Corbett et al. 2012), with the median of the cluster's clocks in place of true time.
 *
 * Plain reads and writes use the clock of their node. `replica/peers/majority-clock.ts` collects the readings.
 */

import { StoreError } from './errors.ts';

/** Wall milliseconds, with `earliestMs <= nowMs <= latestMs`. */
export interface TimeBounds {
  /** The time of this node. */
  readonly nowMs: number;
  /** A majority of the clocks has passed this time; 0 if too few are known. */
  readonly earliestMs: number;
  /** A majority of the clocks has not passed this time; `Infinity` if too few are known. */
  readonly latestMs: number;
  /** The maximum skew between healthy clocks. */
  readonly skewMsMax: number;
}

/** Bounds on the current time of one clock. For another node's clock, they are one network round trip apart. */
export interface ClockReading {
  readonly leastMs: number;
  readonly mostMs: number;
}

/** Computes the bounds from `readings`, in a cluster with `clocks` clocks. The bounds are infinite without a majority of readings. */
export function majorityBounds(readings: readonly ClockReading[], clocks: number): ClockReading {
  const majority = Math.floor(clocks / 2) + 1;
  if (readings.length < majority) return { leastMs: -Infinity, mostMs: Infinity };
  const least = readings.map(({ leastMs }) => leastMs).sort((left, right) => right - left);
  const most = readings.map(({ mostMs }) => mostMs).sort((left, right) => left - right);
  return { leastMs: least[majority - 1] ?? -Infinity, mostMs: most[majority - 1] ?? Infinity };
}

/** The bounds for work that uses a single clock. */
export function exactTime(nowMs: number): TimeBounds {
  return { nowMs, earliestMs: nowMs, latestMs: nowMs, skewMsMax: 0 };
}

/** The time from which a TTL counts. Throws `NOT_READY` if too few clocks are known. */
export function ttlStartMs({ latestMs }: TimeBounds): number {
  if (latestMs < Infinity) return latestMs;
  throw new StoreError(
    'NOT_READY',
    'an atomic update with a TTL needs the clocks of a majority of the nodes, and this node has heard too few since it started',
  );
}

/** A lower bound on the remaining TTL, so never more than was set. */
export function remainingTtlMs(expiresAtMs: number, { nowMs, latestMs }: TimeBounds): number {
  return Math.max(0, expiresAtMs - (latestMs < Infinity ? latestMs : nowMs));
}

/**
 * Whether a majority of the clocks has passed `atMs`. Throws `NOT_READY` if no majority confirms it, although the local clock is past
 * `atMs` by more than the maximum skew: an update would otherwise build on a value that reads already treat as expired.
 */
export function hasPassed(atMs: number, { nowMs, earliestMs, skewMsMax }: TimeBounds): boolean {
  if (atMs <= earliestMs) return true;
  if (atMs > nowMs - skewMsMax) return false;
  throw new StoreError(
    'NOT_READY',
    'the value has expired by the clock of this node, but no majority of the clocks confirms that. ' +
      'Start the nodes that are down, and check the clocks (NTP)',
  );
}
