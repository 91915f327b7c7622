import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';

import { until, type Harness } from '../../../test/support/frontends/test-harness.ts';
import { FakePrimary } from '../../../test/support/redis/fake-primary.ts';
import {
  bothSides,
  startCluster,
  startFollower,
  valueIn,
} from '../../../test/support/redis/test-follower.ts';
import { LongTask } from '../long-task.ts';
import { RetryingClient } from '../retrying-client.ts';
import { compareStores } from './compare-stores.ts';
import { DatabaseClients } from './database-clients.ts';
import { follow } from './follower.ts';
import { toClusterExpiry } from './load-snapshot.ts';
import { NodeClients } from './node-clients.ts';
import type { RedisServer } from './redis-client.ts';
import { formatKey } from './store-keys.ts';
import { quorumNotMet } from '../../../test/support/node/intercepted-requests.ts';

test('the snapshot is copied first, then each change, and after a restart the missed changes [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  await server.write('SET', 'n', '5');
  await server.write('SET', 'old', 'x');
  await server.write('RPUSH', 'l', 'a', 'b');
  const first = startFollower(t, server, cluster);
  await until(() => valueIn(cluster, 'n') === '5' && cluster.node.records.has('l'));
  await server.write('INCR', 'n');
  await server.run('DEL', 'old');
  await server.run('SET', 'new', 'x');
  server.propagate('RENAME', 'old', 'new');
  await until(() => valueIn(cluster, 'n') === '6' && valueIn(cluster, 'new') === 'x');
  await until(() => valueIn(cluster, 'old') === undefined);
  const { isSynced, refused } = await first.stop();
  assert.deepEqual([isSynced, refused.size], [true, 0]);

  await server.write('INCR', 'n');
  const second = startFollower(t, server, cluster);
  await until(() => valueIn(cluster, 'n') === '7');
  await second.stop();
  assert.equal(server.snapshots, 1);
});

test('after a lost connection the follower resumes, or runs a full sync that drops deleted keys [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  await server.write('SET', 'a', '1');
  await server.write('SET', 'gone', '1');
  const { stop } = startFollower(t, server, cluster);
  await until(() => valueIn(cluster, 'gone') === '1');
  server.drop();
  await server.write('SET', 'a', '2');
  await until(() => valueIn(cluster, 'a') === '2');
  assert.equal(server.snapshots, 1);
  server.resetReplicationId();
  server.drop();
  await server.write('DEL', 'gone');
  await server.write('SET', 'a', '3');
  await until(() => valueIn(cluster, 'a') === '3' && valueIn(cluster, 'gone') === undefined);
  assert.equal(server.snapshots, 2);
  assert.equal((await stop()).isSynced, true);
});

test('keys that only the cluster has stay, unless they are to be deleted', async (t) => {
  const [server, cluster] = await bothSides(t);
  await cluster.request('PUT', '/kv/own', { body: 'x' });
  await server.write('SET', 'a', '1');
  const { stop } = startFollower(t, server, cluster, false);
  await until(() => valueIn(cluster, 'a') === '1');
  await server.write('FLUSHDB');
  await server.write('SET', 'b', '1');
  await until(() => valueIn(cluster, 'b') === '1');
  const { extraCount } = await stop();
  assert.ok(extraCount > 0);
  assert.deepEqual([valueIn(cluster, 'own'), valueIn(cluster, 'b')], ['x', '1']);
});

const unconfirmedLoss = /Nothing was deleted or replaced.*--accept-loss/s;

test('a server that restarts empty causes no deletes without --accept-loss [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  for (const key of ['a', 'b', 'c']) await server.write('SET', key, '1');
  const first = startFollower(t, server, cluster);
  await until(() => first.shown() !== '');
  await server.restart();
  await server.write('SET', 'new', '1');
  await assert.rejects(first.result, /has 1 keys, but is missing 3 that exist in the cluster/);
  await assert.rejects(startFollower(t, server, cluster).result, /would delete 3 keys/);
  assert.deepEqual(
    ['a', 'b', 'c', 'new'].map((key) => valueIn(cluster, key)),
    ['1', '1', '1', undefined],
  );
  const second = startFollower(t, server, cluster, true, true);
  await until(() => valueIn(cluster, 'new') === '1' && valueIn(cluster, 'a') === undefined);
  assert.equal((await second.stop()).isSynced, true);
});

