/**
 * A rate limit with a fixed window: a counter that expires at the end of the window.
 *
 * The counter goes down, since a node can refuse a sum that is too small. An addition sets the expiry of a new counter only.
 * So one that was reset by `put`, or started with a longer window, gets its expiry here, and no limit blocks for ever.
 */

import type { Failover } from './failover.ts';
import type { Found } from './found.ts';
import { StoreError } from './store-error.ts';
import { writtenAtMsOf } from './stored-siblings.ts';

/** The answer of `limit`. */
export interface Limited {
  readonly isAllowed: boolean;
  /** The uses that are left now. */
  readonly left: number;
  /** The time until the next attempt; 0 if it is allowed. */
  readonly retryAfterMs: number;
}

export interface LimitRule {
  readonly count: number;
  readonly perMs: number;
}

/** The key of a limit. Calls whose condition does not hold are rejected with the outcome `conflict`. */
export interface LimitCounter {
  /** Subtracts one unless that leaves less than `least`, and returns the new value. */
  readonly decrement: (least: number, ttlMs: number) => Promise<number>;
  readonly read: () => Promise<Found<string> | undefined>;
  /** Both apply only to the version that was found. An expiry that has passed is a conflict too. */
  readonly expireAt: (found: Found<string>, expiresAtMs: number) => Promise<unknown>;
  readonly remove: (found: Found<string>) => Promise<unknown>;
}

/** A window may end between the refusal and the read that follows it. */
const attemptsMax = 3;

/** Counts a use. Throws a `RangeError` for a rule that is none. */
export async function countUse(counter: LimitCounter, failover: Failover, rule: LimitRule): Promise<Limited> {
  const { count, perMs } = checkedRule(rule);
  for (let attempt = 1; attempt <= attemptsMax; attempt++) {
    const value = await counter.decrement(-count, perMs).catch(ignoreConflict);
    if (value !== undefined) {
      if (value >= -1 && perMs !== Infinity) await startWindow(counter, perMs);
      return { isAllowed: true, left: count + value, retryAfterMs: 0 };
    }
    const found = await counter.read();
    if (found === undefined && count === 0) return refused(perMs);
    if (found === undefined) continue;
    // The window started with the last counted use at the latest. Both times are the nodes', so this clock does not matter.
    const { expiresAtMs = Infinity } = found;
    const endMs = Math.min(expiresAtMs, writtenAtMsOf(found.version) + perMs);
    if (endMs === expiresAtMs || (await counter.expireAt(found, endMs).catch(ignoreConflict)) !== undefined)
      return refused(Math.min(Math.ceil(failover.wallMsUntil(endMs)), perMs));
    // That time has passed. If another client has written the counter instead, this deletes nothing.
    await counter.remove(found).catch(ignoreConflict);
  }
  return refused(0);
}

/** Gives a counter without an expiry that of its first use. */
async function startWindow(counter: LimitCounter, perMs: number): Promise<void> {
  try {
    const found = await counter.read();
    if (found !== undefined && found.expiresAtMs === undefined)
      await counter.expireAt(found, writtenAtMsOf(found.version) + perMs);
  } catch (error) {
    // The use is counted and allowed. The first refusal sets the expiry.
    if (!(error instanceof StoreError)) throw error;
  }
}

function refused(retryAfterMs: number): Limited {
  return { isAllowed: false, left: 0, retryAfterMs: Math.max(1, retryAfterMs) };
}

function ignoreConflict(error: unknown): undefined {
  if (error instanceof StoreError && error.outcome === 'conflict') return undefined;
  throw error;
}

/** Programs without types pass settings as the environment has them: as text, or not at all. */
function checkedRule(rule: Readonly<Record<keyof LimitRule, unknown>>): LimitRule {
  const [count, perMs] = [numberOf(rule.count), numberOf(rule.perMs)];
  if (!Number.isSafeInteger(count) || count < 0)
    throw new RangeError(`count must be a whole number of 0 or more, and is ${String(rule.count)}`);
  if (!(perMs >= 1))
    throw new RangeError(`perMs must be a time of 1 ms or more, and is ${String(rule.perMs)}`);
  return { count, perMs: Math.ceil(perMs) };
}

function numberOf(setting: unknown): number {
  if (typeof setting === 'number') return setting;
  return typeof setting === 'string' && setting.trim() !== '' ? Number(setting) : NaN;
}
