/**
 * Pops or reads from a command's keys, and blocks the client if no key has data. `XREAD` reads its streams together, like `MGET`. The other
 * commands update one key at a time, so that they do not compete for the keys from which they take nothing.
 *
 * Such a command passes over a key only if it has found the key empty *after* it saw the data that it returns. So it never returns a later
 * write in place of an earlier one, or of another write of the same transaction.
 */

import { mapSliced, toSliced, type MaybeSliced, type Sliced } from '../../../core/async/time-slicing.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { deferredReply, type OperationMeter } from '../../memory/operation-meter.ts';
import { chargeReply } from '../../memory/reply-builder.ts';
import {
  CommandError,
  okReply,
  measureReply,
  OperationAbortedError,
  type Reply,
} from '../../protocol/reply.ts';
import type { Session } from '../../server/session.ts';
import { mapInBatches } from '../key-batches.ts';
import { crossGroupError, type OperationMode } from '../operation-handles.ts';
import { runOperation } from '../operation.ts';
import { mustBeAtomic } from '../plan.ts';
import { errorToReply } from '../store-replies.ts';
import {
  timeoutReply,
  mergeTakeReplies,
  takeInOperation,
  type TakeRequest,
  type TakeResult,
} from '../../command/take-request.ts';

/** Resolves to the reply once one of the keys has data for the client, or the timeout expires. Throws `CommandError`. */
export async function takeOrBlock(
  session: Session,
  keys: readonly Buffer[],
  request: TakeRequest,
  meter: OperationMeter,
): Promise<Reply> {
  if (request.timeoutMs === undefined) return await takeWithoutBlocking(session, request, meter);
  if (request.isReadOnly !== true && keys.some((key) => session.keepsSiblings(key))) {
    throw new CommandError(
      'ERR this key keeps siblings (concurrent versions), so elements cannot be popped from it',
    );
  }
  // A command such as `BLMOVE` changes both its source and its destination, so it must be possible to update both keys atomically.
  if (keys.length > request.keys.length && !session.canRunAtomically(keys)) throw crossGroupError(keys);
  if (request.merge === undefined || keys.length === 1)
    return await block(session, { ...request, destination: keys[request.keys.length] }, meter);
  return await (request.isReadOnly === true ? readOrBlock : deliverOrBlock)(session, request, meter);
}

function block(session: Session, request: TakeRequest, meter: OperationMeter): Promise<Reply> {
  meter.isReadOnly = false;
  return meter.run(() => session.server.blockedClients.take(session, withMetering(request, meter)));
}

/** `XREAD` of several streams. A stream with new entries wakes the client with `okReply`, but they may be deleted before it reads them. */
async function readOrBlock(session: Session, request: TakeRequest, meter: OperationMeter): Promise<Reply> {
  const { wallNow } = session.server;
  const deadlineMs = wallNow() + (request.timeoutMs ?? 0);
  for (;;) {
    const reply = await takeWithoutBlocking(session, request, meter);
    if (reply !== timeoutReply) return reply;
    const timeoutMs = request.timeoutMs === 0 ? 0 : Math.max(1, deadlineMs - wallNow());
    const wakeReply = await block(session, { ...request, timeoutMs }, meter);
    if (wakeReply !== okReply) return wakeReply;
  }
}

/** `XREADGROUP` of several streams. A blocked client is served from one stream, in order of arrival, and then takes from the others. */
async function deliverOrBlock(session: Session, request: TakeRequest, meter: OperationMeter): Promise<Reply> {
  const firstReply = await takeWithoutBlocking(session, request, meter);
  if (firstReply !== timeoutReply) return firstReply;
  let updatedKeyIndex = 0;
  const take: TakeRequest['take'] = (handle, keyIndex, attempt, output) => {
    if (handle.operation.isDryRun !== true) updatedKeyIndex = keyIndex;
    return request.take(handle, keyIndex, attempt, output);
  };
  const reply = await block(session, { ...request, take }, meter);
  if (reply.kind !== 'nested-map') return reply;
  const replies = new Map([[updatedKeyIndex, reply]]);
  return await meter.run(() =>
    takeFromEach(request, createKeyTaker(session, request, meter, replies), replies),
  );
}

/**
 * Charges what a blocked client would get, in the dry run that precedes each update. Without memory, the client leaves the key's queue
 * with `deferredReply`, and joins it again once the memory is reserved.
 */
