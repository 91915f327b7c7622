import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { clientLimits } from '../../serving/client-limits.ts';
import type { WriteOutcome } from '../../node/requests/api/request-outcomes.ts';
import { found, suspendReads, stored } from '../../../test/support/frontends/suspended-operations.ts';
import { createBudget } from '../../../test/support/frontends/reply-budgets.ts';
import {
  waitForIdle,
  until,
  buildRequest,
  startHarness,
} from '../../../test/support/frontends/test-harness.ts';

function gets(count: number, target = (index: number) => `/kv/k${index}`): Buffer {
  return Buffer.concat(Array.from({ length: count }, (_, index) => buildRequest('GET', target(index))));
}

test('pipelined reads run concurrently and are answered in order', async (t) => {
  const harness = await startHarness(t);
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  client.send(gets(3));
  await until(() => reads.length === 3);
  for (const read of reads.toReversed()) read.complete();
  for (const key of ['k0', 'k1', 'k2']) assert.equal((await client.reply()).body.toString(), key);
  await waitForIdle(harness);
});

test('a pipelined read sees the write before it', async (t) => {
  const { connect, node } = await startHarness(t);
  const order: string[] = [];
  let finishWrite: (outcome: WriteOutcome) => void = () => assert.fail('no write has started');
  node.write = () => {
    order.push('write');
    return new Promise((resolve) => (finishWrite = resolve));
  };
  node.read = async ({ key }) => {
    order.push('read');
    return found(key);
  };
  const client = await connect();
  client.send(Buffer.concat([gets(1), buildRequest('PUT', '/kv/a', { body: 'x' }), gets(2)]));
  await until(() => order.length >= 2);
  assert.equal((await client.reply()).status, 200);
  assert.deepEqual(order, ['read', 'write']);
  finishWrite(stored);
  assert.equal((await client.reply()).status, 204);
  assert.equal((await client.reply()).status, 200);
  assert.equal((await client.reply()).status, 200);
  assert.deepEqual(order, ['read', 'write', 'read', 'read']);
});

test('a write waits for the reads before it', async (t) => {
  const harness = await startHarness(t);
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  client.send(Buffer.concat([gets(2), buildRequest('DELETE', '/kv/a'), gets(1)]));
  await until(() => reads.length === 2 && harness.frontend.load.requests === 4);
  let written = false;
  harness.node.write = async () => {
    written = true;
    return stored;
  };
  reads[0]?.complete();
  assert.equal((await client.reply()).status, 200);
  assert.equal(written, false);
  reads[1]?.complete();
  assert.equal((await client.reply()).status, 200);
  assert.equal((await client.reply()).status, 204);
  await until(() => reads.length === 3);
  reads[2]?.complete();
  assert.equal((await client.reply()).status, 200);
});

test('no more requests of one connection run than its pipeline limit', async (t) => {
  const harness = await startHarness(t, { limits: { pipelineMax: 4, outputBytesMax: 1 << 30 } });
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  client.send(gets(20));
  for (let answered = 0; answered < 20; answered++) {
    await until(() => reads.length === Math.min(20, answered + 4));
    reads[answered]?.complete();
    assert.equal((await client.reply()).body.toString(), `k${answered}`);
  }
  await waitForIdle(harness);
});

test('reads start only while the output cap has space for a maximum-size value per read', async (t) => {
  const harness = await startHarness(t, { valueBytesMax: 1000, limits: { outputBytesMax: 3000 } });
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  client.send(gets(10));
  await until(() => harness.frontend.load.requests === 10 && reads.length > 0);
  assert.equal(reads.length, 3);
  for (let answered = 0; answered < 10; answered++) {
    await until(() => reads.length > answered);
    reads[answered]?.complete();
    await client.reply();
  }
  await waitForIdle(harness);
});

