/** What atomic updates cost when the connections are spread over the workers of one node. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { withWorkers, type Workers } from '../support/redis/simulated-workers.ts';

/** Sends `INCR`s through 64 connections to all workers of one node. The round trip takes 0.4 ms, and an fsync 1 ms. */
async function increment(
  harness: Workers,
  total: number,
  keyOf: (at: number) => string,
): Promise<{ perSecond: number; prepares: number }> {
  const { world, cluster, workers, connect, count } = harness;
  cluster.network.conditions = { ...cluster.network.conditions, delayMicrosMin: 180, delayMicrosMax: 220 };
  for (const node of cluster.nodes)
    node.diskLatency = { operationMicrosMax: 1, syncMicrosMin: 900, syncMicrosMax: 1_100 };
  const before = count('agreement.rounds');
  let sent = 0;
  const run = async (number: number): Promise<void> => {
    const client = connect(workers[number % workers.length] ?? assert.fail());
    await world.sleep(1 + world.random.below(1_000));
    while (sent < total) assert.equal(typeof (await client.call(`INCR ${keyOf(sent++)}`)), 'number');
  };
  const tookMs = await harness.timeMs(() =>
    Promise.all(Array.from({ length: 64 }, (_, number) => run(number))),
  );
  return { perSecond: (1_000 * total) / tookMs, prepares: count('agreement.rounds') - before };
}

test('with 8 workers, few updates need a prepare phase, and a hot counter keeps 0.4 of its rate [slow]', async (t) => {
  const total = 2_000;
  const rates: number[] = [];
  for (const workers of [1, 8]) {
    await withWorkers(workers, {}, async (harness) => {
      const { prepares } = await increment(harness, total, (at) => `count:${(at * 7) % 1_000}`);
      assert.ok(prepares <= 0.05 * total, `${prepares} prepare phases`);
      const { perSecond } = await increment(harness, total, () => 'hot');
      assert.equal(await harness.connect(harness.machine(1)).call('GET hot'), String(total));
      t.diagnostic(
        `${workers} workers: ${prepares} prepare phases in ${total} updates; hot counter ${Math.round(perSecond)}/s`,
      );
      rates.push(perSecond);
    });
  }
  const [ofOne = 0, ofEight = 0] = rates;
  assert.ok(ofEight >= 0.4 * ofOne, `${ofEight} against ${ofOne} updates a second`);
});
