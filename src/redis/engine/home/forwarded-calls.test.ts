/** Redis clients in a region that is not the home region of their keys. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { createAccess } from '../../../../test/support/access/known-users.ts';
import { RemoteHome } from '../../../../test/support/frontends/remote-home.ts';
import { encodeForwarded, decodeForwarded } from '../../../serving/forwarding/forwarded-message.ts';
import { until } from '../../../../test/support/frontends/test-harness.ts';
import { splitArgs } from '../../../../test/support/redis/command-keys.ts';
import {
  call,
  multibulk,
  next,
  startRedisHarness,
  type RedisHarness,
} from '../../../../test/support/redis/test-harness.ts';
import type { ResponseHeader } from './forwarded-call-format.ts';
import { startTestNode } from '../../../../test/support/node/test-node.ts';

interface Regions {
  readonly us: RedisHarness;
  readonly eu: RedisHarness;
  readonly mode: RemoteHome;
}

type Config = Parameters<typeof startRedisHarness>[1];

async function startRegions(t: TestContext, ofUs: Config = {}, ofEu: Config = {}): Promise<Regions> {
  const follower = await startTestNode(t, { groups: ofUs.groups ?? [] });
  const home = await startTestNode(t, { groups: ofEu.groups ?? [] });
  const mode = new RemoteHome(follower, home);
  return {
    us: await startRedisHarness(t, { ...ofUs, node: follower }),
    eu: await startRedisHarness(t, { ...ofEu, node: home }),
    mode,
  };
}

const sendAll = async (harness: RedisHarness, ...requests: readonly string[]): Promise<unknown[]> => {
  const client = await harness.connect();
  client.send(Buffer.concat(requests.map((request) => multibulk(...splitArgs(request)))));
  const replies: unknown[] = [];
  while (replies.length < requests.length) replies.push(await next(client));
  client.close();
  return replies;
};

test('writes go to the home region, and reads stay local until a client asks for the newest values', async (t) => {
  const { us, eu } = await startRegions(t);
  const client = await us.connect();
  assert.equal(await call(client, 'SET a 1'), 'OK');
  assert.equal(await call(client, 'INCR a'), 2);
  assert.deepEqual(await call(client, 'HSET h x 1 y 2'), 2);
  assert.match(String(await call(client, 'LPUSH a x')), /^-?WRONGTYPE /);
  assert.equal(await call(client, 'GET a'), '2');
  await sendAll(eu, 'INCR a');
  assert.equal(await call(client, 'GET a'), '2');
  assert.equal(await call(client, 'READWRITE'), 'OK');
  assert.equal(await call(client, 'GET a'), '3');
  assert.deepEqual(await call(client, 'HGETALL h'), ['x', '1', 'y', '2']);
  await sendAll(eu, 'INCR a');
  assert.equal(await call(client, 'READONLY'), 'OK');
  assert.equal(await call(client, 'GET a'), '3');
});

test('the home region reports each new version that the client must be able to read locally', async (t) => {
  const { us, mode } = await startRegions(t);
  for (const change of ['SET a 1', 'INCR a', 'EXPIRE a 100', 'UNLINK a']) {
    await sendAll(us, change);
    assert.equal(decodeForwarded<ResponseHeader>(mode.lastReply).header.changed.length, 1, change);
  }
});

test('a pipeline takes one round trip, and keeps its order', async (t) => {
  const { us, mode } = await startRegions(t);
  const script = `"return redis.call('APPEND', KEYS[1], ARGV[1])"`;
  const requests = [
    'SET a x',
    'APPEND a y',
    `EVAL ${script} 1 a z`,
    'MULTI',
    'APPEND a 1',
    'EXEC',
    'SELECT 1',
    'SET a far',
    'SELECT 0',
    'GETDEL a',
  ];
  const replies = ['OK', 2, 3, 'OK', 'QUEUED', [4], 'OK', 'OK', 'OK', 'xyz1'];
  assert.deepEqual(await sendAll(us, ...requests), replies);
  // Calls on another database wait for the next round trip.
  assert.equal(mode.sent.length, 3);
  const many = Array.from({ length: 100 }, () => 'INCR n');
  assert.deepEqual(
    await sendAll(us, ...many),
    many.map((_, index) => index + 1),
  );
  assert.equal(mode.sent.length, 4);
});

test('later calls are sent once all earlier calls are answered', async (t) => {
  const { us, mode } = await startRegions(t);
  const client = await us.connect();
  const held = Promise.withResolvers<void>();
  mode.hold = held.promise;
  client.send(multibulk('APPEND', 'a', 'x'));
  const processed = (count: number): Promise<void> =>
    until(() => us.frontend.stats.commandsProcessed === count);
  await processed(1);
  client.send(Buffer.concat(['MULTI', 'APPEND a y', 'EXEC'].map((call) => multibulk(...splitArgs(call)))));
  await processed(4);
  held.resolve();
  assert.deepEqual(
    [await next(client), await next(client), await next(client), await next(client)],
    [1, 'OK', 'QUEUED', [2]],
  );
});

test('EXEC checks the versions that WATCH saw', async (t) => {
  const { us, eu } = await startRegions(t);
  const client = await us.connect();
  const replies: unknown[] = [];
  // In the second iteration, the key still has the version that the home region stored in the first.
  for (const meanwhile of ['SET b 1', 'SET other 1', 'DEL b']) {
    assert.equal(await call(client, 'WATCH b'), 'OK');
    await sendAll(eu, meanwhile);
    await call(client, 'MULTI');
    await call(client, 'INCR c');
    replies.push(await call(client, 'EXEC'));
  }
  assert.deepEqual(replies, [null, [1], null]);
});

test('a client blocks on a key in its home region, and pops nothing once it has disconnected', async (t) => {
  const { us, eu } = await startRegions(t);
  const client = await us.connect();
  client.send(multibulk('BLPOP', 'list', '0'));
  await sendAll(eu, 'RPUSH list one');
  assert.deepEqual(await next(client), ['list', 'one']);
  assert.equal(await call(client, 'BLPOP list 0.01'), null);
  client.send(multibulk('BLPOP', 'list', '0'));
  await untilWaiting(eu);
  client.close();
  await untilWaiting(eu, false);
  assert.deepEqual(await sendAll(eu, 'RPUSH list two', 'LRANGE list 0 -1'), [1, ['two']]);
});

test('blocking commands over HTTP go to the home region, and return at once as they do locally', async (t) => {
  const { us } = await startRegions(t, { groups: ['{}'] }, { groups: ['{}'] });
  const alone = await startRedisHarness(t, { groups: ['{}'] });
  const blocking = [
    'BLPOP none {a}list 0',
    'BRPOP {a}list 0',
    'BLMPOP 0 1 {a}list LEFT',
    'BLMOVE {a}list {a}other LEFT RIGHT 0',
    'BRPOPLPUSH {a}list {a}list 0',
    'BZPOPMIN scores 0',
    'BZPOPMAX scores 0',
    'BZMPOP 0 1 scores MIN',
    'XREADGROUP GROUP g c BLOCK 0 STREAMS stream >',
  ];
  const calls = [
    'XGROUP CREATE stream g $ MKSTREAM',
    ...blocking,
    'RPUSH {a}list 1 2 3 4 5',
    'ZADD scores 1 a 2 b 3 c',
    'XADD stream 1-1 field value',
    ...blocking,
    'BLPOP stream 0',
    'BLPOP none -1',
  ].map(splitArgs);
  const request = { calls, isTransaction: false, user: undefined, address: '127.0.0.1', client: undefined };
  const replies = await us.frontend.gateway.run(request);
  assert.deepEqual(replies, await alone.frontend.gateway.run(request));
  assert.match(replies.toString(), new RegExp(`^\\+OK\r\n(?:[*$]-1\r\n){${blocking.length}}:5\r\n`));
  assert.ok(replies.includes('1-1\r\n*2\r\n$7\r\n{a}list\r\n$1\r\n1\r\n'));
});

test('CLIENT UNBLOCK unblocks a client that waits in another region', async (t) => {
  const { us, eu } = await startRegions(t);
  const client = await us.connect();
  const id = await call(client, 'CLIENT ID');
  client.send(multibulk('BZPOPMIN', 'set', '0'));
  await untilWaiting(eu);
  assert.deepEqual(await sendAll(us, `CLIENT UNBLOCK ${String(id)}`), [1]);
  assert.equal(await next(client), null);
});

test('a client knows whether anything may have been changed', async (t) => {
  const { us, mode } = await startRegions(t);
  mode.cannedReply = { kind: 'refused', code: 'HOME_AWAY', message: 'cut off' };
  assert.deepEqual(await sendAll(us, 'SET a 1', 'INCR a'), ['-BUSY cut off', '-BUSY cut off']);
  mode.cannedReply = { kind: 'unknown', message: 'lost' };
  const unknown = '-UNKNOWN outcome unknown: lost';
  assert.deepEqual(await sendAll(us, 'SET a 1', 'BLPOP a 0', 'MULTI', 'SET a 1', 'EXEC'), [
    unknown,
    unknown,
    'OK',
    'QUEUED',
    unknown,
  ]);
});

test('a malformed response makes the outcome unknown, and leaves the connection usable', async (t) => {
  const { us, mode } = await startRegions(t);
  const client = await us.connect();
  for (const content of [Buffer.from('?'), encodeForwarded({ header: { changed: [] }, parts: [] })]) {
    mode.cannedReply = { kind: 'answered', content };
    assert.match(String(await call(client, 'INCR a')), /^-UNKNOWN outcome unknown: /);
  }
  mode.cannedReply = undefined;
  assert.equal(await call(client, 'INCR a'), 1);
});

test('the home region enforces the permissions that the region of the user sends', async (t) => {
  const ofUs = createAccess({ shop: { write: ['shop:'] } });
  const ofEu = createAccess({ other: { write: [''] } });
  const { us, eu } = await startRegions(t, ofUs, ofEu);
  const [, ...replies] = await sendAll(
    us,
    'AUTH shop shop-token',
    'SET shop:a 1',
    'SET a 1',
    `EVAL "return redis.call('SET', 'shop:b', 1)" 0`,
    `EVAL "return redis.call('SET', 'b', 1)" 0`,
  );
  assert.deepEqual(
    replies.map((reply) => String(reply).split(' ')[0]),
    ['OK', '-NOPERM', 'OK', '-NOPERM'],
  );
  assert.deepEqual(await eu.node.records.keys(), ['shop:a', 'shop:b']);
});

test('keys with different home regions cannot be updated in one request', async (t) => {
  const { us, eu } = await startRegions(t);
  const remoteHomeOf = (key: Uint8Array): string | undefined =>
    Buffer.from(key).toString().startsWith('near:') ? undefined : 'eu';
  Object.assign(us.node.members.regions.home, { remoteHomeOf });
  assert.deepEqual(await sendAll(us, 'SET near:a 1', 'SET b 1', 'GET near:a'), ['OK', 'OK', '1']);
  assert.equal(eu.node.records.has('near:a'), false);
  const refusal = '-ERR these keys have different home regions, so one request cannot update them all';
  const transaction = ['MULTI', 'INCR near:a', 'INCR b', 'EXEC'];
  assert.deepEqual(await sendAll(us, ...transaction, 'MSET near:a 2 b 2', 'GET near:a'), [
    'OK',
    'QUEUED',
    'QUEUED',
    refusal,
    refusal,
    '1',
  ]);
});

test('a call from another region is not forwarded again', async (t) => {
  const { us, eu, mode } = await startRegions(t);
  // The home region has moved: the former home region believes that its follower is now the home.
  Object.assign(eu.node.members.regions.home, { hasRemoteHomes: true, remoteHomeOf: () => 'us' });
  assert.deepEqual(await sendAll(us, 'INCR a', 'MULTI', 'INCR a', 'EXEC'), [1, 'OK', 'QUEUED', [2]]);
  assert.equal(mode.sent.length, 1);
});

test('scripts and functions that are loaded in any region are known in the home region', async (t) => {
  const { us } = await startRegions(t);
  const [sha] = await sendAll(us, `SCRIPT LOAD "return redis.call('INCR', KEYS[1])"`);
  assert.deepEqual(await sendAll(us, `EVALSHA ${String(sha)} 1 n`), [1]);
  const code = `"#!lua name=lib\\nredis.register_function('up', function(keys) return redis.call('INCR', keys[1]) end)"`;
  assert.deepEqual(await sendAll(us, `FUNCTION LOAD ${code}`, 'FCALL up 1 n'), ['lib', 2]);
  assert.deepEqual(await sendAll(us, 'CLIENT SETNAME cluster-mode', `FUNCTION LOAD ${code}`), ['OK', 'lib']);
});

test("beside another write, a script's own TRYAGAIN arrives unchanged in every region", async (t) => {
  const { us, eu } = await startRegions(t);
  for (const region of [eu, us]) {
    for (const verb of ['return', 'error']) {
      const script = `EVAL "redis.call('INCR', KEYS[1]) ${verb}(redis.error_reply('TRYAGAIN mine'))" 1 n`;
      const [, ...replies] = await sendAll(region, 'INCR a', script, script);
      for (const reply of replies) assert.match(String(reply), /^-TRYAGAIN mine/);
    }
  }
});

/** Waits until the region watches a key, or no longer does. */
function untilWaiting({ node }: RedisHarness, isWaiting = true): Promise<void> {
  const isWatched = (): boolean => [...node.watchers].some(({ name }) => /^(?:list|set)$/.test(name));
  return until(() => isWatched() === isWaiting);
}

