import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SimulatedRedis } from '../../../test/support/redis/simulated-redis.ts';
import {
  apiOf,
  bytes,
  kill,
  second,
  withSimCluster,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
import { linked, reconcile, takeOver } from '../../../test/support/sim/partial-failover.ts';
import { first, withTwoRegions } from '../../../test/support/sim/two-regions.ts';
import { BTree, noPages } from '../../core/btree/btree.ts';
import { decodeTreeValue } from '../../core/btree/tree-value.ts';
import type { SimNode } from '../../sim/sim-node.ts';
import { replicaLimits } from '../base/replica-limits.ts';

const timing = { floorMs: 1_000, floorLagMs: 12_000 };

/** Sends a pipeline through a node, and resolves to its last reply; to undefined if the node is down. */
type Send = (node: SimNode, ...commands: readonly string[]) => Promise<unknown>;

function withGroups(run: (harness: SimHarness, send: Send) => Promise<void>, seed = 1): Promise<void> {
  return withSimCluster({ groups: ['{}', 'bull:'], timing, seed }, async (harness) => {
    const redis = new SimulatedRedis(harness.world);
    // The cleanup after the groups' migration would also remove expired keys.
    await harness.world.sleep(20 * second);
    await run(harness, async (node, ...commands) => {
      const client = redis.connect(node);
      return client && (await Promise.all(commands.map((command) => client.call(command)))).at(-1);
    });
  });
}

/** The number of entries, expired or not, in a node's copy of the group that holds `key`. */
async function countEntries(node: SimNode | undefined, key: string): Promise<number> {
  const groupKey = apiOf(node).groupOf(bytes(key)) ?? assert.fail();
  const record =
    (await node?.store?.get(groupKey, apiOf(node).partitioner.tokenOf(groupKey))) ?? assert.fail();
  return new BTree(decodeTreeValue(record.version.value).roots[0] ?? assert.fail(), noPages).length;
}

function findSweeper({ nodes }: SimHarness, key: string): SimNode {
  const [id] = apiOf(nodes[0]).placementOf(bytes(key)).owners;
  return nodes.find((node) => node.id === id) ?? assert.fail();
}

function countSweeps({ nodes }: SimHarness): number {
  return nodes.reduce((sum, { api }) => sum + (api?.counters()['groups.swept'] ?? 0), 0);
}

test('an idle group loses its expired keys and their pages, and its other keys keep their versions', () =>
  withGroups(async (harness, send) => {
    const { nodes, world } = harness;
    for (const prefix of ['{ada}', 'bull:mail:'])
      await send(nodes[0], `SET ${prefix}kept 1`, `SET ${prefix}page ${'x'.repeat(50_000)} EX 1`);
    const watcher = new SimulatedRedis(world).connect(nodes[1]) ?? assert.fail();
    for (const command of ['WATCH {ada}kept', 'MULTI', 'INCR {ada}kept']) await watcher.call(command);
    await world.sleep(10 * second);
    assert.equal(countSweeps(harness), 0, 'recently expired keys are left to the writers');
    await world.sleep(25 * second);
    assert.equal(countSweeps(harness), 2);
    for (const node of nodes) assert.deepEqual(node.store?.pages.stored(), []);
    assert.deepEqual(await watcher.call('EXEC'), [2]);
  }));

test('the sweep reaches every group, in several batches, while a node is down [slow]', () =>
  withGroups(async ({ nodes, world }, send) => {
    const tags = Array.from({ length: 3 * replicaLimits.groupsPerSweepBatch }, (_, index) => `{${index}}`);
    for (const tag of tags) await send(nodes[0], `SET ${tag}kept 1`, `SET ${tag}page 1 EX 5`);
    kill(nodes[0]);
    await world.sleep(40 * second);
    for (const tag of tags) assert.equal(await countEntries(nodes[1], tag), 1, tag);
  }));

test('the sweep of a large group works for at most 2% of the time [slow]', () =>
  withGroups(async (harness, send) => {
    const { world, cluster } = harness;
    const [sweeper, roundTripMs, updateCount] = [findSweeper(harness, '{ada}'), 20, 5];
    const length = updateCount * replicaLimits.expiredPerUpdate;
    await send(
      sweeper,
      'SET {ada}kept 1',
      ...Array.from({ length }, (_, index) => `SET {ada}${index} 1 EX 5`),
    );
    harness.slowDown(harness.nodes.indexOf(sweeper) + 1, roundTripMs);
    assert.ok(await cluster.waitUntil(() => countSweeps(harness) > 0, 30 * second));
    const elapsedMs = await harness.timeMs(() =>
      cluster.waitUntil(() => countSweeps(harness) === updateCount, 60 * second),
    );
    assert.ok((updateCount * roundTripMs) / elapsedMs <= 0.02, `${elapsedMs} ms`);
    await world.sleep(second);
    assert.equal(await countEntries(sweeper, '{ada}'), 1);
  }));

test('a sweeper whose clock is ahead removes only keys that have expired on a majority of the clocks [slow]', () =>
  withGroups(async (harness, send) => {
    const sweeper = findSweeper(harness, '{ada}');
    const other = apiOf(harness.nodes.find((node) => node !== sweeper));
    sweeper.hardware.jump(400);
    const expiriesMs = Array.from({ length: 60 }, (_, index) => other.wallNow() + 12_000 + 100 * index);
    await send(
      sweeper,
      'SET {ada}old 1 EX 1',
      ...expiriesMs.map((atMs) => `SET {ada}${atMs} 1 PXAT ${atMs}`),
    );
    assert.ok(await harness.cluster.waitUntil(() => countSweeps(harness) > 0, 17 * second, 20_000));
    await harness.world.sleep(50_000);
    const liveCount = expiriesMs.filter((atMs) => atMs > other.wallNow()).length;
    assert.ok(liveCount > 0 && (await countEntries(sweeper, '{ada}')) >= liveCount);
  }));

/** Injects one fault for a few seconds. */
async function injectFault(
  { world, cluster, nodes }: SimHarness,
  victim: SimNode,
  kind: number,
): Promise<void> {
  const otherIds = nodes.filter((node) => node !== victim).map(({ id }) => id);
  const jumpMs = [3_600_000, -3_600_000, 400][kind] ?? 0;
  victim.hardware.jump(jumpMs);
  if (kind === 3) cluster.network.partition([victim.id], otherIds);
  if (kind === 4) victim.armCrash(2, { kind: 'powerLost', unsynced: 'lose' });
  await world.sleep(4 * second);
  victim.hardware.jump(-jumpMs);
  victim.disarmCrash();
  cluster.network.heal();
  if (!victim.isRunning) cluster.start(victim);
  await world.sleep(2 * second);
}

for (const seed of [1, 2, 3]) {
  test(`the sweep loses no write under power losses, partitions and clock jumps, seed ${seed} [slow]`, () =>
    withGroups(async (harness, send) => {
      const { nodes, world } = harness;
      const random = world.random.fork('sweep');
      const pickNode = (): SimNode => nodes[random.below(nodes.length)] ?? assert.fail();
      const tags = Array.from({ length: 90 }, (_, index) => `{${index}}`);
      const renewedTags: string[] = [];
      /** Writes an expired key again at about the time of its removal. */
      const runClient = async (tag: string): Promise<void> => {
        const ttlMs = 1_000 + random.below(30_000);
        const setup = [
          `SET ${tag}lease 1 EX 1800`,
          `SET ${tag}old 1 PX ${ttlMs}`,
          `SET ${tag}renewed 1 PX ${ttlMs}`,
        ];
        assert.equal(await send(pickNode(), ...setup), 'OK');
        await world.sleep(1_000 * (ttlMs + timing.floorLagMs + random.below(3_000)));
        if ((await send(pickNode(), `SET ${tag}renewed 2`)) === 'OK') renewedTags.push(tag);
      };
      const clients = Promise.all(tags.map(runClient));
      await world.sleep(13 * second);
      for (let step = 0; step < 5; step++) await injectFault(harness, pickNode(), (seed + step) % 5);
      await clients;
      assert.ok(countSweeps(harness) >= 10 && renewedTags.length >= 45, 'sweeps and writes have overlapped');
      await world.sleep(1_000 * replicaLimits.expirySweepPauseMsMax);
      for (const tag of tags) {
        assert.equal(await send(pickNode(), `GET ${tag}lease`), '1');
        const renewed = await send(pickNode(), `GET ${tag}renewed`);
        assert.ok(renewed === '2' || (renewed === null && !renewedTags.includes(tag)), tag);
        assert.equal(await countEntries(pickNode(), tag), renewed === null ? 1 : 2, tag);
      }
    }, seed));
}

test("after a partial failover, the sweep does not supersede the former home region's writes [slow]", () =>
  withTwoRegions({ timing }, async (regions) => {
    const { eu, us, world } = regions;
    await first(eu).members.set({ groups: ['{}'] });
    await world.sleep(20 * second);
    const ask = await linked(regions);
    await ask(eu.nodes[0], 'SET {ada}kept old', 'SET {ada}page 1 EX 10');
    await world.sleep(second);
    regions.partition();
    assert.equal(await ask(eu.nodes[0], 'SET {ada}kept new'), 'OK');
    await takeOver(regions, '{ada}');
    await world.sleep(30 * second);
    await reconcile(regions);
    assert.equal(await ask(us.nodes[0], 'GET {ada}kept'), 'new');
    assert.equal(await countEntries(us.nodes[0], '{ada}'), 1);
  }));

for (const [moment, beforeTakeoverSeconds] of [
  ['before', 30],
  ['after', 0],
] as const) {
  test(`a cut-off home region that sweeps ${moment} a failover does not supersede the new home region's writes [slow]`, () =>
    withTwoRegions({ timing }, async (regions) => {
      const { eu, us, world } = regions;
      await first(eu).members.set({ groups: ['{}'] });
      await world.sleep(20 * second);
      const ask = await linked(regions);
      await ask(eu.nodes[0], 'SET {ada}kept old', 'SET {ada}page 1 EX 10');
      await world.sleep(second);
      regions.partition();
      await world.sleep(beforeTakeoverSeconds * second);
      await takeOver(regions, '{ada}');
      assert.equal(await ask(us.nodes[0], 'SET {ada}kept new'), 'OK');
      await world.sleep(30 * second);
      await reconcile(regions);
      for (const { nodes } of [us, eu]) assert.equal(await ask(nodes[0], 'GET {ada}kept'), 'new');
    }));
}
