/**
 * A lock around some work: a value that is written only if the key has none, and that expires unless it is renewed.
 *
 * Each holder writes a name of its own. So a write without an answer does no harm: the holder finds its name in the
 * key, and writes it again under the condition that it is still there. Only such an answer counts as having the lock.
 *
 * A process that stands still can't notice in time that its lock has expired. A resource is safe from it if it refuses
 * a lower fence than it has seen (Kleppmann, "How to do distributed locking", 2016).
 */

import type { Failover } from './failover.ts';
import { StoreError } from './store-error.ts';

export interface LockOptions {
  /**
   * The time that the lock outlives a holder that dies; 30 seconds unless told. A living holder renews it, so the work
   * may take longer.
   */
  readonly ttlMs?: number;
  /** The wait while another has the lock; 10 seconds unless told, and 0 to try once. */
  readonly waitMs?: number;
  /** Ends the waiting, and fires the signal of the work. */
  readonly signal?: AbortSignal;
}

/** The arguments of the work under a lock. */
export interface Held {
  /** Text that sorts after that of every earlier holder. */
  readonly fence: string;
  /** Fires when the lock may be lost. */
  readonly signal: AbortSignal;
}

/** The limits of a request for the key of a lock. */
interface LockPatience {
  readonly signal: AbortSignal;
  /** The default is that of the client. */
  readonly timeoutMs?: number;
}

export interface LockKey {
  readonly read: (
    patience: LockPatience,
  ) => Promise<{ readonly name: string; readonly version: string } | undefined>;
  /** Writes only over the given version, or where there is no value, and answers the new version. */
  readonly write: (
    name: string,
    options: LockPatience & { readonly over: string | undefined; readonly ttlMs: number },
  ) => Promise<string>;
  readonly remove: (version: string, patience: LockPatience) => Promise<unknown>;
}

const ttlMsDefault = 30_000;
const waitMsDefault = 10_000;
/** The longest pause between two looks at the key of a lock that another has. */
const lookMsMax = 500;
/** The longest pause between two attempts to renew. */
const retryMsMax = 100;
/** Releasing is tried for so long: a lock ends by itself after that. */
const releaseMsMax = 3_000;
/** A node that hangs must leave time to ask another one, but an answer takes its time too. */
const patienceMsMin = 250;

/** Rejects with `LOCKED` if another keeps the lock, and otherwise settles as the work does. */
export async function workUnderLock<Result>(
  lock: { readonly key: LockKey; readonly failover: Failover },
  work: (held: Held) => Result | Promise<Result>,
  options: LockOptions,
): Promise<Result> {
  const { signal } = options;
  const holder = new LockHolder(lock.key, lock.failover, options.ttlMs ?? ttlMsDefault);
  const waitMs = options.waitMs ?? waitMsDefault;
  const acquiring = holder.acquire(waitMs, signal ?? new AbortController().signal);
  const version = await acquiring.catch((error: unknown) => {
    void holder.withdraw();
    throw error;
  });
  const losing = new AbortController();
  const passOn = (): void => losing.abort(signal?.reason);
  signal?.addEventListener('abort', passOn);
  if (signal?.aborted === true) passOn();
  const ending = new AbortController();
  const renewing = holder.renewUntil(ending.signal, () => {
    losing.abort(new StoreError('LOCK_LOST', 'the lock was not renewed in time, and may be that of another'));
  });
  try {
    return await work({ fence: fenceOf(version), signal: losing.signal });
  } finally {
    signal?.removeEventListener('abort', passOn);
    ending.abort();
    await renewing;
    await holder.release();
  }
}

class LockHolder {
  readonly #key: LockKey;
  readonly #failover: Failover;
  readonly #ttlMs: number;
  readonly #name: string;
  /** The last version that this holder knows to be its own. */
  #version = '';
  /** A write got no answer, so the key may have this holder's name. */
  #isUnsure = false;
  /** The time until which no other client can have the lock, counted from when the write began. */
  #deadline = 0;

  constructor(key: LockKey, failover: Failover, ttlMs: number) {
    this.#key = key;
    this.#failover = failover;
    this.#ttlMs = ttlMs;
    this.#name = failover.randomName();
  }

