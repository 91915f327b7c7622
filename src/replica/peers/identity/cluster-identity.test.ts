/** A cluster agrees on one random id, keeps it through lost disks, and keeps the disks of other clusters out. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  assertAllFound,
  join,
  until,
  writeAll,
} from '../../../../test/support/replica/membership-helpers.ts';
import {
  keyOf,
  withSimCluster,
  second,
  someValue,
  type SimHarness,
} from '../../../../test/support/replica/sim-harness.ts';
import { first, withTwoRegions } from '../../../../test/support/sim/two-regions.ts';
import { isClusterId } from '../../../core/ring/cluster-id.ts';
import { firstLevel, latestLevel, featureLevels } from '../../../core/ring/cluster-level.ts';

/** Founded as in production: at the first compatibility level, which rises immediately. */
const initialRecord = { foundingLevel: undefined } as const;

/** Waits until all nodes serve, are connected, and have one id. */
async function agreedId(harness: SimHarness): Promise<string> {
  const { cluster } = harness;
  const ids = (): Set<string | undefined> => new Set(cluster.nodes.map(({ api }) => api?.members.record.id));
  await until(harness, () => cluster.isConnected && ids().size === 1 && !ids().has(undefined));
  const [id = ''] = ids();
  assert.ok(isClusterId(id));
  return id;
}

test('founders that start together agree on one id, and each cluster gets another [slow]', async () => {
  const ids = new Set<string>();
  for (const [seed, nodes] of [3, 3, 5, 9].entries()) {
    await withSimCluster(
      { ...initialRecord, seed, nodes },
      async (harness) => void ids.add(await agreedId(harness)),
    );
  }
  assert.equal(ids.size, 4);
});

test('a cluster gets its id when its last founder starts, and a node that joins has it too', () =>
  withSimCluster({ ...initialRecord, started: 2 }, async (harness) => {
    await until(harness, () => harness.node(1).members.record.level === latestLevel);
    await harness.world.sleep(10 * second);
    assert.equal(harness.node(1).members.record.id, undefined);
    harness.cluster.start(harness.machine(3));
    const id = await agreedId(harness);
    await join(harness, 4);
    assert.equal(await agreedId(harness), id);
  }));

test('a node whose disk is from before the upgrade adopts the id [slow]', () =>
  withSimCluster({ foundingLevel: firstLevel, upgrade: 'manual' }, async (harness) => {
    await writeAll(harness, 1);
    const before = harness.machine(3).snapshotDisk();
    assert.equal(harness.node(1).members.record.id, undefined);
    await harness.node(1).members.upgrade();
    const id = await agreedId(harness);
    harness.machine(3).rollBackDisk(before);
    harness.cluster.start(harness.machine(3));
    assert.equal(await agreedId(harness), id);
    await assertAllFound(harness, [3]);
  }));

test('a majority with empty disks takes the id and the data of the member that starts after it [slow]', () =>
  withSimCluster(initialRecord, async (harness) => {
    const { cluster, world } = harness;
    const id = await agreedId(harness);
    await writeAll(harness, 1);
    await world.sleep(second);
    await harness.machine(1).stop();
    for (const number of [2, 3]) harness.machine(number).replaceDisk();
    assert.ok(await cluster.startAll(10 * second, cluster.nodes.slice(1)));
    await until(harness, () => harness.node(2).members.record.level === latestLevel);
    await world.sleep(10 * second);
    cluster.start(harness.machine(1));
    assert.equal(await agreedId(harness), id);
    await world.sleep(30 * second);
    await assertAllFound(harness, [1, 2, 3]);
  }));

test('regions that met before they had ids get one each, and learn that of the other [slow]', () =>
  withTwoRegions({ foundingLevel: featureLevels.clusterIds - 1, upgrade: 'manual' }, async (regions) => {
    const { eu, us, world } = regions;
    await regions.join();
    await first(eu).members.upgrade();
    await world.sleep(5 * second);
    // The record of `us` may not have the field yet.
    assert.equal(first(us).members.record.regions?.others[0]?.id, undefined);
    await first(us).members.upgrade();
    await world.sleep(10 * second);
    const records = [eu, us].map((region) => first(region).members.record);
    const ids = records.map(({ id }) => id ?? '');
    assert.equal(new Set(ids.filter(isClusterId)).size, 2);
    assert.deepEqual(
      records.map((record) => record.regions?.others[0]?.id),
      ids.toReversed(),
    );
    assert.equal((await first(eu).put({ key: keyOf(1), value: someValue })).kind, 'stored');
    await world.sleep(5 * second);
    assert.equal((await first(us).get({ key: keyOf(1) })).kind, 'found');
  }));

for (const [what, hasId] of [
  ['with its own id', true],
  ['from before it had an id', false],
] as const) {
  test(`the disk of an earlier cluster, ${what}, brings no data in and stops no node`, () =>
    withSimCluster({ foundingLevel: firstLevel, upgrade: 'manual' }, async (harness) => {
      const { cluster, world } = harness;
      if (hasId) await harness.node(1).members.upgrade();
      assert.equal((await harness.node(3).put({ key: keyOf(999), value: someValue })).kind, 'stored');
      await world.sleep(second);
      const foreign = harness.machine(3).snapshotDisk();
      for (const machine of cluster.nodes) machine.replaceDisk();
      assert.ok(await cluster.startAll(10 * second));
      await until(harness, () => cluster.isConnected);
      await harness.node(1).members.upgrade();
      const id = await agreedId(harness);
      const own = harness.machine(3).snapshotDisk();
      const incarnations = [1, 2].map((number) => harness.node(number).incarnation);

      harness.machine(3).rollBackDisk(foreign);
      cluster.start(harness.machine(3));
      await world.sleep(30 * second);
      assert.ok(
        harness
          .node(3)
          .peers()
          .every(({ up }) => !up),
      );
      assert.deepEqual(
        [1, 2].map((number) => harness.node(number).incarnation),
        incarnations,
      );

      harness.machine(3).rollBackDisk(own);
      cluster.start(harness.machine(3));
      assert.equal(await agreedId(harness), id);
      assert.equal((await harness.node(1).get({ key: keyOf(999) })).kind, 'missing');
    }));
}
