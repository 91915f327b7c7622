import assert from 'node:assert/strict';
import { Hash } from '../../values/collections/hash.ts';
import { test } from 'node:test';
import { StoreError } from '../../core/errors.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import { limits } from '../../core/limits.ts';
import type { ReadOutcome } from '../../node/requests/api/request-outcomes.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { nextHistory } from '../../core/record/history.ts';
import { keyView } from '../../core/record/key-bytes.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { ReadRequest } from '../../node/requests/api/client-request.ts';
import { encodeValue } from '../../values/redis-value.ts';
import {
  startClusterHarness,
  buildRequest,
  startHarness,
  type Reply,
} from '../../../test/support/frontends/test-harness.ts';
import { quorumNotMet } from '../../../test/support/node/intercepted-requests.ts';
import { fastForward } from '../../../test/support/node/test-node.ts';

const dot = { wallMs: 5, counter: 1, actor: 'n2.x' };
const json = { Accept: 'application/json' };

function jsonOf(reply: Reply): unknown {
  return JSON.parse(reply.body.toString());
}

test('a value is read back as it was written, under its version', async (t) => {
  const { request, node } = await startHarness(t);
  const put = await request('PUT', '/kv/a', { body: 'hello' });
  assert.equal(put.status, 204);
  assert.equal(put.headers['etag'], `"1700000000000-0-${node.actor}"`);
  const get = await request('GET', '/kv/a');
  assert.equal(get.status, 200);
  assert.equal(get.body.toString(), 'hello');
  assert.equal(get.headers['content-type'], 'application/octet-stream');
  assert.equal(get.headers['content-length'], '5');
  assert.equal(get.headers['etag'], put.headers['etag']);
  assert.equal(get.headers['x-replicas-answered'], '1');
  assert.equal(get.headers['x-replicas-required'], '1');
});

test('a value may be any bytes, whether it is sent with the headers or separately', async (t) => {
  const { request } = await startHarness(t);
  for (const length of [256, clientLimits.httpInlineBodyBytesMax, clientLimits.httpInlineBodyBytesMax + 1]) {
    const value = Buffer.from(Array.from({ length }, (_, index) => index & 0xff));
    await request('PUT', '/kv/a', { body: value });
    assert.deepEqual((await request('GET', '/kv/a')).body, value);
  }
});

test('a Redis hash is shown as JSON, under its stored version', async (t) => {
  const { request, node } = await startHarness(t);
  const stored = encodeValue(new Hash(new Map(Object.entries({ b: '\xc3\xa9', 1: 'x' }))));
  await node.put({ key: Buffer.from('h'), ...stored });
  const get = await request('GET', '/kv/h');
  assert.equal(get.body.toString(), '{"1":"x","b":"é"}');
  assert.equal(get.headers['content-type'], 'application/json');
  assert.equal((await request('HEAD', '/kv/h')).headers['content-length'], '18');
  const headers = { 'If-None-Match': String(get.headers['etag']) };
  assert.equal((await request('GET', '/kv/h', { headers })).status, 304);
});

test('an empty value is a value', async (t) => {
  const { request } = await startHarness(t);
  assert.equal((await request('PUT', '/kv/a', { body: '' })).status, 204);
  assert.equal((await request('PUT', '/kv/b')).status, 204);
  for (const key of ['a', 'b']) {
    const get = await request('GET', `/kv/${key}`);
    assert.equal(get.status, 200);
    assert.equal(get.headers['content-length'], '0');
  }
});

test('a deleted key is not found, and the tombstone has a version', async (t) => {
  const { request } = await startHarness(t);
  await request('PUT', '/kv/a', { body: 'x' });
  const deleted = await request('DELETE', '/kv/a');
  assert.equal(deleted.status, 204);
  const get = await request('GET', '/kv/a');
  assert.equal(get.status, 404);
  assert.equal(get.body.toString(), 'not found\n');
  assert.equal(get.headers['etag'], deleted.headers['etag']);
});

