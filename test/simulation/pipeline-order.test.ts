/** A command waits for the earlier writes of its connection, and yet a pipeline of any shape takes few round trips. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytes } from '../support/node/sim-harness.ts';
import { collectPushes, type SimulatedRedisClient } from '../support/redis/simulated-redis.ts';
import { withCountedCluster, type CountedCluster } from '../support/sim/counted-cluster.ts';

function withCluster(nodes: number, run: (counted: CountedCluster) => Promise<void>): Promise<void> {
  return withCountedCluster({ nodes, roundTripMs: 2 }, async (counted) => {
    for (const node of counted.cluster.nodes) await counted.connect(node).call(`INCR awake:${node.id}`);
    await run(counted);
  });
}

/** Pipelines the commands of `shape`, which `;` separates, `count` times. `$` stands for the number of the repetition. */
function send(client: SimulatedRedisClient, shape: string, count = 1): Promise<unknown[]> {
  const repetitions = Array.from({ length: count }, (_, index) => shape.replaceAll('$', String(index)));
  return Promise.all(repetitions.flatMap((each) => each.split('; ')).map((each) => client.call(each)));
}

const countDerived = (key: string): string =>
  `EVAL "return redis.call('INCR', KEYS[1] .. ':count')" 1 ${key}`;
const large = 'x'.repeat(50_000);

test('mixed pipelines of 80 commands take at most five round trips [slow]', () =>
  withCluster(3, async (counted) => {
    const client = counted.connect();
    for (const [shape, roundTripsMax] of [
      ['GET a$; GET b$', 1],
      ['SET c$ 1; SET d$ 1 EX 60', 2],
      ['INCR e$; HSET f$ n 1', 3],
      ['GET g$; SET h$ 1', 3],
      ['GET i$; SET i$ 1', 3],
      ['GET j$; EXPIRE j$ 60', 3],
      ['INCR k$; GET l$', 5],
      ['DEL m$; SET m$ 1', 5],
      ['SETEX p$ 60 1; SETEX p$ 60 2', 5],
      ['SET n$ 1; SADD o $', 5],
    ] as const) {
      const roundTrips = await counted.countRoundTrips(() => send(client, shape, 40));
      assert.ok(roundTrips <= roundTripsMax, `${shape}: ${roundTrips} round trips`);
    }
  }));

test('a key that is only read stays out of consensus, even between scripts', () =>
  withCluster(3, async (counted) => {
    const client = counted.connect();
    await send(client, 'SET session$ 1', 5);
    await send(client, `INCR a$; GET session$; ${countDerived('b$')}`, 5);
    const node = counted.cluster.nodes[0]?.api;
    assert.deepEqual(
      ['a4', 'session3'].map((key) => node?.isUnderConsensus(bytes(key))),
      [true, false],
    );
  }));

test('SETs do not merge if their transaction would have to load large old values [slow]', () =>
  withCluster(3, async (counted) => {
    const client = counted.connect();
    for (let index = 0; index < 4; index++) await client.call(`SET a${index} ${'x'.repeat(600_000)}`);
    await send(client, `SET a$ ${large}`, 4);
    const node = counted.cluster.nodes[0]?.api;
    assert.deepEqual(
      ['a1', 'a2', 'a3'].filter((key) => node?.isUnderConsensus(bytes(key))),
      [],
    );
  }));

test('a read sees the undeclared writes of the earlier scripts, and of no later one', () =>
  withCluster(3, async (counted) => {
    let replies: unknown[] = [];
    const roundTrips = await counted.countRoundTrips(async () => {
      replies = await send(counted.connect(), `${countDerived('job')}; GET job:count`, 40);
    });
    assert.deepEqual(replies, Array.from({ length: 40 }, (_, index) => [index + 1, `${index + 1}`]).flat());
    assert.ok(roundTrips <= 10, `${roundTrips} round trips`);
  }));

