import assert from 'node:assert/strict';
import { test } from 'node:test';
import { accessWith } from '../../../../test/support/access/known-users.ts';
import { valueOfReply } from '../../../../test/support/redis/command-keys.ts';
import { ask, multibulk, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';

test('the permissions of a user apply to stored key names, which include the database prefix', async (context) => {
  const { access } = accessWith({
    cache: { write: ['@db1/'] },
    shop: { write: ['cart/'], read: ['@db1/open/'] },
  });
  const { connect } = await startRedisHarness(context, { access });
  const [cache, shop] = [await connect(), await connect()];
  const denied = '-NOPERM No permissions to access a key';
  await ask(cache, 'AUTH cache cache-token');
  assert.equal(await ask(cache, 'SET a 1'), denied);
  assert.equal(await ask(cache, 'SELECT 1'), 'OK');
  assert.equal(await ask(cache, 'MSET a 1 open/b 2 cart/c 3'), 'OK');
  assert.equal(await ask(cache, 'DBSIZE'), 3);
  assert.equal(await ask(cache, 'RPUSH list x'), 1);
  assert.deepEqual(await ask(cache, 'BLPOP list 0'), ['list', 'x']);

  await ask(shop, 'AUTH shop shop-token');
  assert.equal(await ask(shop, 'SET cart/c 1'), 'OK');
  await ask(shop, 'SELECT 1');
  for (const request of ['SET cart/c 1', 'GET a', 'INCR open/b'])
    assert.equal(await ask(shop, request), denied);
  assert.equal(await ask(shop, 'GET open/b'), '2');
  assert.deepEqual(await ask(shop, 'KEYS *'), ['open/b']);
  assert.deepEqual(await ask(shop, 'SCAN 0 COUNT 100'), ['0', ['open/b']]);
});

test('a script or transaction stays in its database, and gets an error if it selects another', async (context) => {
  const { connect } = await startRedisHarness(context);
  const client = await connect();
  await ask(client, 'SELECT 1');
  const evaluate = async (script: string, ...rest: readonly string[]): Promise<unknown> => {
    client.send(multibulk('EVAL', script, ...rest));
    return valueOfReply(await client.reply());
  };
  assert.equal(
    await evaluate("redis.call('SELECT', 1) return redis.call('SET', KEYS[1], 'x').ok", '1', 'a'),
    'OK',
  );
  assert.match(String(await evaluate("return redis.call('SELECT', 0)", '1', 'a')), /SELECT is not possible/);
  assert.match(String(await evaluate("return redis.call('SELECT', 0)", '0')), /SELECT is not possible/);
  await ask(client, 'MULTI');
  await ask(client, 'SELECT 1');
  await ask(client, 'GET a');
  assert.deepEqual(await ask(client, 'EXEC'), ['OK', 'x']);
});

test('FLUSHDB deletes the keys of one database, and FLUSHALL those of all', async (context) => {
  const { connect, node } = await startRedisHarness(context, { mayFlush: true });
  const client = await connect();
  for (const index of [0, 1, 2]) {
    await ask(client, `SELECT ${index}`);
    await ask(client, 'MSET a 1 b 2');
  }
  const keys = async (index: number): Promise<unknown> => {
    await ask(client, `SELECT ${index}`);
    return await ask(client, 'DBSIZE');
  };
  await ask(client, 'SELECT 1');
  await ask(client, 'FLUSHDB');
  assert.deepEqual([await keys(0), await keys(1), await keys(2)], [2, 0, 2]);
  await ask(client, 'SELECT 0');
  await ask(client, 'FLUSHDB');
  assert.deepEqual([await keys(0), await keys(2)], [0, 2]);
  await ask(client, 'SELECT 1');
  await ask(client, 'FLUSHALL');
  assert.equal(await keys(2), 0);
  assert.ok([...node.records.values()].every(({ version }) => version.tombstone));
});

test('a transaction may flush all keys, in order with the commands before and after the flush', async (context) => {
  const { connect } = await startRedisHarness(context, { mayFlush: true });
  const [client, other] = [await connect(), await connect()];
  const together = async (...requests: readonly string[]): Promise<unknown> => {
    for (const request of ['MULTI', ...requests]) await ask(client, request);
    return await ask(client, 'EXEC');
  };
  assert.deepEqual(await together('FLUSHALL'), ['OK']);
  assert.deepEqual(await together('SET a 1', 'GET a', 'FLUSHDB', 'GET a', 'SET b 2', 'FLUSHALL now'), [
    ...['OK', '1', 'OK', null, 'OK'],
    '-ERR syntax error',
  ]);
  assert.deepEqual(await ask(client, 'KEYS *'), ['b']);
  await ask(client, 'WATCH b');
  await ask(other, 'SET b 3');
  assert.equal(await together('FLUSHALL', 'SET c 1'), null);
  assert.deepEqual(await ask(client, 'KEYS *'), ['b']);
});

test('INFO counts the keys of each database', async (context) => {
  const { access } = accessWith({ ops: { isAdmin: true }, shop: { read: ['cart/', '@db2/cart/'] } });
  const { connect } = await startRedisHarness(context, { access });
  const keyspaceFor = async (name: string): Promise<readonly string[]> => {
    const client = await connect();
    await ask(client, `AUTH ${name} ${name}-token`);
    await ask(client, 'SELECT 1');
    return String(await ask(client, 'INFO keyspace')).match(/^db\d+:keys=\d+,expires=\d+/gm) ?? [];
  };
  const client = await connect();
  await ask(client, 'AUTH ops ops-token');
  for (const [index, requests] of [['SET a 1'], [], ['SET cart/a 1 EX 100', 'SET b 1']].entries()) {
    await ask(client, `SELECT ${index}`);
    for (const request of requests) await ask(client, request);
  }
  assert.deepEqual(await keyspaceFor('ops'), ['db0:keys=1,expires=0', 'db2:keys=2,expires=1']);
  assert.deepEqual(await keyspaceFor('shop'), ['db2:keys=1,expires=1']);
});

test('a blocked client is woken only by a write in its own database', async (context) => {
  const { connect, node } = await startRedisHarness(context);
  const [waiting, other] = [await connect(), await connect()];
  await ask(waiting, 'SELECT 3');
  waiting.send(multibulk('BLPOP', 'jobs', '0'));
  while (node.watchers.size === 0) await ask(other, 'PING');
  await ask(other, 'RPUSH jobs zero');
  await ask(other, 'SELECT 3');
  await ask(other, 'RPUSH jobs three');
  assert.deepEqual(valueOfReply(await waiting.reply()), ['jobs', 'three']);
  const list = String(await ask(other, 'CLIENT LIST'));
  assert.equal(list.match(/ db=3 /g)?.length, 2);
});
