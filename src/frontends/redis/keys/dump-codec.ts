/**
 * Encodes and decodes values in the `DUMP` format of Redis, so that they can be moved to and from a Redis server.
 *
 *   u8 type · value · u16 format version · u64 CRC-64 of all preceding bytes, both little-endian
 *
 * https://github.com/redis/redis/blob/7.0/src/rdb.h lists the types. This store writes types that every Redis version reads, except that
 * streams need Redis 7 and hashes with field expiries need Redis 7.4. This store reads the types of Redis 2.2 to 8.8 and of Valkey up to
 * 9.1, except for module types and the array type.
 */

import { wallMsMax } from '../../../core/clock/hybrid-logical-clock.ts';
import { collectionOf } from '../../values/collection-codec.ts';
import type { Element } from '../../values/collections/collection.ts';
import { isEmptyValue, type KeyValue } from '../../values/redis-value.ts';
import type { BinaryText } from '../../values/text-codec.ts';
import { tryParseDouble } from '../command/numbers.ts';
import { CommandError } from '../protocol/reply.ts';
import { crc64Of } from './crc64.ts';
import { isStreamType, streamInDump, streamParts } from './dump-stream-codec.ts';
import { lengthBytes, lengthIn, stringIn, wideLengthIn, type DumpLimits } from './dump-primitives.ts';
import { DumpReader, intsetIn, listpackIn, zipmapIn, ziplistIn } from './compact-encodings.ts';

const footerBytes = 10;
const types = { string: 0, list: 1, set: 2, hash: 4, zset: 5, stream: 19 } as const;
const expiringHashType = 24;

export function dumpOf(value: KeyValue): Buffer {
  const hasExpiries = value.kind === 'hash' && value.hasExpiries;
  const parts: Buffer[] = [Buffer.of(hasExpiries ? expiringHashType : types[value.kind])];
  let joined = 1;
  const add = (...words: readonly (Uint8Array | BinaryText)[]): void => {
    // Each buffer takes more heap than a typical element has bytes, so they are joined regularly.
    if (parts.length - joined > 1_024) joined = parts.push(Buffer.concat(parts.splice(joined)));
    for (const word of words) parts.push(lengthBytes(word.length), Buffer.from(word as string, 'latin1'));
  };
  switch (value.kind) {
    case 'string':
      add(value.bytes);
      break;
    case 'list':
      parts.push(lengthBytes(value.size));
      for (const item of value) add(item);
      break;
    case 'set':
      parts.push(lengthBytes(value.size));
      for (const member of value.keys()) add(member);
      break;
    case 'hash': {
      const { expiries, nextExpiryMs: leastMs } = value;
      if (hasExpiries) parts.push(timeBytes(leastMs));
      parts.push(lengthBytes(value.size));
      for (const [name, content] of value) {
        const atMs = expiries.get(name);
        if (hasExpiries) parts.push(lengthBytes(atMs === undefined ? 0 : atMs - leastMs + 1));
        add(name, content);
      }
      break;
    }
    case 'zset':
      parts.push(lengthBytes(value.size));
      for (const [member, score] of value) {
        add(member);
        const bytes = Buffer.alloc(8);
        bytes.writeDoubleLE(score);
        parts.push(bytes);
      }
      break;
    case 'stream':
      parts.push(...streamParts(value));
  }
  // Redis 7.0 has format version 10, and Redis 7.4 has version 12.
  const formatVersion = hasExpiries ? 12 : value.kind === 'stream' ? 10 : 9;
  const content = Buffer.concat([...parts, Buffer.of(formatVersion, 0)]);
  return Buffer.concat([content, crc64Of(content)]);
}

function timeBytes(atMs: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64LE(BigInt(atMs));
  return bytes;
}

/** Decodes a `DUMP` payload. Throws `CommandError` unless it is complete, valid and of a supported type. */
export function valueOfDump(dump: Buffer, bytesMax: number): KeyValue {
  const content = dump.subarray(0, -8);
  if (dump.length <= footerBytes || !crc64Of(content).equals(dump.subarray(-8))) {
    throw new CommandError('ERR DUMP payload version or checksum are wrong');
  }
  const reader = new DumpReader(content.subarray(0, -2));
  let reason = '';
  try {
    const value = valueIn(reader, reader.byte(), { bytesMax });
    if (value !== undefined && !isEmptyValue(value) && reader.isAtEnd) return value;
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    reason = `: ${error.message}`;
  }
  throw new CommandError(`ERR Bad data format${reason}`);
}

