/**
 * Hostile input. Each case asserts that the node refuses the request or cuts the connection, serves
 * another client meanwhile, and keeps nothing in memory.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  waitForIdle,
  buildRequest,
  startHarness,
  type Harness,
  type RawClient,
} from '../../test/support/frontends/test-harness.ts';

const shortTimeouts = { timeouts: { headersMs: 60, requestMs: 150, checkMs: 10 } };

/** Another client writes and reads. */
async function assertOthersServed({ request }: Harness): Promise<void> {
  assert.equal((await request('PUT', '/kv/other', { body: 'fine' })).status, 204);
  assert.equal((await request('GET', '/kv/other')).body.toString(), 'fine');
}

/** The store holds only the value of `assertOthersServed`. */
async function assertNothingStored({ node }: Harness): Promise<void> {
  assert.deepEqual(await node.records.keys(), ['other']);
}

/** Sends the same bytes repeatedly until the connection is closed. */
function sendEndlessly({ socket }: RawClient, bytes: Uint8Array): void {
  const sendOn = (): void => {
    while (!socket.destroyed && socket.write(bytes));
  };
  socket.on('drain', sendOn);
  sendOn();
}

/** Sends bytes on a new connection and expects one refusal, then a close. */
async function isRefused(harness: Harness, bytes: string | Uint8Array, status: number): Promise<void> {
  const client = await harness.connect();
  client.send(bytes);
  await assertOthersServed(harness);
  const reply = await client.reply();
  assert.equal(reply.status, status, String(bytes).slice(0, 80));
  assert.equal(reply.headers['connection'], 'close');
  assert.equal(await client.closed(), '');
  await waitForIdle(harness);
}

test('64 KiB of headers are refused', async (t) => {
  const harness = await startHarness(t);
  await isRefused(harness, `GET /kv/a HTTP/1.1\r\nHost: h\r\nX: ${'x'.repeat(65_536)}\r\n\r\n`, 431);
  await isRefused(harness, `GET /kv/a HTTP/1.1\r\nHost: h\r\n${'a: b\r\n'.repeat(11_000)}\r\n`, 431);
});

test('a very long URL is refused', async (t) => {
  const harness = await startHarness(t);
  await isRefused(harness, `GET /kv/${'a'.repeat(100_000)} HTTP/1.1\r\nHost: h\r\n\r\n`, 431);
});

test('a refusal reaches a client that is still sending, which is disconnected after a while', async (t) => {
  const harness = await startHarness(t);
  const client = await harness.connect({ halfOpen: true });
  client.send(`GET /kv/a HTTP/1.1\r\nHost: h\r\nX: `);
  sendEndlessly(client, Buffer.alloc(65_536, 'x'));
  await assertOthersServed(harness);
  assert.equal((await client.reply()).status, 431);
  assert.equal(await client.closed(), '');
});

test('a refused upload is read and discarded, so that the refusal arrives', async (t) => {
  const harness = await startHarness(t, { limits: { lingerMs: 60_000 } });
  const client = await harness.connect();
  client.send(buildRequest('GET', '/health'));
  assert.equal((await client.reply()).status, 200);
  client.send('garbage\r\n\r\n');
  const upload = Buffer.alloc(1 << 24);
  await new Promise((resolve) => client.socket.write(upload, resolve));
  assert.equal((await client.reply()).status, 400);
  client.socket.end();
  assert.equal(await client.closed(), '');
});

test('a request that completes after its timeout is not served', async (t) => {
  const harness = await startHarness(t, { ...shortTimeouts, limits: { lingerMs: 60_000 } });
  const client = await harness.connect();
  client.send('PUT /kv/a HTTP/1.1\r\nHost: h\r\n');
  assert.equal((await client.reply()).status, 408);
  client.send('Content-Length: 1\r\n\r\nx');
  client.socket.end(buildRequest('DELETE', '/kv/a'));
  assert.equal(await client.closed(), '');
  assert.equal(harness.node.records.size, 0);
});

test('a body of 2 GiB is refused by its declared length', async (t) => {
  const harness = await startHarness(t);
  await isRefused(harness, 'PUT /kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: 2147483648\r\n\r\nabc', 413);
  await isRefused(harness, `PUT /kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: ${'9'.repeat(19)}\r\n\r\n`, 413);
  await isRefused(
    harness,
    'POST /internal/put HTTP/1.1\r\nHost: h\r\nContent-Length: 2147483648\r\n\r\n{',
    413,
  );
  await assertNothingStored(harness);
});

