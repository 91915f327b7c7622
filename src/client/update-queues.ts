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
  readonly begun: Promise<void>;
  /** Releases the lock. Must be called once, even if the lock was never acquired. */
  readonly end: () => void;
}

export class UpdateQueues {
  readonly #after: (delayMs: number, callback: () => void) => () => void;
  /** For each key, a promise that resolves when the last caller in its queue is done. */
  readonly #ends = new Map<string, Promise<void>>();

  constructor(after: (delayMs: number, callback: () => void) => () => void) {
    this.#after = after;
  }

  /** Requests a lock on all of these keys. The caller joins all their queues atomically, so two callers cannot deadlock. */
  take(keys: readonly string[]): UpdateLock {
    const locks = keys.map((key) => this.#takeOne(key));
    return {
      begun: Promise.all(locks.map(({ begun }) => begun)).then(() => undefined),
      end: () => {
        for (const { end } of locks) end();
      },
    };
  }

  #takeOne(key: string): UpdateLock {
    const former = this.#ends.get(key) ?? Promise.resolve();
    let pass = (): void => undefined;
    // A caller that gives up while waiting passes the lock on only after its predecessor is done.
    const ended = new Promise<void>((resolve) => (pass = () => resolve(former)));
    this.#ends.set(key, ended);
    let cancel = (): void => undefined;
    let isOver = false;
    const begun = former.then(() => {
      if (!isOver) cancel = this.#after(updateLockMsMax, pass);
    });
    const end = (): void => {
      isOver = true;
      cancel();
      pass();
      if (this.#ends.get(key) === ended) this.#ends.delete(key);
    };
    return { begun, end };
  }
}
