/** Tests that each request is accounted for once, whichever frontend it came through, and what each user sees of the hot keys. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { createAccess } from '../../../test/support/access/known-users.ts';
import { RemoteHome } from '../../../test/support/frontends/remote-home.ts';
import { startHarness, until } from '../../../test/support/frontends/test-harness.ts';
import { withWorkers } from '../../../test/support/redis/simulated-workers.ts';
import { call, next, startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import type { Access } from '../../serving/access/access.ts';
import { createRequestHistory } from '../../serving/recent/request-history.ts';
import type { RequestsPage } from '../../api/console-schemas.ts';
import type { TrafficPage } from '../../api/traffic-schemas.ts';
import { startTestNode, type TestNode } from '../../../test/support/node/test-node.ts';

type Headers = Record<string, string>;
const staleTag = '"1700000000000-0-n1.aaaaaa"';

async function startFrontends(context: TestContext, options: { node?: TestNode; access?: Access } = {}) {
  const { node = await startTestNode(context) } = options;
  const history = createRequestHistory(node);
  const redis = await startRedisHarness(context, { node, history });
  const http = await startHarness(context, { ...options, node, history, redis: redis.frontend.gateway });
  const get = async (path: string, headers: Headers = {}): Promise<string> =>
    String((await http.request('GET', path, { headers })).body);
  return {
    history,
    redis,
    http,
    get,
    post: (path: string, body: unknown, headers: Headers = {}) =>
      http.request('POST', path, { headers, body: JSON.stringify(body) }),
    readTraffic: async (headers?: Headers) => JSON.parse(await get('/debug/traffic', headers)) as TrafficPage,
    /** The samples of a counter that are not 0, by the values of their labels. */
    readCounter: async (name: string): Promise<Record<string, number>> => {
      const samples = (await get('/metrics')).matchAll(
        new RegExp(`^mini_dynamo_${name}_total\\{(.*)\\} ([1-9]\\d*)$`, 'gm'),
      );
      return Object.fromEntries(
        Array.from(samples, ([, labels = '', value]) => [labels.replaceAll(/\w+=|"/g, ''), Number(value)]),
      );
    },
  };
}

const toPairs = ({ keys }: TrafficPage['hot_keys']['busiest']): string[] =>
  keys.map(({ key, value }) => `${key} ${value}`);

test('metrics count requests, errors and conflicts by operation', async (context) => {
  const node = await startTestNode(context);
  const { redis, http, get, post, readCounter, readTraffic } = await startFrontends(context, { node });
  const client = await redis.connect();
  for (const request of ['WATCH same a', 'SET a 1', 'MULTI', 'INCR a', 'EXEC', 'LPUSH a 1', 'NONSENSE'])
    await call(client, request);
  await post('/redis/pipeline', [['SET', 'b', '1'], ['NONSENSE'], ['SUBSCRIBE', 'c']]);
  await post('/redis/multi-exec', [['INCR', 'b']]);
  await post('/commands', { commands: 1 });
  await get('/kv/missing');
  await http.request('PUT', '/kv/a', { headers: { 'If-Match': staleTag }, body: 'x' });
  await http.request('PUT', '/kv/b', { headers: { 'If-None-Match': '*' }, body: 'x' });
  await post('/keys', {
    changes: [
      { key: 'same', value: '1' },
      { key: 'a', value: '1', if_absent: true },
    ],
  });
  node.updateKeys = async () => ({ kind: 'refused', code: 'NOT_READY', message: 'not ready' });
  await post('/keys', {
    changes: [
      { key: 'a', value: '1' },
      { key: 'b', value: '1' },
    ],
  });
  assert.deepEqual(await readCounter('requests'), {
    'redis,watch': 1,
    'redis,set': 2,
    'redis,multi': 1,
    'redis,exec': 2,
    'redis,lpush': 1,
    'redis,invalid': 2,
    'redis,subscribe': 1,
    'http,commands': 1,
    'http,get': 1,
    'http,put': 2,
    'http,commit': 2,
  });
  assert.deepEqual(await readCounter('request_errors'), {
    'redis,lpush,client': 1,
    'redis,invalid,client': 2,
    'redis,subscribe,client': 1,
    'http,commands,client': 1,
    'http,commit,store': 1,
  });
  assert.deepEqual(toPairs((await readTraffic()).hot_keys.contended), ['a 3']);
  await call(client, 'CONFIG RESETSTAT');
  assert.deepEqual(await readCounter('request_conflicts'), {
    'redis,exec': 1,
    'http,put': 2,
    'http,commit': 1,
  });
  assert.deepEqual((await readTraffic()).hot_keys.contended.keys, []);
});

test('MONITOR and commandstats show requests over HTTP', async (context) => {
  const { redis, http, post } = await startFrontends(context);
  const monitor = await redis.connect();
  await call(monitor, 'MONITOR');
  await post('/commands', { commands: [['HSET', 'h', 'a', '1']] });
  await post('/redis/multi-exec', [['INCR', 'n']]);
  await http.request('PUT', '/kv/a%0D%0A%FF?ttl=5000', { body: 'value' });
  await post('/keys', { changes: [{ key: 'x', value: '1' }], operations: [{ key: 'n', add: 2 }] });
  for (const line of [
    '"HSET" "h" "a" "1"',
    '"MULTI"',
    '"INCR" "n"',
    '"EXEC"',
    String.raw`"PUT" "a\r\n\xff?ttl=5000"`,
    '"POST" "/keys" "x" "n"',
    '"INCRBY" "n" "2"',
  ])
    assert.equal(String(await next(monitor)).split('] ')[1], line);
  assert.match(await redis.call('INFO', 'commandstats'), /cmdstat_hset:calls=1,.*cmdstat_exec:calls=1,/s);
});

test('CLIENT LIST shows an HTTP connection once, under its name, until it is killed', async (context) => {
  const { redis, http } = await startFrontends(context);
  const connection = await http.connect();
  const list = async (): Promise<string[]> =>
    (await redis.call('CLIENT', 'LIST')).match(/id=.*lib-name=my_shop /g) ?? [];
  for (const command of ['get', 'incr']) {
    connection.socket.write(
      `GET /redis/${command}/a HTTP/1.1\r\nHost: localhost\r\nX-Client-Name: my shop\r\n\r\n`,
    );
    await until(() =>
      redis.frontend.stats.commands.commandRows.some(([name]) => name === `cmdstat_${command}`),
    );
  }
  const [line = '', ...others] = await list();
  assert.deepEqual([/ cmd=(\w+)/.exec(line)?.[1], others], ['incr', []]);
  assert.equal(await redis.call('CLIENT', 'KILL', 'ID', /\d+/.exec(line)?.[0] ?? ''), ':1\r\n');
  assert.deepEqual(await list(), []);
});

test('the slow log has commits with their keys, and no request that waits on purpose', async (context) => {
  const { history, redis, get, post, readCounter } = await startFrontends(context);
  history.recent.slowerThanMs = -1;
  await post(
    '/keys',
    { changes: ['a', 'b'].map((key) => ({ key, value: '1' })) },
    { 'User-Agent': 'shop/1' },
  );
  await post(
    '/commands',
    {
      commands: [
        ['GET', 'a'],
        ['BLPOP', 'jobs', '0.01'],
      ],
    },
    { 'User-Agent': 'node' },
  );
  await redis.call('BLPOP', 'jobs', '0.01');
  await get('/kv/a', { Prefer: 'wait=1' });
  const { slow } = JSON.parse(await get('/debug/requests?of=node')) as RequestsPage;
  assert.deepEqual(
    slow.map(({ client, request, key }) => [client.replace(/:\d+$/, ''), request, key]),
    [
      ['127.0.0.1', 'GET a', 'a'],
      ['shop', 'POST /keys a b', 'a'],
    ],
  );
  assert.equal(history.traffic.latencies.cumulativeCounts.at(-1), 2);
  assert.equal((await readCounter('requests'))['redis,blpop'], 2);
});

test("the console's requests are not traffic", async (context) => {
  const { redis, get, post, readCounter, readTraffic } = await startFrontends(context);
  const headers = { 'X-Client-Name': 'console' };
  await post('/commands', { commands: [['GET', 'a'], ['NONSENSE']] }, headers);
  for (const path of ['/kv/a', '/keys', '/keys/tree']) await get(path, headers);
  assert.deepEqual(await readCounter('requests'), {});
  assert.deepEqual((await readTraffic()).hot_keys.busiest.keys, []);
  assert.match(await get('/debug/figures'), /"operations":0,/);
  assert.equal(redis.frontend.stats.commandsProcessed, 0);
});

test('a large reply is charged to its own key, under its stored name', async (context) => {
  const { redis, readTraffic } = await startFrontends(context);
  const client = await redis.connect();
  for (const request of [
    'SELECT 2',
    'SETRANGE a 19999 x',
    'SETRANGE b 29999 x',
    'MGET small a',
    'MULTI',
    'GET small',
    'GET b',
    'EXEC',
  ])
    await call(client, request);
  assert.deepEqual(toPairs((await readTraffic()).hot_keys.largest), ['@db2/b 30000', '@db2/a 20000']);
});

test('a hot hash tag is among the hot keys, unless one key has all of its requests', async (context) => {
  const node = await startTestNode(context, { groups: ['{}'] });
  const http = await startHarness(context, { history: createRequestHistory(node) });
  for (const key of ['{shop}1', '{shop}2', 'cart:{shop}', '{one}a', '{one}a'])
    await http.request('GET', `/kv/${encodeURIComponent(key)}`);
  const page = JSON.parse(String((await http.request('GET', '/debug/traffic')).body)) as TrafficPage;
  assert.deepEqual(toPairs(page.hot_keys.busiest).slice(0, 3), ['{shop} 3', '{one}a 2', '{shop}1 1']);
});

test('a hot key is named only to users who may read it', async (context) => {
  const { access } = createAccess({
    ops: { isAdmin: true },
    watcher: { isMonitor: true, read: ['public/'] },
    alice: { read: ['public/'] },
  });
  const { history, http, get, readTraffic } = await startFrontends(context, { access });
  const as = (name: string): Headers => ({ Authorization: `Bearer ${name}-token` });
  for (let count = 0; count < 20; count++) await get('/kv/secret', { ...as('ops'), 'X-Queued-Updates': '9' });
  for (const key of ['public/a', 'forbidden']) await get(`/kv/${key}`, as('alice'));
  history.traffic.recordScript(
    'abc',
    { addedMs: 500, runMs: 500 },
    {
      source: Buffer.from('return "secret"'),
      key: Buffer.from('secret'),
    },
  );
  assert.deepEqual(toPairs((await readTraffic(as('ops'))).hot_keys.busiest), ['secret 20', 'public/a 1']);
  const { findings, hot_keys: hotKeys } = await readTraffic(as('watcher'));
  assert.deepEqual(toPairs(hotKeys.busiest), ['public/a 1']);
  assert.match(findings[1]?.summary ?? '', /20 updates of a key that this user may not read/);
  for (const path of ['/debug/traffic', '/debug/traffic/node', '/metrics']) {
    assert.doesNotMatch(await get(path, as('watcher')), /secret/);
    assert.equal((await http.request('GET', path, { headers: as('alice') })).status, 403);
  }
});

test('a disk that hangs is named, and not the key whose requests fail', async (context) => {
  const node = await startTestNode(context);
  context.mock.method(node, 'peers', () => []);
  context.mock.method(node, 'health', () => ({ ok: false, code: 'DISK_SLOW', message: '' }));
  const { history, readTraffic } = await startFrontends(context, { node });
  for (let count = 0; count < 100; count++) history.traffic.keys.delayed.add('a', 1);
  assert.deepEqual(
    (await readTraffic()).findings.map(({ summary }) => summary),
    ['The disk of n1 is slow.'],
  );
});

test('a blocked client that disconnects is no error', async (context) => {
  const { history, redis, readCounter } = await startFrontends(context);
  const client = await redis.connect();
  client.send('BLPOP jobs 0\r\n');
  await until(() => redis.frontend.stats.commandsProcessed === 1);
  client.close();
  await until(() => history.traffic.operations.redis.has('blpop'));
  assert.deepEqual(await readCounter('request_errors'), {});
});

test('an endless script is named while it runs [slow]', async (context) => {
  const { redis, readTraffic } = await startFrontends(context);
  let isRunning = true;
  const reply = redis.call('EVAL', 'while true do end', '1', 'a').finally(() => (isRunning = false));
  let findings: TrafficPage['findings'] = [];
  while (isRunning && findings.length === 0) ({ findings } = await readTraffic());
  await redis.call('SCRIPT', 'KILL');
  assert.match(await reply, /killed/);
  assert.match(
    findings.map(({ summary }) => summary).join(),
    /^Slow script: \w{40} \("while true do end"\) on key "a"/,
  );
});

test('a finding is one short, printable line, whatever the key', async (context) => {
  const { get, readTraffic } = await startFrontends(context);
  const keys = [encodeURIComponent('a\n\u001b[2J\u009b\u202e'), '%FF%00', 'k'.repeat(4_096)];
  for (const key of keys)
    for (let count = 0; count < 20; count++) await get(`/kv/${key}`, { 'X-Queued-Updates': '9' });
  assert.deepEqual(
    (await readTraffic()).findings.map(({ summary }) => /updates of (.*) conflicted/.exec(summary)?.[1]),
    [String.raw`key "a\n\u001b[2J\u009b\u202e"`, 'the key with base64 /wA=', `key "${'k'.repeat(120)}…"`],
  );
});

test('a request that another region runs counts only where it arrived', async (context) => {
  const [follower, home] = [await startTestNode(context), await startTestNode(context)];
  const link = new RemoteHome(follower, home);
  const [us, eu] = [
    await startFrontends(context, { node: follower }),
    await startFrontends(context, { node: home }),
  ];
  await us.redis.call('INCR', 'a');
  await us.post('/redis', ['INCR', 'a']);
  await us.post('/keys', { changes: [{ key: 'a', value: '1', if_absent: true }] });
  await us.http.request('PUT', '/kv/a', { body: '1' });
  assert.equal(link.sent.length, 4);
  assert.deepEqual(await us.readCounter('requests'), { 'redis,incr': 2, 'http,commit': 1, 'http,put': 1 });
  assert.deepEqual(await us.readCounter('request_conflicts'), { 'http,commit': 1 });
  assert.deepEqual(await eu.readCounter('requests'), {});
});

test('a request that another worker runs counts only where it arrived', () =>
  withWorkers(2, {}, async ({ workers, connect, count }) => {
    const clients = workers.map(connect);
    for (let index = 0; index < 20; index++) await clients[0]?.call(`INCR key${index}`);
    assert.ok(count('workers.forwarded') > 0);
    const traffics = clients.map(({ session }) => session.server.history.traffic);
    assert.deepEqual(
      traffics.map(({ operations, keys }) => [operations.redis.get('incr')?.requests, keys.busiest.total]),
      [
        [20, 20],
        [undefined, 0],
      ],
    );
  }));
