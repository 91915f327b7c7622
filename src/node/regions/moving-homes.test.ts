/** Keys that move to another home region, by a planned move or by a forced failover. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import { bytes } from '../../../test/support/node/sim-harness.ts';
import {
  areInSync,
  first,
  isReadyToMove,
  withTwoRegions,
  second,
} from '../../../test/support/sim/two-regions.ts';
import type { SimCluster } from '../../sim/sim-cluster.ts';
import type { NodeApi } from '../node-api.ts';
import type { UpdateOutcome } from '../requests/api/update-request.ts';

const order = bytes('order:7');

/** Adds 1 to the number that the key holds; answers the sum. */
async function add(node: NodeApi | undefined, key = order): Promise<UpdateOutcome<number>> {
  assert.ok(node);
  return await node.update<number>({
    key,
    decide: (held) => {
      const sum = 1 + Number(held === undefined ? 0 : new TextDecoder().decode(held.value));
      return { mutation: { kind: 'put', value: bytes(String(sum)) }, result: sum };
    },
  });
}

async function sumIn(cluster: SimCluster, key = order): Promise<number | string> {
  const outcome = await add(first(cluster), key);
  return outcome.kind === 'done' ? outcome.result : outcome.kind === 'refused' ? outcome.code : outcome.kind;
}

/** Adds ten to several keys atomically. */
async function move(cluster: SimCluster, [key = order, ...keys]: readonly Uint8Array[]): Promise<string> {
  const outcome = await first(cluster).updateKeys({
    key,
    keys,
    decide: (heldBy) => ({
      mutations: [key, ...keys].map((each) => {
        const { value } = heldBy(each) ?? {};
        const sum = 10 + Number(value === undefined ? 0 : new TextDecoder().decode(value));
        return { key: each, mutation: { kind: 'put', value: bytes(String(sum)) } };
      }),
      result: undefined,
    }),
  });
  return outcome.kind;
}

function homeIn({ nodes }: SimCluster, prefix: string): string | undefined {
  const homes = nodes.map(({ api }) =>
    api?.members.regions.regions?.homes?.find((home) => home.prefix === prefix),
  );
  const [home] = homes;
  return homes.every((each) => each?.state === 'open' && each.home === home?.home) ? home?.home : undefined;
}

