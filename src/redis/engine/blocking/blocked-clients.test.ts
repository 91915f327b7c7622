/** Clients that block on a key at one node. `blocking-across-nodes.test.ts` covers several nodes under faults. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  call,
  disconnectBeforeServed,
  multibulk,
  next,
  startRedisHarness,
  type RawRedisClient,
  type RedisHarness,
} from '../../../../test/support/redis/test-harness.ts';
import { splitArgs } from '../../../../test/support/redis/command-keys.ts';
import { createAccess } from '../../../../test/support/access/known-users.ts';
import { quorumNotMet } from '../../../../test/support/node/intercepted-requests.ts';
import { withReadCallback, type ReadRequest } from '../../../node/requests/api/client-request.ts';
import { keyView } from '../../../core/record/key-bytes.ts';

/** Connects clients that each send one command, in order, and resolves once all of them are blocked. */
async function waitingFor(harness: RedisHarness, ...requests: readonly string[]): Promise<RawRedisClient[]> {
  const clients: RawRedisClient[] = [];
  const admin = await harness.connect();
  for (const request of requests) {
    const client = await harness.connect();
    clients.push(client);
    client.send(multibulk(...splitArgs(request)));
    while (!String(await call(admin, 'INFO clients')).includes(`blocked_clients:${clients.length}\r\n`));
    // The wait queue has read the key once it watches the key.
    const key = splitArgs(request)[/MPOP/.test(request) ? 3 : 1]?.toString('latin1');
    while (![...harness.node.watchers].some(({ name }) => name === key)) await call(admin, 'PING');
  }
  admin.close();
  return clients;
}

test('blocked clients are served in order of arrival, and those that keep waiting cause no writes', async (context) => {
  const harness = await startRedisHarness(context);
  const requests = [
    'BLPOP jobs 0',
    'BRPOP none jobs 0',
    'BLMPOP 0 2 jobs none LEFT COUNT 2',
    'BLMOVE jobs jobs LEFT RIGHT 0',
  ];
  const clients = await waitingFor(harness, ...requests, 'BLPOP jobs 0');
  const writer = await harness.connect();
  const before = harness.node.updates.length;
  assert.equal(await call(writer, 'RPUSH jobs 1 2 3 4 5'), 5);
  assert.deepEqual(await next(clients[0]), ['jobs', '1']);
  assert.deepEqual(await next(clients[1]), ['jobs', '5']);
  assert.deepEqual(await next(clients[2]), ['jobs', ['2', '3']]);
  assert.equal(await next(clients[3]), '4');
  assert.deepEqual(await next(clients[4]), ['jobs', '4']);
  assert.equal(harness.node.updates.length, before + 2, 'one change takes for all of them');
  assert.equal(await call(writer, 'EXISTS jobs'), 0);
});

test('a move pops only from its source key, whether or not it blocks', async (context) => {
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  const client = await harness.connect();
  await call(client, 'RPUSH {q}active job');
  assert.equal(await call(client, 'BRPOPLPUSH {q}waiting {q}active 0.01'), null);
  assert.equal(await call(client, 'BLMOVE {q}waiting {q}active LEFT LEFT 0.01'), null);
  for (const request of ['MULTI', 'BRPOPLPUSH {q}waiting {q}active 0', 'GET {q}other'])
    await call(client, request);
  assert.deepEqual(await call(client, 'EXEC'), [null, null]);
  assert.deepEqual(await call(client, 'LRANGE {q}active 0 -1'), ['job']);
});

test('clients also block on sorted sets, and a key of another type does not wake a blocked client', async (context) => {
  const harness = await startRedisHarness(context);
  const [list, lowest, highest] = await waitingFor(
    harness,
    'BLPOP key 0',
    'BZPOPMIN key 0',
    'BZMPOP 0 1 key MAX',
  );
  const writer = await harness.connect();
  assert.equal(await call(writer, 'ZADD key 1 a 2 b 3 c'), 3);
  assert.deepEqual(await next(lowest), ['key', 'a', '1']);
  assert.deepEqual(await next(highest), ['key', [['c', '3']]]);
  assert.match(String(await call(writer, 'BLPOP key 0')), /^-WRONGTYPE /, 'at first it is an error');
  await call(writer, 'DEL key');
  await call(writer, 'RPUSH key x');
  assert.deepEqual(await next(list), ['key', 'x']);
});

