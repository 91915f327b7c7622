/**
 * Parses the RDB snapshots of Redis and Valkey (`dump.rdb`).
 *
 *   REDIS0011 or VALKEY080 · auxiliary fields · for each database, its number and keys · 0xff · CRC-64 of all preceding bytes
 *
 * A key is stored as its expiry, the type of its value, its name, and the value in `DUMP` format (redis/data-types/dump/dump-codec.ts).
 * https://github.com/redis/redis/blob/7.0/src/rdb.h lists the opcodes that can appear instead of a value type.
 */

import { runUnsliced } from '../../core/async/time-slicing.ts';
import { formatSize } from '../../core/text/format-size.ts';
import {
  isStreamType,
  readStreamNode,
  readStreamMetadata,
} from '../../redis/data-types/dump/dump-stream-codec.ts';
import { readCollectionEncoding, findUnsupportedReason } from '../../redis/data-types/dump/dump-codec.ts';
import { readLength, readString } from '../../redis/data-types/dump/dump-primitives.ts';
import type { DumpReader } from '../../redis/data-types/dump/compact-encodings.ts';
import { CommandError } from '../../redis/protocol/reply.ts';
import { createCollection, encodeCollection, type StoredValue } from '../../values/collection-codec.ts';
import type { Element } from '../../values/collections/collection.ts';
import { toPropertyName } from '../../values/json-key.ts';
import { buildStream, type StreamContent } from '../../values/streams/stream-content.ts';
import { minStreamId } from '../../values/streams/stream-id.ts';
import type { StreamEntry } from '../../values/streams/stream.ts';
import { storageLimits } from '../../storage/storage-limits.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { ElementsSkippedError } from '../version-writer.ts';
import { isKnownType, skipLayout, skipElement, skipValue } from './skip-values.ts';
import { ItemTooLargeError, type IncrementalReader } from './incremental-reader.ts';

interface SnapshotKey {
  readonly database: number;
  readonly key: Buffer;
  /** The expiry time; 0 for no expiry. */
  readonly expiresAtMs: number;
}

interface SnapshotPart extends SnapshotKey {
  readonly stored: StoredValue;
  /** The number of the collection's elements that are in earlier parts. A large collection is split into several parts. */
  readonly firstIndex: number;
  /** The expiry time of the last field to expire. Set only on the last part of a hash in which every field has an expiry. */
  readonly lastFieldExpiryMs?: number;
}

/** Reports that mini-dynamo cannot store a value, or some of its elements. Any elements that it can store are in earlier entries. */
interface UnsupportedEntry extends SnapshotKey {
  readonly reason: string;
}

export type SnapshotEntry = SnapshotPart | UnsupportedEntry;

/** Maps the expiry of a hash field in the snapshot to the expiry to store. */
export type FieldExpiryMapper = (key: SnapshotKey, expiresAtMs: number) => number;

/** A function library, which is not a key. */
export interface SnapshotLibrary {
  readonly code: Buffer;
}

/**
 * A value has a type that was introduced by a newer server version. The value's length is unknown, so the rest of the snapshot is
 * unreadable.
 */
export class UnknownValueTypeError extends CommandFailure {
  constructor({ key }: SnapshotKey, type: number) {
    const name = JSON.stringify(toPropertyName(key.subarray(0, displayBytesMax)));
    super(
      `${name} has value type ${type}, which comes from a newer server version. The rest of the snapshot cannot be read.`,
    );
  }
}

const displayBytesMax = 200;
const moduleDataWarning = 'The auxiliary data of modules, such as search index definitions, was skipped.';

const magicPattern = /^(?:REDIS(?!0000)\d{4}|VALKEY\d{3})$/;
const magicBytes = 9;
const checksumVersionMin = 5;
/** The latest RDB versions whose types this parser knows: those of Redis 8.8 and Valkey 9.1. */
const knownVersions = { redis: 14, valkey: 80 } as const;

/** Opcodes, which appear where the type of a value would. */
const opcodes = {
  functions: 0xf5,
  auxiliary: 0xfa,
  expiryMs: 0xfc,
  expirySeconds: 0xfd,
  database: 0xfe,
  end: 0xff,
} as const;
const typeCodeMax = 0x7f;