test('deleting a key that never existed succeeds, and a missing key has no version', async (t) => {
  const { request } = await startClusterHarness(t);
  const get = await request('GET', '/kv/a', { headers: json });
  assert.equal(get.status, 404);
  assert.equal(get.headers['etag'], undefined);
  assert.deepEqual(jsonOf(get), { code: 'NOT_FOUND', message: 'not found', answered: 2, required: 2 });
  assert.equal((await request('DELETE', '/kv/a')).status, 204);
});

test('HEAD is GET without the body', async (t) => {
  const { request } = await startHarness(t);
  await request('PUT', '/kv/a', { body: 'hello' });
  const head = await request('HEAD', '/kv/a');
  assert.equal(head.status, 200);
  assert.equal(head.headers['content-length'], '5');
  assert.equal((await request('HEAD', '/kv/b')).status, 404);
});

test('a content type is stored and returned; an invalid content type is refused', async (t) => {
  const { request } = await startHarness(t);
  await request('PUT', '/kv/a', { body: 'x', headers: { 'Content-Type': 'text/plain; charset=utf-8' } });
  assert.equal((await request('GET', '/kv/a')).headers['content-type'], 'text/plain; charset=utf-8');
  for (const contentType of ['x'.repeat(256), 'text/\xe4', 'a\tb']) {
    const reply = await request('PUT', '/kv/b', { body: 'x', headers: { 'Content-Type': contentType } });
    assert.equal(reply.status, 400, contentType);
  }
  assert.equal((await request('GET', '/kv/b')).status, 404);
});

test("a browser never runs a value in the node's origin, and renders it as a page only if its type says so", async (t) => {
  const { request } = await startHarness(t);
  const page = 'sandbox allow-scripts';
  for (const [type, policy, sniffing] of [
    ['text/html', page, 'nosniff'],
    ['Text/HTML; charset=utf-8', page, 'nosniff'],
    ['image/svg+xml', page, 'nosniff'],
    ['text/xsl', page, 'nosniff'],
    ['multipart/x-mixed-replace; boundary=a', page, 'nosniff'],
    ['unknown/unknown', undefined, 'nosniff'],
    ['application/json', undefined, undefined],
  ] as const) {
    await request('PUT', '/kv/a', { body: '<script>alert(1)</script>', headers: { 'Content-Type': type } });
    const { headers } = await request('GET', '/kv/a');
    assert.equal(headers['content-security-policy'], policy, type);
    assert.equal(headers['x-content-type-options'], sniffing, type);
  }
});

test('an empty key is a missing key for every method', async (t) => {
  const { request } = await startHarness(t);
  for (const target of ['/kv/', '/kv', '/kv/?r=1', '/kv?r=1']) {
    for (const method of ['GET', 'PUT', 'DELETE']) {
      const reply = await request(method, target);
      assert.equal(reply.status, 400);
      assert.equal(reply.body.toString(), 'missing key\n');
    }
  }
});

test('an unsupported method gets the list of allowed methods', async (t) => {
  const { request } = await startHarness(t);
  for (const method of ['PATCH', 'TRACE']) {
    const reply = await request(method, '/kv/a');
    assert.equal(reply.status, 405, method);
    assert.equal(reply.headers['allow'], 'GET, HEAD, PUT, POST, DELETE, OPTIONS');
  }
});

test('a key at the limit is stored, one byte more is refused', async (t) => {
  const { request } = await startHarness(t);
  assert.equal((await request('PUT', `/kv/${'k'.repeat(limits.keyBytesMax)}`, { body: 'x' })).status, 204);
  const reply = await request('PUT', `/kv/${'k'.repeat(limits.keyBytesMax + 1)}`, {
    body: 'x',
    headers: json,
  });
  assert.equal(reply.status, 414);
  assert.match(reply.body.toString(), /KEY_TOO_LARGE/);
});

