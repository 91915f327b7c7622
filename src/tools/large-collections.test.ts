/** Collections of any size are exported from a cluster or its backup, and imported into another cluster, in parts. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';

import { Hash } from '../values/collections/hash.ts';
import { List } from '../values/collections/list.ts';
import { MemberSet } from '../values/collections/member-set.ts';
import { SortedSet } from '../values/collections/sorted-set.ts';
import { startStoredNode, temporaryFolder } from '../../test/support/frontends/stored-node.ts';
import { startHarness, type Harness } from '../../test/support/frontends/test-harness.ts';
import { buildBTreeRun } from '../../test/support/pages/tree-run.ts';
import type { Collection } from '../values/collection-codec.ts';
import { collectionToJson } from '../values/json-value.ts';
import { decodeValue, openLargeValue, toStored, type RedisValue } from '../values/redis-value.ts';
import { Stream } from '../values/streams/stream.ts';
import { TreePages, withPages } from '../node/pages/tree-pages.ts';
import { readManifest } from './backup/backup-manifest.ts';
import { exportKeys } from './export-keys.ts';
import { toImportEntries, importKeys, type ImportResult } from './import-keys.ts';
import { formatLine, parseLine } from './json-line.ts';
import { LongTask } from './long-task.ts';
import { mergeBackup } from './backup/merge-backup.ts';
import { PartSpool } from './part-spool.ts';
import { RetryingClient } from './retrying-client.ts';
import { zeroCounts } from './version-writer.ts';
import { takeBackup } from './backup/take-backup.ts';
import { readLines } from './line-reader.ts';

/** Two parts; the list has three. */
const size = 6_000;
const numbers = Array.from({ length: size }, (_, index) => index);
const collections: readonly Collection[] = [
  new Hash(new Map(numbers.map((number) => [`field ${number}`, `${number}`]))),
  MemberSet.of(numbers.map((number) => `member ${number}`)),
  new SortedSet(new Map(numbers.map((number) => [`member ${number}`, number / 4]))),
  new List([...numbers, ...numbers].map((number) => `item ${number % 7}`)),
  largeStream(),
];

function largeStream(): Stream {
  const stream = new Stream();
  for (const number of numbers) stream.add({ id: BigInt(number + 1), fields: ['number', `${number}`] });
  stream.remove([7n]);
  const group = stream.addGroup('group', { lastId: 9n, entriesRead: 8 });
  group.deliver(9n, { consumerNumber: group.touchConsumer('ada', 1).number, deliveredMs: 2, deliveries: 1 });
  return stream;
}

async function write({ node }: Harness, value: Collection): Promise<void> {
  const mutation = toStored(value, 0);
  assert.ok('trees' in mutation);
  await node.update({ key: Buffer.from(value.kind), decide: () => ({ mutation, result: undefined }) });
}

/** The content of a key, in an order that does not depend on how it came there. */
async function stored({ node }: Harness, { kind }: Collection): Promise<unknown> {
  const read = await node.get({ key: Buffer.from(kind) });
  assert.ok(read.kind === 'found', kind);
  const pages = node.pagesOf(read);
  const { contentType, value } = read.version;
  if (pages === undefined) return comparable(collectionIn(decodeValue({ value, contentType })));
  const found = await withPages(pages, () => {
    return collectionIn(openLargeValue({ trees: pages.trees, contentType }));
  });
  return comparable(found?.result);
}

function collectionIn(value: RedisValue): Collection | undefined {
  return value.kind === 'string' ? undefined : value;
}

function comparable(value: Collection | undefined): unknown {
  switch (value?.kind) {
    case 'hash':
      return Object.fromEntries(value);
    case 'set':
      return new Set(value.keys());
    case 'zset':
      return Object.fromEntries(value);
    case 'list':
      return [...value];
    case 'stream':
      return collectionToJson(value);
    default:
      return value;
  }
}

async function exported({ port }: Harness, expectedCount = collections.length): Promise<readonly string[]> {
  using client = new RetryingClient({ host: '127.0.0.1', port }, 10);
  const lines: string[] = [];
  const { failure, keyCount } = await exportKeys({
    client,
    task: new LongTask(),
    prefix: '',
    from: undefined,
    onRefused: (_, reason) => assert.fail(reason),
    write: async (part) => void lines.push(await Promise.resolve(formatLine(part))),
  });
  assert.equal(failure, undefined);
  assert.equal(keyCount, expectedCount);
  return lines;
}

const errors: string[] = [];

async function imported(
  { port }: Harness,
  lines: readonly string[],
  overwrite = false,
): Promise<ImportResult> {
  using client = new RetryingClient({ host: '127.0.0.1', port }, 10);
  const source = async function* (): AsyncGenerator<Buffer> {
    yield await Promise.resolve(Buffer.from(lines.join('')));
  };
  errors.length = 0;
  return await importKeys({
    client,
    task: new LongTask(),
    from: 1,
    overwrite,
    entries: toImportEntries(readLines(source(), 10_000_000)),
    progress: () => 0,
    onError: (_, reason) => void errors.push(reason),
  });
}

