/**
 * A fixed-window rate limiter: a counter that expires at the end of the window.
 *
 * The counter counts down from zero, so that clients and nodes of all releases share a limit: before 0.7.0, `add` could enforce a minimum
 * but not a maximum.
 *
 * `add` sets the expiry only when it creates the counter. So a counter that was reset with `put` may have no expiry, and one that was
 * created with a longer window may expire too late. The client corrects the expiry in both cases, so that a limit never blocks forever.
 */

import type { ClientSession } from './failover.ts';
import type { Found } from './read-result.ts';
import { StoreError } from './store-error.ts';
import { parseVersionTimestampMs } from './stored-siblings.ts';

/** The result of `limit`. */
export interface Limited {
  readonly isAllowed: boolean;
  /** The number of uses left in this window. After a refusal, it is less than the refused `cost`. */
  readonly left: number;
  /** How long to wait before trying again, in milliseconds; 0 if this use is allowed. */
  readonly retryAfterMs: number;
}

export interface LimitRule {
  readonly count: number;
  readonly perMs: number;
  readonly cost?: number | undefined;
}

/** The operations on a limiter's key. An operation whose condition does not hold rejects with the outcome `conflict`. */
export interface LimitCounter {
  /** Subtracts `amount` and returns the new value. The condition is that the new value is at least `least`. */
  readonly decrement: (
    amount: number,
    options: { readonly least: number; readonly ttlMs: number },
  ) => Promise<number>;
  readonly read: () => Promise<Found<string> | undefined>;
  /** `expireAt` and `remove` are conditional on the version in `current`. An `expiresAtMs` in the past also causes a conflict. */
  readonly expireAt: (current: Found<string>, expiresAtMs: number) => Promise<unknown>;
  readonly remove: (current: Found<string>) => Promise<unknown>;
}

/** Maximum attempts to count a use. A retry is needed if the window expires between a rejected decrement and the following read. */
const attemptsMax = 3;

/** Counts `cost` uses, or none if they are not all allowed. Throws a `RangeError` for an invalid rule. */
export async function checkRateLimit(
  counter: LimitCounter,
  session: ClientSession,
  rule: LimitRule,
): Promise<Limited> {
  const { count, perMs, cost = 1 } = validateRule(rule);
  for (let attempt = 1; attempt <= attemptsMax; attempt++) {
    const value = await counter.decrement(cost, { least: -count, ttlMs: perMs }).catch(ignoreConflict);
    if (value !== undefined) {
      if (value >= -cost && perMs !== Infinity) await startWindow(counter, perMs);
      return { isAllowed: true, left: count + value, retryAfterMs: 0 };
    }
    const current = await counter.read();
    if (current === undefined && count === 0) return createDenial(perMs);
    if (current === undefined) continue;
    // The counter may have been reset since the refusal, so it may now show more than was left.
    const left = Math.max(0, Math.min(count + Number(current.value), cost - 1)) || 0;
    // The window started no later than the counter's last write, so it ends at most `perMs` after that write. The expiry and the write time
    // both come from the nodes, so the local clock does not matter.
    const { expiresAtMs = Infinity } = current;
    const windowEndMs = Math.min(expiresAtMs, parseVersionTimestampMs(current.version) + perMs);
    if (
      windowEndMs === expiresAtMs ||
      (await counter.expireAt(current, windowEndMs).catch(ignoreConflict)) !== undefined
    )
      return createDenial(Math.min(Math.ceil(session.wallMsUntil(windowEndMs)), perMs), left);
    // A conflict means that the window has ended, so delete the counter. If another client's write caused the conflict instead, the version
    // no longer matches and nothing is deleted.
    await counter.remove(current).catch(ignoreConflict);
  }
  return createDenial(0);
}

/** If the counter has no expiry, makes it expire `perMs` after its last write. */
async function startWindow(counter: LimitCounter, perMs: number): Promise<void> {
  try {
    const current = await counter.read();
    if (current !== undefined && current.expiresAtMs === undefined)
      await counter.expireAt(current, parseVersionTimestampMs(current.version) + perMs);
  } catch (error) {
    // Ignore a failed request, because this use is already counted and allowed. The first rejected use will set the expiry.
    if (!(error instanceof StoreError)) throw error;
  }
}

function createDenial(retryAfterMs: number, left = 0): Limited {
  return { isAllowed: false, left, retryAfterMs: Math.max(1, retryAfterMs) };
}

function ignoreConflict(error: unknown): undefined {
  if (error instanceof StoreError && error.outcome === 'conflict') return undefined;
  throw error;
}

/** Validates a rule. JavaScript callers may pass the values of environment variables, which are strings or undefined. */
function validateRule(rule: { readonly [Name in keyof LimitRule]: unknown }): LimitRule {
  const [count, perMs] = [toNumber(rule.count), toNumber(rule.perMs)];
  if (!Number.isSafeInteger(count) || count < 0)
    throw new RangeError(`count must be a non-negative integer, not ${String(rule.count)}`);
  if (!(perMs >= 1)) throw new RangeError(`perMs must be at least 1 ms, not ${String(rule.perMs)}`);
  const cost = rule.cost === undefined ? undefined : toNumber(rule.cost);
  if (cost !== undefined && !(Number.isInteger(cost) && cost >= 0 && cost <= count))
    throw new RangeError(`cost must be an integer from 0 to count (${count}), not ${String(rule.cost)}`);
  return { count, perMs: Math.ceil(perMs), cost };
}

function toNumber(setting: unknown): number {
  if (typeof setting === 'number') return setting;
  return typeof setting === 'string' && setting.trim() !== '' ? Number(setting) : NaN;
}
