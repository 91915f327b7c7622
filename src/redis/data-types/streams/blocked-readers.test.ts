/** Clients that block on a stream at one node. `groups-across-nodes.test.ts` covers several nodes under faults. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { createAccess } from '../../../../test/support/access/known-users.ts';
import { splitArgs } from '../../../../test/support/redis/command-keys.ts';
import {
  call,
  disconnectBeforeServed,
  multibulk,
  next,
  startRedisHarness,
  type RawRedisClient,
  type RedisHarness,
} from '../../../../test/support/redis/test-harness.ts';
import { quorumNotMet } from '../../../../test/support/node/intercepted-requests.ts';

async function start(
  context: TestContext,
  config: Parameters<typeof startRedisHarness>[1] = {},
): Promise<RedisHarness> {
  const harness = await startRedisHarness(context, config);
  harness.node.treeThresholdBytes = 100;
  return harness;
}

/** Sends each command on a new connection, and resolves once all of them are blocked. */
async function waitingFor(harness: RedisHarness, ...requests: readonly string[]): Promise<RawRedisClient[]> {
  const admin = await harness.connect();
  const clients: RawRedisClient[] = [];
  for (const request of requests) {
    const client = await harness.connect();
    clients.push(client);
    client.send(multibulk(...splitArgs(request)));
    while (!String(await call(admin, 'INFO clients')).includes(`blocked_clients:${clients.length}\r\n`));
  }
  // Once the node is idle, the key's wait queue has read the key for all clients.
  for (let asked = -1; asked !== harness.node.gets.length || harness.node.watchers.size === 0;) {
    asked = harness.node.gets.length;
    await call(admin, 'PING');
  }
  admin.close();
  return clients;
}

test('all blocked XREAD clients get the same entry, and cause no writes', async (context) => {
  const harness = await start(context);
  const writer = await harness.connect();
  assert.equal(await call(writer, 'XADD door 5-0 state open'), '5-0');
  const clients = await waitingFor(
    harness,
    'XREAD BLOCK 0 STREAMS door $',
    'XREAD BLOCK 0 STREAMS gate door $ $',
    'XREAD BLOCK 0 STREAMS door 6-0',
  );
  const before = harness.node.updates.length;
  assert.equal(await call(writer, 'XADD door 6-0 state closed'), '6-0');
  const closed = [['door', [['6-0', ['state', 'closed']]]]];
  assert.deepEqual([await next(clients[0]), await next(clients[1])], [closed, closed]);
  assert.equal(harness.node.updates.length, before + 1);
  assert.equal(await call(writer, 'XADD door 7-0 state open'), '7-0');
  assert.deepEqual(await next(clients[2]), [['door', [['7-0', ['state', 'open']]]]]);
  assert.equal(harness.node.watchers.size, 0);
});

test('each entry goes to one consumer of a group, in order of arrival', async (context) => {
  const harness = await start(context);
  const writer = await harness.connect();
  await call(writer, 'XGROUP CREATE jobs g $ MKSTREAM');
  const clients = await waitingFor(
    harness,
    'XREADGROUP GROUP g ada COUNT 1 BLOCK 0 STREAMS jobs >',
    'XREADGROUP GROUP g bob COUNT 1 BLOCK 0 STREAMS jobs >',
    'XREAD BLOCK 0 STREAMS jobs $',
  );
  await call(writer, 'XADD jobs 1-0 job a');
  assert.deepEqual(await next(clients[0]), [['jobs', [['1-0', ['job', 'a']]]]]);
  assert.deepEqual(await next(clients[2]), [['jobs', [['1-0', ['job', 'a']]]]]);
  await call(writer, 'XADD jobs 2-0 job b');
  assert.deepEqual(await next(clients[1]), [['jobs', [['2-0', ['job', 'b']]]]]);
  assert.deepEqual(await call(writer, 'XPENDING jobs g'), [
    2,
    '1-0',
    '2-0',
    [
      ['ada', '1'],
      ['bob', '1'],
    ],
  ]);
});

test('blocked consumers get an error if their group or stream is deleted, and XREAD clients keep waiting', async (context) => {
  const harness = await start(context);
  const writer = await harness.connect();
  const table = [
    ['DEL jobs', /^-NOGROUP No such key 'jobs' or consumer group 'g' in XREADGROUP/],
    ['SET jobs 1', /^-WRONGTYPE /],
    ['XGROUP DESTROY jobs g', /^-NOGROUP No such key 'jobs' or consumer group 'g' in XREADGROUP/],
  ] as const;
  for (const [request, error] of table) {
    await call(writer, 'DEL jobs');
    await call(writer, 'XGROUP CREATE jobs g $ MKSTREAM');
    const [consumer, reader] = await waitingFor(
      harness,
      'XREADGROUP GROUP g ada BLOCK 0 STREAMS jobs >',
      'XREAD BLOCK 0 STREAMS jobs $',
    );
    await call(writer, request);
    assert.match(String(await next(consumer)), error, request);
    await call(writer, 'DEL jobs');
    assert.equal(await call(writer, 'XADD jobs 9-0 job a'), '9-0');
    assert.deepEqual(await next(reader), [['jobs', [['9-0', ['job', 'a']]]]]);
  }
});

test('entries in flight to a consumer that disconnects go to the next consumer', async (context) => {
  const harness = await start(context);
  const writer = await harness.connect();
  for (const noAck of ['', 'NOACK']) {
    await call(writer, 'XGROUP CREATE jobs g $ MKSTREAM');
    const [client] = await waitingFor(harness, `XREADGROUP GROUP g ada ${noAck} BLOCK 0 STREAMS jobs >`);
    await disconnectBeforeServed(harness, client, () => call(writer, 'XADD jobs 1-0 job a'));
    assert.deepEqual(await call(writer, 'XREADGROUP GROUP g bob STREAMS jobs >'), [
      ['jobs', [['1-0', ['job', 'a']]]],
    ]);
    assert.deepEqual(await call(writer, 'XREADGROUP GROUP g ada STREAMS jobs 0'), [['jobs', []]]);
    await call(writer, 'DEL jobs');
  }
});