test('a large body on a request that takes none is not read to its end', async (t) => {
  const harness = await startHarness(t);
  for (const [method, status] of [
    ['GET', 404],
    ['DELETE', 204],
    ['POST', 400],
  ] as const) {
    await isRefused(
      harness,
      `${method} /kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: 2147483648\r\n\r\nabc`,
      status,
    );
  }
});

test('a Content-Length that is not a number or is out of range is refused', async (t) => {
  const harness = await startHarness(t);
  for (const length of ['-1', '1e3', '0x10', '99999999999999999999999', '5, 6', '+5', '5 5']) {
    await isRefused(harness, `PUT /kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: ${length}\r\n\r\nhello`, 400);
  }
});

test('an endless chunked body is cut off at the limit [slow]', async (t) => {
  const harness = await startHarness(t, { valueBytesMax: 100_000, limits: { lingerMs: 60_000 } });
  const client = await harness.connect();
  client.send('PUT /kv/a HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n');
  const endless = Buffer.from(`10000\r\n${'x'.repeat(65_536)}\r\n`);
  let worst = 0;
  client.socket.on('drain', () => (worst = Math.max(worst, harness.frontend.load.bodyBytes)));
  sendEndlessly(client, endless);
  await assertOthersServed(harness);
  assert.equal((await client.reply()).status, 413);
  await client.closed();
  assert.ok(worst <= 100_000, `${worst} bytes were held`);
  await assertNothingStored(harness);
  await waitForIdle(harness);
});

test('headers that never end time out', async (t) => {
  const harness = await startHarness(t, shortTimeouts);
  await isRefused(harness, 'GET /kv/a HTTP/1.1\r\nHost: h\r\nX-A: 1\r\n', 408);
  const dripping = await harness.connect();
  dripping.send('GET /kv/a HTTP/1.1\r\nHost: h\r\n');
  const drip = setInterval(() => dripping.send('X: y\r\n'), 20);
  assert.equal((await dripping.reply()).status, 408);
  clearInterval(drip);
  await waitForIdle(harness);
});

test('a body that never ends times out, dripping or silent', async (t) => {
  const harness = await startHarness(t, shortTimeouts);
  await isRefused(harness, 'PUT /kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: 10\r\n\r\nabc', 408);
  const dripping = await harness.connect();
  dripping.send('POST /internal/put HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n');
  const drip = setInterval(() => dripping.send('1\r\n \r\n'), 20);
  assert.equal((await dripping.reply()).status, 408);
  clearInterval(drip);
  await dripping.closed();
  await assertNothingStored(harness);
  await waitForIdle(harness);
});

test('a silent body times out by the stall limit too', async (t) => {
  const harness = await startHarness(t, { limits: { stallMs: 50 } });
  await isRefused(harness, 'PUT /kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: 10\r\n\r\nabc', 408);
});

test('an idle connection is closed without a reply [slow]', async (t) => {
  const harness = await startHarness(t, { timeouts: { keepAliveMs: 20 } });
  const client = await harness.connect();
  client.send(buildRequest('GET', '/health'));
  assert.equal((await client.reply()).status, 200);
  assert.equal(await client.closed(), '');
});

test('random bytes cause a refusal or a closed connection', async (t) => {
  const harness = await startHarness(t, shortTimeouts);
  const noise = fc.uint8Array({ minLength: 1, maxLength: 300 });
  const almost = noise.map((bytes) =>
    Buffer.concat([Buffer.from('GET /kv/a HTTP/1.1\r\nHost: h\r\n'), bytes]),
  );
  await fc.assert(
    fc.property(fc.oneof(noise, almost), async (bytes) => {
      const client = await harness.connect();
      client.send(bytes);
      client.socket.end();
      const answer = await client.closed();
      assert.match(answer, /^$|^HTTP\/1\.1 [24]\d\d /);
    }),
    { numRuns: 150 },
  );
  await assertOthersServed(harness);
  await waitForIdle(harness);
});

test('two Host headers or none are refused', async (t) => {
  const harness = await startHarness(t);
  await isRefused(harness, 'GET /kv/a HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n', 400);
  await isRefused(harness, 'GET /health HTTP/1.1\r\nHost: a\r\nhOsT: a\r\n\r\n', 400);
  await isRefused(harness, 'GET /kv/a HTTP/1.1\r\n\r\n', 400);
  // The second one follows more headers than Node keeps by default.
  await isRefused(harness, `GET /kv/a HTTP/1.1\r\nHost: a\r\n${'a:\r\n'.repeat(1_500)}Host: b\r\n\r\n`, 400);
});

