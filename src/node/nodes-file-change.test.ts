/** The nodes file founds a cluster. Stored members win over an edit. Until a cluster has stored them, an edit may only add members. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  asInProduction,
  awaitOneCluster,
  followingItsFile,
  relist,
} from '../../test/support/node/founding-helpers.ts';
import { apply, assertAllFound, withJoinedNode } from '../../test/support/node/membership-helpers.ts';
import {
  bytes,
  keyOf,
  withSimCluster,
  second,
  type SimHarness,
} from '../../test/support/node/sim-harness.ts';

const keys = Array.from({ length: 30 }, (_, index) => keyOf(index));
const fastFloors = { floorMs: 300, floorLagMs: 3_040 };

/** Writes all keys, and waits until earlier tombstones would be purged. */
async function fill({ node, world }: SimHarness): Promise<void> {
  for (const key of keys) assert.equal((await node(1).put({ key, value: bytes('kept') })).kind, 'stored');
  await world.sleep(5 * second);
}

/** Restarts the cluster with another nodes file, and returns true if all its nodes start. */
function restartWith(harness: SimHarness, numbers: readonly number[]): Promise<boolean> {
  relist(harness, numbers);
  return harness.cluster.startAll(2 * second);
}

/** Counts the reads at all nodes that find their key. No read may report it as missing. */
async function foundOf({ cluster }: SimHarness): Promise<number> {
  const reads = cluster.nodes.flatMap(({ api }) => keys.map((key) => api?.get({ key })));
  const kinds = (await Promise.all(reads)).map((outcome) => outcome?.kind);
  assert.ok(!kinds.includes('missing'));
  return kinds.filter((kind) => kind === 'found').length;
}

for (const { n, before, after } of [
  { n: 1, before: 2, after: [1, 2, 3] },
  { n: 2, before: 3, after: [1, 2, 3, 4, 5, 6] },
]) {
  test(`without stored members, no value is missing with n = ${n} after the nodes file names ${after.length} nodes instead of ${before} [slow]`, () =>
    withSimCluster(
      {
        ...followingItsFile,
        nodes: before,
        quorum: { n, r: Math.min(n, 2), w: Math.min(n, 2) },
        timing: fastFloors,
      },
      async (harness) => {
        await fill(harness);
        await restartWith(harness, after);
        await foundOf(harness);
        await harness.world.sleep(15 * second);
        assert.equal(await foundOf(harness), keys.length * harness.cluster.nodes.length);
      },
    ));
}

test('without stored members, a node refuses a nodes file that drops a member, and starts with the former one', () =>
  withSimCluster({ ...followingItsFile, nodes: 4 }, async (harness) => {
    await fill(harness);
    assert.equal(await restartWith(harness, [1, 2, 3]), false);
    assert.match(harness.cluster.failedStarts[0] ?? '', /no longer lists n4.*"mini-dynamo leave n4"/);
    assert.equal(await restartWith(harness, [1, 2, 3, 4]), true);
    await harness.world.sleep(2 * second);
    assert.equal(await foundOf(harness), keys.length * harness.cluster.nodes.length);
  }));

test('a corrupt cluster file is not taken for a list that drops the members that have joined', () =>
  withJoinedNode(asInProduction, async (harness) => {
    const { cluster, world } = harness;
    await apply(harness);
    const machine = harness.machine(1);
    await machine.stop();
    machine.disk.writeNow('cluster.json', bytes('damaged'));
    cluster.start(machine);
    await world.sleep(20 * second);
    assert.deepEqual(cluster.failedStarts, []);
    assert.equal(harness.node(1).members.record.members.length, 4);
    await assertAllFound(harness, [1, 4]);
  }));

test('members ignore a list that swaps nodes, and a node that is only listed exits', () =>
  withSimCluster(asInProduction, async (harness) => {
    const { cluster, world } = harness;
    await awaitOneCluster(harness);
    await fill(harness);
    relist(harness, [2, 4, 5]);
    for (const node of cluster.nodes) cluster.start(node);
    await world.sleep(20 * second);
    assert.deepEqual(
      cluster.nodes.map(({ isRunning }) => isRunning),
      [true, false, false],
    );
    assert.deepEqual(
      cluster.nodes[0]?.api?.members.record.members.map(({ id }) => id),
      ['n1', 'n2', 'n3'],
    );
    assert.equal(await restartWith(harness, [1, 2, 3]), true);
    await world.sleep(2 * second);
    assert.equal(await foundOf(harness), keys.length * cluster.nodes.length);
  }));