test('quorum, timeout, context and expiry of a request reach the coordinator', async (t) => {
  const { request, node } = await startClusterHarness(t);
  node.site.stopTime();
  await request('PUT', '/kv/a?r=1&w=3&mode=strict&timeout=250&ttl=1000', {
    body: 'x',
    headers: { 'X-Causal-Context': '"5-1-n2.x"' },
  });
  const { key, value, client, ...rest } = node.puts[0] ?? assert.fail('no put');
  assert.ok(client !== undefined, 'the coordinator can see whether the client has gone');
  assert.equal(Buffer.from(key).toString(), 'a');
  assert.equal(Buffer.from(value).toString(), 'x');
  assert.deepEqual(rest, {
    r: 1,
    w: 3,
    quorumMode: 'strict',
    timeoutMs: 250,
    ttlMs: 1_000,
    context: dot,
    contentType: undefined,
    expiresAtMs: node.wallMs + 1_000,
  });
  await request('GET', '/kv/a?r=3');
  assert.equal(node.gets[0]?.r, 3);
  const expiresAtMs = node.wallMs + 1_000;
  await fastForward(node, () => node.wallMs > expiresAtMs);
  assert.equal((await request('GET', '/kv/a')).status, 404);
});

test("a write carries its client's deadline", async (t) => {
  const { request, node } = await startHarness(t);
  const until: unknown[] = [];
  node.requests.put = (writes) => {
    until.push(...writes.map(({ client }) => client?.clientDeadlineMs));
    for (const write of writes) write.onOutcome({ kind: 'refused', code: 'STOPPING', message: '' });
  };
  // The second goes through `node:http`.
  for (const lane of [{}, { 'X-Other': '1' }]) {
    const headers = { 'X-Counts-Until': '1700000000123', ...lane };
    await request('PUT', '/kv/a', { body: 'x', headers });
  }
  assert.deepEqual(until, [1700000000123, 1700000000123]);
  const wrong = { headers: { 'X-Counts-Until': 'soon' } };
  assert.equal((await request('PUT', '/kv/a', wrong)).status, 400);
  assert.equal((await request('POST', '/kv/a?add=1', wrong)).status, 400);
});

test('invalid options are refused before anything is written', async (t) => {
  const { request, node } = await startHarness(t);
  for (const target of ['/kv/a?w=4', '/kv/a?x=1', '/kv/a?mode=lax', '/kv/a?timeout=0', '/kv/%zz', '/kv/%f']) {
    assert.equal((await request('PUT', target, { body: 'x' })).status, 400, target);
  }
  for (const context of ['x', '"1-2"', '*', '"1-2-n1", x']) {
    const headers = { 'X-Causal-Context': context };
    assert.equal((await request('PUT', '/kv/a', { body: 'x', headers })).status, 400, context);
  }
  assert.equal(node.puts.length, 0);
});

test('a long poll returns as soon as the key changes, or after its wait [slow]', async (t) => {
  const { request, node, frontend } = await startHarness(t);
  const readNews = (tag?: string): Promise<Reply> => {
    const known = tag === undefined ? {} : { 'If-None-Match': tag };
    return request('GET', '/kv/a', { headers: { ...known, Prefer: 'respond-async, wait=1' } });
  };
  const isWatched = async (): Promise<void> => {
    while (node.watchers.size === 0) await new Promise((resolve) => setImmediate(resolve));
  };
  const first = readNews();
  await isWatched();
  assert.equal(frontend.load.requests, 0, 'who waits keeps nobody out');
  const { headers } = await request('PUT', '/kv/a', { body: '1' });
  assert.equal((await first).body.toString(), '1');
  const tag = String(headers['etag']);
  const other = readNews(tag);
  await isWatched();
  await request('PUT', '/kv/a', { body: '2' });
  assert.equal((await other).body.toString(), '2');
  assert.equal((await readNews(tag)).body.toString(), '2', 'at once where it has changed already');

  const expiring = await request('PUT', '/kv/a?ttl=60', { body: '3' });
  const gone = readNews(String(expiring.headers['etag']));
  await isWatched();
  node.wallMs += 60;
  assert.equal((await gone).status, 404, 'a value that expires is news');
  const last = await request('PUT', '/kv/a', { body: '4' });
  assert.equal((await readNews(String(last.headers['etag']))).status, 304);
  assert.equal(node.watchers.size, 0);
});