/**
 * Reads a value of the given type; undefined if it is inconsistent. Throws `RangeError` for malformed bytes, and `CommandError` for an
 * unsupported type or feature.
 */
export function valueIn(reader: DumpReader, type: number, limits: DumpLimits): KeyValue | undefined {
  if (type === types.string) {
    return { kind: 'string', bytes: Uint8Array.from(stringIn(reader, limits)), contentType: '' };
  }
  if (isStreamType(type)) return streamInDump(reader, type, limits);
  const lack = lackIn(reader, type);
  if (lack !== undefined) throw new CommandError(`ERR ${lack}`);
  const form = formIn(reader, type);
  const elements: Element[] = [];
  for (let left = form.isCounted ? lengthIn(reader) : 1; left > 0; left--)
    for (const element of form.next(reader, limits)) elements.push(element);
  return collectionOf(form.kind, elements);
}

/** Whether clients can block on a value of this type: a list, a sorted set or a stream. */
export function isAwaitedType(type: number): boolean {
  const kind = forms.get(type)?.kind;
  return kind === 'list' || kind === 'zset' || isStreamType(type);
}

/** Describes how the elements of a collection are encoded in a dump. */
export interface CollectionForm {
  readonly kind: 'hash' | 'list' | 'set' | 'zset';
  /** If true, the encoding is a chunk count followed by that many chunks of one or more elements. If false, it is a single chunk. */
  readonly isCounted: boolean;
  /** Reads a chunk. */
  readonly next: (reader: DumpReader, limits: DumpLimits) => Iterable<Element>;
}

/**
 * Returns the reason why a value type is unsupported, or undefined if the type is supported. The reader must be at the start of the value.
 */
export function lackIn(reader: DumpReader, type: number): string | undefined {
  if (type === 6 || type === 7)
    return `the value has the module type ${moduleTypeIn(reader)}, which is not supported`;
  if (type === 28) return 'the value has the array type, which is not supported';
  return undefined;
}

/** Reads a module type id and returns the type's name. The id packs nine 6-bit characters and a 10-bit version. */
function moduleTypeIn(reader: DumpReader): string {
  const id = wideLengthIn(reader);
  const characters = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
  return Array.from(
    { length: 9 },
    (_, index) => characters[Number((id >> BigInt(58 - 6 * index)) & 63n)],
  ).join('');
}

/** Reads the header of a collection. Throws `RangeError` if the type is unknown or not a collection. */
export function formIn(reader: DumpReader, type: number): CollectionForm {
  if (type === expiringHashType) return expiringHashForm(reader.integer(8));
  const form = forms.get(type);
  if (form === undefined) throw new RangeError(`unknown value type ${type}`);
  return form;
}

/**
 * The encoding of a hash with field expiries. Each field starts with its expiry, encoded as `expiry - leastMs + 1`, or as 0 if it has none.
 * `leastMs` is the earliest expiry in the hash.
 */
function expiringHashForm(leastMs: bigint): CollectionForm {
  const next: CollectionForm['next'] = (reader, limits) => {
    const distance = wideLengthIn(reader);
    return [
      [
        textIn(reader, limits),
        textIn(reader, limits),
        distance === 0n ? 0 : expiryIn(leastMs + distance - 1n),
      ],
    ];
  };
  return { kind: 'hash', isCounted: true, next };
}

/**
 * Clamps an expiry to the range that the store supports. Raising an expiry to the lower bound is harmless, since both times are in the
 * past.
 */
function expiryIn(atMs: bigint | number): number {
  if (!Number.isInteger(Number(atMs))) throw new RangeError('an expiry is not a number');
  return Math.max(1, Math.min(Number(atMs), wallMsMax));
}

const textIn = (reader: DumpReader, limits: DumpLimits): BinaryText =>
  stringIn(reader, limits).toString('latin1');
const oneText: CollectionForm['next'] = (reader, limits) => [[textIn(reader, limits)]];