test('thousands of pipelined requests in one packet are all served, while reading stops [slow]', async (t) => {
  const harness = await startHarness(t);
  await harness.request('PUT', '/kv/a', { body: 'v' });
  const client = await harness.connect();
  client.send(gets(3000, () => '/kv/a'));
  for (let answered = 0; answered < 3000; answered++) assert.equal((await client.reply()).status, 200);
  await waitForIdle(harness);
});

test('nothing more is read from a connection while its requests wait', async (t) => {
  const harness = await startHarness(t, { limits: { pipelineMax: 1 } });
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  client.send(gets(10));
  await until(() => harness.frontend.load.requests === 10);
  client.send(gets(10));
  // If the server had kept reading, it would have done so within this many round trips of another client.
  for (let round = 0; round < 5; round++) {
    assert.equal((await harness.request('PUT', '/kv/a', { body: 'x' })).status, 204);
  }
  assert.equal(harness.frontend.load.requests, 10);
  for (let answered = 0; answered < 20; answered++) {
    await until(() => reads.length > answered);
    reads[answered]?.complete();
    assert.equal((await client.reply()).status, 200);
  }
  await waitForIdle(harness);
});

test('a connection that exceeds the limit of held requests is closed', async (t) => {
  const harness = await startHarness(t, { limits: { queuedMax: 10 } });
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  client.send(
    Buffer.concat([buildRequest('GET', '/kv/first'), ...Array(12).fill(buildRequest('DELETE', '/kv/a'))]),
  );
  await client.closed();
  assert.equal(reads.length, 1);
  assert.equal(harness.counts.get('http.disconnected.pipelined_too_many'), 1);
  await waitForIdle(harness);
});

test('past the limit of requests in flight the reply is OVERLOADED, and earlier requests are served', async (t) => {
  const harness = await startHarness(t, { limits: { requestsMax: 2 } });
  const reads = suspendReads(harness.node);
  const [first, second] = [await harness.connect(), await harness.connect()];
  first.send(gets(1));
  second.send(gets(1));
  await until(() => reads.length === 2);
  const refused = await harness.request('GET', '/kv/k');
  assert.equal(refused.status, 503);
  assert.match(refused.body.toString(), /OVERLOADED/);
  assert.equal(refused.headers['retry-after'], '1');
  for (const read of reads) read.complete();
  assert.equal((await first.reply()).status, 200);
  assert.equal((await second.reply()).status, 200);
  await waitForIdle(harness);
});

test('past the limit of requests in flight a pipelining connection is closed', async (t) => {
  const harness = await startHarness(t, { limits: { requestsMax: 2 } });
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  client.send(Buffer.concat([gets(1), buildRequest('DELETE', '/kv/a'), buildRequest('DELETE', '/kv/b')]));
  await client.closed();
  assert.equal(reads.length, 1);
  await waitForIdle(harness);
});

test('a client that pipelines and never reads is disconnected at the byte cap [slow]', async (t) => {
  const valueBytes = 1 << 20;
  const outputBytesMax = 8 << 20;
  const harness = await startHarness(t, {
    valueBytesMax: valueBytes,
    limits: { outputBytesMax, unreadReplyTimeoutMs: 150 },
  });
  const value = new Uint8Array(valueBytes);
  let running = 0;
  let worst = 0;
  harness.node.read = async () => {
    running++;
    await new Promise((resolve) => setImmediate(resolve));
    worst = Math.max(worst, harness.frontend.load.outputBytes + running * valueBytes);
    running--;
    return found(value);
  };
  const client = await harness.connect();
  client.socket.pause();
  client.send(gets(1500));
  await until(() => harness.node.gets.length > 8);
  const other = await harness.connect();
  while (harness.counts.get('http.disconnected.not_reading') === undefined) {
    other.send(buildRequest('PUT', '/kv/a', { body: 'x' }));
    assert.equal((await other.reply()).status, 204);
  }
  assert.ok(worst <= outputBytesMax + 8 * 1024, `${worst} bytes were queued or being fetched`);
  // The bytes in the kernel's buffers plus the cap, not the requested 1.5 GB.
  assert.ok(harness.node.gets.length < 100, `${harness.node.gets.length} values were fetched`);
  await waitForIdle(harness);
});

