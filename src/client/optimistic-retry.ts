/** The retry loop of optimistic updates: read, compute, write conditionally, and start again after a conflict. */

import type { ClientSession } from './failover.ts';
import type { Key } from './read-result.ts';
import { encodeKey } from './key-path.ts';
import { acquireLease } from './update-leases.ts';
import type { RequestOptions } from './options.ts';
import { StoreError, withOutcome } from './store-error.ts';

/** The bounds of the exponential backoff after a conflict. */
const conflictBackoffMsMin = 4;
const conflictBackoffMsMax = 250;

/**
 * Runs an optimistic update until it succeeds without a conflict. On each attempt, `readAndCompute` reads the keys and returns a function that
 * performs the write. Rejects with `BUSY` if conflicts persist until the timeout.
 */
export async function retryOnConflict<Result>(
  session: ClientSession,
  keys: readonly Key[],
  { signal, timeoutMs }: Pick<RequestOptions, 'signal' | 'timeoutMs'>,
  readAndCompute: (remainingOptions: () => RequestOptions) => Promise<() => Promise<Result>>,
): Promise<Result> {
  const deadline = session.deadlineAfter(timeoutMs);
  const remainingMs = (): number => session.remainingMs(deadline);
  const remainingOptions = (): RequestOptions => ({
    timeoutMs: Math.max(1, remainingMs()),
    ...(signal === undefined ? {} : { signal }),
  });
  const encodedKeys = keys.map(encodeKey);
  const lock = session.updateQueues.acquire(encodedKeys);
  const queueLengths = encodedKeys.map((key) => session.updateQueues.lengthOf(key));
  const busiestKey = keys[queueLengths.indexOf(Math.max(...queueLengths))];
  let releaseLease: (() => void) | undefined;
  try {
    await session.sleep(remainingMs(), signal, lock.acquired);
    if (remainingMs() <= 0) throw createContentionError(busiestKey);
    for (let backoffMs = conflictBackoffMsMin; ; backoffMs = Math.min(2 * backoffMs, conflictBackoffMsMax)) {
      const write = await readAndCompute(remainingOptions).catch((error: unknown) => {
        const isReadError = error instanceof StoreError && error.outcome === undefined;
        throw isReadError ? withOutcome(error, 'not-applied') : error;
      });
      try {
        return await write();
      } catch (error) {
        const isConflict = error instanceof StoreError && error.outcome === 'conflict';
        if (!isConflict) throw error;
        if (remainingMs() <= backoffMs) throw createContentionError(error.key, error);
      }
      if (releaseLease === undefined) {
        releaseLease = await acquireLease(session, keys, { waitMs: remainingMs(), signal });
        if (releaseLease !== undefined) continue;
      }
      await session.sleepWithJitter(backoffMs, signal);
    }
  } finally {
    lock.release();
    releaseLease?.();
  }
}

function createContentionError(key: Key | undefined, cause?: StoreError): StoreError {
  const message =
    'timed out because other clients kept changing this key: under high contention, use add() or command(), which also work in a transaction';
  return new StoreError('BUSY', message, { outcome: 'not-applied', key, cause });
}
