/** The follower replaces and deletes only the keys and function libraries that it has written. */

import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { test } from 'node:test';

import { runCommand } from '../../../test/e2e/run-command.ts';
import { temporaryFolder } from '../../../test/support/frontends/stored-node.ts';
import { until, type Harness } from '../../../test/support/frontends/test-harness.ts';
import { FakePrimary } from '../../../test/support/redis/fake-primary.ts';
import {
  bothSides,
  startCluster,
  startFollower,
  syncOnce,
  valueIn,
} from '../../../test/support/redis/test-follower.ts';
import { LongTask } from '../long-task.ts';
import { KeyUnavailableError, RetryingClient } from '../retrying-client.ts';
import { DatabaseClients } from './database-clients.ts';
import { follow } from './follower.ts';
import { KeySource } from './key-source.ts';
import type { RedisKey } from './store-keys.ts';

function readPosition({ port }: FakePrimary, cluster: Harness): unknown {
  return JSON.parse(valueIn(cluster, `@db0/follow/127.0.0.1:${port}`) ?? '');
}

test('a first sync names the keys that it would replace or delete, and writes nothing', async (t) => {
  const [server, cluster] = await bothSides(t);
  for (const key of ['celery', 'equal', 'jobs']) await cluster.request('PUT', `/kv/${key}`, { body: '1' });
  await server.write('SET', 'celery', '2');
  for (const key of ['equal', 'new']) await server.write('SET', key, '1');
  await assert.rejects(
    syncOnce(startFollower(t, server, cluster, false)),
    /has 1 keys .*another value.*\n {2}"celery"\n.*--db 0:3.*--accept-loss/s,
  );
  await server.write('DEL', 'celery');
  await cluster.request('DELETE', '/kv/celery');
  await assert.rejects(syncOnce(startFollower(t, server, cluster)), /would delete 1 keys .*\n {2}"jobs"\n/);
  assert.deepEqual([valueIn(cluster, 'jobs'), valueIn(cluster, 'new')], ['1', undefined]);
  const { stop, shown } = startFollower(t, server, cluster, true, true);
  await until(() => shown() !== '');
  assert.partialDeepStrictEqual(await stop(), { copiedCount: 2, deletedCount: 1 });
});

test('a first sync keeps a key of the cluster although the server deletes its own during the comparison', async (t) => {
  const [server, cluster] = await bothSides(t);
  await cluster.request('PUT', '/kv/celery', { body: 'live' });
  await server.write('SET', 'celery', 'other');
  const findMissing = Reflect.get(KeySource.prototype, 'findMissing');
  t.mock.method(KeySource.prototype, 'findMissing', async function (this: KeySource, keys: RedisKey[]) {
    const missing = await findMissing.call(this, keys);
    if (missing.length < keys.length) await server.write('DEL', 'celery');
    return missing;
  });
  const { refused } = await syncOnce(startFollower(t, server, cluster, false));
  assert.deepEqual([valueIn(cluster, 'celery'), [...refused.keys()]], ['live', ['0/celery']]);
});

test('a key of another application is neither replaced when the server creates it later, nor deleted by a later run [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  for (const key of ['celery', 'jobs']) await cluster.request('PUT', `/kv/${key}`, { body: 'live' });
  await server.write('SET', 'a', '1');
  const followBriefly = async (
    change = (): Promise<unknown> => Promise.resolve(),
  ): Promise<readonly string[]> => {
    const { stop, shown } = startFollower(t, server, cluster, false);
    await until(() => shown() !== '');
    await change();
    return [...(await stop()).refused.keys()];
  };
  assert.deepEqual(await followBriefly(() => server.write('SET', 'celery', 'other')), ['0/celery']);
  assert.deepEqual(await followBriefly(), ['0/celery']);
  await assert.rejects(syncOnce(startFollower(t, server, cluster)), /would delete 1 keys/);
  assert.deepEqual([valueIn(cluster, 'celery'), valueIn(cluster, 'jobs')], ['live', 'live']);
  await cluster.request('DELETE', '/kv/celery');
  assert.deepEqual([await followBriefly(), valueIn(cluster, 'celery')], [[], 'other']);
});

test('a key that another application creates while the follower runs is neither replaced nor deleted [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  for (const key of ['emptied', 'equal']) await server.write('SET', key, '1');
  await cluster.request('PUT', '/kv/equal', { body: '1' });
  const { stop, shown } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  await server.write('DEL', 'emptied');
  await until(() => shown().startsWith('0.0 s') && valueIn(cluster, 'emptied') === undefined);
  await server.write('SET', 'equal', '2');
  await until(() => valueIn(cluster, 'equal') === '2');
  const keys = ['deleted', 'emptied', 'replaced'];
  for (const key of keys) await cluster.request('PUT', `/kv/${key}`, { body: 'live' });
  for (const key of keys) await server.write('SET', key, 'other');
  await server.write('DEL', 'deleted');
  const { refused } = await stop();
  assert.deepEqual(
    keys.map((key) => [valueIn(cluster, key), refused.has(`0/${key}`)]),
    keys.map(() => ['live', true]),
  );
});