test('a slow reader at the byte cap is served to the end [slow]', async (t) => {
  const valueBytes = 256 * 1024;
  const harness = await startHarness(t, {
    valueBytesMax: valueBytes,
    limits: { outputBytesMax: 2 * valueBytes, unreadReplyTimeoutMs: 5_000 },
  });
  const value = new Uint8Array(valueBytes);
  harness.node.read = async () => found(value);
  const client = await harness.connect();
  client.send(gets(100));
  for (let answered = 0; answered < 100; answered++) {
    client.socket.resume();
    assert.equal((await client.reply()).body.length, valueBytes);
    client.socket.pause();
  }
  await waitForIdle(harness);
});

/** Starts a frontend whose budget is filled by one client that does not read. Every key except `small` has a large value. */
async function withFullBudget(t: TestContext, limits: { readonly unreadReplyTimeoutMs: number }) {
  const valueBytes = 16 << 20;
  const replyBudget = createBudget(1.5 * valueBytes);
  const harness = await startHarness(t, {
    valueBytesMax: valueBytes,
    replyBudget,
    limits: { ...limits, stallMs: 60_000 },
  });
  const value = new Uint8Array(valueBytes);
  harness.node.read = async ({ key }) =>
    found(Buffer.from(key).toString() === 'small' ? 'x'.repeat(60_000) : value);
  const client = await harness.connect();
  client.socket.pause();
  client.send(gets(1));
  await until(() => replyBudget.reservedBytes >= valueBytes);
  return { harness, replyBudget, client, valueBytes };
}

test('a large read waits while unread replies fill the budget; small reads and writes do not', async (t) => {
  const { harness, replyBudget, client, valueBytes } = await withFullBudget(t, {
    unreadReplyTimeoutMs: 60_000,
  });
  const waiting = harness.request('GET', '/kv/a');
  await until(() => replyBudget.waiterCount === 1);
  assert.equal((await harness.request('GET', '/kv/small')).status, 200);
  assert.equal((await harness.request('PUT', '/kv/a', { body: 'x' })).status, 204);
  client.socket.resume();
  assert.equal((await waiting).body.length, valueBytes);
  await until(() => replyBudget.reservedBytes === 0);
});

test('a read that waits for memory is refused at its timeout', async (t) => {
  const { harness, replyBudget } = await withFullBudget(t, { unreadReplyTimeoutMs: 60_000 });
  const refused = await harness.request('GET', '/kv/a?timeout=50');
  assert.equal(refused.status, 503);
  assert.match(
    refused.body.toString(),
    /no memory for a large reply[^]*OVERLOADED|OVERLOADED[^]*no memory for a large reply/,
  );
  assert.equal(replyBudget.waiterCount, 0);
});

test('a client that holds memory and reads nothing is disconnected early, but only if another request waits [slow]', async (t) => {
  const { harness, valueBytes } = await withFullBudget(t, { unreadReplyTimeoutMs: 20 });
  await sleep(100);
  assert.equal(harness.counts.get('http.disconnected.not_reading'), undefined);
  const client = await harness.connect();
  client.send(gets(1));
  await until(() => harness.counts.has('http.disconnected.not_reading'));
  assert.equal((await client.reply()).body.length, valueBytes);
});

test('a client that reads nothing of a reply is disconnected after a while', async (t) => {
  const valueBytes = 16 << 20;
  const harness = await startHarness(t, { valueBytesMax: valueBytes, limits: { stallMs: 100 } });
  harness.node.read = async () => found(new Uint8Array(valueBytes));
  const client = await harness.connect();
  client.socket.pause();
  client.send(gets(1));
  await until(() => harness.counts.get('http.disconnected.not_reading') === 1);
  await waitForIdle(harness);
});

