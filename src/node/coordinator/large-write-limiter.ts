/**
 * A FIFO queue that limits the bytes of large writes in flight.
 *
 * A dozen concurrent large writes would fill the queues to the disk and to the peers. The writes would all time out, and no client could
 * tell which of them were stored. So large writes wait here before they get a timestamp, and their timeout starts when they are admitted.
 * They may wait longer than other requests, but the wait is short compared with the time to upload their values.
 */

import { assert } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import type { Clock } from '../../ports/clock.ts';
import type { RefusalReason } from '../requests/admission/admission-gate.ts';
import type { WriteRequest } from '../requests/api/client-request.ts';
import {
  findDropCause,
  recordDrop,
  unattendedWaitMsMax,
  type Delay,
} from '../requests/admission/departed-clients.ts';
import type { Observer } from '../../ports/observer.ts';

/** Exactly one callback is called, once: `start` when the write is admitted, otherwise `refuse`. */
interface AdmissionCallbacks {
  readonly start: () => void;
  readonly refuse: (reason: RefusalReason) => void;
}

interface QueuedWrite extends AdmissionCallbacks {
  readonly write: WriteRequest;
  /** Undefined if the write did not have to wait. */
  readonly delay: Delay | undefined;
  readonly queuedAtMs: number;
  readonly deadlineMs: number;
}

export class LargeWriteLimiter {
  readonly #clock: Clock;
  readonly #observer: Observer;
  readonly #queue: QueuedWrite[] = [];
  /** The sizes are kept here, because a value may have been freed by the time its write is released. */
  readonly #inFlight = new Map<WriteRequest, number>();
  #bytesInFlight = 0;

  constructor({ clock, observer }: { readonly clock: Clock; readonly observer: Observer }) {
    this.#clock = clock;
    this.#observer = observer;
  }

  static isLarge({ value }: WriteRequest): boolean {
    return value.length > limits.batchBytesMax;
  }

  get queueLength(): number {
    return this.#queue.length;
  }

  /** Queues a write, which may be admitted before this call returns. After `start` has been called, the caller must call `release` once. */
  acquire(write: WriteRequest, callbacks: AdmissionCallbacks): void {
    const waitMsMax = write.options?.timeoutMs ?? replicaLimits.largeWriteWaitMsMax;
    const queuedAtMs = this.#clock.monotonicNow();
    const deadlineMs = queuedAtMs + waitMsMax;
    this.#queue.push({ ...callbacks, write, queuedAtMs, deadlineMs, delay: this.#findDelay(write) });
    if (this.#queue.length === 1) this.#startNext();
  }

  release(write: WriteRequest): void {
    const bytes = this.#inFlight.get(write);
    assert(bytes !== undefined, 'only a large write in flight can be released');
    this.#bytesInFlight -= bytes;
    this.#inFlight.delete(write);
    assert(
      this.#inFlight.size > 0 || this.#bytesInFlight === 0,
      'without large writes, none of their bytes may be in flight',
    );
    this.#startNext();
  }

  /** Refuses all waiting writes. */
  stop(): void {
    for (const { refuse } of this.#queue.splice(0)) refuse('stopping');
  }

  #findDelay({ value, client }: WriteRequest): Delay | undefined {
    if (this.#queue.length === 0 && this.#hasRoomFor(value.length)) return undefined;
    const ahead = [...this.#inFlight.keys(), ...this.#queue.map(({ write }) => write)];
    return ahead.every((write) => write.client === client) ? 'overload' : 'large-writes';
  }

  #hasRoomFor(bytes: number): boolean {
    return this.#bytesInFlight === 0 || this.#bytesInFlight + bytes <= replicaLimits.largeWriteBytesMax;
  }

  #startNext(): void {
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      const { value, client } = next.write;
      if (!this.#hasRoomFor(value.length)) return;
      this.#queue.shift();
      const nowMs = this.#clock.monotonicNow();
      const isBrief = next.delay !== undefined && nowMs - next.queuedAtMs <= unattendedWaitMsMax;
      const dropCause = findDropCause(client, isBrief ? 'overload' : next.delay);
      if (dropCause !== undefined) {
        recordDrop(this.#observer, client, dropCause);
        next.refuse('client-gone');
      } else if (nowMs >= next.deadlineMs) next.refuse('too-late');
      else {
        this.#inFlight.set(next.write, value.length);
        this.#bytesInFlight += value.length;
        next.start();
      }
    }
  }
}
