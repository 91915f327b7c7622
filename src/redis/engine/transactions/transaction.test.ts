import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientLimits } from '../../../serving/client-limits.ts';
import { mockFastCpuTime } from '../../../../test/support/redis/cpu-time.ts';
import {
  call,
  multibulk,
  next,
  startRedisHarness,
  type RedisHarness,
} from '../../../../test/support/redis/test-harness.ts';
import { quorumNotMet } from '../../../../test/support/node/intercepted-requests.ts';
import { startTestNode } from '../../../../test/support/node/test-node.ts';

/** Sends calls between `MULTI` and `EXEC`; returns the reply to `EXEC`. */
async function transact(harness: RedisHarness, ...calls: readonly string[]): Promise<string> {
  const client = await harness.connect();
  const requests = ['MULTI', ...calls, 'EXEC'].map((call) => multibulk(...call.split(' ')));
  client.send(Buffer.concat(requests));
  const replies = await client.replies(requests.length);
  client.close();
  return replies.at(-1) ?? '';
}

test('"one-key" refuses multi-key transactions, and allows single-key transactions and single commands', async (context) => {
  const harness = await startRedisHarness(context, { transactions: 'one-key' });
  assert.match(
    await transact(harness, 'SET a 1', 'SET b 1'),
    /^-CROSSSLOT .* "redisTransactions" in nodes\.json/,
  );
  assert.equal(await transact(harness, 'SET a 1', 'INCR a'), '*2\r\n+OK\r\n:2\r\n');
  assert.equal(await transact(harness, 'MSET a 1 b 1'), '*1\r\n+OK\r\n');
});

test('a transaction of plain commands on several keys is atomic, unless the nodes file says "batch"', async (context) => {
  for (const transactions of ['all', 'batch'] as const) {
    const harness = await startRedisHarness(context, { transactions });
    assert.equal(await transact(harness, 'SET a 1', 'SET b 1'), '*2\r\n+OK\r\n+OK\r\n');
    assert.equal(harness.node.puts.length, transactions === 'all' ? 0 : 2);
    assert.equal(await transact(harness, 'INCR a', 'INCR b'), '*2\r\n:2\r\n:2\r\n');
  }
});

test('a transaction of scripts that declare no keys is atomic too', async (context) => {
  const harness = await startRedisHarness(context);
  const client = await harness.connect();
  const scripts = ['return 1', `return redis.call('INCR', 'a')`, `return redis.call('INCR', 'b')`];
  const calls = scripts.map((script) => multibulk('EVAL', script, '0'));
  client.send(Buffer.concat([multibulk('MULTI'), ...calls, multibulk('EXEC')]));
  assert.equal((await client.replies(5)).at(-1), '*3\r\n:1\r\n:1\r\n:1\r\n');
  const [first, second] = ['a', 'b'].map((key) => harness.node.records.get(key)?.version.dot);
  assert.ok(first !== undefined);
  assert.deepEqual(first, second);
});

test('the commands of a transaction are limited to the size of one request in total', async (context) => {
  const harness = await startRedisHarness(context, { limits: { requestBytesMax: 1_000 } });
  const calls = Array.from({ length: 5 }, () => 'SET a 1');
  assert.match(await transact(harness, ...calls), /^\*5/);
  assert.match(await transact(harness, ...calls, 'SET a 2'), /^-EXECABORT/);
  assert.equal(await harness.call('GET', 'a'), '$1\r\n1\r\n');
  assert.equal(harness.frontend.stats.requestBytes, 0);
});

test('a transaction whose replies are too large, or that takes too long, changes nothing', async (context) => {
  const harness = await startRedisHarness(context);
  const { node } = harness;
  await node.put({ key: Buffer.from('long'), value: Buffer.alloc(1 << 20, 'x') });
  const gets = Array.from({ length: 33 }, () => 'GET long');
  assert.match(
    await transact(harness, 'APPEND long y', ...gets),
    /^-ERR .*replies .* exceed the limit of 33554432 bytes/,
  );

  const startMs = node.wallMs;
  let reads = 0;
  node.wallNow = () => startMs + reads++;
  mockFastCpuTime(context);
  const increments = Array.from({ length: 400 }, () => 'INCR n');
  assert.match(await transact(harness, ...increments), /^-ERR .* may take 30 s of CPU time/);
  assert.equal(await harness.call('GET', 'n'), '$-1\r\n');
  assert.equal(await harness.call('STRLEN', 'long'), ':1048576\r\n');
});

test('other clients are answered while a long transaction runs', async (context) => {
  const harness = await startRedisHarness(context);
  const { node } = harness;
  const startMs = node.wallMs;
  let reads = 0;
  node.wallNow = () => startMs + reads++;
  const answered: string[] = [];
  const other = await harness.connect();
  const change = node.updateKeys.bind(node);
  node.updateKeys = (request) => {
    void call(other, 'PING').then((reply) => answered.push(String(reply)));
    return change(request);
  };
  const increments = Array.from({ length: 2_000 }, () => 'INCR n');
  answered.push((await transact(harness, ...increments)).slice(0, 5));
  assert.deepEqual(answered, ['PONG', '*2000']);
  assert.equal(await harness.call('GET', 'n'), '$4\r\n2000\r\n');
});

