/** `XREAD` and `XREADGROUP`, which read from one or more streams, and may block until a stream has new entries. */

import { mapSliced, type MaybeSliced, type Sliced } from '../../../core/async/time-slicing.ts';
import { maxStreamId, nextStreamId, minStreamId, type StreamId } from '../../../values/streams/stream-id.ts';
import { argToText } from '../collections/elements.ts';
import type { Args } from '../../command/command-args.ts';
import type { DataCommand } from '../../command/command.ts';
import { defineCommand } from '../../command/define-command.ts';
import type { KeyHandle } from '../../command/key-handle.ts';
import { CommandError, okReply, type Reply } from '../../protocol/reply.ts';
import { unblockOnError, type TakeResult, type TakeRequest } from '../../command/take-request.ts';
import { findGroup, noSuchGroupError } from './claim-commands.ts';
import {
  readEntries,
  redeliver,
  deliverNew,
  hasUndelivered,
  needsTouch,
  recordEmptyRead,
  undoDelivery,
  type GroupContext,
} from './deliveries.ts';
import { parseIdArg } from './id-args.ts';
import {
  chooseReadLimits,
  parseXreadgroup,
  parseXread,
  streamKeySpec,
  type GroupReadOptions,
  type ReadLimits,
} from './read-args.ts';

export const streamReadCommands: readonly DataCommand[] = [
  defineCommand(
    'xread [COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]',
    'stream readonly 5.0.0 blocking',
    'Returns the entries after the given id in each stream. Use `$` for new entries only, or `+` for the last entry. With BLOCK, waits for entries.',
    { arity: -4, keys: streamKeySpec, blocking: createReadRequest },
  ),
  defineCommand(
    'xreadgroup GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key ...] id [id ...]',
    'stream write 5.0.0 blocking',
    'With `>`, delivers entries that no consumer of the group has read; they stay pending until XACK. ' +
      'With an id, returns the pending entries of this consumer after that id.',
    { arity: -7, keys: streamKeySpec, blocking: createGroupReadRequest },
  ),
];

/** The part of a reply for one stream. */
function streamReply({ name }: KeyHandle, entries: Reply): Reply {
  const key = { kind: 'bulk', value: Buffer.from(name) } as const;
  return { kind: 'nested-map', entries: [[key, entries]] };
}

function merge(replies: readonly Reply[]): Reply {
  return {
    kind: 'nested-map',
    entries: replies.flatMap((reply) => ('entries' in reply ? reply.entries : [])),
  };
}

function createReadRequest(args: Args): TakeRequest {
  const options = parseXread(args);
  const { keys, ids, count, timeoutMs } = options;
  /** The start id for each stream. It is resolved on the first read, so that `$` and `+` keep their meaning while the client is blocked. */
  const startIds: (StreamId | undefined)[] = [];
  const take: TakeRequest['take'] = (handle, keyIndex, _attempt, output) => {
    const first = nextStreamId(
      (startIds[keyIndex] ??= unblockOnError(() => resolveStartId(handle, ids[keyIndex]))),
    );
    const stream = handle.as('stream');
    if (stream === undefined || first === undefined) return undefined;
    const { start, end } = stream.findRange(first);
    if (start === end) return undefined;
    // A client that is blocked on several streams is only woken, and then reads them all.
    if (keys.length > 1 && handle.operation.isDryRun === true) return { reply: okReply };
    const read = readEntries(stream, { start, end }, chooseReadLimits(options, output));
    return mapSliced(read, ({ reply }) => ({ reply: streamReply(handle, reply) }));
  };
  const cacheKey: TakeRequest['cacheKey'] = (keyIndex) =>
    startIds[keyIndex] === undefined ? undefined : `xread ${startIds[keyIndex]} ${count} ${keys.length}`;
  return { keys, take, merge, cacheKey, isReadOnly: true, timeoutMs };
}

/** The id after which `XREAD` starts. */
function resolveStartId(handle: KeyHandle, arg: Buffer | undefined): StreamId {
  const stream = handle.as('stream');
  const text = arg?.toString('latin1');
  if (text === '$') return stream?.metadata.lastId ?? minStreamId;
  if (text === '+')
    return stream === undefined
      ? minStreamId
      : stream.size === 0
        ? stream.metadata.lastId
        : stream.lastEntryId - 1n;
  if (text === '>') {
    throw new CommandError(
      'ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.',
    );
  }
  return parseIdArg(arg);
}

function createGroupReadRequest(args: Args): TakeRequest {
  const options = parseXreadgroup(args);
  const { keys, ids, group } = options;
  const consumer = argToText(options.consumer);
  const take: TakeRequest['take'] = (handle, keyIndex, attempt, output) => {
    const context = unblockOnError(() => requireGroup(handle, group));
    const after = parseAfterId(ids[keyIndex]);
    const isEmpty = after === maxStreamId && !hasUndelivered(context.stream, context.group);
    if (isEmpty && (attempt === 'retry' || !needsTouch(context, consumer))) return undefined;
    // A dry run only needs to know whether an update is due, so it skips the expensive delivery.
    if (handle.operation.isDryRun === true) return { reply: okReply };
    if (!isEmpty) return deliver(handle, { ...context, after }, options, chooseReadLimits(options, output));
    recordEmptyRead(context, consumer);
    return undefined;
  };
  const check: TakeRequest['check'] = (handle, keyIndex) => {
    requireGroup(handle, group);
    parseAfterId(ids[keyIndex]);
  };
  // A read of pending entries never blocks, even if there are none.
  const timeoutMs = ids.every((id) => argToText(id) === '>') ? options.timeoutMs : undefined;
  return { keys, take, check, merge, cacheKey: () => `xreadgroup ${argToText(group)}`, timeoutMs };
}

function requireGroup(handle: KeyHandle, group: Buffer): GroupContext {
  const context = findGroup(handle, group);
  if (context === undefined) throw noSuchGroupError(handle.name, group, ' in XREADGROUP with GROUP option');
  return context;
}

/** Parses the id after which `XREADGROUP` reads. Returns `maxStreamId` for `>`, which requests the entries that no consumer has read yet. */
function parseAfterId(arg: Buffer | undefined): StreamId {
  const text = argToText(arg);
  if (text === '$' || text === '+') {
    throw new CommandError(
      `ERR The ${text} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by ` +
        `specifying a proper ID, or use the > ID to get new messages. The ${text} ID would just return an empty result set.`,
    );
  }
  return text === '>' ? maxStreamId : parseIdArg(arg);
}

function* deliver(
  handle: KeyHandle,
  context: GroupContext & { readonly after: StreamId },
  options: GroupReadOptions,
  limits: ReadLimits,
): Sliced<TakeResult> {
  const consumer = argToText(options.consumer);
  if (context.after !== maxStreamId)
    return { reply: streamReply(handle, yield* redeliver(context, consumer, context.after, limits)) };
  const deliveries = yield* deliverNew(context, consumer, { ...limits, needsAck: options.needsAck });
  const restore = (currentHandle: KeyHandle): MaybeSliced<void> => {
    const currentContext = findGroup(currentHandle, options.group);
    return currentContext && undoDelivery(currentContext, deliveries);
  };
  return { reply: streamReply(handle, deliveries.reply), restore };
}