const forms: ReadonlyMap<number, CollectionForm> = new Map<number, CollectionForm>([
  [1, { kind: 'list', isCounted: true, next: oneText }],
  [2, { kind: 'set', isCounted: true, next: oneText }],
  [
    3,
    {
      kind: 'zset',
      isCounted: true,
      next: (reader, limits) => [[textIn(reader, limits), writtenScore(reader)]],
    },
  ],
  [
    4,
    {
      kind: 'hash',
      isCounted: true,
      next: (reader, limits) => [[textIn(reader, limits), textIn(reader, limits)]],
    },
  ],
  [
    5,
    {
      kind: 'zset',
      isCounted: true,
      next: (reader, limits) => [[textIn(reader, limits), soundScore(reader.take(8).readDoubleLE())]],
    },
  ],
  [9, packed('hash', (bytes) => pairsIn(zipmapIn(bytes)))],
  [10, packed('list', (bytes) => singlesIn(ziplistIn(bytes)))],
  [11, packed('set', (bytes) => singlesIn(intsetIn(bytes)))],
  [12, packed('zset', (bytes) => scoresIn(ziplistIn(bytes)))],
  [13, packed('hash', (bytes) => pairsIn(ziplistIn(bytes)))],
  [14, { ...packed('list', (bytes) => singlesIn(ziplistIn(bytes))), isCounted: true }],
  [16, packed('hash', (bytes) => pairsIn(listpackIn(bytes)))],
  [17, packed('zset', (bytes) => scoresIn(listpackIn(bytes)))],
  [
    18,
    {
      kind: 'list',
      isCounted: true,
      next: (reader, limits) => {
        // An item that is too large for a listpack is stored as a plain string.
        const isAlone = lengthIn(reader) === 1;
        return isAlone ? oneText(reader, limits) : singlesIn(listpackIn(stringIn(reader, limits)));
      },
    },
  ],
  [20, packed('set', (bytes) => singlesIn(listpackIn(bytes)))],
  [
    22,
    {
      kind: 'hash',
      isCounted: true,
      // Valkey 9 writes -1 for a field without an expiry.
      next: (reader, limits) => {
        const [name, value, atMs] = [textIn(reader, limits), textIn(reader, limits), reader.integer(8)];
        return [[name, value, atMs === -1n ? 0 : expiryIn(atMs)]];
      },
    },
  ],
  [
    25,
    {
      kind: 'hash',
      isCounted: false,
      next: (reader, limits) => {
        // Skip the earliest expiry of the fields.
        reader.take(8);
        return expiringIn(listpackIn(stringIn(reader, limits)));
      },
    },
  ],
]);

function packed(kind: CollectionForm['kind'], read: (bytes: Buffer) => Iterable<Element>): CollectionForm {
  return { kind, isCounted: false, next: (reader, limits) => read(stringIn(reader, limits)) };
}

function* singlesIn(entries: Iterable<BinaryText>): Generator<Element> {
  for (const entry of entries) yield [entry];
}

function* pairsIn(entries: Generator<BinaryText>): Generator<[BinaryText, BinaryText]> {
  for (const first of entries) {
    const second = entries.next();
    if (second.done === true) throw new RangeError('expected pairs, but found an odd number of entries');
    yield [first, second.value];
  }
}

/** Yields the field, value and expiry time of each hash field. An expiry of 0 means none. */
function* expiringIn(entries: Generator<BinaryText>): Generator<Element> {
  for (const pair of pairsIn(entries)) {
    const atMs = Number(entries.next().value);
    yield [...pair, atMs === 0 ? 0 : expiryIn(atMs)];
  }
}

function* scoresIn(entries: Generator<BinaryText>): Generator<Element> {
  for (const [member, score] of pairsIn(entries)) yield [member, soundScore(tryParseDouble(score))];
}

/** Reads a score in the old sorted set format: a length byte, then the digits. The lengths 253, 254 and 255 mean NaN, +inf and -inf. */
function writtenScore(reader: DumpReader): number {
  const length = reader.byte();
  if (length < 0xfd) return soundScore(tryParseDouble(reader.text(length)));
  return soundScore([NaN, Infinity, -Infinity][length - 0xfd]);
}

function soundScore(score: number | undefined): number {
  if (score === undefined || Number.isNaN(score)) throw new RangeError('a score is not a number');
  return score;
}