/** Opcodes to skip, each with the layout of its payload (see skip-values.ts for the notation). */
const skippedOpcodes = {
  // The sizes of a Redis Cluster hash slot.
  0xf4: 'nnn',
  // Auxiliary module data, which belongs to no key.
  0xf7: 'nv',
  // A key's LRU idle time and LFU frequency.
  0xf8: 'n',
  0xf9: '1',
  // A key's LRU position in Redis Enterprise.
  0x6b: 'n',
  // The hash table sizes of a database.
  0xfb: 'nn',
} as const;
/** Opcode 0xf3 differs by server: per-key module data in Redis, and slots that are being imported in Valkey. */
const skippedOpcodesByFlavor = {
  redis: new Map(Object.entries({ ...skippedOpcodes, 0xf3: '*4v' })),
  valkey: new Map(Object.entries({ ...skippedOpcodes, 0xf3: 's*nn' })),
} as const;

/** Limits on one part of a large collection. Each part is written in one atomic update. */
const partElementsMax = 5_000;
const partBytesMax = 256 * 1024;
const limits = { bytesMax: storageLimits.valueBytesCeiling };

/**
 * Reads all entries of a snapshot. Throws `CommandFailure` if the snapshot is truncated or corrupt. Entries that were already yielded may
 * still be valid.
 */
export async function* readSnapshot(
  input: IncrementalReader,
  mapFieldExpiry: FieldExpiryMapper = (_, atMs) => atMs,
  onWarning?: (message: string) => void,
): AsyncGenerator<SnapshotEntry | SnapshotLibrary> {
  input.beginChecksum();
  const header = await input.read((reader) => reader.text(magicBytes));
  if (!magicPattern.test(header))
    throw new CommandFailure('This is not a Redis snapshot: it does not begin with REDIS.');
  const flavor = header.startsWith('VALKEY') ? 'valkey' : 'redis';
  const version = Number(header.replace(/\D/g, ''));
  let [database, expiresAtMs] = [0, 0];
  const auxiliary = new AuxiliaryFields();
  for (;;) {
    const entryOffset = input.position;
    try {
      const code = await input.read((reader) => reader.byte());
      if (code === opcodes.end) break;
      const layout = skippedOpcodesByFlavor[flavor].get(String(code));
      if (code === 0xf7 || (code === 0xf3 && flavor === 'redis')) onWarning?.(moduleDataWarning);
      if (layout !== undefined) await skipLayout(input, layout);
      else if (code === opcodes.auxiliary) yield* auxiliary.read(input);
      else if (code === opcodes.database) database = await input.read(readLength);
      else if (code === opcodes.expiryMs)
        expiresAtMs = Math.max(1, Number(await input.read(integerReader(8))));
      else if (code === opcodes.expirySeconds)
        expiresAtMs = Math.max(1, 1000 * Number(await input.read(integerReader(4))));
      else if (code === opcodes.functions) yield { code: await input.read(readBuffer) };
      else if (code > typeCodeMax) throw auxiliary.unknownCodeError(`opcode ${code}`);
      else if (!isKnownType(code) && version <= knownVersions[flavor])
        throw auxiliary.unknownCodeError(`value type ${code}`);
      else {
        const snapshotKey = { database, key: await input.read(readBuffer), expiresAtMs };
        if (!isKnownType(code)) throw new UnknownValueTypeError(snapshotKey, code);
        yield* readValueEntries(input, code, snapshotKey, mapFieldExpiry);
        auxiliary.previousKey = snapshotKey;
        expiresAtMs = 0;
      }
    } catch (error) {
      if (!(error instanceof RangeError) && !(error instanceof CommandError)) throw error;
      throw new CommandFailure(
        `The input is corrupt after byte ${entryOffset}, or has an unsupported RDB version: ${error.message}.`,
        { cause: error },
      );
    }
  }
  if (version < checksumVersionMin) return;
  const checksum = input.endChecksum();
  const storedChecksum = await input.read((reader) => Buffer.from(reader.take(checksum.length)));
  // A server with `rdbchecksum no` writes zeros instead.
  if (storedChecksum.equals(checksum) || storedChecksum.every((byte) => byte === 0)) return;
  throw new CommandFailure('The input is corrupt: its checksum is wrong.');
}