test('a server that restarts empty overwrites no counter, even without --delete [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  for (const key of ['a', 'b', 'counter']) await server.write('SET', key, '1000');
  const first = startFollower(t, server, cluster, false);
  await until(() => first.shown() !== '');
  await server.restart();
  await server.write('INCR', 'counter');
  await assert.rejects(first.result, unconfirmedLoss);
  await assert.rejects(
    startFollower(t, server, cluster, false).result,
    /has 1 keys after reconnecting, but had 3/,
  );
  assert.equal(valueIn(cluster, 'counter'), '1000');
  const accepting = startFollower(t, server, cluster, false, true);
  await until(() => valueIn(cluster, 'counter') === '1');
  await accepting.stop();
});

test('keys that disappear from the cluster are reported at the end, and copied by the next run [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  for (const key of ['a', 'b']) await server.write('SET', key, '1');
  const first = startFollower(t, server, cluster);
  await until(() => first.shown() !== '');
  await cluster.request('DELETE', '/kv/a');
  assert.deepEqual((await first.stop()).lost, ['"a"']);
  const second = startFollower(t, server, cluster);
  await until(() => second.shown() !== '');
  assert.deepEqual([(await second.stop()).lost, valueIn(cluster, 'a')], [[], '1']);
});

test('a server that was rolled back overwrites nothing newer in the cluster [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  await server.write('SET', 'a', 'old');
  await server.save();
  await server.write('SET', 'a', 'new');
  const now = performance.now.bind(performance);
  const first = startFollower(t, server, cluster);
  await until(() => first.shown() !== '');
  await server.write('SET', 'a', 'newer');
  await until(() => valueIn(cluster, 'a') === 'newer');
  t.mock.method(performance, 'now', () => now() + 10_000);
  await server.restart();
  const setBack = /was rolled back, .*the last \d+ bytes of changes/;
  await assert.rejects(first.result, setBack);
  await assert.rejects(startFollower(t, server, cluster).result, setBack);
  assert.equal(valueIn(cluster, 'a'), 'newer');
});

test('flushed keys stay in the cluster without --accept-loss [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  for (const key of ['a', 'b', 'c']) await server.write('SET', key, '1');
  const first = startFollower(t, server, cluster);
  await until(() => first.shown() !== '');
  await server.run('DEL', 'a', 'b', 'c');
  server.propagate('SET', 'b', '1');
  server.propagate('FLUSHALL');
  await assert.rejects(first.result, unconfirmedLoss);
  assert.deepEqual(
    ['a', 'b', 'c'].map((key) => valueIn(cluster, key)),
    ['1', '1', '1'],
  );
  const second = startFollower(t, server, cluster, true, true);
  await until(() => valueIn(cluster, 'b') === undefined);
  await second.stop();
});

test('a saved position is valid only while the cluster has the copied keys and no other client writes them [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  for (const key of ['a', 'b', 'c']) await server.write('SET', key, '1');
  const first = startFollower(t, server, cluster);
  await until(() => first.shown() !== '');
  await first.stop();
  for (const key of ['a', 'b']) await cluster.request('DELETE', `/kv/${key}`);
  await server.write('SET', 'new', '1');
  const second = startFollower(t, server, cluster);
  await until(() => second.shown() !== '');
  assert.deepEqual([valueIn(cluster, 'a'), valueIn(cluster, 'new')], ['1', '1']);
  await second.stop();
  assert.equal(server.snapshots, 2);
  cluster.node.wallMs += 10_000;
  await cluster.request('PUT', '/kv/a', { body: 'own' });
  await assert.rejects(startFollower(t, server, cluster).result, unconfirmedLoss);
  assert.equal(valueIn(cluster, 'a'), 'own');
});