  /** Answers the version under which the lock was got. */
  async acquire(waitMs: number, signal: AbortSignal): Promise<string> {
    const deadline = this.#failover.deadlineAfter(waitMs);
    let over: string | undefined;
    let wasLate = false;
    for (;;) {
      const failure = await this.#write(over, { signal });
      if (failure === undefined) {
        if (this.#safeMs > 0) return this.#version;
        if (wasLate && this.#failover.remainingMs(deadline) <= 0)
          throw new StoreError('LOCK_LOST', 'the nodes answer too slowly for a lock with this ttlMs');
        // Nodes that hang have used up the time of this lock, so it is renewed before the work begins.
        wasLate = true;
        over = this.#version;
        continue;
      }
      for (;;) {
        const found = await this.#key.read({ signal });
        over = found?.name === this.#name ? found.version : undefined;
        if (over !== undefined) break;
        if (this.#failover.remainingMs(deadline) <= 0) {
          if (failure.outcome === 'unknown') throw failure;
          throw new StoreError('LOCKED', 'another has the lock', { outcome: 'conflict' });
        }
        await this.#failover.restAtMost(lookMsMax, signal);
        if (found === undefined) break;
      }
    }
  }

  /** Renews the lock until the signal fires, or until it may be lost. Never rejects. */
  async renewUntil(ending: AbortSignal, onLost: () => void): Promise<void> {
    const stopping = new AbortController();
    const stop = (): void => stopping.abort();
    ending.addEventListener('abort', stop);
    const lose = (): void => {
      stop();
      onLost();
    };
    const watchTime = (): (() => void) => this.#failover.after(this.#safeMs, lose);
    let cancel = watchTime();
    try {
      for (;;) {
        await this.#failover.rest(this.#ttlMs / 3, stopping.signal);
        const isRenewed = await this.#renew(stopping.signal);
        cancel();
        if (!isRenewed) return lose();
        cancel = watchTime();
      }
    } catch (error) {
      if (!stopping.signal.aborted) throw error;
    } finally {
      cancel();
      ending.removeEventListener('abort', stop);
    }
  }

  /** Gives the lock back if it is still there and a node answers. Never rejects. */
  async release(): Promise<void> {
    const leftMs = Math.min(this.#failover.remainingMs(this.#deadline), releaseMsMax);
    const giving = new AbortController();
    const cancel = this.#failover.after(leftMs, () => giving.abort());
    const patience = { signal: giving.signal, timeoutMs: Math.max(leftMs / 4, patienceMsMin) };
    try {
      while (!(await this.#isRemoved(patience))) {
        // A renewal without an answer may have made another version.
        if (!(await this.#isStillHeld(patience))) return;
        await this.#failover.restAtMost(retryMsMax, giving.signal);
      }
    } catch {
      // The work is done, and the lock ends by itself.
    } finally {
      cancel();
    }
  }

  /** Gives back a lock that a write without an answer may have got: others would wait for it in vain. Never rejects. */
  async withdraw(): Promise<void> {
    if (!this.#isUnsure) return;
    try {
      // The write may still be on its way.
      await this.#failover.rest(lookMsMax, undefined);
      const { signal } = new AbortController();
      if (!(await this.#isStillHeld({ signal, timeoutMs: releaseMsMax }))) return;
      this.#deadline = this.#failover.deadlineAfter(this.#ttlMs);
      await this.release();
    } catch {
      // The lock ends by itself.
    }
  }

  /** The time for which the lock is certainly held, less a quarter of the TTL in which the work can stop. */
  get #safeMs(): number {
    return this.#failover.remainingMs(this.#deadline) - this.#ttlMs / 4;
  }

  async #isRemoved(patience: LockPatience): Promise<boolean> {
    try {
      await this.#key.remove(this.#version, patience);
      return true;
    } catch (error) {
      if (isOpen(error)) return false;
      throw error;
    }
  }

  /** Returns false if the lock is lost. Goes on until there is an answer, or the signal fires. */
  async #renew(signal: AbortSignal): Promise<boolean> {
    const patience = { signal, timeoutMs: Math.max(this.#ttlMs / 8, patienceMsMin) };
    for (;;) {
      try {
        if ((await this.#write(this.#version, patience)) === undefined) return true;
        if (!(await this.#isStillHeld(patience))) return false;
      } catch {
        // No node can tell now, so it is tried again.
        signal.throwIfAborted();
      }
      await this.#failover.restAtMost(retryMsMax, signal);
    }
  }

  /** Learns the version that the key has. */
  async #isStillHeld(patience: LockPatience): Promise<boolean> {
    const found = await this.#key.read(patience);
    if (found?.name !== this.#name) return false;
    this.#version = found.version;
    return true;
  }

  /** Returns undefined once the lock is held for another while, or why that is not certain. */
  async #write(over: string | undefined, patience: LockPatience): Promise<StoreError | undefined> {
    const deadline = this.#failover.deadlineAfter(this.#ttlMs);
    this.#isUnsure = true;
    try {
      this.#version = await this.#key.write(this.#name, { ...patience, over, ttlMs: this.#ttlMs });
      this.#deadline = deadline;
      return undefined;
    } catch (error) {
      this.#isUnsure = !(error instanceof StoreError) || error.outcome === 'unknown';
      if (isOpen(error)) return error;
      throw error;
    }
  }
}

/** Whether the key may have another version now, perhaps by this very write. */
function isOpen(error: unknown): error is StoreError {
  return error instanceof StoreError && (error.outcome === 'conflict' || error.outcome === 'unknown');
}

/** Versions are ordered by a time and a counter, and then as text. */
function fenceOf(version: string): string {
  return version.replace(
    /^(\d+)-(\d+)/,
    (_, time: string, counter: string) => `${time.padStart(15, '0')}-${counter.padStart(5, '0')}`,
  );
}
