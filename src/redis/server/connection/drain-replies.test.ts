/** The drain of a connection at a step-down, on real sockets. `test/simulation/step-down.test.ts` has its timing and its effect on the data. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { createAccess, createUsers } from '../../../../test/support/access/known-users.ts';
import { suspendReads, suspendWrites } from '../../../../test/support/frontends/suspended-operations.ts';
import { until } from '../../../../test/support/frontends/test-harness.ts';
import {
  call,
  multibulk,
  startRedisHarness,
  type RawRedisClient,
  type RedisHarness,
} from '../../../../test/support/redis/test-harness.ts';
import type { MasterListener, StepDownCause } from '../../../node/master/master-tracker.ts';
import { startTestNode } from '../../../../test/support/node/test-node.ts';

const neverMs = 3_600_000;

interface DrainHarness extends RedisHarness {
  readonly client: RawRedisClient;
  readonly writes: ReturnType<typeof suspendWrites>;
  /** Sends the requests in one write, and waits until the node has read from the socket. */
  readonly send: (...requests: readonly string[]) => Promise<void>;
  readonly stepDown: (cause?: StepDownCause) => void;
  /** The first word of each reply up to the end of the connection. */
  readonly readCodes: () => Promise<string[]>;
}

async function start(
  context: TestContext,
  drainMs: number,
  options: Parameters<typeof startRedisHarness>[1] = {},
): Promise<DrainHarness> {
  const node = await startTestNode(context);
  const listeners: MasterListener[] = [];
  node.master.follow = (listener) => void listeners.push(listener);
  const harness = await startRedisHarness(context, {
    ...options,
    node,
    limits: { drainMs, lingerMs: neverMs, stopGraceMs: 1, ...options.limits },
  });
  const client = await harness.connect();
  const { stats } = harness.frontend;
  return {
    ...harness,
    client,
    writes: suspendWrites(node),
    send: async (...requests) => {
      const { inputBytes } = stats;
      client.send(Buffer.concat(requests.map((request) => multibulk(...request.split(' ')))));
      await until(() => stats.inputBytes > inputBytes);
    },
    stepDown: (cause = 'unhealthy') => {
      for (const listener of listeners) listener.onStepDown?.(cause);
    },
    readCodes: async () => (await client.ended()).match(/^\S+/gm) ?? [],
  };
}

test('accepted requests get their results, and later ones a refusal that no client resends after', async (context) => {
  const { send, stepDown, writes, readCodes, counts } = await start(context, neverMs);
  await send('SET a 1', 'INCR b');
  stepDown();
  await send('SET c 1', 'PING');
  stepDown();
  await until(() => writes.length === 1);
  writes[0]?.complete();
  assert.deepEqual(await readCodes(), ['+OK', ':1', '-BUSY', '-BUSY']);
  assert.equal(writes.length, 1);
  assert.equal(counts.get('redis.disconnected.failover'), 1);
});

test('at the deadline, a started write is unknown, and a waiting one is refused and never runs', async (context) => {
  const harness = await start(context, 1);
  const { send, stepDown, writes, readCodes } = harness;
  await send('SET a 1', 'NOSUCH', 'INCR a', 'MULTI', 'INCR a', 'EXEC');
  await until(() => writes.length === 1);
  stepDown();
  assert.deepEqual(await readCodes(), ['-UNKNOWN', '-ERR', '-BUSY', '+OK', '+QUEUED', '-BUSY']);
  writes[0]?.complete();
  assert.equal(await harness.call('INCR', 'a'), ':1\r\n');
});

test('an unfinished read may be retried', async (context) => {
  const { node, send, stepDown, readCodes } = await start(context, 1);
  suspendReads(node);
  await send('GET a');
  stepDown();
  assert.deepEqual(await readCodes(), ['-TRYAGAIN']);
});

test('unconfirmed subscriptions get no error, unless a later request needs its reply', async (context) => {
  for (const [last, codes] of [
    ['PSUBSCRIBE b*', []],
    ['PING', ['-UNKNOWN', '-TRYAGAIN']],
  ] as const) {
    const harness = await start(context, 1);
    const { node, send, stepDown, readCodes } = harness;
    node.messages.whenSubscribed = () => new Promise(() => {});
    await send('SUBSCRIBE a', last);
    if (codes.length === 0) await harness.call('PUBLISH', 'a', 'queued behind the confirmation');
    stepDown();
    assert.deepEqual(await readCodes(), codes);
  }
});

test('suppressed replies stay suppressed', async (context) => {
  const { send, stepDown, readCodes } = await start(context, 1);
  await send('CLIENT REPLY OFF', 'SET a 1', 'PING');
  stepDown();
  assert.deepEqual(await readCodes(), []);
});

test('a blocked client is released without waiting for the deadline', async (context) => {
  const { node, send, stepDown, readCodes } = await start(context, neverMs);
  await send('BLPOP a 0', 'INCR b');
  await until(() => node.watchers.size === 1);
  stepDown();
  assert.deepEqual(await readCodes(), ['-UNBLOCKED', '-BUSY']);
});

