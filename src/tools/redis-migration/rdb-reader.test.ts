import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { runUnsliced } from '../../core/async/time-slicing.ts';
import { Hash } from '../../values/collections/hash.ts';
import { List } from '../../values/collections/list.ts';
import { MemberSet } from '../../values/collections/member-set.ts';
import { SortedSet } from '../../values/collections/sorted-set.ts';
import { streams } from '../../../test/support/values/random-streams.ts';
import { computeCrc64 } from '../../redis/data-types/dump/crc64.ts';
import { encodeDump } from '../../redis/data-types/dump/dump-codec.ts';
import { encodeLength, encodeText } from '../../redis/data-types/dump/dump-primitives.ts';
import { decodeCollection, type Collection } from '../../values/collection-codec.ts';
import { appendChunk } from '../../values/collection-chunks.ts';
import { collectionToJson } from '../../values/json-value.ts';
import type { RedisValue } from '../../values/redis-value.ts';
import { createStreamId } from '../../values/streams/stream-id.ts';
import { Stream } from '../../values/streams/stream.ts';
import { storageLimits } from '../../storage/storage-limits.ts';
import { CommandFailure } from '../../program/command-failure.ts';
import { IncrementalReader } from './incremental-reader.ts';
import { readSnapshot, readStreamDatabase, UnknownValueTypeError, type SnapshotEntry } from './rdb-reader.ts';

/** Snapshots of equal keys by several servers. */
const saved = [
  [
    'Redis 6.2',
    'UkVESVMwMDA5+glyZWRpcy12ZXIFNi4yLjX6CnJlZGlzLWJpdHPAQPoFY3RpbWXCOWEqa/oIdXNlZC1tZW3CoIsNAPoMYW9mLXByZWFtYmxlwA' +
      'D+APsJAvwA2MMsuwMAAAACczIFaGVsbG8OAWwCEBAAAAANAAAAAgAAAWED8v/DQHtjNg02IwAACgAAAAEAAGMoeOD/AOD/AOD/AOD/AOD/AOD/' +
      'AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AO' +
      'D/AOANAAF4/wsCc2kOAgAAAAMAAAABAAIAAwAMAXobGwAAABUAAAAEAAABYQMDMS41BQFiAwNpbmb/AAFuwTkw/ADYwyy7AwAAAAFzBWhlbGxv' +
      'DQFoFhYAAAATAAAABAAAAWYDAXYDAWcD8/8CAnNzAgFhAWIPAXgBEAAAAAAAAAABAAAAAAAAAAEdHQAAAAoAAQEAAQEBgWECAAECAQABAAGBYg' +
      'IEAf8BAQEBAWcAAAAA/gP7AQAABW90aGVyAmRi/xPEcjHdErv9',
  ],
  [
    'Redis 7.0',
    'UkVESVMwMDEw+glyZWRpcy12ZXIGNy4wLjE1+gpyZWRpcy1iaXRzwED6BWN0aW1lwjhhKmv6CHVzZWQtbWVtwiiWEQD6CGFvZi1iYXNlwAD+AP' +
      'sJAgABbsE5MBABaBISAAAABACBZgKBdgKBZwICAf8RAXoXFwAAAAQAgWECgzEuNQSBYgKDaW5mBP8SAWwCAgwMAAAAAgCBYQIBAf8Cw0B6YzYH' +
      'NiMAAAEA8CggBgB44P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P' +
      '8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4P8A4A4AAkat/xMBeAEQAAAAAAAAAAEAAAAAAAAAAR0dAAAACgABAQABAQGBYQIAAQIBAAEA' +
      'AYFiAgQB/wEBAQEBAAABAQFnAACB//////////8AAPwA2MMsuwMAAAACczIFaGVsbG/8ANjDLLsDAAAAAXMFaGVsbG8LAnNpDgIAAAADAAAAAQ' +
      'ACAAMAAgJzcwIBYQFi/gP7AQAABW90aGVyAmRi/z52nZKHvf0B',
  ],
  [
    'Valkey 9.1',
    'VkFMS0VZMDgw+gp2YWxrZXktdmVyBTkuMS4y+gpyZWRpcy1iaXRzwED6BWN0aW1lwjthKmv6CHVzZWQtbWVtwgAkEwD6CGFvZi1iYXNlwAD+AP' +
      'sJAvwA2MMsuwMAAAACczIFaGVsbG8QAWgSEgAAAAQAgWYCgXYCgWcCAgH/CwJzaQ4CAAAAAwAAAAEAAgADABEBehcXAAAABACBYQKDMS41BIFi' +
      'AoNpbmYE//wA2MMsuwMAAAABcwVoZWxsbwABbsE5MBIBbAICDAwAAAACAIFhAgEB/wHDQG9jKAF4eOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AO' +
      'D/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOD/AOALAAF4' +
      'eBQCc3MNDQAAAAIAgWECgWIC/xUBeAEQAAAAAAAAAAEAAAAAAAAAAR0dAAAACgABAQABAQGBYQIAAQIBAAEAAYFiAgQB/wEBAQEBAAABAQFnAA' +
      'CB//////////8AAP4D+wEAAAVvdGhlcgJkYv/Um1nEsXb44Q==',
  ],
] as const;

