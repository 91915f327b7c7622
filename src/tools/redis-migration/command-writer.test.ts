import assert from 'node:assert/strict';
import { test } from 'node:test';

import { storedLibrariesKey } from '../../redis/lua/functions/library-store.ts';
import { Hash } from '../../values/collections/hash.ts';
import { List } from '../../values/collections/list.ts';
import { MemberSet } from '../../values/collections/member-set.ts';
import { SortedSet } from '../../values/collections/sorted-set.ts';
import { multibulk, startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import { StoreError } from '../../core/errors.ts';
import { siblingsContentType } from '../../core/siblings/sibling-codec.ts';
import { decodeCollection, type Collection } from '../../values/collection-codec.ts';
import { splitIntoChunks } from '../../values/collection-chunks.ts';
import { collectionToJson } from '../../values/json-value.ts';
import { buildStream } from '../../values/streams/stream-content.ts';
import { createStreamId } from '../../values/streams/stream-id.ts';
import { importKeys } from '../import-keys.ts';
import { LongTask } from '../long-task.ts';
import { RetryingClient } from '../retrying-client.ts';
import { CommandWriter } from './command-writer.ts';
import { DeferredExpiries } from './deferred-expiries.ts';
import { readRedisFile } from './redis-file.ts';
import { CommandSender } from './command-sender.ts';
import type { Version } from '../../core/record/record.ts';

const id = (ms: number): bigint => createStreamId(BigInt(ms), 1n);
const stream = buildStream({
  entries: [1, 2, 4].map((ms) => ({ id: id(ms), fields: ['f', `\xff${ms}`] })),
  lastId: id(7),
  maxDeletedId: id(6),
  entriesAdded: 9,
  groups: [
    {
      name: 'g',
      lastId: id(2),
      entriesRead: 2,
      consumers: [{ name: 'ada', seenMs: 5 }],
      // Only one of these entries still exists.
      pending: [0, 2, 3, 6].map((ms) => ({
        id: id(ms),
        consumer: 'ada',
        deliveredMs: 1_700_000_000_000,
        deliveries: 3,
      })),
    },
  ],
});
const empty = buildStream({ entries: [], lastId: 0n, maxDeletedId: 0n, entriesAdded: 0, groups: [] });
assert.ok(stream !== undefined && empty !== undefined);

const collections: Readonly<Record<string, Collection>> = {
  h: new Hash(
    new Map([
      ['a b', '\r\n\x00'],
      ['c', ''],
    ]),
  ),
  s: MemberSet.of(['1', 'x']),
  z: new SortedSet(
    new Map([
      ['a', -Infinity],
      ['b', 0.1],
      ['c', 1e300],
      ['d', Infinity],
    ]),
  ),
  l: new List(Array.from({ length: 6_000 }, (_, index) => `${index}`)),
  x: stream,
  '@db3/none': empty,
};

test('all types come back from the commands that make them, in their databases and with their expiries [slow]', async (t) => {
  const harness = await startRedisHarness(t);
  harness.node.treeThresholdBytes = 1_000_000;
  await harness.call('SET', 'l', 'what was there');
  const writer = new CommandWriter();
  const expiresAtMs = harness.node.wallMs + 1_000_000;
  const write = (
    key: string,
    stored: { value: Uint8Array; contentType: string },
    firstIndex = 0,
    isLast = true,
  ): Buffer => writer.encode({ key: Buffer.from(key), ...stored, expiresAtMs, firstIndex, isLast });
  const commands = [write('@db0/scripts', { value: Buffer.from('x'), contentType: '' })];
  assert.equal(commands[0]?.length, 0);
  for (const [key, collection] of Object.entries(collections)) {
    const parts = [...splitIntoChunks(collection)];
    for (const [index, { start, ...part }] of parts.entries())
      commands.push(write(key, part, start, index === parts.length - 1));
  }
  commands.push(write('string', { value: Buffer.from([0, 255, 10]), contentType: '' }));

  const address = { host: '127.0.0.1', port: harness.port };
  using client = new RetryingClient(address);
  using sender = new CommandSender({ address });
  const chunks = async function* (): AsyncGenerator<Buffer> {
    yield await Promise.resolve(Buffer.concat(commands));
  };
  const { counts } = await importKeys({
    client,
    task: new LongTask(),
    from: 1,
    overwrite: false,
    entries: readRedisFile(chunks(), { sender, expiries: new DeferredExpiries() }),
    progress: () => 0,
    onError: (name, reason) => assert.fail(`${name}: ${reason}`),
  });
  assert.ok(counts.written > 0);
  const readVersion = async (key: string): Promise<Version | undefined> => {
    const read = await harness.node.get({ key: Buffer.from(key) });
    return read.kind === 'found' ? read.version : undefined;
  };
  for (const [key, collection] of Object.entries(collections)) {
    const version = await readVersion(key);
    assert.ok(version !== undefined, key);
    const found = decodeCollection(version);
    assert.ok(found !== undefined, key);
    const unseen = (json: string): string => json.replace(/\["ada",\d+\]/, '');
    assert.equal(unseen(collectionToJson(found)), unseen(collectionToJson(collection)));
    assert.equal(version.expiresAtMs, expiresAtMs);
  }
  assert.deepEqual([...((await readVersion('string'))?.value ?? [])], [0, 255, 10]);
});

test('a collection of several commands is one transaction, which ends after its expiry', () => {
  const encode = (collection: Collection): string => {
    const writer = new CommandWriter();
    const parts = [...splitIntoChunks(collection)];
    const commands = parts.map(({ start, ...part }, index) =>
      writer.encode({
        key: Buffer.from('k'),
        ...part,
        expiresAtMs: 1,
        firstIndex: start,
        isLast: index === parts.length - 1,
      }),
    );
    const names = Buffer.concat(commands)
      .toString('latin1')
      .matchAll(/^\*\d+\r\n\$\d+\r\n(\w+)/gm);
    return Array.from(names, ([, name]) => name).join(' ');
  };
  const listOf = (length: number): List => new List(Array.from({ length }, () => 'job'));
  assert.equal(encode(listOf(500)), 'SELECT DEL RPUSH PEXPIREAT');
  for (const collection of [listOf(501), listOf(12_000), stream])
    assert.match(encode(collection), /^SELECT MULTI DEL (?:(?:RPUSH|X\w+) )+PEXPIREAT EXEC$/);
});

test('once a file may have left database 0, each write is a script that selects its database', () => {
  const listCommands = (writer: CommandWriter, keys: readonly string[]): string => {
    const file = keys
      .map((key) => writer.encode({ key: Buffer.from(key), value: Buffer.from('x'), isLast: true }))
      .join('');
    return Array.from(file.matchAll(/^\*\d+\r\n\$\d+\r\n(\w+)/gm), ([, name]) => name).join(' ');
  };
  assert.equal(listCommands(new CommandWriter(), ['a', '@db3/a', 'b']), 'SELECT SET SELECT EVAL SELECT EVAL');
  assert.equal(listCommands(new CommandWriter({ isResumed: true }), ['a']), 'SELECT EVAL');
});

test('a guarded transaction is followed by one permission check for each kind of command', () => {
  const writer = new CommandWriter();
  const parts = [...splitIntoChunks(new List(Array.from({ length: 12_000 }, () => 'job')))];
  const commands = parts.map(({ start, ...part }, index) =>
    writer.encode({
      key: Buffer.from('@db3/k'),
      ...part,
      firstIndex: start,
      isLast: index === parts.length - 1,
    }),
  );
  const [, checks = ''] = commands.join('').split('\r\nEXEC\r\n');
  assert.deepEqual(checks.match(/(?<=\n)[A-Z]+(?=\r)/g), ['EVAL', 'DEL', 'EVAL', 'RPUSH']);
});

test('function libraries become the commands that load them', async (t) => {
  const harness = await startRedisHarness(t);
  const code = "#!lua name=limits\nredis.register_function('one', function() return 1 end)";
  await harness.call('FUNCTION', 'LOAD', code);
  const held = harness.node.records.get('@db0/functions')?.version;
  assert.ok(held !== undefined);
  const { value, contentType } = held;
  const commands = new CommandWriter().encode({
    key: storedLibrariesKey,
    value,
    contentType,
    isLast: true,
  });
  assert.deepEqual(commands, multibulk('FUNCTION', 'LOAD', 'REPLACE', code));
});

test('a key with siblings is refused, because a Redis key has one value', () => {
  const part = {
    key: Buffer.from('a'),
    value: Buffer.from('x'),
    contentType: siblingsContentType,
    isLast: true,
  };
  assert.throws(() => new CommandWriter().encode(part), StoreError);
});
