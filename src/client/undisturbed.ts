/** The retry loop of optimistic updates: read, compute, write conditionally, and start again after a conflict. */

import type { Failover } from './failover.ts';
import type { Key } from './found.ts';
import { pathOf } from './key-path.ts';
import { takeLeaseAtNode } from './update-leases.ts';
import type { RequestOptions } from './options.ts';
import { StoreError, withOutcome } from './store-error.ts';

/** The bounds of the exponential backoff after a conflict. */
const conflictRestMsMin = 4;
const conflictRestMsMax = 250;

/**
 * Runs an optimistic update until it succeeds without a conflict. On each attempt, `prepare` reads the keys and returns a function that
 * performs the write. Rejects with `BUSY` if conflicts persist until the timeout.
 */
export async function untilUndisturbed<Result>(
  failover: Failover,
  keys: readonly Key[],
  { signal, timeoutMs }: Pick<RequestOptions, 'signal' | 'timeoutMs'>,
  prepare: (inTime: () => RequestOptions) => Promise<() => Promise<Result>>,
): Promise<Result> {
  const deadline = failover.deadlineAfter(timeoutMs);
  const leftMs = (): number => failover.remainingMs(deadline);
  const inTime = (): RequestOptions => ({
    timeoutMs: Math.max(1, leftMs()),
    ...(signal === undefined ? {} : { signal }),
  });
  const lock = failover.updateQueues.take(keys.map(pathOf));
  let endAtNode: (() => void) | undefined;
  try {
    await failover.rest(leftMs(), signal, lock.begun);
    if (leftMs() <= 0) throw crowded();
    for (let restMs = conflictRestMsMin; ; restMs = Math.min(2 * restMs, conflictRestMsMax)) {
      const write = await prepare(inTime).catch((error: unknown) => {
        const isOfRead = error instanceof StoreError && error.outcome === undefined;
        throw isOfRead ? withOutcome(error, 'not-applied') : error;
      });
      try {
        return await write();
      } catch (error) {
        const isConflict = error instanceof StoreError && error.outcome === 'conflict';
        if (!isConflict) throw error;
        if (leftMs() <= restMs) throw crowded(error);
      }
      if (endAtNode === undefined) {
        endAtNode = await takeLeaseAtNode(failover, keys, { waitMs: leftMs(), signal });
        if (endAtNode !== undefined) continue;
      }
      await failover.restAtMost(restMs, signal);
    }
  } finally {
    lock.end();
    endAtNode?.();
  }
}

function crowded(cause?: StoreError): StoreError {
  const message =
    'timed out because other clients kept changing this key: under high contention, use add() or a Lua script';
  return new StoreError('BUSY', message, { outcome: 'not-applied', cause });
}
