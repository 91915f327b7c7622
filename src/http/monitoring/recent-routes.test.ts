/** Tests the record of recent requests over both protocols, and what it hides from each user. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { createAccess } from '../../../test/support/access/known-users.ts';
import { samplePeer } from '../../../test/support/frontends/sample-status.ts';
import { startHarness, type Reply } from '../../../test/support/frontends/test-harness.ts';
import { startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { StoreError } from '../../core/errors.ts';
import type { Observer } from '../../ports/observer.ts';
import { createEventLoop } from '../../serving/operations/event-loop.ts';
import { createRequestHistory } from '../../serving/recent/request-history.ts';
import type { ActivityPage, RequestsPage } from '../../api/console-schemas.ts';
import { RecentLoad } from '../../diagnosis/recent-load.ts';
import { mergeRequestPages, requestWarnings } from '../../diagnosis/recent-requests-json.ts';
import { startTestCluster, startTestNode } from '../../../test/support/node/test-node.ts';

const authAs = (name: string): { headers: Record<string, string> } => ({
  headers: { Authorization: `Bearer ${name}-token` },
});

async function startWithUsers(context: TestContext, { hasRedisUsers = false, hasPeers = false } = {}) {
  const [node] = hasPeers ? await startTestCluster(context) : [await startTestNode(context)];
  const history = createRequestHistory(node);
  const { access } = createAccess({
    ops: { isAdmin: true },
    watcher: { isMonitor: true, read: [''] },
    metrics: { isMonitor: true },
    app: { write: [''] },
    alice: { channels: [''], read: ['shared/'], write: ['cart/'] },
  });
  const redis = await startRedisHarness(context, { node, history, ...(hasRedisUsers && { access }) });
  const http = await startHarness(context, {
    node,
    history,
    access,
    redis: redis.frontend.gateway,
  });
  const read = async <Page>(path: string, name = 'ops'): Promise<Page> =>
    JSON.parse(String((await http.request('GET', path, authAs(name))).body)) as Page;
  const command = async (name: string, body: object): Promise<Reply> =>
    await http.request('POST', '/commands', { ...authAs(name), body: JSON.stringify(body) });
  return { node, memory: history, http, redis, read, command };
}

test('a transaction or script with too many keys is logged, and shown to users who may read all keys', async (context) => {
  const lines: string[] = [];
  const log: Observer['log'] = (_, event, text, fields) =>
    void lines.push(`${event} ${fields?.['client']} ${text}`);
  const { node, redis, read } = await startWithUsers(context);
  const accept = context.mock.method(redis.frontend, 'accept');
  await redis.call('PING');
  context.mock.method(accept.mock.calls[0]?.result?.server.observer ?? assert.fail(), 'log', log);
  const message = 'too many keys. The common prefix of these keys is "token:"';
  node.updateKeys = async () => ({ kind: 'refused', code: 'LIMIT_EXCEEDED', message });
  const client = await redis.connect();
  for (const words of [
    'CLIENT SETNAME filter',
    'MULTI',
    'INCR a',
    'INCR a',
    'EXEC',
    `EVAL "redis.call('INCR', KEYS[1])" 1 shared/a`,
  ]) {
    client.send(`${words}\r\n`);
    await client.reply();
  }
  const line = `redis.limit-exceeded filter refused a request: ${message}`;
  assert.deepEqual(lines, [line, line]);
  const page = await read<RequestsPage>('/debug/requests', 'watcher');
  assert.equal(
    requestWarnings('n1', { ...page, failed_last_minute: 0 })[0],
    `n1: refused a request from filter in the last 10 minutes: ${message}.`,
  );
  assert.deepEqual((await read<RequestsPage>('/debug/requests', 'alice')).failed, []);
});

test("a script's own error is never taken for the store's, whatever its code", async (context) => {
  const { node, redis, read } = await startWithUsers(context);
  const accept = context.mock.method(redis.frontend, 'accept');
  await redis.call('PING');
  const log = context.mock.method(accept.mock.calls[0]?.result?.server.observer ?? assert.fail(), 'log');
  const client = await redis.connect();
  const update = context.mock.method(node, 'updateKeys');
  for (const code of ['LIMIT_EXCEEDED', 'UNKNOWN', 'BUSY', 'DISK_FULL'])
    for (const ending of ['return', 'error']) {
      const script = (name: string): string =>
        `EVAL "redis.call('${name}', KEYS[1]) ${ending}({err = '${code} for ada'})" 1 quota\r\n`;
      update.mock.resetCalls();
      client.send(script('GET'));
      assert.match(await client.reply(), /for ada/);
      assert.equal(update.mock.callCount(), 0, 'a script that only reads is not repeated as an update');
      client.send(`${script('INCR')}MULTI\r\n${script('INCR')}EXEC\r\n`);
      assert.equal((await client.replies(4)).filter((reply) => reply.includes(`-${code} for ada`)).length, 2);
    }
  assert.deepEqual([(await read<RequestsPage>('/debug/requests')).failed, log.mock.calls], [[], []]);
});

test('a refused flush is logged and shown in status with its setting: alone, in a transaction and over HTTP', async (context) => {
  const { node, redis, read, command } = await startWithUsers(context);
  // An unrelated fault must not be given as the cause.
  const admission = node.admission();
  node.admission = () => ({ ...admission, queued: 1 });
  const accept = context.mock.method(redis.frontend, 'accept');
  const client = await redis.connect();
  client.send('CLIENT SETNAME shop\r\n');
  await client.reply();
  const log = context.mock.method(accept.mock.calls[0]?.result?.server.observer ?? assert.fail(), 'log');
  await command('ops', { commands: [['FLUSHDB']] });
  client.send('MULTI\r\nFLUSHALL\r\nEXEC\r\nFLUSHDB ASYNC\r\n');
  const message = (await client.replies(4))[3]?.slice('-ERR '.length, -2) ?? '';
  assert.match(message, /^FLUSHDB is disabled .* set "redisFlush": true/);
  assert.deepEqual(
    log.mock.calls.map(({ arguments: [level, event, text] }) => `${level} ${event} ${text}`),
    ['FLUSHDB', 'FLUSHALL', 'FLUSHDB'].map(
      (name) => `warn redis.flush-disabled refused a request: ${message.replace('FLUSHDB', name)}`,
    ),
  );
  assert.equal(
    requestWarnings('n1', await read<RequestsPage>('/debug/requests', 'watcher'), { isCauseKnown: true })[0],
    `n1: refused a request from shop in the last 10 minutes: ${message}.`,
  );
});

test('a flush without the permission is shown in status, unless its user cannot write at all', async (context) => {
  const { redis, read } = await startWithUsers(context, { hasRedisUsers: true });
  for (const name of ['app', 'watcher']) {
    const client = await redis.connect();
    client.send(`AUTH ${name} ${name}-token\r\nFLUSHDB\r\n`);
    assert.match((await client.replies(2))[1] ?? '', /^-NOPERM .*--flush/);
  }
  const page = await read<RequestsPage>('/debug/requests', 'watcher');
  assert.equal(page.failed.length, 1);
  assert.equal(
    requestWarnings('n1', page)[0],
    'n1: refused a request from app in the last 10 minutes: FLUSHDB needs the permission --flush: add "flush": true to the user app ' +
      'in the users file. It also needs "redisFlush": true in nodes.json.',
  );
});

test('a flush in a script is shown in status, even if the script ignores the refusal', async (context) => {
  const { redis, read } = await startWithUsers(context);
  await redis.call('EVAL', "redis.pcall('DBSIZE') redis.pcall('FLUSHDB')", '0');
  await redis.call('EVAL', "redis.call('FLUSHALL')", '1', 'key');
  const { failed } = await read<RequestsPage>('/debug/requests');
  assert.deepEqual(
    failed.map(({ code, cause }) => `${code} ${cause.replace(/\..*/, '')}`),
    ['FLUSHALL', 'FLUSHDB'].map((name) => `FLUSH_DISABLED a script cannot call ${name}`),
  );
});

test('the requests that are listed as failed are those that are charted as errors of the store', async (context) => {
  const { node, memory, redis } = await startWithUsers(context);
  const clock = new ManualClock();
  const load = new RecentLoad(memory.traffic, { ...createEventLoop(clock), wallNow: () => clock.wallNow() });
  const check = async (failedCount: number, ...args: [string, ...string[]]): Promise<void> => {
    const listedCount = memory.recent.failed.length;
    await redis.call(...args);
    clock.advance(5_000);
    const { errors, store_errors: storeErrors } = load.intervals.at(-1) ?? assert.fail();
    assert.deepEqual(
      [errors, storeErrors, memory.recent.failed.length - listedCount],
      [1, failedCount, failedCount],
      args.join(' '),
    );
  };
  await check(0, 'NO-SUCH-COMMAND');
  await check(0, 'AUTH', 'app', 'wrong');
  await check(1, 'FLUSHDB');
  await check(1, 'EVAL', "redis.pcall('FLUSHDB')", '0');
  for (const code of ['LIMIT_EXCEEDED', 'OVERLOADED'] as const) {
    node.updateKeys = async () => ({ kind: 'refused', code, message: 'refused' });
    await check(1, 'EVAL', "redis.call('INCR', KEYS[1])", '1', 'a');
  }
});

test("the console's own failures are not listed, and a node that does not report is named", async (context) => {
  const { node, http, read } = await startWithUsers(context, { hasPeers: true });
  const [peer = assert.fail()] = node.peers();
  node.peers = () => [{ ...peer, up: false }];
  node.updateKeys = async () => ({ kind: 'refused', code: 'OVERLOADED', message: 'refused' });
  for (const [name, failedCount] of [
    ['console', 0],
    ['shop', 3],
  ] as const) {
    const headers = { ...authAs('ops').headers, 'X-Client-Name': name };
    await http.request('POST', '/kv/a?add=1', { headers });
    for (const command of [['INCR', 'a'], ['FLUSHDB']])
      await http.request('POST', '/commands', { headers, body: JSON.stringify({ commands: [command] }) });
    const { failed, unreported } = await read<RequestsPage>('/debug/requests');
    assert.deepEqual([failed.length, unreported], [failedCount, [peer.id]]);
  }
});

test('a failed request is listed with its client, cause and outcome, for users who may read its key', async (context) => {
  const { node, http, redis, read } = await startWithUsers(context, { hasPeers: true });
  node.peers = () => [{ ...samplePeer, up: false, silentMs: 9_000, hintsPending: 0 }];
  const message = '1 of the required 2 replicas acknowledged the write';
  const dot = { wallMs: 5, counter: 0, actor: 'n1.a' };
  node.write = async () => ({
    kind: 'unknown',
    code: 'QUORUM_NOT_MET',
    dot,
    acknowledged: 1,
    required: 2,
    message,
  });
  await http.request('PUT', '/kv/cart/1?w=2', { ...authAs('alice'), body: 'x' });
  const client = await redis.connect();
  for (const words of ['CLIENT SETNAME shop', 'SET stock/1 5']) {
    client.send(`${words}\r\n`);
    await client.reply();
  }
  // The polling of an open console would push client requests out of the list.
  node.scan = async () => ({
    kind: 'unavailable',
    code: 'QUORUM_NOT_MET',
    message,
    answered: 1,
    required: 2,
  });
  assert.equal((await http.request('GET', '/keys/tree', authAs('alice'))).status, 503);
  // Client errors are not failures of the store.
  assert.equal((await http.request('GET', '/kv/cart/2', authAs('alice'))).status, 404);

  const { failed, failed_last_minute: count } = await read<RequestsPage>('/debug/requests');
  assert.deepEqual(
    // The test's clock is frozen, so only the durations show which request began later.
    failed
      .toSorted((left, right) => right.client.localeCompare(left.client))
      .map((entry) => [
        entry['client'],
        entry['request'],
        entry['key'],
        entry['code'],
        entry['outcome'],
        entry['cause'],
      ]),
    [
      ['shop', 'SET stock/1 5', 'stock/1', 'UNKNOWN', 'Unknown: read the key to check', 'n2 was down'],
      [
        'alice',
        'PUT cart/1?w=2',
        'cart/1',
        'QUORUM_NOT_MET',
        'Unknown: stored on 1 node instead of 2',
        'n2 was down',
      ],
    ],
  );
  assert.equal(count, 2);
  const seen = await read<RequestsPage>('/debug/requests', 'alice');
  assert.deepEqual(
    seen.failed.map(({ key }) => key),
    ['cart/1'],
  );
  assert.equal(seen.failed_last_minute, 1);
  // The remark of `mini-dynamo status`.
  assert.equal(
    requestWarnings('n1', seen)[0],
    'n1: 1 request failed in the last minute. The latest, from alice: PUT cart/1?w=2 (QUORUM_NOT_MET, n2 was down). ' +
      'Unknown: stored on 1 node instead of 2.',
  );
});

test('a slow request of either protocol is in SLOWLOG and in /debug/requests', async (context) => {
  const { node, memory, http, redis, read } = await startWithUsers(context);
  memory.recent.slowerThanMicros = 20_000;
  node.read = async () => {
    await new Promise((resolve) => setTimeout(resolve, 30));
    return { kind: 'missing', fingerprint: undefined, answered: 2, required: 2 };
  };
  await http.request('GET', '/kv/slow', authAs('ops'));
  await redis.call('GET', 'slow');
  const { slow } = await read<RequestsPage>('/debug/requests');
  assert.deepEqual(
    slow.map(({ request }) => request),
    ['GET slow', 'GET slow'],
  );
  assert.match(await redis.call('SLOWLOG', 'LEN'), /:2/);
});

test('a viewer of a key sees its last writer, its changes and its other viewers', async (context) => {
  const { http, redis, read } = await startWithUsers(context);
  await http.request('PUT', '/kv/cart/1', { ...authAs('alice'), body: 'x' });
  const path = '/keys/activity?key=cart/1&window=';
  const first = await read<ActivityPage>(`${path}w1&changed=yes`, 'alice');
  assert.equal(first.writer?.client, 'alice');
  assert.deepEqual([first.changes, first.may_write], [[], true]);
  const client = await redis.connect();
  for (const words of ['CLIENT SETNAME shop', 'SET cart/1 5', 'HSET cart/2 a 1']) {
    client.send(`${words}\r\n`);
    await client.reply();
  }
  const second = await read<ActivityPage>(`${path}w2`);
  assert.equal(second.writer?.client, 'shop');
  assert.deepEqual(
    second.changes.map(({ client, request }) => [client, request]),
    [['shop', 'SET 5']],
  );
  assert.deepEqual(second.viewers, [
    { window: 'w1', name: 'alice', has_changed: true },
    { window: 'w2', name: 'ops', has_changed: false },
  ]);
  assert.equal((await http.request('GET', '/keys/activity?key=other', authAs('alice'))).status, 403);
});

test('commands by HTTP are answered as JSON, with the permissions of their user', async (context) => {
  const { command } = await startWithUsers(context);
  const replies = async (name: string, body: object): Promise<unknown> =>
    JSON.parse(String((await command(name, body)).body)).replies;
  const hash = [
    ['HSET', 'cart/1', 'name', 'Ada', 'raw', { base64: '/w==' }],
    ['HGETALL', 'cart/1'],
    ['GET', 'none'],
    ['GET', 'cart/1'],
  ];
  assert.deepEqual(await replies('ops', { commands: hash }), [
    2,
    ['name', 'Ada', 'raw', { base64: '/w==' }],
    null,
    { error: 'WRONGTYPE Operation against a key holding the wrong kind of value' },
  ]);
  const together = {
    commands: [
      ['INCR', 'cart/n'],
      ['INCRBY', 'cart/n', 2],
    ],
    together: true,
  };
  assert.deepEqual(await replies('ops', together), [[1, 3]]);
  // Commands do not block, and connection commands are not available.
  const [none, monitor] = (await replies('ops', { commands: [['BLPOP', 'queue', 0], ['MONITOR']] })) as [
    null,
    { error: string },
  ];
  assert.equal(none, null);
  assert.match(monitor.error, /needs a Redis connection/);
  assert.equal((await command('ops', { commands: [[]] })).status, 400);
});

test('only its sender sees the arguments of a request, and nobody sees a misplaced token', async (context) => {
  const { node, memory, http, redis, read, command } = await startWithUsers(context, { hasRedisUsers: true });
  memory.recent.slowerThanMs = -1;
  const token = `mdt_${'a'.repeat(43)}`;
  await command('alice', {
    commands: [
      ['PUBLISH', 'news', 'secret'],
      ['KEYS', 'secret*'],
      ['EVAL', 'return 1', 1, 'cart/1', 'secret'],
      ['ECHO', token],
    ],
  });
  node.scan = async () => ({
    kind: 'unavailable',
    code: 'QUORUM_NOT_MET',
    message: '',
    answered: 1,
    required: 2,
  });
  for (const path of ['/kv/cart/1?r=1&_token=secret', '/kv/cart/1&_token=secret', '/keys?prefix=secret'])
    await http.request('GET', path, authAs('alice'));
  const client = await redis.connect();
  client.send('AUTH ops ops-token\r\nSLOWLOG GET 100\r\n');
  await client.reply();
  const pages = await Promise.all(
    ['watcher', 'ops'].map((name) => read<RequestsPage>('/debug/requests', name)),
  );
  for (const shown of [await client.reply(), ...pages.map((page) => JSON.stringify(page))]) {
    assert.match(shown, /PUBLISH/);
    assert.doesNotMatch(shown, /secret|mdt_/);
  }
  const requests = async (name: string): Promise<readonly string[]> =>
    (await read<RequestsPage>('/debug/requests', name)).slow.map(({ request }) => request);
  assert.ok((await requests('ops')).includes('EVAL cart/1 (redacted)'));
  assert.ok((await requests('alice')).includes('EVAL "return 1" 1 cart/1 secret'));
});

test('the recorded outcome of a request matches the reply to its client', async (context) => {
  const { node, memory, http, redis, read, command } = await startWithUsers(context);
  const results = async (list: 'failed' | 'slow'): Promise<readonly string[]> =>
    (await read<RequestsPage>('/debug/requests'))[list]
      .map(({ request, result }) => `${request}: ${result}`)
      .toSorted();
  memory.recent.slowerThanMs = -1;
  await http.request('PUT', '/kv/a', { headers: { ...authAs('ops').headers, 'If-Match': '*' }, body: 'x' });
  await command('ops', {
    commands: [
      ['SET', 'b', 'x'],
      ['INCR', 'b'],
    ],
  });
  assert.deepEqual(await results('slow'), ['INCR b: not-applied', 'PUT a: not-applied', 'SET b x: done']);

  const failure = {
    code: 'QUORUM_NOT_MET',
    message: '1 of the required 2 replicas acknowledged it',
  } as const;
  const quorumFailure = { isTimeout: true, replicas: ['n2' as never] };
  node.updateKeys = async () => ({ kind: 'refused', ...failure, silence: quorumFailure });
  const refused = JSON.parse(
    String((await http.request('POST', '/kv/c?add=1', authAs('ops'))).body),
  ) as unknown;
  assert.deepEqual(refused, { ...failure, outcome: 'not-applied', timed_out: true, silent: ['n2'] });
  await redis.call('INCR', 'c');
  node.updateKeys = async () => ({ kind: 'unknown', code: 'NOT_READY', message: '', attempts: [] });
  await http.request('POST', '/kv/d?add=1', authAs('ops'));
  await command('ops', { commands: [['INCR', 'd']], together: true });
  assert.deepEqual(await results('failed'), [
    'EXEC: unknown',
    'INCR c: not-applied',
    'POST c?add=1: not-applied',
    'POST d?add=1: unknown',
  ]);
});

test('a failed addition is recorded with its bounds', async (context) => {
  const { node, http, read } = await startWithUsers(context);
  node.updateOverride = async () => ({ kind: 'refused', code: 'QUORUM_NOT_MET', message: 'no quorum' });
  await http.request('POST', '/kv/cart/1?add=1&least=0&most=5', authAs('alice'));
  const { failed } = await read<RequestsPage>('/debug/requests');
  assert.equal(failed[0]?.request, 'POST cart/1?add=1&least=0&most=5');
});

test('a count that stops at the size of a buffer says "at least"', async (context) => {
  const { memory, read } = await startWithUsers(context);
  const { recent } = memory;
  const request = {
    tookMs: 200,
    address: '',
    client: '',
    name: '',
    args: [],
    keys: [Buffer.from('cart/1')],
    bytes: 0,
  };
  const readPage = (user?: string): Promise<RequestsPage> => read('/debug/requests', user);
  const warn = async (user?: string): Promise<string> => requestWarnings('n1', await readPage(user)).join();
  recent.slowLogMax = 3;
  for (let count = 0; count < 3; count++) recent.recordSlow(request);
  assert.match(await warn(), /n1: 3 requests were slow/);
  const complete = await readPage();
  assert.equal(mergeRequestPages(Array.from({ length: 70 }, () => complete)).more_slow, true);
  recent.recordSlow(request);
  assert.match(await warn(), /n1: at least 3 requests were slow.*The slowest of these/);
  recent.clearSlow();
  assert.equal((await readPage()).more_slow, false);
  for (let count = 0; count < 60; count++)
    recent.recordFailure({ code: 'BUSY', message: '', outcome: 'not-applied' }, () => request);
  assert.match(await warn(), /n1: 60 requests failed/);
  assert.match(await warn('alice'), /n1: at least 50 requests failed/);
});

test('the path of an invalid key is not recorded', async (context) => {
  const { memory, http, read } = await startWithUsers(context);
  memory.recent.slowerThanMs = -1;
  for (const path of ['/kv/secret%zz', `/kv/secret${'x'.repeat(5_000)}`])
    await http.request('GET', path, authAs('app'));
  const { slow } = await read<RequestsPage>('/debug/requests', 'metrics');
  assert.deepEqual(
    slow.map(({ request }) => request),
    ['GET /kv/', 'GET /kv/'],
  );
});

test('the error of a listing or of EXEC may name a key, so only users who may read all keys see it', async (context) => {
  const { node, http, redis, read } = await startWithUsers(context);
  const admission = node.admission();
  node.admission = () => ({ ...admission, queued: 0 });
  node.peers = () => [];
  context.mock.method(node, 'readRange', () =>
    Promise.reject(new StoreError('QUORUM_NOT_MET', '"secret": a page is missing')),
  );
  node.updateKeys = async () => ({ kind: 'refused', code: 'OVERLOADED', message: 'the prefix is "secret"' });
  await http.request('GET', '/keys?order=asc&prefix=%7Ba%7D', authAs('app'));
  const client = await redis.connect();
  client.send('MULTI\r\nINCR a\r\nINCR a\r\nEXEC\r\nFLUSHDB\r\n');
  await client.replies(5);
  const readCauses = async (name: string): Promise<string> =>
    (await read<RequestsPage>('/debug/requests', name)).failed.map(({ cause }) => cause).join('\n');
  assert.match(await readCauses('watcher'), /secret.*\n.*secret/);
  assert.match(await readCauses('metrics'), /^FLUSHDB is disabled.*\n\(redacted\)\n\(redacted\)$/);
});
