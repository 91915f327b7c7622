/**
 * The cluster time: the latest time that a majority of the members' clocks has reached. A single wrong clock is outvoted. The node with the
 * wrong clock uses the cluster time instead, for timestamps and checks. This class does no I/O.
 *
 * Each heartbeat reply carries the peer's wall clock. The peer took that reading at some point between the request and the reply. This
 * gives a lower and an upper bound on the offset between the peer's clock and this node's monotonic time. Further replies narrow the bounds
 * (Marzullo and Owicki 1983). The offset stays valid while the peer is down. This node's own clock is used unchanged, unless it lies
 * outside the range that the other clocks allow.
 *
 * All clocks may also run ahead together and later be set back. New timestamps must still exceed those issued while the clocks were ahead.
 * So this class remembers each member's highest clock reading that was ahead of the cluster time. A future time is accepted if a majority
 * of the clocks has shown it, or if two members have issued or accepted it as a timestamp. Two are enough because a key's replicas may be
 * the only members that still know of that time.
 */

import type { Clock } from '../../../ports/clock.ts';
import type { NodeId } from '../../../core/config.ts';

/** How far a peer's wall clock is ahead of this node's monotonic time, in milliseconds. */
export interface ClockDifference {
  readonly leastMs: number;
  readonly mostMs: number;
  /** When the last heartbeat was sent (`askedAtMs`) and when its reply arrived (`atMs`), in monotonic time. */
  readonly askedAtMs: number;
  readonly atMs: number;
}

/** The assumed maximum drift between two clocks, as a fraction of elapsed time. */
export const driftMax = 0.002;

export class MemberClocks {
  #majority = 1;
  readonly #toleranceMs: number;
  readonly #differences = new Map<NodeId, ClockDifference>();
  readonly #reached = new Map<NodeId, number>();
  /**
   * The range that the other clocks allow for this node's wall clock, as offsets from the monotonic time. A clock outside this range is
   * outvoted.
   */
  #lowMs = Number.NEGATIVE_INFINITY;
  #highMs = Number.POSITIVE_INFINITY;
  readonly #stamped = new Map<NodeId, number>();
  #reachedLowMs = 0;
  #reachedHighMs = 0;

  /** `toleranceMs` is how far this node's clock may lie outside the range that the other clocks allow before it is outvoted. */
  constructor(options: { readonly members: number; readonly toleranceMs: number }) {
    this.#toleranceMs = options.toleranceMs;
    this.#setSize(options.members);
  }

  /** Sets the members other than this node. Timestamps of former members still count, because their versions may be stored here. */
  setPeers(peers: readonly NodeId[]): void {
    for (const known of [this.#differences, this.#reached]) {
      for (const id of [...known.keys()]) if (!peers.includes(id)) known.delete(id);
    }
    this.#setSize(peers.length + 1);
  }

  #setSize(members: number): void {
    this.#majority = Math.floor(members / 2) + 1;
    this.#judge();
  }

  /** Records a peer's reading of its wall clock. Both `times` are from this node's monotonic clock. */
  told(
    peer: NodeId,
    wallMs: number,
    times: { readonly askedAtMs: number; readonly nowMs: number },
  ): ClockDifference {
    const { askedAtMs, nowMs } = times;
    // A wall clock reading is truncated to whole milliseconds.
    let leastMs = wallMs - nowMs;
    let mostMs = wallMs + 1 - askedAtMs;
    const before = this.#differences.get(peer);
    if (before !== undefined) {
      const driftMs = driftMax * (nowMs - before.atMs);
      const narrowedLeastMs = Math.max(leastMs, before.leastMs - driftMs);
      const narrowedMostMs = Math.min(mostMs, before.mostMs + driftMs);
      // Disjoint intervals mean that the peer's clock was adjusted since the previous reading, so only the new interval is kept.
      if (narrowedLeastMs <= narrowedMostMs) [leastMs, mostMs] = [narrowedLeastMs, narrowedMostMs];
    }
    const difference = { leastMs, mostMs, askedAtMs, atMs: nowMs };
    this.#differences.set(peer, difference);
    this.#judge();
    return difference;
  }

  #judge(): void {
    const differences = [...this.#differences.values()];
    const most = latestFirst(differences.map((each) => each.mostMs));
    const least = latestFirst(differences.map((each) => each.leastMs));
    this.#highMs = most[Math.min(this.#majority - 2, most.length - 1)] ?? Number.POSITIVE_INFINITY;
    this.#lowMs = least[this.#majority - 1] ?? Number.NEGATIVE_INFINITY;
    const reached = latestFirst([...this.#reached.values()]);
    this.#reachedHighMs =
      this.#majority === 1 ? Number.POSITIVE_INFINITY : (reached[this.#majority - 2] ?? 0);
    this.#reachedLowMs = reached[this.#majority - 1] ?? 0;
  }

  /** True once a majority of the clocks is known, this node's included. */
  get hasMajority(): boolean {
    return this.#differences.size + 1 >= this.#majority;
  }

  /** True once a peer has reported its clock, or if this node is the only member. */
  get hasHeardPeer(): boolean {
    return this.#differences.size > 0 || this.#majority === 1;
  }

  /** The cluster time in whole milliseconds, given the readings of this node's own clocks. */
  agreedMs(wallMs: number, monotonicMs: number): number {
    const highMs = monotonicMs + this.#highMs;
    if (wallMs > highMs + this.#toleranceMs) return Math.floor(highMs);
    const lowMs = monotonicMs + this.#lowMs;
    if (wallMs < lowMs - this.#toleranceMs) return Math.ceil(lowMs);
    return wallMs;
  }

  /** Records that a peer's clock has shown a time ahead of the cluster time. */
  hasReached(peer: NodeId, wallMs: number): void {
    if (wallMs <= (this.#reached.get(peer) ?? 0)) return;
    this.#reached.set(peer, wallMs);
    this.#judge();
  }

  /** Records that a peer has issued or accepted a timestamp ahead of the cluster time. */
  hasStamped(peer: NodeId, wallMs: number): void {
    this.hasReached(peer, wallMs);
    if (wallMs > (this.#stamped.get(peer) ?? 0)) this.#stamped.set(peer, wallMs);
  }

  /**
   * The highest future time that this node accepts. `ownMs` is the highest reading of its own clock, and `stampedMs` is its highest
   * timestamp.
   */
  reachedMs(ownMs: number, stampedMs = 0): number {
    const byClocks = Math.max(this.#reachedLowMs, Math.min(ownMs, this.#reachedHighMs));
    if (this.#stamped.size === 0) return byClocks;
    return Math.max(byClocks, latestFirst([stampedMs, ...this.#stamped.values()])[1] ?? 0);
  }
}

function latestFirst(times: number[]): number[] {
  return times.sort((left, right) => right - left);
}

/** The `Clock` that a node's components use: its wall time is the cluster time. */
export function agreedClock(clock: Clock, agreed: { readonly wallNow: number }): Clock {
  return {
    wallNow: () => agreed.wallNow,
    monotonicNow: () => clock.monotonicNow(),
    startTimer: (delayMs, callback) => clock.startTimer(delayMs, callback),
    nextTurn: (callback) => clock.nextTurn(callback),
  };
}
