/** Transactions that compete for many keys, and the reads beside them. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from '../../src/core/bytes/crc32.ts';
import { baseLevel } from '../../src/core/cluster/cluster-level.ts';
import { encodeRecord } from '../../src/core/record/record.ts';
import { murmur3 } from '../../src/core/ring/partitioner.ts';
import { sleep, type Clock } from '../../src/ports/clock.ts';
import { JobQueueWorkload } from '../../src/sim/clients/job-queue-workload.ts';
import { SimRedis } from '../../src/sim/clients/sim-redis.ts';
import { SimRandom } from '../../src/sim/kernel/sim-random.ts';
import { withOverrides } from '../../src/sim/with-overrides.ts';
import type { Store } from '../../src/storage/store.ts';
import { bytes, second, withSimCluster } from '../support/node/sim-harness.ts';
import { SimulatedRedis } from '../support/redis/simulated-redis.ts';
import { listKeys, mset } from '../support/redis/wide-commands.ts';
import { withCountedCluster, type CountedCluster } from '../support/sim/counted-cluster.ts';

/** Lets the clients repeat their commands through all nodes in turn. Resolves to the number of each client's commands, all of which succeed. */
async function repeat(
  counted: CountedCluster,
  forMicros: number,
  clients: readonly (() => string)[],
): Promise<readonly number[]> {
  const { scheduler } = counted.world;
  const { nodes } = counted.cluster;
  const untilMicros = scheduler.nowMicros + forMicros;
  return await Promise.all(
    clients.map(async (nextRequest, index) => {
      const client = counted.connect(nodes[index % nodes.length]);
      let count = 0;
      for (; scheduler.nowMicros < untilMicros; count++) {
        const reply = await client.call(nextRequest());
        assert.ok(reply === 'OK' || Array.isArray(reply), String(reply));
      }
      return count;
    }),
  );
}

for (const nodes of [3, 9]) {
  test(`on ${nodes} nodes, the round trips of an MSET of keys that another node has just written do not grow with its keys${nodes > 3 ? ' [slow]' : ''}`, () =>
    withCountedCluster({ nodes, roundTripMs: 50 }, async (counted) => {
      const clients = counted.cluster.nodes.slice(0, 3).map((node) => counted.connect(node));
      for (const client of [...clients, ...clients]) {
        const write = async (): Promise<void> =>
          assert.equal(await client.call(mset(listKeys('cache', 60), 1)), 'OK');
        const roundTrips = await counted.countRoundTrips(write);
        assert.ok(roundTrips <= 12, `${roundTrips} round trips`);
      }
    }));
}

test('six writers of the same 100 keys complete 125 MSETs a second, in equal shares [slow]', () =>
  withCountedCluster({ nodes: 3, roundTripMs: 2, syncMs: 2 }, async (counted) => {
    const writers = Array.from({ length: 6 }, () => () => mset(listKeys('cache', 100), 1));
    await repeat(counted, 0.1 * second, writers);
    const counts = await repeat(counted, second, writers);
    assert.ok(
      counts.every((count) => count >= 125 / 6),
      counts.join(),
    );
  }));

test('on five distant nodes, writers of overlapping keys neither deadlock nor starve [slow]', () =>
  withCountedCluster({ nodes: 5, roundTripMs: 50 }, async (counted) => {
    const [keys, random] = [listKeys('cache', 30), new SimRandom(1)];
    const writers = [30, 2, 5, 15, 2].map(
      (width) => () =>
        mset(
          Array.from({ length: width }, () => random.pick(keys)),
          1,
        ),
    );
    const counts = await repeat(counted, 10 * second, writers);
    assert.ok(
      counts.every((count) => count >= 5),
      counts.join(),
    );
  }));

test('on five nodes, the workers of a queue get equal shares of its jobs, whether or not their node stores it [slow]', () =>
  withCountedCluster({ nodes: 5 }, async ({ world, cluster: { nodes } }) => {
    const redis = new SimRedis(world);
    const queue = new JobQueueWorkload({
      world,
      redis,
      nodes,
      declaredKeyCount: 1,
      sharesConnections: false,
    });
    const load = { clientCount: 15, requestCount: 15 * 12 };
    await queue.send('add', load);
    await queue.send('take', load);
    const takes = queue.requests.filter(({ kind, jobId }) => kind === 'take' && jobId !== undefined);
    const counts = [...Map.groupBy(takes, ({ client }) => client).values()].map(({ length }) => length);
    assert.ok(counts.length === 15 && counts.every((count) => count >= 10), counts.join());
  }));

