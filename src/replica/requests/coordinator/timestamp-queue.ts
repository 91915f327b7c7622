/**
 * Holds admitted writes until their timestamps may be sent: until the clock's bound is on disk (peers/clock/node-clock.ts), and, after a
 * process pause, until it is known whether their clients are still connected (admission/stall-detector.ts).
 *
 * Writes get their timestamps on arrival, and leave in that order. A write whose deadline passes while it waits for the disk is refused.
 */

import { stalledDiskRefusal } from '../../master/disk-watchdog.ts';
import type { NodeContext } from '../../node-context.ts';
import type { StallDetector } from '../admission/stall-detector.ts';
import type { WriteRequest } from '../api/client-request.ts';
import { toRefusal, type Refusal } from '../api/write-validation.ts';

/** Writes that were admitted together. Each is passed to either `send`, which is called exactly once, or `refuse`. */
interface HeldWrites {
  readonly writes: readonly WriteRequest[];
  /** How much of their timeouts the writes have used. */
  readonly waitedMs: number;
  readonly send: (writes: readonly WriteRequest[], waitedMs: number) => void;
  readonly refuse: (write: WriteRequest, refusal: Refusal) => void;
}

export class TimestampQueue {
  readonly #nodeContext: Pick<NodeContext, 'clock' | 'config'>;
  readonly #stallDetector: StallDetector;
  /** Resolves once all held writes have left. */
  #tail: Promise<void> | undefined;

  constructor({ clock, config }: NodeContext, stallDetector: StallDetector) {
    this.#nodeContext = { clock, config };
    this.#stallDetector = stallDetector;
  }

  /** Whether writes may skip the queue, provided that the clock's bound is on disk. */
  get isOpen(): boolean {
    return this.#tail === undefined && !this.#stallDetector.pollRecentStall();
  }

  /** `reservation` is the result of `NodeClock.reserve`. */
  hold(held: HeldWrites, reservation: Promise<void> | undefined): void {
    const tail = (this.#tail = this.#release(held, reservation, this.#tail).then(() => {
      if (this.#tail === tail) this.#tail = undefined;
    }));
  }

  async #release(
    held: HeldWrites,
    reservation: Promise<void> | undefined,
    earlier: Promise<void> | undefined,
  ): Promise<void> {
    const { writes, waitedMs } = reservation === undefined ? held : await this.#awaitDisk(held, reservation);
    // Check for a process pause only after the disk write, since the process may also pause during it.
    await Promise.all([this.#stallDetector.waitForPendingEofs(), earlier]);
    held.send(writes, waitedMs);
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
