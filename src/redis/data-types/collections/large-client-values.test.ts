/** Large collections behave like small ones in type checks, expiry, blocking and deletion. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { startRedisHarness } from '../../../../test/support/redis/test-harness.ts';

const items = Array.from({ length: 3_000 }, (_, index) => `item ${index}`);

test('a large list is not a string, keeps its expiry, and serves blocked clients', async (t) => {
  const { node, call } = await startRedisHarness(t);
  assert.equal(await call('RPUSH', 'list', ...items), ':3000\r\n');
  assert.ok((await node.records.list()).some(({ isTree }) => isTree));
  assert.match(await call('GET', 'list'), /^-WRONGTYPE /);
  assert.match(await call('APPEND', 'list', 'a'), /^-WRONGTYPE /);
  assert.match(await call('HGET', 'list', 'a'), /^-WRONGTYPE /);
  assert.equal(await call('MGET', 'list'), '*1\r\n$-1\r\n');
  assert.equal(await call('TYPE', 'list'), '+list\r\n');
  assert.equal(await call('EXISTS', 'list'), ':1\r\n');
  assert.equal(await call('DBSIZE'), ':1\r\n');
  assert.equal(await call('SCAN', '0', 'TYPE', 'list'), '*2\r\n$1\r\n0\r\n*1\r\n$4\r\nlist\r\n');
  assert.equal(await call('SCAN', '0', 'TYPE', 'string'), '*2\r\n$1\r\n0\r\n*0\r\n');
  assert.equal(await call('EXPIRE', 'list', '100'), ':1\r\n');
  assert.equal(await call('BLPOP', 'list', '0'), '*2\r\n$4\r\nlist\r\n$6\r\nitem 0\r\n');
  assert.equal(await call('TTL', 'list'), ':100\r\n');
  const script = 'redis.call("RPUSH", KEYS[1], "last"); return redis.call("LRANGE", KEYS[1], -2, -1)';
  assert.equal(await call('EVAL', script, '1', 'list'), '*2\r\n$9\r\nitem 2999\r\n$4\r\nlast\r\n');
  assert.equal(await call('LLEN', 'list'), ':3000\r\n');
  node.wallMs += 100_000;
  assert.equal(await call('LLEN', 'list'), ':0\r\n');
  assert.equal(await call('RPUSH', 'list', 'new'), ':1\r\n');
});

test('a large collection that is emptied or replaced leaves nothing behind', async (t) => {
  const { call } = await startRedisHarness(t);
  await call('SADD', 'set', ...items);
  assert.equal(await call('SREM', 'set', ...items), ':3000\r\n');
  assert.equal(await call('EXISTS', 'set'), ':0\r\n');
  await call('SADD', 'set', ...items);
  assert.equal(await call('SET', 'set', 'text'), '+OK\r\n');
  assert.equal(await call('GET', 'set'), '$4\r\ntext\r\n');
});