async function start(t: Parameters<typeof startHarness>[0]): Promise<Harness> {
  const harness = await startHarness(t);
  return harness;
}

test('large collections are exported in parts and imported unchanged, even if the import is restarted [slow]', async (t) => {
  const [source, target] = [await start(t), await start(t)];
  for (const value of collections) await write(source, value);
  const lines = await exported(source);
  target.node.wallMs += 3_600_000;
  assert.equal(lines.length, 2 * collections.length + 1);
  // Interrupted in the middle, and then started again.
  await imported(
    target,
    lines.filter((line) => !line.includes('"first":')).map((line) => line.replace(',"more":true', '')),
  );
  const { counts } = await imported(target, lines);
  assert.equal(counts.refused, 0, errors.join());
  for (const value of collections)
    assert.deepEqual(await stored(target, value), comparable(value), value.kind);
  assert.equal((await imported(target, lines)).counts.written, 0);
  assert.equal((await imported(target, lines, true)).counts.written, collections.length);
  for (const value of collections)
    assert.deepEqual(await stored(target, value), comparable(value), value.kind);
});

test('all parts are of one version, though clients change the key meanwhile', async (t) => {
  const { request, ...source } = await start(t);
  const harness = { request, ...source };
  const [, , , list] = collections;
  assert.ok(list?.kind === 'list');
  await write(harness, list);
  const first = await request('GET', '/kv/list', { headers: { range: 'items=0-' } });
  assert.equal(first.status, 206);
  const [, last = '', all] = /^items 0-(\d+)\/(\d+)$/.exec(first.headers['content-range'] ?? '') ?? [];
  assert.equal(Number(all), 2 * size);
  await write(harness, new List(['other', ...list]));
  const next = { range: `items=${Number(last) + 1}-`, 'if-match': first.headers['etag'] ?? '' };
  assert.equal((await request('GET', '/kv/list', { headers: next })).status, 206);
  const unknown = { ...next, 'if-match': '"5-0-n9.x"' };
  assert.equal((await request('GET', '/kv/list', { headers: unknown })).status, 412);
});

test('no part of a collection is exported if it is deleted before its last part is read', async (t) => {
  const source = await start(t);
  await write(source, new List(numbers.map(String)));
  const send = Reflect.get(RetryingClient.prototype, 'send');
  t.mock.method(
    RetryingClient.prototype,
    'send',
    async function (this: RetryingClient, request: Parameters<typeof send>[0]) {
      if (request.headers?.['if-match'] === undefined) return await send.call(this, request);
      await source.request('DELETE', '/kv/list');
      // The node no longer knows the version.
      return await send.call(this, { ...request, headers: { ...request.headers, 'if-match': '"5-0-n9.x"' } });
    },
  );
  assert.deepEqual(await exported(source, 0), []);
});

test('an export that is cut off imports no part of a collection [slow]', async (t) => {
  const source = await start(t);
  const lists = ['a', 'b'].map((name) => new List([...numbers, ...numbers].map((number) => name + number)));
  for (const [index, list] of lists.entries()) {
    const mutation = toStored(list, 0);
    assert.ok('trees' in mutation);
    await source.node.update({
      key: Buffer.from(`${index}`),
      decide: () => ({ mutation, result: undefined }),
    });
  }
  // Both lists become ready to be written at the same moment.
  const addPart = Reflect.get(PartSpool.prototype, 'add');
  let readyCount = 0;
  let release = (): void => undefined;
  const bothReady = new Promise<void>((resolve) => (release = resolve));
  const added = t.mock.method(
    PartSpool.prototype,
    'add',
    async function (this: PartSpool<{ isLast: boolean }>, part: Parameters<typeof this.add>[0]) {
      await addPart.call(this, part);
      if (!part.isLast) return;
      if (++readyCount === lists.length) release();
      await bothReady;
    },
  );
  const lines = await exported(source, 2);
  added.mock.restore();
  const keys = lines.map((line) => Buffer.from(parseLine(Buffer.from(line)).key).toString());
  assert.match(keys.join(''), /^(?:000111|111000)$/);
  const [head = '', middle = '', end = '', ...other] = lines;
  for (const [input, expectedKeys] of [
    [[head], []],
    [[head, middle], []],
    [[head, middle, end.slice(0, 100)], []],
    [[head, ...other], keys.slice(-1)],
  ] as const) {
    const target = await start(t);
    await imported(target, input);
    assert.deepEqual(
      ['0', '1'].filter((key) => target.node.records.has(key)),
      expectedKeys,
    );
    assert.match(errors.join(), /lacks its last line/);
  }
});