function withMetering(request: TakeRequest, meter: OperationMeter): TakeRequest {
  /** The names of the keys that have data for the client, or have not been read yet. */
  const candidateKeys = new Set<string | undefined>(request.keys.map((key) => key.toString('latin1')));
  const take: TakeRequest['take'] = (handle, keyIndex, attempt) => {
    if (handle.operation.isDryRun !== true)
      return request.take(handle, keyIndex, attempt, { protocol: meter.protocol });
    return chargeDryRun(request.take(handle, keyIndex, attempt, meter), meter, () => {
      candidateKeys.delete(request.keys[keyIndex]?.toString('latin1'));
      // A client that goes on waiting holds no memory.
      if (attempt === 'retry' || candidateKeys.size === 0) meter.release();
    });
  };
  // Readers that want the same data share one encoded reply.
  const cacheKey: TakeRequest['cacheKey'] = (keyIndex) => {
    const baseKey = request.cacheKey(keyIndex);
    return baseKey === undefined ? undefined : `${meter.protocol} ${baseKey}`;
  };
  return { ...request, take, cacheKey };
}

function* chargeDryRun(
  work: MaybeSliced<TakeResult | undefined>,
  meter: OperationMeter,
  onEmpty: () => void,
): Sliced<TakeResult | undefined> {
  try {
    const result = yield* toSliced(work);
    if (result === undefined) {
      onEmpty();
      return undefined;
    }
    meter.resetRunCharges();
    // The dry run of `XREADGROUP` does not build its reply, so deliveries can overdraw the budget. Then assume the largest reply.
    if (result.reply === okReply && meter.isOverdrawn) meter.expectReply(clientLimits.streamReadBytesMax);
    return { reply: chargeReply(result.reply, meter) };
  } catch (error) {
    if (!(error instanceof OperationAbortedError)) throw error;
    return { reply: error.reply };
  }
}

/** The replies of several keys stay objects until they are joined, and take about this many times their size in heap. */
const heapFactor = 4;

function estimateMemoryBytes(reply: Reply): number {
  const isEncoded = reply.kind === 'nested-map' && reply.entries.every(([, { kind }]) => kind === 'chunks');
  return (isEncoded ? 1 : heapFactor) * measureReply(reply);
}

/** Resolves to the reply of a call that does not block. */
export function takeWithoutBlocking(
  session: Session,
  request: TakeRequest,
  meter: OperationMeter,
): Promise<Reply> {
  return meter.run(() => {
    meter.resetRunCharges();
    // Nothing is changed until the first update.
    meter.isReadOnly = true;
    const { keys, isReadOnly, merge } = request;
    if (isReadOnly === true && keys.length > 1 && mustBeAtomic(session, keys))
      return readTogether(session, request, meter);
    const replies: TakenReplies = new Map();
    const take = createKeyTaker(session, request, meter, replies);
    if (isReadOnly === true) return readEach(request, take);
    return merge === undefined ? takeFromFirst(request, take) : takeFromEach(request, take, replies);
  });
}

/** Reads all keys such that no transaction is visible in part. */
function readTogether(session: Session, request: TakeRequest, meter: OperationMeter): Promise<Reply> {
  return runOperation(session.server, [session], {
    mode: 'read',
    keys: request.keys,
    timeline: meter.timeline,
    options: { memory: meter, isolation: 'read atomic' },
    work: (handle) => {
      if (meter.isDeferred) return deferredReply;
      meter.resetRunCharges();
      return mapSliced(takeInOperation(handle, request, meter), (reply) => {
        meter.chargeReply(estimateMemoryBytes(reply), 'last');
        return reply;
      });
    },
  });
}

type KeyEntry = readonly [keyIndex: number, key: Buffer];
/** Runs the request on one key. Resolves to `timeoutReply` if the key has no data, and a dry run to `okReply` if it has. */
type KeyTaker = (mode: OperationMode, keyEntry: KeyEntry) => Promise<Reply>;
/** The replies of the keys from which data has been taken, by key index. Once there is one, the command cannot start again. */
type TakenReplies = Map<number, Reply>;

