/** A healthy cluster, or one whose failed nodes hold none of the keys, gives every atomic update a definite and successful answer. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SimulatedRedis } from '../../../test/support/redis/simulated-redis.ts';
import {
  bytes,
  keyOf,
  kill,
  withSimCluster,
  second,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import { ancestorsMax } from '../../core/record/history.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { ledgerKey } from '../../core/transactions/ledger.ts';
import { seedSweep } from '../../../test/support/sweeps.ts';
import { ContendedRecords } from './contended-records.ts';
import { KeyLeases } from './key-leases.ts';
import { LeaseKeeper } from '../replica/lease-keeper.ts';
import { Round } from '../updates/round.ts';

const hits = bytes('hits');

/** Increments one counter from a client at each of these nodes. Resolves to the errors, and to the longest history that was stored. */
async function increment(
  harness: SimHarness,
  numbers: readonly number[],
): Promise<{ errors: unknown[]; ancestors: number }> {
  const { world } = harness;
  const redis = new SimulatedRedis(world);
  const clients = numbers.flatMap((number) => redis.connect(harness.machine(number)) ?? []);
  for (const client of clients) await client.call('INCR hits');
  await world.sleep(2 * second);
  const result = { errors: [] as unknown[], ancestors: 0 };
  const running = clients.map(async (client) => {
    for (let count = 0; count < 20; count++) {
      await world.sleep(1 + world.random.below(200));
      const reply = await client.call('INCR hits');
      if (typeof reply !== 'number') result.errors.push(reply);
      const stored = await harness.machine(1).store?.get(hits, murmurHash(hits));
      result.ancestors = Math.max(result.ancestors, stored?.history?.ancestors.length ?? 0);
    }
  });
  await Promise.all(running);
  return result;
}

test('increments of a hot counter through all nodes never end unknown [slow]', async () => {
  for (const seed of seedSweep(30, 3)) {
    await withSimCluster({ seed }, async (harness) => {
      assert.deepEqual((await increment(harness, [1, 2, 3, 1, 2, 3])).errors, [], `seed ${seed}`);
    });
  }
});

test('a history grows only while several nodes contend for the key [slow]', () =>
  withSimCluster({}, async (harness) => {
    assert.equal((await increment(harness, [1, 1, 1])).ancestors, ancestorsMax);
    assert.ok((await increment(harness, [1, 2, 3])).ancestors > ancestorsMax);
    await harness.world.sleep(2 * second);
    assert.equal((await increment(harness, [2, 2])).ancestors, ancestorsMax);
  }));

test('a transaction succeeds while nodes that hold none of its keys are down [slow]', () =>
  withSimCluster({ nodes: 12, partitions: 1_024 }, async (harness) => {
    const node = harness.node(1);
    const down = node
      .placementOf(ledgerKey('n1', 0))
      .owners.filter((id) => id !== 'n1')
      .slice(0, 2);
    for (const machine of harness.nodes) if (down.includes(machine.id)) kill(machine);
    await harness.world.sleep(10 * second);
    const keys = Array.from({ length: 60 }, (_, at) => keyOf(at)).filter(
      (key) => !node.placementOf(key).owners.some((id) => down.includes(id)),
    );
    for (const [at, key] of keys.slice(1).entries()) {
      const both = [key, keys[at] ?? key];
      const mutations = both.map((each) => ({ key: each, mutation: { kind: 'put', value: hits } as const }));
      const outcome = await node.updateKeys({ key, keys: both, decide: () => ({ mutations, result: 0 }) });
      assert.equal(outcome.kind, 'done');
    }
  }));

test('while a transaction waits for its leases, its node starts no other that competes for them [slow]', (context) =>
  withSimCluster({}, async (harness) => {
    const acquire = Reflect.get(LeaseKeeper.prototype, 'acquire');
    const waiting = new Set<string>();
    const duplicates: string[] = [];
    context.mock.method(
      LeaseKeeper.prototype,
      'acquire',
      function (this: LeaseKeeper, ...[id, request]: Parameters<LeaseKeeper['acquire']>) {
        const name = `${id} ${request.keyHashes.join()}`;
        if (waiting.has(name)) duplicates.push(name);
        waiting.add(name);
        return acquire.call(this, id, request).finally(() => waiting.delete(name));
      },
    );
    // Rounds are as slow as on nodes that have just started, so the turns of two other nodes outlast a lease.
    for (const number of [1, 2]) harness.slowDown(number, 40);
    const redis = new SimulatedRedis(harness.world);
    const script = `EVAL "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return 1" 3 a b c`;
    const replies: Promise<unknown>[] = [];
    for (let index = 0; index < 30; index++) {
      replies.push(redis.connect(harness.machine(1 + (index % 3)))?.call(script) ?? assert.fail());
      await harness.world.sleep(70_000);
    }
    assert.deepEqual(new Set(await Promise.all(replies)), new Set([1]));
    assert.deepEqual(duplicates, []);
  }));

/** Each node starts a script on the same three keys five times a second. Resolves to the replies, and the longest duration. */
async function contendForKeys(
  harness: SimHarness,
  numbers: readonly number[],
): Promise<{ readonly replies: readonly unknown[]; readonly slowestMs: number }> {
  const redis = new SimulatedRedis(harness.world);
  const script = `EVAL "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return 1" 3 apples pears plums`;
  const replies: unknown[] = [];
  const durations: Promise<number>[] = [];
  for (let index = 0; index < 25; index++) {
    for (const number of numbers) {
      const client = redis.connect(harness.machine(number)) ?? assert.fail();
      durations.push(
        harness.timeMs(async () => replies.push(await client.call(script).catch(() => 'error'))),
      );
      await harness.world.sleep(Math.floor(200_000 / numbers.length));
    }
  }
  return { replies, slowestMs: Math.max(...(await Promise.all(durations))) };
}

