/** Caches on a simulated cluster. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  areInSync,
  bytes,
  kill,
  withSimCluster,
  second,
  readText,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';

const value = bytes('x'.repeat(1_000));

async function write(harness: SimHarness, name: string, count: number): Promise<void> {
  for (let index = 0; index < count; index++) {
    const outcome = await harness.node((index % 3) + 1).put({ key: bytes(`${name}${index}`), value });
    assert.equal(outcome.kind, 'stored');
  }
}

async function found(harness: SimHarness, name: string, count: number, node = 1): Promise<number> {
  const reads = Array.from({ length: count }, (_, index) =>
    harness.node(node).get({ key: bytes(`${name}${index}`) }),
  );
  return (await Promise.all(reads)).filter(({ kind }) => kind === 'found').length;
}

test('a cache stays within its size by evicting its oldest keys, and keys outside of it stay [slow]', () =>
  withSimCluster({ caches: [{ prefix: 'cache:', bytes: 50_000 }] }, async (harness) => {
    const { world } = harness;
    await write(harness, 'cart/', 30);
    for (const name of ['cache:a', 'cache:b', 'cache:c']) {
      await write(harness, name, 30);
      await world.sleep(20 * second);
    }
    await world.sleep(10 * second);
    assert.deepEqual(
      [
        await found(harness, 'cache:a', 30),
        await found(harness, 'cart/', 30),
        await found(harness, 'cache:c', 30),
      ],
      [0, 30, 30],
    );
    for (const number of [1, 2, 3]) {
      const { caches, goneKeys } = harness.machine(number).cacheTrimmer?.status() ?? {};
      const used = caches?.[0]?.usedBytes ?? 0;
      assert.ok(used > 30_000 && used <= 50_000, `${number}: ${used}`);
      assert.ok((goneKeys ?? 0) >= 40);
    }
    assert.ok(areInSync(harness));
  }));

test('a cache stays within its size after clocks were two hours ahead, and keeps what is read [slow]', () =>
  withSimCluster(
    { caches: [{ prefix: '', bytes: 50_000 }], clockOffsetMs: () => 7_200_000 },
    async (harness) => {
      const { world } = harness;
      const used = bytes('used');
      await harness.node(1).put({ key: used, value });
      await write(harness, 'unused', 10);
      for (const { hardware } of harness.cluster.nodes) hardware.jump(-7_200_000);
      let most = 0;
      for (let round = 0; round < 100; round++) {
        await write(harness, `round ${round} `, 2);
        await world.sleep(second);
        assert.equal((await harness.node(2).get({ key: used })).kind, 'found', `${round}`);
        most = Math.max(most, harness.machine(1).cacheTrimmer?.status().caches[0]?.usedBytes ?? 0);
      }
      assert.ok(most > 40_000 && most <= 60_000, `${most}`);
      assert.deepEqual([await found(harness, 'unused', 10), await found(harness, 'round 95 ', 2)], [0, 2]);
    },
  ));

test('an old key that is read is not evicted [slow]', () =>
  withSimCluster({ caches: [{ prefix: '', bytes: 50_000 }] }, async (harness) => {
    const { world } = harness;
    await harness.node(1).put({ key: bytes('used'), value });
    const counted = await harness.node(2).update({
      key: bytes('counter'),
      decide: () => ({ mutation: { kind: 'put', value: bytes('1') }, result: 1 }),
    });
    assert.equal(counted.kind, 'done');
    for (let round = 0; round < 8; round++) {
      await write(harness, `other ${round} `, 20);
      for (let wait = 0; wait < 5; wait++) {
        await world.sleep(4 * second);
        assert.equal(readText(await harness.node(3).get({ key: bytes('counter') })), '1', `${round}`);
        assert.equal((await harness.node(2).get({ key: bytes('used') })).kind, 'found', `${round}`);
      }
    }
    assert.equal(await found(harness, 'other 0 ', 20), 0);
    await world.sleep(10 * second);
    assert.ok(areInSync(harness));
  }));

test('a replica that was down does not bring back evicted keys [slow]', () =>
  withSimCluster({ caches: [{ prefix: 'cache:', bytes: 30_000 }] }, async (harness) => {
    const { world } = harness;
    await write(harness, 'cache:a', 20);
    kill(harness.machine(3));
    await world.sleep(10 * second);
    for (let index = 0; index < 40; index++) {
      await harness.node((index % 2) + 1).put({ key: bytes(`cache:b${index}`), value });
    }
    await world.sleep(20 * second);
    assert.equal(await found(harness, 'cache:a', 20), 0);
    await harness.machine(3).start();
    assert.equal(await found(harness, 'cache:a', 20, 3), 0);
    await world.sleep(20 * second);
    assert.equal(await found(harness, 'cache:a', 20, 3), 0);
    assert.ok(areInSync(harness));
  }));

test('a command changes the caches on all nodes, including a node that was down [slow]', () =>
  withSimCluster({ caches: [] }, async (harness) => {
    const { world } = harness;
    const settings = (): unknown[] =>
      [1, 2, 3].map((number) => harness.machine(number).cacheTrimmer?.settings.caches);
    await write(harness, 'cache:', 60);
    kill(harness.machine(2));
    const caches = [{ prefix: 'cache:', bytes: 20_000 }];
    await harness.machine(1).cacheTrimmer?.set(caches);
    await world.sleep(10 * second);
    await harness.machine(2).start();
    await world.sleep(20 * second);
    assert.deepEqual(settings(), [caches, caches, caches]);
    const left = await found(harness, 'cache:', 60);
    assert.ok(left > 5 && left <= 20, `${left}`);
    await harness.machine(3).cacheTrimmer?.set([]);
    await world.sleep(5 * second);
    assert.deepEqual(settings(), [[], [], []]);
    await write(harness, 'cache:', 60);
    await world.sleep(20 * second);
    assert.equal(await found(harness, 'cache:', 60), 60);
    await assert.rejects(
      async () => await harness.machine(3).cacheTrimmer?.set([{ prefix: 'a', bytes: 0 }]),
      /must have a size above 0/,
    );
  }));

test('nothing is evicted while so few members are up that a read could miss the cutoff [slow]', () =>
  withSimCluster({ caches: [{ prefix: 'cache:', bytes: 10_000 }], nodes: 5 }, async (harness) => {
    const { world } = harness;
    await write(harness, 'cache:', 40);
    const others = harness.nodes.slice(2);
    harness.cluster.network.partition(
      harness.nodes.slice(0, 2).map(({ id }) => id),
      others.map(({ id }) => id),
    );
    const cutAt = (number: number): number =>
      harness.machine(number).cacheTrimmer?.status().caches[0]?.cutoffMs ?? 0;
    await world.sleep(3 * second);
    const before = cutAt(1);
    await world.sleep(20 * second);
    assert.deepEqual([cutAt(1), cutAt(2)], [before, before]);
    harness.cluster.network.heal();
    await world.sleep(10 * second);
    assert.ok(cutAt(1) > before && cutAt(1) === cutAt(5));
  }));

test('keys written in the last seconds are never evicted, whatever their size', () =>
  withSimCluster({ caches: [{ prefix: 'cache:', bytes: 5_000 }] }, async (harness) => {
    for (let round = 0; round < 10; round++) {
      await write(harness, `cache:${round} `, 10);
      await harness.world.sleep(second);
      assert.equal(await found(harness, `cache:${round} `, 10), 10);
    }
    assert.equal(await found(harness, 'cache:0 ', 10), 0);
  }));

test('in a cache of all keys a queue is never evicted, and keys that share a tag are evicted together [slow]', () =>
  withSimCluster({ caches: [{ prefix: '', bytes: 30_000 }], groups: ['{}', 'bull:'] }, async (harness) => {
    for (const name of ['bull:a', 'bull:b', '{x}a', '{x}b']) await write(harness, name, 1);
    for (let round = 0; round < 5; round++) {
      await write(harness, `${round} `, 20);
      await harness.world.sleep(10 * second);
    }
    const left = ['bull:a', 'bull:b', '{x}a', '{x}b', '0 '].map((name) => found(harness, name, 1));
    assert.deepEqual(await Promise.all(left), [1, 1, 0, 0, 0]);
  }));

const warningsOf = ({ cluster }: SimHarness): readonly string[] => [
  ...new Set(
    cluster.nodes.flatMap(
      ({ cacheTrimmer }) => cacheTrimmer?.status().caches.flatMap(({ warning }) => warning ?? []) ?? [],
    ),
  ),
];

test('a cache that matches the records of hash tags evicts nothing, says so, and cannot be set again', () =>
  withSimCluster({ caches: [{ prefix: '{user', bytes: 2_000 }], groups: ['{}'] }, async (harness) => {
    for (const name of ['@db3/cart:{user1}', '{user1}:page']) await write(harness, name, 3);
    await harness.world.sleep(15 * second);
    assert.equal(await found(harness, '@db3/cart:{user1}', 3), 3);
    assert.match(
      warningsOf(harness).join('\n'),
      /^The cache "\{user" evicts nothing: its keys have a \{tag\}.*$/,
    );
    await assert.rejects(
      async () => await harness.machine(2).cacheTrimmer?.set([{ prefix: '{user', bytes: 9_000 }]),
      /"\{user" can evict nothing/,
    );
  }));

test('a cache stops at its cutoff once groups are enabled, and older keys still migrate into their groups [slow]', () =>
  withSimCluster({ caches: [{ prefix: '{user', bytes: 2_000 }], groups: [] }, async (harness) => {
    const { world } = harness;
    const cutoffMs = (): number | undefined => harness.machine(1).cacheTrimmer?.status().caches[0]?.cutoffMs;
    await write(harness, 'cart:{user1}', 5);
    await write(harness, '{user1}:old', 5);
    await world.sleep(15 * second);
    const left = await found(harness, '{user1}:old', 5);
    const before = cutoffMs();
    assert.ok(left < 5);
    await harness.node(1).members.set({ groups: ['{}'] });
    await write(harness, '{user1}:new', 5);
    await world.sleep(60 * second);
    const counts = ['cart:{user1}', '{user1}:new', '{user1}:old'].map((name) => found(harness, name, 5));
    assert.deepEqual(await Promise.all(counts), [5, 5, left]);
    assert.equal(cutoffMs(), before);
    assert.deepEqual(harness.node(1).members.settings.wholeGroups, ['{}']);
  }));

test('a cache is named for as long as it has keys with a hash tag [slow]', () =>
  withSimCluster(
    { caches: ['@db1/', 'page:'].map((prefix) => ({ prefix, bytes: 50_000 })), groups: ['{}'] },
    async (harness) => {
      const key = bytes('@db1/product:{"id":7}');
      // These groups fill several pages of the search.
      for (let index = 0; index < 150; index++) await write(harness, `cart:{${index}}`, 1);
      await write(harness, 'page:', 1);
      await harness.node(1).put({ key, value });
      await harness.world.sleep(45 * second);
      for (let look = 0; look < 4; look++) {
        assert.match(warningsOf(harness).join('\n'), /^The cache "@db1\/" has keys with a \{tag\}.*$/);
        await harness.world.sleep(10 * second);
      }
      await harness.node(1).delete({ key });
      await harness.world.sleep(60 * second);
      assert.deepEqual(warningsOf(harness), []);
    },
  ));

test('a read waits while only some replicas know that its key is evicted [slow]', () =>
  withSimCluster({ caches: [{ prefix: 'cache:', bytes: 20_000 }] }, async (harness) => {
    const { world } = harness;
    await write(harness, 'cache:a', 20);
    await world.sleep(10 * second);
    for (const number of [2, 3]) {
      const machine = harness.machine(number);
      machine.diskLatency = { ...machine.diskLatency, syncMicrosMin: 200_000, syncMicrosMax: 400_000 };
    }
    const kinds = new Set<string>();
    for (let round = 0; round < 40; round++) {
      await harness.node(1).put({ key: bytes(`cache:b${round}`), value });
      const reads = Array.from({ length: 20 }, (_, index) =>
        harness.node((index % 3) + 1).get({ key: bytes(`cache:a${index}`) }),
      );
      for (const { kind } of await Promise.all(reads)) kinds.add(kind);
      await world.sleep(second / 20);
    }
    assert.deepEqual([...kinds].toSorted(), ['found', 'missing']);
  }));

for (const hours of [1, -1]) {
  test(`a clock that is off by ${hours} h neither fills a cache nor empties it [slow]`, () =>
    withSimCluster({ caches: [{ prefix: 'cache:', bytes: 50_000 }] }, async (harness) => {
      const { world } = harness;
      harness.machine(1).hardware.setOffset(hours * 3_600_000);
      for (const name of ['cache:a', 'cache:b', 'cache:c']) {
        await write(harness, name, 30);
        await world.sleep(20 * second);
      }
      const used = harness.machine(2).cacheTrimmer?.status().caches[0]?.usedBytes ?? 0;
      assert.ok(used > 30_000 && used <= 50_000, String(used));
      assert.equal(await found(harness, 'cache:c', 30, 2), 30);
      await write(harness, 'cache:d', 10);
      assert.equal(await found(harness, 'cache:d', 10, 1), 10);
    }));
}
