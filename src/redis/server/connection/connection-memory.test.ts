/** A connection keeps nothing that has left its budget, and nothing in its budget that it will not run. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';

import {
  found,
  suspendReads,
  suspendWrites,
} from '../../../../test/support/frontends/suspended-operations.ts';
import { until } from '../../../../test/support/frontends/test-harness.ts';
import { multibulk, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';
import { Headroom } from '../../../serving/memory/headroom.ts';
import { computeRedisLimits } from '../../redis-limits.ts';
import { PendingQueue } from './pending-queue.ts';

test('a request lets go of its reply once that is sent, although the rest of its batch is unfinished', async (context) => {
  const begin = context.mock.method(PendingQueue.prototype, 'begin');
  const harness = await startRedisHarness(context);
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  client.send(Buffer.concat([multibulk('GET', 'a'), multibulk('GET', 'b')]));
  await until(() => reads.length === 2);
  reads[0]?.complete(found('1'));
  assert.equal(await client.reply(), '$1\r\n1\r\n');
  const [request] = begin.mock.calls.at(-2)?.arguments ?? assert.fail();
  assert.equal(request.reply, undefined);
  reads[1]?.complete(found('2'));
  assert.equal(await client.reply(), '$1\r\n2\r\n');
});

test('a large write stays in the request budget until it ends, even if the node closes its connection', async (context) => {
  const harness = await startRedisHarness(context, { valueBytesMax: 1 << 20 });
  const { stats } = harness.frontend;
  const writes = suspendWrites(harness.node);
  const client = await harness.connect();
  client.send(Buffer.concat(['SET', 'APPEND'].map((name) => multibulk(name, 'a', 'x'.repeat(100_000)))));
  await until(() => writes.length === 1 && stats.requestBytes > 200_000);
  harness.sockets[0]?.destroy();
  // The second write has not started, and never will.
  await until(() => stats.requestBytes < 200_000);
  assert.ok(stats.requestBytes > 100_000);
  writes[0]?.complete();
  await until(() => stats.requestBytes === 0);
});

for (const [valueBytes, expectedBytes] of [
  [100_000, 300_000],
  [400_000, 500_000],
] as const) {
  test(`with its copies, an atomic update of ${valueBytes} bytes counts as ${expectedBytes}`, async (context) => {
    const limits = { runningBytesWeight: 3, requestBytesMax: 500_000 };
    const harness = await startRedisHarness(context, { valueBytesMax: 1 << 20, limits });
    const { stats } = harness.frontend;
    const writes = suspendWrites(harness.node);
    const client = await harness.connect();
    client.send(Buffer.concat([multibulk('SET', 'a', ''), multibulk('APPEND', 'a', 'x'.repeat(valueBytes))]));
    await until(() => writes.length === 1 && stats.commandsProcessed === 2);
    assert.equal(stats.requestBytes - (stats.requestBytes % 10_000), expectedBytes);
    writes[0]?.complete();
    await client.replies(2);
    await until(() => stats.requestBytes === 0);
  });
}

for (const [name, requests] of [
  ['upload', [multibulk('SET', 'a', 'x'.repeat(900_000))]],
  [
    'transaction',
    [
      multibulk('MULTI'),
      ...Array<Buffer>(90).fill(multibulk('SET', 'a', 'x'.repeat(10_000))),
      multibulk('EXEC'),
    ],
  ],
] as const) {
  test(`a refused ${name} leaves the request budget while its connection lingers, and does not run`, async (context) => {
    const limits = { requestBytesTotalMax: 500_000, lingerMs: 600_000 };
    const harness = await startRedisHarness(context, { valueBytesMax: 1 << 20, limits });
    const [refused, other] = [await harness.connect(), await harness.connect()];
    refused.socket.allowHalfOpen = true;
    refused.send(Buffer.concat(requests));
    await once(refused.socket, 'end');
    other.send(Buffer.concat([multibulk('SET', 'b', 'x'.repeat(400_000)), multibulk('GET', 'a')]));
    const reply = await other.reply();
    refused.socket.destroy();
    assert.equal(reply, '+OK\r\n');
    assert.equal(await other.reply(), '$-1\r\n');
  });
}

const mebibyte = 2 ** 20;
const smallContainer = { totalBytes: 512 * mebibyte, heapBytes: 304 * mebibyte };

for (const [writeCount, queuedCount] of [
  [17, 17],
  [4, 30],
  [30, 33],
] as const) {
  test(`in a small container, a lone client may send a transaction of ${queuedCount} MB behind ${writeCount} MB of writes`, async (context) => {
    const harness = await startRedisHarness(context, {
      limits: computeRedisLimits(mebibyte, smallContainer),
    });
    const writes = suspendWrites(harness.node);
    const client = await harness.connect();
    const large = multibulk('SETNX', 'a', Buffer.alloc(1e6));
    const requests = [
      multibulk('SET', 'a', ''),
      ...Array<Buffer>(writeCount).fill(large),
      multibulk('MULTI'),
      ...Array<Buffer>(queuedCount).fill(large),
      multibulk('EXEC'),
    ];
    const input = Buffer.concat(requests);
    client.send(input);
    await until(() => writes.length === 1 && harness.frontend.stats.inputBytes === input.length);
    writes[0]?.complete();
    const replies = await client.replies(requests.length);
    client.socket.destroy();
    assert.equal(replies.at(-1), `*${queuedCount}\r\n${':0\r\n'.repeat(queuedCount)}`);
  });
}

test('a request that overdraws the budget only by starting keeps its connection, but the next upload is refused', async (context) => {
  const harness = await startRedisHarness(context, {
    limits: { runningBytesWeight: 3, requestBytesTotalMax: 500_000 },
  });
  const writes = suspendWrites(harness.node);
  const [client, refused] = [await harness.connect(), await harness.connect()];
  const request = multibulk('SET', 'a', 'x'.repeat(200_000));
  client.send(request);
  await until(() => writes.length === 1);
  refused.send(request);
  assert.match(await refused.ended(), /^-BUSY /);
  writes[0]?.complete();
  assert.equal(await client.reply(), '+OK\r\n');
  client.send(multibulk('PING'));
  assert.equal(await client.reply(), '+PONG\r\n');
});

test("near the limit of a small container, a second client's upload is refused, but not a lone client's", async (context) => {
  let residentBytes = 480e6;
  const limits = { headroom: new Headroom({ totalBytes: 2 ** 29, heapBytes: 2 ** 28 }, () => residentBytes) };
  const harness = await startRedisHarness(context, { valueBytesMax: 1 << 22, limits });
  const writes = suspendWrites(harness.node);
  const request = multibulk('SET', 'a', 'x'.repeat(3e6));
  const [lone, refused, later] = [await harness.connect(), await harness.connect(), await harness.connect()];
  lone.send(request);
  await until(() => writes.length === 1);
  refused.send(request);
  await until(() => refused.socket.readableEnded || writes.length > 1);
  assert.equal(writes.length, 1);
  assert.match(await refused.ended(), /^-BUSY /);
  residentBytes = 300e6;
  later.send(request);
  await until(() => writes.length === 2);
  for (const write of writes) write.complete();
  assert.deepEqual([await lone.reply(), await later.reply()], ['+OK\r\n', '+OK\r\n']);
});

for (const { clients, depth, valueBytes } of [
  { clients: 20, depth: 100, valueBytes: 1_000 },
  { clients: 20, depth: 1, valueBytes: 100_000 },
  { clients: 2, depth: 20, valueBytes: 100_000 },
]) {
  test(`a small container that stays near its limit serves ${clients} pipelines of ${depth} × ${valueBytes} bytes`, async (context) => {
    const memory = { totalBytes: 2 ** 29, heapBytes: 2 ** 28 };
    const limits = { ...computeRedisLimits(1 << 20, memory), headroom: new Headroom(memory, () => 430e6) };
    const harness = await startRedisHarness(context, {
      valueBytesMax: 1 << 20,
      limits,
      unorderedPrefixes: ['k'],
    });
    const writes = suspendWrites(harness.node);
    const sockets = await Promise.all(Array.from({ length: clients }, () => harness.connect()));
    for (const [id, client] of sockets.entries()) {
      for (let index = 0; index < depth; index++)
        client.send(multibulk('SET', `k${id}:${index}`, 'x'.repeat(valueBytes)));
    }
    await until(() => writes.length === clients * depth);
    for (const write of writes) write.complete();
    for (const client of sockets)
      for (let index = 0; index < depth; index++) assert.equal(await client.reply(), '+OK\r\n');
  });
}

test('in a small container, pipelines of large values wait for their own writes instead of being refused', async (context) => {
  const limits = computeRedisLimits(mebibyte, smallContainer);
  const harness = await startRedisHarness(context, {
    valueBytesMax: mebibyte,
    limits: { ...limits, headroom: new Headroom(smallContainer, () => 200e6) },
    unorderedPrefixes: ['k'],
  });
  const writes = suspendWrites(harness.node);
  const clients = await Promise.all(Array.from({ length: 4 }, () => harness.connect()));
  for (const [id, client] of clients.entries())
    for (let index = 0; index < 30; index++)
      client.send(multibulk('SET', `k${id}:${index}`, Buffer.alloc(3e5)));
  await until(() => harness.sockets.every((socket) => socket.isPaused()));
  for (let index = 0; index < 120; index++) {
    await until(() => writes.length > index);
    writes[index]?.complete();
  }
  for (const client of clients) assert.deepEqual(await client.replies(30), Array<string>(30).fill('+OK\r\n'));
});
