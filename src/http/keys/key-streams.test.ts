import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  buildRequest,
  startHarness,
  until,
  type Harness,
} from '../../../test/support/frontends/test-harness.ts';
import { createAccess } from '../../../test/support/access/known-users.ts';
import { connect } from '../../client/client.ts';

interface Stream {
  /** Resolves once this text has arrived after the previous match. */
  readonly hears: (text: string) => Promise<void>;
  readonly end: () => void;
}

async function openStream(harness: Harness, path: string, body: object, token = ''): Promise<Stream> {
  const client = await harness.connect();
  let heard = '';
  client.socket.on('data', (chunk: Buffer) => (heard += chunk.toString()));
  const headers: Record<string, string> = token === '' ? {} : { Authorization: `Bearer ${token}` };
  client.send(buildRequest('POST', path, { body: JSON.stringify(body), headers }));
  return {
    hears: async (text) => {
      await until(() => heard.includes(text));
      heard = heard.slice(heard.indexOf(text) + text.length);
    },
    end: () => client.close(),
  };
}

test('a stream names the keys that have changed, and those below a prefix', async (t) => {
  const harness = await startHarness(t);
  const { request, node } = harness;
  const stream = await openStream(harness, '/keys/watch', { keys: [{ key: 'a' }], prefixes: ['stock/'] });
  await stream.hears('data: {}\n\n');
  await request('PUT', '/kv/a', { body: '1' });
  await stream.hears('data: {"key":"a"}\n\n');
  stream.end();
  await until(() => node.watchers.size === 0);
  assert.equal((await request('POST', '/keys/watch', { body: '{}' })).status, 400);
});

test('a client gets the lock on a key when the previous holder releases it', async (t) => {
  const harness = await startHarness(t);
  const lockAt = async (...keys: readonly string[]): Promise<Stream> =>
    await openStream(harness, '/keys/turn', { keys: keys.map((key) => ({ key })) });
  const first = await lockAt('a', 'b');
  await first.hears('data: {}');
  const second = await lockAt('b');
  await second.hears(': in line');
  const other = await lockAt('c');
  await other.hears('data: {}');
  first.end();
  await second.hears('data: {}');
  second.end();
  other.end();
});

test('streams do not reveal keys that the user may not read', async (t) => {
  const { access } = createAccess({ alice: { read: ['cart/'] } });
  const harness = await startHarness(t, { access });
  const isTold = async (path: string, body: object, answer: string): Promise<void> => {
    const stream = await openStream(harness, path, body, 'alice-token');
    await stream.hears(answer);
    stream.end();
  };
  await isTold('/keys/watch', { keys: [{ key: 'cart/1' }] }, 'data: {}');
  await isTold('/keys/watch', { prefixes: ['cart/1'] }, 'data: {}');
  await isTold('/keys/watch', { keys: [{ key: 'a' }] }, '403');
  await isTold('/keys/watch', { prefixes: ['car'] }, '403');
  await isTold('/keys/turn', { keys: [{ key: 'cart/1' }] }, '403');
});

test('a client that watches many keys has one connection for them, and is notified of each change', async (t) => {
  const harness = await startHarness(t);
  const db = connect(`http://127.0.0.1:${harness.port}`);
  await db.put('stock/1', 1);
  const ending = new AbortController();
  const seen: unknown[] = [];
  const options = { everyMs: 10, signal: ending.signal };
  const many = async (): Promise<void> => {
    for await (const { key, result } of db.watchMany<number>(['stock/1', 'stock/2'], options))
      seen.push([key, result?.value]);
  };
  const one = async (key: string): Promise<void> => {
    for await (const found of db.watch<number>(key, options)) seen.push([`${key} alone`, found?.value]);
  };
  const watching = [many(), ...['stock/1', 'stock/2', 'stock/3'].map(one)];
  await until(() => seen.length === 5);
  await until(() => harness.node.watchers.size > 0);
  const streams = harness.sockets.length;
  await db.put('stock/2', 5);
  await until(() => seen.length === 7);
  // The loops run concurrently.
  assert.deepEqual(new Set(seen.slice(5).map(String)), new Set(['stock/2 alone,5', 'stock/2,5']));
  assert.ok(streams <= 8, `${streams} connections`);
  ending.abort();
  await Promise.all(watching);
});

test('streams of every kind are refused beyond their share of the heap, until other streams close', async (t) => {
  // 128 KiB for streams, of which 100 keys take most.
  const harness = await startHarness(t, { limits: { heapBytes: 1 << 20 } });
  const keys = Array.from({ length: 100 }, (_, at) => ({ key: `key/${at}` }));
  const first = await openStream(harness, '/keys/turn', { keys });
  await first.hears('data: {}');
  const body = '{"keys":[{"key":"a"}]}';
  for (const [method, path] of [
    ['POST', '/keys/turn'],
    ['POST', '/keys/watch'],
    ['GET', '/messages?channel=a'],
  ] as const) {
    const { status, headers } = await harness.request(method, path, method === 'POST' ? { body } : {});
    assert.deepEqual([status, headers['retry-after']], [503, '1'], path);
  }
  assert.equal(harness.frontend.load.bodyBytes, 0, 'a stream does not hold the bytes of its request');
  first.end();
  await until(() => harness.sockets[0]?.closed === true);
  assert.equal((await harness.request('POST', '/keys/watch', { body })).status, 200);
});

test('a watch is refused while the node watches too many keys', async (t) => {
  const { request, node } = await startHarness(t, { limits: { heapBytes: 1 << 20 } });
  for (let at = 0; at < 42; at++) node.watch(Buffer.from(`key/${at}`), undefined, () => {});
  const { status, body } = await request('POST', '/keys/watch', { body: '{"keys":[{"key":"a"}]}' });
  assert.equal(status, 503);
  assert.match(body.toString(), /at most 42 keys/);
});

test('pipelined streams that never got the socket close with their connection', async (t) => {
  const harness = await startHarness(t);
  const client = await harness.connect();
  for (const [at, key] of ['a', 'b'].entries()) {
    client.send(buildRequest('POST', '/keys/watch', { body: JSON.stringify({ keys: [{ key }] }) }));
    await until(() => harness.node.watchers.size === at + 1);
  }
  client.close();
  await until(() => harness.node.watchers.size === 0);
  // A key counts until its last poll returns.
  for (const key of ['a', 'b']) await harness.request('PUT', `/kv/${key}`, { body: 'x' });
  await until(() => harness.node.watchedKeyCount() === 0);
});

test('a node that is cut off ends its streams, and marks new ones', async (t) => {
  const { port, node } = await startHarness(t);
  t.mock.timers.enable({ apis: ['setInterval'] });
  const url = `http://127.0.0.1:${port}/messages?channel=news`;
  const open = (): Promise<Response> => fetch(url, { signal: t.signal });
  const countSubscribers = async (): Promise<number> =>
    await connect(`127.0.0.1:${port}`).publish('news', '');
  const first = await open();
  assert.deepEqual([first.headers.get('x-keep-alive-ms'), first.headers.get('x-cut-off')], ['3000', null]);
  Object.defineProperty(node.master, 'isCutOff', { value: true });
  t.mock.timers.tick(1_000);
  assert.equal(await first.text(), ': subscribed\n\n');
  const later = await open();
  t.mock.timers.tick(3_000);
  assert.equal(await countSubscribers(), 1);
  assert.equal(later.headers.get('x-cut-off'), 'true');
});