function createKeyTaker(
  session: Session,
  request: TakeRequest,
  meter: OperationMeter,
  taken: TakenReplies,
): KeyTaker {
  return async (mode, [keyIndex, key]) => {
    meter.isReadOnly &&= mode !== 'update';
    const isDryRun = mode === 'dry run';
    const outcome = runOperation(session.server, [session], {
      mode,
      // The dry run of `XREADGROUP` returns before it delivers anything.
      sharesValues: isDryRun && request.poppedKind === undefined,
      keys: [key],
      timeline: meter.timeline,
      options: mode === 'update' ? undefined : { memory: meter, ...(isDryRun && { quorumMode: 'strict' }) },
      work: (handle) => {
        if (meter.isDeferred) return deferredReply;
        const isCharged = taken.size === 0 && !isDryRun;
        const output = isCharged ? meter : { protocol: meter.protocol };
        return mapSliced(request.take(handle, keyIndex, 'first', output), (result) => {
          if (result === undefined) return timeoutReply;
          if (isCharged)
            meter.chargeReply(
              estimateMemoryBytes(result.reply),
              request.keys.length === 1 ? 'last' : undefined,
            );
          return isDryRun ? okReply : result.reply;
        });
      },
    });
    if (!isDryRun) return await outcome;
    // A dry run may follow an update, after which the meter no longer repeats a command that throws.
    const preview = await outcome.catch(errorToReply);
    return meter.isDeferred ? deferredReply : preview;
  };
}

async function readEach(request: TakeRequest, take: KeyTaker): Promise<Reply> {
  const reads = await mapInBatches([...request.keys.entries()], (keyEntry) => take('plain read', keyEntry));
  const replies = reads.filter((reply) => reply !== timeoutReply);
  return replies.find(({ kind }) => kind === 'error') ?? mergeTakeReplies(request, replies);
}

/** Pops from the first key that has data. */
async function takeFromFirst(request: TakeRequest, take: KeyTaker): Promise<Reply> {
  const keyEntries = [...request.keys.entries()];
  let [chosen] = keyEntries;
  while (chosen !== undefined) {
    const reply = await take('update', chosen);
    if (reply !== timeoutReply) return reply;
    let candidates = keyEntries.filter((keyEntry) => keyEntry !== chosen);
    chosen = undefined;
    for (;;) {
      const previews = await mapInBatches(candidates, (keyEntry) => take('dry run', keyEntry));
      const position = previews.findIndex((preview) => preview !== timeoutReply);
      const [preview, keyEntry] = [previews[position], candidates[position]];
      if (preview === undefined || keyEntry === undefined) break;
      if (preview.kind === 'error') return preview;
      chosen = keyEntry;
      // The earlier keys may have been written since they were read.
      candidates = keyEntries.slice(0, keyEntry[0]);
    }
  }
  return mergeTakeReplies(request, []);
}

/** Takes from every key that has data and is not in `taken` yet, until the remaining keys have all been found empty once more. */
async function takeFromEach(request: TakeRequest, take: KeyTaker, taken: TakenReplies): Promise<Reply> {
  const failedKeyIndexes = new Set<number>();
  let takenCount: number;
  do {
    takenCount = taken.size;
    const keyEntries = [...request.keys.entries()].filter(
      ([keyIndex]) => !taken.has(keyIndex) && !failedKeyIndexes.has(keyIndex),
    );
    // Read all keys first. This detects an error on any key before another key is modified, and avoids writing to empty keys.
    const previews = await mapInBatches(keyEntries, (keyEntry) => take('dry run', keyEntry));
    const error = previews.find(({ kind }) => kind === 'error');
    if (error !== undefined && taken.size === 0) return error;
    for (const [position, keyEntry] of keyEntries.entries()) {
      const preview = previews[position] ?? timeoutReply;
      const reply = preview === okReply ? await take('update', keyEntry) : preview;
      // Return a refusal only if nothing has been taken yet. Data already taken from other keys must reach the client. An unknown outcome
      // is always returned, since the client must then look for entries that it did not receive.
      if (reply.kind === 'error' && (taken.size === 0 || reply.text.startsWith('UNKNOWN '))) return reply;
      if (reply.kind === 'error') failedKeyIndexes.add(keyEntry[0]);
      else if (reply !== timeoutReply) taken.set(keyEntry[0], reply);
    }
  } while (taken.size > takenCount);
  return mergeTakeReplies(
    request,
    request.keys.flatMap((_, keyIndex) => taken.get(keyIndex) ?? []),
  );
}