test('transactions whose rounds outlast a lease commit once or time out, and most of them commit [slow]', async () => {
  for (const seed of seedSweep(1)) {
    await withSimCluster({ seed, timing: { requestTimeoutMs: 2_000 } }, async (harness) => {
      for (const number of [1, 2]) harness.slowDown(number, 100);
      await harness.world.sleep(4 * second);
      const { replies } = await contendForKeys(harness, [1, 2, 3]);
      const errors = replies.filter((reply) => reply !== 1).map(String);
      for (const error of errors) assert.match(error, /^-(TRYAGAIN|UNKNOWN) .*timed out/, `seed ${seed}`);
      assert.ok(errors.length < replies.length / 2, `seed ${seed}: ${errors.length} timeouts`);
      const client = new SimulatedRedis(harness.world).connect(harness.machine(3)) ?? assert.fail();
      const counts = await client.call('MGET apples pears plums');
      assert.ok(Array.isArray(counts) && new Set(counts).size === 1, `seed ${seed}`);
      const unacknowledgedCount = Number(counts[0]) - (replies.length - errors.length);
      const unknownCount = errors.filter((error) => error.startsWith('-UNKNOWN')).length;
      assert.ok(unacknowledgedCount >= 0 && unacknowledgedCount <= unknownCount, `seed ${seed}`);
    });
  }
});

/** Writes two keys in one transaction through n1, and resolves to the kind of its outcome. */
async function writeTwoKeys({ node }: SimHarness): Promise<string> {
  const keys = [keyOf(1), keyOf(2)];
  const mutations = keys.map((key) => ({ key, mutation: { kind: 'put', value: hits } as const }));
  return (await node(1).updateKeys({ key: keyOf(1), keys, decide: () => ({ mutations, result: 0 }) })).kind;
}

test('a transaction gets a new timeout when other nodes have had their turns', (context) =>
  withSimCluster({ timing: { requestTimeoutMs: 800 } }, async (harness) => {
    harness.slowDown(1, 40);
    context.mock.method(ContendedRecords.prototype, 'has', () => true);
    // The leases arrive less than a round trip before the first timeout.
    context.mock.method(KeyLeases.prototype, 'acquire', () => harness.world.sleep(780_000), { times: 1 });
    const elapsedMs = await harness.timeMs(async () => assert.equal(await writeTwoKeys(harness), 'done'));
    assert.ok(elapsedMs > 800, `${elapsedMs} ms`);
  }));

test('a transaction whose first ballot is refused runs again before it gives up its leases', (context) =>
  withSimCluster({}, async (harness) => {
    context.mock.method(ContendedRecords.prototype, 'has', () => true);
    const acquire = context.mock.method(KeyLeases.prototype, 'acquire');
    const refuse: Round['start'] = (onEnd) => Promise.resolve(onEnd('failed'));
    context.mock.method(Round.prototype, 'start', refuse, { times: 1 });
    assert.equal(await writeTwoKeys(harness), 'done');
    assert.equal(acquire.mock.calls.filter(({ arguments: [keys] }) => keys.length === 2).length, 1);
  }));

test('transactions that take turns without a quorum fail in time [slow]', () =>
  withSimCluster(
    { nodes: 5, quorum: { n: 5, r: 3, w: 3 }, timing: { requestTimeoutMs: 2_000 } },
    async (harness) => {
      const ids = harness.nodes.map(({ id }) => id);
      harness.cluster.network.partition(ids.slice(0, 2), ids.slice(2));
      const { replies, slowestMs } = await contendForKeys(harness, [1, 2]);
      assert.ok(!replies.includes(1) && slowestMs < 6_000, `${slowestMs} ms`);
    },
  ));

test('wide transactions that wait behind a slow node do not hold up an update of one of their keys [slow]', () =>
  withSimCluster({ seed: 2 }, async (harness) => {
    const redis = new SimulatedRedis(harness.world);
    const keys = Array.from({ length: 20 }, (_, index) => `k${10 + index}`).join(' ');
    const script = `EVAL "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return 1" 20 ${keys}`;
    harness.slowDown(3, 180);
    const endMicros = harness.world.scheduler.nowMicros + 8 * second;
    const repeat = async (number: number, command: string, pauseMicros: number): Promise<number> => {
      const client = redis.connect(harness.machine(number)) ?? assert.fail();
      let slowestMs = 0;
      while (harness.world.scheduler.nowMicros < endMicros) {
        slowestMs = Math.max(
          slowestMs,
          await harness.timeMs(() => client.call(command).catch(() => 'error')),
        );
        await harness.world.sleep(pauseMicros);
      }
      return slowestMs;
    };
    const scripts = [repeat(1, script, 200_000), repeat(2, script, 230_000), repeat(3, script, 100_000)];
    const slowestMs = await repeat(1, 'INCR k29', 100_000);
    await Promise.all(scripts);
    assert.ok(slowestMs < 1_000, `${slowestMs} ms`);
  }));
