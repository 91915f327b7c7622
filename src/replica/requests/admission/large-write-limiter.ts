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

/** Exactly one callback is called, once: `begin` when the write is admitted, otherwise `refuse`. */
interface AdmissionCallbacks {
  readonly begin: () => void;
  readonly refuse: (reason: RefusalReason) => void;
}

interface QueuedWrite extends AdmissionCallbacks {
  readonly bytes: number;
  readonly client: WriteRequest['client'];
  readonly untilMs: number;
}

export class LongWrites {
  readonly #clock: Clock;
  readonly #queue: QueuedWrite[] = [];
  #bytesUnderWay = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  static isLong({ value }: WriteRequest): boolean {
    return value.length > limits.batchBytesMax;
  }

  get queued(): number {
    return this.#queue.length;
  }

  /** Queues a write, which may be admitted before this call returns. After `begin` has been called, the caller must call `leave` once. */
  enter({ value, client, options }: WriteRequest, callbacks: AdmissionCallbacks): void {
    const waitMsMax = options?.timeoutMs ?? replicaLimits.largeWriteWaitMsMax;
    const untilMs = this.#clock.monotonicNow() + waitMsMax;
    this.#queue.push({ ...callbacks, client, untilMs, bytes: value.length });
    if (this.#queue.length === 1) this.#beginNext();
  }

  leave(bytes: number): void {
    this.#bytesUnderWay -= bytes;
    this.#beginNext();
  }

  /** Refuses all waiting writes. */
  stop(): void {
    for (const { refuse } of this.#queue.splice(0)) refuse('stopping');
  }

  #beginNext(): void {
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      const bytes = this.#bytesUnderWay + next.bytes;
      if (this.#bytesUnderWay > 0 && bytes > replicaLimits.largeWriteBytesMax) return;
      this.#queue.shift();
      if (next.client?.isGone === true) next.refuse('client-gone');
      else if (this.#clock.monotonicNow() >= next.untilMs) next.refuse('too-late');
      else {
        this.#bytesUnderWay = bytes;
        next.begin();
      }
    }
  }
}
