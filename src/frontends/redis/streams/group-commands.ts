/** `XGROUP`, which manages consumer groups, and `XINFO`, which describes streams and their consumer groups. */

import type { BinaryText } from '../../values/text-codec.ts';
import type { ConsumerGroup, GroupPosition } from '../../values/streams/consumer-group.ts';
import { ReadCounter } from '../../values/streams/read-counter.ts';
import { leastId, type StreamId } from '../../values/streams/stream-id.ts';
import { Stream } from '../../values/streams/stream.ts';
import { arrayOf, elementReply, textOf } from '../collections/elements.ts';
import type { Command } from '../command/command.ts';
import { optionOf, quotedOf, type Args } from '../command/command-args.ts';
import type { KeyCell } from '../engine/key-cell.ts';
import { integerOf } from '../command/numbers.ts';
import {
  arrayReply,
  CommandError,
  integerReply,
  mapReply,
  nullReply,
  okReply,
  type Reply,
} from '../protocol/reply.ts';
import { defineSubcommandsOnKey, wrongSubcommand } from '../command/subcommands.ts';
import { consumerNames } from './deliveries.ts';
import { entryReply, idReply } from './entry-replies.ts';
import { idOfWord, idOrEndOf } from './id-words.ts';

export const groupCommands: readonly Command[] = [
  defineSubcommandsOnKey(
    'xgroup CREATE key group <id | $> [MKSTREAM] [ENTRIESREAD entries-read] | SETID key group <id | $> [ENTRIESREAD entries-read] | ' +
      'DESTROY key group | CREATECONSUMER key group consumer | DELCONSUMER key group consumer',
    'stream write 5.0.0',
    'Manages the consumer groups of a stream, and their consumers.',
    Object.fromEntries(
      'create setid destroy createconsumer delconsumer'.split(' ').map((name) => [name, changeGroups]),
    ),
  ),
  defineSubcommandsOnKey(
    'xinfo STREAM key [FULL [COUNT count]] | GROUPS key | CONSUMERS key group',
    'stream readonly 5.0.0',
    'Describes a stream, its consumer groups, or the consumers of a group.',
    { stream: tellOf, groups: tellOf, consumers: tellOf },
  ),
];

function changeGroups(cell: KeyCell, args: Args): Reply {
  const subcommand = optionOf(args[1]);
  const { makesStream, entriesRead } = groupOptionsOf(args, subcommand);
  const known = cell.as('stream');
  if (known === undefined && !makesStream) {
    throw new CommandError(
      'ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM ' +
        'option to create an empty stream automatically.',
    );
  }
  const stream = known ?? new Stream();
  const name = textOf(args[3]);
  const group = stream.group(name);
  const position = (idOf: (arg: Buffer | undefined) => StreamId): GroupPosition => ({
    lastId: args[4]?.toString('latin1') === '$' ? stream.marks.lastId : idOf(args[4]),
    entriesRead,
  });
  const done = (reply: Reply): Reply => {
    cell.events.push(`xgroup-${subcommand}`);
    cell.put(stream);
    return reply;
  };
  if (subcommand === 'create') {
    const start = position(idOfWord);
    if (group !== undefined) throw new CommandError('BUSYGROUP Consumer Group name already exists');
    stream.addGroup(name, start);
    return done(okReply);
  }
  if (subcommand === 'destroy') {
    group?.remove();
    return group === undefined ? integerReply(0) : done(integerReply(1));
  }
  if (group === undefined) throw unknownGroup(args);
  if (subcommand === 'setid') {
    group.moveTo(position(idOrEndOf));
    return done(okReply);
  }
  const consumer = group.consumer(textOf(args[4]));
  if (subcommand === 'createconsumer') {
    if (consumer !== undefined) return integerReply(0);
    group.see(textOf(args[4]), cell.nowMs, 'idle');
    return done(integerReply(1));
  }
  if (consumer === undefined) return integerReply(0);
  const pending = group.pendingCount(consumer.number);
  group.removeConsumer(consumer);
  return done(integerReply(pending));
}

function groupOptionsOf(
  args: Args,
  subcommand: string,
): { readonly makesStream: boolean; readonly entriesRead: number | undefined } {
  let [makesStream, entriesRead]: [boolean, number | undefined] = [false, undefined];
  for (let index = 5; index < args.length; index++) {
    const option = optionOf(args[index]);
    if (option === 'mkstream' && subcommand === 'create') makesStream = true;
    else if (option === 'entriesread' && index + 1 < args.length) {
      const given = integerOf(args[++index]);
      if (given < -1) throw new CommandError('ERR value for ENTRIESREAD must be positive or -1');
      entriesRead = given === -1 ? undefined : Math.min(given, Number.MAX_SAFE_INTEGER);
    } else throw wrongSubcommand(args);
  }
  return { makesStream, entriesRead };
}

function unknownGroup(args: Args): CommandError {
  const [group, key] = [quotedOf(args[3], Infinity), quotedOf(args[2], Infinity)];
  return new CommandError(`NOGROUP No such consumer group '${group}' for key name '${key}'`, 'latin1');
}

