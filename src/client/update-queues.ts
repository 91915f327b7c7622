/**
 * Per-key queues that prevent conflicts between the optimistic updates of all clients in a process, by running them one at a time. An
 * `UpdateLock` is an in-process lock on a set of keys.
 *
 * The locks are only an optimisation. A lock on a key expires after `updateLockMsMax`, even if its holder is still working or is still
 * waiting for another key.
 */

const updateLockMsMax = 1_000;

export interface UpdateLock {
  /** Resolves when all earlier holders have released the keys. */
  readonly acquired: Promise<void>;
  /** Releases the lock. Must be called once, even if the lock was never acquired. */
  readonly release: () => void;
}

export class UpdateQueues {
  readonly #setTimer: (delayMs: number, callback: () => void) => () => void;
  /** For each key, a promise that resolves when the last caller in its queue is done. */
  readonly #tails = new Map<string, Promise<void>>();
  readonly #lengths = new Map<string, number>();

  constructor(setTimer: (delayMs: number, callback: () => void) => () => void) {
    this.#setTimer = setTimer;
  }

  /** Requests a lock on all of these keys. The caller joins all their queues atomically, so two callers cannot deadlock. */
  acquire(keys: readonly string[]): UpdateLock {
    const locks = keys.map((key) => this.#acquireOne(key));
    return {
      acquired: Promise.all(locks.map(({ acquired }) => acquired)).then(() => undefined),
      release: () => {
        for (const { release } of locks) release();
      },
    };
  }

  /** The number of callers that hold the key or wait for it. */
  lengthOf(key: string): number {
    return this.#lengths.get(key) ?? 0;
  }

  #acquireOne(key: string): UpdateLock {
    this.#lengths.set(key, this.lengthOf(key) + 1);
    const previous = this.#tails.get(key) ?? Promise.resolve();
    let wakeNext = (): void => undefined;
    // A caller that gives up while waiting passes the lock on only after its predecessor is done.
    const released = new Promise<void>((resolve) => (wakeNext = () => resolve(previous)));
    this.#tails.set(key, released);
    let cancelTimer = (): void => undefined;
    let isReleased = false;
    const acquired = previous.then(() => {
      if (!isReleased) cancelTimer = this.#setTimer(updateLockMsMax, wakeNext);
    });
    const release = (): void => {
      isReleased = true;
      if (this.lengthOf(key) > 1) this.#lengths.set(key, this.lengthOf(key) - 1);
      else this.#lengths.delete(key);
      cancelTimer();
      wakeNext();
      if (this.#tails.get(key) === released) this.#tails.delete(key);
    };
    return { acquired, release };
  }
}
