/**
 * The flow of `transact`: read the declared keys, run the application's function, read the other keys that it wrote, and commit.
 *
 * The reads are no snapshot, so the function may see half of another transaction. Neither its result nor its error reaches the caller until
 * a node has validated that all the versions read were current at one moment (Kung and Robinson 1981).
 */

import type { ClientSession } from './failover.ts';
import { encodeKey, uniqueKeys } from './key-path.ts';
import { asNotApplied, readForUpdate, retryOnConflict, type Attempt } from './optimistic-retry.ts';
import type { RequestOptions, TransactOptions } from './options.ts';
import type { Key } from './read-result.ts';
import { isolatesRequests } from './runtime.ts';
import { createRedirectError, StoreError } from './store-error.ts';
import { BufferedTransaction, type KeyRead } from './transaction.ts';
import { ValidationBatches } from './validation-batches.ts';

/** The time for validation if the function has used up the call's timeout. Its error says more than a timeout would. */
const validationTimeoutMsMin = 1_000;
/** Validations are batched once this many callers queue on a key. For fewer, a failed batch costs more than a valid one saves. */
const batchedQueueLengthMin = 8;

const batchesBySession = new WeakMap<ClientSession, ValidationBatches>();

type Outcome<Result> = { readonly result: Result } | { readonly error: unknown };

/** Implements `Client.transact`. */
export async function runTransaction<Result>(
  session: ClientSession,
  declaredKeys: Iterable<Key>,
  change: (transaction: BufferedTransaction) => Result | Promise<Result>,
  options: TransactOptions,
): Promise<Result> {
  const keys = uniqueKeys(declaredKeys);
  const attempt = async (remainingOptions: () => RequestOptions): Promise<Attempt<Outcome<Result>>> => {
    const read = async (key: Key): Promise<KeyRead> => ({
      key,
      current: await readForUpdate(session, key, remainingOptions()),
    });
    const reads = await Promise.all(keys.map(read));
    const transaction = new BufferedTransaction(reads, options.as);
    let result: Result;
    try {
      result = await change(transaction);
    } catch (error) {
      const commit = async (): Promise<Outcome<Result>> => {
        if (await isValidInBatch(session, reads, remainingOptions())) return { error };
        await validateReads(session, reads, { ...remainingOptions(), cause: error });
        return { error };
      };
      return { writtenKeys: [], commit };
    } finally {
      transaction.close();
    }
    transaction.addReads(await Promise.all(transaction.unreadKeys.map(read)));
    const commit = async (): Promise<Outcome<Result>> => {
      const isValid = !transaction.isChanged && (await isValidInBatch(session, reads, remainingOptions()));
      if (!isValid) await sendCommit(session, transaction, remainingOptions());
      return { result };
    };
    return { writtenKeys: transaction.writtenKeys, commit };
  };
  const outcome = await retryOnConflict(session, { keys, access: 'unknown' }, options, attempt);
  if ('error' in outcome) throw asNotApplied(outcome.error);
  return outcome.result;
}

/** Whether the reads were validated together with those of other transactions that queue on the same key. */
async function isValidInBatch(
  session: ClientSession,
  reads: readonly KeyRead[],
  { signal, timeoutMs = 0 }: RequestOptions,
): Promise<boolean> {
  const sharedKey = reads
    .map(({ key }) => encodeKey(key))
    .find((key) => session.updateQueues.lengthOf(key) >= batchedQueueLengthMin);
  if (sharedKey === undefined || reads.length === 1 || isolatesRequests) return false;
  const batches =
    batchesBySession.get(session) ??
    new ValidationBatches((all) => sendCommit(session, new BufferedTransaction(all, undefined), {}));
  batchesBySession.set(session, batches);
  let isValid = false;
  const validated = batches.validate(sharedKey, reads).then((result) => void (isValid = result));
  await session.sleep(timeoutMs, signal, validated);
  return isValid;
}

/** Rejects with a conflict if a version has changed. If no node can tell, rejects with that failure, and the function's error as `cause`. */
async function validateReads(
  session: ClientSession,
  reads: readonly KeyRead[],
  { cause, timeoutMs = 0, ...options }: RequestOptions & { readonly cause: unknown },
): Promise<void> {
  try {
    await sendCommit(session, new BufferedTransaction(reads, undefined), {
      ...options,
      timeoutMs: Math.max(timeoutMs, validationTimeoutMsMin),
    });
  } catch (error) {
    if (!(error instanceof StoreError) || error.outcome === 'conflict') throw error;
    const message = `the transaction's function threw, and its reads could not be validated: ${error.message}`;
    throw new StoreError(error.code, message, { outcome: 'not-applied', key: error.key, cause });
  }
}

async function sendCommit(
  session: ClientSession,
  transaction: BufferedTransaction,
  options: RequestOptions,
): Promise<void> {
  if (transaction.canSkipCommit) return;
  const { commitBody: body, isIdempotent } = transaction;
  const key = transaction.chooseRoutingKey((encodedKey) => session.updateQueues.lengthOf(encodedKey));
  const headers = { 'Content-Type': 'application/json' };
  const request = { method: 'POST', path: '/keys', key, headers, body, isIdempotent };
  const { status } = await session.send({ ...request, ...options });
  if (status !== 204) throw createRedirectError(status);
}
