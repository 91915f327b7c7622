/**
 * Computes lower and upper bounds on the time shown by a majority of the nodes' clocks (`core/clock/time-bounds.ts`), from the clock readings in
 * heartbeats. It does no I/O.
 *
 * Only the clocks of members that own partitions count. A joining node therefore has no effect, and every node derives the same set from
 * the cluster record. After a rebalance, the previous owners still count for a while, since majorities of the old and new sets need not
 * overlap.
 *
 * An old reading plus its age is still an upper bound on the peer's clock, unless that clock jumps forward. So the upper bound `latestMs`
 * can use old readings. An old reading is no longer a lower bound if the clock is set back, so the lower bound `earliestMs` uses only fresh
 * readings. When clocks are set back, `latestMs` decreases only once all readings from before the change are stale.
 *
 * A node that no longer reaches a majority keeps using its old readings, widened by the maximum drift. It also caps its lower bound at the
 * earliest time shown by any clock that it can still read.
 */

import type { NodeId, Timing } from '../../../core/config.ts';
import { majorityBounds, type ClockReading, type TimeBounds } from '../../../core/clock/time-bounds.ts';
import { driftMax, type ClockDifference } from './member-clocks.ts';

/** How long the previous owners still count after a rebalance. Leases with a TTL up to this value are safe across any rebalance. */
export const formerOwnersMs = 60_000;

/** A snapshot of this node's clocks. */
export interface OwnClocks {
  readonly machineMs: number;
  /** The cluster time (member-clocks.ts), which this node uses for reads. */
  readonly agreedMs: number;
  readonly monotonicMs: number;
}

/** The members that own partitions. */
export interface Owners {
  /** The owners other than this node, sorted by id. */
  readonly peers: readonly NodeId[];
  readonly hasSelf: boolean;
}

type ClockTiming = Pick<Timing, 'clockSkewMsMax' | 'peerDownAfterMs' | 'heartbeatMs'>;

export class MajorityClock {
  /** The number of heartbeats between successive readings of the same peer's clock. */
  beatsPerReading = 1;
  readonly #timing: ClockTiming;
  readonly #differences = new Map<NodeId, ClockDifference>();
  #owners: Owners = { peers: [], hasSelf: true };
  #former: { readonly owners: Owners; readonly untilMs: number }[] = [];
  /**
   * A sliding-window maximum of recent upper bounds, stored as offsets from the monotonic time. The first entry is the oldest and highest.
   */
  readonly #recent: { readonly offsetMs: number; readonly untilMs: number }[] = [];
  /** The bounds for the current millisecond. */
  #cached: { readonly own: OwnClocks; readonly bounds: TimeBounds } | undefined;

  constructor(timing: ClockTiming) {
    this.#timing = timing;
  }

  /** Applies the partition owners of a new cluster record. Must also be called once before the first reading. */
  setOwners(owners: Owners, monotonicMs: number): void {
    if (owners.hasSelf === this.#owners.hasSelf && owners.peers.join() === this.#owners.peers.join()) return;
    this.#former = this.#former.filter(({ untilMs }) => untilMs > monotonicMs);
    if (this.#differences.size > 0)
      this.#former.push({ owners: this.#owners, untilMs: monotonicMs + formerOwnersMs });
    this.#owners = owners;
    this.#cached = undefined;
  }

  /** True if this node owns partitions, or has a clock reading from a node that does. */
  get hasHeardOwner(): boolean {
    return this.#owners.hasSelf || this.#owners.peers.some((peer) => this.#differences.has(peer));
  }

  /** Records the latest reading of a peer's clock. */
  told(peer: NodeId, difference: ClockDifference): void {
    // Discard the earlier upper bounds. They were computed without this peer's clock, so they may be far too high.
    if (!this.#differences.has(peer)) this.#recent.length = 0;
    this.#differences.set(peer, difference);
    this.#cached = undefined;
  }

  /** The current bounds. Must also be called at each heartbeat, to detect clocks that are set back. */
  bounds(own: OwnClocks): TimeBounds {
    const cached = this.#cached;
    if (cached?.own.machineMs === own.machineMs && own.monotonicMs - cached.own.monotonicMs < 1)
      return cached.bounds;
    const nowMs = own.agreedMs;
    const { leastMs, mostMs } = this.#boundsOf(this.#owners, own);
    let earliestMs = Math.min(nowMs, leastMs);
    for (const { owners, untilMs } of this.#former) {
      const formerMs = untilMs > own.monotonicMs ? this.#boundsOf(owners, own).leastMs : -Infinity;
      if (formerMs > -Infinity) earliestMs = Math.min(earliestMs, formerMs);
    }
    const isOnlyClock = this.#owners.peers.length === 0 && this.#differences.size === 0;
    const latestMs = isOnlyClock || mostMs === Infinity ? mostMs : this.#greatestRecent(mostMs, own);
    const bounds = {
      nowMs,
      earliestMs: Math.max(0, Math.floor(earliestMs)),
      latestMs: Math.max(nowMs, Math.floor(latestMs)),
      skewMsMax: this.#timing.clockSkewMsMax,
    };
    this.#cached = { own, bounds };
    return bounds;
  }

  #boundsOf({ peers, hasSelf }: Owners, { machineMs, monotonicMs }: OwnClocks): ClockReading {
    const all: ClockReading[] = hasSelf ? [{ leastMs: machineMs, mostMs: machineMs }] : [];
    const fresh = [...all];
    for (const peer of peers) {
      const difference = this.#differences.get(peer);
      if (difference === undefined) continue;
      const driftMs = driftMax * (monotonicMs - difference.atMs);
      const reading = {
        leastMs: monotonicMs + difference.leastMs - driftMs,
        mostMs: monotonicMs + difference.mostMs + driftMs,
      };
      all.push(reading);
      if (monotonicMs - difference.askedAtMs <= this.#freshMs) fresh.push(reading);
    }
    const clocks = peers.length + Number(hasSelf);
    const byAll = majorityBounds(all, clocks);
    if (fresh.length === all.length) return byAll;
    const byFresh = majorityBounds(fresh, clocks).leastMs;
    const leastMs =
      byFresh > -Infinity ? byFresh : Math.min(byAll.leastMs, ...fresh.map((reading) => reading.leastMs));
    return { leastMs, mostMs: byAll.mostMs };
  }

  /** How long a reading stays fresh: the time until the next probe, plus the wait after which an unresponsive peer is considered down. */
  get #freshMs(): number {
    return this.#timing.peerDownAfterMs + (this.beatsPerReading - 1) * this.#timing.heartbeatMs;
  }

  /** Records `mostMs`, and returns the highest upper bound seen within the last `#freshMs` plus one heartbeat. */
  #greatestRecent(mostMs: number, { monotonicMs }: OwnClocks): number {
    const recent = this.#recent;
    const offsetMs = mostMs - monotonicMs;
    while ((recent[0]?.untilMs ?? Infinity) < monotonicMs) recent.shift();
    while ((recent.at(-1)?.offsetMs ?? Infinity) <= offsetMs) recent.pop();
    recent.push({ offsetMs, untilMs: monotonicMs + this.#freshMs + this.#timing.heartbeatMs });
    const greatestMs = recent[0]?.offsetMs ?? offsetMs;
    return greatestMs === offsetMs ? mostMs : monotonicMs + greatestMs;
  }
}