test('a position of 0.11.0 leads to a full sync, which takes over the equal keys and keeps the extra one [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const body = readFileSync(
    new URL('../../../test/fixtures/tools-0.11.0/position.txt', import.meta.url),
    'utf8',
  );
  server.resetReplicationId(/"id":"(\w+)"/.exec(body)?.[1]);
  server.propagate('SELECT', '0');
  await server.write('SET', 'copied', '1');
  server.propagate('SET', '@db1/refused', '1');
  for (const key of ['copied', 'extra']) await cluster.request('PUT', `/kv/${key}`, { body: '1' });
  await cluster.request('PUT', `/kv/@db0/follow/127.0.0.1:${server.port}`, { body });
  const { stop, shown } = startFollower(t, server, cluster, false);
  await until(() => shown() !== '');
  await server.write('SET', 'copied', '2');
  await until(() => valueIn(cluster, 'copied') === '2');
  await server.write('SET', 'extra', '2');
  const { refused } = await stop();
  assert.deepEqual([server.snapshots, [...refused.keys()], valueIn(cluster, 'extra')], [1, ['0/extra'], '1']);
});

test('a key keeps the TTL that it has on the server, despite clock skew [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { here, isIdle } = asking(t, server, cluster);
  cluster.node.wallMs += 3_600_000;
  // Redis 6.2 reports no absolute expiry times.
  server.intercept = ([name]) => (name === 'PEXPIRETIME' ? '-ERR unknown command' : undefined);
  const { stop } = startFollower(t, server, cluster);
  await isIdle();
  const keys = Array.from({ length: 20 }, (_, index) => `session:${index}`);
  for (const key of keys) await server.run('SET', key, '1', 'EX', '300');
  server.propagate('MSET', ...keys.flatMap((key) => [key, '1']));
  await isIdle();
  assert.deepEqual((await stop()).refused, new Map());
  // The clock of this cluster is frozen while the test runs.
  for (const key of keys) assert.ok(Math.abs(Number(await here(`TTL ${key}`)) - 300) < 60, key);
});

test('an expiry in a snapshot is interpreted by the clock of the server', () => {
  const [nowMs, hourMs] = [1_700_000_000_000, 3_600_000];
  const clocks = { serverAheadMs: -hourMs, clusterAheadMs: hourMs };
  assert.equal(toClusterExpiry(nowMs - hourMs + 300_000, clocks, nowMs), nowMs + hourMs + 300_000);
  assert.equal(toClusterExpiry(nowMs - hourMs, clocks, nowMs), undefined);
  assert.equal(toClusterExpiry(0, clocks, nowMs), 0);
});

test("a server that can't fork is asked again, and is told a version that gets all types [slow]", async (t) => {
  const [server, cluster] = await bothSides(t);
  await server.write('SET', 'a', '1');
  const asked: string[] = [];
  server.intercept = (words) => {
    const isFirst = words[0] === 'PSYNC' && !asked.some((line) => line.startsWith('PSYNC'));
    asked.push(words.join(' '));
    return isFirst ? "-ERR BGSAVE failed, replication can't continue" : undefined;
  };
  const { stop, shown } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  await stop();
  assert.equal(valueIn(cluster, 'a'), '1');
  assert.ok(asked.some((line) => /^REPLCONF .*version 255\./.test(line)));
});

test('the cluster is searched once for the extra keys of all databases', async (t) => {
  const [server, cluster] = await bothSides(t);
  await server.write('SET', 'a', '1');
  const sent = t.mock.method(RetryingClient.prototype, 'send');
  const { stop, shown } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  await stop();
  const paths = sent.mock.calls.map(({ arguments: [{ path }] }) => path);
  assert.equal(paths.filter((path) => path.startsWith('/keys') && path !== '/keys?limit=1').length, 1);
});

test('a silent server is never 0.0 s behind', async (t) => {
  const [server, cluster] = await bothSides(t);
  const now = performance.now.bind(performance);
  const { shown, stop } = startFollower(t, server, cluster);
  await until(() => shown().startsWith('0.0 s behind, 0 keys'));
  server.intercept = () => new Promise(() => undefined);
  t.mock.method(performance, 'now', () => now() + 10_000);
  await until(() => /^1\d\.\d s behind, waiting for the server/.test(shown()));
  assert.equal((await stop()).isConfirmed, false);
});

test('a server with one database is followed', async (t) => {
  const [server, cluster] = await bothSides(t);
  server.intercept = ([name]) => (name === 'SELECT' ? '-ERR DB index is out of range' : undefined);
  await server.write('SET', 'a', '1');
  await cluster.request('PUT', '/kv/@db3%2Fown', { body: '1' });
  const { stop, shown } = startFollower(t, server, cluster, true, true);
  await until(() => shown() !== '' && valueIn(cluster, '@db3/own') === undefined);
  assert.deepEqual([(await stop()).refused, valueIn(cluster, 'a')], [new Map(), '1']);
});