function tellOf(cell: KeyCell, args: Args): Reply {
  const subcommand = optionOf(args[1]);
  const stream = cell.as('stream');
  if (stream === undefined) throw new CommandError('ERR no such key');
  if (subcommand === 'stream') return tellOfStream(stream, args);
  if (subcommand === 'groups') {
    const counter = new ReadCounter(stream);
    return arrayOf(stream.groups, (group) =>
      mapReply({
        name: elementReply(group.name),
        consumers: integerReply(group.consumerCount),
        pending: integerReply(group.pendingCount()),
        'last-delivered-id': idReply(group.position.lastId),
        ...readsOf(group, counter),
      }),
    );
  }
  const group = stream.group(textOf(args[3]));
  if (group === undefined) throw unknownGroup(args);
  return arrayOf(group.consumers, ({ name, number, seenMs, activeMs }) =>
    mapReply({
      name: elementReply(name),
      pending: integerReply(group.pendingCount(number)),
      idle: integerReply(Math.max(0, cell.nowMs - seenMs)),
      inactive: integerReply(activeMs === undefined ? -1 : Math.max(0, cell.nowMs - activeMs)),
    }),
  );
}

function readsOf(
  group: ConsumerGroup,
  counter: ReadCounter,
): Readonly<Record<'entries-read' | 'lag', Reply>> {
  const [read, lag] = [group.position.entriesRead, counter.lagOf(group)];
  return {
    'entries-read': read === undefined ? nullReply : integerReply(read),
    lag: lag === undefined ? nullReply : integerReply(lag),
  };
}

function tellOfStream(stream: Stream, args: Args): Reply {
  const isFull = args.length > 3;
  const isKnown = optionOf(args[3]) === 'full' && (args.length === 4 || optionOf(args[4]) === 'count');
  if (isFull && (!isKnown || ![4, 6].includes(args.length))) throw wrongSubcommand(args);
  const count = args.length === 6 ? integerOf(args[5]) : entriesShown;
  const { lastId, maxDeletedId, entriesAdded } = stream.marks;
  const pages = stream.trees.reduce((sum, tree) => sum + 1 + tree.pages, 0);
  const about = {
    length: integerReply(stream.size),
    // Redis tools display these fields. This store has no radix tree, so it reports the stream's B+tree page count instead.
    'radix-tree-keys': integerReply(pages),
    'radix-tree-nodes': integerReply(pages),
    'last-generated-id': idReply(lastId),
    'max-deleted-entry-id': idReply(maxDeletedId),
    'entries-added': integerReply(entriesAdded),
    'recorded-first-entry-id': idReply(stream.firstId),
  };
  if (isFull) return fullReply(stream, about, count < 0 ? entriesShown : count === 0 ? Infinity : count);
  const [first] = stream.slice({ start: 0, end: 1 });
  const [last] = stream.slice({ start: stream.size - 1, end: stream.size });
  return mapReply({
    ...about,
    groups: integerReply(stream.groups.length),
    'first-entry': first === undefined ? nullReply : entryReply(first),
    'last-entry': last === undefined ? nullReply : entryReply(last),
  });
}

/** The default number of items per list in `XINFO STREAM FULL`. */
const entriesShown = 10;

function fullReply(stream: Stream, about: Readonly<Record<string, Reply>>, count: number): Reply {
  const counter = new ReadCounter(stream);
  const { start, end } = stream.between(leastId);
  const groups = arrayOf(stream.groups, (group) => {
    const pending = (consumer?: number): Reply => pendingReply(group, count, consumer);
    return mapReply({
      name: elementReply(group.name),
      'last-delivered-id': idReply(group.position.lastId),
      ...readsOf(group, counter),
      'pel-count': integerReply(group.pendingCount()),
      pending: pending(),
      consumers: arrayOf(group.consumers, ({ name, number, seenMs, activeMs = -1 }) =>
        mapReply({
          name: elementReply(name),
          'seen-time': integerReply(seenMs),
          'active-time': integerReply(activeMs),
          'pel-count': integerReply(group.pendingCount(number)),
          pending: pending(number),
        }),
      ),
    });
  });
  const entries = arrayOf(stream.walk({ start, end: Math.min(end, start + count) }), entryReply);
  return mapReply({ ...about, entries, groups });
}

/**
 * The first `count` pending entries of a consumer group. If `consumer` is given, lists only that consumer's entries, and omits its name.
 */
function pendingReply(group: ConsumerGroup, count: number, consumer?: number): Reply {
  const { start, end } = group.pendingBetween(leastId, undefined, consumer);
  const pending = group.pending({ start, end: Math.min(end, start + count) });
  const names: ReadonlyMap<number, BinaryText> =
    consumer === undefined ? consumerNames(group, pending) : new Map();
  return arrayOf(pending, ({ id, consumer: number, deliveredMs, deliveries }) =>
    arrayReply([
      idReply(id),
      ...(consumer === undefined ? [elementReply(names.get(number) ?? '')] : []),
      integerReply(deliveredMs),
      integerReply(deliveries),
    ]),
  );
}