test('a blocked client gets null at its timeout, after a final read', async (context) => {
  const harness = await startRedisHarness(context);
  const client = await harness.connect();
  assert.equal(await call(client, 'BLPOP a b 0.01'), null);
  const asked = harness.node.gets.map(({ key }) => Buffer.from(key).toString());
  // The frontend also reads its settings.
  assert.deepEqual(
    asked.filter((key) => !key.startsWith('@db0/')),
    ['a', 'b', 'a', 'b'],
  );
  assert.equal(harness.node.watchers.size, 0);
  harness.node.read = () => Promise.resolve(quorumNotMet);
  assert.equal(await call(client, 'BLPOP a 0.01'), '-NOQUORUM No.', 'null always rests on a read');
  harness.node.read = () => Promise.resolve({ ...quorumNotMet, code: 'KEY_TOO_LARGE' });
  assert.equal(await call(client, 'BLPOP a 0'), '-KEY_TOO_LARGE No.');
});

test('an operator unblocks a client, with null or with an error', async (context) => {
  const harness = await startRedisHarness(context);
  const [one, other] = await waitingFor(harness, 'BLPOP a 0', 'BLPOP a 0');
  const admin = await harness.connect();
  const list = String(await call(admin, 'CLIENT LIST'));
  const ids = [...list.matchAll(/id=(\d+) .* flags=b /g)].map(([, id]) => id);
  assert.equal(ids.length, 2);
  assert.equal(await call(admin, `CLIENT UNBLOCK ${ids[0]}`), 1);
  assert.equal(await next(one), null);
  assert.equal(await call(admin, `CLIENT UNBLOCK ${ids[0]} ERROR`), 0, 'it waits no longer');
  assert.equal(await call(admin, `CLIENT UNBLOCK ${ids[1]} ERROR`), 1);
  assert.equal(await next(other), '-UNBLOCKED client unblocked via CLIENT UNBLOCK');
});

test('nothing is popped for a disconnected client, and no state of it remains', async (context) => {
  const harness = await startRedisHarness(context);
  const [gone, half, there] = await waitingFor(harness, 'BLPOP a b 0', 'BLPOP a b 0', 'BLPOP a 0');
  const closed = new Promise((resolve) => harness.sockets[1]?.once('close', resolve));
  gone?.close();
  await closed;
  half?.socket.end();
  assert.equal(await half?.ended(), '', 'one that still listens may wait elsewhere');
  const writer = await harness.connect();
  await call(writer, 'RPUSH a x');
  assert.deepEqual(await next(there), ['a', 'x']);
  assert.equal(harness.node.watchers.size, 0);
});

test('a client that has disconnected by the time its command starts does not block', async (context) => {
  const harness = await startRedisHarness(context);
  const client = await harness.connect();
  client.socket.end(
    Buffer.concat([multibulk('ECHO', 'x'), multibulk('BLPOP', 'a', '0'), multibulk('INCR', 'later')]),
  );
  assert.equal(await client.ended(), '$1\r\nx\r\n', 'the answers before the wait, and nothing behind it');
  assert.equal(await harness.call('EXISTS', 'later'), ':0\r\n', 'it sends that again');
  assert.match(await harness.call('INFO', 'clients'), /blocked_clients:0\r\n/);
  assert.equal(harness.node.watchers.size, 0);
});

test('elements popped for a client that disconnects meanwhile are put back in their place', async (context) => {
  const harness = await startRedisHarness(context);
  const writer = await harness.connect();
  for (const [request, push, read, held] of [
    ['BLPOP a 0', 'RPUSH a 1 2 3', 'LRANGE a 0 -1', ['1', '2', '3']],
    ['BLMPOP 0 1 b RIGHT COUNT 2', 'RPUSH b 1 2 3', 'LRANGE b 0 -1', ['1', '2', '3']],
    ['BZMPOP 0 1 c MIN COUNT 2', 'ZADD c 1 x 2 y 3 z', 'ZRANGE c 0 -1', ['x', 'y', 'z']],
  ] as const) {
    const [client] = await waitingFor(harness, request);
    await disconnectBeforeServed(harness, client, () => call(writer, push));
    assert.deepEqual(await call(writer, read), held, request);
  }
  const [client] = await waitingFor(harness, 'BLPOP d 0');
  const push = "redis.call('RPUSH', KEYS[1], 1) return redis.call('EXPIRE', KEYS[1], 100)";
  await disconnectBeforeServed(harness, client, () => call(writer, `EVAL "${push}" 1 d`));
  assert.equal(await call(writer, 'TTL d'), 100, 'also if nothing was left of the key');
});

test('a stopping node disconnects blocked clients, so that they retry at another node', async (context) => {
  const harness = await startRedisHarness(context);
  const [client] = await waitingFor(harness, 'BLPOP a 0');
  void harness.frontend.stop();
  assert.equal(await client?.ended(), '');
});