test('a later run neither replaces nor deletes a key that another application has created during an earlier one [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  for (const key of ['own', 'emptied']) await server.write('SET', key, '1');
  const first = startFollower(t, server, cluster);
  await until(() => first.shown() !== '');
  await server.write('DEL', 'emptied');
  await until(() => valueIn(cluster, 'emptied') === undefined);
  const keys = ['celery', 'emptied', 'jobs'];
  for (const key of keys) await cluster.request('PUT', `/kv/${key}`, { body: 'live' });
  await first.stop();
  for (const key of ['own', 'celery', 'emptied']) await server.write('SET', key, '2');
  const { refused } = await syncOnce(startFollower(t, server, cluster));
  assert.deepEqual(
    [[...refused.keys()].toSorted(), valueIn(cluster, 'own')],
    [['0/celery', '0/emptied'], '2'],
  );
  await server.write('DEL', 'celery', 'emptied');
  server.resetReplicationId();
  await assert.rejects(syncOnce(startFollower(t, server, cluster)), /would delete 3 keys/);
  assert.deepEqual(
    keys.map((key) => valueIn(cluster, key)),
    ['live', 'live', 'live'],
  );
});

test('a key that has expired between two runs is foreign once another application creates it [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  for (const key of ['own', 'lock']) await server.write('SET', key, '1');
  await syncOnce(startFollower(t, server, cluster));
  await Promise.all([server.write('DEL', 'lock'), cluster.request('DELETE', '/kv/lock')]);
  server.resetReplicationId();
  const second = startFollower(t, server, cluster);
  await until(() => second.shown() !== '');
  await cluster.request('PUT', '/kv/lock', { body: 'live' });
  await second.stop();
  for (const key of ['own', 'lock']) await server.write('SET', key, '2');
  await syncOnce(startFollower(t, server, cluster));
  assert.deepEqual([valueIn(cluster, 'own'), valueIn(cluster, 'lock')], ['2', 'live']);
});

test('a key that the cluster has refused stays owned only if the follower has written it before [slow]', async (t) => {
  const [server, cluster] = [await FakePrimary.start(t), await startCluster(t, 400)];
  await server.write('RPUSH', 'old', 'small');
  await server.write('RPUSH', 'first', 'x'.repeat(401));
  const { stop, shown } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  for (const key of ['old', 'new']) await server.write('RPUSH', key, 'x'.repeat(401));
  await until(() => /^0\.0 s.* 3 not written$/.test(shown()));
  for (const key of ['first', 'new']) await cluster.request('PUT', `/kv/${key}`, { body: 'live' });
  await server.write('DEL', 'old', 'first', 'new');
  await stop();
  assert.deepEqual(
    ['old', 'first', 'new'].map((key) => valueIn(cluster, key)),
    [undefined, 'live', 'live'],
  );
});

test('a position or a log that was briefly unavailable is saved afterwards [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { stop, shown } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  const send = Reflect.get(RetryingClient.prototype, 'send');
  const failedPaths = new Set<string>();
  t.mock.method(
    RetryingClient.prototype,
    'send',
    function (this: RetryingClient, ...args: Parameters<RetryingClient['send']>) {
      const [{ method, path }] = args;
      if (method !== 'PUT' || failedPaths.has(path)) return send.apply(this, args);
      failedPaths.add(path);
      return Promise.reject(new KeyUnavailableError('timed out'));
    },
  );
  await server.write('SET', 'a', '2');
  await until(() => failedPaths.size === 2);
  await stop();
  assert.partialDeepStrictEqual(readPosition(server, cluster), { isEnd: true });
  await server.write('SET', 'a', '3');
  await syncOnce(startFollower(t, server, cluster));
  assert.equal(valueIn(cluster, 'a'), '3');
});

test("an export leaves out the follower's state, so that it cannot pass for data in a rollback [slow]", async (t) => {
  const [server, cluster] = await bothSides(t);
  await syncOnce(startFollower(t, server, cluster));
  const { code, stderr } = await runCommand([
    'export',
    `${await temporaryFolder(t)}/rollback.resp`,
    '--format=resp',
    '--replace',
    `--addr=127.0.0.1:${cluster.port}`,
  ]);
  assert.match(stderr, /^0 keys exported\nThe export has no keys/);
  assert.equal(code, 1);
});

test('a resumed run withdraws the clean stop before it writes, and records its own however many keys are refused [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  await syncOnce(startFollower(t, server, cluster));
  await server.write('SET', 'a', '1');
  let positionAtCopy: unknown;
  server.intercept = ([name]) => {
    if (name === 'DUMP') positionAtCopy ??= readPosition(server, cluster);
    return undefined;
  };
  t.mock.method(process.stderr, 'write', () => true);
  const second = startFollower(t, server, cluster);
  await until(() => valueIn(cluster, 'a') === '1');
  await server.write('MSET', ...Array.from({ length: 1_001 }, (_, index) => [`@db1/${index}`, '1']).flat());
  assert.equal((await second.stop()).refused.size, 1_001);
  assert.partialDeepStrictEqual(positionAtCopy, { isEnd: false });
  assert.partialDeepStrictEqual(readPosition(server, cluster), { isEnd: true, isLoading: true });
});

