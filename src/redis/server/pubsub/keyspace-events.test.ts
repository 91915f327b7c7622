import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  call,
  multibulk,
  startRedisHarness,
  type RawRedisClient,
} from '../../../../test/support/redis/test-harness.ts';
import { parseReply } from '../../../../test/support/redis/command-keys.ts';

/** The channels and contents of the pub/sub messages that the reader has received. */
async function messagesSoFar(reader: RawRedisClient, writer: RawRedisClient): Promise<unknown[][]> {
  await call(writer, 'PUBLISH __key__:end end');
  const messages: unknown[][] = [];
  for (;;) {
    const message = parseReply((await reader.replies(1))[0] ?? '');
    const [, , channel, content] = Array.isArray(message) ? message : [];
    if (content === 'end') return messages;
    messages.push([channel, content]);
  }
}

/** The events of each call, in the order of Redis. */
const eventsByCall: Readonly<Record<string, string>> = {
  'SET a 1': 'set',
  'SET a 2 EX 100': 'set expire',
  'SET a 3 KEEPTTL': 'set',
  'SET a 3 NX': '',
  'SET a 3 XX PX 5000': 'set expire',
  'SETEX a 100 1': 'set expire',
  'MSET a 1': 'set',
  'INCR a': 'incrby',
  'EXPIRE a 100': 'expire',
  'PERSIST a': 'persist',
  'EXPIRE a -1': 'del',
  'DEL a': '',
  'GETSET a 1': 'set',
  'UNLINK a': 'del',
  'UNLINK b': '',
  'HSET a f 1': 'hset',
  'HDEL a g': '',
  'HDEL a f': 'hdel del',
  'HSET a g 1': 'hset',
  'HGETDEL a FIELDS 1 g': 'hdel del',
  'HSETEX a EX 100 FIELDS 2 f 1 g 1': 'hset hexpire',
  'HPERSIST a FIELDS 1 f': 'hpersist',
  'HEXPIRE a 100 XX FIELDS 1 f': '',
  'HEXPIRE a 100 FIELDS 1 f': 'hexpire',
  'HGETEX a PERSIST FIELDS 1 f': 'hpersist',
  'HEXPIRE a 0 FIELDS 2 f g': 'hdel del',
  'MSETEX 1 a 1 EX 100': 'set expire',
  'DELIFEQ a 1': 'del',
  'SADD a 1': 'sadd',
  'SDIFFSTORE a a a': 'del',
  'RPUSH a 1 2': 'rpush',
  'LMOVE a a LEFT RIGHT': 'rpush lpop',
  'BLPOP a 0': 'lpop',
  'BRPOP a 0': 'rpop del',
  'ZADD a 1 m': 'zadd',
  'ZADD a INCR 1 m': 'zincr',
  'BZPOPMIN a 0': 'zpopmin del',
  'XADD a 1-0 f v': 'xadd',
  'XADD a MAXLEN 1 2-0 f v': 'xadd xtrim',
  'XSETID a 3-0': 'xsetid',
  'XGROUP CREATE a g 0': 'xgroup-create',
  'XREADGROUP GROUP g ada STREAMS a >': 'xgroup-createconsumer',
  'XREADGROUP GROUP g ada STREAMS a 0': '',
  'XCLAIM a g bob 0 2-0': 'xgroup-createconsumer',
  'XAUTOCLAIM a g ada 0 0': '',
  'XACK a g 2-0': '',
  'XGROUP CREATECONSUMER a g eve': 'xgroup-createconsumer',
  'XGROUP DELCONSUMER a g eve': 'xgroup-delconsumer',
  'XGROUP SETID a g 0': 'xgroup-setid',
  'XGROUP DESTROY a g': 'xgroup-destroy',
  'XDEL a 2-0': 'xdel',
  'XTRIM a MAXLEN 0': '',
  'GET a': '',
};

test('subscribers get the same keyspace events as from redis-server', async (context) => {
  const harness = await startRedisHarness(context);
  const [reader, writer] = [await harness.connect(), await harness.connect()];
  await call(reader, 'PSUBSCRIBE __key*__:*');
  await call(writer, 'SET a 0');
  assert.equal(await call(writer, 'CONFIG SET notify-keyspace-events KA'), 'OK');
  for (const [command, events] of Object.entries(eventsByCall)) {
    await call(writer, command);
    const told = await messagesSoFar(reader, writer);
    assert.ok(told.every(([channel]) => channel === '__keyspace@0__:a'));
    assert.equal(told.map(([, event]) => event).join(' '), events, command);
  }
});

test('the events of a transaction arrive together, filtered by class and named by database', async (context) => {
  const harness = await startRedisHarness(context);
  const [reader, writer] = [await harness.connect(), await harness.connect()];
  await call(reader, 'PSUBSCRIBE __key*__:*');
  await call(writer, 'CONFIG SET notify-keyspace-events E$');
  await call(writer, 'SELECT 2');
  for (const command of ['MULTI', 'SET a 1', 'INCR a', 'DEL a', 'RPUSH a 1', 'EXEC'])
    await call(writer, command);
  assert.deepEqual(await messagesSoFar(reader, writer), [
    ['__keyevent@2__:set', 'a'],
    ['__keyevent@2__:incrby', 'a'],
  ]);
});

test('the setting is shown as Redis does, and refused with an unknown class', async (context) => {
  const harness = await startRedisHarness(context);
  const client = await harness.connect();
  const name = 'notify-keyspace-events';
  for (const [given, shown] of Object.entries({ KEA: 'AKE', Kx$: '$xK', gKE: 'gKE', nEKtdxe: 'xetdnKE' })) {
    assert.equal(await call(client, `CONFIG SET ${name} ${given}`), 'OK');
    assert.deepEqual(await call(client, `CONFIG GET ${name}`), [name, shown]);
  }
  client.send(multibulk('CONFIG', 'SET', name, 'q'));
  assert.match((await client.replies(1))[0] ?? '', /^-ERR CONFIG SET failed .* - Invalid event class/);
});
