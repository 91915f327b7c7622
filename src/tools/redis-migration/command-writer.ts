/**
 * Converts keys to the Redis commands that create them, for `redis-cli --pipe`. Each data type is written with the same commands as in
 * Redis' own append-only file. Streams need Redis 7, and expiring hash fields need Redis 7.4 or Valkey 9.
 *
 * A collection that needs several commands is one transaction, so that a file which ends early creates no part of it. Once a file has
 * left database 0, each write checks its database (guarded-write.ts).
 */

import { equalBytes } from '../../core/bytes/bytes.ts';
import { StoreError } from '../../core/errors.ts';
import { siblingsContentType } from '../../core/siblings/sibling-codec.ts';
import { databases, toKeyName } from '../../redis/command/database.ts';
import { extractLibrarySources, storedLibrariesKey } from '../../redis/lua/functions/library-store.ts';
import { decodeCollection, type Collection } from '../../values/collection-codec.ts';
import {
  toStreamContent,
  type GroupContent,
  type StreamContent,
} from '../../values/streams/stream-content.ts';
import { minStreamId, formatStreamId, type StreamId } from '../../values/streams/stream-id.ts';
import type { BinaryText } from '../../values/text-codec.ts';
import type { ExportedPart } from '../expired-field-filter.ts';
import { fieldArgs, groupByExpiry } from './field-args.ts';
import { guardWrite, PermissionChecks } from './guarded-write.ts';
import { encodeCommand, type Arg } from './resp.ts';

/** Maximum collection elements per command. */
const entriesPerCommand = 500;

interface OpenStream extends Omit<StreamContent, 'entries'> {
  /** The pending ids beyond the entries that have been written, in descending order. */
  readonly pendingIds: StreamId[];
  /** The ids of the placeholders after the first entry. Earlier ones are trimmed, since `XDEL` would raise the highest deleted id. */
  readonly deletedIds: StreamId[];
  placeholderCount: number;
}

export class CommandWriter {
  /** The database of the last key that was written. */
  #database: number | undefined;
  /** Whether a refused `SELECT` could leave the connection in the wrong database. */
  #needsGuards: boolean;
  readonly #permissionChecks = new PermissionChecks();
  /**
   * The consumer groups and counters of each large stream that is being exported in parts. This metadata is kept until the stream's last
   * part arrives.
   */
  readonly #openStreams = new Map<string, OpenStream>();

  /** A resumed export appends to a file that may have selected any database. */
  constructor({ isResumed = false } = {}) {
    this.#needsGuards = isResumed;
  }

