/** Keys that lose all their replicas in one region before a partial failover has been reconciled. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { linked, reconcile, takeOver } from '../../../test/support/sim/partial-failover.ts';
import { areInSync, withTwoRegions, second } from '../../../test/support/sim/two-regions.ts';

const orders = Array.from({ length: 12 }, (_, at) => `order:${at}`);
const increments = orders.map((key) => `INCR ${key}`);
const readOrders = `MGET ${orders.join(' ')}`;

for (const quorum of [
  { n: 1, r: 1, w: 1 },
  { n: 2, r: 1, w: 2 },
]) {
  for (const name of ['us', 'eu'] as const) {
    test(`keys that lose their ${quorum.n} replicas in ${name} never read as absent, and keep their transactions`, () =>
      withTwoRegions({ quorum }, async (regions) => {
        const { eu, us, until, world } = regions;
        const ask = await linked(regions);
        await ask(eu.nodes[0], 'MULTI', ...increments, 'EXEC');
        await until(() => areInSync(regions));
        regions.partition();
        await takeOver(regions, 'order:');
        const hasLateWrite = (at: number): boolean => name === 'us' && at % 2 === 0;
        await ask(eu.nodes[0], ...increments.filter((_, at) => hasLateWrite(at)));
        const expected = orders.map((_, at) => (hasLateWrite(at) ? '2' : '1'));
        const cluster = regions[name];
        for (const node of cluster.nodes.slice(0, quorum.n)) node.replaceDisk();
        assert.ok(await cluster.startAll(10 * second));
        regions.heal();
        for (let attempt = 0; attempt < 40; attempt++, await world.sleep(second / 5)) {
          const reply = await ask(cluster.nodes[2], readOrders);
          assert.ok(!Array.isArray(reply) || !reply.includes(null), JSON.stringify(reply));
        }
        await reconcile(regions);
        for (const { nodes } of [us, eu]) assert.deepEqual(await ask(nodes[2], readOrders), expected);
      }));
  }
}

for (const lostCount of [1, 2]) {
  test(`an unreplicated transaction is dropped whole although the new home rebuilds ${lostCount} of 3 replicas`, () =>
    withTwoRegions({}, async (regions) => {
      const { eu, us } = regions;
      const ask = await linked(regions);
      regions.partition();
      await ask(eu.nodes[0], 'MULTI', ...increments, 'EXEC');
      await takeOver(regions, 'order:');
      await ask(us.nodes[2], 'SET order:0 us');
      for (const node of us.nodes.slice(0, lostCount)) node.replaceDisk();
      assert.ok(await us.startAll(10 * second));
      await reconcile(regions);
      const expected = orders.map((_, at) => (at === 0 ? 'us' : null));
      assert.deepEqual(await ask(us.nodes[2], readOrders), expected);
    }));
}

test('a transaction is dropped whole although the new home last compared with a node that was being rebuilt', () =>
  withTwoRegions({}, async (regions) => {
    const { eu, us, world } = regions;
    const ask = await linked(regions);
    const [rebuilt, ...intact] = eu.nodes;
    assert.ok(rebuilt !== undefined);
    const usIds = us.nodes.map(({ id }) => id);
    regions.partition();
    await ask(intact[0], 'MULTI', ...increments, 'EXEC');
    await world.sleep(second);
    rebuilt.replaceDisk();
    assert.ok(await eu.startAll(10 * second));
    // The node stays in contact with its region, but its rebuild makes no progress.
    const cancel = rebuilt.disk.failNext({ operation: 'write', pathIncludes: 'log/', times: Infinity });
    eu.network.rejoin([rebuilt.id], usIds);
    await world.sleep(15 * second);
    assert.notEqual(rebuilt.store?.status().lossReason, false);
    regions.partition();
    cancel();
    await takeOver(regions, 'order:');
    await ask(us.nodes[0], 'SET order:0 us');
    await reconcile(regions);
    const expected = orders.map((_, at) => (at === 0 ? 'us' : null));
    assert.deepEqual(await ask(us.nodes[0], readOrders), expected);
  }));
