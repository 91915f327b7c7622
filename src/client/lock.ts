/**
 * A distributed lock: a value that is written only if the key is absent, and that expires unless it is renewed.
 *
 * The value is the holder's unique id. A client holds the lock only after an acknowledged write. If a write gets no response, the client
 * reads the key. If the client finds its own id there, it rewrites the key with a compare-and-set.
 *
 * A paused process cannot notice in time that its lock has expired. To guard against this, the protected resource must reject any fencing
 * token lower than the highest it has seen (Kleppmann, "How to do distributed locking", 2016).
 */

import type { ClientSession } from './failover.ts';
import { LockFairness } from './lock-fairness.ts';
import type { Key } from './read-result.ts';
import { StoreError } from './store-error.ts';

export interface LockOptions {
  /**
   * The lock expires this many milliseconds after its last renewal, so a crashed holder cannot keep it. The client renews the lock
   * automatically, so the work may take longer than the TTL. Default: 30 seconds.
   */
  readonly ttlMs?: number;
  /** How long to wait while another client holds the lock; 0 tries once. Default: 10 seconds. */
  readonly waitMs?: number;
  /**
   * Makes a client that takes the lock again and again pause for clients that wait. Both sides must set it. Waiters write the short-lived
   * key `<key>#waiting`. Default: false, because the lock is idle during each handover.
   */
  readonly fair?: boolean;
  /** Aborts the wait for the lock. After the lock is acquired, the abort is forwarded to `Held.signal`. */
  readonly signal?: AbortSignal;
}

/** The argument passed to a function that runs under a lock. */
export interface Held {
  /** The fencing token: a string that sorts after the token of every earlier holder. */
  readonly fence: string;
  /** Aborts when the lock may have been lost, or the caller's signal aborts. */
  readonly signal: AbortSignal;
}

interface LockRequestOptions {
  readonly signal: AbortSignal;
  /** Default: the client's timeout. */
  readonly timeoutMs?: number;
}

export interface LockKeyAccess {
  readonly key: Key;
  readonly read: (
    requestOptions: LockRequestOptions,
  ) => Promise<{ readonly holderId: string; readonly version: string } | undefined>;
  /** Writes only if the key has the version `ifVersion`, or is absent if `ifVersion` is undefined. Returns the new version. */
  readonly write: (
    holderId: string,
    options: LockRequestOptions & { readonly ifVersion: string | undefined; readonly ttlMs: number },
  ) => Promise<string>;
  readonly remove: (version: string, requestOptions: LockRequestOptions) => Promise<unknown>;
}

const defaultTtlMs = 30_000;
const defaultWaitMs = 10_000;
/** Maximum polling interval while another client holds the lock. */
const pollMsMax = 500;
/** Maximum backoff between attempts to renew or release the lock. */
const retryMsMax = 100;
/** Maximum time spent on releasing a lock. A lock that is not released in this time expires at the end of its TTL. */
const releaseMsMax = 3_000;
/**
 * Minimum timeout of one request. Request timeouts are a fraction of the TTL, to leave time for failover, but must still be long enough for
 * a normal response.
 */
const timeoutMsMin = 250;
const overtakenAdvice =
  ', and this call was overtaken; to take turns, pass fair: true wherever this lock is taken';

/** Acquires the lock, runs `work`, and releases the lock. Rejects with `LOCKED` if another client still holds the lock after `waitMs`. */
export async function withLock<Result>(
  lock: { readonly access: LockKeyAccess; readonly session: ClientSession },
  work: (lockContext: Held) => Result | Promise<Result>,
  options: LockOptions,
): Promise<Result> {
  const { signal } = options;
  const holder = new LockHolder(lock.access, lock.session, options.ttlMs ?? defaultTtlMs);
  const waitMs = options.waitMs ?? defaultWaitMs;
  const fairness = options.fair === true ? new LockFairness(lock.session, lock.access.key) : undefined;
  const acquisition = holder.acquire(waitMs, signal ?? new AbortController().signal, fairness);
  const version = await acquisition.catch((error: unknown) => {
    void holder.abandon();
    throw error;
  });
  fairness?.onAcquired();
  const lockLost = new AbortController();
  const forwardAbort = (): void => lockLost.abort(signal?.reason);
  signal?.addEventListener('abort', forwardAbort);
  if (signal?.aborted === true) forwardAbort();
  const workDone = new AbortController();
  const renewal = holder.renewUntil(workDone.signal, () => {
    lockLost.abort(
      new StoreError('LOCK_LOST', 'the lock was not renewed in time, and another client may hold it now', {
        key: lock.access.key,
      }),
    );
  });
  try {
    return await work({ fence: toFencingToken(version), signal: lockLost.signal });
  } finally {
    signal?.removeEventListener('abort', forwardAbort);
    workDone.abort();
    await renewal;
    await holder.release();
    fairness?.onReleased();
  }
}