test('paths with dot segments are refused on every route', async (t) => {
  const { request } = await startHarness(t);
  for (const target of [
    '/kv/../debug/ring',
    '/kv/a/../../health',
    '/../kv/a',
    '/./health',
    '/debug/../kv/a',
  ]) {
    for (const method of ['GET', 'PUT', 'DELETE']) {
      assert.equal((await request(method, target)).status, 400, target);
    }
  }
});

test('one request cannot be smuggled inside another', async (t) => {
  const harness = await startHarness(t);
  const inner = 'DELETE /kv/a HTTP/1.1\r\nHost: h\r\n\r\n';
  for (const headers of [
    `Content-Length: ${inner.length}\r\nTransfer-Encoding: chunked`,
    `Transfer-Encoding: chunked\r\nContent-Length: ${inner.length}`,
    `Transfer-Encoding: identity\r\nContent-Length: ${inner.length}`,
    'Content-Length: 5\r\nContent-Length: 6',
    'Transfer-Encoding : chunked',
    'Transfer-Encoding: chunked\r\n folded',
    'X: a\r\nTransfer-Encoding:\x0bchunked',
    'X: a\nTransfer-Encoding: chunked',
  ]) {
    await isRefused(harness, `PUT /kv/b HTTP/1.1\r\nHost: h\r\n${headers}\r\n\r\n0\r\n\r\n${inner}`, 400);
  }
  await isRefused(
    harness,
    `PUT /kv/b HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n`,
    501,
  );
  await isRefused(harness, `PUT /kv/b HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n${inner}`, 400);
  await assertNothingStored(harness);
});

test('nothing runs after a request that made the connection unusable', async (t) => {
  const harness = await startHarness(t);
  const good = buildRequest('PUT', '/kv/good', { body: 'x' });
  const twoHosts = 'GET /kv/a HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n';
  const client = await harness.connect();
  client.send(Buffer.concat([good, Buffer.from(twoHosts), buildRequest('DELETE', '/kv/good'), good]));
  assert.equal((await client.reply()).status, 204);
  assert.equal((await client.reply()).status, 400);
  assert.equal(await client.closed(), '');
  assert.equal(harness.node.puts.length, 1);
  assert.equal((await harness.request('GET', '/kv/good')).status, 200);
  await isRefused(harness, Buffer.concat([Buffer.from(twoHosts), buildRequest('DELETE', '/kv/good')]), 400);
  assert.equal((await harness.request('GET', '/kv/good')).status, 200);
});

test('a malformed chunk fails its request', async (t) => {
  const harness = await startHarness(t);
  const head = 'PUT /kv/a HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n';
  for (const chunks of ['zz\r\n', '5\r\nhelloXX', '-1\r\n', 'ffffffffffffffffff\r\n']) {
    await isRefused(harness, head + chunks, 400);
  }
  await assertNothingStored(harness);
});

test('control characters in the request line and headers are refused', async (t) => {
  const harness = await startHarness(t);
  for (const bytes of [
    'GET /kv/a\0b HTTP/1.1\r\nHost: h\r\n\r\n',
    'GET /kv/a HTTP/1.1\r\nHost: h\r\nX: a\0b\r\n\r\n',
    'GET /kv/a HTTP/1.1\r\nHost: h\r\nX: a\rb\r\n\r\n',
    'GET /kv/a HTTP/1.1\r\nHost: h\r\nX\0: a\r\n\r\n',
    'GET /kv/a HTTP/1.1\r\nHost: h\r\n: a\r\n\r\n',
    'GET\t/kv/a HTTP/1.1\r\nHost: h\r\n\r\n',
    '\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03',
  ]) {
    await isRefused(harness, Buffer.from(bytes, 'latin1'), 400);
  }
});

test('a request target in another form is reduced to its path, or refused', async (t) => {
  const harness = await startHarness(t);
  await harness.request('PUT', '/kv/a', { body: 'x' });
  assert.equal((await harness.request('GET', 'http://elsewhere:1/kv/a')).body.toString(), 'x');
  assert.equal((await harness.request('GET', 'http://elsewhere:1/health')).body.toString(), 'ok');
  assert.equal((await harness.request('GET', 'http://elsewhere/kv/../a')).status, 400);
  assert.equal((await harness.request('GET', '*')).status, 400);
  assert.equal((await harness.request('GET', 'http:///kv/a')).status, 400);
  assert.equal((await harness.request('GET', '/kv/a#fragment')).status, 400);
  const connect = 'CONNECT elsewhere:443 HTTP/1.1\r\nHost: elsewhere:443\r\n';
  await isRefused(harness, `${connect}\r\n`, 501);
  await isRefused(harness, `${connect}Content-Length: 10\r\n\r\nhalf`, 501);
});