function readerOf(bytes: Buffer, chunkBytes: number): IncrementalReader {
  const chunks = async function* (): AsyncGenerator<Buffer> {
    for (let at = 0; at < bytes.length; at += chunkBytes)
      yield await Promise.resolve(bytes.subarray(at, at + chunkBytes));
  };
  return new IncrementalReader(chunks());
}

/** The content of a snapshot by `database/key`, in a form that can be compared. */
async function contentOf(bytes: Buffer, chunkBytes = 1_000): Promise<Record<string, unknown>> {
  const found: Record<string, unknown> = {};
  for await (const entry of readSnapshot(readerOf(bytes, chunkBytes)))
    if ('key' in entry) found[`${entry.database}/${entry.key.toString('latin1')}`] = formatEntry(entry);
  return found;
}

function formatEntry(entry: SnapshotEntry): unknown {
  if ('reason' in entry) return entry.reason;
  const collection = decodeCollection(entry.stored);
  const value =
    collection === undefined
      ? Buffer.from(entry.stored.value).toString('latin1')
      : collectionToJson(collection);
  if (collection?.kind === 'hash' && collection.hasExpiries) return [value, [...collection.fieldExpiries]];
  return entry.expiresAtMs === 0 ? value : [value, entry.expiresAtMs];
}

