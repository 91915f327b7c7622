/**
 * This node's closed timestamp, also called its floor promise. The node coordinates no more writes with timestamps up to that time, and
 * refuses new writes and hints that are that old. The stability floor (the tombstone GC watermark) can't rise above it.
 *
 * The closed timestamp trails the wall clock by more than the duration of an ordinary write, and stays below every write in flight here. It
 * is not stored. Instead, each advance first takes a timestamp from the node's clock, whose upper bound is persisted. After a restart, the
 * node derives from that bound the highest time that it could have closed.
 */

import type { Timing } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { formerMsMax } from '../../core/record/former-dot.ts';
import type { Clock } from '../../ports/clock.ts';
import type { StoreStatus } from '../../storage/store.ts';
import type { NodeClock } from '../peers/node-clock.ts';
import type { NodeIdentity } from '../peers/node-identity.ts';

/**
 * The timestamps of the unfinished writes that this node coordinates. The stability floor stays below a write until it can no longer reach
 * a replica or become a hint.
 */
export class WritesUnderWay {
  /** The number of writes with each timestamp. */
  readonly #counts = new Map<number, number>();

  /** The earliest timestamp; undefined when no write is in flight. */
  get oldestMs(): number | undefined {
    let oldest: number | undefined;
    for (const wallMs of this.#counts.keys()) {
      if (oldest === undefined || wallMs < oldest) oldest = wallMs;
    }
    return oldest;
  }

  begin(wallMs: number): void {
    this.#counts.set(wallMs, (this.#counts.get(wallMs) ?? 0) + 1);
  }

  end(wallMs: number): void {
    const count = this.#counts.get(wallMs) ?? 0;
    if (count <= 1) this.#counts.delete(wallMs);
    else this.#counts.set(wallMs, count - 1);
  }
}

export class ClosedTimestamp {
  readonly #clock: Clock;
  readonly #nodeClock: NodeClock;
  readonly #writesUnderWay: WritesUnderWay;
  readonly #lagMs: number;
  #closedMs: number;

  constructor(options: {
    /** Writes and hints that are `floorLagMs` behind the wall clock may be refused. */
    readonly config: { readonly timing: Timing };
    /** Supplies the clock bound from which this incarnation started. */
    readonly identity: Pick<NodeIdentity, 'clockBoundAtStartMs'>;
    /** Supplies the highest floor, which is a lower bound of the earlier closed timestamps. */
    readonly store: { status(): Pick<StoreStatus, 'floorMaxMs'> };
    readonly clock: Clock;
    readonly nodeClock: NodeClock;
    readonly writesUnderWay: WritesUnderWay;
  }) {
    this.#clock = options.clock;
    this.#nodeClock = options.nodeClock;
    this.#writesUnderWay = options.writesUnderWay;
    const { timing } = options.config;
    // Imported values get timestamps in the past. If those were below the closed timestamp, replicas would refuse the values, and only
    // their coordinator would have them.
    this.#lagMs = Math.max(timing.floorLagMs, formerMsMax(timing));
    const formerMs = options.identity.clockBoundAtStartMs - this.#lagMs;
    this.#closedMs = Math.max(0, formerMs, options.store.status().floorMaxMs);
  }

  get closedMs(): number {
    return this.#closedMs;
  }

  /**
   * Advances the closed timestamp as far as possible, and resolves to the time up to which the floor may rise. Rejects if the clock bound
   * can't be saved.
   */
  async extend(): Promise<number> {
    // A timestamp from a wrong clock would stay on disk, and keep this node from writing until real time has caught up.
    if (!this.#nodeClock.hasHeardMajority) return 0;
    await this.#nodeClock.reserve();
    this.#nodeClock.mint();
    const nowMs = Math.min(this.#clock.wallNow(), this.#nodeClock.last.wallMs);
    const oldestMs = this.#writesUnderWay.oldestMs ?? Number.MAX_SAFE_INTEGER;
    this.#closedMs = Math.max(this.#closedMs, Math.min(nowMs - this.#lagMs, oldestMs - 1));
    // After clocks were set back, the closed timestamp is in the future. A floor there would drop values that have not expired.
    return Math.max(0, Math.min(this.#closedMs, this.#clock.wallNow() - this.#lagMs));
  }

  /** Throws `STALE_VERSION` for a new write or hint at or below the closed timestamp. */
  check(wallMs: number): void {
    if (wallMs > this.#closedMs) return;
    throw new StoreError(
      'STALE_VERSION',
      `a new write with timestamp ${wallMs} is too old: this node accepts only timestamps above ` +
        `${this.#closedMs}. Check the clocks (NTP) of both machines, or raise timing.floorLagMs.`,
    );
  }
}