test('a value of a newer server version does not block other keys', async (t) => {
  const [server, cluster] = await bothSides(t);
  server.isFutureVersion = true;
  await server.write('SET', 'a', '1');
  await server.write('RPUSH', 'l', '1');
  const { stop } = startFollower(t, server, cluster);
  await until(() => valueIn(cluster, 'a') === '1' && cluster.node.records.has('l'));
  assert.equal((await stop()).isSynced, true);
});

test('a key that is slow to copy does not delay other keys [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { stop, shown } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  let goOn = (): void => undefined;
  server.intercept = ([name, key]) =>
    name === 'DUMP' && key === 'slow'
      ? new Promise((resolve) => (goOn = () => resolve(undefined)))
      : undefined;
  server.propagate('SELECT', '1');
  server.propagate('RPUSH', 'slow', '1');
  server.propagate('SELECT', '0');
  for (const value of ['1', '2', '3']) {
    await server.write('SET', 'quick', value);
    await until(() => valueIn(cluster, 'quick') === value);
  }
  goOn();
  assert.equal((await stop()).isSynced, true);
});

/** Asks the cluster by the Redis protocol. */
function asking(
  t: TestContext,
  server: FakePrimary,
  { port }: Harness,
): {
  readonly here: (line: string) => Promise<string>;
  readonly comes: (line: string, expected: string) => Promise<void>;
  /** Resolves once all replicated changes are copied. */
  readonly isIdle: () => Promise<void>;
} {
  const clients = new DatabaseClients({ address: { host: '127.0.0.1', port } });
  t.after(() => clients[Symbol.dispose]());
  const here = async (line: string): Promise<string> =>
    String(await (await clients.get(0)).callOrThrow(...line.split(' ')));
  const comes = async (line: string, expected: string): Promise<void> => {
    while ((await here(line)) !== expected) await sleep(5);
  };
  // Changes before the first of two marker keys have been copied once the second one is here.
  const isIdle = async (): Promise<void> => {
    for (const fence of ['1', '2']) {
      await server.write('SET', 'fence', fence);
      await comes('GET fence', fence);
    }
  };
  return { here, comes, isIdle };
}

const names = Array.from({ length: 700 }, (_, index) => `${index}-${'x'.repeat(100)}`);

test('COPY to another database is replicated, even for a key named like the DB option [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { isIdle } = asking(t, server, cluster);
  const { stop } = startFollower(t, server, cluster);
  await isIdle();
  await server.write('SET', 'db', '1');
  await server.write('COPY', 'db', 'db', 'DB', '1');
  await isIdle();
  await stop();
  assert.equal(valueIn(cluster, '@db1/db'), '1');
});

test('only the changed elements of a large collection are copied [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { here, comes, isIdle } = asking(t, server, cluster);
  const [first = ''] = names;
  const cases = [
    {
      ...{ make: names.map((name) => `${name} 1`), put: 'HSET k', mark: 'HSET k own 1', read: 'HGET k' },
      changes: ['HSET k a 2 b 3', 'HINCRBY k b 1', `HDEL k ${first}`],
      ...{ found: { a: '2', b: '4', own: '1', [first]: 'null' }, whole: 'PEXPIRE k 1000000' },
    },
    {
      ...{ make: names, put: 'SADD k', mark: 'SADD k own', read: 'SISMEMBER k' },
      changes: ['SADD k a b', `SREM k ${first}`],
      ...{ found: { a: '1', b: '1', own: '1', [first]: '0' }, whole: 'SPOP k' },
    },
    {
      ...{ make: names.map((name) => `1 ${name}`), put: 'ZADD k', mark: 'ZADD k 9 own', read: 'ZSCORE k' },
      changes: ['ZADD k NX CH 2.5 a 3 b', 'ZINCRBY k 1 b', `ZREM k ${first}`],
      ...{ found: { a: '2.5', b: '4', own: '9', [first]: 'null' }, whole: 'ZPOPMIN k' },
    },
  ];
  const { stop } = startFollower(t, server, cluster);
  await isIdle();
  for (const { make, put, mark, changes, read, found, whole } of cases) {
    await server.write('DEL', 'k');
    await server.write(...put.split(' '), ...make.join(' ').split(' '));
    await isIdle();
    await here(mark);
    for (const change of changes) await server.write(...change.split(' '));
    for (const [name, value] of Object.entries(found)) await comes(`${read} ${name}`, value);
    await server.write(...whole.split(' '));
    await comes(`${read} own`, read === 'SISMEMBER k' ? '0' : 'null');
  }
  assert.deepEqual((await stop()).refused, new Map());
});

