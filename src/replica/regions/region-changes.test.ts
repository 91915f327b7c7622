/** Changes while one region follows another: transactions, membership changes, and failover. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import { linkRegions } from '../../sim/region-clusters.ts';
import type { SimCluster } from '../../sim/sim-cluster.ts';
import { bytes, keyOf, someValue, readText } from '../../../test/support/replica/sim-harness.ts';
import { areInSync, first, withTwoRegions, second, writeAll } from '../../../test/support/sim/two-regions.ts';

describe('a region that follows, while things change', () => {
  test('never shows a partial transaction, and learns of nodes that join its home region [slow]', () =>
    withTwoRegions({}, async (regions) => {
      const { eu, us, until, world } = regions;
      await writeAll(first(eu));
      await regions.join();
      const holdsIntent = async (cluster: SimCluster): Promise<boolean> => {
        const held = await Promise.all(cluster.nodes.map(({ api }) => api?.local.get(keyOf(1))));
        return held.some((record) => record?.isIntent === true);
      };
      const [coordinator] = eu.nodes;
      // Stops it somewhere between the first intent and the last.
      for (let operations = 8; !(await holdsIntent(eu)); operations += 3) {
        assert.ok(operations < 80, 'a step is left open');
        assert.ok(await eu.startAll(10 * second));
        await until(() => eu.isConnected);
        coordinator?.armCrash(operations, { kind: 'killed', unsynced: 'lose' });
        const mutation = { kind: 'put', value: bytes(`by ${operations}`) } as const;
        void first(eu).updateKeys({
          key: keyOf(1),
          keys: [keyOf(2)],
          decide: () => ({
            mutations: [1, 2].map((index) => ({ key: keyOf(index), mutation })),
            result: undefined,
          }),
        });
        await world.sleep(second / 2);
      }
      coordinator?.disarmCrash();
      for (let looks = 0; looks < 20 && (await holdsIntent(eu)); looks++) {
        assert.equal(await holdsIntent(us), false);
        await world.sleep(second / 4);
      }
      assert.ok(await eu.startAll(10 * second));
      await until(() => areInSync(regions));
      const joining = { id: 'e4' as NodeId, weight: 1, zone: '', address: '', clients: '', disk: '' };
      eu.start(eu.addJoinedMember(joining, await first(eu).members.join([joining])));
      await until(() => first(us).members.regions.status()[0]?.up.includes(joining.id) === true);
    }));

  test('takes the writes once its home region is removed, and fills that region when it is re-created [slow]', () =>
    withTwoRegions({}, async (regions) => {
      const { eu, us, until } = regions;
      await writeAll(first(eu));
      await regions.join();
      await until(() => areInSync(regions));
      for (const node of eu.nodes) node.replaceDisk();
      const { regions: api } = first(us).members;
      await assert.rejects(api.remove({ name: 'eu', acceptLoss: false }), /accept the loss/);
      await api.remove({ name: 'eu', acceptLoss: true });
      assert.equal((await first(us).put({ key: keyOf(3), value: bytes('new') })).kind, 'stored');
      assert.equal((await first(us).delete({ key: keyOf(4) })).kind, 'stored');
      assert.ok(await eu.startAll(10 * second));
      await until(
        () => eu.isConnected && eu.nodes.every(({ store }) => store?.status().lossReason === false),
      );
      // By then they have reported to each other that they are in sync.
      await regions.world.sleep(second);
      await linkRegions(us, eu, ['us', 'eu']);
      await regions.waitForInitialSync(eu);
      await until(() => areInSync(regions));
      assert.equal(readText(await first(eu).get({ key: keyOf(3) })), 'new');
      assert.equal((await first(eu).get({ key: keyOf(4) })).kind, 'missing');
      const write = await first(eu).put({ key: keyOf(3), value: someValue });
      assert.equal(write.kind === 'refused' && write.code, 'HOME_AWAY');
    }));
});

test('a node cannot join with an id of the other region', () =>
  withTwoRegions({ nodes: 1, quorum: { n: 1, r: 1, w: 1 }, partitions: 4 }, async (regions) => {
    await regions.join();
    const joining = { id: 'e1' as NodeId, weight: 1, zone: '', address: '', clients: '', disk: '' };
    await assert.rejects(first(regions.us).members.join([joining]), {
      code: 'ID_IN_USE',
      message: 'e1 is a node of the region eu: choose another id',
    });
  }));

for (const isLinkCutToo of [false, true]) {
  const situation = isLinkCutToo ? ', even once its peers are cut off too' : '';
  test(`a node that is cut off from the other region does not restore that region's former node list${situation}`, () =>
    withTwoRegions({ partitions: 4 }, async (regions) => {
      const { eu, us, until, world } = regions;
      await regions.join();
      const joining = { id: 'e4' as NodeId, weight: 1, zone: '', address: '', clients: '', disk: '' };
      const euIds = [...eu.nodes.map(({ id }) => id), joining.id];
      const usIds = us.nodes.map(({ id }) => id);
      const { members } = first(us);
      const listedIds = (): readonly NodeId[] | undefined =>
        members.regions.regions?.others[0]?.nodes.map(({ id }) => id);
      eu.network.partition(euIds, usIds.slice(-1));
      eu.start(eu.addJoinedMember(joining, await first(eu).members.join([joining])));
      await until(() => listedIds()?.includes(joining.id) === true);
      await world.sleep(10 * second);
      if (isLinkCutToo) eu.network.partition(euIds, usIds);
      await world.sleep(10 * second);
      const { version } = members.record;
      await world.sleep(10 * second);
      assert.equal(members.record.version, version, 'the cluster record no longer changes');
      assert.deepEqual(listedIds(), euIds);
    }));
}
