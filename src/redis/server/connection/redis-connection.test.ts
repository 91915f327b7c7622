import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { until } from '../../../../test/support/frontends/test-harness.ts';
import {
  found,
  suspendReads,
  suspendWrites,
} from '../../../../test/support/frontends/suspended-operations.ts';
import { multibulk, startRedisHarness } from '../../../../test/support/redis/test-harness.ts';
import { createBudget } from '../../../../test/support/frontends/reply-budgets.ts';

/** Waits until sent bytes have passed through the kernel. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 50; turn++) await yieldToEventLoop();
}

test('pipelined writes of different keys run concurrently, and their replies keep their order', async (context) => {
  const harness = await startRedisHarness(context);
  const writes = suspendWrites(harness.node);
  const client = await harness.connect();
  client.send(Buffer.concat([multibulk('SET', 'a', '1'), multibulk('SET', 'b', '2'), multibulk('GETDEL')]));
  await until(() => writes.length === 2);
  writes[1]?.complete({ kind: 'refused', code: 'OVERLOADED', message: 'b' });
  await settle();
  writes[0]?.complete();
  const [first, second, third = ''] = await client.replies(3);
  assert.deepEqual([first, second], ['+OK\r\n', '-BUSY b\r\n']);
  assert.match(third, /^-ERR wrong number/);
});

test('writes of one key run concurrently; a read waits for earlier writes, a write for earlier reads', async (context) => {
  const harness = await startRedisHarness(context);
  const writes = suspendWrites(harness.node);
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  const args = ['SET a 1', 'SET a 2', 'GET a', 'GET a', 'SET a 3'];
  client.send(Buffer.concat(args.map((line) => multibulk(...line.split(' ')))));
  await until(() => writes.length === 2);
  writes[1]?.complete();
  await settle();
  assert.deepEqual([writes.length, reads.length], [2, 0]);
  writes[0]?.complete();
  await until(() => reads.length === 2);
  reads[1]?.complete(found('2'));
  await settle();
  assert.equal(writes.length, 2);
  reads[0]?.complete(found('2'));
  await until(() => writes.length === 3);
  writes[2]?.complete();
  assert.deepEqual(await client.replies(5), ['+OK\r\n', '+OK\r\n', '$1\r\n2\r\n', '$1\r\n2\r\n', '+OK\r\n']);
});

test('a multi-key command runs alone', async (context) => {
  const harness = await startRedisHarness(context, { transactions: 'batch' });
  const writes = suspendWrites(harness.node);
  const client = await harness.connect();
  const args = ['SET a 1', 'MSET b 2 c 3', 'SET d 4'];
  client.send(Buffer.concat(args.map((line) => multibulk(...line.split(' ')))));
  await until(() => writes.length === 1);
  await settle();
  assert.deepEqual(
    writes.map(({ key }) => key),
    ['a'],
  );
  writes[0]?.complete();
  await until(() => writes.length === 3);
  writes[1]?.complete();
  await settle();
  assert.deepEqual(
    writes.map(({ key }) => key),
    ['a', 'b', 'c'],
  );
  writes[2]?.complete();
  await until(() => writes.length === 4);
  writes[3]?.complete();
  assert.deepEqual(await client.replies(3), ['+OK\r\n', '+OK\r\n', '+OK\r\n']);
});

test('the number of requests in flight is limited, and the socket is not read at the limit', async (context) => {
  const harness = await startRedisHarness(context, { limits: { pipelineMax: 4 } });
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  const longName = 'x'.repeat(2_000);
  const requests = Array.from({ length: 20 }, (_, index) => multibulk('GET', `${longName} ${index}`));
  client.send(Buffer.concat(requests));
  await until(() => reads.length === 4);
  await settle();
  assert.equal(reads.length, 4);
  assert.equal(harness.sockets[0]?.isPaused(), true);
  for (let index = 0; index < 20; index++) {
    await until(() => reads.length > index);
    reads[index]?.complete(found(String(index)));
  }
  const replies = await client.replies(20);
  assert.deepEqual(
    replies.map((reply) => reply.split('\r\n')[1]),
    Array.from({ length: 20 }, (_, index) => String(index)),
  );
  await until(() => harness.sockets[0]?.isPaused() === false);
});

test('a closed connection is detected while a request waits behind another request', async (context) => {
  const harness = await startRedisHarness(context, { limits: { pipelineMax: 1 } });
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  client.socket.end(Buffer.concat([multibulk('GET', 'a'), multibulk('GET', 'b')]));
  await until(() => harness.sockets[0]?.readableEnded === true);
  for (const index of [0, 1]) {
    await until(() => reads.length > index);
    reads[index]?.complete(found(String(index)));
  }
  assert.equal((await client.replies(2)).length, 2);
});

test('the replies of one tick are sent in one write', async (context) => {
  const harness = await startRedisHarness(context);
  const client = await harness.connect();
  await until(() => harness.sockets.length === 1);
  const [socket] = harness.sockets;
  assert.ok(socket !== undefined);
  let writes = 0;
  const write = socket.write.bind(socket);
  socket.write = (chunk: string | Uint8Array) => {
    writes++;
    return write(chunk);
  };
  client.send(
    Buffer.concat(Array.from({ length: 100 }, (_, index) => multibulk('SET', `key ${index}`, 'x'))),
  );
  await client.replies(100);
  assert.equal(writes, 1);
});

test('a client that closes its side still gets all replies', async (context) => {
  const harness = await startRedisHarness(context, { limits: { pipelineMax: 8 } });
  const client = await harness.connect();
  const requests = Array.from({ length: 3_000 }, (_, index) =>
    multibulk('SET', `key ${index % 50}`, String(index)),
  );
  client.send(Buffer.concat(requests));
  client.socket.end();
  const answer = await client.ended();
  assert.equal(answer.length, requests.length * '+OK\r\n'.length);
  assert.equal(harness.node.puts.length, requests.length);
});

test('a large value that does not fit behind a slow reply is read again later', async (context) => {
  const harness = await startRedisHarness(context, { replyBudget: createBudget(2_400_000) });
  const slow = Promise.withResolvers<void>();
  const reads: string[] = [];
  harness.node.read = async ({ key }) => {
    const name = Buffer.from(key).toString();
    reads.push(name);
    if (name === 'slow') await slow.promise;
    return found(name === 'slow' ? 'x' : name.repeat(200_000));
  };
  const client = await harness.connect();
  client.send(Buffer.concat(['slow', 'a', 'b', 'c'].map((key) => multibulk('GET', key))));
  await until(() => reads.length === 4);
  await settle();
  assert.ok(harness.frontend.stats.replyBytes < 300_000 + 200_000);
  slow.resolve();
  const replies = await client.replies(4);
  assert.deepEqual(replies, [
    '$1\r\nx\r\n',
    ...['a', 'b', 'c'].map((name) => `$200000\r\n${name.repeat(200_000)}\r\n`),
  ]);
  assert.deepEqual(reads.toSorted(), ['a', 'b', 'b', 'c', 'c', 'slow']);
});

test('fewer reads run concurrently after large values, and more again after small values', async (context) => {
  const harness = await startRedisHarness(context, { limits: { outputBytesMax: 300_000 } });
  const reads = suspendReads(harness.node);
  const client = await harness.connect();
  const ask = (count: number): void =>
    client.send(Buffer.concat(Array.from({ length: count }, () => multibulk('GET', 'a'))));
  ask(1);
  await until(() => reads.length === 1);
  reads[0]?.complete(found('x'.repeat(100_000)));
  await client.reply();
  ask(10);
  await until(() => reads.length === 4);
  await settle();
  assert.equal(reads.length, 4);
  reads[1]?.complete(found('x'));
  reads[2]?.complete(found('x'));
  await until(() => reads.length === 11);
  for (let index = 3; index < 11; index++) reads[index]?.complete(found('x'));
  await client.replies(10);
});

test('a client that sends requests and never reads is disconnected, and little is buffered for it', async (context) => {
  const harness = await startRedisHarness(context, {
    limits: { unreadReplyTimeoutMs: 50, outputBytesMax: 1 << 20, pipelineMax: 8 },
  });
  const value = Buffer.alloc(1 << 19, 'v');
  harness.node.read = () => Promise.resolve(found(value));
  const client = await harness.connect();
  client.socket.pause();
  let most = 0;
  client.send(Buffer.concat(Array.from({ length: 2_000 }, () => multibulk('GET', 'a'))));
  await until(() => {
    most = Math.max(most, harness.frontend.stats.replyBytes);
    return harness.counts.get('redis.disconnected.not_reading') === 1;
  });
  assert.ok(most <= 1 << 23, `${most} bytes were kept`);
  await until(() => harness.frontend.stats.replyBytes === 0);
});

test('replies buffered for one client are not overwritten by replies to another client', async (context) => {
  const harness = await startRedisHarness(context, { limits: { unreadReplyTimeoutMs: 30_000 } });
  harness.node.read = ({ key }) => Promise.resolve(found(Buffer.from(key).toString().repeat(10_000)));
  const slow = await harness.connect();
  const quick = await harness.connect();
  slow.socket.pause();
  const count = 2_000;
  slow.send(Buffer.concat(Array.from({ length: count }, () => multibulk('GET', 'a'))));
  await until(() => harness.sockets[0]?.writableNeedDrain === true);
  for (let index = 0; index < 20; index++) {
    quick.send(multibulk('GET', 'b'));
    assert.equal(await quick.reply(), `$10000\r\n${'b'.repeat(10_000)}\r\n`);
  }
  slow.socket.resume();
  for (const reply of await slow.replies(count)) assert.ok(!reply.includes('b'));
});

test('a client that stops within a request is disconnected, an idle one is not', async (context) => {
  const harness = await startRedisHarness(context, { limits: { stallMs: 30 } });
  const idle = await harness.connect();
  idle.send(multibulk('PING'));
  assert.equal(await idle.reply(), '+PONG\r\n');
  const silent = await harness.connect();
  silent.send('*2\r\n$3\r\nGET\r\n');
  assert.equal(await silent.ended(), '');
  assert.equal(harness.counts.get('redis.disconnected.silent'), 1);
  idle.send(multibulk('PING'));
  assert.equal(await idle.reply(), '+PONG\r\n');
});

test('the total size of requests is bounded, and the connection with the most bytes gets an error', async (context) => {
  const harness = await startRedisHarness(context, {
    valueBytesMax: 1 << 20,
    limits: { requestBytesTotalMax: 400_000 },
  });
  const modest = await harness.connect();
  const large = await harness.connect();
  large.send(`*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1000000\r\n${'x'.repeat(900_000)}`);
  assert.match(await large.ended(), /^-BUSY /);
  modest.send(multibulk('SET', 'a', 'b'));
  assert.equal(await modest.reply(), '+OK\r\n');
  await until(() => harness.frontend.stats.requestBytes === 0);
});

test('a value of the maximum size is accepted; one more byte is an error, but keeps the connection', async (context) => {
  const harness = await startRedisHarness(context, { valueBytesMax: 100_000 });
  harness.node.write = () =>
    Promise.resolve({ kind: 'refused', code: 'VALUE_TOO_LARGE', message: 'too long' });
  const client = await harness.connect();
  client.send(multibulk('SET', 'a', Buffer.alloc(100_001)));
  assert.equal(await client.reply(), '-VALUE_TOO_LARGE too long\r\n');
  harness.node.write = undefined;
  client.send(multibulk('SET', 'a', Buffer.alloc(100_000, 'z')));
  client.send(multibulk('STRLEN', 'a'));
  assert.deepEqual(await client.replies(2), ['+OK\r\n', ':100000\r\n']);
  client.send(multibulk('SET', 'Ada L', Buffer.alloc(2_000_000)));
  assert.match((await client.reply()) ?? '', /^-VALUE_TOO_LARGE .* \(in SET Ada L\)/);
});

test('stopping replies to the requests in flight and closes every connection', async (context) => {
  const harness = await startRedisHarness(context, { limits: { stopGraceMs: 60_000 } });
  const writes = suspendWrites(harness.node);
  const idle = await harness.connect();
  const busy = await harness.connect();
  busy.send(multibulk('SET', 'a', '1'));
  await until(() => writes.length === 1);
  const stopped = harness.frontend.stop();
  await until(() => harness.sockets[1]?.isPaused() === true);
  busy.send(multibulk('SET', 'b', '2'));
  assert.equal(await idle.ended(), '');
  writes[0]?.complete();
  assert.equal(await busy.ended(), '+OK\r\n');
  idle.close();
  busy.close();
  await stopped;
  assert.deepEqual(
    writes.map(({ key }) => key),
    ['a'],
  );
});

test('a broken connection leaves nothing behind, whatever the outcome of its requests', async (context) => {
  const harness = await startRedisHarness(context);
  const writes = suspendWrites(harness.node);
  const client = await harness.connect();
  client.send(Buffer.concat([multibulk('SET', 'a', 'x'.repeat(50_000)), multibulk('DEL', 'a')]));
  await until(() => writes.length === 1);
  client.socket.resetAndDestroy();
  await until(() => harness.sockets.every(({ closed }) => closed));
  writes[0]?.complete();
  await until(() => harness.frontend.stats.requestBytes === 0);
  await settle();
  assert.equal(harness.frontend.stats.replyBytes, 0);
});

test('random bytes never harm another connection', async (context) => {
  const harness = await startRedisHarness(context);
  const steady = await harness.connect();
  let seed = 7;
  const next = (): number => (seed = (Math.imul(seed, 1_103_515_245) + 12_345) >>> 0) >>> 16;
  for (let round = 0; round < 60; round++) {
    const client = await harness.connect();
    const bytes = Buffer.from(
      Array.from({ length: next() % 400 }, () => '*$12\r\nGETSX a"'.charCodeAt(next() % 14)),
    );
    client.send(bytes);
    client.socket.end();
    await client.ended();
    steady.send(multibulk('PING'));
    assert.equal(await steady.reply(), '+PONG\r\n');
  }
});
