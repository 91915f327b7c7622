/** Pops or reads from a command's keys, using one operation per key. Blocks the client if no key has data. */

import { CommandError, type Reply } from '../reply.ts';
import type { Session } from '../session.ts';
import { forEachKey } from '../several-keys.ts';
import { notTogether, type OperationPath } from '../operation-cells.ts';
import { runOperation } from '../operation.ts';
import { nothingTaken, replyOfTaken, type Want } from './take-request.ts';

/** Resolves to the reply once one of the keys has data for the client, or the timeout expires. Throws `CommandError`. */
export async function takeOrWait(session: Session, keys: readonly Buffer[], want: Want): Promise<Reply> {
  if (want.timeoutMs === undefined) return await takeAtOnce(session, want);
  if (want.isReading !== true && keys.some((key) => session.keepsSiblings(key))) {
    throw new CommandError(
      'ERR this key keeps siblings (concurrent versions), so elements cannot be popped from it',
    );
  }
  // A command such as `BLMOVE` changes both its source and its destination, so it must be possible to update both keys atomically.
  if (keys.length > want.keys.length && !session.areTogether(keys)) throw notTogether(keys);
  // If the reply merges data from several keys, try all keys before blocking, because a blocked client is served from only one key.
  const reply = want.join !== undefined && keys.length > 1 ? await takeAtOnce(session, want) : nothingTaken;
  return reply === nothingTaken ? await session.server.waitingClients.take(session, want) : reply;
}

export async function takeAtOnce(session: Session, want: Want): Promise<Reply> {
  const take = (way: OperationPath, [at, key]: readonly [number, Buffer]): Promise<Reply> =>
    runOperation(session.server, [session], {
      way,
      keys: [key],
      work: (cell) => want.take(cell, at, 'first')?.reply ?? nothingTaken,
    });
  let places = [...want.keys.entries()];
  if (want.join !== undefined) {
    // Read all keys first. This detects an error on any key before another key is modified, and avoids writing to empty keys.
    const found = await forEachKey(places, (place) =>
      take(want.isReading === true ? 'plain read' : 'look', place),
    );
    const parts = found.filter((reply) => reply !== nothingTaken);
    const error = parts.find(({ kind }) => kind === 'error');
    if (error !== undefined || want.isReading === true) return error ?? replyOfTaken(want, parts);
    places = places.filter(([at]) => found[at] !== nothingTaken);
  }
  const replies: Reply[] = [];
  for (const place of places) {
    const reply = await take('change', place);
    // Return an error only if nothing has been taken yet. Data already taken from other keys must reach the client.
    if (reply.kind === 'error' && replies.length === 0) return reply;
    if (reply.kind !== 'error' && reply !== nothingTaken) replies.push(reply);
    if (replies.length > 0 && want.join === undefined) break;
  }
  return replyOfTaken(want, replies);
}
