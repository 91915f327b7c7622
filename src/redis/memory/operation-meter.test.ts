import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { createBudget, exhaust } from '../../../test/support/frontends/reply-budgets.ts';
import { until } from '../../../test/support/frontends/test-harness.ts';
import { parseReply } from '../../../test/support/redis/command-keys.ts';
import { call, multibulk, next, startRedisHarness } from '../../../test/support/redis/test-harness.ts';

const items = Array.from({ length: 400 }, (_, at) => String(at).padEnd(1_000, '.'));
const large = 'v'.repeat(400_000);

/** A node with a list, a hash, a set, a sorted set, a stream and strings of 400 kB each. */
async function filled(context: TestContext, waitMsMax?: number, unorderedPrefixes: readonly string[] = []) {
  const [replyBudget, argumentBudget] = [createBudget(4 << 20, waitMsMax), createBudget(4 << 20, waitMsMax)];
  const harness = await startRedisHarness(context, {
    replyBudget,
    argumentBudget,
    groups: ['{}'],
    unorderedPrefixes,
  });
  const client = await harness.connect();
  const commands = [
    ['RPUSH', 'list', ...items],
    ['RPUSH', '{g}list', ...items],
    ['HSET', 'hash', ...items.flatMap((item, at) => [`f${at}`, item])],
    ['SADD', 'set', ...items],
    ['ZADD', 'zset', ...items.flatMap((item, at) => [String(at), item])],
    ['XADD', 'stream', '1-1', ...items],
    ['MSET', 'text', large, '{g}text', large],
  ];
  for (const args of commands) {
    client.send(multibulk(...args));
    assert.doesNotMatch(await client.reply(), /^-/);
  }
  return { harness, client, replyBudget, argumentBudget };
}

const reads = [
  'GET text',
  'GET {g}text',
  'MGET text missing text',
  'MGET {g}text {g}missing',
  'GETRANGE text 0 -1',
  'GETEX text',
  'LRANGE list 0 -1',
  'HGETALL hash',
  'HSCAN hash 0 COUNT 1000',
  'SMEMBERS set',
  'SUNION set set',
  'ZRANGE zset 0 -1 REV WITHSCORES',
  'SORT list ALPHA',
  'DUMP hash',
  'XRANGE stream - +',
  'XREAD STREAMS stream 0',
  'XREAD BLOCK 0 STREAMS stream 0',
  `EVAL "return redis.call('LRANGE', KEYS[1], 0, -1)" 1 list`,
  `EVAL_RO "return redis.call('GET', KEYS[1])" 1 text`,
];

test('every kind of large reply waits for the budget, is then the same reply, and returns its memory [slow]', async (context) => {
  const { harness, client, replyBudget } = await filled(context);
  const other = await harness.connect();
  for (const command of reads) {
    const expected = await call(client, command);
    assert.ok(JSON.stringify(expected).length > 400_000, command);
    await until(() => replyBudget.reservedBytes === 0);
    const free = exhaust(replyBudget);
    const waiting = call(client, command);
    await until(() => replyBudget.waiterCount === 1);
    assert.equal(await call(other, 'HGET hash f1'), items[1], 'a small reply does not wait');
    assert.equal(await call(other, 'LSET list 0 ' + items[0]), 'OK', 'the waiting command holds no key');
    free();
    assert.deepEqual(await waiting, expected, command);
  }
  await until(() => replyBudget.reservedBytes === 0);
});

test('an update that waits for memory takes effect once, and later updates of its connection do not overtake it', async (context) => {
  const { harness, client, replyBudget } = await filled(context);
  const pop = "redis.call('INCR', '{g}runs') return redis.call('LPOP', KEYS[1], 300)";
  for (const [key, first] of [
    ['list', multibulk('LPOP', 'list', '300')],
    ['{g}list', multibulk('EVAL', pop, '1', '{g}list')],
  ] as const) {
    const later =
      key === 'list'
        ? multibulk('LPOP', key)
        : multibulk('EVAL', "return redis.call('LPOP', KEYS[1])", '1', key);
    const free = exhaust(replyBudget);
    client.send(Buffer.concat([later, first, later, later]));
    await until(() => replyBudget.waiterCount === 1);
    assert.equal(await harness.call('LLEN', key), ':399\r\n');
    free();
    const replies = (await client.replies(4)).map(parseReply);
    assert.deepEqual(replies, [items[0], items.slice(1, 301), items[301], items[302]]);
  }
  assert.equal(await call(client, 'GET {g}runs'), '1');
});