test('a client that does not read the reply of an operator route is disconnected too [slow]', async (t) => {
  const harness = await startHarness(t, { valueBytesMax: 16 << 20, limits: { stallMs: 200 } });
  await harness.request('PUT', '/kv/a', { body: Buffer.alloc(16 << 20) });
  const client = await harness.connect();
  client.socket.pause();
  client.send(buildRequest('POST', '/internal/get', { body: '{"key":"a"}' }));
  await until(() => harness.counts.get('http.disconnected.not_reading') === 1);
  await waitForIdle(harness);
});

test('a client is not disconnected while it waits for a slow coordinator', async (t) => {
  const harness = await startHarness(t, { limits: { stallMs: 30 } });
  harness.node.read = async ({ key }) => {
    await new Promise((resolve) => setTimeout(resolve, 150));
    return found(key);
  };
  assert.equal((await harness.request('GET', '/kv/a')).status, 200);
});

test('a client that disconnects leaves nothing behind, whatever was waiting or running', async (t) => {
  const harness = await startHarness(t);
  const reads = suspendReads(harness.node);
  const { promise: inspection, resolve: finishInspection } = Promise.withResolvers<undefined>();
  harness.node.local.get = () => inspection;
  const [waiting, running] = [await harness.connect(), await harness.connect()];
  const inspecting = await harness.connect();
  inspecting.send(buildRequest('POST', '/internal/get', { body: '{"key":"a"}' }));
  waiting.send(Buffer.concat([gets(2), buildRequest('PUT', '/kv/a', { body: 'x' }), gets(5)]));
  running.send(gets(1));
  await until(() => reads.length === 3 && harness.frontend.load.requests === 10);
  // A client that closes only its own side may still wait for the reply. A reset proves that it doesn't.
  running.socket.resetAndDestroy();
  inspecting.socket.resetAndDestroy();
  await until(() => harness.frontend.load.requests === 8);
  // A connection with held requests is not read, so its close is noticed only when those requests start.
  waiting.close();
  harness.node.read = undefined;
  for (const read of reads) read.complete();
  finishInspection(undefined);
  await waitForIdle(harness);
  assert.equal((await harness.request('GET', '/health')).status, 200);
  await waitForIdle(harness);
});

test('a client that closes its side after its requests is answered', async (t) => {
  const harness = await startHarness(t);
  for (const requests of [gets(1), gets(3), buildRequest('GET', '/kv/k0', { headers: { 'X-Other': '1' } })]) {
    const reads = suspendReads(harness.node);
    const client = await harness.connect({ halfOpen: true });
    client.socket.end(requests);
    await until(() => reads.length > 0 && harness.sockets.at(-1)?.readableEnded === true);
    for (const read of reads) read.complete();
    const replies = (await client.closed()).split('HTTP/1.1 ').slice(1);
    assert.deepEqual(
      replies.map((reply) => reply.slice(0, 3) + reply.slice(reply.indexOf('\r\n\r\n') + 4)),
      reads.map(({ key }) => `200${key}`),
    );
    await waitForIdle(harness);
  }
});

test('at the connection limit the longest idle clients are closed, but none that waits for a reply', async (t) => {
  // Connections note the time of their last reply in whole seconds.
  t.mock.timers.enable({ apis: ['Date'], now: Math.floor(Date.now() / 1_000) * 1_000 });
  const harness = await startHarness(t);
  const [plain, other, waiting] = [await harness.connect(), await harness.connect(), await harness.connect()];
  plain.send(gets(1));
  other.send(gets(2));
  await Promise.all([plain.reply(), other.reply().then(() => other.reply())]);
  const reads = suspendReads(harness.node);
  waiting.send(gets(1));
  await until(() => reads.length === 1);
  assert.equal(harness.frontend.closeIdle(), false, 'somebody between two requests is not idle yet');
  t.mock.timers.tick(2 * clientLimits.idleMsMin);
  assert.equal(harness.frontend.closeIdle(), true);
  await Promise.all([plain.closed(), other.closed()]);
  reads[0]?.complete();
  assert.equal((await waiting.reply()).status, 200);
});
