/** The client under the proxies and mocks of a program. Each program is a process of its own, since it changes globals. */

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { connect, createServer as createTcpServer, type AddressInfo, type Server } from 'node:net';
import { test, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const toPath = (name: string): string =>
  fileURLToPath(new URL(`../../test/fixtures/client-tls/${name}`, import.meta.url));
const certificate = { cert: readFileSync(toPath('node.crt')), key: readFileSync(toPath('node.key')) };
const stored = { etag: '"1-0-n1.a"', 'x-replicas-answered': '2' };
const withCa = `ca: readFileSync(${JSON.stringify(toPath('ca.crt'))})`;

async function listen(t: TestContext, server: Server): Promise<number> {
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** Runs `setUp`, and then one write to a node, beside a proxy that the environment names. Resolves to all that has happened. */
async function write(t: TestContext, setUp: string, options: string, env: object = {}): Promise<string> {
  const events: string[] = [];
  const node = createTlsServer(certificate, (_, response) => {
    events.push('node');
    response.writeHead(204, stored).end();
  });
  const port = await listen(t, node);
  const proxy = createServer().on('connect', (_, socket) => {
    events.push('proxy');
    const upstream = connect(port, '127.0.0.1', () => socket.write('HTTP/1.1 200 OK\r\n\r\n'));
    for (const [from, to] of [
      [socket, upstream],
      [upstream, socket],
    ] as const)
      from.on('error', () => to.destroy()).pipe(to);
  });
  const source = `
    import { readFileSync } from 'node:fs';
    import http from 'node:http';
    import { connect } from ${JSON.stringify(import.meta.resolve('./node-entry.ts'))};
    const loadUndici = () => import(${JSON.stringify(import.meta.resolve('undici'))});
    const url = 'https://127.0.0.1:${port}';
    const db = connect(url, { routeToReplicas: false, timeoutMs: 60_000, ${options} });
    ${setUp};
    console.log(await db.put('k', 'v').then(() => 'stored', (error) => error.outcome + ': ' + error.message));`;
  const trust = options === '' ? { NODE_EXTRA_CA_CERTS: toPath('ca.crt') } : {};
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', source], {
    env: { HTTPS_PROXY: `http://127.0.0.1:${await listen(t, proxy)}`, ...trust, ...env },
  });
  return [...events, ...stdout.trim().split('\n')].join(', ');
}

const setDispatcher = (code: string): string =>
  `const undici = await loadUndici(); undici.setGlobalDispatcher(${code})`;

test('a proxy that is set after connect carries a write with ca', async (t) => {
  assert.equal(await write(t, 'http.setGlobalProxyFromEnv()', withCa), 'proxy, node, stored');
});

test("Node's proxy carries writes with and without ca, except to the hosts that it leaves out [slow]", async (t) => {
  assert.equal(await write(t, 'http.setGlobalProxyFromEnv()', ''), 'proxy, node, stored');
  for (const options of ['', withCa]) {
    assert.equal(await write(t, '', options, { NODE_USE_ENV_PROXY: '1' }), 'proxy, node, stored');
    assert.equal(
      await write(t, '', options, { NODE_USE_ENV_PROXY: '1', NO_PROXY: '127.0.0.1' }),
      'node, stored',
    );
  }
  const otherCa = withCa.replace('client-tls', 'peer-tls');
  const trustsNode = { NODE_USE_ENV_PROXY: '1', NODE_EXTRA_CA_CERTS: toPath('ca.crt') };
  assert.match(await write(t, '', otherCa, trustsNode), /^(?:proxy, )+not-applied/);
});

test("a program's own proxy carries a write, and refuses one with ca before anything is sent [slow]", async (t) => {
  for (const proxy of [
    'new undici.ProxyAgent(process.env.HTTPS_PROXY)',
    'new undici.Agent({ factory: () => new undici.ProxyAgent(process.env.HTTPS_PROXY) })',
  ]) {
    assert.equal(await write(t, setDispatcher(proxy), ''), 'proxy, node, stored');
    assert.match(
      await write(t, setDispatcher(proxy), withCa),
      /^not-applied: .*ca cannot apply.*NODE_EXTRA_CA_CERTS/,
    );
  }
});