/**
 * Reads the database that is selected where the replication stream continues the snapshot (`repl-stream-db`). A replica passes on its
 * master's stream, and adds no `SELECT`. Returns undefined unless the auxiliary fields at the start of the snapshot name the database.
 */
export async function readStreamDatabase(input: IncrementalReader): Promise<number | undefined> {
  try {
    if (!magicPattern.test(await input.read((reader) => reader.text(magicBytes)))) return undefined;
    while ((await input.read((reader) => reader.byte())) === opcodes.auxiliary) {
      const [name, value] = [String(await input.read(readBuffer)), String(await input.read(readBuffer))];
      if (name === 'repl-stream-db' && /^\d+$/.test(value)) return Number(value);
    }
  } catch (error) {
    // `readSnapshot` reports the corruption.
    if (![RangeError, CommandError, CommandFailure].some((kind) => error instanceof kind)) throw error;
  }
  return undefined;
}

/** Reads auxiliary fields. Most are server metadata, but some identify another server's dialect, or belong to the preceding key. */
class AuxiliaryFields {
  previousKey: SnapshotKey | undefined;
  #dialect: string | undefined;

  async *read(input: IncrementalReader): AsyncGenerator<UnsupportedEntry> {
    const name = String(await input.read(readBuffer));
    await skipLayout(input, 's');
    if (name === 'df-ver') this.#dialect = 'Dragonfly';
    if (name === 'mvcc-tstamp' || name.startsWith('keydb-')) this.#dialect = 'KeyDB';
    if (name !== 'keydb-subexpire-key' || this.previousKey === undefined) return;
    yield {
      ...this.previousKey,
      reason: "the expiries that KeyDB's EXPIREMEMBER set on its members are not imported",
    };
    this.previousKey = undefined;
  }

