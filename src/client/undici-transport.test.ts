/** The client on Node, against servers of the test's own. */

import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import { createSecureServer } from 'node:http2';
import { createServer as createTlsServer } from 'node:https';
import { createServer as createTcpServer, type AddressInfo, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';

import { wasNeverSent } from './fetch-errors.ts';
import type { HttpRequest } from './http-transport.ts';
import { connect } from './node-entry.ts';
import { createTransport } from './undici-transport.ts';

const options = { routeToReplicas: false };
const stored = { etag: '"1-0-n1.a"', 'x-replicas-answered': '2' };
const read = (name: string): Buffer => readFileSync(new URL(`../../test/fixtures/${name}`, import.meta.url));
const certificate = { cert: read('client-tls/node.crt'), key: read('client-tls/node.key') };
const ca = read('client-tls/ca.crt');

async function serve(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  t.after(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function createRequest(fields: Partial<HttpRequest> = {}): HttpRequest {
  return { method: 'GET', headers: {}, signal: new AbortController().signal, ...fields };
}

/** `fetch` always offers compression. */
const isFromFetch = ({ headers }: IncomingMessage): boolean => 'accept-encoding' in headers;

test("the client bypasses Node's fetch, but neither a program's own nor one that fake timers would stall", async (t) => {
  const senders: boolean[] = [];
  const url = await serve(t, (request, response) => {
    senders.push(isFromFetch(request));
    response.writeHead(204, stored).end();
  });
  const db = connect(url, options);
  await db.put('k', 'v');
  const nodeFetch = fetch;
  const wrapper = t.mock.method(globalThis, 'fetch', (...request: Parameters<typeof fetch>) =>
    nodeFetch(...request),
  );
  await db.put('k', 'v');
  wrapper.mock.restore();
  await db.put('k', 'v');
  const { setImmediate: nodeSetImmediate } = globalThis;
  t.after(() => Object.assign(globalThis, { setImmediate: nodeSetImmediate }));
  Object.assign(globalThis, { setImmediate: nodeSetImmediate.bind(undefined) });
  await db.put('k', 'v');
  assert.deepEqual(senders, [false, true, false, true]);
});

const losses: Readonly<Record<string, (socket: Socket) => unknown>> = {
  'a reset': (socket) => socket.resetAndDestroy(),
  'a closed connection': (socket) => socket.end(),
  'half a reply': (socket) => socket.end('HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf'),
};

for (const [name, lose] of Object.entries(losses)) {
  test(`a write that meets ${name} on a reused connection is not resent, and its outcome is unknown`, async (t) => {
    let writeCount = 0;
    const url = await serve(t, (request, response) => {
      if (request.method === 'GET') return void response.writeHead(404, stored).end();
      writeCount++;
      request.resume().on('end', () => lose(request.socket));
    });
    const db = connect(url, options);
    for (const write of [() => db.put('k', 1), () => db.delete('k'), () => db.add('k')]) {
      await db.get('k');
      await assert.rejects(write(), { code: 'UNREACHABLE', outcome: 'unknown' });
    }
    assert.equal(writeCount, 3);
  });
}

test('a refused connection proves that nothing was sent', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  await once(server.close(), 'close');
  await assert.rejects(createTransport()(url, createRequest(), 'whole'), wasNeverSent);
});

test('a request that is aborted while its connection opens is never sent', async (t) => {
  const paths: unknown[] = [];
  const url = await serve(t, (request, response) => response.end(String(paths.push(request.url))));
  const send = createTransport();
  const controller = new AbortController();
  const aborted = send(`${url}/aborted`, createRequest({ signal: controller.signal }), 'whole');
  controller.abort();
  await assert.rejects(aborted, wasNeverSent);
  for (const path of ['/a', '/b']) await send(url + path, createRequest(), 'whole');
  assert.deepEqual(paths, ['/a', '/b']);
});

/** Collects why connections have not opened. undici's own timeout, of 10 s, has the code `UND_ERR_CONNECT_TIMEOUT`. */
function watchConnectErrors(t: TestContext): ReadonlySet<string> {
  const codes = new Set<string>();
  const onError = (message: unknown): void =>
    void codes.add((message as { error: { code: string } }).error.code);
  subscribe('undici:client:connectError', onError);
  t.after(() => unsubscribe('undici:client:connectError', onError));
  return codes;
}

/** A frozen node: it accepts connections, but ends no TLS handshake. `accepted` resolves to the first. */
async function serveFrozen(
  t: TestContext,
): Promise<{ readonly url: string; readonly accepted: Promise<Socket> }> {
  const server = createTcpServer((socket) => t.after(() => socket.destroy())).listen(0, '127.0.0.1');
  t.after(() => server.close());
  const accepted = once(server, 'connection').then(([socket]) => socket as Socket);
  await once(server, 'listening');
  return { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, accepted };
}

test('a write that is given up while its connection opens is not applied, and leaves no connection behind', async (t) => {
  const { url, accepted } = await serveFrozen(t);
  const connectErrors = watchConnectErrors(t);
  const controller = new AbortController();
  const sent = createTransport()(url, createRequest({ method: 'PUT', signal: controller.signal }), 'whole');
  const socket = await accepted;
  controller.abort();
  await Promise.all([assert.rejects(sent, wasNeverSent), once(socket.resume(), 'close')]);
  assert.deepEqual([...connectErrors], ['UND_ERR_INFO']);
  const write = connect(url, { ...options, timeoutMs: 50 }).put('k', 'v');
  await assert.rejects(write, { code: 'TIMEOUT', outcome: 'not-applied' });
});

test('a write that times out after it was sent has an unknown outcome', async (t) => {
  const controller = new AbortController();
  const url = await serve(t, () => controller.abort());
  const sent = createTransport()(url, createRequest({ method: 'PUT', signal: controller.signal }), 'whole');
  await assert.rejects(sent, (error) => !wasNeverSent(error));
});

test('a write whose connection does not open goes to the next node [slow]', async (t) => {
  const writers: number[] = [];
  const urls: string[] = [];
  for (const index of [0, 1]) {
    const node = createTlsServer(certificate, ({ method }, response) => {
      if (method === 'PUT') writers.push(index);
      response.writeHead(204, { ...stored, connection: 'close' }).end();
    });
    // The node of the first write freezes.
    const port = createTcpServer((socket) => {
      t.after(() => socket.destroy());
      if (writers[0] !== index) node.emit('connection', socket);
    }).listen(0, '127.0.0.1');
    t.after(() => port.close());
    await once(port, 'listening');
    urls.push(`https://127.0.0.1:${(port.address() as AddressInfo).port}`);
  }
  const connectErrors = watchConnectErrors(t);
  const db = connect(urls, { ...options, ca, timeoutMs: 120_000 });
  await db.put('k', 1);
  await db.put('k', 2);
  assert.deepEqual(writers, writers[0] === 0 ? [0, 1] : [1, 0]);
  assert.deepEqual([...connectErrors], ['UND_ERR_INFO']);
});

test('a redirect is followed once, with the body, and without credentials to another origin', async (t) => {
  const arrivals: unknown[] = [];
  const target = await serve(t, (request, response) => {
    void text(request).then((body) => {
      arrivals.push([request.method, request.headers.authorization, body]);
      response.writeHead(204, stored).end();
    });
  });
  for (const status of [301, 307]) {
    const url = await serve(t, (request, response) => {
      arrivals.push(status);
      response.writeHead(status, { location: target + (request.url ?? '') }).end();
    });
    await connect(url, { ...options, user: 'ada', password: 'secret' }).put('k', 'v');
  }
  assert.deepEqual(arrivals, [301, ['PUT', undefined, 'v'], 307, ['PUT', undefined, 'v']]);
});

test('requests for keys share no connection with other requests', async (t) => {
  const ports = { kv: new Set<unknown>(), other: new Set<unknown>() };
  const url = await serve(t, (request, response) => {
    ports[request.url === '/kv/k' ? 'kv' : 'other'].add(request.socket.remotePort);
    response.end();
  });
  const send = createTransport();
  for (let round = 0; round < 5; round++) {
    for (const path of ['/kv/k', '/redis'])
      await (await send(url + path, createRequest(), 'whole')).arrayBuffer();
  }
  assert.ok(![...ports.kv].some((port) => ports.other.has(port)));
});

test('a large body arrives whole, and repeated headers are joined', async (t) => {
  const body = Uint8Array.from({ length: 300_000 }, (_, index) => index % 251);
  const url = await serve(t, (request, response) => request.pipe(response.setHeader('Via', ['a', 'b'])));
  const response = await createTransport()(url, createRequest({ method: 'PUT', body }), 'whole');
  assert.deepEqual(new Uint8Array(await response.arrayBuffer()), body);
  assert.deepEqual([response.headers.get('via'), response.headers.get('etag')], ['a, b', null]);
});

test('a stream delivers each part as it arrives, and cancelling it closes the connection', async (t) => {
  const responses: Parameters<RequestListener>[1][] = [];
  const url = await serve(t, (_, response) => (response.flushHeaders(), responses.push(response)));
  const { body } = await createTransport()(url, createRequest(), 'stream');
  const [reader, response] = [body?.getReader() ?? assert.fail(), responses[0] ?? assert.fail()];
  for (const part of ['one', 'two', 'three']) {
    response.write(part);
    assert.equal(new TextDecoder().decode((await reader.read()).value), part);
  }
  await Promise.all([once(response, 'close'), reader.cancel()]);
});

test('a stream that has paused for its reader goes on, also in the middle of an HTTP chunk', async (t) => {
  const sentBytes = 8 * 1024 * 1024;
  const url = await serve(t, (_, response) => response.write(Buffer.alloc(sentBytes), () => response.end()));
  const { body } = await createTransport()(url, createRequest(), 'stream');
  let receivedBytes = 0;
  for await (const { length } of body ?? assert.fail()) {
    assert.notEqual(length, 0);
    receivedBytes += length;
    await nextTurn();
    await nextTurn();
  }
  assert.equal(receivedBytes, sentBytes);
});

test("a client trusts its own CA, also through a program's fetch, and no other client does", async (t) => {
  const server = createTlsServer(certificate, (_, response) => response.writeHead(204, stored).end());
  t.after(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await connect(url, { ...options, ca }).put('k', 'v');
  for (const other of [{}, { ca: read('peer-tls/ca.crt') }])
    await assert.rejects(connect(url, { ...options, ...other }).put('k', 'v'), { outcome: 'not-applied' });
  const wrapper = t.mock.method(globalThis, 'fetch');
  await connect(url, { ...options, ca: String(ca) }).put('k', 'v');
  assert.equal(wrapper.mock.callCount(), 1);
  await assert.rejects(connect(url, { ...options, ca: read('peer-tls/ca.crt') }).put('k', 'v'), {
    outcome: 'not-applied',
  });
  assert.throws(() => connect(url, { ca: 'ca.crt' }), /not its path/);
  const environment = { fetch, now: () => 0, after: () => () => undefined, random: () => 0 };
  assert.throws(() => connect(url, { ca, environment }), /only one of them/);
});

test('the client declines HTTP/2, over which undici would resend writes', async (t) => {
  const versions: string[] = [];
  const server = createSecureServer({ ...certificate, allowHTTP1: true }, (request, response) => {
    versions.push(request.httpVersion);
    response.writeHead(204, stored).end();
  });
  server.on('secureConnection', (socket) => t.after(() => socket.destroy()));
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  await connect(url, { ...options, ca }).put('k', 'v');
  assert.deepEqual(versions, ['1.1']);
});