test('the snapshots of several servers are read, however their bytes are chunked', async () => {
  const stream = /^\{"entries":\[\["1-1",\["a","b"\]\]\],.*"groups":\[\{"name":"g"/;
  for (const [server, base64] of saved) {
    for (const chunkBytes of [1, 7, 10_000]) {
      const { '0/x': x, ...content } = await contentOf(Buffer.from(base64, 'base64'), chunkBytes);
      assert.match(String(x), stream, server);
      assert.deepEqual(content, {
        '0/s': ['hello', 4102444800000],
        '0/s2': ['hello', 4102444800000],
        '0/n': '12345',
        '0/l': JSON.stringify(['a', '1', 'x'.repeat(9_000)]),
        '0/h': '{"f":"v","g":"2"}',
        '0/si': '["1","2","3"]',
        '0/ss': content['0/ss'],
        '0/z': '[["a",1.5],["b","inf"]]',
        '3/other': 'db',
      });
      assert.match(String(content['0/ss']), /^\["[ab]","[ab]"\]$/);
    }
  }
});

const name = fc.uint8Array({ maxLength: 80 }).map((bytes) => Buffer.from(bytes).toString('latin1'));
const names = fc.uniqueArray(name, { minLength: 1 });
const values: fc.Arbitrary<RedisValue> = fc.oneof(
  fc.uint8Array().map((bytes): RedisValue => ({ kind: 'string', bytes, contentType: '' })),
  names.map((items): RedisValue => new List(items)),
  names.map((members): RedisValue => MemberSet.of(members)),
  names.map((all): RedisValue => new Hash(new Map(all.map((field) => [field, `of ${field}`])))),
  names.map((all): RedisValue => new SortedSet(new Map(all.map((member, at) => [member, at / 3])))),
  streams.map((stream): RedisValue => stream),
);

/** A snapshot of database 5. */
function snapshotOf(keys: readonly (readonly [string, RedisValue])[]): Buffer {
  const body = Buffer.concat([
    Buffer.from('REDIS0010'),
    Buffer.of(0xfe, 5),
    ...keys.flatMap(([key, value]) => {
      const dump = runUnsliced(encodeDump(value));
      return [
        dump.subarray(0, 1),
        encodeLength(key.length),
        Buffer.from(key, 'latin1'),
        dump.subarray(1, -10),
      ];
    }),
    Buffer.of(0xff),
  ]);
  return Buffer.concat([body, computeCrc64(body)]);
}

function jsonOfValue(value: RedisValue): string {
  return value.kind === 'string' ? Buffer.from(value.bytes).toString('latin1') : collectionToJson(value);
}

const keyed = fc.uniqueArray(fc.tuple(name, values), { selector: ([key]) => key, maxLength: 6 });

test('all values are read from a snapshot, and a large collection in parts [slow]', async () => {
  await fc.assert(
    fc.property(keyed, fc.integer({ min: 1, max: 300 }), async (keys, chunkBytes) => {
      const found = await contentOf(snapshotOf(keys), chunkBytes);
      assert.deepEqual(
        found,
        Object.fromEntries(keys.map(([key, value]) => [`5/${key}`, jsonOfValue(value)])),
      );
    }),
  );
  const items = Array.from({ length: 12_000 }, (_, index) => `item ${index}`);
  const firsts: number[] = [];
  const read: string[] = [];
  for await (const entry of readSnapshot(readerOf(snapshotOf([['l', new List(items)]]), 1_000))) {
    assert.ok('stored' in entry);
    const part = decodeCollection(entry.stored);
    assert.ok(part?.kind === 'list');
    firsts.push(entry.firstIndex);
    read.push(...part);
  }
  assert.deepEqual([firsts, read], [[0, 5_000, 10_000], items]);
});

test('a snapshot that is truncated or corrupt anywhere is refused [slow]', async () => {
  const places = fc.tuple(keyed, fc.nat(), fc.integer({ min: 1, max: 255 }));
  await fc.assert(
    fc.property(places, async ([keys, at, difference]) => {
      const whole = snapshotOf(keys);
      const place = at % whole.length;
      await assert.rejects(contentOf(whole.subarray(0, place)), CommandFailure);
      const damaged = Buffer.from(whole);
      damaged[place] = (damaged[place] ?? 0) ^ difference;
      await assert.rejects(contentOf(damaged), CommandFailure);
    }),
    { numRuns: 300, endOnFailure: true },
  );
});

/** Types of the latest servers: a stream, a hash with a field that expires, and one without, an array and a vector set. */
const latest = {
  'Redis 8.6':
    'UkVESVMwMDEz+glyZWRpcy12ZXIFOC42LjL6CnJlZGlzLWJpdHPAQPoFY3RpbWXCtWUra/oIdXNlZC1tZW3CKJARAPoIYW9mLWJhc2XAAP4A' +
    '+wUAGQFoJyt7p6IBAAAdHQAAAAYAgWYCAQH0Jyt7p6IBAAAJgWcCAgEAAf8AAXoEbGFzdBoBeAEQAAAAAAAAAAEAAAAAAAAAAcNAQUBHEUcA' +
    'AAAZAAQBAAEBAYFhAgABAiAKBQABgWICBCAKAAFACgBjYApAFwGBZGAKDvQOToWhogEAAAnf/wKBZSATAP8EgQAAAaKhhU4PAAEBAAAEAQFn' +
    'AwEDAwAAAAAAAAABAAAAAAAAAAEOToWhogEAAAEAAAAAAAAAAgAAAAAAAAABDk6FoaIBAAABAAAAAAAAAAMAAAAAAAAAAQ5OhaGiAQAAAQED' +
    'YWRhDk6FoaIBAAAOToWhogEAAAMAAAAAAAAAAQAAAAAAAAABAAAAAAAAAAIAAAAAAAAAAQAAAAAAAAADAAAAAAAAAAFAZEBkAQJwMQECaTGB' +
    'AAABoqGFTg8AAQAZAmhwJyt7p6IBAAAODgAAAAMAgWYCAQEAAf8HAnZzgb3nLaK7HrQAAgMCAQJQAQIABQRlbGVtBQMqVX8CBgIBAoABAAAA' +
    'AgACIAIAAoE/TUGyQG93UQD/TXwrryC7oeg=',
  'Redis 8.8':
    'UkVESVMwMDE0+glyZWRpcy12ZXIFOC44LjD6CnJlZGlzLWJpdHPAQPoFY3RpbWXCtWUra/oIdXNlZC1tZW3CAN4TAPoIYW9mLWJhc2XAAP4A' +
    '+wYAGwF4ARAAAAAAAAAAAQAAAAAAAAABw0BBQEcRRwAAABkABAEAAQEBgWECAAECIAoFAAGBYgIEIAoAAUAKAGNgCkAXAYFkYAoO9FFNhaGi' +
    'AQAACd//AoFlIBMA/wSBAAABoqGFTVIAAQEAAAQBAWcDAQMDAAAAAAAAAAEAAAAAAAAAAVJNhaGiAQAAAQAAAAAAAAACAAAAAAAAAAEAAAAA' +
    'AAAAAAAAAAAAAAAAAwAAAAAAAAABUk2FoaIBAAABAQNhZGFSTYWhogEAAFJNhaGiAQAAAgAAAAAAAAABAAAAAAAAAAEAAAAAAAAAAwAAAAAA' +
    'AAABAQAAAAAAAAACAAAAAAAAAAFAZEBkAQJwMQECaTGBAAABoqGFTVIAAQAAAXoEbGFzdBwDYXJyBAEAAAMBeAcBDAAAAAAAAAAIAgAAAAAA' +
    'AAxACQAfYS1sb25nLXN0cmluZy10aGF0LWlzLW5vdC1zbWFsbAcCdnOBvectorsetAACAwIBAlABAgAFBGVsZW0FAypVfwIJAgECgAEAAAEC' +
    'AAIgAgACAAIQAgACgT9NQbJAb3dRABkBaGsqe6eiAQAAHR0AAAAGAIFmAgEB9Gsqe6eiAQAACYFnAgIBAAH/GQJocG0qe6eiAQAADg4AAAAD' +
    'AIFmAgEBAAH//xRs1PepfKW8',
  'Valkey 9.1':
    'VkFMS0VZMDgw+gp2YWxrZXktdmVyBTkuMS4w+gpyZWRpcy1iaXRzwED6BWN0aW1lwrZlK2v6CHVzZWQtbWVtwsAoFAD6CGFvZi1iYXNlwAD+' +
    'APsEABUBeAEQAAAAAAAAAAEAAAAAAAAAATMzAAAAFAADAQABAQGBYQIAAQIBAAEAAYFiAgQBAgEBAQABgWMCBAECAQIBAAGBZAIEAf8DAwEB' +
    'AQAAAwEBZwMBAwMAAAAAAAAAAQAAAAAAAAABxE6FoaIBAAABAAAAAAAAAAIAAAAAAAAAAcROhaGiAQAAAQAAAAAAAAADAAAAAAAAAAHEToWh' +
    'ogEAAAEBA2FkYcROhaGiAQAAxE6FoaIBAAADAAAAAAAAAAEAAAAAAAAAAQAAAAAAAAACAAAAAAAAAAEAAAAAAAAAAwAAAAAAAAABFgFoAgFm' +
    'wAHcK3unogEAAAFnwAL//////////wQCaHABAWbAAQABegRsYXN0/3dn570l4NgI',
} as const;

test('supported values of the latest servers are read, and the rest is reported', async () => {
  for (const [server, base64] of Object.entries(latest)) {
    const { '0/x': x, '0/h': h, ...others } = await contentOf(Buffer.from(base64, 'base64'), 5);
    const { entries, groups } = JSON.parse(String(x)) as {
      readonly entries: readonly (readonly [string, readonly string[]])[];
      readonly groups: readonly { readonly pending: readonly (readonly string[])[] }[];
    };
    const isValkey = server.startsWith('Valkey');
    assert.deepEqual(
      entries.map(([, fields]) => fields.join('')),
      ['ab', 'ac', 'ad', ...(isValkey ? [] : ['ae'])],
    );
    // In Redis 8.8 ada has given an entry back.
    const holders = ['ada', server === 'Redis 8.8' ? '' : 'ada', 'ada'];
    assert.deepEqual(
      groups[0]?.pending.map(([, consumer]) => consumer),
      holders,
    );
    const expiresAtMs = { 'Redis 8.6': 1798106196775, 'Redis 8.8': 1798106196587 }[server] ?? 1798106196956;
    assert.deepEqual(h, ['{"f":"1","g":"2"}', [['f', expiresAtMs]]]);
    assert.deepEqual(others, {
      '0/hp': '{"f":"1"}',
      '0/z': 'last',
      ...(isValkey ? {} : { '0/vs': 'the value has the module type vectorset, which is not supported' }),
      ...(server === 'Redis 8.8' && { '0/arr': 'the value has the array type, which is not supported' }),
    });
  }
});

test('values of modules are skipped, and the next key is read', async () => {
  const word = (text: string): Buffer => Buffer.concat([encodeLength(text.length), Buffer.from(text)]);
  const time = Buffer.alloc(8, 1);
  const details = [Buffer.of(0xf3, 1), time.subarray(4), Buffer.of(5), word('of a module'), Buffer.of(0)];
  const parts = [
    ...[Buffer.of(7), word('m'), Buffer.of(0x81), time, Buffer.of(2, 7, 5), word('text'), Buffer.of(4), time],
    ...[Buffer.of(0, 24), word('r'), time, Buffer.of(1, 5), word('f'), word('x')],
    ...[...details, Buffer.of(0), word('last'), word('read')],
  ];
  const bytes = Buffer.concat([Buffer.from('REDIS0013'), ...parts, Buffer.of(0xff), Buffer.alloc(8)]);
  const found = await contentOf(bytes, 3);
  assert.equal(found['0/last'], 'read');
  assert.match(String(found['0/m']), /module type \S+, which/);
  assert.deepEqual(found['0/r'], ['{"f":"x"}', [['f', 2 ** 48 - 1]]]);
});

test('a value of a newer server version is reported, and the values before it are read', async () => {
  const bytes = Buffer.concat([
    Buffer.from('REDIS0099'),
    Buffer.of(0, 1, 0x61, 1, 0x78, 99, 1, 0x62, 1, 0x78, 0xff),
    Buffer.alloc(8),
  ]);
  const found: unknown[] = [];
  const read = async (): Promise<void> => {
    for await (const entry of readSnapshot(readerOf(bytes, 100)))
      if ('key' in entry) found.push(formatEntry(entry));
  };
  await assert.rejects(
    read,
    (error) => error instanceof UnknownValueTypeError && error.message.startsWith('"b" has value type 99'),
  );
  assert.deepEqual(found, ['x']);
});

test('a large stream is read in parts, with its consumer groups in the last part [slow]', async () => {
  const stream = new Stream();
  const value = 'x'.repeat(100);
  for (let index = 1; index <= 5_500; index++)
    stream.add({ id: createStreamId(BigInt(index), 0n), fields: ['f', value] });
  stream.addGroup('g', { lastId: createStreamId(7n, 0n), entriesRead: 7 }).touchConsumer('ada', 5);
  let joined: Collection | undefined;
  let parts = 0;
  for await (const entry of readSnapshot(readerOf(snapshotOf([['s', stream]]), 10_000))) {
    assert.ok('stored' in entry);
    const part = decodeCollection(entry.stored);
    assert.ok(part !== undefined);
    assert.equal(entry.firstIndex, joined?.size ?? 0);
    joined = joined === undefined ? part : appendChunk(joined, part);
    parts++;
  }
  assert.ok(joined?.kind === 'stream' && parts > 2);
  assert.equal(collectionToJson(joined), collectionToJson(stream));
});

test('oversized values are skipped without being buffered, and the other values are read [slow]', async () => {
  const long = storageLimits.valueBytesCeiling + 2_000;
  const chunk = Buffer.alloc(1 << 20);
  const chunks = async function* (): AsyncGenerator<Buffer> {
    yield await Promise.resolve(Buffer.from('REDIS0010'));
    // A string, and a list whose second item is too long.
    for (const start of [Buffer.of(0, 1, 0x61), Buffer.of(1, 1, 0x6c, 3, 1, 0x78)]) {
      yield Buffer.concat([start, encodeLength(long)]);
      for (let left = long; left > 0; left -= chunk.length) yield chunk.subarray(0, left);
    }
    yield Buffer.concat([Buffer.of(1, 0x79, 0, 1, 0x62, 1, 0x78, 0xff), Buffer.alloc(8)]);
  };
  const found: unknown[] = [];
  for await (const entry of readSnapshot(new IncrementalReader(chunks())))
    if ('key' in entry) found.push([String(entry.key), formatEntry(entry)]);
  assert.deepEqual(found, [
    ['a', 'the value exceeds the maximum size of 64 MiB'],
    ['l', '["x","y"]'],
    ['l', '1 element was skipped: the value exceeds the maximum size of 64 MiB'],
    ['b', 'x'],
  ]);
});

test('the database of the stream is found among any auxiliary fields, and never in a part of them', async () => {
  const encodeField = (texts: readonly Uint8Array[]): Buffer =>
    Buffer.concat([Buffer.of(0xfa), ...texts.flatMap(encodeText)]);
  const fields = fc.array(fc.tuple(fc.uint8Array(), fc.uint8Array()).map(encodeField));
  await fc.assert(
    fc.asyncProperty(fields, fc.nat(127), fc.nat(), async (others, database, cut) => {
      const start = Buffer.concat([Buffer.from('REDIS0012'), ...others]);
      // Redis stores a small number as the byte 0xc0 and its value.
      const field = [Buffer.of(0xfa), ...encodeText('repl-stream-db'), Buffer.of(0xc0, database)];
      const bytes = Buffer.concat([start, ...field]);
      assert.equal(await readStreamDatabase(readerOf(bytes, 7)), database);
      for (const other of [bytes.subarray(0, cut % bytes.length), Buffer.concat([start, Buffer.of(0xfe, 0)])])
        assert.equal(await readStreamDatabase(readerOf(other, 7)), undefined);
    }),
    { seed: 1 },
  );
});
