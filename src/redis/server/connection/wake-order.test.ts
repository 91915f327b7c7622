import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { RemoteHome } from '../../../../test/support/frontends/remote-home.ts';
import { splitArgs } from '../../../../test/support/redis/command-keys.ts';
import { multibulk, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { startTestNode } from '../../../../test/support/node/test-node.ts';

const pipelineOf = (requests: readonly string[]): Buffer =>
  Buffer.concat(requests.map((request) => multibulk(...splitArgs(request))));
const evalOf = (script: string, key: string): string => `EVAL "${script}" 1 ${key}`;
const increment = "return redis.call('INCR', KEYS[1])";

/** A connection whose pipelines begin with a slow write of another key. */
async function startAfterSlowWrite(context: TestContext, config?: Parameters<typeof startRedisHarness>[1]) {
  const harness = await startRedisHarness(context, config);
  const { node, frontend } = harness;
  const client = await harness.connect();
  const change = node.updateKeys.bind(node);
  const stateOf = async (): Promise<string> =>
    JSON.stringify((await node.records.list()).map(({ bytes }) => bytes));
  /** `isOvertaken` tells whether a request took effect before the slow write. `updates` has the number of keys of each later update. */
  const send = async (...requests: string[]) => {
    const slow = Promise.withResolvers<void>();
    const updates: number[] = [];
    node.updateKeys = async (asked) => {
      if (Buffer.from(asked.key).toString() === 'slow') await slow.promise;
      else updates.push(new Set([asked.key, ...(asked.keys ?? [])].map(String)).size);
      return await change(asked);
    };
    // The node replaces the intents of an earlier transaction after a delay, which would look like a write.
    while ((await node.records.list()).some(({ isIntent }) => isIntent)) {
      node.site.timers.advance(100);
      await yieldToEventLoop();
    }
    const [before, processed] = [await stateOf(), frontend.stats.commandsProcessed];
    client.send(pipelineOf(['HINCRBY slow n 1', ...requests]));
    while (frontend.stats.commandsProcessed === processed) await yieldToEventLoop();
    for (let turn = 0; turn < 20; turn++) await yieldToEventLoop();
    const isOvertaken = (await stateOf()) !== before;
    slow.resolve();
    const [, ...replies] = await client.replies(requests.length + 1);
    return { isOvertaken, replies, updates };
  };
  return { ...harness, send };
}

test('an update of any kind takes effect after the earlier writes of its connection', async (context) => {
  const { send } = await startAfterSlowWrite(context);
  for (const request of [
    ...['LPUSH q job', 'RPUSH q job', 'LPUSHX q job', 'LINSERT q BEFORE job x', 'LMOVE q r LEFT LEFT'],
    ...['ZADD z 1 job', 'ZINCRBY z 1 job', 'GEOADD z 1 1 place', 'XADD s * job 1', 'XGROUP CREATE s g 0'],
    ...[
      'SORT r ALPHA STORE t',
      'RENAME t u',
      'MOVE u 1',
      evalOf("return redis.call('LPUSH', KEYS[1], 1)", 'q'),
    ],
  ]) {
    const { isOvertaken, replies } = await send(request);
    assert.doesNotMatch(replies[0] ?? '', /^-|^:0\r/, request);
    assert.equal(isOvertaken, false, request);
  }
  for (const request of ['HSET other a 1', 'INCR n', 'LPOP q'])
    assert.equal((await send(request)).isOvertaken, false, request);
});

test('a SET or a delete takes effect after the earlier writes of its connection, unless a setting lifts that', async (context) => {
  for (const [config, mayOvertake] of [
    [{}, false],
    [{ transactions: 'batch' }, true],
    [{ unorderedPrefixes: ['k'] }, true],
    [{ unorderedPrefixes: ['other'] }, false],
  ] as const) {
    const { send } = await startAfterSlowWrite(context, config);
    for (const request of ['SET k v', 'DEL k', 'SETEX k 60 v', 'UNLINK k'])
      assert.equal((await send(request)).isOvertaken, mayOvertake, request);
  }
});

test('consecutive waking writes share one transaction, and each gets its own reply', async (context) => {
  const { send, call } = await startAfterSlowWrite(context);
  await call('SET', 'text', 'x');
  const { isOvertaken, replies, updates } = await send(
    'RPUSH a 1',
    'RPUSH text 1',
    'ZADD b 1 m',
    'RPUSH a 2',
  );
  assert.deepEqual(
    replies.map((reply) => reply.slice(0, 4)),
    [':1\r\n', '-WRO', ':1\r\n', ':2\r\n'],
  );
  assert.deepEqual({ isOvertaken, updates }, { isOvertaken: false, updates: [3] });
});

test('a request behind waking writes sees them, and a transaction has a bounded size', async (context) => {
  const { send } = await startAfterSlowWrite(context);
  const third = 'x'.repeat(clientLimits.mergeBytesMax / 3);
  const pushes = Array.from({ length: 5 }, (_, at) => `RPUSH l${at} ${at === 0 ? 'x' : third}`);
  const { replies, updates } = await send(...pushes, 'LLEN l0', 'RPUSH l0 y', 'LPOP l0 2');
  assert.deepEqual(replies.slice(-3), [':1\r\n', ':2\r\n', '*2\r\n$1\r\nx\r\n$1\r\ny\r\n']);
  assert.equal(Math.max(...updates), 3);
});

test('without atomic transactions, waking writes run singly', async (context) => {
  const { send } = await startAfterSlowWrite(context, { transactions: 'batch' });
  assert.deepEqual(await send('RPUSH a 1', 'RPUSH b 1'), {
    isOvertaken: false,
    replies: [':1\r\n', ':1\r\n'],
    updates: [1, 1],
  });
});

test('in a transaction that runs as separate commands, waking writes wait for the earlier other writes', async (context) => {
  const { node, connect } = await startRedisHarness(context, { transactions: 'batch' });
  const client = await connect();
  const change = node.updateKeys.bind(node);
  const steps: string[] = [];
  node.updateKeys = async (asked) => {
    const key = Buffer.from(asked.key).toString();
    steps.push(`start ${key}`);
    await yieldToEventLoop();
    steps.push(`end ${key}`);
    return await change(asked);
  };
  client.send(pipelineOf(['MULTI', 'HSET j1 a 1', 'ZADD q1 1 j1', 'HSET j2 a 1', 'ZADD q2 1 j2', 'EXEC']));
  assert.equal((await client.replies(6)).at(-1), `*4\r\n${':1\r\n'.repeat(4)}`);
  assert.deepEqual(steps.slice(0, 2), ['start j1', 'start j2']);
  for (const n of [1, 2]) assert.ok(steps.indexOf(`end j${n}`) < steps.indexOf(`start q${n}`), steps.join());
});

test('waking writes run singly if their transaction is refused, and never again if its outcome is unknown', async (context) => {
  const { node, connect } = await startRedisHarness(context);
  const client = await connect();
  const change = node.updateKeys.bind(node);
  let outcome: Awaited<ReturnType<typeof change<never>>>;
  node.updateKeys = async (asked) => ((asked.keys?.length ?? 0) > 0 ? outcome : await change(asked));
  const push = async (): Promise<string[]> => {
    client.send(pipelineOf(['HSET job a 1', 'RPUSH a 1', 'RPUSH b 1', 'LLEN a']));
    return (await client.replies(4)).slice(1).map((reply) => reply.split(/[ \r]/)[0] ?? '');
  };
  outcome = { kind: 'refused', code: 'OVERLOADED', message: 'too many transactions' };
  assert.deepEqual(await push(), [':1', ':1', ':1']);
  outcome = { kind: 'unknown', code: 'QUORUM_NOT_MET', attempts: [], message: 'no majority answered' };
  assert.deepEqual(await push(), ['-UNKNOWN', '-UNKNOWN', ':1']);
});

test('waking writes take effect once if their keys move to another region while they are parked', async (context) => {
  const [node, homeNode] = [await startTestNode(context), await startTestNode(context)];
  const link = new RemoteHome(node, homeNode);
  const { home } = node.members.regions;
  Object.assign(home, { hasRemoteHomes: false });
  await startRedisHarness(context, { node: homeNode });
  const client = await (await startRedisHarness(context, { node })).connect();
  const change = node.updateKeys.bind(node);
  node.updateKeys = async (asked) => {
    await yieldToEventLoop();
    const outcome = await change(asked);
    Object.assign(node.members.record, { regions: { here: 'us', home: 'eu', others: [{ name: 'eu' }] } });
    Object.assign(home, { hasRemoteHomes: true });
    return outcome;
  };
  client.send(pipelineOf(['HSET job a 1', 'RPUSH a 1', 'RPUSH b 1']));
  assert.deepEqual(await client.replies(3), [':1\r\n', ':1\r\n', ':1\r\n']);
  assert.notEqual(link.sent.length, 0);
});

test('a script on its own key waits for the earlier writes, as a script that releases a lock must', async (context) => {
  const { send } = await startAfterSlowWrite(context);
  const { isOvertaken, replies } = await send(
    evalOf(increment, 'a'),
    evalOf(increment, 'b'),
    evalOf(increment, 'b'),
  );
  assert.deepEqual({ isOvertaken, replies }, { isOvertaken: false, replies: [':1\r\n', ':1\r\n', ':2\r\n'] });
});

test('only a write of one unordered key overtakes earlier writes, and its key keeps its order', async (context) => {
  const { send } = await startAfterSlowWrite(context, { unorderedPrefixes: ['rl:'] });
  const multi = (...requests: string[]): string[] => ['MULTI', ...requests, 'EXEC'];
  for (const [expected, ...requests] of [
    [true, evalOf(increment, 'rl:a')],
    [true, ...multi('INCR rl:a', 'EXPIRE rl:a 60')],
    [true, 'ZADD rl:z 1 m'],
    [true, ...multi(evalOf(increment, 'rl:a'), 'PTTL rl:a')],
    [false, evalOf(increment, 'lock')],
    [false, evalOf(increment, 'url:a')],
    [false, `EVAL "${increment}" 2 rl:a rl:b`],
    [false, ...multi('INCR n', 'EXPIRE n 60')],
    [false, ...multi('INCR rl:m', 'MOVE rl:m 1')],
    [false, ...multi('MSET rl:a 1 rl:b 1')],
    [false, ...multi('INCR rl:a', 'INCR rl:b')],
    [false, ...multi('INCR rl:a', 'PUBLISH rl:a x')],
  ] as const)
    assert.equal((await send(...requests)).isOvertaken, expected, requests.join());
  const script = evalOf(increment, 'rl:c');
  const { replies } = await send(
    'SET rl:c 5',
    script,
    ...multi('INCR rl:c', 'INCR rl:c'),
    script,
    'GET rl:c',
  );
  assert.deepEqual(replies.slice(-3), ['*2\r\n:7\r\n:8\r\n', ':9\r\n', '$1\r\n9\r\n']);
});

test('an MGET of unordered keys is ordered against the writes of each of its keys, and no others', async (context) => {
  const { send } = await startAfterSlowWrite(context, { unorderedPrefixes: ['c:', 'slow'] });
  assert.equal((await send('MGET c:a c:b', 'INCR n')).isOvertaken, true);
  assert.equal((await send('MGET c:a other', 'INCR n')).isOvertaken, false);
  assert.equal((await send('MGET c:a slow c:b', 'INCR c:b')).isOvertaken, false);
  for (const count of [64, 65])
    assert.equal((await send(`MGET${' c:a'.repeat(count)}`, 'INCR n')).isOvertaken, count === 64);
});

test('a read-only script on an unordered key waits only for that key', async (context) => {
  const { send } = await startAfterSlowWrite(context, { unorderedPrefixes: ['rl:'] });
  for (const key of ['rl:a', 'other']) {
    const { isOvertaken, replies } = await send(
      `EVAL_RO "return redis.call('EXISTS', KEYS[1])" 1 ${key}`,
      `INCR ${key}`,
    );
    assert.deepEqual([isOvertaken, replies], [key === 'rl:a', [':0\r\n', ':1\r\n']]);
  }
});

for (const [what, call] of Object.entries({
  'wakes a client': "'RPUSH', KEYS[1], 1",
  publishes: "'PUBLISH', 'channel', 1",
  'reads another key': "'HGET', 'slow', 'n'",
})) {
  test(`a script that ${what} takes effect once, after the earlier writes, even if it catches errors`, async (context) => {
    const { send } = await startAfterSlowWrite(context);
    const script = `redis.call('SET', KEYS[1], 1) redis.call('DEL', KEYS[1]) local seen = redis.pcall(${call}) redis.pcall('SADD', KEYS[1], 1) return seen`;
    const { isOvertaken, replies } = await send(evalOf(script, 'k'), 'EXISTS k');
    assert.equal(isOvertaken, false);
    assert.deepEqual(replies, [
      { 'wakes a client': ':1\r\n', publishes: ':0\r\n', 'reads another key': '$1\r\n1\r\n' }[what],
      ':1\r\n',
    ]);
  });
}

test('a script waits for the earlier writes if a command reaches a key that the command does not declare', async (context) => {
  const sorting = await startAfterSlowWrite(context);
  await sorting.call('SADD', 'names', 'slow');
  const sort = "return redis.call('SORT_RO', KEYS[1], 'BY', 'nosort', 'GET', '*->n')";
  assert.deepEqual((await sorting.send(evalOf(sort, 'names'))).replies, ['*1\r\n$1\r\n1\r\n']);

  const moving = await startAfterSlowWrite(context);
  await moving.call('RPUSH', 'q', 'job');
  const { isOvertaken, replies } = await moving.send(evalOf("return redis.call('MOVE', KEYS[1], 1)", 'q'));
  assert.deepEqual({ isOvertaken, replies }, { isOvertaken: false, replies: [':1\r\n'] });
});

test('pipelined changes of the expiry of an active-active key keep their order', async (context) => {
  const { node, call, connect } = await startRedisHarness(context);
  node.isActiveActive = () => true;
  await call('SET', 'session', 'cart');
  const client = await connect();
  client.send(pipelineOf(['EXPIRE session 60', 'PERSIST session', 'TTL session']));
  assert.deepEqual(await client.replies(3), [':1\r\n', ':1\r\n', ':-1\r\n']);
});