test('If-None-Match omits the body of a version that the client has', async (t) => {
  const { request } = await startHarness(t);
  const etag = (await request('PUT', '/kv/a', { body: 'x' })).headers['etag'] ?? '';
  for (const method of ['GET', 'HEAD']) {
    const same = await request(method, '/kv/a', { headers: { 'If-None-Match': etag } });
    assert.equal(same.status, 304);
    assert.equal(same.headers['etag'], etag);
    assert.equal(same.body.length, 0);
  }
  const other = await request('GET', '/kv/a', { headers: { 'If-None-Match': '"1-2-n1"' } });
  assert.equal(other.status, 200);
});

test('an ETag matches until the value changes, however often consensus rewrites it', async (t) => {
  const { request, node } = await startHarness(t);
  const key = Buffer.from('a');
  const writeAgain = async (wallMs: number, repeats: boolean): Promise<void> => {
    const history = nextHistory(node.records.get('a'), repeats);
    const fields = { key, value: Buffer.from('x'), dot: { wallMs, counter: 0, actor: 'n2.x' }, history };
    await node.records.set(encodeRecord(fields, crc32, murmur3));
  };
  await writeAgain(1, false);
  const shown: string[] = [];
  for (const wallMs of [2, 3, 4, 5]) {
    await writeAgain(wallMs, true);
    shown.push((await request('GET', '/kv/a')).headers['etag'] ?? '');
  }
  for (const tag of shown) {
    const read = async (name: string): Promise<number> =>
      (await request('GET', '/kv/a', { headers: { [name]: tag } })).status;
    assert.deepEqual([await read('If-None-Match'), await read('If-Match')], [304, 200], tag);
  }
  const headers = { 'If-Match': shown[0] ?? '' };
  assert.equal((await request('PUT', '/kv/a', { headers, body: 'y' })).status, 204);
  for (const tag of shown) {
    const late = await request('PUT', '/kv/a', { headers: { 'If-Match': tag }, body: 'z' });
    assert.equal(late.status, 412);
  }
});

test('a proxy may cache only values, and must revalidate them', async (t) => {
  const { request } = await startHarness(t);
  const etag = (await request('PUT', '/kv/a', { body: 'x' })).headers['etag'] ?? '';
  const known = { 'If-None-Match': `W/${etag}` };
  for (const [method, target, headers, status, caching] of [
    ['GET', '/kv/a', {}, 200, 'no-cache'],
    ['HEAD', '/kv/a', {}, 200, 'no-cache'],
    ['GET', '/kv/a', known, 304, 'no-cache'],
    // These go through `node:http`, the others through the direct path.
    ['GET', '/kv/a', { ...known, 'X-Other': '1' }, 304, 'no-cache'],
    ['GET', '/kv/a', { 'X-Other': '1' }, 200, 'no-cache'],
    ['GET', '/kv/b', { 'X-Other': '1' }, 404, 'no-store'],
    ['GET', '/kv/b', {}, 404, 'no-store'],
    ['HEAD', '/kv/b', {}, 404, 'no-store'],
    ['GET', '/kv/a?r=9', {}, 400, 'no-store'],
    ['PATCH', '/kv/a', {}, 405, 'no-store'],
    ['GET', '/kv/a', { Host: 'x' }, 400, 'no-store'],
    ['GET', '/health', {}, 200, 'no-store'],
    ['GET', '/metrics', {}, 200, 'no-store'],
    ['GET', '/debug/why', {}, 400, 'no-store'],
    ['GET', '/favicon.ico', {}, 404, 'no-store'],
  ] as const) {
    const reply = await request(method, target, { headers });
    assert.equal(reply.status, status, target);
    assert.equal(reply.headers['cache-control'], caching, `${method} ${target}`);
  }
});

