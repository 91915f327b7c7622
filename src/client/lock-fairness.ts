/**
 * The option `fair` of a lock: keeps a client that takes one lock again and again from starving its waiters.
 *
 * A waiter keeps writing a short-lived marker key. A looping client reads the marker now and then, and pauses if it exists. The marker is
 * only a hint: mutual exclusion does not depend on it, and its errors are ignored.
 */

import type { ClientRequest, ClientSession } from './failover.ts';
import { encodeKey } from './key-path.ts';
import type { Key } from './read-result.ts';

/** A looping client looks for waiters this often. A handover at every release would cost each job a poll. */
const checkIntervalMs = 2_000;
/** This is longer than a waiter's slowest poll. */
const pauseMs = 750;
const markerTtlMs = 2_000;
/** With a poll added, this is still well within the marker's TTL. A shorter wait writes no marker. */
const markIntervalMs = 700;

/** Acquisitions of one lock, each within `pauseMs` of the last release. */
interface Streak {
  readonly checkAtMs: number;
  readonly endsAtMs: number;
  /** Whether the client leaves the lock to others until the streak ends. */
  readonly isPaused: boolean;
}

/** Each client's streaks by marker path, in the order of their end. They expire without timers, which workerd would drop. */
const streaksBySession = new WeakMap<ClientSession, Map<string, Streak>>();

/** The state of one call of `lock`. */
export class LockFairness {
  readonly #session: ClientSession;
  readonly #path: string;
  readonly #streaks: Map<string, Streak>;
  #checkAtMs: number | undefined;
  #markAtMs: number;

  constructor(session: ClientSession, key: Key) {
    this.#session = session;
    // A suffix keeps the marker under the lock's permissions.
    this.#path = `/kv/${encodeKey(key)}%23waiting`;
    this.#streaks = streaksBySession.get(session) ?? new Map<string, Streak>();
    streaksBySession.set(session, this.#streaks);
    this.#markAtMs = session.deadlineAfter(markIntervalMs);
  }

  /** Pauses if it is another client's turn. Returns false if that turn lasts beyond the deadline. */
  async giveWay(deadline: number, signal: AbortSignal): Promise<boolean> {
    const session = this.#session;
    for (const [path, { endsAtMs }] of this.#streaks) {
      if (session.remainingMs(endsAtMs) > 0) break;
      this.#streaks.delete(path);
    }
    let streak = this.#streaks.get(this.#path);
    if (streak?.isPaused === false && session.remainingMs(streak.checkAtMs) <= 0) {
      const isPaused = (await this.#send({ method: 'GET', path: this.#path, signal })) === 200;
      streak = this.#extendStreak({ checkAtMs: session.deadlineAfter(checkIntervalMs), isPaused });
    }
    if (streak?.isPaused !== true) {
      this.#checkAtMs = streak?.checkAtMs;
      return true;
    }
    await session.sleep(Math.max(0, session.remainingMs(Math.min(streak.endsAtMs, deadline))), signal);
    return streak.endsAtMs <= deadline;
  }

  onWaiting(): void {
    this.#checkAtMs = undefined;
    if (this.#session.remainingMs(this.#markAtMs) > 0) return;
    this.#markAtMs = this.#session.deadlineAfter(markIntervalMs);
    void this.#send({ method: 'PUT', path: `${this.#path}?ttl=${markerTtlMs}`, body: '1' });
  }

  onAcquired(): void {
    this.#checkAtMs ??= this.#session.deadlineAfter(checkIntervalMs);
  }

  onReleased(): void {
    this.#extendStreak({ checkAtMs: this.#checkAtMs ?? 0, isPaused: false });
  }

  #extendStreak(state: Omit<Streak, 'endsAtMs'>): Streak {
    const streak = { ...state, endsAtMs: this.#session.deadlineAfter(pauseMs) };
    this.#streaks.delete(this.#path);
    this.#streaks.set(this.#path, streak);
    return streak;
  }

  /** Returns the status of the response; undefined after an error. */
  async #send(request: ClientRequest): Promise<number | undefined> {
    const sending = this.#session.send({ ...request, timeoutMs: markerTtlMs, skipsQueue: true });
    return (await sending.catch(() => undefined))?.status;
  }
}
