/** The retry loop of optimistic updates: read, compute, write conditionally, and start again after a conflict. */

import type { ClientSession } from './failover.ts';
import { isMissing, parseVersion, type Key } from './read-result.ts';
import { encodeKey } from './key-path.ts';
import { sendKeyRequest } from './key-request.ts';
import { acquireLease } from './update-leases.ts';
import type { RequestOptions } from './options.ts';
import type { QueueTicket } from './request-queue.ts';
import { namingKey, StoreError, withOutcome } from './store-error.ts';
import { parseStoredValue } from './stored-value.ts';
import type { KeyRead } from './transaction.ts';
import type { KeyAccess } from './update-queues.ts';

/** The bounds of the exponential backoff after a conflict. */
const conflictBackoffMsMin = 4;
const conflictBackoffMsMax = 250;

/**
 * A lease is exclusive, so it covers only the written keys at first. After this many conflicts it also covers the keys that are only read,
 * whose writers would otherwise starve the update.
 */
const conflictsBeforeLeasingReads = 3;

/** Updates that queue in this process never conflict, so no node would see their hot key. Reads report a queue of at least this length. */
const reportedQueueLengthMin = 8;

/** An update that has been computed, but not yet sent. */
export interface Attempt<Result> {
  readonly writtenKeys: readonly Key[];
  /** Rejects with the outcome `conflict` if a key has changed since it was read. */
  readonly commit: () => Promise<Result>;
}

/**
 * Runs an optimistic update until it succeeds without a conflict. On each attempt, `readAndCompute` reads the keys and computes the
 * write. Rejects with `BUSY` if conflicts persist until the timeout.
 */
export async function retryOnConflict<Result>(
  session: ClientSession,
  { keys, access }: { readonly keys: readonly Key[]; readonly access: KeyAccess },
  { signal, timeoutMs }: Pick<RequestOptions, 'signal' | 'timeoutMs'>,
  readAndCompute: (remainingOptions: () => RequestOptions) => Promise<Attempt<Result>>,
  queueTicket: QueueTicket = {},
): Promise<Result> {
  const deadline = session.deadlineAfter(timeoutMs);
  const remainingMs = (): number => session.remainingMs(deadline);
  const remainingOptions = (): RequestOptions & { readonly queueTicket: QueueTicket } => ({
    queueTicket,
    timeoutMs: Math.max(1, remainingMs()),
    ...(signal === undefined ? {} : { signal }),
  });
  const encodedKeys = keys.map(encodeKey);
  const lock = session.updateQueues.acquire(encodedKeys, access);
  const queueLengths = encodedKeys.map((key) => session.updateQueues.lengthOf(key));
  const busiestKey = keys[queueLengths.indexOf(Math.max(...queueLengths))];
  let releaseLease: (() => void) | undefined;
  let acquired: Promise<void> | undefined = lock.acquired;
  try {
    for (let conflictCount = 0; ;) {
      if (acquired !== undefined) {
        // The holder of the lock may be waiting for the lease.
        releaseLease?.();
        releaseLease = undefined;
        await session.sleep(remainingMs(), signal, acquired);
        if (remainingMs() <= 0) throw createContentionError(busiestKey);
      }
      const { writtenKeys, commit } = await readAndCompute(remainingOptions).catch((error: unknown) => {
        throw asNotApplied(error);
      });
      const encodedWrites = new Set(writtenKeys.map(encodeKey));
      acquired = lock.declareWrites(encodedWrites);
      if (acquired !== undefined) continue;
      const backoffMs = Math.min(conflictBackoffMsMin * 2 ** conflictCount, conflictBackoffMsMax);
      try {
        return await commit();
      } catch (error) {
        const isConflict = error instanceof StoreError && error.outcome === 'conflict';
        if (!isConflict) throw error;
        if (remainingMs() <= backoffMs) throw createContentionError(error.key, error);
      }
      const leasesReads = ++conflictCount >= conflictsBeforeLeasingReads;
      const leasedReads = leasesReads ? keys.filter((key) => !encodedWrites.has(encodeKey(key))) : [];
      const leasedKeys = [...writtenKeys, ...leasedReads];
      const isWidened = conflictCount === conflictsBeforeLeasingReads && leasedReads.length > 0;
      if (leasedKeys.length > 0 && (releaseLease === undefined || isWidened)) {
        releaseLease?.();
        releaseLease = await acquireLease(session, leasedKeys, { waitMs: remainingMs(), signal });
        if (releaseLease !== undefined) continue;
      }
      await session.sleepWithJitter(backoffMs, signal);
    }
  } finally {
    lock.release();
    releaseLease?.();
  }
}

/** Reads a key's stored value and its version. */
export async function readForUpdate(
  session: ClientSession,
  key: Key,
  options: RequestOptions,
): Promise<KeyRead['current']> {
  const queueLength = session.updateQueues.countWriters(encodeKey(key));
  const headers = queueLength < reportedQueueLengthMin ? {} : { 'X-Queued-Updates': String(queueLength) };
  const response = await sendKeyRequest(session, { method: 'GET', key, options, headers, query: {} });
  return namingKey(key, () => isMissing(response))
    ? undefined
    : { stored: parseStoredValue(response), version: parseVersion(response).version };
}

/** Gives the error of a read the outcome `not-applied`, because the update failed before its write. Other errors are unchanged. */
export function asNotApplied(error: unknown): unknown {
  const isReadError = error instanceof StoreError && error.outcome === undefined;
  return isReadError ? withOutcome(error, 'not-applied') : error;
}

function createContentionError(key: Key | undefined, cause?: StoreError): StoreError {
  const message =
    'timed out because other clients kept changing this key: under high contention, use add() or command(), which also work in a transaction';
  return new StoreError('BUSY', message, { outcome: 'not-applied', key, cause });
}
