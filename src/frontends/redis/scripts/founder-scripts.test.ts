/** Stored scripts keep no founders apart, and after the merge the cluster has the scripts of both sides. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedRedis } from '../../../../test/support/redis/simulated-redis.ts';
import { until } from '../../../../test/support/replica/membership-helpers.ts';
import {
  asInProduction,
  assertMerged,
  editNodesFile,
  grownToFive,
  grownToThree,
  isApart,
  numbersTo,
  put,
  single,
  start,
  withOlderData,
} from '../../../../test/support/replica/older-data.ts';
import { second, withSimCluster, type SimHarness } from '../../../../test/support/replica/sim-harness.ts';
import { withTwoRegions } from '../../../../test/support/sim/two-regions.ts';
import { sweep } from '../../../../test/support/sweeps.ts';
import type { World } from '../../../sim/kernel/simulation.ts';
import type { SimNode } from '../../../sim/sim-node.ts';
import type { DatabaseContext } from '../session.ts';
import { ScriptCache } from './script-cache.ts';
import { readScripts, storeScript } from './stored-scripts.ts';

const small = ["return 'caf\u00e9'", 'return 2'];
/** These make the hash a B+tree. */
const large = numbersTo(4).map((number) => `return ${number} --${'-'.repeat(5_000)}`);
const older = ["return 'older'"];

/** Starts the Redis frontend of a node, which the simulator leaves to the first client. */
function connect(world: World, machine: SimNode | undefined): DatabaseContext {
  const client = machine && new SimulatedRedis(world).connect(machine);
  assert.ok(client !== undefined);
  return client.session.server;
}

async function store(server: DatabaseContext, sources: readonly string[]): Promise<void> {
  for (const source of sources)
    await storeScript(server, new ScriptCache().add(Buffer.from(source)), () => false);
  await assertStored(server, sources);
}

/** Reads the store, since all simulated nodes share one script cache. */
async function assertStored(server: DatabaseContext, sources: readonly string[]): Promise<void> {
  const shas = sources.map((source) => new ScriptCache().add(Buffer.from(source)).sha);
  assert.deepEqual((await readScripts(server, shas))?.map(String), sources);
}

async function assertBothSides(
  world: World,
  nodes: readonly SimNode[],
  sources: readonly string[],
): Promise<void> {
  for (const machine of nodes) connect(world, machine);
  await world.sleep(5 * second);
  await assertStored(connect(world, nodes[0]), [...older, ...sources]);
  assert.deepEqual(
    nodes.flatMap(({ api }) => api?.unmergedScripts?.saved),
    [],
  );
}

/** Stores `older` on n1 alone, and then `sources` on the founders of a cluster of `size` nodes. */
function withScriptsOnBothSides(
  { size, sources }: { readonly size: number; readonly sources: readonly string[] },
  body: (harness: SimHarness) => Promise<void>,
): Promise<void> {
  return withSimCluster({ ...asInProduction, ...single }, async (harness) => {
    await put(harness, 1, { invoice: '7000', 'jobs:1': 'old' });
    await store(connect(harness.world, harness.machine(1)), older);
    await harness.machine(1).stop();
    editNodesFile(harness, size);
    await start(harness, numbersTo(size).slice(1));
    await store(connect(harness.world, harness.machine(2)), sources);
    await body(harness);
  });
}

for (const { size } of sweep([grownToThree, grownToFive])) {
  for (const sources of sweep([small, large])) {
    test(`founders of ${size} nodes with ${sources === small ? 'small' : 'large'} scripts join, and the scripts of both sides remain`, () =>
      withScriptsOnBothSides({ size, sources }, async (harness) => {
        await start(harness, [1]);
        await assertMerged(harness);
        await assertBothSides(harness.world, harness.cluster.nodes, sources);
      }));
  }
}

test('a power cut at any point of the join loses no script [slow]', async () => {
  for (let [operations, hasJoined] = [1, false]; !hasJoined; operations += 3) {
    await withScriptsOnBothSides({ size: 3, sources: small }, async (harness) => {
      const { cluster, world } = harness;
      await start(harness, [1], 0);
      await cluster.waitUntil(() => world.coverage.read('log lineage.fenced') === 2, 10 * second, 100);
      for (const { disk } of cluster.nodes.slice(1)) {
        const { beforeOperation } = disk;
        let remaining = operations;
        disk.beforeOperation = (...operation) => {
          if (--remaining === 0)
            cluster.nodes
              .find((machine) => machine.disk === disk)
              ?.armCrash(1, { kind: 'powerLost', unsynced: 'lose' });
          beforeOperation?.(...operation);
        };
      }
      await until(harness, () => cluster.nodes.slice(1).some(({ isRunning }) => !isRunning));
      hasJoined = world.coverage.read('log lineage.joined') > 0;
      for (const machine of cluster.nodes) machine.disk.beforeOperation = undefined;
      cluster.cutPower('lose');
      await start(harness, [1, 2, 3]);
      await assertMerged(harness);
      await assertBothSides(world, cluster.nodes, small);
    });
  }
});

test('founders whose scripts are too large to save stay apart, and keep them [slow]', () =>
  withOlderData(grownToThree, async (harness) => {
    // JSON takes six characters for a control character.
    const sources = numbersTo(7).map((number) => `return ${number} --${'\u0001'.repeat(60_000)}`);
    await start(harness, [2, 3]);
    await store(connect(harness.world, harness.machine(2)), sources);
    await start(harness, [1]);
    await until(harness, () => isApart(harness));
    await assertStored(connect(harness.world, harness.machine(3)), sources);
  }));

test('a function library keeps founders apart [slow]', () =>
  withOlderData(grownToThree, async (harness) => {
    await start(harness, [2, 3]);
    const client = new SimulatedRedis(harness.world).connect(harness.machine(2));
    const library = String.raw`"#!lua name=shop\nredis.register_function('one', function() return 1 end)"`;
    assert.equal(await client?.call(`FUNCTION LOAD ${library}`), 'shop');
    await store(connect(harness.world, harness.machine(2)), small);
    await start(harness, [1]);
    await until(harness, () => isApart(harness));
  }));

test('founders in a follower region store their scripts through the home region [slow]', () =>
  withTwoRegions(asInProduction, async (regions) => {
    const { world, eu, us } = regions;
    await regions.join();
    await store(connect(world, eu.nodes[0]), older);
    for (const machine of eu.nodes) connect(world, machine);
    await world.sleep(3 * second);
    us.cutPower('lose');
    const founders = us.nodes.slice(1);
    for (const machine of founders) machine.replaceDisk();
    await us.startAll(10 * second, founders);
    await world.sleep(4 * second);
    await store(connect(world, founders[0]), small);
    await us.startAll(10 * second);
    await world.sleep(20 * second);
    await assertBothSides(world, us.nodes, small);
    await assertStored(connect(world, eu.nodes[0]), [...older, ...small]);
  }));
