/** Pops and stream reads of several keys, beside transactions that write all of those keys. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { second } from '../../../../test/support/node/sim-harness.ts';
import type { SimulatedRedisClient } from '../../../../test/support/redis/simulated-redis.ts';
import { withCountedCluster, type CountedCluster } from '../../../../test/support/sim/counted-cluster.ts';

/** In the requests, `@` stands for a prefix that is new in each round. */
interface Race {
  readonly setup?: readonly string[];
  readonly request: string;
  readonly writes: readonly string[];
}

async function transact(client: SimulatedRedisClient, requests: readonly string[]): Promise<void> {
  const replies = await Promise.all(['MULTI', ...requests, 'EXEC'].map((request) => client.call(request)));
  assert.ok(Array.isArray(replies.at(-1)), String(replies.at(-1)));
}

/** Sends the request at various times before and during the transaction. Returns the distinct replies, without the prefix. */
async function collectReplies(
  counted: CountedCluster,
  { setup = [], request, writes }: Race,
): Promise<unknown[]> {
  const { world, cluster } = counted;
  const [reader, writer] = [counted.connect(), counted.connect(cluster.nodes[1])];
  const random = world.random.fork(request);
  const replies = new Set<string>();
  for (let round = 0; round < 42; round++) {
    const prefix = `${random.below(2 ** 30)}:`;
    const rename = (text: string): string => text.replaceAll('@', prefix);
    for (const step of setup) await writer.call(rename(step));
    const [reply] = await Promise.all([
      world
        .sleep(round % 6 === 0 ? 0 : random.between(19_000, 26_000))
        .then(() => reader.call(rename(request))),
      world.sleep(20_000).then(() => transact(writer, writes.map(rename))),
    ]);
    if (reply !== null) replies.add(JSON.stringify(reply).replaceAll(prefix, ''));
  }
  return [...replies].map((reply): unknown => JSON.parse(reply));
}

const pushes = ['RPUSH @low job', 'RPUSH @high job'];
const additions = ['ZADD @low 1 job', 'ZADD @high 1 job'];

for (const [request, writes] of [
  ['BLPOP @high @low 1', pushes],
  ['BRPOP @none @high @low 1', pushes],
  ['BLMPOP 1 2 @high @low LEFT', pushes],
  ['BZPOPMIN @high @low 1', additions],
] as const) {
  test(`${request.replaceAll('@', '')} takes from the earlier of two keys that one transaction fills [slow]`, () =>
    withCountedCluster({ nodes: 5 }, async (counted) => {
      const replies = await collectReplies(counted, { request, writes });
      assert.deepEqual(
        replies.map((reply): unknown => (Array.isArray(reply) ? reply[0] : reply)),
        ['high'],
      );
    }));
}

const createGroups = ['XGROUP CREATE @a g 0 MKSTREAM', 'XGROUP CREATE @b g 0 MKSTREAM'];

for (const [request, setup] of [
  ['XREAD BLOCK 100 STREAMS @a @b $ $', []],
  ['XREAD STREAMS @a @b 0 0', []],
  ['XREADGROUP GROUP g ada BLOCK 100 STREAMS @a @b > >', createGroups],
  ['XREADGROUP GROUP g ada STREAMS @a @b > >', createGroups],
] as const) {
  test(`${request.replaceAll('@', '')} returns both entries of a transaction, or neither [slow]`, () =>
    withCountedCluster({ nodes: 5 }, async (counted) => {
      const writes = ['XADD @b 1-0 f v', 'XADD @a 1-0 f v'];
      const whole = ['a', 'b'].map((name) => [name, [['1-0', ['f', 'v']]]]);
      assert.deepEqual(await collectReplies(counted, { setup, request, writes }), [whole]);
    }));
}

test('clients that name their keys in opposite orders are all served, in order of arrival', () =>
  withCountedCluster({ nodes: 3 }, async (counted) => {
    const pops: Promise<unknown>[] = [];
    for (const keys of ['a', 'a b', 'b a', 'a b']) {
      pops.push(counted.connect().call(`BLPOP ${keys} 5`));
      await counted.world.sleep(second / 10);
    }
    await transact(counted.connect(), ['RPUSH b 1 2', 'RPUSH a 3 4']);
    assert.deepEqual(await Promise.all(pops), [
      ['a', '3'],
      ['a', '4'],
      ['b', '1'],
      ['b', '2'],
    ]);
  }));

test('a client that loses the job of its first key to another node gets that of its second key at once', () =>
  withCountedCluster({ nodes: 3 }, async (counted) => {
    const { world, cluster } = counted;
    const workers = cluster.nodes.map((node) => counted.connect(node));
    for (let round = 0; round < 10; round++) {
      const pops = workers.map((worker) => worker.call('BLPOP high low 5'));
      await world.sleep(second / 10);
      const startMicros = world.scheduler.nowMicros;
      await transact(counted.connect(), ['RPUSH high job', 'RPUSH low job job']);
      assert.deepEqual((await Promise.all(pops)).map(String).toSorted(), ['high,job', 'low,job', 'low,job']);
      assert.ok(world.scheduler.nowMicros - startMicros < second);
    }
  }));

test('an earlier key that has got another type does not keep a blocked client from a later key', () =>
  withCountedCluster({ nodes: 3 }, async (counted) => {
    const pop = counted.connect().call('BLPOP high low 5');
    await counted.world.sleep(second / 10);
    await transact(counted.connect(), ['ZADD high 1 member', 'RPUSH low job']);
    assert.deepEqual(await pop, ['low', 'job']);
  }));

test('a woken XREAD whose entry has been deleted waits for the rest of its timeout', () =>
  withCountedCluster({ nodes: 3, roundTripMs: 10 }, async (counted) => {
    const { world } = counted;
    const [reader, writer] = [counted.connect(), counted.connect()];
    for (let delayMs = 0; delayMs < 40; delayMs += 4) {
      const startMicros = world.scheduler.nowMicros;
      const read = reader.call('XREAD BLOCK 1000 STREAMS a b $ $');
      await world.sleep(second / 2);
      await writer.call(`XADD a ${delayMs}-1 f v`);
      await world.sleep(1_000 * delayMs);
      await writer.call('XTRIM a MAXLEN 0');
      if ((await read) === null)
        assert.equal(Math.floor((world.scheduler.nowMicros - startMicros) / 200_000), 5);
    }
  }));