test('an export of 0.11.0 is imported whole, although its parts alternate and do not announce each other', async (t) => {
  const file = readFileSync(new URL('../../test/fixtures/tools-0.11.0/export.jsonl.gz', import.meta.url));
  const lines = gunzipSync(file)
    .toString()
    .split(/(?<=\n)/);
  const target = await start(t);
  // A node refuses versions from the future.
  target.node.wallMs = Number(/"version":"(\d+)/.exec(lines[0] ?? '')?.[1]) + 60_000;
  assert.deepEqual((await imported(target, lines)).counts, { ...zeroCounts, written: 4, refused: 0 });
  const values = (await exported(target, 4)).map(
    (line) => JSON.parse(line) as { key: string; list?: string[] },
  );
  const select = (name: string): typeof values => values.filter(({ key }) => key === name);
  const items = Array.from({ length: 1_500 }, (_, index) => String(index + 1).padStart(999, '0'));
  for (const key of ['jobs', 'mails'])
    assert.deepEqual(
      select(key).flatMap(({ list }) => list),
      items,
    );
  assert.partialDeepStrictEqual(select('cart'), [{ hash: { more: '1' } }]);
  assert.partialDeepStrictEqual(select('@db3/greeting'), [
    { value: 'hello', expires_at_ms: 4_102_444_800_000 },
  ]);
});

test('each part but the last asks the replicas to keep the version', async (t) => {
  const source = await start(t);
  await write(source, new List([...numbers, ...numbers].map(String)));
  const { mock } = t.mock.method(TreePages.prototype, 'retain');
  assert.deepEqual([(await exported(source, 1)).length, mock.callCount()], [3, 2]);
});

test('an import stops writing a collection that clients have changed, and reports it [slow]', async (t) => {
  const [source, target] = [await start(t), await start(t)];
  for (const value of collections) await write(source, value);
  const lines = await exported(source);
  target.node.wallMs += 3_600_000;
  const ofList = lines.filter((line) => line.includes('"key":"list"'));
  const { node } = target;
  const change = node.updateKeys.bind(node);
  let changes = 0;
  node.updateKeys = async (request) => {
    // A client is quicker than the second part.
    if (++changes === 2) await write(target, new List(['of a client']));
    return await change(request);
  };
  const { counts } = await imported(target, ofList);
  assert.equal(counts.refused, 1);
  assert.match(errors[0] ?? '', /a client modified this collection/);
  assert.deepEqual(await stored(target, new List([])), ['of a client']);
});

test('large collections are restored unchanged, even if no node had all of their pages [slow]', async (t) => {
  const folder = await temporaryFolder(t);
  const segmentBytesMax = 1_000_000;
  const few = numbers.slice(0, 1_500);
  const backedUp: readonly Collection[] = [
    new Hash(new Map(few.map((number) => [`field ${number}`, `${number}`]))),
    new SortedSet(new Map(few.map((number) => [`member ${number}`, number / 4]))),
    new List(few.map((number) => `item ${number % 7}`)),
  ];
  const nodes = [
    await startStoredNode(t, { id: 'n1', folder, segmentBytesMax }),
    await startStoredNode(t, { id: 'n2', folder, segmentBytesMax }),
  ];
  for (const [number, value] of backedUp.entries()) {
    const dot = { wallMs: 1_000 + number, counter: 0, actor: 'n1.test' };
    const stored = toStored(value, 0);
    assert.ok('trees' in stored);
    const key = Buffer.from(value.kind);
    for (const [index, { store }] of nodes.entries())
      await store.mergeRun(
        buildBTreeRun(key, dot, stored, (page) => page % nodes.length === index),
        'write',
      );
  }
  const backup = join(folder, 'backup');
  await takeBackup({ folder: backup, nodes, writeQuorum: 2, onNode: () => undefined });
  for (const { store } of nodes) await store.close();

  const target = await start(t);
  using client = new RetryingClient({ host: '127.0.0.1', port: target.port });
  const manifest = await readManifest(backup);
  const options = {
    folder: backup,
    manifest,
    client,
    task: new LongTask(),
    firstPartition: 0,
    overwrite: false,
  };
  const { counts, refused } = await mergeBackup(options);
  assert.deepEqual([counts, refused.lines], [{ ...zeroCounts, written: backedUp.length }, []]);
  for (const value of backedUp) assert.deepEqual(await stored(target, value), comparable(value), value.kind);
});

test('a stream moves even if its pending entries exceed one request, with or without entries [slow]', async (t) => {
  for (const length of [0, 3]) {
    const source = await start(t);
    const target = await startHarness(t, { valueBytesMax: 300_000 });
    target.node.treeThresholdBytes = 0;
    const stream = largeStream();
    const group = stream.addGroup('slow', { lastId: BigInt(size), entriesRead: size });
    const consumerNumber = group.touchConsumer('bob', 1).number;
    group.touchConsumer('idle', 1);
    for (const number of numbers)
      group.deliver(BigInt(number + 1), { consumerNumber, deliveredMs: 2, deliveries: 1 });
    stream.trim(stream.size - length);
    await write(source, stream);
    const lines = await exported(source, 1);
    target.node.wallMs += 3_600_000;
    for (const written of [1, 0]) {
      const { counts } = await imported(target, lines);
      assert.deepEqual([errors, counts.written], [[], written]);
      assert.equal(await stored(target, stream), comparable(stream));
    }
  }
});