test('headers that the store cannot honour are refused, not ignored', async (t) => {
  const { request, node } = await startHarness(t);
  const refusals: [string, Record<string, string>, number][] = [
    ['PUT', { 'Content-Encoding': 'gzip' }, 415],
    ['PUT', { 'Content-Range': 'bytes 0-1/2' }, 400],
    ['PUT', { Expect: 'the-unexpected' }, 417],
  ];
  for (const [method, headers, status] of refusals) {
    const reply = await request(method, '/kv/a', { headers: { ...headers, ...json } });
    assert.equal(reply.status, status, JSON.stringify(headers));
    assert.equal(reply.headers['accept-encoding'], status === 415 ? 'identity' : undefined);
  }
  assert.equal(node.puts.length, 0);
  const identity = await request('PUT', '/kv/a', { body: 'x', headers: { 'Content-Encoding': 'identity' } });
  assert.equal(identity.status, 204);
});

test('a write that missed its quorum is unknown, never failed', async (t) => {
  const { request, node } = await startHarness(t);
  const unknown = { kind: 'unknown', dot, acknowledged: 1, required: 2, message: '1 of 2 replicas' } as const;
  node.write = async () => ({ ...unknown, code: 'QUORUM_NOT_MET' });
  for (const method of ['PUT', 'DELETE']) {
    const reply = await request(method, '/kv/a', { body: 'x' });
    assert.equal(reply.status, 503);
    assert.equal(reply.headers['retry-after'], '1');
    assert.equal(reply.headers['etag'], '"5-1-n2.x"');
    assert.equal(reply.headers['x-replicas-answered'], '1');
    assert.deepEqual(jsonOf(reply), {
      code: 'QUORUM_NOT_MET',
      message: '1 of 2 replicas',
      outcome: 'unknown',
      acknowledged: 1,
      required: 2,
    });
  }
  node.write = async () => ({ ...unknown, code: 'DISK_FULL' });
  const full = await request('PUT', '/kv/a', { body: 'x', headers: { Accept: 'text/plain' } });
  assert.equal(full.status, 507);
  assert.equal(full.body.toString(), '1 of 2 replicas\n');
});

test('a refused write is reported as not applied', async (t) => {
  const { request, node } = await startHarness(t);
  for (const [code, status] of [
    ['CLOCK_SKEW', 400],
    ['OVERLOADED', 503],
    ['DISK_FULL', 507],
  ] as const) {
    node.write = async () => ({ kind: 'refused', code, message: 'no' });
    const reply = await request('PUT', '/kv/a', { body: 'x', headers: json });
    assert.equal(reply.status, status);
    assert.deepEqual(jsonOf(reply), { code, message: 'no', outcome: 'not-applied' });
  }
});

test('a read without its quorum is unavailable, with the number of replicas that answered', async (t) => {
  const { request, node } = await startHarness(t);
  node.read = async () => quorumNotMet;
  const reply = await request('GET', '/kv/a');
  assert.equal(reply.status, 503);
  assert.equal(reply.headers['retry-after'], '1');
  assert.deepEqual(jsonOf(reply), { code: 'QUORUM_NOT_MET', message: 'No.', answered: 1, required: 2 });
});

