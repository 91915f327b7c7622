/** `MSET`, `MGET`, `DEL`, `UNLINK` and `EXISTS` on keys that share no key group, and the order of pipelined writes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { baseLevel } from '../../src/core/cluster/cluster-level.ts';
import { SimRandom } from '../../src/sim/kernel/sim-random.ts';
import { collectPushes, SimulatedRedis } from '../support/redis/simulated-redis.ts';
import { listKeys, mset } from '../support/redis/wide-commands.ts';
import { apply, id, join } from '../support/node/membership-helpers.ts';
import { bytes, second, withSimCluster, type SimHarness } from '../support/node/sim-harness.ts';
import { withCountedCluster } from '../support/sim/counted-cluster.ts';
import { injectFaults } from '../support/sim/inject-faults.ts';
import { seedSweep } from '../support/sweeps.ts';

/** Runs writers and readers on all of the first three nodes until `disturb` has finished. */
async function race(
  harness: SimHarness,
  random: SimRandom,
  pauseMicros: number,
  disturb: (isDone: () => boolean) => Promise<void>,
) {
  const { world } = harness;
  const redis = new SimulatedRedis(world);
  const call = async (request: string): Promise<unknown> => {
    const client = redis.connect(harness.machine(random.between(1, 3)));
    return await client?.call(request).finally(() => client.close());
  };
  const sets = ['a', 'b', 'c', 'd'].map((name) => listKeys(name, 3));
  const state = { isOver: false, reads: 0, snapshots: 0, writes: 0, acknowledged: 0 };
  const repeat = async (action: () => Promise<void>): Promise<void> => {
    for (; !state.isOver; await world.sleep(1 + random.below(pauseMicros))) await action();
  };
  const write = async (): Promise<void> => {
    const keys = random.pick(sets);
    await call(
      random.pick([
        mset(keys, ++state.writes),
        mset(keys.toReversed(), ++state.writes),
        `DEL ${keys.join(' ')}`,
      ]),
    );
  };
  const read = async (): Promise<void> => {
    const [values, count] = await Promise.all([
      call(`MGET ${sets.flat().join(' ')}`),
      call(`EXISTS ${sets.flat().join(' ')}`),
    ]);
    if (typeof count === 'number') assert.equal(count % 3, 0);
    if (!Array.isArray(values)) return;
    assert.deepEqual(
      values,
      values.map((_, index) => values[index - (index % 3)] as unknown),
    );
    state.reads++;
  };
  const writeInTurn = async (): Promise<void> => {
    for (const key of ['first', 'second'])
      while (
        (await call(
          `EVAL "if tonumber(redis.call('GET', KEYS[1]) or 0) < ARGV[1] + 0 then redis.call('SET', KEYS[1], ARGV[1]) end return 1" 1 ${key} ${state.acknowledged + 1}`,
        )) !== 1
      )
        await world.sleep(10_000);
    state.acknowledged++;
  };
  const readSnapshot = async (): Promise<void> => {
    const countMin = state.acknowledged;
    const values = await call(`EVAL_RO "return redis.call('MGET', unpack(KEYS))" 2 first second`);
    if (!Array.isArray(values)) return;
    const [first = 0, last = 0] = values.map(Number);
    assert.ok(
      countMin <= last && last <= first && first <= last + 1,
      `read ${values.join()} after ${countMin}`,
    );
    state.snapshots++;
  };
  await Promise.all([
    disturb(() => state.reads >= 40).finally(() => (state.isOver = true)),
    ...[write, write, write, read, writeInTurn, readSnapshot].map((action) => repeat(action)),
  ]);
  assert.ok(state.reads > 0 && state.snapshots > 0 && state.acknowledged > 0);
}

for (const seed of seedSweep(Number(process.env['SEEDS'] ?? 3))) {
  test(`under crashes and broken links, no read sees part of an MSET or a DEL, and snapshots stay exact: seed ${seed} [slow]`, () =>
    withSimCluster({ seed, nodes: seed % 3 === 0 ? 5 : 3 }, async (harness) => {
      const random = new SimRandom(seed);
      await race(harness, random, 40_000, (isDone) => injectFaults(harness, random, isDone));
    }));

  test(`while a node joins and leaves, no read sees part of an MSET or a DEL, and snapshots stay exact: seed ${seed} [slow]`, () =>
    withSimCluster({ seed }, (harness) =>
      race(harness, new SimRandom(seed), 250_000, async () => {
        await join(harness, 4);
        await apply(harness);
        await harness.node(1).members.wish(new Map([[id(4), { go: 'leave' }]]));
        await apply(harness);
      }),
    ));
}