for (const nodes of [3, 5])
  test(`on ${nodes} nodes, a small SET waits for a large one, and for one behind an update of its key [slow]`, () =>
    withCluster(nodes, async (counted) => {
      const client = counted.connect();
      const count = (shape: string): Promise<number> => counted.countRoundTrips(() => send(client, shape));
      assert.equal(await count('SET a 1; SET b 1'), 2);
      assert.equal(await count(`SET c ${large}; SET d 1`), 4);
      const earlier = await count('INCR e; SET e 1');
      assert.ok((await count('INCR f; SET f 1; SET g 1')) > earlier);
    }));

test('pipelines that update the same keys through all nodes take few round trips, and lose nothing [slow]', () =>
  withCluster(3, async (counted) => {
    const clients = counted.cluster.nodes.map((node) => counted.connect(node));
    const roundTrips = await counted.countRoundTrips(() =>
      Promise.all(clients.map((client) => send(client, 'INCR hits$; RPUSH queue $; INCR total', 120))),
    );
    assert.deepEqual(await send(counted.connect(), 'GET hits119; LLEN queue; GET total'), ['3', 360, '360']);
    assert.ok(roundTrips < 150, `${roundTrips} round trips`);
  }));

test('a consumer keeps popping beside a producer whose merges compete for its list [slow]', () =>
  withCluster(3, async (counted) => {
    const [producer, consumer] = [counted.connect(), counted.connect(counted.cluster.nodes[1])];
    const { scheduler } = counted.world;
    const state = { isProducing: true, waitMicrosMax: 0, popCount: 0 };
    const consuming = (async () => {
      while (state.isProducing) {
        const startMicros = scheduler.nowMicros;
        if ((await consumer.call('LPOP queue')) === String(state.popCount)) state.popCount++;
        state.waitMicrosMax = Math.max(state.waitMicrosMax, scheduler.nowMicros - startMicros);
      }
    })();
    await send(producer, 'HSET job$ n 1; RPUSH queue $', 1_000);
    state.isProducing = false;
    await consuming;
    assert.ok(state.popCount >= 10 && state.waitMicrosMax < 60_000, JSON.stringify(state));
  }));

test('with two of five nodes down, only the commands whose keys lack a quorum fail [slow]', () =>
  withCluster(5, async (counted) => {
    const victims = counted.cluster.nodes.slice(3);
    for (const victim of victims) victim.crash({ kind: 'powerLost', unsynced: 'lose' });
    await counted.world.sleep(10e6);
    const replies = await send(counted.connect(), 'INCR k$', 100);
    const hasQuorum = (index: number): boolean =>
      counted.replicasOf(`k${index}`).filter((node) => victims.includes(node)).length < 2;
    assert.deepEqual(
      replies.map((reply) => reply === 1),
      replies.map((_, index) => hasQuorum(index)),
    );
    assert.deepEqual(
      replies.filter((reply) => String(reply).startsWith('-UNKNOWN')),
      [],
    );
  }));

for (const [title, nodes, config] of [
  ['W = 1', 3, { quorum: { n: 3, r: 2, w: 1 } }],
  ['R = 1', 3, { quorum: { n: 3, r: 1, w: 2 } }],
  ['a sloppy quorum', 5, { quorumMode: 'sloppy' }],
] as const)
  test(`with ${title}, pipelined SETs keep their keys out of consensus [slow]`, () =>
    withCountedCluster({ nodes, config }, async (counted) => {
      await send(counted.connect(), `GET a$; SET a$ 1; SET b$ ${large}; SETEX a$ 60 2`, 10);
      for (const key of ['a5', 'b5'])
        assert.ok(counted.replicasOf(key).every(({ api }) => api?.isUnderConsensus(bytes(key)) === false));
    }));

for (const options of ['', ' NOLOOP'])
  test(`CLIENT TRACKING ON${options} tracks a read that is a member of a merge`, () =>
    withCluster(3, async (counted) => {
      const client = counted.connect();
      await send(client, `HELLO 3; CLIENT TRACKING ON${options}`);
      const pushes = collectPushes(client);
      await send(client, `INCR first; INCR k; GET k; ${countDerived('other')}`);
      await counted.world.sleep(1e6);
      await counted.connect(counted.cluster.nodes[1]).call('INCR k');
      await counted.world.sleep(1e6);
      assert.deepEqual(pushes, [['invalidate', ['k']]]);
    }));