test('the rest of a half-received pipeline is refused', async (context) => {
  const { client, stepDown, readCodes } = await start(context, neverMs);
  client.send('INCR a\r\nINC');
  assert.equal(await client.reply(), ':1\r\n');
  stepDown();
  client.send('R a\r\nINCR a\r\n');
  assert.deepEqual(await readCodes(), ['-BUSY', '-BUSY']);
});

test('input after the last reply is discarded, so that no reset destroys unread replies', async (context) => {
  const { client, sockets, send, stepDown, readCodes } = await start(context, 1);
  client.socket.pause();
  await send('SET a 1');
  stepDown();
  const socket = sockets[0] ?? assert.fail();
  await until(() => socket.writableEnded);
  client.send('INCR b\r\n'.repeat(100_000));
  await until(() => socket.destroyed || socket.bytesRead === client.socket.bytesWritten);
  assert.equal(socket.destroyed, false);
  client.socket.resume();
  assert.deepEqual(await readCodes(), ['-UNKNOWN']);
});

test('CLIENT KILL closes a draining connection at once', async (context) => {
  const harness = await start(context, neverMs);
  await harness.send('SET a 1');
  harness.stepDown();
  assert.equal(await call(await harness.connect(), 'CLIENT KILL TYPE normal'), 1);
  assert.deepEqual(await harness.readCodes(), []);
});

test('a stopping node answers a write that outlasts its grace period', async (context) => {
  const { frontend, send, readCodes } = await start(context, neverMs);
  await send('SET a 1');
  await frontend.stop();
  assert.deepEqual(await readCodes(), ['-UNKNOWN']);
});

test('a node that stops after a fatal error starts no further request', async (context) => {
  const { frontend, send, writes, readCodes } = await start(context, neverMs, {
    limits: { stopGraceMs: neverMs },
  });
  await send('SET a 1');
  void frontend.stop('unhealthy');
  await send('INCR a');
  writes[0]?.complete();
  assert.deepEqual(await readCodes(), ['+OK', '-BUSY']);
});

const handOvers: Readonly<Record<string, (harness: DrainHarness) => void>> = {
  'a planned failover': ({ stepDown }) => stepDown('planned'),
  'a shutdown': ({ frontend }) => void frontend.stop(),
};

for (const [name, handOver] of Object.entries(handOvers)) {
  const limits = { stopGraceMs: neverMs, handOverReadMs: neverMs / 2, pipelineMax: 1 };

  test(`${name} runs all of a pipeline that arrives in parts`, async (context) => {
    const harness = await start(context, neverMs, { limits });
    await harness.send('SET a 1', 'INCR b');
    handOver(harness);
    await harness.send('INCR b');
    harness.writes[0]?.complete();
    assert.deepEqual(await harness.readCodes(), ['+OK', ':1', ':2']);
  });

  test(`${name} reads on if it has paused within a request`, async (context) => {
    const harness = await start(context, neverMs, { limits: { ...limits, handOverReadMs: 1 } });
    harness.client.send('SET a 1\r\nINCR b\r\nINC');
    await until(() => harness.writes.length === 1);
    handOver(harness);
    await until(() => harness.sockets[0]?.isPaused() === true);
    harness.client.send('R b\r\n');
    harness.writes[0]?.complete();
    assert.deepEqual(await harness.readCodes(), ['+OK', ':1', ':2']);
  });

  test(`${name} leaves a blocked command unanswered only if its pipeline is safe to resend`, async (context) => {
    for (const { requests, codes } of [
      { requests: ['BLPOP a 0', 'INCR b'], codes: [] },
      { requests: ['BLPOP a 0', 'NOSUCH'], codes: ['-UNBLOCKED', '-ERR'] },
      { requests: ['INCR b', 'BLPOP a 0', 'BLPOP a 0'], codes: [':1', '-UNBLOCKED', '-UNBLOCKED'] },
    ]) {
      const harness = await start(context, neverMs, { limits: { stopGraceMs: neverMs } });
      await harness.send(...requests);
      await until(() => harness.node.watchers.size === 1);
      handOver(harness);
      assert.deepEqual(await harness.readCodes(), codes);
    }
  });
}

for (const cause of ['planned', 'unhealthy'] as const) {
  for (const reason of ['not_allowed', 'messages_not_read']) {
    test(`a subscriber is closed at once during a step-down: ${cause}, ${reason}`, async (context) => {
      const { access } = createAccess({ ada: { channels: [''], write: [''] } });
      const harness = await start(context, neverMs, { access, limits: { outputBytesMax: 2_000 } });
      for (const request of ['HELLO 3 AUTH ada ada-token', 'SUBSCRIBE a'])
        await call(harness.client, request);
      await harness.send('SET a 1');
      harness.stepDown(cause);
      if (reason === 'not_allowed') access.users = createUsers({});
      const message = { channel: Buffer.from('a'), content: Buffer.alloc(3_000), isSharded: false };
      for (let count = 0; count < 2; count++) await harness.node.messages.publish(message);
      assert.deepEqual(await harness.readCodes(), []);
      assert.ok(harness.counts.has(`redis.disconnected.${reason}`));
    });
  }
}