test('racing MSETs leave the values of one of them, and racing UNLINKs count a key once', () =>
  withCountedCluster({ nodes: 3 }, async (counted) => {
    const [one, other] = [counted.connect(), counted.connect()];
    const keys = listKeys('page', 200);
    await Promise.all([one.call(mset(keys, 'one')), other.call(mset(keys.toReversed(), 'other'))]);
    assert.equal(new Set((await one.call(`MGET ${keys.join(' ')}`)) as unknown[]).size, 1);
    await one.call('SET token 1');
    assert.deepEqual(
      (await Promise.all([one.call('UNLINK token'), other.call('UNLINK token')]))
        .map(Number)
        .toSorted((left, right) => left - right),
      [0, 1],
    );
  }));

test('an MGET of ten keys takes one round trip on three nodes', () =>
  withCountedCluster({ nodes: 3, roundTripMs: 20 }, async (counted) => {
    const [client, keys] = [counted.connect(), listKeys('key', 10)];
    await Promise.all(keys.map((key) => client.call(`SET ${key} 1`)));
    assert.equal(await counted.countRoundTrips(() => client.call(`MGET ${keys.join(' ')}`)), 1);
  }));

for (const [command, nodeCount] of [
  ['INCR', 3],
  ['MSET', 1],
  ['MSET', 3],
] as const) {
  test(`an MGET of 100 keys succeeds beside 64 clients that send ${command} through ${nodeCount} nodes [slow]`, () =>
    withCountedCluster({ nodes: 3 }, async (counted) => {
      const [keys, random, state] = [listKeys('hot', 100), new SimRandom(1), { isOver: false }];
      const writers = Array.from({ length: 64 }, async (_, index) => {
        const client = counted.connect(counted.cluster.nodes[index % nodeCount]);
        while (!state.isOver)
          await client.call(
            command === 'INCR'
              ? `INCR ${random.pick(keys)}`
              : mset([random.pick(keys), random.pick(keys)], 1),
          );
      });
      await counted.world.sleep(0.03 * second);
      const reader = counted.connect();
      for (let count = 0; count < 3; count++)
        assert.ok(Array.isArray(await reader.call(`MGET ${keys.join(' ')}`)));
      state.isOver = true;
      await Promise.all(writers);
    }));
}

test('over slow links, an MGET of 100 keys succeeds beside 64 clients that send MSET through all nodes [slow]', () =>
  withCountedCluster({ nodes: 3, roundTripMs: 50, syncMs: 10 }, async (counted) => {
    const { network, nodes } = counted.cluster;
    // With equal delays, a read would never find a version on only one replica.
    network.conditions = { ...network.conditions, delayMicrosMin: 5_000, delayMicrosMax: 45_000 };
    const [keys, random, state] = [listKeys('hot', 100), new SimRandom(1), { isOver: false }];
    const reader = counted.connect();
    await reader.call(mset(keys, 0));
    const writers = Array.from({ length: 64 }, async (_, index) => {
      const client = counted.connect(nodes[index % nodes.length]);
      while (!state.isOver) await client.call(mset([random.pick(keys), random.pick(keys)], 1));
    });
    await counted.world.sleep(0.75 * second);
    const replies: unknown[] = [];
    while (replies.length < 4) replies.push(await reader.call(`MGET ${keys.join(' ')}`));
    state.isOver = true;
    await Promise.all(writers);
    assert.deepEqual(
      replies.filter((reply) => !Array.isArray(reply)),
      [],
    );
  }));

