/** `DBSIZE` on simulated clusters. test/simulation/key-counts.test.ts compares it with a model. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createUsers } from '../../../test/support/access/known-users.ts';
import { bytes, kill, second, someValue } from '../../../test/support/node/sim-harness.ts';
import { named, withCountStage } from '../../../test/support/redis/count-stage.ts';
import { areInSync, first, withTwoRegions } from '../../../test/support/sim/two-regions.ts';
import { baseLevel } from '../../core/cluster/cluster-level.ts';

const groups = ['{}', 'bull:'];
const siblings = [{ prefix: 'cart/', redis: 'refuse', sinceMs: 0 }] as const;
const unrepaired = { hintedHandoff: false, antiEntropy: false };

test('replicas that agree count their plain keys without listing them, and a group by its record', () =>
  withCountStage({ nodes: 5, groups }, async (stage, work) => {
    const { node, world } = stage.harness;
    const internal = ['@db0/internal', '@db1/', '@db1/a:1', '@db1/{0}a', '@db1/bull:1'];
    await stage.write([...named(200, (n) => `a:${n}`), 'plain', 'a:', '@db1', '@db16/a', ...internal]);
    await stage.write(named(20, (n) => `{${n % 2}}${n}`).concat('bull:', 'bull:1'));
    await stage.write(
      ['gone', 'a:gone', '{0}gone', '{2}gone', 'bull:gone'],
      Math.round(node(1).wallNow()) + 500,
    );
    await stage.call(1, 'DEL a:0 {1}1');
    await world.sleep(second);
    work.fetchedTokens = 0;
    assert.equal(await stage.call(2, 'DBSIZE'), 224);
    assert.equal(work.fetchedTokens, 4, 'three groups, and the empty key of database 1');
    assert.equal(await stage.call(3, 'SELECT 1', 'DBSIZE'), 4);
    assert.equal(await stage.call(4, 'SELECT 2', 'DBSIZE'), 0);
  }));

test('only the surroundings of the keys that a replica lacks are listed, and overwrites list nothing [slow]', () =>
  withCountStage({ partitions: 4, ...unrepaired }, async (stage, work) => {
    const keys = named(2_000, (n) => `a:${n}`);
    await stage.write(keys);
    await stage.without(3, () => stage.write(keys.slice(0, 500)));
    assert.deepEqual([await stage.call(3, 'DBSIZE'), work.fetchedTokens], [2_000, 0]);
    await stage.without(3, () => stage.call(1, 'SET b 1', 'SET c 1', 'SET d 1', 'DEL a:1', 'DEL a:2'));
    kill(stage.harness.machine(1));
    for (const number of [2, 3]) assert.equal(await stage.call(number, 'DBSIZE'), 2_001);
    assert.ok(work.fetchedTokens < 200, `${work.fetchedTokens} tokens were fetched`);
  }));

test('a count that lists keys stops after some seconds if its client has left [slow]', () =>
  withCountStage({}, async (stage) => {
    await stage.write(named(9_000, (n) => `a:${n}`));
    // The indexes know no hash slots.
    const request = { scope: { prefixes: [bytes('')], excludedPrefixes: [] }, slots: { has: () => true } };
    const count = async (isDisconnected: boolean): Promise<string> =>
      (await stage.harness.node(1).countKeys({ ...request, client: { isDisconnected } })).kind;
    assert.equal(await count(true), 'counted');
    for (const number of [2, 3]) stage.harness.slowDown(number, 900);
    assert.deepEqual([await count(false), await count(true)], ['counted', 'unavailable']);
  }));

test('replicas that hold equally many keys, but not the same ones, differ', () =>
  withCountStage({ partitions: 4, ...unrepaired }, async (stage) => {
    const { node, machine } = stage.harness;
    const { partition } = node(1).placementOf(bytes('a'));
    const other = named(99, (n) => `b${n}`).find(
      (key) => node(1).placementOf(bytes(key)).partition === partition,
    );
    await stage.without(2, () => stage.call(1, 'SET a 1'));
    await stage.without(3, () => stage.call(1, `SET ${other} 1`));
    kill(machine(1));
    assert.equal(await stage.call(2, 'DBSIZE'), 2);
  }));

test('a replica that has lost its disk is no part of the quorum of a count', () =>
  withCountStage(unrepaired, async (stage) => {
    const { machine, world } = stage.harness;
    await stage.without(2, () => stage.write(named(30, (n) => `a:${n}`)));
    await stage.without(3, () => Promise.resolve(machine(3).replaceDisk()));
    assert.equal(await stage.call(2, 'DBSIZE'), 30);
    kill(machine(1));
    await world.sleep(2 * second);
    assert.match(String(await stage.call(2, 'DBSIZE')), /^-NOQUORUM.*1 of the required 2 replicas/);
  }));

test('the write intents of a dead coordinator count as their transaction turns out [slow]', () =>
  withCountStage({}, async (stage, work) => {
    const { cluster, machine, world } = stage.harness;
    for (let step = 0; step < 12; step++) {
      await stage.write([`old:${step}`]);
      void stage.call(
        1,
        'MULTI',
        `SET a:${step} 1`,
        `SET b:${step} 1`,
        `SET c:${step} 1`,
        `DEL old:${step}`,
        'EXEC',
      );
      await world.sleep(step * 500);
      kill(machine(1));
      await world.sleep(second / 10);
      const count = await stage.call(2, 'DBSIZE');
      assert.equal(count, ((await stage.call(2, 'KEYS *')) as unknown[]).length);
      assert.ok(await cluster.startAll(10 * second, [machine(1)]));
      await world.sleep(2 * second);
    }
    assert.ok(work.undecidedTokens > 0, 'no count has met an intent');
  }));

test('a large group is counted without its expired keys, also through a node that lacks its pages [slow]', () =>
  withCountStage({ nodes: 5, groups }, async (stage) => {
    const { node, world } = stage.harness;
    await stage.write([...named(2_500, (n) => `bull:${n}`), ...named(300, (n) => `@db2/bull:${n}`)]);
    const brief = [
      ...named(100, (n) => `bull:${n * 25}x`),
      ...named(300, (n) => `bull:z${n}`),
      '@db2/bull:x',
    ];
    await stage.write(brief, Math.round(node(1).wallNow()) + 2_000);
    assert.equal(await stage.call(1, 'DBSIZE'), 2_900);
    await world.sleep(2 * second);
    for (let number = 1; number <= 5; number++) {
      assert.equal(await stage.call(number, 'DBSIZE'), 2_500);
      assert.equal(await stage.call(number, 'SELECT 2', 'DBSIZE'), 300);
    }
  }));

test('a count continues after more ranges than one request holds [slow]', () =>
  withCountStage({ groups }, async (stage) => {
    await stage.write([...named(600, (n) => `{${n}}`), ...named(600, (n) => `a:${n}`)]);
    assert.equal(await stage.call(2, 'DBSIZE'), 1_200);
  }));

test('a restricted user counts only readable keys, also within a branch or a group', () =>
  withCountStage({ groups }, async (stage) => {
    await stage.write(['a:1', 'a:2', 'b:1', 'b:2', 'bull:1', 'bull:2', 'c', 'd', '@db1/a:1']);
    const client = stage.connect(2);
    client.session.server.access.users = createUsers({
      default: { read: ['a:', 'b:1', 'bull:2', 'c', '@db1/'] },
    });
    assert.equal(await client.call('DBSIZE'), 5);
  }));

test('each region counts its own replicas, also while the other is unreachable [slow]', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, until } = regions;
    const request = { scope: { prefixes: [bytes('a:')], excludedPrefixes: [] } };
    await regions.join();
    await first(eu).put({ key: bytes('a:1'), value: someValue });
    await until(() => areInSync(regions));
    regions.partition();
    await first(eu).put({ key: bytes('a:2'), value: someValue });
    assert.deepEqual(await first(eu).countKeys(request), { kind: 'counted', count: 2 });
    assert.deepEqual(await first(us).countKeys(request), { kind: 'counted', count: 1 });
  }));

test('below its compatibility level, a count sends only the requests of a scan', () =>
  withCountStage({ foundingLevel: baseLevel, upgrade: 'manual' }, async (stage, work) => {
    await stage.write([...named(30, (n) => `a:${n}`), '@db1/a']);
    assert.equal(await stage.call(2, 'DBSIZE'), 30);
    assert.equal(await stage.call(2, 'SELECT 1', 'DBSIZE'), 1);
    assert.equal(work.countedRanges, 0);
  }));

test('while keys move into a new group, they are counted by a scan', () =>
  withCountStage({}, async (stage, work) => {
    const { node, world } = stage.harness;
    await stage.write(['bull:1', 'bull:2', 'plain']);
    await node(1).members.set({ groups: ['bull:'] });
    await world.sleep(second / 10);
    assert.deepEqual([await stage.call(1, 'DEL bull:1', 'DBSIZE'), work.countedRanges], [2, 0]);
  }));

test('the keys that a cache has evicted are not counted [slow]', () =>
  withCountStage({ caches: [{ prefix: 'cache:', bytes: 50_000 }] }, async (stage) => {
    for (let round = 0; round < 5; round++) {
      await Promise.all(
        named(20, (n) => `SET cache:${round}:${n} ${'x'.repeat(1_000)}`).map((set) => stage.call(1, set)),
      );
      await stage.harness.world.sleep(20 * second);
    }
    const { length } = (await stage.call(1, 'KEYS *')) as unknown[];
    assert.ok(length > 0 && length < 100, `${length} keys are left`);
    assert.equal(await stage.call(2, 'DBSIZE'), length);
  }));

for (const [setting, options, usesIndexes] of [
  ['redis-slots', { partitioner: 'redis-slots', groups }, true],
  ['murmur3 [slow]', { groups }, false],
  ['tags outside groups [slow]', { partitioner: 'redis-slots', groups: ['bull:'] }, false],
  ['siblings [slow]', { partitioner: 'redis-slots', groups, siblings }, false],
] as const) {
  test(`each node counts the keys of its own hash slots for a cluster-mode client: ${setting}`, () =>
    withCountStage(options, async (stage, work) => {
      const names = ['a:#', '{#}a', 'a{#}', 'bull:#', 'cart/{#}'].flatMap((form) =>
        named(12, (n) => form.replace('#', String(n))),
      );
      await stage.write(names.flatMap((name) => [name, `@db1/${name}`]));
      await stage.write(
        named(9, (n) => `bull:brief${n}`),
        Math.round(stage.harness.node(1).wallNow()) + 500,
      );
      await stage.harness.world.sleep(second);
      for (const number of [1, 2, 3]) {
        for (const database of [0, 1]) {
          const start = [`SELECT ${database}`, 'CLIENT SETNAME cluster-mode'];
          const { length } = (await stage.call(number, ...start, 'KEYS *')) as unknown[];
          assert.ok(length > 0 && length < names.length, `${length} keys`);
          assert.equal(await stage.call(number, ...start, 'DBSIZE'), length);
        }
      }
      assert.equal(work.countedRanges > 0, usesIndexes);
    }));
}
