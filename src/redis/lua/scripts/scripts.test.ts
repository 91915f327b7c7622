/** The cases that stories/scripts.story can't show: limits, retried updates, and the script cache. */

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';

import { noOutbox } from '../../../../test/support/redis/command-keys.ts';
import { mockFastCpuTime } from '../../../../test/support/redis/cpu-time.ts';
import { multibulk, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { KeyHandle } from '../../command/key-handle.ts';
import { lookupCommand } from '../../server/table/command-table.ts';
import type { Sliced } from '../../../core/async/time-slicing.ts';
import { exactTime } from '../../../core/clock/time-bounds.ts';
import type { Reply } from '../../protocol/reply.ts';
import type { Mutation } from '../../../node/requests/api/update-request.ts';
import { createSeededRandom } from '../../engine/seeded-random.ts';
import { operationClock } from '../../engine/time-sliced-operation.ts';
import { ScriptCache } from './script-cache.ts';
import { ScriptMachine } from './script-machine.ts';
import { ScriptRunner } from './script-runner.ts';

const someDot = { wallMs: 1, counter: 0, actor: 'n1.a' };

const shaOf = (source: string): string => createHash('sha1').update(source).digest('hex');
const stopped = /^-ERR .* may take \d+ s of CPU time\. This one was stopped, and has changed nothing: /;
const unpaused = /^-ERR the script was stopped after 1000 ms of blocking .* has changed nothing\. /;
const tooMuchMemory = /^-ERR the script needs more than 64 MiB of memory, and has changed nothing\r\n$/;
const tooDeep = /^-ERR the script nests too deeply, and has changed nothing\r\n$/;

test('a runaway script is stopped, and none of its changes take effect [slow]', async (context) => {
  const harness = await startRedisHarness(context);
  const first = "redis.call('SET', KEYS[1], 'x') ";
  const endHurry = mockFastCpuTime(context);
  for (const [script, expected] of [
    // Pattern matching runs in C, where Lua checks no clock. `pcall` cannot catch the abort.
    ["while true do pcall(string.find, ('a'):rep(200000), '.-.-b') end", unpaused],
    ['while true do end', stopped],
  ] as const) {
    assert.match(await harness.call('EVAL', first + script, '1', 'key'), expected, script);
  }
  endHurry();
  for (const [script, expected] of [
    ["local s = 'x' while true do s = s .. s end", tooMuchMemory],
    [
      "local s, t = 'x', {} for i = 1, 22 do s = s .. s end for i = 1, 20 do t[i] = s end return t",
      tooMuchMemory,
    ],
    // Lua code that catches errors, or raises them again, must not turn the limit into an ordinary error.
    ["pcall(function() local s = 'x' while true do s = s .. s end end)", tooMuchMemory],
    ["coroutine.wrap(function() local s = 'x' while true do s = s .. s end end)()", tooMuchMemory],
    ["local s = 'x' while true do s = string.format('%s%s', s, s) end", tooMuchMemory],
    ['local t = {} t[1] = t return t', tooDeep],
    ["return ('a'):rep(50000):find(('a?'):rep(50000))", tooDeep],
  ] as const) {
    assert.match(await harness.call('EVAL', first + script, '1', 'key'), expected, script);
  }
  assert.equal(await harness.call('GET', 'key'), '$-1\r\n');
  assert.equal(await harness.call('EVAL', 'return #KEYS', '1', 'key'), ':1\r\n');
});

function wholeOf<Result>(work: Sliced<Result>): Result {
  for (;;) {
    const part = work.next();
    if (part.done === true) return part.value;
  }
}

/** Runs scripts on a missing key, and returns the reply and the change of each. */
function scriptsOn(
  runner: ScriptRunner,
): (source: string) => { readonly reply: Reply; readonly change: Mutation } {
  const cache = new ScriptCache();
  return (source) => {
    const random = createSeededRandom(1);
    const handle = new KeyHandle(undefined, {
      time: exactTime(1_700_000_000_000),
      valueBytesMax: Infinity,
      random,
      nextSeed: () => 1,
      outbox: noOutbox,
    });
    const script = cache.add(Buffer.from(source));
    const reply = wholeOf(
      runner.run({ script, keys: [Buffer.from('k')], args: [], isReadOnly: false }, handle),
    );
    return { reply, change: handle.mutation };
  };
}

test('a script does the same when it runs again, whatever ran before', () => {
  const run = scriptsOn(new ScriptRunner(lookupCommand));
  const source = `
    local t = {}
    for _, name in ipairs({'a', 'b', 'c', {}, {}}) do t[name] = math.random() end
    for name, value in pairs(t) do redis.call('APPEND', KEYS[1], tostring(name) .. value) end
    return redis.call('GET', KEYS[1])`;
  const expected = run(source);
  for (let count = 0; count < 3; count++) {
    run("table.insert(string, 1) math.randomseed(7) local s = '' for i = 1, 1000 do s = s .. i end return s");
    assert.deepEqual(run(source), expected);
  }
});

test('scripts stay loaded, and a rarely run script does not displace them', (context) => {
  const run = scriptsOn(new ScriptRunner(lookupCommand));
  const keep = context.mock.method(ScriptMachine.prototype, 'takeSnapshot');
  const sources = Array.from(
    { length: clientLimits.scriptSnapshotsMax + 1 },
    (_, index) => `return ${index}`,
  );
  for (let round = 0; round < 4; round++) {
    for (const [index, source] of sources.entries()) {
      assert.deepEqual(run(source).reply, { kind: 'integer', value: index });
    }
  }
  assert.equal(keep.mock.callCount(), clientLimits.scriptSnapshotsMax);
  const [first = '', ...others] = sources;
  for (let count = 0; count < clientLimits.scriptEvictionAgeRuns; count++) run(first);
  assert.deepEqual(run(others.at(-1) ?? '').reply, { kind: 'integer', value: others.length });
  assert.equal(keep.mock.callCount(), clientLimits.scriptSnapshotsMax + 1);
});

test('the Lua VM is created before consensus starts [slow]', async (context) => {
  const { node, call } = await startRedisHarness(context);
  // All scripts of a process share one VM, which is discarded once its memory has grown.
  assert.equal(await call('EVAL', "return #('x'):rep(2 ^ 24)", '0'), `:${2 ** 24}\r\n`);
  const prepare = context.mock.method(ScriptRunner.prototype, 'warmUp');
  const change = node.updateKeys.bind(node);
  node.updateKeys = async (request) => {
    assert.ok(prepare.mock.callCount() > 0, 'the owners wait for the machine');
    return await change(request);
  };
  assert.equal(await call('EVAL', "return redis.call('INCR', KEYS[1])", '1', 'visits'), ':1\r\n');
});

test('scripts must be source text, since bytecode could escape the sandbox', async (context) => {
  const harness = await startRedisHarness(context);
  const dumped = "return redis.sha1hex(string.dump(loadstring('return 1')))";
  assert.match(await harness.call('EVAL', dumped, '0'), /^\$40\r\n/);
  for (const command of ['EVAL', 'EVAL_RO']) {
    assert.match(
      await harness.call(command, '\x1bLuaQ', '0'),
      /^-ERR Error compiling script .*: bytecode is not allowed\r\n$/,
    );
  }
});

test('a rate limiter that makes its entries unique by math.random admits exactly its limit', async (context) => {
  const harness = await startRedisHarness(context);
  const limiter = `
    if redis.call('ZCARD', KEYS[1]) >= 10 then return 0 end
    redis.call('ZADD', KEYS[1], ARGV[1], ARGV[1] .. ':' .. math.random())
    return 1`;
  const answers: string[] = [];
  while (answers.length < 20) answers.push(await harness.call('EVAL', limiter, '1', 'limit', '1700000000'));
  assert.deepEqual(answers, [...Array(10).fill(':1\r\n'), ...Array(10).fill(':0\r\n')]);
});

test('each request has its own random numbers, which stay the same when its Paxos round is retried', async (context) => {
  const harness = await startRedisHarness(context);
  const script = 'return tostring(math.random()) .. math.random()';
  for (const call of [
    ['EVAL', script, '0'],
    ['EVAL', script, '1', 'key'],
    ['EVAL_RO', script, '1', 'key'],
  ]) {
    assert.notEqual(await harness.call(...call), await harness.call(...call), call.join(' '));
  }
  const [change] = harness.node.updates;
  const replyAt = (nowMs: number): Reply => {
    const run = change?.decide(() => undefined, exactTime(nowMs), someDot);
    assert.ok(run !== undefined && run !== 'unfinished');
    return (run.result as { value: Reply }).value;
  };
  assert.equal(replyAt(0).kind, 'bulk');
  assert.deepEqual(replyAt(1), replyAt(0));
});

test('a node evicts the least recently used scripts', () => {
  const cache = new ScriptCache();
  const used = cache.add(Buffer.from('used'));
  const unused = cache.add(Buffer.from('unused'));
  for (let count = 0; count < clientLimits.scriptsCachedMax - 1; count++) {
    cache.add(Buffer.from(`return ${count}`));
    cache.find(used.sha);
  }
  assert.deepEqual([cache.has(used.sha), cache.has(unused.sha)], [true, false]);
  const long = cache.add(Buffer.alloc(clientLimits.scriptCacheBytesMax));
  assert.deepEqual([cache.has(used.sha), cache.has(long.sha)], [false, true]);
  assert.equal(cache.has(cache.add(Buffer.alloc(clientLimits.scriptCacheBytesMax + 1)).sha), false);
});

test('a script from SCRIPT LOAD is found until SCRIPT FLUSH, even after eviction from the cache [slow]', async (context) => {
  const { call, connect } = await startRedisHarness(context, {
    groups: ['{}'],
    valueBytesMax: 2 * clientLimits.scriptCacheBytesMax,
    mayFlush: true,
  });
  const loaded = await call('SCRIPT', 'LOAD', "return redis.call('INCR', KEYS[1])");
  const sha = loaded.slice(5, -2);
  // A script that fills the whole cache, and is too large to be stored.
  const longest = '--'.padEnd(clientLimits.scriptCacheBytesMax, 'x');
  const forget = (): Promise<string> => call('SCRIPT', 'LOAD', longest);
  await forget();
  assert.equal(await call('EVALSHA', sha, '1', 'visits'), ':1\r\n');
  await forget();
  assert.equal(await call('SCRIPT', 'EXISTS', sha, sha.replace(/./g, '0')), '*2\r\n:1\r\n:0\r\n');

  await forget();
  const client = await connect();
  const increment = multibulk('EVALSHA', sha, '1', '{shop}visits');
  const read = multibulk('EVAL', "return redis.call('GET', KEYS[1])", '1', '{shop}visits');
  client.send(Buffer.concat([increment, read]));
  assert.deepEqual(await client.replies(2), [':1\r\n', '$1\r\n1\r\n'], 'no other overtakes it');
  await forget();
  client.send(Buffer.concat([multibulk('MULTI'), increment, increment, multibulk('EXEC')]));
  assert.equal((await client.replies(4)).at(-1), '*2\r\n:2\r\n:3\r\n');

  assert.equal(await call('DBSIZE'), ':2\r\n', 'no database has the scripts');
  assert.equal(await call('FLUSHALL'), '+OK\r\n');
  await forget();
  assert.equal(await call('EVALSHA', sha, '1', 'visits'), ':1\r\n');
  assert.equal(await call('SCRIPT', 'FLUSH'), '+OK\r\n');
  assert.match(await call('EVALSHA', sha, '1', 'visits'), /^-NOSCRIPT /);
});

test('a script has booleans once it has chosen RESP3', async (context) => {
  const { connect } = await startRedisHarness(context);
  const client = await connect();
  const answer = async (script: string): Promise<string> => {
    client.send(multibulk('EVAL', script, '0'));
    return await client.reply();
  };
  const both = 'return {true, false, {false}}';
  assert.equal(await answer(both), '*3\r\n:1\r\n$-1\r\n*1\r\n$-1\r\n');
  assert.equal(await answer(`redis.setresp(3) ${both}`), '*3\r\n:1\r\n:0\r\n*1\r\n:0\r\n');
  client.send(multibulk('HELLO', '3'));
  await client.reply();
  assert.equal(await answer(both), '*3\r\n:1\r\n_\r\n*1\r\n_\r\n');
  assert.equal(await answer(`redis.setresp(3) ${both}`), '*3\r\n#t\r\n#f\r\n*1\r\n#f\r\n');
  assert.equal(await answer("return {big_number = '12'}"), '(12\r\n');
});

test('scripts that are loaded one after the other do not fill the disk [slow]', async (context) => {
  const { call } = await startRedisHarness(context);
  const others = Array.from({ length: clientLimits.scriptsCachedMax }, (_, index) => [
    `${index}`,
    'return 1',
  ]);
  await call('HSET', '@db0/scripts', ...others.flat());
  const sha = (await call('SCRIPT', 'LOAD', 'return 2')).slice(5, -2);
  assert.equal(await call('HEXISTS', '@db0/scripts', sha), ':1\r\n');
  assert.equal(await call('HLEN', '@db0/scripts'), `:${clientLimits.scriptsCachedMax}\r\n`);
  const tooLong = '--'.padEnd(clientLimits.storedScriptBytesMax + 1, 'x');
  await call('SCRIPT', 'LOAD', tooLong);
  assert.equal(await call('HSTRLEN', '@db0/scripts', shaOf(tooLong)), ':0\r\n');
});

test('a script updates keys atomically, including keys that it did not declare', async (context) => {
  const { call } = await startRedisHarness(context, { groups: ['{}'] });
  const buy = `
    if tonumber(redis.call('GET', KEYS[1])) < 1 then return 0 end
    redis.call('DECR', KEYS[1])
    redis.call('RPUSH', '{shop}log', ARGV[1])
    return redis.call('INCR', KEYS[2])`;
  await call('SET', '{shop}stock', '2');
  const answers: string[] = [];
  for (const buyer of ['ada', 'bob', 'cy'])
    answers.push(await call('EVAL', buy, '2', '{shop}stock', '{shop}sold', buyer));
  assert.deepEqual(answers, [':1\r\n', ':2\r\n', ':0\r\n']);
  assert.equal(await call('LRANGE', '{shop}log', '0', '-1'), '*2\r\n$3\r\nada\r\n$3\r\nbob\r\n');
  assert.equal(await call('EVAL', "return redis.call('GET', '{shop}sold')", '0'), '$1\r\n2\r\n');
  const both = "return redis.call('MGET', KEYS[1], '{shop}sold')";
  assert.equal(await call('EVAL_RO', both, '1', '{shop}stock'), '*2\r\n$1\r\n0\r\n$1\r\n2\r\n');
  const rename = "return redis.call('RENAME', KEYS[1], KEYS[2])";
  assert.equal(await call('EVAL', rename, '2', '{shop}log', '{shop}old'), '+OK\r\n');
  const elsewhere = `
    for index = 1, 20 do redis.call('INCR', 'k' .. index) end
    return redis.call('INCR', '{bank}a') + redis.call('INCR', KEYS[1]) + redis.call('GET', 'k20')`;
  assert.equal(await call('EVAL', elsewhere, '1', '{shop}stock'), ':3\r\n');
  assert.equal(await call('EVAL', elsewhere, '1', 'k20'), ':8\r\n');
  assert.equal(await call('EVAL', elsewhere, '2', '{bank}a', 'stock'), ':11\r\n');
  assert.equal(await call('EVAL', "return redis.call('GET', 'k1')", '1', '{shop}stock'), '$1\r\n3\r\n');
  for (const keys of [['0'], ['1', 'k1'], ['2', '{shop}stock', 'k1']])
    assert.equal(
      await call('EVAL_RO', "return redis.call('MGET', 'k1', '{bank}a', '{shop}stock')", ...keys),
      '*3\r\n$1\r\n3\r\n$1\r\n4\r\n$1\r\n1\r\n',
    );
});

test('pipelined scripts on one key group are batched in order, and a stopped script changes nothing [slow]', async (context) => {
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  const { node } = harness;
  const change = node.updateKeys.bind(node);
  let changes = 0;
  node.updateKeys = async (request) => {
    changes++;
    await yieldToEventLoop();
    return await change(request);
  };
  const add = "return redis.call('RPUSH', KEYS[1], ARGV[1]) + redis.call('INCRBY', KEYS[2], 10)";
  const grow = "redis.call('RPUSH', KEYS[1], 'x') local s = 'x' while true do s = s .. s end";
  const eval2 = (script: string, log: string, item = ''): Buffer =>
    multibulk('EVAL', script, '2', log, '{a}sum', item);
  const client = await harness.connect();
  client.send(Buffer.concat(['1', '2', '3', '4'].map((item) => eval2(add, `{a}${Number(item) % 2}`, item))));
  assert.deepEqual((await client.replies(4)).join('').split('\r\n', 4), [':11', ':21', ':32', ':42']);
  assert.equal(changes, 1);
  client.send(
    Buffer.concat([
      eval2(add, '{a}1', '5'),
      eval2(grow, '{a}1'),
      eval2(add, '{a}1', '6'),
      multibulk('GET', '{a}sum'),
    ]),
  );
  const [fifth, stoppedOne, sixth, sum] = await client.replies(4);
  assert.match(stoppedOne ?? '', tooMuchMemory);
  assert.deepEqual([fifth, sixth, sum], [':53\r\n', ':64\r\n', '$2\r\n60\r\n']);

  client.send(
    Buffer.concat([multibulk('MULTI'), eval2(add, '{a}1', '7'), eval2(grow, '{a}1'), multibulk('EXEC')]),
  );
  assert.match((await client.replies(4)).at(-1) ?? '', tooMuchMemory);
  assert.equal(await harness.call('LRANGE', '{a}1', '3', '-1'), '*1\r\n$1\r\n6\r\n');
});

test('SCAN in a script lists the keys of its group, page by page', async (context) => {
  const { call } = await startRedisHarness(context, { groups: ['{}', 'bull:'] });
  await call('SET', 'other', 'x');
  for (const job of [1, 2, 3, 4, 5]) await call('HSET', `bull:{mails}:${job}`, 'data', 'x');
  await call('SET', 'bull:{mails}:id', '5');
  // Like Bull, remove jobs by a pattern while adding another job.
  const remove = `
    redis.call('HSET', 'bull:{mails}:6', 'data', 'x')
    local page = redis.call('SCAN', ARGV[1], 'MATCH', 'bull:{mails}:*', 'COUNT', 2, 'TYPE', 'hash')
    for _, key in ipairs(page[2]) do redis.call('DEL', key) end
    return {page[1], #page[2]}`;
  const removed: number[] = [];
  let cursor = '0';
  do {
    const [, , next = '', count = ''] = (await call('EVAL', remove, '1', 'bull:{mails}:id', cursor)).split(
      '\r\n',
    );
    removed.push(Number(count.slice(1)));
    cursor = next;
  } while (cursor !== '0');
  assert.deepEqual(removed, [2, 2, 2, 0]);
  assert.equal(await call('EXISTS', 'bull:{mails}:id', 'bull:{mails}:1', 'bull:{mails}:5'), ':1\r\n');
});

test('a read-only script sees the writes sent before it, and none sent after it', async (context) => {
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  const client = await harness.connect();
  const { node } = harness;
  const get = "return redis.call('GET', '{a}1')";
  for (const [reader, writer] of [
    [
      ['EVAL', `#!lua flags=no-writes\n${get}`, '1', '{a}1'],
      ['EVAL', "return redis.call('SET', KEYS[1], 'new')", '1', '{a}1'],
    ],
    [
      ['EVAL_RO', get, '1', '{a}2'],
      ['SET', '{a}1', 'new'],
    ],
  ] as const) {
    await harness.call('SET', '{a}1', 'old');
    // The read takes longer than the write.
    node.read = async (request) => {
      node.read = undefined;
      for (let turns = 20; turns > 0; turns--) await yieldToEventLoop();
      return await node.get(request);
    };
    client.send(Buffer.concat([multibulk(...reader), multibulk(...writer)]));
    assert.deepEqual(await client.replies(2), ['$3\r\nold\r\n', '+OK\r\n'], reader.join(' '));
  }
});

test('a paused script stops running when the store refuses or fails its update', async (context) => {
  const { node, call } = await startRedisHarness(context);
  let nowMs = 0;
  context.mock.method(operationClock, 'monotonicMs', () => (nowMs += clientLimits.timeSliceMsMax));
  for (const ending of ['refused', 'thrown'] as const) {
    node.updateKeys = async ({ decide }) => {
      const current = Object.assign(() => undefined, { fingerprint: () => 'version' });
      assert.equal(decide(current, exactTime(1), someDot), 'unfinished');
      if (ending === 'thrown') throw new Error(ending);
      return { kind: ending, code: 'OVERLOADED', message: ending };
    };
    assert.match(await call('EVAL', 'while true do end', '1', 'key'), new RegExp(`^-\\w+ ${ending}`));
    assert.match(await call('SCRIPT', 'KILL'), /^-NOTBUSY /, ending);
  }
});

test('scripts of the same length are told apart, and a script that has left the cache is not remembered', () => {
  const cache = new ScriptCache();
  for (const source of ['return 1', 'return 2', 'return 2', 'return 1'])
    assert.equal(cache.add(Buffer.from(source)).sha, shaOf(source));
  assert.equal(cache.peek(Buffer.from('return 1'))?.sha, shaOf('return 1'));
  cache.add(Buffer.alloc(clientLimits.scriptCacheBytesMax, ' '));
  assert.equal(cache.peek(Buffer.from('return 1')), undefined);
  cache.add(Buffer.from('return 1'));
  cache.clear();
  assert.equal(cache.peek(Buffer.from('return 1')), undefined);
});

test('a returned table is a list unless it has a special field, however it was built', async (context) => {
  const harness = await startRedisHarness(context);
  for (const [script, expected] of [
    ['return {}', '*0\r\n'],
    ["return { ok = 'fine' }", '+fine\r\n'],
    ["return { 1, ok = 'fine', a = 1, b = 2 }", '+fine\r\n'],
    ["local t = { 1, ok = 'fine' } t.ok = nil return t", '*1\r\n:1\r\n'],
    ['return { [1] = 7 }', '*1\r\n:7\r\n'],
    ["return { { 1 }, { err = 'ERR inner' } }", '*2\r\n*1\r\n:1\r\n-ERR inner\r\n'],
  ] as const) {
    assert.equal(await harness.call('EVAL', script, '0'), expected, script);
  }
});