test('a large collection is copied whole again after a flush [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { here, comes, isIdle } = asking(t, server, cluster);
  const { stop } = startFollower(t, server, cluster, false);
  await isIdle();
  await server.write('HSET', 'k', ...names.flatMap((name) => [name, '1']));
  await isIdle();
  await server.run('DEL', 'k');
  server.propagate('FLUSHDB');
  await isIdle();
  await server.write('HSET', 'k', 'new', '1');
  await comes('HGET k new', '1');
  assert.equal(await here('HLEN k'), '1');
  await stop();
});

test('function libraries and their changes are replicated', async (t) => {
  const [server, cluster] = await bothSides(t);
  const codeOf = (name: string): string =>
    `#!lua name=${name}\nredis.register_function('${name}', function() return 1 end)`;
  await server.write('FUNCTION', 'LOAD', codeOf('first'));
  const { stop } = startFollower(t, server, cluster);
  const has = (name: string): boolean =>
    valueIn(cluster, '@db0/functions')?.includes(`name=${name}`) === true;
  await until(() => has('first'));
  await server.write('FUNCTION', 'LOAD', codeOf('second'));
  await until(() => has('second'));
  await server.write('FUNCTION', 'DELETE', 'first');
  await until(() => !has('first'));
  assert.deepEqual((await stop()).refused, new Map());
  assert.ok(has('second'));
});

test('a key that the cluster refuses is reported until it is accepted', async (t) => {
  const server = await FakePrimary.start(t);
  const cluster = await startCluster(t, 200);
  await server.write('RPUSH', 'a', 'x'.repeat(201));
  await server.write('RPUSH', 'b', 'x'.repeat(201));
  const { stop } = startFollower(t, server, cluster);
  await server.write('SET', 'c', '1');
  await until(() => valueIn(cluster, 'c') === '1');
  await server.write('SET', 'b', '1');
  await until(() => valueIn(cluster, 'b') === '1');
  const { refused } = await stop();
  assert.deepEqual([...refused.keys()], ['0/a']);
  assert.match(refused.get('0/a') ?? '', /200 bytes/);
});

test('a key with an invalid name is reported until the server lacks it, and affects no other key', async (t) => {
  const [server, cluster] = await bothSides(t);
  await cluster.request('PUT', '/kv/@db1%2Fgone', { body: 'own' });
  await server.write('SET', 'first', '1');
  const { stop } = startFollower(t, server, cluster, false);
  await until(() => valueIn(cluster, 'first') === '1');
  await server.write('SET', '@db1/kept', '1');
  await server.write('SET', '@db1/gone', '1');
  await server.write('DEL', '@db1/gone');
  await server.write('SET', 'last', '1');
  await until(() => valueIn(cluster, 'last') === '1');
  assert.deepEqual([...(await stop()).refused.keys()], ['0/@db1/kept']);
  assert.deepEqual([valueIn(cluster, '@db1/gone'), valueIn(cluster, '@db1/kept')], ['own', undefined]);
});