test('a batch stops reading once its replies are too large, but still writes', async (context) => {
  const node = await startTestNode(context, { valueBytesMax: clientLimits.clientOutputBytesMax });
  const harness = await startRedisHarness(context, { node, transactions: 'batch' });
  await node.put({ key: Buffer.from('a'), value: Buffer.alloc(clientLimits.clientOutputBytesMax / 2 + 1) });
  const calls = ['GET a', 'GET a', 'GET a', 'SET c 1'].map((call) =>
    call.split(' ').map((arg) => Buffer.from(arg)),
  );
  const replies = await harness.frontend.gateway.run({
    calls,
    isTransaction: true,
    user: undefined,
    address: 'here',
    client: undefined,
  });
  assert.match(
    replies.subarray(-200).toString(),
    /-ERR command not executed: earlier replies.*\r\n\+OK\r\n$/,
  );
  assert.equal(node.gets.length, 2);
});

test('a read-only transaction sees all keys of the key group that its scripts access', async (context) => {
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  await harness.call('MSET', '{a}1', 'one', '{a}2', 'two');
  const script = 'EVAL_RO return(redis.call("GET","{a}2")) 1 {a}1';
  assert.equal(await transact(harness, script, 'GET {a}1'), '*2\r\n$3\r\ntwo\r\n$3\r\none\r\n');
});

test('a single-key transaction publishes only if its update takes effect', async (context) => {
  const harness = await startRedisHarness(context);
  const reader = await harness.connect();
  await call(reader, 'SUBSCRIBE news');
  harness.node.updateOverride = () =>
    Promise.resolve({ kind: 'refused', code: 'QUORUM_NOT_MET', message: 'No.' });
  assert.match(await transact(harness, 'PUBLISH news lost', 'INCR a'), /^-TRYAGAIN /);
  harness.node.updateOverride = undefined;
  assert.equal(await transact(harness, 'PUBLISH news told', 'INCR a'), '*2\r\n:1\r\n:1\r\n');
  assert.deepEqual(await next(reader), ['message', 'news', 'told']);
});

test('SORT sees the order of a sorted set that changed in the same transaction', async (context) => {
  const harness = await startRedisHarness(context);
  const calls = ['ZADD z 2 b 1 c', 'SORT z BY nosort', 'SORT z BY nosort DESC'];
  assert.equal(
    await transact(harness, ...calls),
    '*3\r\n:2\r\n*2\r\n$1\r\nc\r\n$1\r\nb\r\n*2\r\n$1\r\nb\r\n$1\r\nc\r\n',
  );
});

test('an error that occurs before a command changes anything is its reply, and the other commands run [slow]', async (context) => {
  const harness = await startRedisHarness(context);
  const scores = Array.from({ length: 5_000 }, (_, member) => `1 ${member}`).join(' ');
  const wrong = ['SET b 1 NX XX', 'SET b 1 EX', 'EVAL syntax( 0', 'EVAL #!unknown 0', `ZADD b ${scores} x y`];
  for (const call of wrong) {
    const reply = await transact(harness, 'SET a 1', call, 'INCR a', 'EXISTS b');
    assert.match(reply, /^\*4\r\n\+OK\r\n-ERR .*\r\n:2\r\n:0\r\n$/, call.slice(0, 20));
  }
});

test('a subcommand that is unknown, or has a wrong number of arguments, aborts its transaction', async (context) => {
  const harness = await startRedisHarness(context);
  for (const call of ['XGROUP CREATE s', 'OBJECT ENCODING', 'CLIENT NOTHING', 'CONFIG GET', 'SCRIPT LOAD'])
    assert.match(await transact(harness, 'SET a 1', call), /^-EXECABORT /, call);
  assert.equal(await harness.call('EXISTS', 'a'), ':0\r\n');
});

test('XREADGROUP consumes nothing from one stream if it fails on another', async (context) => {
  const harness = await startRedisHarness(context);
  await transact(
    harness,
    'XADD s 1-1 a 1',
    'XGROUP CREATE s g 0',
    'XGROUP CREATE t g 0 MKSTREAM',
    'SET text x',
  );
  for (const streams of ['s missing > >', 's text > >', 's t > $', 's t > x'])
    assert.match(await transact(harness, `XREADGROUP GROUP g c STREAMS ${streams}`, 'PING'), /^\*2\r\n-/);
  assert.match(await transact(harness, 'XREADGROUP GROUP g c STREAMS s >'), /1-1/);
});

test('a key that WATCH could not read counts as changed', async (context) => {
  const { node, connect } = await startRedisHarness(context);
  const [client, rival] = [await connect(), await connect()];
  const withdraw = async (): Promise<unknown> => {
    await call(client, 'MULTI');
    await call(client, 'SET balance 90');
    return await call(client, 'EXEC');
  };
  node.read = () => Promise.resolve(quorumNotMet);
  assert.match(String(await call(client, 'WATCH balance')), /^-NOQUORUM/);
  node.read = undefined;
  await call(rival, 'SET balance 50');
  assert.equal(await withdraw(), null);
  assert.equal(await call(client, 'GET balance'), '50');
  assert.equal(await call(client, 'WATCH balance'), 'OK');
  assert.deepEqual(await withdraw(), ['OK']);
});
