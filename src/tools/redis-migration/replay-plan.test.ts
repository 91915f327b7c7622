import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';

import { multibulk, startRedisHarness, type RedisHarness } from '../../../test/support/redis/test-harness.ts';
import { CommandSender, type RedisEntry } from './command-sender.ts';
import { DeferredExpiries } from './deferred-expiries.ts';
import { readRedisFile } from './redis-file.ts';
import { ReplayPlan } from './replay-plan.ts';

/** The numbers of the entries that would be replayed. An empty name stands for the standard input. */
async function plan(
  { port }: RedisHarness,
  commands: string,
  { name = 'a.aof', preamble = '', isPlain = false } = {},
): Promise<number[]> {
  using sender = new CommandSender({ address: { host: '127.0.0.1', port } });
  const bytes = Buffer.concat([
    Buffer.from(preamble, 'latin1'),
    ...commands.split('; ').map((line) => multibulk(...line.split(' '))),
  ]);
  const read = (): AsyncIterable<RedisEntry> =>
    readRedisFile(Readable.from([bytes]), { sender, expiries: new DeferredExpiries() });
  const replay = new ReplayPlan(bytes, { name, isFolder: false, isPlain });
  await replay.scan(read());
  await replay.verify(read, sender);
  const numbers: number[] = [];
  for await (const { number } of replay.select(read())) numbers.push(number);
  return numbers;
}

const preamble = 'REDIS0004\0\x04live\x011\xff';

test('a flush is skipped, along with the entries that it would delete', async (t) => {
  const redis = await startRedisHarness(t);
  await redis.call('SET', 'live', '1');
  for (const [commands, numbers] of [
    ['INCR live; FLUSHDB; INCR a; flushdb async; INCR a', [5]],
    ['INCR a; SELECT 1; INCR a; MULTI; FLUSHDB; INCR a; EXEC', [1, 4]],
    ['FUNCTION LOAD x; MOVE a 1; SWAPDB 0 1; FLUSHALL; INCR a', [1, 5]],
    ['INCR a; FUNCTION LOAD x; FUNCTION FLUSH; SCRIPT FLUSH; FUNCTION LOAD y', [1, 5]],
    // The second entry reports the incomplete transaction.
    ['INCR a; MULTI; FLUSHALL', [1, 3]],
  ] as const)
    assert.deepEqual(await plan(redis, commands), numbers, commands);
  assert.deepEqual(await plan(redis, 'FLUSHDB; INCR a', { preamble }), [3]);
  assert.deepEqual(await plan(redis, 'SELECT 0; INCR a; FLUSHDB; INCR a', { name: 'renamed' }), [3]);
  await assert.rejects(plan(redis, 'FLUSHDB', { name: 'a.1.incr.aof' }), /whole folder/);
});

test('a file is refused if its replay would differ from a load by Redis', async (t) => {
  const redis = await startRedisHarness(t);
  await redis.call('SET', 'live', '1');
  await redis.call('FUNCTION', 'LOAD', "#!lua name=mine\nredis.register_function('f', function() end)");
  for (const [commands, reason] of [
    ['INCR live', /modifies "live"[^]*RDB/],
    ['SET live 2 NX', /modifies "live"/],
    ['SET live 2; FLUSHDB; INCR live', /modifies "live"/],
    ['SELECT 1; SET live 2; MOVE live 0', /modifies "live"/],
    ['SET a 1; DEL a live', /deletes "live"/],
    ['SET live 2; RENAME live a', /deletes "live"/],
    ['SET a 1; COPY a b DB 1; FLUSHDB', /two databases/],
    ['SWAPDB 0 1', /other data/],
    ['FUNCTION RESTORE x FLUSH', /other data/],
    ["EVAL redis.call('flushall') 0", /other data/],
    ['FUNCTION DELETE mine', /library mine/],
  ] as const)
    await assert.rejects(plan(redis, commands), reason, commands);
});

test('existing keys may be replaced by an append-only file, and modified by a plain file', async (t) => {
  const redis = await startRedisHarness(t);
  await redis.call('SET', 'live', '1');
  assert.deepEqual(await plan(redis, 'SET live 2; INCR live'), [1, 2]);
  assert.deepEqual(await plan(redis, 'DEL live; RPUSH live a'), [1, 2]);
  assert.deepEqual(await plan(redis, 'INCR live', { preamble }), [1, 2]);
  assert.deepEqual(await plan(redis, 'INCR live; FLUSHDB', { name: 'seed.resp' }), [1, 2]);
  assert.deepEqual(await plan(redis, 'SELECT 0; INCR live', { name: 'seed.resp' }), [1]);
  for (const commands of [
    'select 0; FLUSHDB; INCR live',
    'MULTI; FLUSHDB; INCR live; EXEC',
    'FUNCTION FLUSH; SELECT 0; INCR live',
  ])
    assert.deepEqual(await plan(redis, commands, { name: '' }), [1, 2], commands);
});

test('an input in the form of an append-only file is checked as one, unless it is said to be plain', async (t) => {
  const redis = await startRedisHarness(t);
  await redis.call('SET', 'live', '1');
  for (const name of ['', 'renamed', 'a.1.incr.aof']) {
    for (const commands of [
      'SELECT 0; DEL live',
      'MULTI; SELECT 0; INCR live; EXEC',
      'FUNCTION LOAD x; SELECT 0; RPUSH live a',
    ])
      await assert.rejects(
        plan(redis, commands, { name }),
        /"live", which already exists/,
        `${name}: ${commands}`,
      );
  }
  for (const input of [{ name: 'seed.resp' }, { name: 'SEED.TXT' }, { name: '', isPlain: true }])
    assert.deepEqual(await plan(redis, 'SELECT 0; FLUSHDB; INCR live', input), [1, 2]);
  await assert.rejects(plan(redis, 'SELECT 0; FLUSHDB', { isPlain: true }), /persistence file/);
});