  unknownCodeError(code: string): Error {
    if (this.#dialect === undefined)
      return new RangeError(`unknown ${code}, which may be an extension of another server`);
    return new CommandFailure(
      `The snapshot was written by ${this.#dialect}, and its ${code} is not part of the RDB format of Redis or Valkey.`,
    );
  }
}

function integerReader(length: number): (reader: DumpReader) => bigint {
  return (reader) => reader.integer(length);
}

function readBuffer(reader: DumpReader): Buffer {
  return Buffer.from(readString(reader, limits));
}

/** Yields the value of a key in parts. If mini-dynamo cannot store some or all of the value, a final entry reports the reason. */
async function* readValueEntries(
  input: IncrementalReader,
  type: number,
  snapshotKey: SnapshotKey,
  mapFieldExpiry: FieldExpiryMapper,
): AsyncGenerator<SnapshotEntry> {
  const unsupportedReason = await input.read((reader) => {
    const { offset } = reader;
    const reason = findUnsupportedReason(reader, type);
    reader.offset = offset;
    return reason;
  });
  if (unsupportedReason !== undefined) {
    await skipValue(input, type);
    yield { ...snapshotKey, reason: unsupportedReason };
    return;
  }
  const skipReasons: string[] = [];
  const encoding =
    type === stringType || isStreamType(type)
      ? undefined
      : await input.read((reader) => readCollectionEncoding(reader, type));
  const hasChunkCount = encoding?.hasChunkCount ?? isStreamType(type);
  const chunksOf = <Chunk>(read: (reader: DumpReader) => Chunk): AsyncGenerator<Chunk> =>
    readChunks(input, { type, hasChunkCount, read, skipReasons });
  if (encoding !== undefined) {
    const elements = chunksOf((reader) => [...encoding.readChunk(reader, limits)]);
    let lastExpiryMs = 0;
    for await (const { items, firstIndex, isLast } of groupIntoParts(elements, elementBytes)) {
      // Redis does not store empty collections, but some Redis versions have written them to snapshots.
      if (items.length === 0) continue;
      const withExpiries = items.map(([name, value, atMs = 0]): Element => [
        name,
        value,
        atMs && mapFieldExpiry(snapshotKey, atMs),
      ]);
      for (const [, , atMs = 0] of withExpiries)
        lastExpiryMs = Math.max(lastExpiryMs, atMs === 0 ? Infinity : atMs);
      const stored = encodeCollection(createCollection(encoding.kind, withExpiries), Infinity);
      yield {
        ...snapshotKey,
        stored,
        firstIndex,
        ...(isLast && lastExpiryMs < Infinity ? { lastFieldExpiryMs: lastExpiryMs } : {}),
      };
    }
  } else if (isStreamType(type)) {
    const streamNodes = chunksOf((reader) => readStreamNode(reader, limits));
    for await (const { items, firstIndex, isLast } of groupIntoParts(streamNodes, entryBytes)) {
      const metadata = isLast
        ? await input.read(
            (reader) =>
              runUnsliced(
                readStreamMetadata(reader, type, { ...limits, entryCount: firstIndex + items.length }),
              ),
            {
              isLarge: true,
            },
          )
        : provisionalMetadata(items, firstIndex);
      const stream = buildStream({ entries: items, ...metadata });
      if (stream === undefined) throw new RangeError('inconsistent stream data');
      yield { ...snapshotKey, stored: encodeCollection(stream, Infinity), firstIndex };
    }
  } else {
    for await (const value of chunksOf(readBuffer))
      yield { ...snapshotKey, stored: { value, contentType: '' }, firstIndex: 0 };
  }
  const [reason] = skipReasons;
  if (reason === undefined) return;
  yield {
    ...snapshotKey,
    reason: hasChunkCount ? new ElementsSkippedError(skipReasons.length, reason).message : reason,
  };
}

const stringType = 0;

/**
 * Reads a value piece by piece (a piece is one element or one packed node). Skips pieces that mini-dynamo cannot store, and adds the reason
 * to `skipReasons`.
 */
async function* readChunks<Chunk>(
  input: IncrementalReader,
  {
    type,
    hasChunkCount,
    read,
    skipReasons,
  }: {
    readonly type: number;
    readonly hasChunkCount: boolean;
    readonly read: (reader: DumpReader) => Chunk;
    readonly skipReasons: string[];
  },
): AsyncGenerator<Chunk> {
  for (let remaining = hasChunkCount ? await input.read(readLength) : 1; remaining > 0; remaining--) {
    let chunk: Chunk;
    try {
      chunk = await input.read(read);
    } catch (error) {
      if (error instanceof ItemTooLargeError)
        skipReasons.push(`the value exceeds the maximum size of ${formatSize(limits.bytesMax)}`);
      else if (error instanceof CommandError) skipReasons.push(error.message.replace(/^\w+ /, ''));
      else throw error;
      await skipElement(input, type);
      continue;
    }
    yield chunk;
  }
}

/** Groups the items of all pieces into parts, each for one atomic update. A large item gets its own part. */
async function* groupIntoParts<Item>(
  chunks: AsyncIterable<readonly Item[]>,
  lengthOf: (item: Item) => number,
): AsyncGenerator<{
  readonly items: readonly Item[];
  readonly firstIndex: number;
  readonly isLast: boolean;
}> {
  let [items, size, firstIndex]: [Item[], number, number] = [[], 0, 0];
  for await (const chunk of chunks) {
    for (const item of chunk) {
      const length = lengthOf(item);
      if (items.length >= partElementsMax || (items.length > 0 && size + length > partBytesMax)) {
        yield { items, firstIndex, isLast: false };
        firstIndex += items.length;
        [items, size] = [[], 0];
      }
      items.push(item);
      size += length;
    }
  }
  yield { items, firstIndex, isLast: true };
}

function elementBytes([name, value]: Element): number {
  return name.length + (typeof value === 'string' ? value.length : 0);
}

function entryBytes({ fields }: StreamEntry): number {
  return fields.reduce((sum, field) => sum + field.length, 0);
}

/** Provisional metadata for a partially read stream. The real metadata follows the last entry in the snapshot. */
function provisionalMetadata(
  entries: readonly StreamEntry[],
  firstIndex: number,
): Omit<StreamContent, 'entries'> {
  const lastId = entries.at(-1)?.id ?? minStreamId;
  return { lastId, maxDeletedId: minStreamId, entriesAdded: firstIndex + entries.length, groups: [] };
}