test('at the deadline, a transaction, a script and a pop are refused, and have changed nothing [slow]', async (context) => {
  const { client, replyBudget } = await filled(context, 20);
  const release = exhaust(replyBudget);
  const refused = /^-BUSY this node has no memory for a large reply/;
  for (const command of ['MULTI', 'INCR count', 'LRANGE list 0 -1']) await call(client, command);
  for (const command of [
    'EXEC',
    `EVAL "redis.call('INCR', 'count') return redis.pcall('LRANGE', 'list', 0, -1)" 1 count`,
    'LPOP list 400',
    'BLMPOP 0 1 list LEFT COUNT 400',
    'LMPOP 1 list LEFT COUNT 400',
    'GETDEL text',
  ])
    assert.match(String(await call(client, command)), refused, command);
  release();
  assert.deepEqual([await call(client, 'EXISTS count text'), await call(client, 'LLEN list')], [1, 400]);
});

test('a script whose trial read gets no memory is refused, instead of waiting for ever', async (context) => {
  const { client, replyBudget } = await filled(context, 20);
  exhaust(replyBudget);
  assert.match(String(await call(client, `EVAL "return redis.call('GET', KEYS[1])" 1 text`)), /^-BUSY /);
});

test('a client that pipelines large reads and never reads holds only its share [slow]', async (context) => {
  const { harness, client, replyBudget } = await filled(context);
  const slow = await harness.connect();
  slow.socket.pause();
  slow.send(Buffer.concat(Array.from({ length: 200 }, () => multibulk('HGETALL', 'hash'))));
  await until(() => harness.sockets.at(-1)?.writableNeedDrain === true);
  assert.deepEqual(await call(client, 'LRANGE list 0 -1'), items);
  assert.equal(harness.counts.get('redis.disconnected.not_reading'), undefined);
  await until(() => replyBudget.reservedBytes <= 2 * replyBudget.connectionBytesMax);
  slow.close();
  await until(() => replyBudget.reservedBytes === 0);
});

test('a long request is parsed only once its arguments have memory', async (context) => {
  const { harness, client, argumentBudget } = await filled(context);
  const free = exhaust(argumentBudget);
  client.send(
    Buffer.concat([
      multibulk('SADD', 'many', ...Array.from({ length: 5_000 }, (_, at) => String(at))),
      multibulk('SCARD', 'many'),
    ]),
  );
  await until(() => argumentBudget.waiterCount === 1);
  assert.equal(await harness.call('SADD', 'few', ...items.slice(0, 100)), ':100\r\n');
  free();
  assert.deepEqual([await next(client), await next(client)], [5_000, 5_000]);
  assert.equal(argumentBudget.reservedBytes, 0);
});

test('a long request without memory is refused at the deadline, and the connection stays usable', async (context) => {
  const { client, argumentBudget } = await filled(context, 20);
  exhaust(argumentBudget);
  client.send(
    Buffer.concat([
      multibulk('SADD', 'many', ...Array.from({ length: 5_000 }, (_, at) => String(at))),
      multibulk('SCARD', 'many'),
    ]),
  );
  assert.match(String(await next(client)), /^-BUSY this node has no memory for the arguments/);
  assert.equal(await next(client), 0);
});

// An unordered read runs before the merge, and any other after it.
for (const order of ['ordered', 'unordered'])
  test(`${order} reads that wait for memory between the members of a merge are answered, and so are members that need memory [slow]`, async (context) => {
    const { client, replyBudget } = await filled(context, undefined, order === 'ordered' ? [] : ['text']);
    for (const [index, read] of ['GET text', 'GETRANGE text 0 -1'].entries()) {
      const free = exhaust(replyBudget);
      const pipeline = ['INCR n', 'RPUSH a x', 'RPUSH b x', read, 'RPUSH c x', 'GETEX text', 'RPUSH d x'];
      client.send(Buffer.concat(pipeline.map((request) => multibulk(...request.split(' ')))));
      await until(() => replyBudget.waiterCount === 1);
      free();
      const count = index + 1;
      assert.deepEqual((await client.replies(7)).map(parseReply), [
        count,
        count,
        count,
        large,
        count,
        large,
        count,
      ]);
    }
    await until(() => replyBudget.reservedBytes === 0);
  });