  /**
   * Returns the commands that create a key, or a part of it. Keys that belong to no Redis database produce no commands, except for the key
   * that stores the function libraries. Throws `StoreError` if Redis cannot represent the key, and `CommandFailure` if it cannot be guarded.
   */
  encode(part: ExportedPart): Buffer {
    const { key: storedKey, value, contentType = '', expiresAtMs = 0, firstIndex = 0, isLast } = part;
    if (equalBytes(storedKey, storedLibrariesKey)) return encodeLibraries(part);
    const database = databases.find((candidate) => toKeyName(candidate, storedKey) !== undefined);
    const key = database && toKeyName(database, storedKey);
    if (database === undefined || key === undefined) return Buffer.alloc(0);
    if (contentType === siblingsContentType) {
      throw new StoreError(
        'BAD_REQUEST',
        'the key has siblings (concurrent values), which Redis cannot store: merge them first',
      );
    }
    const collection = decodeCollection({ value, contentType });
    const commands: (readonly Arg[])[] = [];
    let isTransaction = false;
    if (collection === undefined) commands.push(['SET', key, value]);
    else {
      const valueCommands =
        collection.kind === 'stream'
          ? [...this.#streamCommands(key, toStreamContent(collection), part)]
          : elementCommands(key, collection);
      isTransaction = firstIndex > 0 || !isLast || valueCommands.length > 1;
      if (firstIndex === 0) commands.push(['DEL', key]);
      for (const command of valueCommands) commands.push(command);
    }
    const keyExpiryMs = collection?.kind === 'hash' ? collection.keyExpiryMs(expiresAtMs) : expiresAtMs;
    if (keyExpiryMs !== 0 && isLast) commands.push(['PEXPIREAT', key, String(keyExpiryMs)]);
    const select = database.index === this.#database ? [] : [['SELECT', String(database.index)]];
    this.#database = database.index;
    this.#needsGuards ||= database.index !== 0;
    const target = { database: database.index, key };
    const writes = this.#needsGuards ? commands.flatMap((command) => guardWrite(command, target)) : commands;
    if (this.#needsGuards && isTransaction)
      for (const command of commands) this.#permissionChecks.add(command, target);
    return Buffer.concat(
      [
        ...select,
        ...(isTransaction && firstIndex === 0 ? [['MULTI']] : []),
        ...writes,
        ...(isTransaction && isLast ? [['EXEC'], ...this.#permissionChecks.take()] : []),
      ].map(encodeCommand),
    );
  }

  /** `XCLAIM` ignores deleted entries. So a pending id whose entry was deleted gets a placeholder entry, which is removed at the end. */
  *#streamCommands(
    key: Uint8Array,
    content: StreamContent,
    { key: storedKey, firstIndex = 0, isLast }: ExportedPart,
  ): Generator<readonly Arg[]> {
    const name = Buffer.from(storedKey).toString('latin1');
    const stream = (firstIndex === 0 ? undefined : this.#openStreams.get(name)) ?? openStream(content);
    if (isLast) this.#openStreams.delete(name);
    else this.#openStreams.set(name, stream);
    const { pendingIds, deletedIds } = stream;
    let length = firstIndex;
    function* addPlaceholders(nextId?: StreamId): Generator<readonly Arg[]> {
      for (let id; (id = pendingIds.at(-1)) !== undefined && id <= (nextId ?? id); pendingIds.pop()) {
        if (id === nextId) continue;
        if (length > 0) deletedIds.push(id);
        stream.placeholderCount++;
        yield ['XADD', key, formatStreamId(id), '', ''];
      }
    }
    for (const { id, fields } of content.entries) {
      yield* addPlaceholders(id);
      yield ['XADD', key, formatStreamId(id), ...fields.map(toArg)];
      length++;
    }
    if (!isLast) return;
    yield* addPlaceholders();
    yield* streamMetadataCommands(key, stream, length);
  }
}

function openStream(content: StreamContent): OpenStream {
  const { entries: _, ...metadata } = content;
  const ids = metadata.groups.flatMap(({ pending }) => pending.map(({ id }) => id));
  ids.sort((a, b) => Number(b - a));
  return {
    ...metadata,
    pendingIds: ids.filter((id, index) => id !== ids[index - 1]),
    deletedIds: [],
    placeholderCount: 0,
  };
}

function encodeLibraries({ value, contentType = '' }: ExportedPart): Buffer {
  const sources = extractLibrarySources(decodeCollection({ value, contentType }));
  return Buffer.concat(sources.map((code) => encodeCommand(['FUNCTION', 'LOAD', 'REPLACE', code])));
}

/** The latest expiry that Redis accepts for a hash field. */
const fieldExpiryMsMax = 2 ** 46 - 1;

function elementCommands(
  key: Uint8Array,
  collection: Exclude<Collection, { readonly kind: 'stream' }>,
): readonly Arg[][] {
  const { command, entries } = collectionEntries(collection);
  const commands: Arg[][] = [];
  for (let start = 0; start < entries.length; start += entriesPerCommand)
    commands.push([command, key, ...entries.slice(start, start + entriesPerCommand).flat()]);
  for (const [atMs, names] of groupByExpiry(collection.kind === 'hash' ? collection.fieldExpiries : [])) {
    for (let start = 0; start < names.length; start += entriesPerCommand) {
      const fields = fieldArgs(names.slice(start, start + entriesPerCommand).map(toArg));
      commands.push(['HPEXPIREAT', key, String(Math.min(atMs, fieldExpiryMsMax)), ...fields]);
    }
  }
  return commands;
}

function collectionEntries(collection: Exclude<Collection, { readonly kind: 'stream' }>): {
  readonly command: string;
  readonly entries: readonly (readonly Arg[])[];
} {
  switch (collection.kind) {
    case 'hash':
      return { command: 'HSET', entries: Array.from(collection, (entry) => entry.map(toArg)) };
    case 'set':
      return { command: 'SADD', entries: Array.from(collection.keys(), (member) => [toArg(member)]) };
    case 'list':
      return { command: 'RPUSH', entries: Array.from(collection, (item) => [toArg(item)]) };
    case 'zset': {
      const formatScore = (score: number): string => String(score).replace('Infinity', 'inf');
      return {
        command: 'ZADD',
        entries: Array.from(collection, ([member, score]) => [formatScore(score), toArg(member)]),
      };
    }
  }
}

/**
 * The commands that restore a stream's counters and consumer groups. These commands come last, because they refer to the stream's entries.
 */
function streamMetadataCommands(
  key: Uint8Array,
  stream: OpenStream,
  length: number,
): readonly (readonly Arg[])[] {
  const { lastId, maxDeletedId, groups, deletedIds } = stream;
  // Redis refuses a count below the current length, and `redis-cli --pipe` reports no error from within `EXEC`.
  const entriesAdded = Math.max(stream.entriesAdded, length + stream.placeholderCount);
  // An empty stream is created by adding a consumer group and destroying it again.
  const emptyStreamCommands: Arg[][] = [
    ['XGROUP', 'CREATE', key, 'none', '0', 'MKSTREAM'],
    ['XGROUP', 'DESTROY', key, 'none'],
  ];
  const counterArgs = ['ENTRIESADDED', String(entriesAdded), 'MAXDELETEDID', formatStreamId(maxDeletedId)];
  return [
    ...(length === 0 ? emptyStreamCommands : []),
    ...(lastId === minStreamId ? [] : [['XSETID', key, formatStreamId(lastId), ...counterArgs]]),
    ...groups.flatMap((group) => consumerGroupCommands(key, group)),
    ...deletedIds.map((id) => ['XDEL', key, formatStreamId(id)]),
    ...(groups.some(({ pending }) => pending.length > 0) ? [['XTRIM', key, 'MAXLEN', String(length)]] : []),
  ];
}

function consumerGroupCommands(
  key: Uint8Array,
  { name, lastId, entriesRead, consumers, pending }: GroupContent,
): readonly (readonly Arg[])[] {
  const group = toArg(name);
  const entriesReadArgs = entriesRead === undefined ? [] : ['ENTRIESREAD', String(entriesRead)];
  return [
    ['XGROUP', 'CREATE', key, group, formatStreamId(lastId), ...entriesReadArgs],
    ...consumers.map((consumer) => ['XGROUP', 'CREATECONSUMER', key, group, toArg(consumer.name)]),
    ...pending.map(({ id, consumer, deliveredMs, deliveries }) => [
      ...['XCLAIM', key, group, toArg(consumer), '0', formatStreamId(id), 'TIME', String(deliveredMs)],
      ...['RETRYCOUNT', String(deliveries), 'FORCE', 'JUSTID'],
    ]),
  ];
}

function toArg(text: BinaryText): Buffer {
  return Buffer.from(text, 'latin1');
}
