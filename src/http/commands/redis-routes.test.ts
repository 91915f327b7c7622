/** The REST protocol of `@upstash/redis`. The packages themselves are tried in test/e2e/works-with.test.ts. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { createAccess } from '../../../test/support/access/known-users.ts';
import {
  buildRequest,
  startHarness,
  until,
  type Harness,
} from '../../../test/support/frontends/test-harness.ts';
import { startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import { startTestNode } from '../../../test/support/node/test-node.ts';

type SendRequest = (
  method: string,
  path: string,
  body?: unknown,
  headers?: Record<string, string>,
) => Promise<unknown>;

async function startFrontend(
  context: TestContext,
  config: Parameters<typeof startHarness>[1] = {},
): Promise<{ readonly http: Harness; readonly ask: SendRequest }> {
  const node = await startTestNode(context);
  const redis = await startRedisHarness(context, { node, ...(config.access && { access: config.access }) });
  const http = await startHarness(context, {
    ...config,
    node,
    redis: redis.frontend.gateway,
  });
  return {
    http,
    ask: async (method, path, body, headers = {}) => {
      const text = typeof body === 'string' || body === undefined ? body : JSON.stringify(body);
      const parts = { headers, ...(text === undefined ? {} : { body: text }) };
      const { status, body: answer } = await http.request(method, `/redis${path}`, parts);
      return [status, JSON.parse(answer.toString()) as unknown];
    },
  };
}

test('a command comes as JSON or in the path, where the body precedes the arguments in the query', async (t) => {
  const { ask } = await startFrontend(t);
  assert.deepEqual(await ask('POST', '', ['SET', 'a', 5]), [200, { result: 'OK' }]);
  assert.deepEqual(await ask('GET', '/incrby/a/2'), [200, { result: 7 }]);
  assert.deepEqual(await ask('POST', '/set/b%2F1?EX=100&NX', 'two words'), [200, { result: 'OK' }]);
  assert.deepEqual(await ask('GET', '/get/b%2F1'), [200, { result: 'two words' }]);
  assert.deepEqual(await ask('GET', '/ttl/b%2F1'), [200, { result: 100 }]);
  assert.deepEqual(await ask('GET', '/get/none'), [200, { result: null }]);
  const [status, { error }] = (await ask('GET', '/lpush/a/1')) as [number, { error: string }];
  assert.deepEqual([status, error.split(' ')[0]], [400, 'WRONGTYPE']);
  assert.deepEqual(await ask('POST', '', { a: 1 }), [400, { error: 'BAD_REQUEST body: must be an array' }]);
});

test('a client that half-closes its connection still has its commands run, and gets their replies', async (t) => {
  const { http } = await startFrontend(t);
  const client = await http.connect({ halfOpen: true });
  const body = JSON.stringify([
    ['RPUSH', 'list', 'a', 'b'],
    ['BLPOP', 'list', 0],
    ['LLEN', 'list'],
  ]);
  const request = buildRequest('POST', '/redis/pipeline', { body });
  client.socket.end(Buffer.concat([request, request]));
  const readResults = async (): Promise<unknown> => JSON.parse((await client.reply()).body.toString());
  assert.deepEqual(await readResults(), [{ result: 2 }, { result: ['list', 'a'] }, { result: 1 }]);
  assert.deepEqual(await readResults(), [{ result: 3 }, { result: ['list', 'b'] }, { result: 2 }]);
});

test('several commands run as a pipeline, or as one transaction', async (t) => {
  const { ask } = await startFrontend(t);
  const commands = [
    ['INCR', 'n'],
    ['HGET', 'n', 'field'],
    ['MGET', 'n', 'none'],
  ];
  const wrong = { error: 'WRONGTYPE Operation against a key holding the wrong kind of value' };
  assert.deepEqual(await ask('POST', '/pipeline', commands), [
    200,
    [{ result: 1 }, wrong, { result: ['1', null] }],
  ]);
  assert.deepEqual(await ask('POST', '/multi-exec', commands), [
    200,
    [{ result: 2 }, wrong, { result: ['2', null] }],
  ]);
  const [status, refused] = (await ask('POST', '/multi-exec', [['INCR', 'n'], ['BOGUS']])) as [
    number,
    object,
  ];
  assert.deepEqual([status, Object.keys(refused)], [400, ['error']]);
  assert.deepEqual(await ask('GET', '/get/n'), [200, { result: '2' }]);
});

test('commands of a pipeline that depend on each other keep their order', async (t) => {
  const { ask } = await startFrontend(t);
  const calls = Array.from({ length: 30 }, (_, index) => [
    ['SET', `key/${index}`, index],
    ['GET', `key/${index}`],
    ['APPEND', 'all', `${index % 10}`],
  ]).flat();
  const [, results] = (await ask('POST', '/pipeline', [
    ...calls,
    ['STRLEN', 'all'],
    ['MGET', 'key/7', 'key/8'],
  ])) as [number, { result: unknown }[]];
  assert.deepEqual(
    results.filter((_, index) => index % 3 === 1).map(({ result }) => Number(result)),
    [...Array.from({ length: 30 }, (_, index) => index), NaN],
  );
  assert.deepEqual(results.slice(-2), [{ result: 30 }, { result: ['7', '8'] }]);
});

test('all strings except OK are in base64 on request, so that binary data is preserved', async (t) => {
  const { ask } = await startFrontend(t);
  const headers = { 'Upstash-Encoding': 'base64' };
  assert.deepEqual(await ask('POST', '/set/raw', 'ä', headers), [200, { result: 'OK' }]);
  assert.deepEqual(await ask('GET', '/mget/raw/none', undefined, headers), [200, { result: ['w6Q=', null] }]);
  assert.deepEqual(await ask('GET', '/strlen/raw', undefined, headers), [200, { result: 2 }]);
});

test("a user's token is accepted in the header or in the query", async (t) => {
  const { access } = createAccess({ alice: { write: ['cart/'] } });
  const { ask } = await startFrontend(t, { access });
  const [status, refused] = (await ask('GET', '/get/cart')) as [number, object];
  assert.deepEqual([status, Object.keys(refused)], [401, ['error']]);
  const headers = { Authorization: 'Bearer alice-token' };
  assert.deepEqual(await ask('POST', '', ['GET', 'cart/1'], headers), [200, { result: null }]);
  assert.deepEqual(await ask('GET', '/get/cart%2F1?_token=alice-token'), [200, { result: null }]);
  assert.deepEqual(await ask('GET', '/get/other?_token=alice-token'), [
    400,
    { error: 'NOPERM No permissions to access a key' },
  ]);
});

test('a response format other than JSON is refused', async (t) => {
  const { ask } = await startFrontend(t);
  const setAs = (format: string) => ask('POST', '/incr/a', undefined, { 'Upstash-Response-Format': format });
  assert.match(JSON.stringify(await setAs('resp2')), /^\[400,.*Upstash-Response-Format/);
  assert.deepEqual(await setAs('json'), [200, { result: 1 }]);
});

test('pub/sub messages are lines of comma-separated elements', async (t) => {
  const { http, ask } = await startFrontend(t);
  const client = await http.connect();
  let heard = '';
  client.socket.on('data', (chunk: Buffer) => (heard += chunk.toString()));
  client.send(buildRequest('GET', '/redis/psubscribe/n*'));
  await until(() => heard.includes('data: psubscribe,n*,1\n\n'));
  assert.deepEqual(await ask('GET', '/publish/news/a%0Ab'), [200, { result: 1 }]);
  await until(() => heard.includes('data: pmessage,n*,news,"a\\nb"\n\n'));
  await ask('GET', `/publish/news/${encodeURIComponent('{\r\n"a": 1\n}')}`);
  await until(() => heard.includes('data: pmessage,n*,news,{ "a": 1 }\n\n'));
  client.close();
});

test('numbers of 64 bits keep their digits, by REST and in /commands', async (t) => {
  const { ask, http } = await startFrontend(t);
  const pipeline =
    '[["SET","id",1234567890123456789],["GET","id"],["INCRBY","sum",9007199254740993],' +
    '["SADD","ids",1234567890123456789,1234567890123456788],["EXPIRE","id",60.0]]';
  const results = ['OK', '1234567890123456789', '9007199254740993', 2, 1].map((result) => ({ result }));
  assert.deepEqual(await ask('POST', '/pipeline', pipeline), [200, results]);
  const big = '-9223372036854775807';
  assert.deepEqual(await ask('POST', '', `["ECHO",${big}]`), [200, { result: big }]);
  assert.deepEqual(await ask('POST', '/multi-exec', `[["ECHO",${big}]]`), [200, [{ result: big }]]);
  const { body } = await http.request('POST', '/commands', { body: `{"commands":[["ECHO",${big}]]}` });
  assert.equal(body.toString(), `{"replies":["${big}"]}`);
});

test('an invalid argument fails its own command of a pipeline, and a whole transaction', async (t) => {
  const { ask } = await startFrontend(t);
  const error = (what: string): string => `argument 2 is ${what}; it must be a string, a number or a boolean`;
  const commands = [
    ['INCR', 'n'],
    ['SET', 'a', null],
    ['SET', 'a', {}],
    ['INCR', 'n'],
  ];
  assert.deepEqual(await ask('POST', '/pipeline', commands), [
    200,
    [{ result: 1 }, { error: `ERR ${error('null')}` }, { error: `ERR ${error('an object')}` }, { result: 2 }],
  ]);
  assert.deepEqual(await ask('POST', '/multi-exec', commands), [
    400,
    { error: `BAD_REQUEST command 1: ${error('null')}` },
  ]);
  assert.deepEqual(await ask('GET', '/mget/n/a'), [200, { result: ['2', null] }]);
});

test('a forbidden write is refused as such, and the log has neither keys nor values', async (t) => {
  const { access, logged } = createAccess({ alice: { read: [''] } });
  const { ask } = await startFrontend(t, { access });
  assert.deepEqual(await ask('GET', '/set/secret-key/secret-value?_token=alice-token'), [
    400,
    { error: 'NOPERM No permissions to access a key' },
  ]);
  for (const path of ['/set/secret-key/secret-value', '/subscribe/secret', '/get/secret?_token=secret'])
    await ask('GET', path);
  assert.match(logged.join('\n'), /GET \/redis without permission/);
  assert.doesNotMatch(logged.join('\n'), /secret/);
});

const browsers: readonly Record<string, string>[] = [
  { 'Sec-Fetch-Site': 'none', 'Sec-Purpose': 'prefetch' },
  { 'Sec-Fetch-Site': 'same-origin' },
  { 'Accept-Language': 'en' },
  { 'User-Agent': 'Mozilla/5.0 AppleWebKit/537.36 HeadlessChrome/120.0' },
];

test('a browser changes nothing by GET or HEAD, whatever token a page makes up', async (t) => {
  const { ask, http } = await startFrontend(t);
  await ask('GET', '/set/kept/1');
  const changes = [
    'set/a/1',
    'set/a/1?_token=any',
    'DEL/kept',
    'getdel/kept',
    'getex/kept?PX=1',
    'publish/a/b',
    'eval/return%201/0',
    'georadius/g/0/0/1/km/store/kept',
    'config/set/slowlog-max-len/1',
    'script/flush',
  ];
  for (const headers of browsers) {
    for (const method of ['GET', 'HEAD'])
      for (const words of changes)
        assert.equal((await http.request(method, `/redis/${words}`, { headers })).status, 403, words);
    assert.deepEqual(await ask('GET', '/mget/kept/a', undefined, headers), [200, { result: ['1', null] }]);
    assert.deepEqual(await ask('GET', '/ping', undefined, headers), [200, { result: 'PONG' }]);
  }
  const programs: readonly Record<string, string>[] = [
    { 'Accept-Language': '*', 'Sec-Fetch-Mode': 'cors', 'User-Agent': 'node' },
    { 'Accept-Language': '*', 'User-Agent': 'Deno/2.1.0' },
    { 'User-Agent': 'Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4.0' },
    { ...browsers[1], Authorization: 'Bearer any' },
  ];
  for (const headers of programs)
    assert.deepEqual(await ask('GET', '/set/a/1', undefined, headers), [200, { result: 'OK' }]);
});

test('a GET cannot write with credentials that a browser has cached, but can with a token', async (t) => {
  const { access } = createAccess({ alice: { write: [''] }, default: { write: [''] } });
  const { http } = await startFrontend(t, { access });
  const status = async (query: string, headers: Record<string, string>): Promise<number> =>
    (await http.request('GET', `/redis/set/a/1${query}`, { headers })).status;
  const login = { Authorization: `Basic ${btoa('alice:alice-token')}` };
  for (const headers of [{ 'Accept-Language': 'en' }, { 'Accept-Language': 'en', ...login }]) {
    assert.equal(await status('', headers), 403);
    assert.equal(await status('?_token=made-up', headers), 401);
    assert.equal(await status('?_token=', headers), 401);
    assert.equal(await status('?_token=alice-token', headers), 200);
  }
  assert.equal(await status('', login), 200);
});

test('a long pipeline lets the event loop run between its commands', async (t) => {
  const { http, ask } = await startFrontend(t);
  // By this clock every reading takes a millisecond, whatever the machine does.
  let nowMs = performance.now();
  t.mock.method(performance, 'now', () => ++nowMs);
  const ticksAtCommands = new Set<number>();
  let ticks = 0;
  let ticking = setImmediate(function tick() {
    ticks++;
    ticking = setImmediate(tick);
  });
  t.after(() => clearImmediate(ticking));
  const { wallMs } = http.node;
  http.node.wallNow = () => (ticksAtCommands.add(ticks), wallMs);
  const [status] = (await ask(
    'POST',
    '/pipeline',
    Array.from({ length: 1_000 }, () => ['TIME']),
  )) as [number];
  assert.equal(status, 200);
  assert.ok(ticksAtCommands.size > 50, `${ticksAtCommands.size} ticks`);
});

test('a request that exceeds the JSON heap budget is refused, and requests release their budget', async (t) => {
  const { ask } = await startFrontend(t, { limits: { heapBytes: 2 << 20 } });
  const pings = (length: number): string[][] => Array.from({ length }, () => ['PING']);
  const statuses: number[] = [];
  for (const length of [2_000, 1_000, 1_000, 1_000])
    statuses.push(((await ask('POST', '/pipeline', pings(length))) as [number])[0]);
  assert.deepEqual(statuses, [413, 200, 200, 200]);
});

test('once the replies of a pipeline are too large, it skips its reads and still writes [slow]', async (t) => {
  const { ask, http } = await startFrontend(t);
  await http.request('PUT', '/kv/long', { body: 'x'.repeat(1 << 20) });
  const reads = Array.from({ length: 200 }, () => ['GET', 'long']);
  const [, results] = (await ask('POST', '/pipeline', [...reads, ['SET', 'a', 1]])) as [
    number,
    { error?: string }[],
  ];
  assert.match(results.at(-2)?.error ?? '', /^ERR the command was not executed/);
  assert.match(results.at(-1)?.error ?? '', /^ERR it was carried out/);
  assert.ok(http.node.gets.length <= 64, `${http.node.gets.length} reads`);
});

test('a write that fails after the replies have become too large keeps its error [slow]', async (t) => {
  const { ask, http } = await startFrontend(t);
  await http.request('PUT', '/kv/long', { body: 'x'.repeat(1 << 20) });
  http.node.updateOverride = () =>
    Promise.resolve({ kind: 'refused', code: 'QUORUM_NOT_MET', message: 'no quorum' });
  const reads = Array.from({ length: 40 }, () => ['GET', 'long']);
  const [, results] = (await ask('POST', '/pipeline', [...reads, ['INCR', 'long']])) as [number, unknown[]];
  assert.deepEqual(results.at(-1), { error: 'TRYAGAIN no quorum' });
});
