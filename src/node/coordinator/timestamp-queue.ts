/**
 * Holds admitted writes until their timestamps may be sent: until the clock's bound is on disk (peers/clock/node-clock.ts), and, after a
 * process pause, until it is known whether their clients are still connected (admission/stall-detector.ts).
 *
 * Writes get their timestamps on arrival, and leave in that order. A write whose deadline passes while it waits for the disk is refused.
 *
 * Repair and the tombstone floor rely on a timestamp being sent within the write's timeout, so a write is also refused if a pause of the
 * process outlasts that. With a new timestamp, it could replace what its client has written since it gave up.
 *
 * Writes are restamped if the regions change meanwhile, because a timestamp from before a failover would lose to the former home's writes.
 * So are the writes behind them, to keep their order.
 */

import { assert } from '../../core/errors.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { StallDetector } from '../requests/admission/stall-detector.ts';
import type { WriteRequest } from '../requests/api/client-request.ts';
import {
  clientGoneRefusal,
  stalledNodeRefusal,
  toRefusal,
  type Refusal,
  stalledDiskRefusal,
} from '../requests/api/write-validation.ts';

/** Sends writes with their timestamps from arrival, or with new ones. */
export type SendHeldWrites = (
  writes: readonly WriteRequest[],
  waitedMs: number,
  timestamps: 'arrival' | 'new',
) => void;

/** Writes that were admitted together. Each is either sent or passed to `refuse`. */
interface HeldWrites {
  readonly writes: readonly WriteRequest[];
  /** How much of their timeouts the writes have used. */
  readonly waitedMs: number;
  /** Mints their timestamps. The returned function is called exactly once. */
  readonly stamp: () => SendHeldWrites;
  readonly refuse: (write: WriteRequest, refusal: Refusal) => void;
}

interface StampedWrites extends HeldWrites {
  readonly send: SendHeldWrites;
  readonly stampedAtMs: number;
  readonly stallCount: number;
}

/** The state of a held write once nothing holds it any longer. */
export interface HeldWriteState {
  /** The age of the write's timestamp. */
  readonly ageMs: number;
  /** The longer of the write's own timeout and the configured one. */
  readonly timeoutMs: number;
  /** Whether a write ahead of it in the queue has been restamped. */
  readonly isOvertaken: boolean;
  readonly haveRegionsChanged: boolean;
}

/** `send` keeps the timestamp from arrival. If one write needs a `restamp`, all that were admitted with it get one. */
export type HeldWriteDecision = 'send' | 'restamp' | 'refuse';

/** Applies B5 of docs/internals/clocks-and-rebuilds.md. `StallDetector` may still drop the write of a client that has left. */
export function decideHeldWrite(state: HeldWriteState): HeldWriteDecision {
  const { ageMs, timeoutMs, isOvertaken, haveRegionsChanged } = state;
  if (ageMs >= timeoutMs) return 'refuse';
  return isOvertaken || haveRegionsChanged ? 'restamp' : 'send';
}

export class TimestampQueue {
  readonly #nodeContext: Pick<NodeContext, 'clock' | 'config' | 'nodeClock'>;
  readonly #homes: NodeContext['homes'];
  readonly #stallDetector: StallDetector;
  /** Resolves once all held writes have left. */
  #tail: Promise<void> | undefined;
  /** How many batches have been sent with new timestamps. */
  #restampCount = 0;
  /** How many batches have been held, and how many of them have left. */
  #heldCount = 0;
  #releasedCount = 0;

  constructor({ clock, config, nodeClock, homes }: NodeContext, stallDetector: StallDetector) {
    this.#nodeContext = { clock, config, nodeClock };
    this.#homes = homes;
    this.#stallDetector = stallDetector;
  }

  /** Whether writes may skip the queue, provided that the clock's bound is on disk. */
  get isOpen(): boolean {
    return this.#tail === undefined && !this.#stallDetector.pollRecentStall();
  }

