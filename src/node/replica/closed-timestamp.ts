/**
 * This node's closed timestamp. The node no longer coordinates writes at or below that timestamp, and it
 * refuses incoming writes and hints at or below it. The tombstone floor can't rise above the closed timestamp.
 *
 * The closed timestamp trails the wall clock by more than the duration of an ordinary write, and stays below the timestamp of every write
 * in flight on this node.
 *
 * The closed timestamp is not persisted. Instead, before advancing it, the node takes a timestamp from its hybrid clock, whose upper bound
 * is persisted. After a restart, the node uses that bound to compute the highest timestamp that it could have closed.
 */

import type { Timing } from '../../core/config.ts';
import { assert, StoreError } from '../../core/errors.ts';
import { importedAgeMsMax } from '../../core/record/imported-dot.ts';
import type { Clock } from '../../ports/clock.ts';
import type { StoreStatus } from '../../storage/store.ts';
import type { NodeClock } from '../peers/clock/node-clock.ts';
import type { NodeIdentity } from '../peers/identity/node-identity.ts';

/**
 * The timestamps of the in-flight writes that this node coordinates. The tombstone floor must stay below a write's timestamp for as long as
 * the write can still reach a replica or be stored as a hint.
 */
export class InFlightWrites {
  /** The number of writes with each timestamp. */
  readonly #countsByTimestamp = new Map<number, number>();

  /** The earliest timestamp; undefined when no write is in flight. */
  get oldestMs(): number | undefined {
    let oldest: number | undefined;
    for (const wallMs of this.#countsByTimestamp.keys()) {
      if (oldest === undefined || wallMs < oldest) oldest = wallMs;
    }
    return oldest;
  }

  begin(wallMs: number): void {
    this.#countsByTimestamp.set(wallMs, (this.#countsByTimestamp.get(wallMs) ?? 0) + 1);
  }

  end(wallMs: number): void {
    const count = this.#countsByTimestamp.get(wallMs) ?? 0;
    assert(count > 0, 'only a write in flight can end');
    if (count === 1) this.#countsByTimestamp.delete(wallMs);
    else this.#countsByTimestamp.set(wallMs, count - 1);
  }
}

export class ClosedTimestamp {
  readonly #clock: Clock;
  readonly #nodeClock: NodeClock;
  readonly #inFlightWrites: InFlightWrites;
  readonly #lagMs: number;
  #closedMs: number;

  constructor(options: {
    /** The node may refuse writes and hints whose timestamps are more than `timing.floorLagMs` behind the wall clock. */
    readonly config: { readonly timing: Timing };
    /** Supplies the persisted upper bound of the node's clock, as read at startup. */
    readonly identity: Pick<NodeIdentity, 'clockBoundAtStartMs'>;
    /** Supplies the highest stored floor. The closed timestamp was at least that high before the restart. */
    readonly store: { status(): Pick<StoreStatus, 'floorMaxMs'> };
    readonly clock: Clock;
    readonly nodeClock: NodeClock;
    readonly inFlightWrites: InFlightWrites;
  }) {
    this.#clock = options.clock;
    this.#nodeClock = options.nodeClock;
    this.#inFlightWrites = options.inFlightWrites;
    const { timing } = options.config;
    // Values imported from another cluster or a file get timestamps in the past. The lag must be at least the age of those timestamps.
    // Otherwise the replicas would refuse the values, and only the coordinator would store them.
    this.#lagMs = Math.max(timing.floorLagMs, importedAgeMsMax(timing));
    const closedBeforeRestartMs = options.identity.clockBoundAtStartMs - this.#lagMs;
    this.#closedMs = Math.max(0, closedBeforeRestartMs, options.store.status().floorMaxMs);
  }

  get closedMs(): number {
    return this.#closedMs;
  }

  /**
   * Advances the closed timestamp as far as possible, and resolves to the time up to which the floor may rise. Rejects if the clock bound
   * can't be saved.
   */
  async advance(): Promise<number> {
    // Do nothing until this node has checked its clock against a majority of the nodes. If the clock were ahead, a future timestamp would
    // be persisted, and the node could not write until real time caught up.
    if (!this.#nodeClock.hasMajorityReadings) return 0;
    await this.#nodeClock.reserve();
    this.#nodeClock.mint();
    const nowMs = Math.min(this.#clock.wallNow(), this.#nodeClock.last.wallMs);
    const oldestMs = this.#inFlightWrites.oldestMs ?? Number.MAX_SAFE_INTEGER;
    const previousMs = this.#closedMs;
    this.#closedMs = Math.max(this.#closedMs, Math.min(nowMs - this.#lagMs, oldestMs - 1));
    // A write may begin below the closed timestamp, for example after the clocks were set back.
    const isBelowWrites = this.#closedMs > previousMs && this.#closedMs < oldestMs;
    assert(
      this.#closedMs === previousMs || isBelowWrites,
      'the closed timestamp must never fall, nor pass a write in flight',
    );
    // If the clocks were set back, the closed timestamp may be in the future. Cap the result, because a floor in the future would purge
    // values that have not expired yet.
    return Math.max(0, Math.min(this.#closedMs, this.#clock.wallNow() - this.#lagMs));
  }

  /** Throws `STALE_VERSION` for a new write or hint at or below the closed timestamp. */
  check(wallMs: number): void {
    if (wallMs > this.#closedMs) return;
    throw new StoreError(
      'STALE_VERSION',
      `a new write with timestamp ${wallMs} is too old: this node accepts only timestamps above ` +
        `${this.#closedMs}. Check the clocks (NTP) of this node and the write's coordinator, or raise timing.floorLagMs.`,
    );
  }
}
