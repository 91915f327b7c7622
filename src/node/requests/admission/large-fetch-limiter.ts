/**
 * A FIFO queue that limits the bytes of large reads in flight. A peer drops the replies that do not fit in its outbound queue, so dozens of
 * concurrent reads of large values would time out. They wait here instead, and their timeouts start when they are admitted.
 */

import { assert } from '../../../core/errors.ts';
import { replicaLimits } from '../../base/replica-limits.ts';

export class LargeFetchLimiter {
  readonly #queue: { readonly bytes: number; readonly start: () => void }[] = [];
  #bytesInFlight = 0;
  #isStarting = false;

  /** Queues a fetch. `start` may be called before this call returns. Once it has been called, the caller must call `release` once. */
  acquire(bytes: number, start: () => void): void {
    if (this.#queue.push({ bytes, start }) === 1) this.#startNext();
  }

  release(bytes: number): void {
    assert(bytes <= this.#bytesInFlight, 'a fetch must not release more bytes than are in flight');
    this.#bytesInFlight -= bytes;
    this.#startNext();
  }

  /** Thousands of fetches in a row may end as soon as they start, so this must not recurse. */
  #startNext(): void {
    if (this.#isStarting) return;
    this.#isStarting = true;
    try {
      this.#startWithinLimit();
    } finally {
      this.#isStarting = false;
    }
  }

  #startWithinLimit(): void {
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      if (this.#bytesInFlight > 0 && this.#bytesInFlight + next.bytes > replicaLimits.largeFetchBytesMax)
        return;
      this.#queue.shift();
      this.#bytesInFlight += next.bytes;
      next.start();
    }
  }
}