test('an unsupported request is refused with the matching status', async (t) => {
  const harness = await startHarness(t);
  const host = 'Host: h\r\n';
  for (const [request, status] of [
    [`BREW /kv/a HTTP/1.1\r\n${host}`, 501],
    [`get /kv/a HTTP/1.1\r\n${host}`, 501],
    [`BREW /kv/a\r\n${host}`, 400],
    [`\x16\x03\x01 /kv/a HTTP/1.1\r\n${host}`, 400],
    [`GET /kv/a HTTP/3.0\r\n${host}`, 505],
    ['PRI * HTTP/2.0\r\n\r\nSM\r\n', 505],
    ['GET /kv/a HTTP/1.1\r\nHost: a b/c\r\n', 400],
    ['GET /kv/a HTTP/1.1\r\nHost: a/b\r\nX-Other: 1\r\n', 400],
    ['GET /kv/a HTTP/1.1\r\nHost: a:b\r\n', 400],
    ['GET /kv/a HTTP/1.1\r\nHost: user@a\r\n', 400],
  ] as const) {
    await isRefused(harness, `${request}\r\n`, status);
  }
  for (const name of ['', 'h:', '[::1]:9001', 'my_host.example:80', '127.0.0.1', 'xn--bcher-kva.example']) {
    const client = await harness.connect();
    client.send(`GET /health HTTP/1.1\r\nHost: ${name}\r\n\r\n`);
    assert.equal((await client.reply()).status, 200, name);
  }
});

test('a disallowed method and an unknown method get different errors', async (t) => {
  const { request } = await startHarness(t);
  for (const [method, target, status, allowed] of [
    ['OPTIONS', '/kv/a', 204, 'GET, HEAD, PUT, POST, DELETE, OPTIONS'],
    ['OPTIONS', '/health', 204, 'GET, HEAD, OPTIONS'],
    ['OPTIONS', '/internal/get', 204, 'POST, OPTIONS'],
    ['OPTIONS', '*', 204, 'GET, HEAD, PUT, DELETE, POST, OPTIONS'],
    ['OPTIONS', '/nothing', 404, undefined],
    ['PATCH', '/kv/a', 405, 'GET, HEAD, PUT, POST, DELETE, OPTIONS'],
    ['TRACE', '/health', 405, 'GET, HEAD, OPTIONS'],
    ['PROPFIND', '/kv/a', 501, undefined],
    ['PURGE', '/health', 501, undefined],
  ] as const) {
    const reply = await request(method, target);
    assert.equal(reply.status, status, `${method} ${target}`);
    assert.equal(reply.headers['allow'], allowed, `${method} ${target}`);
  }
});

test('percent garbage is refused, raw high bytes never crash', async (t) => {
  const harness = await startHarness(t);
  for (const target of ['/kv/%', '/kv/%4', '/kv/%zz', '/kv/a%', '/debug/ring?key=%g1', '/kv/%u0041']) {
    assert.equal((await harness.request('GET', target)).status, 400, target);
  }
  const client = await harness.connect();
  client.send(Buffer.from('GET /kv/\xff\xfe HTTP/1.1\r\nHost: h\r\n\r\n', 'latin1'));
  assert.ok([400, 404].includes((await client.reply()).status));
  await assertOthersServed(harness);
});

test('malformed input after valid requests is answered after them', async (t) => {
  const harness = await startHarness(t);
  const client: RawClient = await harness.connect();
  client.send(
    Buffer.concat([
      buildRequest('PUT', '/kv/a', { body: 'x' }),
      buildRequest('GET', '/kv/a'),
      buildRequest('GET', '/health'),
      Buffer.from('nonsense\r\n\r\n'),
    ]),
  );
  const statuses = [];
  for (let index = 0; index < 4; index++) statuses.push((await client.reply()).status);
  assert.deepEqual(statuses, [204, 200, 200, 400]);
  assert.equal(await client.closed(), '');
  await waitForIdle(harness);
});

test('a hundred half-open connections block no other client', async (t) => {
  const harness = await startHarness(t, shortTimeouts);
  const clients = await Promise.all(Array.from({ length: 100 }, () => harness.connect()));
  for (const client of clients)
    client.send('PUT /kv/a HTTP/1.1\r\nHost: h\r\nContent-Length: 100\r\n\r\nhalf');
  await assertOthersServed(harness);
  for (const client of clients) assert.match(await client.closed(), /^HTTP\/1\.1 408 /);
  await waitForIdle(harness);
});