  /** `reservation` is the result of `NodeClock.reserve`. */
  hold(held: HeldWrites, reservation: Promise<void> | undefined): void {
    // The time is read first, so that a pause while the timestamps are minted counts toward their age.
    const stallCount = this.#stallDetector.pollStallCount();
    const stampedAtMs = this.#nodeContext.clock.monotonicNow();
    const stamped = { ...held, stallCount, stampedAtMs, send: held.stamp() };
    const position = this.#heldCount++;
    const tail = (this.#tail = this.#release(stamped, reservation, this.#tail).then(() => {
      assert(position === this.#releasedCount, 'held writes must leave in the order of their timestamps');
      this.#releasedCount++;
      if (this.#tail === tail) this.#tail = undefined;
    }));
  }

  async #release(
    held: StampedWrites,
    reservation: Promise<void> | undefined,
    earlier: Promise<void> | undefined,
  ): Promise<void> {
    const { clock, config, nodeClock } = this.#nodeContext;
    const { stampedAtMs } = held;
    const restampCount = this.#restampCount;
    const regions = this.#homes?.regions;
    let { writes, waitedMs } = held;
    let save = reservation;
    do {
      if (save !== undefined)
        ({ writes, waitedMs } = await this.#awaitDisk({ ...held, writes, waitedMs }, save));
      // Check for a process pause only after the disk write, since the process may also pause during it.
      await Promise.all([this.#stallDetector.waitForPendingEofs(), earlier]);
      const ageMs = clock.monotonicNow() - stampedAtMs;
      const decide = ({ options }: WriteRequest): HeldWriteDecision =>
        decideHeldWrite({
          ageMs,
          timeoutMs: Math.max(options?.timeoutMs ?? 0, config.timing.requestTimeoutMs),
          isOvertaken: restampCount !== this.#restampCount,
          haveRegionsChanged: regions !== this.#homes?.regions,
        });
      writes = this.#keepSendable(held, writes, (write) => decide(write) !== 'refuse');
      if (writes.every((write) => decide(write) === 'send')) return held.send(writes, waitedMs, 'arrival');
      save = nodeClock.reserve();
    } while (save !== undefined);
    held.send(this.#keepRestampable(held, writes), waitedMs, 'new');
    this.#restampCount++;
  }

  /** Returns the writes that may still be sent, and refuses the others. */
  #keepSendable(
    { refuse }: HeldWrites,
    writes: readonly WriteRequest[],
    isTimely: (write: WriteRequest) => boolean,
  ): readonly WriteRequest[] {
    const kept: WriteRequest[] = [];
    for (const write of writes) {
      if (this.#stallDetector.dropIfAbandoned(write.client)) refuse(write, clientGoneRefusal);
      else if (isTimely(write)) kept.push(write);
      else refuse(write, stalledNodeRefusal);
    }
    return kept;
  }

  /** Drops the writes of clients that left during a stall. With new timestamps, they could replace what those clients wrote next. */
  #keepRestampable(
    { refuse, stallCount }: StampedWrites,
    writes: readonly WriteRequest[],
  ): readonly WriteRequest[] {
    return writes.filter((write) => {
      const isDropped = this.#stallDetector.dropIfDisconnected(write.client, stallCount);
      if (isDropped) refuse(write, clientGoneRefusal);
      return !isDropped;
    });
  }

  /** Resolves to the writes that have not been refused meanwhile. */
  async #awaitDisk(held: HeldWrites, reservation: Promise<void>): Promise<HeldWrites> {
    const { clock, config } = this.#nodeContext;
    const startedAtMs = clock.monotonicNow() - held.waitedMs;
    const timeoutOf = ({ options }: WriteRequest): number =>
      options?.timeoutMs ?? config.timing.requestTimeoutMs;
    const waiting = new Set(held.writes);
    const refuseExpired = (elapsedMs: number, refusal: Refusal = stalledDiskRefusal): void => {
      for (const write of waiting)
        if (timeoutOf(write) <= elapsedMs && waiting.delete(write)) held.refuse(write, refusal);
    };
    const cancels = [...new Set(held.writes.map(timeoutOf))].map((timeoutMs) =>
      clock.startTimer(Math.max(0, timeoutMs - held.waitedMs), () => refuseExpired(timeoutMs)),
    );
    this.#stallDetector.watchSave(reservation);
    await reservation.catch((error: unknown) => refuseExpired(Infinity, toRefusal(error)));
    for (const cancel of cancels) cancel();
    return { ...held, writes: [...waiting], waitedMs: clock.monotonicNow() - startedAtMs };
  }
}
