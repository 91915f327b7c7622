/** The cases that `stories/functions.story` can't show: long-running functions and scripts. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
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