test('a user who loses access to a stream while blocked receives nothing from it', async (context) => {
  const { access } = createAccess({ ada: { read: ['a'] }, ops: { isAdmin: true } });
  const harness = await start(context, { access });
  const client = await harness.connect();
  await call(client, 'AUTH ada ada-token');
  assert.match(String(await call(client, 'XREAD STREAMS b 0')), /^-NOPERM /);
  assert.match(String(await call(client, 'XREADGROUP GROUP g c STREAMS a >')), /^-NOPERM /);
  client.send(multibulk(...splitArgs('XREAD BLOCK 0 STREAMS a $')));
  const writer = await harness.connect();
  await call(writer, 'AUTH ops ops-token');
  while (harness.node.watchers.size === 0) await call(writer, 'PING');
  access.users = createAccess({ ada: { read: ['b'] }, ops: { isAdmin: true } }).access.users;
  await call(writer, 'XADD a * x y');
  assert.equal(await next(client), '-NOPERM No permissions to access a key');
});

test('an invalid call is refused, even if the first read of the store failed [slow]', async (context) => {
  const harness = await start(context);
  const client = await harness.connect();
  await call(client, 'SET text 1');
  for (const [request, error] of [
    ['XREAD BLOCK 0 STREAMS door x', /^-ERR Invalid stream ID/],
    ['XREAD BLOCK 0 STREAMS text $', /^-WRONGTYPE /],
    [
      'XREADGROUP GROUP g ada BLOCK 0 STREAMS door >',
      /^-NOGROUP No such key 'door' or consumer group 'g' in /,
    ],
  ] as const) {
    assert.match(String(await call(client, request)), error);
    let isAway = true;
    harness.node.read = () => {
      harness.node.read = undefined;
      isAway = false;
      return Promise.resolve(quorumNotMet);
    };
    assert.match(String(await call(client, request)), error);
    assert.ok(!isAway);
  }
});

test('each reader resolves its own start id, even if its first read had to be repeated', async (context) => {
  const harness = await start(context);
  const writer = await harness.connect();
  await call(writer, 'XADD door 1-0 state open');
  harness.node.read = () => Promise.resolve(quorumNotMet);
  const clients: RawRedisClient[] = [];
  for (const id of ['$', '$', '0']) {
    const client = await harness.connect();
    clients.push(client);
    client.send(multibulk(...splitArgs(`XREAD BLOCK 0 STREAMS door ${id}`)));
    while (!String(await call(writer, 'INFO clients')).includes(`blocked_clients:${clients.length}\r\n`));
  }
  harness.node.read = undefined;
  assert.deepEqual(await next(clients[2]), [['door', [['1-0', ['state', 'open']]]]]);
  await call(writer, 'XADD door 2-0 state closed');
  const closed = [['door', [['2-0', ['state', 'closed']]]]];
  assert.deepEqual([await next(clients[0]), await next(clients[1])], [closed, closed]);
});

test('a consumer is not refused because of a read that started before it arrived', async (context) => {
  const harness = await start(context);
  const { node } = harness;
  const writer = await harness.connect();
  await call(writer, 'XADD door 1-0 state open');
  const before = await node.get({ key: Buffer.from('door') });
  const slowRead = Promise.withResolvers<typeof before>();
  node.read = () => {
    node.read = undefined;
    return slowRead.promise;
  };
  const comeAndWait = async (request: string, waiting: number): Promise<RawRedisClient> => {
    const client = await harness.connect();
    client.send(multibulk(...splitArgs(request)));
    while (!String(await call(writer, 'INFO clients')).includes(`blocked_clients:${waiting}\r\n`));
    return client;
  };
  await comeAndWait('XREAD BLOCK 0 STREAMS door $', 1);
  assert.equal(await call(writer, 'XGROUP CREATE door g 0'), 'OK');
  const consumer = await comeAndWait('XREADGROUP GROUP g ada BLOCK 0 STREAMS door >', 2);
  slowRead.resolve(before);
  assert.deepEqual(await next(consumer), [['door', [['1-0', ['state', 'open']]]]]);
});

test('XREADGROUP reports the unknown outcome of a later stream, and leaves out a later stream that is unavailable', async (context) => {
  const { node, connect } = await start(context);
  const client = await connect();
  const streams = ['first', 'refused', 'unknown'];
  for (const key of streams) {
    await call(client, `XGROUP CREATE ${key} g 0 MKSTREAM`);
    await call(client, `XADD ${key} 1-0 job 1`);
  }
  const change = node.updateKeys.bind(node);
  node.updateKeys = async (request) => {
    const name = Buffer.from(request.key).toString();
    if (name === 'refused') return { kind: 'refused', code: 'QUORUM_NOT_MET', message: 'too few replicas' };
    const outcome = await change(request);
    return name === 'unknown'
      ? { kind: 'unknown', code: 'QUORUM_NOT_MET', message: 'no reply', attempts: [] }
      : outcome;
  };
  assert.equal(
    await call(client, 'XREADGROUP GROUP g ada STREAMS first unknown > >'),
    '-UNKNOWN outcome unknown: no reply',
  );
  await call(client, 'XADD first 2-0 job 2');
  assert.deepEqual(await call(client, 'XREADGROUP GROUP g ada STREAMS first refused > >'), [
    ['first', [['2-0', ['job', '2']]]],
  ]);
});