test('EXEC fails if a forwarded command has seen a key that was missing at WATCH', async (t) => {
  // A group by prefix keeps no trace of the key.
  const { us, eu } = await startRegions(t, { groups: ['k'] }, { groups: ['k'] });
  const client = await us.connect();
  await call(client, 'READWRITE');
  for (const [write, read, expected] of [
    ['SET k 1', 'GET k', null],
    ['SET k 1', 'GETDEL k', null],
    ['SET other 1', 'MGET k other', ['OK']],
  ] as const) {
    await call(client, 'WATCH k');
    await sendAll(eu, write);
    await call(client, read);
    await sendAll(eu, 'UNLINK k');
    for (const request of ['MULTI', 'SET done 1']) await call(client, request);
    assert.deepEqual(await call(client, 'EXEC'), expected, read);
  }
  assert.equal(
    (await sendAll(us, 'WATCH p', 'SET p 1', 'UNLINK p', 'MULTI', 'SET p 2', 'EXEC')).at(-1),
    null,
  );
});

test('WATCH works on a connection that reads from the home region', async (t) => {
  const { us } = await startRegions(t);
  const replies = await sendAll(us, 'SET k 1', 'READWRITE', 'WATCH k', 'SET k 2', 'MULTI', 'SET k 3', 'EXEC');
  assert.equal(replies.at(-1), null);
});
