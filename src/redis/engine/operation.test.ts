import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { createAccess, createUsers } from '../../../test/support/access/known-users.ts';
import { call, multibulk, startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import { batchOpenMsMax, batchCpuMsMax } from '../redis-limits.ts';

test('an atomic update uses consensus, and a plain write or a read does not', async (context) => {
  const harness = await startRedisHarness(context);
  const { node } = harness;
  node.updateOverride = () =>
    Promise.resolve({ kind: 'refused', code: 'NOT_READY', message: 'no change is made' });
  for (const call of [
    'SET a 1',
    'SET a 1 EX 100',
    'SETEX a 100 1',
    'MSET a 1',
    'GET a',
    'STRLEN a',
    'TTL a',
    'EXISTS a',
  ]) {
    assert.doesNotMatch(await harness.call(...call.split(' ')), /^-/, call);
  }
  for (const call of [
    ...[
      'SET a 2 NX',
      'SET a 2 GET',
      'SET a 2 KEEPTTL',
      'SETNX b 2',
      'GETSET a 2',
      'INCR a',
      'APPEND a 2',
      'DEL a',
      'UNLINK a',
      'MSET a 2 b 2',
    ],
    ...['SETBIT a 1 1', 'GETDEL a', 'GETEX a PERSIST', 'DELEX a', 'EXPIRE a 10', 'PERSIST a'],
  ]) {
    assert.equal(await harness.call(...call.split(' ')), '-TRYAGAIN no change is made\r\n', call);
  }
  assert.equal(await harness.call('GET', 'a'), '$1\r\n1\r\n');
});

test('updating a range, a number or the expiry keeps the content type, and a new value has none', async (context) => {
  const harness = await startRedisHarness(context);
  const { node } = harness;
  await node.put({ key: Buffer.from('key'), value: Buffer.from('1'), contentType: 'text/plain' });
  const typeOf = (): string | undefined => node.records.get('key')?.version.contentType;
  for (const call of [
    'EXPIRE key 100',
    'GETEX key PX 5000',
    'PERSIST key',
    'INCR key',
    'APPEND key 0',
    'SETRANGE key 0 3',
  ]) {
    assert.doesNotMatch(await harness.call(...call.split(' ')), /^-/, call);
    assert.equal(typeOf(), 'text/plain', call);
  }
  assert.equal(await harness.call('GET', 'key'), '$2\r\n30\r\n');
  await harness.call('SET', 'key', 'x', 'KEEPTTL');
  assert.equal(typeOf(), '');
});

test('DEL of a key that seems absent writes a tombstone, against a late write', async (context) => {
  const harness = await startRedisHarness(context);
  assert.equal(await harness.call('DEL', 'key'), ':0\r\n');
  assert.equal(harness.node.records.get('key')?.version.tombstone, true);
});

test('a value that is not a string gives WRONGTYPE, on a plain read too', async (context) => {
  const harness = await startRedisHarness(context);
  const contentType = 'application/vnd.mini-dynamo.list';
  await harness.node.put({ key: Buffer.from('list'), value: Buffer.from('\x01\x01\x01a'), contentType });
  const wrong = '-WRONGTYPE Operation against a key holding the wrong kind of value\r\n';
  for (const call of [
    ...[
      'GET list',
      'GETSET list a',
      'SET list a GET',
      'SET list a IFEQ a',
      'INCR list',
      'APPEND list a',
      'GETDEL list',
    ],
    ...['GETEX list', 'STRLEN list', 'GETRANGE list 0 1', 'SETBIT list 0 1', 'DELEX list IFEQ a'],
  ]) {
    assert.equal(await harness.call(...call.split(' ')), wrong, call);
  }
  assert.equal(await harness.call('MGET', 'list'), '*1\r\n$-1\r\n');
  assert.equal(await harness.call('TYPE', 'list'), '+list\r\n');
  assert.equal(await harness.call('SETNX', 'list', 'a'), ':0\r\n');
  assert.equal(await harness.call('SET', 'list', 'a'), '+OK\r\n');
  assert.equal(await harness.call('GET', 'list'), '$1\r\na\r\n');
});

test('pipelined updates of one key are batched in order, and each gets its own reply', async (context) => {
  const harness = await startRedisHarness(context);
  const { node } = harness;
  let changes = 0;
  const change = node.updateKeys.bind(node);
  node.updateKeys = async (request) => {
    changes++;
    await yieldToEventLoop();
    return await change(request);
  };
  const client = await harness.connect();
  const calls = [
    'INCR n',
    'INCRBY n 5',
    'APPEND n 0',
    'INCRBY n x',
    'SETNX n 1',
    'INCR n',
    'GET n',
    'INCR n',
    'INCR m',
  ];
  client.send(Buffer.concat(calls.map((call) => multibulk(...call.split(' ')))));
  const replies = await client.replies(calls.length);
  assert.deepEqual(
    replies.map((reply) => reply.trim()),
    [':1', ':6', ':2', '-ERR value is not an integer or out of range', ':0', ':61', '$2\r\n61', ':62', ':1'],
  );
  assert.equal(changes, 2);

  changes = 0;
  const parts = ['SETBIT bits 1 1', 'SETBIT bits 2 1', 'SETRANGE bits 1 x'];
  const pushes = ['LPUSH log a', 'LTRIM log 0 9'];
  client.send(
    Buffer.concat([...pushes, ...pushes, ...parts, ...parts].map((call) => multibulk(...call.split(' ')))),
  );
  assert.deepEqual((await client.replies(10)).join('').replaceAll('\r\n', ''), ':1+OK:2+OK:0:0:2:1:1:2');
  assert.equal(changes, 2);

  // The second field fits into the value, but the third does not.
  node.treeThresholdBytes = Infinity;
  const long = Buffer.alloc(400 * 1024);
  client.send(Buffer.concat(['a', 'b', 'c'].map((field) => multibulk('HSET', 'hash', field, long))));
  const [first, second, third] = await client.replies(3);
  assert.deepEqual([first, second], [':1\r\n', ':1\r\n']);
  assert.match(third ?? '', /^-VALUE_TOO_LARGE/);
});

test('slow pipelined updates are split into several batches, and keep their order and their replies', async (context) => {
  const harness = await startRedisHarness(context);
  const { node } = harness;
  let nowMs = node.wallMs;
  node.wallNow = () => (nowMs += batchCpuMsMax / 2);
  const change = node.updateKeys.bind(node);
  let changes = 0;
  node.updateKeys = async (request) => {
    changes++;
    await yieldToEventLoop();
    return await change(request);
  };
  const client = await harness.connect();
  client.send(Buffer.concat(Array.from({ length: 20 }, () => multibulk('INCR', 'n'))));
  const replies = await client.replies(20);
  assert.deepEqual(
    replies,
    replies.map((_, index) => `:${index + 1}\r\n`),
  );
  assert.ok(changes > 5 && changes < 20, `${changes} changes`);
});

test('updates of one key by many clients share a batch until it is evaluated, and a disconnected client delays nobody', async (context) => {
  const harness = await startRedisHarness(context);
  const { node } = harness;
  const change = node.updateKeys.bind(node);
  const begun = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const end = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const gone: boolean[] = [];
  node.updateKeys = async (request) => {
    const at = gone.push(false) - 1;
    begun[at]?.resolve();
    await end[at]?.promise;
    gone[at] = request.client?.isDisconnected === true;
    return await change(request);
  };
  const clients = await Promise.all(Array.from({ length: 20 }, () => harness.connect()));
  const [first, second, ...others] = clients;
  first?.send(multibulk('INCR', 'n'));
  await begun[0]?.promise;
  for (const client of clients.slice(1, 10)) client.send(multibulk('INCR', 'n'));
  while (harness.frontend.stats.commandsProcessed < 10) await yieldToEventLoop();
  second?.close();
  // Clients that arrive later share the next batch, which has a later deadline.
  node.wallMs += batchOpenMsMax + 1;
  for (const client of clients.slice(10)) client.send(multibulk('INCR', 'n'));
  while (harness.frontend.stats.commandsProcessed < clients.length) await yieldToEventLoop();
  end[0]?.resolve();
  await begun[1]?.promise;
  end[1]?.resolve();
  const replies = await Promise.all(others.map((client) => client.reply()));
  assert.deepEqual(
    replies,
    others.map((_, index) => `:${index + 3}\r\n`),
  );
  assert.deepEqual(gone, [false, false]);
});

test('the single-key commands and the scripts of a connection never share a batch', async (context) => {
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  const client = await harness.connect();
  client.send(multibulk('CLIENT', 'ID'));
  const id = (await client.reply()).slice(1).trim();
  const change = harness.node.updateKeys.bind(harness.node);
  harness.node.updateKeys = async (request) => {
    await yieldToEventLoop();
    return await change(request);
  };
  const odd = [`{a}\0${id}`, `scripts ${id} {a}`];
  const script = "return redis.call('APPEND', KEYS[1], 'a')";
  const others = await Promise.all(odd.map(() => harness.connect()));
  client.send(multibulk('EVAL', script, '1', '{a}'));
  for (const [index, key] of odd.entries()) others[index]?.send(multibulk('APPEND', key, 'b'));
  assert.deepEqual(await Promise.all([client, ...others].map((each) => each.reply())), [
    ':1\r\n',
    ':1\r\n',
    ':1\r\n',
  ]);
  assert.equal(await harness.call('GET', '{a}'), '$1\r\na\r\n');
  for (const key of odd) assert.equal(await harness.call('GET', key), '$1\r\nb\r\n');
});

test('a user who has just lost a permission is refused, and the rest of the batch succeeds', async (context) => {
  const rights = { ada: { write: ['n'] }, bob: { write: ['n'] } };
  const { access } = createAccess(rights);
  const harness = await startRedisHarness(context, { access });
  const { node } = harness;
  const [ada, bob] = [await harness.connect(), await harness.connect()];
  await call(ada, 'AUTH ada ada-token');
  await call(bob, 'AUTH bob bob-token');
  const change = node.updateKeys.bind(node);
  node.updateKeys = async (request) => {
    while (harness.frontend.stats.commandsProcessed < 4) await yieldToEventLoop();
    access.users = createUsers({ ada: rights.ada, bob: {} });
    return await change(request);
  };
  for (const client of [ada, bob]) client.send(multibulk('INCR', 'n'));
  assert.equal(await ada.reply(), ':1\r\n');
  assert.match(await bob.reply(), /^-NOPERM/);
});