test('both sides are compared key by key, and differences are named [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const address = (port: number): RedisServer => ({ address: { host: '127.0.0.1', port } });
  using there = new DatabaseClients(address(server.port));
  using here = await NodeClients.open({ findNode: () => Promise.resolve(address(cluster.port)) });
  const setHere = async (...words: string[]): Promise<unknown> =>
    (await here.redisClients.get(0)).callOrThrow(...words);
  for (const command of [
    'SET same 1',
    'HSET h a 1 b 2',
    'SADD s x y',
    'SET value 1',
    'SET missing 1',
    'RPUSH type 1',
  ])
    await server.run(...command.split(' '));
  await server.run('SET', 'expiry', '1', 'PX', '1000000');
  for (const command of [
    'SET same 1',
    'HSET h b 2 a 1',
    'SADD s y x',
    'SET value 2',
    'SET extra 1',
    'SET type 1',
    'SET expiry 1',
  ])
    await setHere(...command.split(' '));
  // One reply says that the node is overloaded.
  cluster.node.read = () => {
    cluster.node.read = undefined;
    return Promise.resolve(quorumNotMet);
  };
  // The server's clock stands still, so its `PTTL` would name a later time in each comparison.
  t.mock.timers.enable({ apis: ['Date'], now: Date.now() });
  const found: Record<string, string> = {};
  const counts = await compareStores({
    ...{ server: there, cluster: here, task: new LongTask(), pausesMs: [0, 0] },
    onDifference: (key, reason) => void (found[formatKey(key)] = reason),
  });
  assert.deepEqual(counts, { equal: 3, different: 5, inconclusive: 0 });
  assert.deepEqual(found, {
    '"value"': 'has a different value in the cluster',
    '"missing"': 'is missing from the cluster',
    '"extra"': 'exists only in the cluster',
    '"type"': 'has a different type in the cluster',
    '"expiry"': 'has a different expiry time in the cluster',
  });
});

test('the copy is incomplete if the server dies before its changed keys are read [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { stop, shown } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  let isAsked = false;
  server.intercept = ([name]) => (name === 'DUMP' ? new Promise(() => (isAsked = true)) : undefined);
  server.propagate('SET', 'a', '1');
  await until(() => isAsked);
  server.stop();
  assert.equal((await stop()).isSynced, false);
});

test('a comparison fails over to another node when its node stops [slow]', async (t) => {
  const server = await FakePrimary.start(t);
  const [ended, other] = [await startCluster(t), await startCluster(t)];
  await server.run('SET', 'a', '1');
  await other.request('PUT', '/kv/a', { body: '1' });
  let node = ended;
  using there = new DatabaseClients({ address: { host: '127.0.0.1', port: server.port } });
  using cluster = await NodeClients.open({
    findNode: () => Promise.resolve({ address: { host: '127.0.0.1', port: node.port } }),
    retryTimeoutMs: 10,
  });
  node = other;
  await ended.stop();
  for (const socket of ended.sockets) socket.destroy();
  const onDifference = (_: unknown, reason: string): void => assert.fail(reason);
  const counts = await compareStores({ server: there, cluster, task: new LongTask(), onDifference });
  assert.deepEqual(counts, { equal: 1, different: 0, inconclusive: 0 });
});

test('when a node stops, changes are written through another node [slow]', async (t) => {
  const server = await FakePrimary.start(t);
  const [ended, cluster] = [await startCluster(t), await startCluster(t)];
  await server.write('SET', 'a', '1');
  let node = ended;
  const task = new LongTask();
  task.show = () => undefined;
  const result = follow({
    server: { address: { host: '127.0.0.1', port: server.port } },
    findNode: () => Promise.resolve({ address: { host: '127.0.0.1', port: node.port } }),
    ...{ task, folder: tmpdir(), deleteExtra: false, retryTimeoutMs: 10 },
  });
  await until(() => valueIn(ended, 'a') === '1');
  node = cluster;
  await ended.stop();
  for (const socket of ended.sockets) socket.destroy();
  await server.write('SET', 'b', '2');
  await server.write('RPUSH', 'l', '2');
  await until(() => valueIn(cluster, 'b') === '2' && cluster.node.records.has('l'));
  task.isInterrupted = true;
  assert.deepEqual((await result).refused, new Map());
});

test('following fails if the server was never reached, or refuses replication', async (t) => {
  const [server, cluster] = await bothSides(t);
  const options = {
    findNode: () => Promise.resolve({ address: { host: '127.0.0.1', port: cluster.port } }),
    ...{ task: new LongTask(), folder: tmpdir(), deleteExtra: false },
  };
  const address = { host: '127.0.0.1', port: server.port };
  const login = { password: 'x' };
  await assert.rejects(follow({ ...options, server: { address, login } }), /rejected AUTH/);
  await assert.rejects(
    follow({ ...options, server: { address: { ...address, port: 1 } } }),
    /cannot be reached/,
  );
});
