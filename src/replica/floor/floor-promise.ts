/**
 * This node's promise for the stability floor: up to the promised time it coordinates no more writes, and refuses new
 * writes and new hints with such a stamp.
 *
 * The promise follows the wall clock at a distance that ordinary writes never need, and stays below every
 * write that is still under way here. The promise needs no file of its own. Each promise first mints a clock
 * reading, so the node's next life starts from a clock bound above it, and takes over everything that could
 * have been promised.
 */

import type { Timing } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { formerMsMax } from '../../core/record/former-dot.ts';
import type { Clock } from '../../ports/clock.ts';
import type { StoreStatus } from '../../storage/store.ts';
import type { NodeClock } from '../peers/node-clock.ts';
import type { NodeIdentity } from '../peers/node-identity.ts';

/**
 * The stamps of unfinished writes that this node coordinates. Until a write can no longer reach an owner or
 * become a hint, the stability floor stays below it.
 */
export class WritesUnderWay {
  /** How many writes carry each stamp. */
  readonly #counts = new Map<number, number>();

  /** The earliest stamp; undefined when nothing is under way. */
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

export class FloorPromise {
  readonly #clock: Clock;
  readonly #nodeClock: NodeClock;
  readonly #writesUnderWay: WritesUnderWay;
  readonly #lagMs: number;
  #promisedMs: number;

  constructor(options: {
    /** Writes and hints that are `floorLagMs` behind the wall clock may be refused. */
    readonly config: { readonly timing: Timing };
    /** Supplies the clock bound from which this life began. */
    readonly identity: Pick<NodeIdentity, 'clockBoundAtStartMs'>;
    /** Supplies the greatest floor, which earlier promises led to. */
    readonly store: { status(): Pick<StoreStatus, 'floorMaxMs'> };
    readonly clock: Clock;
    readonly nodeClock: NodeClock;
    readonly writesUnderWay: WritesUnderWay;
  }) {
    this.#clock = options.clock;
    this.#nodeClock = options.nodeClock;
    this.#writesUnderWay = options.writesUnderWay;
    const { timing } = options.config;
    // Values that are written again get stamps of the past. If these lay below the promise, owners would
    // refuse the values, and only their coordinator would have them.
    this.#lagMs = Math.max(timing.floorLagMs, formerMsMax(timing));
    const formerMs = options.identity.clockBoundAtStartMs - this.#lagMs;
    this.#promisedMs = Math.max(0, formerMs, options.store.status().floorMaxMs);
  }

  get promisedMs(): number {
    return this.#promisedMs;
  }

  /**
   * Raises the promise as far as possible, and resolves to the time up to which the floor may rise. Rejects when the clock
   * bound can't be made durable.
   */
  async extend(): Promise<number> {
    // A reading of a wrong clock would stay on the disk, and keep this node from writing until its time has come.
    if (!this.#nodeClock.hasHeardMajority) return 0;
    await this.#nodeClock.reserve();
    this.#nodeClock.mint();
    const nowMs = Math.min(this.#clock.wallNow(), this.#nodeClock.last.wallMs);
    const oldestMs = this.#writesUnderWay.oldestMs ?? Number.MAX_SAFE_INTEGER;
    this.#promisedMs = Math.max(this.#promisedMs, Math.min(nowMs - this.#lagMs, oldestMs - 1));
    // The promise lies ahead after clocks were set back. A floor up there would drop values that have not expired.
    return Math.max(0, Math.min(this.#promisedMs, this.#clock.wallNow() - this.#lagMs));
  }

  /** Throws `STALE_VERSION` for a new write or hint whose stamp lies within the promised time. */
  check(wallMs: number): void {
    if (wallMs > this.#promisedMs) return;
    throw new StoreError(
      'STALE_VERSION',
      `a new write stamped ${wallMs} comes after this node promised to take none up to ` +
        `${this.#promisedMs}. Check the clocks (NTP) of both machines, or raise timing.floorLagMs.`,
    );
  }
}