test('requests of several connections within one tick reach the store in one batch', async (t) => {
  const { connect, node, sockets } = await startHarness(t);
  const clients = await Promise.all([connect(), connect(), connect(), connect()]);
  for (const client of clients) {
    client.send(buildRequest('GET', '/kv/none'));
    assert.equal((await client.reply()).status, 404);
  }
  node.batchSizes.length = 0;
  const body = 'value';
  const requests = [
    buildRequest('PUT', '/kv/a', { body }),
    buildRequest('PUT', '/kv/b?ttl=60000', { body }),
    buildRequest('PUT', '/kv/c?w=1', { body }),
    buildRequest('PUT', '/kv/d', { body, headers: { 'X-Causal-Context': '1-0-n1' } }),
  ];
  for (const [index, request] of requests.entries()) sockets[index]?.emit('data', request);
  for (const client of clients) assert.equal((await client.reply()).status, 204);
  assert.deepEqual(node.batchSizes, [4]);
  for (const [index, key] of ['a', 'b', 'c?r=1', 'd'].entries()) {
    sockets[index]?.emit('data', buildRequest('GET', `/kv/${key}`));
  }
  for (const client of clients) assert.equal((await client.reply()).body.toString(), body);
  assert.deepEqual(node.batchSizes, [4, 4]);
});

test('a failure to send one reply does not affect the other requests of its batch', async (t) => {
  const { connect, node, request, sockets } = await startHarness(t);
  assert.equal((await request('PUT', '/kv/good', { body: 'value' })).status, 204);
  const [bad, good] = [await connect(), await connect()];
  for (const client of [bad, good]) {
    client.send(buildRequest('GET', '/kv/none'));
    assert.equal((await client.reply()).status, 404);
  }
  const odd: ReadOutcome = {
    kind: 'found',
    answered: 2,
    required: 2,
    get version(): never {
      throw new Error('odd');
    },
  };
  const outcomes = new Map([['bad', odd]]);
  const found = await node.get({ key: Buffer.from('good') });
  t.mock.method(node.requests, 'get', (reads: ReadRequest[]) => {
    // All outcomes arrive at once, as a peer's replies do. An exception for the first request must not affect the second.
    setImmediate(() => {
      for (const read of reads) read.onOutcome(outcomes.get(Buffer.from(keyView(read)).toString()) ?? found);
    });
  });
  for (const [index, key] of ['bad', 'good'].entries()) {
    sockets[sockets.length - 2 + index]?.emit('data', buildRequest('GET', `/kv/${key}`));
  }
  assert.equal((await bad.reply()).status, 500);
  assert.equal((await good.reply()).body.toString(), 'value');
});

test('an exception in the node becomes an error reply, with an unknown outcome for a write', async (t) => {
  const { request, node } = await startHarness(t);
  const boom = (): never => {
    throw new Error('boom');
  };
  const bad = (): never => {
    throw new StoreError('RECORD_CORRUPT', 'bad');
  };
  node.write = async () => await Promise.resolve().then(boom);
  node.read = async () => await Promise.resolve().then(bad);
  t.mock.method(node.requests, 'put', boom);
  t.mock.method(node.requests, 'get', bad);
  for (const query of ['', '?r=1']) {
    const put = await request('PUT', `/kv/a${query}`, { body: 'x', headers: json });
    assert.equal(put.status, 500);
    assert.deepEqual(jsonOf(put), { code: 'INTERNAL', message: 'boom', outcome: 'unknown' });
    assert.equal((await request('GET', `/kv/a${query}`)).status, 503);
  }
});

test('requests follow one another on one connection', async (t) => {
  const { connect } = await startHarness(t);
  const client = await connect();
  for (let round = 0; round < 20; round++) {
    client.send(
      `PUT /kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\n${String(round).padStart(2, '0')}`,
    );
    assert.equal((await client.reply()).status, 204);
    client.send('GET /kv/a HTTP/1.1\r\nHost: h\r\n\r\n');
    assert.equal((await client.reply()).body.toString(), String(round).padStart(2, '0'));
    client.send('GET /kv/none?x HTTP/1.1\r\nHost: h\r\n\r\n');
    assert.equal((await client.reply()).status, 400);
  }
});
