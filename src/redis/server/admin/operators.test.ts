/** The commands by which operators watch and control Redis clients. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createAccess } from '../../../../test/support/access/known-users.ts';
import { call, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';

test('an admin sees the commands of all clients, and no password', async (context) => {
  const { access } = createAccess({ ada: { write: [''] }, ops: { isAdmin: true } });
  const harness = await startRedisHarness(context, { access });
  const [client, monitor] = [await harness.connect(), await harness.connect()];
  assert.equal(await call(monitor, 'AUTH ops ops-token'), 'OK');
  assert.equal(await call(monitor, 'MONITOR'), 'OK');
  const seen = async (): Promise<string> =>
    (await monitor.reply()).replace(/^\+[\d.]+ \[0 127\.0\.0\.1:\d+\] /, '').trim();
  await call(client, 'HELLO 2 AUTH ada wrong');
  assert.equal(await seen(), '"HELLO" "(redacted)" "(redacted)" "(redacted)" "(redacted)"');
  await call(client, 'AUTH ada ada-token');
  assert.equal(await seen(), '"AUTH" "(redacted)" "(redacted)"');
  await call(client, 'SET a "x y\\n\\x01\\"\\\\\\xff"');
  assert.equal(await seen(), String.raw`"SET" "a" "x y\n\x01\"\\\xff"`);
  await call(client, 'get a');
  assert.equal(await seen(), '"get" "a"');
  await call(client, `RPUSH b ${'x'.repeat(1_020)}`);
  assert.match(await seen(), /^"RPUSH" "b" "x{1000}\.\.\. \(20 more bytes\)"$/);
  for (const request of ['MULTI', 'INCR n', 'EXEC']) {
    await call(client, request);
    assert.equal(await seen(), request.replaceAll(/\w+/g, '"$&"'), 'also within a transaction');
  }
  const script = "redis.call('SET', KEYS[1], 'x') return redis.call('GET', KEYS[2])";
  await call(client, `EVAL "${script}" 2 s t`);
  assert.match(await seen(), /^"EVAL" /);
  const ofScript = async (): Promise<string> => (await monitor.reply()).replace(/^\+[\d.]+ /, '').trim();
  assert.equal(await ofScript(), '[0 lua] "SET" "s" "x"', 'once, however often the script runs');
  assert.equal(await ofScript(), '[0 lua] "GET" "t"');
  assert.match(String(await call(client, 'MONITOR')), /^-NOPERM /);
  access.users = createAccess({ ada: { write: [''] }, ops: {} }).access.users;
  await call(client, 'SET a secret');
  assert.equal(await monitor.ended(), '', 'whoever is no admin any more sees nothing more');
});

test('slow commands are logged with their arguments, and time spent blocked on a key does not count', async (context) => {
  const harness = await startRedisHarness(context);
  const client = await harness.connect();
  assert.equal(await call(client, 'CONFIG SET slowlog-log-slower-than 30000 slowlog-max-len 2'), 'OK');
  assert.equal(await call(client, 'CLIENT SETNAME shop'), 'OK');
  await call(client, 'BLPOP none 0.05');
  // On a busy machine any command may be slow, but a blocking wait never counts.
  assert.doesNotMatch(JSON.stringify(await call(client, 'SLOWLOG GET')), /BLPOP/);
  const { node } = harness;
  const change = node.updateKeys.bind(node);
  node.updateKeys = async (request) => {
    await new Promise((resolve) => setTimeout(resolve, 40));
    return await change(request);
  };
  for (const request of ['INCR a', 'INCR b', 'INCR c']) await call(client, request);
  const entries = (await call(client, 'SLOWLOG GET')) as readonly [
    number,
    number,
    number,
    string[],
    string,
    string,
  ][];
  assert.deepEqual(
    entries.map(([, , micros, args, , name]) => [micros > 30_000, args, name]),
    [
      [true, ['INCR', 'c'], 'shop'],
      [true, ['INCR', 'b'], 'shop'],
    ],
  );
  assert.deepEqual(entries[1]?.[0], Number(entries[0]?.[0]) - 1);
  assert.equal(await call(client, 'SLOWLOG LEN'), 2);
  assert.equal(await call(client, 'SLOWLOG RESET'), 'OK');
  assert.deepEqual(await call(client, 'SLOWLOG GET -1'), []);
});

test('CLIENT KILL closes connections by filter, and the calling connection only on request', async (context) => {
  const harness = await startRedisHarness(context);
  const admin = await harness.connect();
  const others = [
    await harness.connect(),
    await harness.connect(),
    await harness.connect(),
    await harness.connect(),
  ];
  const [byAddress, byId, listener, last] = others;
  assert.ok(byAddress !== undefined && byId !== undefined && listener !== undefined && last !== undefined);
  await call(listener, 'SUBSCRIBE news');
  const id = await call(byId, 'CLIENT ID');
  const address = /addr=(\S+)/.exec(String(await call(byAddress, 'CLIENT INFO')))?.[1];
  assert.equal(await call(admin, `CLIENT KILL ${address}`), 'OK');
  assert.equal(await byAddress.ended(), '');
  assert.equal(await call(admin, `CLIENT KILL ${address}`), '-ERR No such client');
  assert.equal(await call(admin, `CLIENT KILL ID ${String(id)} ADDR 1.2.3.4:5`), 0);
  assert.equal(await call(admin, `CLIENT KILL ID ${String(id)} USER default`), 1);
  assert.equal(await byId.ended(), '');
  assert.equal(await call(admin, 'CLIENT KILL TYPE pubsub'), 1);
  assert.equal(await listener.ended(), '');
  assert.equal(await call(admin, 'CLIENT KILL TYPE normal'), 1);
  assert.equal(await last.ended(), '');
  assert.equal(await call(admin, 'CLIENT KILL TYPE normal SKIPME no'), 1);
  assert.equal(await admin.ended(), '');
});
