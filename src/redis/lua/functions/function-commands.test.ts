/** The cases that `stories/functions.story` can't show: long-running functions and scripts, and Valkey's names. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mockFastCpuTime } from '../../../../test/support/redis/cpu-time.ts';
import { call, multibulk, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';

test('a long-running function or script can be killed, and changes nothing', async (context) => {
  const harness = await startRedisHarness(context);
  const [busy, admin] = [await harness.connect(), await harness.connect()];
  const code =
    "redis.register_function('turn', function(keys) redis.call('SET', keys[1], 1) while true do end end)";
  assert.equal(await call(admin, `FUNCTION LOAD "#!lua name=wheels\\n${code}"`), 'wheels');
  busy.send(multibulk('FCALL', 'turn', '1', 'wheel', 'fast'));
  let stats: unknown[] = [];
  while (!Array.isArray(stats[1])) stats = (await call(admin, 'FUNCTION STATS')) as unknown[];
  assert.deepEqual(stats[1].slice(0, 4), [
    'name',
    'turn',
    'command',
    ['FCALL', 'turn', '1', 'wheel', 'fast'],
  ]);
  assert.equal(await call(admin, 'SCRIPT KILL'), '-NOTBUSY No scripts in execution right now.');
  assert.equal(await call(admin, 'FUNCTION KILL'), 'OK');
  assert.equal(await busy.reply(), '-ERR the script was killed, and has changed nothing\r\n');
  assert.equal(await call(admin, 'GET wheel'), null);

  busy.send(multibulk('EVAL', 'while true do end', '0'));
  while ((await call(admin, 'SCRIPT KILL')) !== 'OK');
  assert.equal(await busy.reply(), '-ERR the script was killed, and has changed nothing\r\n');
  assert.equal(await call(admin, 'FUNCTION KILL'), '-NOTBUSY No scripts in execution right now.');
});

test('scripts and functions may say server for redis, or have their own variable of that name', async (context) => {
  const client = await (await startRedisHarness(context)).connect();
  const libraries = {
    valkey: "server.register_function('visit', function(keys) return server.call('INCR', keys[1]) end)",
    own: "local server = 'web-1' redis.register_function('host', function() return server end)",
  };
  for (const [name, code] of Object.entries(libraries))
    assert.equal(await call(client, `FUNCTION LOAD "#!lua name=${name}\\n${code}"`), name);
  for (const [request, reply] of [
    ['FCALL visit 1 visits', 1],
    ['FCALL host 0', 'web-1'],
    [`EVAL "return server.call('INCR', KEYS[1])" 1 visits`, 2],
    ['EVAL "return server == redis" 0', 1],
    ['EVAL "local server = ARGV[1] return server" 0 web-2', 'web-2'],
  ] as const)
    assert.equal(await call(client, request), reply);
  assert.match(String(await call(client, 'EVAL "server.call = nil" 0')), /readonly table/);
  assert.match(
    String(await call(client, `EVAL_RO "return server.call('DEL', KEYS[1])" 1 visits`)),
    /not allowed/,
  );
});

test('a library that blocks its node while it loads is refused as in Redis', async (context) => {
  const harness = await startRedisHarness(context);
  mockFastCpuTime(context);
  assert.equal(
    await harness.call('FUNCTION', 'LOAD', '#!lua name=wheels\nwhile true do end'),
    '-ERR Error registering functions: ERR FUNCTION LOAD timeout\r\n',
  );
});

test('a script gets the errors of Redis for a call that names no command, or has too few arguments', async (context) => {
  const harness = await startRedisHarness(context);
  for (const [args, expected] of [
    ["'FLY'", 'Unknown Redis command called from script'],
    ["'OBJECT', 'FLY', 'k'", 'Unknown Redis command called from script'],
    ["'GET'", 'Wrong number of args calling Redis command from script'],
    ["'OBJECT', 'ENCODING'", 'Wrong number of args calling Redis command from script'],
  ])
    assert.equal(await harness.call('EVAL', `return redis.pcall(${args})`, '0'), `-ERR ${expected}\r\n`);
});