test('a user who loses access to a key while blocked receives nothing from it', async (context) => {
  const { access } = createAccess({ ada: { write: ['a'] }, ops: { isAdmin: true } });
  const harness = await startRedisHarness(context, { access });
  const client = await harness.connect();
  await call(client, 'AUTH ada ada-token');
  client.send(multibulk('BLPOP', 'a', '0'));
  const writer = await harness.connect();
  await call(writer, 'AUTH ops ops-token');
  while (harness.node.watchers.size === 0) await call(writer, 'PING');
  access.users = createAccess({ ada: { write: ['b'] }, ops: { isAdmin: true } }).access.users;
  await call(writer, 'RPUSH a x');
  assert.equal(await next(client), '-NOPERM No permissions to access a key');
  assert.deepEqual(await call(writer, 'LRANGE a 0 -1'), ['x']);
});

test('a client blocked on a list needs no access to the keys to which other clients move its items', async (context) => {
  const { access } = createAccess({
    ann: { write: ['{q}'] },
    bob: { read: ['{q}'], write: ['{q}in'] },
    ops: { isAdmin: true },
  });
  const harness = await startRedisHarness(context, { access, groups: ['{}'] });
  const writer = await harness.connect();
  await call(writer, 'AUTH ops ops-token');
  const clients: RawRedisClient[] = [];
  for (const [name, request] of [
    ['ann', 'BLMOVE {q}in {q}out LEFT RIGHT 0'],
    ['bob', 'BLPOP {q}in 0'],
    ['ann', 'BLMOVE {q}in {q}out LEFT RIGHT 0'],
  ] as const) {
    const client = await harness.connect();
    await call(client, `AUTH ${name} ${name}-token`);
    clients.push(client);
    client.send(multibulk(...splitArgs(request)));
    while (!String(await call(writer, 'INFO clients')).includes(`blocked_clients:${clients.length}\r\n`));
  }
  assert.equal(await call(writer, 'RPUSH {q}in 1 2 3'), 3);
  assert.equal(await next(clients[0]), '1');
  assert.deepEqual(await next(clients[1]), ['{q}in', '2']);
  assert.equal(await next(clients[2]), '3');
  assert.deepEqual(await call(writer, 'LRANGE {q}out 0 -1'), ['1', '3']);
});

test('a blocked move gets an error if its destination has the wrong type, and the next client gets the item', async (context) => {
  const harness = await startRedisHarness(context, { groups: ['{}'] });
  const writer = await harness.connect();
  const clients: RawRedisClient[] = [];
  for (const request of ['BLMOVE {q}in {q}out LEFT RIGHT 0', 'BLPOP {q}in 0']) {
    const client = await harness.connect();
    clients.push(client);
    client.send(multibulk(...splitArgs(request)));
    while (!String(await call(writer, 'INFO clients')).includes(`blocked_clients:${clients.length}\r\n`));
  }
  await call(writer, 'SET {q}out x');
  await call(writer, 'RPUSH {q}in 1');
  assert.match(String(await next(clients[0])), /^-WRONGTYPE /);
  assert.deepEqual(await next(clients[1]), ['{q}in', '1']);
});

/** Runs one of `requests` after each of the next quorum reads of `key`, before the reader learns the result. */
function runAfterReads(harness: RedisHarness, key: string, requests: string[]): void {
  const { node } = harness;
  const get = node.requests.get.bind(node.requests);
  const delay = (read: ReadRequest): ReadRequest =>
    withReadCallback(read, (outcome) => {
      const write = Buffer.from(keyView(read)).toString() === key ? requests.shift() : undefined;
      if (write === undefined) read.onOutcome(outcome);
      else void harness.call(...write.split(' ')).then(() => read.onOutcome(outcome));
    });
  node.requests.get = (reads) => get(reads.map(delay));
}

test('a client is served from its later key if the element of its earlier key is taken by another client', async (context) => {
  const harness = await startRedisHarness(context);
  const client = await harness.connect();
  await call(client, 'RPUSH low job');
  const requests = ['RPUSH high job', 'LPOP high'];
  runAfterReads(harness, 'high', requests);
  assert.deepEqual([await call(client, 'BLPOP high low 5'), requests], [['low', 'job'], []]);
});

test('a pop that does not block reads its earlier keys again once a later key has data', async (context) => {
  const harness = await startRedisHarness(context);
  const client = await harness.connect();
  await call(client, 'RPUSH low job');
  runAfterReads(harness, 'low', ['RPUSH high job']);
  assert.deepEqual(await call(client, 'LMPOP 2 high low LEFT'), ['high', ['job']]);
});
