/**
 * Requests that took long, from their beginning to their answer, as `SLOWLOG` shows them. Unlike in Redis,
 * the time includes waiting for other nodes, and requests by HTTP are listed too.
 */

import type { RecentRequests } from '../../recent/recent-requests.ts';
import { integerIn } from '../../values/whole-number.ts';
import { arrayReply, CommandError, integerReply, okReply, textReply, type Reply } from '../reply.ts';
import type { Session } from '../session.ts';
import type { Subcommands } from '../subcommands.ts';

export const slowLog: Subcommands<Session, Reply> = {
  get: ({ server }, words) => {
    const count = words[2] === undefined ? 10 : integerIn(words[2]);
    if (count === undefined || count < -1)
      throw new CommandError('ERR count should be greater than or equal to -1');
    return latest(server.memory.recent, Number(count));
  },
  len: ({ server }) => integerReply(server.memory.recent.slow.length),
  reset: ({ server }) => {
    server.memory.recent.clearSlow();
    return okReply;
  },
};

/** The latest `count`; all if that is negative. */
function latest({ slow, slowNumber }: RecentRequests, count: number): Reply {
  return arrayReply(
    slow
      .slice(0, count < 0 ? undefined : count)
      .map(({ beganAtMs, tookMs, words, address, name }, index) =>
        arrayReply([
          integerReply(slowNumber - index),
          integerReply(Math.floor(beganAtMs / 1_000)),
          integerReply(Math.round(tookMs * 1_000)),
          arrayReply(words.map((value) => ({ kind: 'bulk', value }))),
          textReply(address),
          textReply(name),
        ]),
      ),
  );
}