const heldAtBaseLevel = { foundingLevel: baseLevel, upgrade: 'manual' } as const;

test('at the level of the last release, writers of overlapping keys all succeed [slow]', () =>
  withCountedCluster({ nodes: 3, roundTripMs: 50, config: heldAtBaseLevel }, async (counted) => {
    const [keys, random] = [listKeys('account', 4), new SimRandom(1)];
    const write = (): string => mset([random.pick(keys), random.pick(keys)], 1);
    await repeat(
      counted,
      10 * second,
      Array.from({ length: 12 }, () => write),
    );
  }));

test('writers of the same keys all succeed while the compatibility level rises [slow]', () =>
  withCountedCluster({ nodes: 3, roundTripMs: 2, syncMs: 2, config: heldAtBaseLevel }, async (counted) => {
    const { world, cluster } = counted;
    const writers = Array.from(
      { length: 12 },
      (_, index) => () => mset(listKeys(`account:${Math.floor(index / 3)}`, 3), 1),
    );
    const writing = repeat(counted, 0.6 * second, writers);
    await world.sleep(0.3 * second);
    await cluster.nodes[0]?.api?.members.upgrade();
    assert.ok(await Promise.race([writing, world.sleep(10 * second)]));
  }));

test('with 100 ms between the nodes, MGETs of 100 keys and the MSETs beside them all succeed [slow]', () =>
  withCountedCluster({ nodes: 3, roundTripMs: 100, syncMs: 2 }, async (counted) => {
    const { network } = counted.cluster;
    network.conditions = { ...network.conditions, delayMicrosMin: 45_000, delayMicrosMax: 55_000 };
    const [keys, random] = [listKeys('cache', 100), new SimRandom(1)];
    const write = (): string =>
      mset(
        Array.from({ length: 5 }, () => random.pick(keys)),
        1,
      );
    const read = (): string => `MGET ${keys.join(' ')}`;
    await repeat(
      counted,
      6 * second,
      Array.from({ length: 18 }, (_, index) => (index < 15 ? write : read)),
    );
  }));

for (const [title, blockedMs, expected] of [
  ['succeeds if a round that it needs takes longer than a request timeout', 3_000, /^new,$/],
  [
    'that reaches its deadline does not blame the replicas that have answered',
    60_000,
    /NOQUORUM [23] replicas answered .* could not be decided in time. Try again later/,
  ],
] as const) {
  test(`an MGET ${title}`, () => {
    let blockedUntilMs = 0;
    const wrapStore = (store: Store, clock: Clock): Store =>
      withOverrides(store, {
        prepare: async (prepares) => {
          if (blockedUntilMs < 0) blockedUntilMs = clock.monotonicNow() + blockedMs;
          if (blockedUntilMs > 0) await sleep(clock, Math.max(0, blockedUntilMs - clock.monotonicNow()));
          return await store.prepare(prepares);
        },
      });
    return withSimCluster({ wrapStore, antiEntropy: false }, async ({ node, machine, world, slowDown }) => {
      // Only n1 has the value, and a promise keeps the others from storing it.
      const [key, dot] = [bytes('a'), { wallMs: node(1).wallNow(), counter: 0, actor: 'n9.gone' }];
      await machine(1).store?.merge(encodeRecord({ key, value: bytes('new'), dot }, crc32, murmur3));
      const promise = encodeRecord({ key, dot: { ...dot, counter: 1 } }, crc32, murmur3);
      for (const number of [2, 3]) await machine(number).store?.prepare([promise]);
      // A read quorum of n2 and n3 would not see the value.
      slowDown(3, 100);
      blockedUntilMs = -1;
      assert.match(String(await new SimulatedRedis(world).connect(machine(1))?.call('MGET a b')), expected);
    });
  });
}
