/** `/debug/requests` explains slow requests. The reasons that need a cluster are tested in test/simulation/slow-requests.test.ts. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate as yieldToEventLoop } from 'node:timers/promises';
import { RemoteHome } from '../../../test/support/frontends/remote-home.ts';
import { createBudget, exhaust } from '../../../test/support/frontends/reply-budgets.ts';
import { startHarness } from '../../../test/support/frontends/test-harness.ts';
import { startRedisHarness } from '../../../test/support/redis/test-harness.ts';
import { createRequestHistory } from '../../serving/recent/request-history.ts';
import type { RequestsPage } from '../../api/console-schemas.ts';
import { remediesByReason } from '../../diagnosis/remedies.ts';
import { type TestNode, startTestNode } from '../../../test/support/node/test-node.ts';

/** A request is slow only if the test moves the clock forward with `skipTime`. */
async function start(context: TestContext, givenNode?: TestNode) {
  const node = givenNode ?? (await startTestNode(context));
  const realNow = performance.now.bind(performance);
  let skippedMs = 0;
  context.mock.method(performance, 'now', () => realNow() + skippedMs);
  const history = createRequestHistory(node);
  history.recent.slowerThanMs = 100_000;
  const replyBudget = createBudget(1 << 20);
  const redis = await startRedisHarness(context, { node, history });
  const http = await startHarness(context, { node, history, replyBudget, redis: redis.frontend.gateway });
  const readSlow = async (): Promise<RequestsPage['slow']> =>
    (JSON.parse(String((await http.request('GET', '/debug/requests')).body)) as RequestsPage).slow;
  const listReasons = async (): Promise<readonly unknown[]> => (await readSlow()).map(({ reason }) => reason);
  return {
    node,
    redis,
    http,
    replyBudget,
    readSlow,
    listReasons,
    skipTime: () => void (skippedMs += 120_000),
  };
}

test('upload: a client sends its body slowly', async (context) => {
  const { http, listReasons, skipTime } = await start(context);
  const client = await http.connect();
  client.send('PUT /kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n');
  assert.equal((await client.reply()).status, 100);
  skipTime();
  client.send('x');
  assert.equal((await client.reply()).status, 204);
  assert.deepEqual(await listReasons(), ['upload']);
});

test('memory: a large value waits for the reply budget', async (context) => {
  const { http, replyBudget, readSlow, skipTime } = await start(context);
  await http.request('PUT', '/kv/a', { body: 'x'.repeat(500_000) });
  const free = exhaust(replyBudget);
  const enqueue = context.mock.method(replyBudget, 'enqueue');
  const reading = http.request('GET', '/kv/a');
  while (enqueue.mock.callCount() === 0) await yieldToEventLoop();
  skipTime();
  free();
  await reading;
  const [{ reason, queued_ms: queuedMs = 0, runs, rounds, phases_ms: phases } = assert.fail()] =
    await readSlow();
  assert.deepEqual([reason, runs, rounds, phases?.['memory']], ['memory', 1, 0, queuedMs]);
  assert.ok(queuedMs >= 120_000);
});

test('execution: a command computes for long, over either protocol', async (context) => {
  const { redis, http, listReasons, skipTime } = await start(context);
  const accept = context.mock.method(redis.frontend, 'accept');
  await redis.call('PING');
  const { microsecondClock } = accept.mock.calls[0]?.result?.server ?? assert.fail();
  context.mock.method(microsecondClock, 'next', () => (skipTime(), 0));
  const script = "return redis.call('TIME')";
  await redis.call('TIME');
  await redis.call('EVAL', script, '0');
  await http.request('POST', '/redis', { body: JSON.stringify(['EVAL', script, '0']) });
  assert.deepEqual(await listReasons(), ['execution', 'execution', 'execution']);
});

test('forwarding: a write waits for its home region, unless it is sent there', async (context) => {
  const [follower, home] = [await startTestNode(context), await startTestNode(context)];
  const way = new RemoteHome(follower, home);
  const { redis, http, listReasons, skipTime } = await start(context, follower);
  await startHarness(context, { node: home });
  const homeRedis = await startRedisHarness(context, { node: home });
  for (const send of [() => http.request('PUT', '/kv/a', { body: 'x' }), () => redis.call('INCR', 'n')]) {
    const held = Promise.withResolvers<void>();
    way.hold = held.promise;
    const sending = send();
    while (way.hold !== undefined) await yieldToEventLoop();
    skipTime();
    held.resolve();
    await sending;
  }
  assert.deepEqual(await listReasons(), ['forwarding', 'forwarding']);
  assert.match(remediesByReason.forwarding, /send writes to the home region/);
  await homeRedis.call('INCR', 'n');
  assert.equal(way.sent.length, 2);
});
