/** Pops or reads from a command's keys, using one operation per key. Blocks the client if no key has data. */

import { clientLimits } from '../../client-limits.ts';
import { deferredReply, type OperationMeter } from '../memory/operation-meter.ts';
import { chargeReply } from '../memory/reply-builder.ts';
import { CommandError, okReply, replyBytesOf, StoppedOperation, type Reply } from '../protocol/reply.ts';
import type { Session } from '../session.ts';
import { forEachKey } from '../engine/key-batches.ts';
import { crossGroupError, type OperationMode } from '../engine/operation-cells.ts';
import { runOperation } from '../engine/operation.ts';
import { nothingTaken, replyOfTaken, type Want } from './take-request.ts';

/** Resolves to the reply once one of the keys has data for the client, or the timeout expires. Throws `CommandError`. */
export async function takeOrWait(
  session: Session,
  keys: readonly Buffer[],
  want: Want,
  meter: OperationMeter,
): Promise<Reply> {
  if (want.timeoutMs === undefined) return await takeAtOnce(session, want, meter);
  if (want.isReading !== true && keys.some((key) => session.keepsSiblings(key))) {
    throw new CommandError(
      'ERR this key keeps siblings (concurrent versions), so elements cannot be popped from it',
    );
  }
  // A command such as `BLMOVE` changes both its source and its destination, so it must be possible to update both keys atomically.
  if (keys.length > want.keys.length && !session.areTogether(keys)) throw crossGroupError(keys);
  // If the reply merges data from several keys, try all keys before blocking, because a blocked client is served from only one key.
  const reply =
    want.join !== undefined && keys.length > 1 ? await takeAtOnce(session, want, meter) : nothingTaken;
  if (reply !== nothingTaken) return reply;
  meter.isReadOnly = false;
  return await meter.run(() => session.server.waitingClients.take(session, meteredWant(want, meter)));
}

/**
 * Charges what a blocked client would get, in the dry run that precedes each update. Without memory, the client leaves the key's queue
 * with `deferredReply`, and joins it again once the memory is reserved.
 */
function meteredWant(want: Want, meter: OperationMeter): Want {
  const take: Want['take'] = (cell, at, look) => {
    const taken = want.take(cell, at, look);
    if (cell.operation.isTrial !== true) return taken;
    if (taken === undefined) {
      // A client that goes on waiting holds no memory.
      if (look === 'later' || at === want.keys.length - 1) meter.release();
      return undefined;
    }
    try {
      meter.restart();
      // The dry run of `XREADGROUP` does not build its reply, so deliveries can overdraw the budget. Then assume the largest reply.
      if (taken.reply === okReply && meter.isOverdrawn) meter.expectReply(clientLimits.streamReadBytesMax);
      return { reply: chargeReply(taken.reply, meter) };
    } catch (error) {
      if (!(error instanceof StoppedOperation)) throw error;
      return { reply: error.reply };
    }
  };
  // Readers that want the same data share one encoded reply.
  const alike: Want['alike'] = (at) => {
    const name = want.alike(at);
    return name === undefined ? undefined : `${meter.protocol} ${name}`;
  };
  return { ...want, take, alike };
}

export async function takeAtOnce(session: Session, want: Want, meter: OperationMeter): Promise<Reply> {
  const isReading = want.isReading === true;
  /** The replies of several keys stay objects until they are joined, and take about this many times their size in heap. */
  const heapFactor = 4;
  let hasTaken = false;
  const take = (mode: OperationMode, [at, key]: readonly [number, Buffer]): Promise<Reply> =>
    runOperation(session.server, [session], {
      mode,
      // Only `XREADGROUP` has a dry run here, which returns before it delivers anything.
      sharesValues: mode === 'dry run',
      keys: [key],
      options: mode === 'update' ? undefined : { memory: meter },
      work: (cell) => {
        if (meter.isDeferred) return deferredReply;
        const reply = want.take(cell, at, 'first')?.reply ?? nothingTaken;
        // Once data has been taken from one key, the command cannot start again.
        if (!hasTaken)
          meter.chargeReply(heapFactor * replyBytesOf(reply), want.keys.length === 1 ? 'last' : undefined);
        return reply;
      },
    });
  return await meter.run(async () => {
    meter.restart();
    // Nothing is changed until the first update.
    meter.isReadOnly = true;
    const taking: typeof take = async (mode, place) => {
      meter.isReadOnly &&= mode !== 'update';
      const reply = await take(mode, place);
      hasTaken ||= mode === 'update' && reply.kind !== 'error' && reply !== nothingTaken;
      return reply;
    };
    return await takeFromEach(want, isReading, taking);
  });
}

async function takeFromEach(
  want: Want,
  isReading: boolean,
  take: (mode: OperationMode, place: readonly [number, Buffer]) => Promise<Reply>,
): Promise<Reply> {
  let places = [...want.keys.entries()];
  if (want.join !== undefined) {
    // Read all keys first. This detects an error on any key before another key is modified, and avoids writing to empty keys.
    const found = await forEachKey(places, (place) => take(isReading ? 'plain read' : 'dry run', place));
    const parts = found.filter((reply) => reply !== nothingTaken);
    const error = parts.find(({ kind }) => kind === 'error');
    if (error !== undefined || isReading) return error ?? replyOfTaken(want, parts);
    places = places.filter(([at]) => found[at] !== nothingTaken);
  }
  const replies: Reply[] = [];
  for (const place of places) {
    const reply = await take('update', place);
    // Return an error only if nothing has been taken yet. Data already taken from other keys must reach the client.
    if (reply.kind === 'error' && replies.length === 0) return reply;
    if (reply.kind !== 'error' && reply !== nothingTaken) replies.push(reply);
    if (replies.length > 0 && want.join === undefined) break;
  }
  return replyOfTaken(want, replies);
}