test('with lowered quorums, commands on several keys need the quorums of a transaction, unless "batch" is set', () =>
  withCountedCluster({ nodes: 3, config: { quorum: { n: 3, r: 1, w: 1 } } }, async (counted) => {
    const client = counted.connect();
    for (const node of counted.cluster.nodes.slice(1)) await counted.measureFailureDetection(node);
    assert.match(String(await client.call('MSET a 1 b 2')), /TRYAGAIN .*nothing was changed/);
    assert.match(String(await client.call('MGET a b')), /NOQUORUM/);
    Object.assign(client.session.server, { transactions: 'batch' });
    assert.equal(await client.call('MSET c 1 d 2'), 'OK');
    assert.deepEqual(await client.call('MGET c d'), ['1', '2']);
  }));

for (const [commits, config] of [
  ['direct commits', {}],
  ['two-phase commits', { foundingLevel: baseLevel, upgrade: 'manual' }],
] as const) {
  test(`beside 64 clients that send MSET through its node, an MGET is a snapshot, and takes as few round trips as two transactions: ${commits} [slow]`, () =>
    withCountedCluster({ nodes: 3, roundTripMs: 2, config }, async (counted) => {
      const [keys, random, state] = [listKeys('hot', 100), new SimRandom(1), { isOver: false, writes: 0 }];
      const { world } = counted;
      const [reader, plainKey] = [counted.connect(), 'plain'];
      await reader.call(mset(keys, 0));
      await reader.call(`SET ${plainKey} 1`);
      const writers = Array.from({ length: 64 }, async () => {
        for (const client = counted.connect(); !state.isOver; await world.sleep(1 + random.below(300))) {
          const start = 2 * random.below(50);
          await client.call(mset(keys.slice(start, start + 2), ++state.writes));
        }
      });
      await world.sleep(0.03 * second);
      for (let count = 0; count < 5; count++) {
        let values: unknown[] = [];
        const read = async (): Promise<void> =>
          void (values = (await reader.call(`MGET ${keys.join(' ')} ${plainKey}`)) as unknown[]);
        assert.ok((await counted.countRoundTrips(read)) <= 8);
        assert.deepEqual(values, [...keys.map((_, index) => values[index - (index % 2)]), '1']);
      }
      assert.equal(counted.cluster.nodes[0]?.api?.isUnderConsensus(bytes(plainKey)), false);
      state.isOver = true;
      await Promise.all(writers);
    }));
}

for (const [setUp, pipeline] of [
  ['PING', 'INCR $a;SET $b 1'],
  ['PING', 'SET $a 1;INCR $b'],
  ['SET $a 0;EXPIRE $a 600', 'SET $a 1;SET $b 1'],
  ['SET $b 0;EXPIRE $b 600', 'SET $a 1;SET $b 1'],
  ['PING', 'GET $a;SET $a 1;SET $b 1'],
  ['SET $b 0', 'GET $a;INCRBY $a 0;GET $a;INCR $a;DEL $b'],
] as const) {
  test(`after ${setUp}, no reader sees the last write of "${pipeline}" before the others`, () =>
    withCountedCluster({ nodes: 3 }, async (counted) => {
      const [writer, reader] = [counted.connect(), counted.connect()];
      for (let round = 0; round < 10; round++) {
        const expand = (text: string): string[] => text.replaceAll('$', `${round}`).split(';');
        for (const request of expand(setUp)) await writer.call(request);
        await counted.world.sleep(20_000);
        const before = await reader.call(`GET ${round}b`);
        const writing = Promise.all(expand(pipeline).map((request) => writer.call(request)));
        while ((await reader.call(`GET ${round}b`)) === before);
        assert.equal(await reader.call(`GET ${round}a`), '1');
        await writing;
      }
    }));
}

for (const mode of ['', 'NOLOOP']) {
  test(`the writes of a client with tracking ${mode} merge, and invalidate as single writes do`, () =>
    withCountedCluster({ nodes: 3, roundTripMs: 20 }, async (counted) => {
      const [client, keys] = [counted.connect(), listKeys('key', 40)];
      for (const request of ['HELLO 3', `CLIENT TRACKING ON ${mode}`.trim(), 'GET key:20'])
        await client.call(request);
      const pushes = collectPushes(client);
      const requests = keys.flatMap((key) => [`SET ${key} 1`, `EXPIRE ${key} 60`]);
      assert.ok(
        (await counted.countRoundTrips(() => Promise.all(requests.map((request) => client.call(request))))) <=
          5,
      );
      assert.deepEqual(pushes, mode === '' ? [['invalidate', ['key:20']]] : []);
    }));
}