test('a key is logged as owned before it is written', async (t) => {
  const [server, cluster] = await bothSides(t);
  const { stop, shown } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  let loggedBytes: number | undefined;
  server.intercept = ([name]) => {
    if (name === 'DUMP')
      loggedBytes = cluster.node.records.get(`@db0/follow/127.0.0.1:${server.port}/keys/0`)?.version.value
        .length;
    return undefined;
  };
  await server.write('SET', 'new', '1');
  await stop();
  assert.equal(loggedBytes, 7);
});

test('a snapshot replaces no key that another application has created since the search for collisions', async (t) => {
  const [server, cluster] = await bothSides(t);
  await server.write('RPUSH', 'celery', 'other');
  // The follower asks for the server's time just before it loads the snapshot.
  server.intercept = ([name]) =>
    name === 'TIME'
      ? cluster.request('PUT', '/kv/celery', { body: 'live' }).then(() => undefined)
      : undefined;
  const { refused } = await syncOnce(startFollower(t, server, cluster));
  assert.deepEqual([valueIn(cluster, 'celery'), [...refused.keys()]], ['live', ['0/celery']]);
});

test('a later full sync deletes no key that another application has created since the first [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  await server.write('SET', 'a', '1');
  const follower = startFollower(t, server, cluster);
  await until(() => follower.shown() !== '');
  await cluster.request('PUT', '/kv/jobs', { body: 'live' });
  server.resetReplicationId();
  server.drop();
  let failure: unknown;
  follower.result.catch((error: unknown) => (failure = error));
  await until(() => failure !== undefined || valueIn(cluster, 'jobs') === undefined);
  assert.match(String(failure), /would delete 1 keys .*\n {2}"jobs"\n/);
});

test('another server at the same address may replace none of the keys that the first one has left [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  await server.write('SET', 'celery', 'old');
  await syncOnce(startFollower(t, server, cluster));
  // The same process is recognised, although it has forgotten the stream.
  server.resetReplicationId();
  await server.write('SET', 'celery', 'first');
  await syncOnce(startFollower(t, server, cluster));
  await server.restart();
  await server.write('SET', 'celery', 'second');
  await assert.rejects(syncOnce(startFollower(t, server, cluster)), /another value.*\n {2}"celery"\n/);
  assert.equal(valueIn(cluster, 'celery'), 'first');
});

test('after an interrupted first sync, the next run may replace and delete what that one has written [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  for (const key of ['changed', 'gone']) await server.write('RPUSH', key, 'old');
  const task = new LongTask();
  task.progress = () => void (task.isInterrupted ||= cluster.node.records.has('gone'));
  const { isSynced } = await follow({
    server: { address: { host: '127.0.0.1', port: server.port } },
    findNode: () => Promise.resolve({ address: { host: '127.0.0.1', port: cluster.port } }),
    ...{ task, folder: tmpdir(), deleteExtra: true },
  });
  assert.equal(isSynced, false);
  await server.write('SET', 'changed', 'new');
  await server.write('DEL', 'gone');
  const { stop, shown } = startFollower(t, server, cluster);
  await until(() => shown() !== '');
  await stop();
  assert.deepEqual([valueIn(cluster, 'changed'), valueIn(cluster, 'gone')], ['new', undefined]);
});

test('a first sync replaces and deletes no function library of the cluster', async (t) => {
  const [server, cluster] = await bothSides(t);
  const codeOf = (result: number): string =>
    `#!lua name=shop\nredis.register_function('f', function() return ${result} end)`;
  using clients = new DatabaseClients({ address: { host: '127.0.0.1', port: cluster.port } });
  await (await clients.get(0)).callOrThrow('FUNCTION', 'LOAD', codeOf(1));
  await assert.rejects(syncOnce(startFollower(t, server, cluster)), /function library "shop"/);
  await server.write('FUNCTION', 'LOAD', codeOf(2));
  await assert.rejects(syncOnce(startFollower(t, server, cluster, false)), /function library "shop"/);
});

test('a later run replaces and deletes only the function libraries that were copied [slow]', async (t) => {
  const [server, cluster] = await bothSides(t);
  const codeOf = (name: string): string =>
    `#!lua name=${name}\nredis.register_function('${name}', function() return 1 end)`;
  using clients = new DatabaseClients({ address: { host: '127.0.0.1', port: cluster.port } });
  const client = await clients.get(0);
  await client.callOrThrow('FUNCTION', 'LOAD', codeOf('foreign'));
  await server.write('FUNCTION', 'LOAD', codeOf('copied'));
  await syncOnce(startFollower(t, server, cluster, false));
  await server.write('FUNCTION', 'DELETE', 'copied');
  await assert.rejects(syncOnce(startFollower(t, server, cluster)), /function library "foreign"/);
  await client.callOrThrow('FUNCTION', 'DELETE', 'foreign');
  await syncOnce(startFollower(t, server, cluster));
  assert.deepEqual(await client.callOrThrow('FUNCTION', 'LIST'), []);
});
