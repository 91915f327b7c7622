/**
 * A FIFO queue that limits the bytes of large writes in flight.
 *
 * A dozen concurrent large writes would fill the queues to the disk and to the peers. The writes would all time out, and no client could
 * tell which of them were stored. So large writes wait here before they get a timestamp, and their timeout starts when they are admitted.
 * They may wait longer than other requests, but the wait is short compared with the time to upload their values.
 */

import { limits } from '../../../core/limits.ts';
import { replicaLimits } from '../../replica-limits.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { RefusalReason } from './admission-gate.ts';
import type { WriteRequest } from '../api/client-request.ts';

/** Exactly one callback is called, once: `start` when the write is admitted, otherwise `refuse`. */
interface AdmissionCallbacks {
  readonly start: () => void;
  readonly refuse: (reason: RefusalReason) => void;
}

interface QueuedWrite extends AdmissionCallbacks {
  readonly bytes: number;
  readonly client: WriteRequest['client'];
  readonly deadlineMs: number;
}

export class LargeWriteLimiter {
  readonly #clock: Clock;
  readonly #queue: QueuedWrite[] = [];
  #bytesInFlight = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  static isLarge({ value }: WriteRequest): boolean {
    return value.length > limits.batchBytesMax;
  }

  get queueLength(): number {
    return this.#queue.length;
  }

  /** Queues a write, which may be admitted before this call returns. After `start` has been called, the caller must call `release` once. */
  acquire({ value, client, options }: WriteRequest, callbacks: AdmissionCallbacks): void {
    const waitMsMax = options?.timeoutMs ?? replicaLimits.largeWriteWaitMsMax;
    const deadlineMs = this.#clock.monotonicNow() + waitMsMax;
    // A client that closes its connection without waiting for the reply keeps a write that is not delayed.
    const mustWait = this.#queue.length > 0 || !this.#hasRoomFor(value.length);
    this.#queue.push({
      ...callbacks,
      client: mustWait ? client : undefined,
      deadlineMs,
      bytes: value.length,
    });
    if (this.#queue.length === 1) this.#startNext();
  }

  release(bytes: number): void {
    this.#bytesInFlight -= bytes;
    this.#startNext();
  }

  /** Refuses all waiting writes. */
  stop(): void {
    for (const { refuse } of this.#queue.splice(0)) refuse('stopping');
  }

  #hasRoomFor(bytes: number): boolean {
    return this.#bytesInFlight === 0 || this.#bytesInFlight + bytes <= replicaLimits.largeWriteBytesMax;
  }

  #startNext(): void {
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      if (!this.#hasRoomFor(next.bytes)) return;
      this.#queue.shift();
      if (next.client?.isDisconnected === true) next.refuse('client-gone');
      else if (this.#clock.monotonicNow() >= next.deadlineMs) next.refuse('too-late');
      else {
        this.#bytesInFlight += next.bytes;
        next.start();
      }
    }
  }
}