test('a mocked write never reaches the node, with or without ca [slow]', async (t) => {
  const headers = JSON.stringify(stored);
  const mocks = [
    `globalThis.fetch = async () => new Response(null, { status: 204, headers: ${headers} })`,
    `${setDispatcher('new undici.MockAgent()')};
     undici.getGlobalDispatcher().get(url).intercept({ path: '/kv/k', method: 'PUT' }).reply(204, '', { headers: ${headers} })`,
  ];
  for (const mock of mocks)
    for (const options of ['', withCa]) assert.equal(await write(t, mock, options), 'stored');
});

test('an interceptor sees a write, and one with ca is refused before anything is sent [slow]', async (t) => {
  const trace = `(next) => (options, handler) => (console.log('traced'), next(options, handler))`;
  const subclass = `class extends undici.Agent { dispatch(...args) { console.log('traced'); return super.dispatch(...args); } }`;
  const refusal = /^not-applied: .*ca cannot apply/;
  for (const traced of [`new undici.Agent().compose(${trace})`, `new (${subclass})()`]) {
    assert.equal(await write(t, setDispatcher(traced), ''), 'node, traced, stored');
    assert.match(await write(t, setDispatcher(traced), withCa), refusal);
  }
  const tracedProxy = `http.setGlobalProxyFromEnv(); ${setDispatcher(`undici.getGlobalDispatcher().compose(${trace})`)}`;
  assert.match(await write(t, tracedProxy, withCa), refusal);
});

test('a spy that is put on the global dispatcher between two writes sees the second [slow]', async (t) => {
  const setUp = `
    const agent = (await loadUndici()).getGlobalDispatcher();
    await db.put('k', 'v');
    const dispatch = agent.dispatch.bind(agent);
    agent.dispatch = (...args) => (console.log('spied'), dispatch(...args))`;
  assert.equal(await write(t, setUp, ''), 'node, node, spied, stored');
  const behindProxy = await write(t, `http.setGlobalProxyFromEnv(); ${setUp}`, withCa);
  assert.match(behindProxy, /^proxy, node, not-applied: .*ca cannot apply/);
});

test('an agent that is no proxy does not keep ca from applying [slow]', async (t) => {
  assert.equal(await write(t, setDispatcher('new undici.Agent({ connections: 4 })'), withCa), 'node, stored');
});

test('an EnvHttpProxyAgent that has found no proxy does not keep ca from applying [slow]', async (t) => {
  const setUp = setDispatcher('new undici.EnvHttpProxyAgent()');
  assert.equal(await write(t, setUp, withCa, { HTTPS_PROXY: '' }), 'node, stored');
  assert.match(await write(t, setUp, withCa), /^not-applied: .*ca cannot apply/);
});

test("a dispatcher's retries never resend a write [slow]", async (t) => {
  const methods: unknown[] = [];
  const breaking = createServer((request) => {
    methods.push(request.method);
    request.resume().on('end', () => request.socket.destroy());
  });
  const writes = `
    const broken = connect('http://127.0.0.1:${await listen(t, breaking)}', { routeToReplicas: false });
    for (const send of [() => broken.put('k', 'v'), () => broken.put('k', ''), () => broken.delete('k')])
      await send().catch((error) => console.log(error.outcome))`;
  for (const retrying of [
    'new undici.RetryAgent(new undici.Agent(), { minTimeout: 1 })',
    'new undici.Agent().compose(undici.interceptors.retry({ minTimeout: 1 }))',
  ]) {
    const events = await write(t, `${setDispatcher(retrying)}; ${writes}`, '');
    assert.equal(events, 'node, unknown, unknown, unknown, stored');
    assert.deepEqual(methods.splice(0), ['PUT', 'PUT', 'DELETE']);
  }
});

test("with ca, a write through a program's fetch is sent again if its handshake stalls [slow]", async (t) => {
  let isFirst = true;
  const node = createTlsServer(certificate, (_, response) => response.writeHead(204, stored).end());
  const stalling = createTcpServer((socket) => {
    if (isFirst) socket.resume();
    else node.emit('connection', socket);
    isFirst = false;
  });
  const setUp = `
    const original = fetch;
    globalThis.fetch = (...request) => original(...request);
    const options = { routeToReplicas: false, timeoutMs: 9_000, ${withCa} };
    await connect('https://127.0.0.1:${await listen(t, stalling)}', options).put('k', 'v')`;
  assert.equal(await write(t, setUp, withCa), 'node, stored');
});
