/**
 * Tests both frontends while the node's admission queue is long: they report clients that have disconnected, and stop reading from
 * connections with a running request.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../test/support/wait.ts';
import type { ReadOutcome } from '../node/requests/api/request-outcomes.ts';
import { multibulk, startRedisHarness } from '../../test/support/redis/test-harness.ts';
import { buildRequest, startHarness } from '../../test/support/frontends/test-harness.ts';
import type { TestNode } from '../../test/support/node/test-node.ts';

const missing: ReadOutcome = { kind: 'missing', fingerprint: undefined, answered: 2, required: 2 };

/** Reads that wait until the test answers them, in their order. */
function blockedReads(node: TestNode): { readonly answerNext: () => void; readonly waiting: () => number } {
  const held: ((outcome: ReadOutcome) => void)[] = [];
  node.read = () => new Promise((resolve) => held.push(resolve));
  return { answerNext: () => held.shift()?.(missing), waiting: () => held.length };
}

const pair = [buildRequest('GET', '/kv/a'), buildRequest('GET', '/kv/b')];
const transports = [
  { name: 'the plain lane', requests: pair.slice(0, 1) },
  { name: 'node:http', requests: pair },
];
for (const { name, requests } of transports) {
  test(`waiting requests see that their client has disconnected: ${name} [slow]`, async (t) => {
    const harness = await startHarness(t);
    const reads = blockedReads(harness.node);
    const client = await harness.connect();
    client.send(Buffer.concat(requests));
    await until(() => reads.waiting() === requests.length);
    const waiting = harness.node.gets.map((get) => get.client);
    assert.ok(waiting.every((one) => one?.isDisconnected === false));
    client.close();
    await until(() => waiting.every((one) => one?.isDisconnected === true));
  });
}

test('waiting requests see that their client has disconnected: Redis', async (t) => {
  const harness = await startRedisHarness(t);
  const reads = blockedReads(harness.node);
  const client = await harness.connect();
  client.send(Buffer.concat([multibulk('GET', 'a'), multibulk('GET', 'b')]));
  await until(() => reads.waiting() === 2);
  // The node has also read one of its own settings.
  const waiting = harness.node.gets.flatMap(({ client: asker }) => asker ?? []);
  assert.equal(waiting.length, 2);
  assert.ok(waiting.every((one) => !one.isDisconnected));
  client.close();
  await until(() => waiting.every((one) => one.isDisconnected));
});

test('on a crowded node pipelined HTTP requests start one by one, and none is lost', async (t) => {
  const harness = await startHarness(t);
  const reads = blockedReads(harness.node);
  Object.defineProperty(harness.node, 'isSaturated', { value: true });
  const client = await harness.connect();
  client.send(Buffer.concat([...pair, buildRequest('GET', '/kv/c')]));
  await until(() => reads.waiting() === 1 && harness.frontend.load.requests === 3);
  for (let answered = 0; answered < 3; answered++) {
    await until(() => reads.waiting() > 0);
    assert.equal(reads.waiting(), 1);
    reads.answerNext();
    assert.equal((await client.reply()).status, 404);
  }
  assert.equal(harness.node.gets.length, 3);
});

test('on a crowded node pipelined Redis requests start one by one, and little more is read', async (t) => {
  const harness = await startRedisHarness(t);
  const reads = blockedReads(harness.node);
  Object.defineProperty(harness.node, 'isSaturated', { value: true });
  const client = await harness.connect();
  // More than 16 KiB, up to which the end of a connection would still be seen.
  const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'].map((letter) => letter.repeat(4_000));
  client.send(Buffer.concat(keys.map((key) => multibulk('GET', key))));
  await until(() => reads.waiting() === 1 && harness.sockets[0]?.isPaused() === true);
  for (const _ of keys) {
    assert.equal(reads.waiting(), 1);
    reads.answerNext();
    assert.equal(await client.reply(), '$-1\r\n');
  }
  assert.equal(harness.sockets[0]?.isPaused(), false);
});
