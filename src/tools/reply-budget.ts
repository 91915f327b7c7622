/**
 * Bounds the bytes of the replies that an export is fetching, or has not written yet.
 *
 * A listing does not tell the sizes of its values. So a read first reserves an estimate, which follows the recent replies, and the
 * estimates must fit the budget. The headers of the reply then tell the real size. If that would take the export past twice its budget, the
 * reply is dropped unread, and the read is repeated once that size is reserved. Leaving the reply in its socket instead would tie up the
 * node's memory for as long as the output stalls.
 *
 * A value that can never fit is fetched while no other key is being read or written.
 *
 * The bound can be exceeded briefly behind a proxy that removes `Content-Length`, and while several collections grow as they are read.
 */

/** Enough to keep a fast link busy. Encoding a value for the output copies it several times. */
export const budgetBytes = 16 * 1024 * 1024;
/** Batched reads reserve nothing, because they cannot exceed this: 256 keys in flight, and a node puts at most 16 KiB of each in a batch. */
const batchedBytesMax = 4 * 1024 * 1024;
const reservedBytesMax = 2 * budgetBytes - batchedBytesMax;
/** One read for each of the 64 connections. More would only queue, with estimates that go stale meanwhile. */
const estimateBytesMin = budgetBytes / 64;
/** The estimate rises at once, but falls only by this factor with each reply, so that a few small values among large ones start no burst. */
const estimateDecay = 7 / 8;

/** One key's share of the budget, from its first read until it is written. Its reads must not overlap. */
export interface ReplyReservation extends Disposable {
  /** Resolves once a read may be sent, with at least `bytesMin` reserved. Rejects if the budget is aborted first. */
  reserve(bytesMin?: number): Promise<void>;
  /** Takes the size of a reply whose body has not been read yet. If it returns false, drop the reply, and `reserve` again. */
  tryAccept(bytes: number): boolean;
}

interface Share {
  reservedBytes: number;
  /** The largest reply that was accepted. */
  acceptedBytes: number;
  /** The size of the reply that was just dropped; 0 if the last one was accepted. */
  droppedBytes: number;
}

interface Waiter extends Pick<PromiseWithResolvers<void>, 'resolve' | 'reject'> {
  readonly share: Share;
  /** Undefined for the estimate, which may change during the wait. */
  readonly bytes: number | undefined;
}

export class ReplyBudget {
  readonly #waiters: Waiter[] = [];
  #reservedBytes = 0;
  /** Nothing is known about the first value, so it is read alone. */
  #estimateBytes = budgetBytes;
  #abortError: Error | undefined;

  open(): ReplyReservation {
    const share: Share = { reservedBytes: 0, acceptedBytes: 0, droppedBytes: 0 };
    return {
      reserve: (bytesMin) => this.#reserve(share, bytesMin),
      tryAccept: (bytes) => this.#tryAccept(share, bytes),
      [Symbol.dispose]: () => {
        this.#resize(share, 0);
        this.#grant();
      },
    };
  }

  /** Rejects the waiting reads, and all later ones. Otherwise each would take its turn, and wait for a frozen node to time out again. */
  abort(error: Error): void {
    this.#abortError ??= error;
    for (const { reject } of this.#waiters.splice(0)) reject(error);
  }

  #reserve(share: Share, bytesMin: number | undefined): Promise<void> {
    if (this.#abortError !== undefined) return Promise.reject(this.#abortError);
    const bytes = share.droppedBytes > 0 ? share.droppedBytes : bytesMin;
    if (share.reservedBytes >= (bytes ?? 1)) return Promise.resolve();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    // A repeated read goes first. Its key may hold earlier parts of a collection, and frees them only by finishing.
    this.#waiters[share.droppedBytes > 0 ? 'unshift' : 'push']({ share, bytes, resolve, reject });
    this.#grant();
    return promise;
  }

  #tryAccept(share: Share, bytes: number): boolean {
    this.#estimateBytes = Math.max(bytes, Math.floor(this.#estimateBytes * estimateDecay), estimateBytesMin);
    const othersBytes = this.#reservedBytes - share.reservedBytes;
    const fits = bytes <= share.reservedBytes || othersBytes === 0 || othersBytes + bytes <= reservedBytesMax;
    share.droppedBytes = fits ? 0 : bytes;
    if (fits) share.acceptedBytes = Math.max(share.acceptedBytes, bytes);
    this.#resize(share, share.acceptedBytes);
    // After a drop, the freed bytes are kept for the repeated read.
    if (fits) this.#grant();
    return fits;
  }

  #grant(): void {
    for (let waiter; (waiter = this.#waiters[0]) !== undefined; this.#waiters.shift()) {
      const { share, bytes = this.#estimateBytes } = waiter;
      const fits = this.#reservedBytes - share.reservedBytes + bytes <= budgetBytes;
      if (!fits && !this.#isStalled()) return;
      this.#resize(share, bytes);
      waiter.resolve();
    }
  }

  /** Whether only waiting keys have reservations, so that no bytes would ever be freed. */
  #isStalled(): boolean {
    return this.#reservedBytes === this.#waiters.reduce((sum, { share }) => sum + share.reservedBytes, 0);
  }

  #resize(share: Share, bytes: number): void {
    this.#reservedBytes += bytes - share.reservedBytes;
    share.reservedBytes = bytes;
  }
}