class LockHolder {
  readonly #access: LockKeyAccess;
  readonly #session: ClientSession;
  readonly #ttlMs: number;
  readonly #holderId: string;
  /** The latest version of the key that this holder is known to have written. */
  #version = '';
  /** True if the last write got no response, so the key may contain this holder's id. */
  #isOutcomeUnknown = false;
  /** The earliest time at which the lock can expire: one TTL after the start of the last successful write. */
  #expiryDeadline = 0;

  constructor(key: LockKeyAccess, session: ClientSession, ttlMs: number) {
    this.#access = key;
    this.#session = session;
    this.#ttlMs = ttlMs;
    this.#holderId = session.randomId();
  }

  /** Returns the version of the write that acquired the lock. */
  async acquire(waitMs: number, signal: AbortSignal, fairness: LockFairness | undefined): Promise<string> {
    const deadline = this.#session.deadlineAfter(waitMs);
    if (fairness !== undefined && !(await fairness.giveWay(deadline, signal)))
      throw this.#createLockedError("it is another client's turn to hold the lock");
    let ifVersion: string | undefined;
    let wasSlow = false;
    let firstHolderId: string | undefined;
    let isOvertaken = false;
    let hasSkippedSleep = false;
    for (;;) {
      const failure = await this.#write(ifVersion, { signal });
      if (failure === undefined) {
        if (this.#safeRemainingMs > 0) return this.#version;
        if (wasSlow && this.#session.remainingMs(deadline) <= 0)
          throw new StoreError(
            'LOCK_LOST',
            'acquiring the lock used up most of its TTL because the nodes are slow; increase ttlMs',
            { key: this.#access.key },
          );
        // The write was so slow that most of the TTL has elapsed, so renew the lock before the work starts.
        wasSlow = true;
        ifVersion = this.#version;
        continue;
      }
      for (;;) {
        const current = await this.#access.read({ signal });
        ifVersion = current?.holderId === this.#holderId ? current.version : undefined;
        if (ifVersion !== undefined) break;
        firstHolderId ??= current?.holderId;
        isOvertaken ||= current !== undefined && current.holderId !== firstHolderId;
        if (this.#session.remainingMs(deadline) <= 0) {
          if (failure.outcome === 'unknown') throw failure;
          throw this.#createLockedError(`another client holds the lock${isOvertaken ? overtakenAdvice : ''}`);
        }
        fairness?.onWaiting();
        // Try a free lock at once, but not twice in a row: in a region that lags, reads may keep missing the holder.
        hasSkippedSleep = current === undefined && !hasSkippedSleep;
        if (hasSkippedSleep) break;
        await this.#session.sleepWithJitter(pollMsMax, signal);
      }
    }
  }

  #createLockedError(message: string): StoreError {
    return new StoreError('LOCKED', message, { outcome: 'conflict', key: this.#access.key });
  }

  /** Keeps renewing the lock until `doneSignal` aborts. Calls `onLost` and stops if the lock may have been lost. Never rejects. */
  async renewUntil(doneSignal: AbortSignal, onLost: () => void): Promise<void> {
    const controller = new AbortController();
    const stop = (): void => controller.abort();
    doneSignal.addEventListener('abort', stop);
    const reportLost = (): void => {
      stop();
      onLost();
    };
    const startExpiryTimer = (): (() => void) => this.#session.setTimer(this.#safeRemainingMs, reportLost);
    let cancelTimer = startExpiryTimer();
    try {
      for (;;) {
        await this.#session.sleep(this.#ttlMs / 3, controller.signal);
        const isRenewed = await this.#renew(controller.signal);
        cancelTimer();
        if (!isRenewed) return reportLost();
        cancelTimer = startExpiryTimer();
      }
    } catch (error) {
      if (!controller.signal.aborted) throw error;
    } finally {
      cancelTimer();
      doneSignal.removeEventListener('abort', stop);
    }
  }

  /** Releases the lock if it is still held. This is best effort, and never rejects. */
  async release(): Promise<void> {
    const remainingMs = Math.min(this.#session.remainingMs(this.#expiryDeadline), releaseMsMax);
    const controller = new AbortController();
    const cancelTimer = this.#session.setTimer(remainingMs, () => controller.abort());
    const requestOptions = { signal: controller.signal, timeoutMs: Math.max(remainingMs / 4, timeoutMsMin) };
    try {
      while (!(await this.#tryRemove(requestOptions))) {
        // An unacknowledged renewal may have created a newer version.
        if (!(await this.#isStillHeld(requestOptions))) return;
        await this.#session.sleepWithJitter(retryMsMax, controller.signal);
      }
    } catch {
      // Ignore the failure: the work is done, and the lock will expire.
    } finally {
      cancelTimer();
    }
  }

  /**
   * Cleans up after a failed `acquire`. An unacknowledged write may have taken the lock. If so, this method releases the lock, so that
   * other clients need not wait for it to expire. Never rejects.
   */
  async abandon(): Promise<void> {
    if (!this.#isOutcomeUnknown) return;
    try {
      // Wait first, because the write may still be in flight.
      await this.#session.sleep(pollMsMax, undefined);
      const { signal } = new AbortController();
      if (!(await this.#isStillHeld({ signal, timeoutMs: releaseMsMax }))) return;
      this.#expiryDeadline = this.#session.deadlineAfter(this.#ttlMs);
      await this.release();
    } catch {
      // Ignore the failure: the lock will expire.
    }
  }

  /**
   * How much longer the work may safely run: the time until the lock can expire, minus a margin for stopping the work. The margin is a
   * quarter of the TTL.
   */
  get #safeRemainingMs(): number {
    return this.#session.remainingMs(this.#expiryDeadline) - this.#ttlMs / 4;
  }

  async #tryRemove(requestOptions: LockRequestOptions): Promise<boolean> {
    try {
      await this.#access.remove(this.#version, requestOptions);
      return true;
    } catch (error) {
      if (isConflictOrUnknown(error)) return false;
      throw error;
    }
  }

  /** Renews the lock, retrying until the outcome is known or the signal aborts. Returns false if the lock is lost. */
  async #renew(signal: AbortSignal): Promise<boolean> {
    const requestOptions = { signal, timeoutMs: Math.max(this.#ttlMs / 8, timeoutMsMin) };
    for (;;) {
      try {
        if ((await this.#write(this.#version, requestOptions)) === undefined) return true;
        if (!(await this.#isStillHeld(requestOptions))) return false;
      } catch {
        // No node can serve the request now; retry.
        signal.throwIfAborted();
      }
      await this.#session.sleepWithJitter(retryMsMax, signal);
    }
  }

  /** Reads the key, and returns whether it still contains this holder's id. If so, updates `#version`. */
  async #isStillHeld(requestOptions: LockRequestOptions): Promise<boolean> {
    const current = await this.#access.read(requestOptions);
    if (current?.holderId !== this.#holderId) return false;
    this.#version = current.version;
    return true;
  }

  /**
   * Acquires or renews the lock with one conditional write. Returns undefined on success. Returns the error if its outcome is `conflict` or
   * `unknown`, and throws any other error.
   */
  async #write(
    ifVersion: string | undefined,
    requestOptions: LockRequestOptions,
  ): Promise<StoreError | undefined> {
    const deadline = this.#session.deadlineAfter(this.#ttlMs);
    this.#isOutcomeUnknown = true;
    try {
      this.#version = await this.#access.write(this.#holderId, {
        ...requestOptions,
        ifVersion,
        ttlMs: this.#ttlMs,
      });
      this.#expiryDeadline = deadline;
      return undefined;
    } catch (error) {
      this.#isOutcomeUnknown = !(error instanceof StoreError) || error.outcome === 'unknown';
      if (isConflictOrUnknown(error)) return error;
      throw error;
    }
  }
}

/** Whether a write failed with the outcome `conflict` or `unknown`. In both cases, the key's version may have changed. */
function isConflictOrUnknown(error: unknown): error is StoreError {
  return error instanceof StoreError && (error.outcome === 'conflict' || error.outcome === 'unknown');
}

/** Converts a version to a fencing token. Its timestamp and counter are zero-padded, so that tokens can be compared as strings. */
function toFencingToken(version: string): string {
  return version.replace(
    /^(\d+)-(\d+)/,
    (_, time: string, counter: string) => `${time.padStart(15, '0')}-${counter.padStart(5, '0')}`,
  );
}
