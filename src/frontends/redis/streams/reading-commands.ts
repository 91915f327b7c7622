/** `XREAD` and `XREADGROUP`, which read from one or more streams, and may block until a stream has new entries. */

import { greatestId, idAfter, leastId, type StreamId } from '../../values/streams/stream-id.ts';
import { textOf } from '../collections/elements.ts';
import type { Args } from '../command/command-args.ts';
import type { Command } from '../command/command.ts';
import { defineCommand } from '../command/define-command.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { arrayReply, CommandError, okReply, type Reply } from '../protocol/reply.ts';
import { orEndWait, type Taken, type Want } from '../blocking/take-request.ts';
import { groupIn, noSuchGroup } from './claim-commands.ts';
import {
  deliverAgain,
  deliverNew,
  hasNews,
  looksIdle,
  recordPoll,
  takeBack,
  type GroupOnKey,
} from './deliveries.ts';
import { entryReply } from './entry-replies.ts';
import { idOfWord } from './id-words.ts';
import { groupReadingOf, readingOf, streamKeys, type GroupReading } from './reading-words.ts';

export const readingCommands: readonly Command[] = [
  defineCommand(
    'xread [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]',
    'stream readonly 5.0.0 blocking',
    'Returns the entries after the given id in each stream. Use `$` for new entries only, or `+` for the last entry. With BLOCK, waits for entries.',
    { arity: -4, keys: streamKeys, wants: read },
  ),
  defineCommand(
    'xreadgroup GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]',
    'stream write 5.0.0 blocking',
    'With `>`, delivers entries that no consumer of the group has read; they stay pending until XACK. ' +
      'With an id, returns the pending entries of this consumer after that id.',
    { arity: -7, keys: streamKeys, wants: readForGroup },
  ),
];

/** The part of a reply for one stream. */
function streamReply({ name }: KeyCell, entries: readonly Parameters<typeof entryReply>[0][]): Reply {
  const key = { kind: 'bulk', value: Buffer.from(name) } as const;
  return { kind: 'nested-map', entries: [[key, arrayReply(entries.map(entryReply))]] };
}

function join(replies: readonly Reply[]): Reply {
  return {
    kind: 'nested-map',
    entries: replies.flatMap((reply) => ('entries' in reply ? reply.entries : [])),
  };
}

function read(args: Args): Want {
  const { keys, ids, count, bytesMax, timeoutMs } = readingOf(args);
  /** The start id for each stream. It is resolved on the first read, so that `$` and `+` keep their meaning while the client is blocked. */
  const starts: (StreamId | undefined)[] = [];
  const take: Want['take'] = (cell, at) => {
    const first = idAfter((starts[at] ??= orEndWait(() => startOn(cell, ids[at]))));
    const stream = cell.as('stream');
    if (stream === undefined || first === undefined) return undefined;
    const { start, end } = stream.between(first);
    if (start === end) return undefined;
    return {
      reply: streamReply(cell, stream.slice({ start, end: Math.min(end, start + count) }, { bytesMax })),
    };
  };
  const alike: Want['alike'] = (at) =>
    starts[at] === undefined ? undefined : `xread ${starts[at]} ${count}`;
  return { keys, take, join, alike, isReading: true, timeoutMs };
}

/** The id after which `XREAD` starts. */
function startOn(cell: KeyCell, arg: Buffer | undefined): StreamId {
  const stream = cell.as('stream');
  const text = arg?.toString('latin1');
  if (text === '$') return stream?.marks.lastId ?? leastId;
  if (text === '+')
    return stream === undefined ? leastId : stream.size === 0 ? stream.marks.lastId : stream.topId - 1n;
  if (text === '>') {
    throw new CommandError(
      'ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.',
    );
  }
  return idOfWord(arg);
}

function readForGroup(args: Args): Want {
  const asked = groupReadingOf(args);
  const { keys, ids, group } = asked;
  const consumer = textOf(asked.consumer);
  const take: Want['take'] = (cell, at, look) => {
    const on = orEndWait(() => groupOn(cell, group));
    const after = afterOf(ids[at]);
    const isEmpty = after === greatestId && !hasNews(on.stream, on.group);
    if (isEmpty && (look === 'later' || !looksIdle(on, consumer))) return undefined;
    // A dry run only needs to know whether an update is due, so it skips the expensive delivery.
    if (cell.operation.isTrial === true) return { reply: okReply };
    if (!isEmpty) return deliver(cell, { ...on, after }, asked);
    recordPoll(on, consumer);
    return undefined;
  };
  const check: Want['check'] = (cell, at) => {
    groupOn(cell, group);
    afterOf(ids[at]);
  };
  // A read of pending entries never blocks, even if there are none.
  const timeoutMs = ids.every((id) => textOf(id) === '>') ? asked.timeoutMs : undefined;
  return { keys, take, check, join, alike: () => `xreadgroup ${textOf(group)}`, timeoutMs };
}

function groupOn(cell: KeyCell, group: Buffer): GroupOnKey {
  const on = groupIn(cell, group);
  if (on === undefined) throw noSuchGroup(cell.name, group, ' in XREADGROUP with GROUP option');
  return on;
}

/** Parses the id after which `XREADGROUP` reads. Returns `greatestId` for `>`, which requests the entries that no consumer has read yet. */
function afterOf(arg: Buffer | undefined): StreamId {
  const text = textOf(arg);
  if (text === '$' || text === '+') {
    throw new CommandError(
      `ERR The ${text} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by ` +
        `specifying a proper ID, or use the > ID to get new messages. The ${text} ID would just return an empty result set.`,
    );
  }
  return text === '>' ? greatestId : idOfWord(arg);
}

function deliver(cell: KeyCell, on: GroupOnKey & { readonly after: StreamId }, asked: GroupReading): Taken {
  const consumer = textOf(asked.consumer);
  if (on.after !== greatestId)
    return { reply: streamReply(cell, deliverAgain(on, consumer, on.after, asked)) };
  const taken = deliverNew(on, consumer, asked);
  const putBack = (later: KeyCell): void => {
    const now = groupIn(later, asked.group);
    if (now !== undefined) takeBack(now, taken);
  };
  return { reply: streamReply(cell, taken.entries), putBack };
}