describe('a home region', () => {
  test('moves with all its chosen versions, there and back [slow]', () =>
    withTwoRegions({}, async (regions) => {
      const { eu, us, until, world } = regions;
      await regions.join();
      await until(() => areInSync(regions) && isReadyToMove(eu));
      assert.equal(await sumIn(eu), 1);
      const { regions: api } = first(eu).members;
      await api.moveKeys(new Map([['order:', 'us']]));
      assert.equal(await sumIn(eu), 'HOME_AWAY');
      await until(() => homeIn(us, 'order:') === 'us' && homeIn(eu, 'order:') === 'us', 15);
      assert.equal(await sumIn(eu), 'HOME_AWAY');
      assert.equal(await sumIn(us), 2);
      assert.equal(await sumIn(us, bytes('others')), 'HOME_AWAY');
      assert.equal(await sumIn(eu, bytes('others')), 1);
      await assert.rejects(
        api.moveKeys(new Map([['order:', 'eu']])),
        /us is the home region of keys under "order:"/,
      );
      // It first checks that the other region lacks nothing.
      await world.sleep(5 * second);
      await first(us).members.regions.moveKeys(new Map([['order:', 'eu']]));
      await until(() => homeIn(us, 'order:') === 'eu' && homeIn(eu, 'order:') === 'eu', 15);
      assert.equal(await sumIn(eu), 3);
      await until(() => areInSync(regions));
    }));

  test('that is lost is replaced by force, and its unreplicated writes are adopted for keys that have not changed [slow]', () =>
    withTwoRegions({}, async (regions) => {
      const { eu, us, until, world } = regions;
      await regions.join();
      const [changed, unchanged] = [bytes('order:1'), bytes('order:2')];
      for (const key of [changed, unchanged]) assert.equal(await sumIn(eu, key), 1);
      await until(() => areInSync(regions));
      const { regions: api } = first(us).members;
      const taken = new Map([['order:', 'us']]);
      await assert.rejects(api.moveKeys(taken, { acceptLoss: true }), /eu is reachable/);
      regions.partition();
      await until(() => api.status()[0]?.up.length === 0);
      await api.moveKeys(taken, { acceptLoss: true });
      await until(() => homeIn(us, 'order:') === 'us');
      // The former home region has not learned of the failover, and continues.
      for (const key of [changed, unchanged]) assert.equal(await sumIn(eu, key), 2);
      for (const sum of [2, 3, 4]) assert.equal(await sumIn(us, changed), sum);
      await world.sleep(5 * second);
      assert.equal(await sumIn(eu, changed), 3);
      regions.heal();
      await until(() => homeIn(eu, 'order:') === 'us' && areInSync(regions));
      assert.equal(await sumIn(us, changed), 5, 'its own changes stay');
      assert.equal(await sumIn(us, unchanged), 3, 'what only the former home had is there');
      assert.equal(await sumIn(eu), 'HOME_AWAY');
    }));

  test('that is lost leaves no partial transaction [slow]', () =>
    withTwoRegions({}, async (regions) => {
      const { eu, us, until, world } = regions;
      await regions.join();
      const keys = ['order:1', 'order:2', 'order:3', 'order:4', 'order:5'].map(bytes);
      const [from, to, lone, late, fresh] = keys as [
        Uint8Array,
        Uint8Array,
        Uint8Array,
        Uint8Array,
        Uint8Array,
      ];
      for (const key of [from, to, lone, late]) assert.equal(await sumIn(eu, key), 1);
      // Updates that both regions have are not lost.
      assert.equal(await move(eu, [from, late]), 'done');
      await until(() => areInSync(regions));
      await world.sleep(15 * second);
      regions.partition();
      // Once before the failover, and once after it.
      assert.equal(await move(eu, [from, to, fresh]), 'done');
      assert.equal(await sumIn(eu, to), 12);
      const { regions: api } = first(us).members;
      await until(() => api.status()[0]?.up.length === 0);
      await api.moveKeys(new Map([['order:', 'us']]), { acceptLoss: true });
      await until(() => homeIn(us, 'order:') === 'us');
      assert.equal(await sumIn(us, from), 12);
      for (const key of [lone, late]) assert.equal(await sumIn(eu, key), key === lone ? 2 : 12);
      await world.sleep(5 * second);
      regions.heal();
      await until(() => homeIn(eu, 'order:') === 'us' && areInSync(regions));
      assert.deepEqual(await Promise.all(keys.map((key) => sumIn(us, key))), [13, 2, 3, 13, 1]);
    }));

  test('that is lost overwrites nothing, even through a node that has joined it since', () =>
    withTwoRegions({}, async (regions) => {
      const { eu, us, until, world } = regions;
      await regions.join();
      assert.equal(await sumIn(eu), 1);
      await until(() => areInSync(regions));
      const { id, api } = eu.nodes[0] ?? {};
      assert.ok(id !== undefined && api !== undefined);
      const joining = { id: 'e4' as NodeId, weight: 1, zone: '', address: '', clients: '', disk: '' };
      eu.network.partition(
        [joining.id],
        us.nodes.map((node) => node.id),
      );
      regions.partition();
      const { regions: ofUs } = first(us).members;
      await until(() => ofUs.status()[0]?.up.length === 0);
      await ofUs.moveKeys(new Map([['order:', 'us']]), { acceptLoss: true });
      await until(() => homeIn(us, 'order:') === 'us');
      assert.equal(await sumIn(us), 2);
      assert.equal(await sumIn(us), 3);
      await world.sleep(second);
      const node = eu.addJoinedMember(joining, await api.members.join([joining]));
      eu.start(node);
      await until(() => node.api?.readiness().write === true);
      await world.sleep(second);
      assert.equal((await add(node.api)).kind, 'done');
      eu.network.heal();
      await until(() => homeIn(eu, 'order:') === 'us' && areInSync(regions));
      assert.equal(await sumIn(us), 4);
    }));
});
