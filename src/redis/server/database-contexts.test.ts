import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createAccess } from '../../../test/support/access/known-users.ts';
import { parseReply } from '../../../test/support/redis/command-keys.ts';
import { call, multibulk, startRedisHarness } from '../../../test/support/redis/test-harness.ts';

test('the permissions of a user apply to stored key names, which include the database prefix', async (context) => {
  const { access } = createAccess({
    cache: { write: ['@db1/'] },
    shop: { write: ['cart/'], read: ['@db1/open/'] },
  });
  const { connect } = await startRedisHarness(context, { access });
  const [cache, shop] = [await connect(), await connect()];
  const denied = '-NOPERM No permissions to access a key';
  await call(cache, 'AUTH cache cache-token');
  assert.equal(await call(cache, 'SET a 1'), denied);
  assert.equal(await call(cache, 'SELECT 1'), 'OK');
  assert.equal(await call(cache, 'MSET a 1 open/b 2 cart/c 3'), 'OK');
  assert.equal(await call(cache, 'DBSIZE'), 3);
  assert.equal(await call(cache, 'RPUSH list x'), 1);
  assert.deepEqual(await call(cache, 'BLPOP list 0'), ['list', 'x']);

  await call(shop, 'AUTH shop shop-token');
  assert.equal(await call(shop, 'SET cart/c 1'), 'OK');
  await call(shop, 'SELECT 1');
  for (const request of ['SET cart/c 1', 'GET a', 'INCR open/b'])
    assert.equal(await call(shop, request), denied);
  assert.equal(await call(shop, 'GET open/b'), '2');
  assert.deepEqual(await call(shop, 'KEYS *'), ['open/b']);
  assert.deepEqual(await call(shop, 'SCAN 0 COUNT 100'), ['0', ['open/b']]);
});

test('a script or transaction stays in its database, and gets an error if it selects another', async (context) => {
  const { connect } = await startRedisHarness(context);
  const client = await connect();
  await call(client, 'SELECT 1');
  const evaluate = async (script: string, ...rest: readonly string[]): Promise<unknown> => {
    client.send(multibulk('EVAL', script, ...rest));
    return parseReply(await client.reply());
  };
  assert.equal(
    await evaluate("redis.call('SELECT', 1) return redis.call('SET', KEYS[1], 'x').ok", '1', 'a'),
    'OK',
  );
  assert.match(String(await evaluate("return redis.call('SELECT', 0)", '1', 'a')), /SELECT is not possible/);
  assert.match(String(await evaluate("return redis.call('SELECT', 0)", '0')), /SELECT is not possible/);
  await call(client, 'MULTI');
  await call(client, 'SELECT 1');
  await call(client, 'GET a');
  assert.deepEqual(await call(client, 'EXEC'), ['OK', 'x']);
});

test('FLUSHDB deletes the keys of one database, and FLUSHALL those of all', async (context) => {
  const { connect, node } = await startRedisHarness(context, { mayFlush: true });
  const client = await connect();
  for (const index of [0, 1, 2]) {
    await call(client, `SELECT ${index}`);
    await call(client, 'MSET a 1 b 2');
  }
  const keys = async (index: number): Promise<unknown> => {
    await call(client, `SELECT ${index}`);
    return await call(client, 'DBSIZE');
  };
  await call(client, 'SELECT 1');
  await call(client, 'FLUSHDB');
  assert.deepEqual([await keys(0), await keys(1), await keys(2)], [2, 0, 2]);
  await call(client, 'SELECT 0');
  await call(client, 'FLUSHDB');
  assert.deepEqual([await keys(0), await keys(2)], [0, 2]);
  await call(client, 'SELECT 1');
  await call(client, 'FLUSHALL');
  assert.equal(await keys(2), 0);
  assert.ok((await node.records.list()).every(({ version }) => version.tombstone));
});

test('a transaction may flush all keys, in order with the commands before and after the flush', async (context) => {
  const { connect } = await startRedisHarness(context, { mayFlush: true });
  const [client, other] = [await connect(), await connect()];
  const together = async (...requests: readonly string[]): Promise<unknown> => {
    for (const request of ['MULTI', ...requests]) await call(client, request);
    return await call(client, 'EXEC');
  };
  assert.deepEqual(await together('FLUSHALL'), ['OK']);
  assert.deepEqual(await together('SET a 1', 'GET a', 'FLUSHDB', 'GET a', 'SET b 2', 'FLUSHALL now'), [
    ...['OK', '1', 'OK', null, 'OK'],
    '-ERR syntax error',
  ]);
  assert.deepEqual(await call(client, 'KEYS *'), ['b']);
  await call(client, 'WATCH b');
  await call(other, 'SET b 3');
  assert.equal(await together('FLUSHALL', 'SET c 1'), null);
  assert.deepEqual(await call(client, 'KEYS *'), ['b']);
});

test('INFO counts the keys of each database', async (context) => {
  const { access } = createAccess({ ops: { isAdmin: true }, shop: { read: ['cart/', '@db2/cart/'] } });
  const { connect } = await startRedisHarness(context, { access });
  const keyspaceFor = async (name: string): Promise<readonly string[]> => {
    const client = await connect();
    await call(client, `AUTH ${name} ${name}-token`);
    await call(client, 'SELECT 1');
    return String(await call(client, 'INFO keyspace')).match(/^db\d+:keys=\d+,expires=\d+/gm) ?? [];
  };
  const client = await connect();
  await call(client, 'AUTH ops ops-token');
  for (const [index, requests] of [['SET a 1'], [], ['SET cart/a 1 EX 100', 'SET b 1']].entries()) {
    await call(client, `SELECT ${index}`);
    for (const request of requests) await call(client, request);
  }
  assert.deepEqual(await keyspaceFor('ops'), ['db0:keys=1,expires=0', 'db2:keys=2,expires=1']);
  assert.deepEqual(await keyspaceFor('shop'), ['db2:keys=1,expires=1']);
});

test('a blocked client is woken only by a write in its own database', async (context) => {
  const { connect, node } = await startRedisHarness(context);
  const [waiting, other] = [await connect(), await connect()];
  await call(waiting, 'SELECT 3');
  waiting.send(multibulk('BLPOP', 'jobs', '0'));
  while (node.watchers.size === 0) await call(other, 'PING');
  await call(other, 'RPUSH jobs zero');
  await call(other, 'SELECT 3');
  await call(other, 'RPUSH jobs three');
  assert.deepEqual(parseReply(await waiting.reply()), ['jobs', 'three']);
  const list = String(await call(other, 'CLIENT LIST'));
  assert.equal(list.match(/ db=3 /g)?.length, 2);
});
