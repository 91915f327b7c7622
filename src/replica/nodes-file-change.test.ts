/** An edited nodes file, given to a simulated cluster of real nodes while all are stopped. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../core/config.ts';
import {
  bytes,
  keyOf,
  withSimCluster,
  second,
  type SimHarness,
} from '../../test/support/replica/sim-harness.ts';

const keys = Array.from({ length: 30 }, (_, index) => keyOf(index));
const fastFloors = { floorMs: 300, floorLagMs: 3_040 };

/** Writes all keys, and waits until earlier tombstones would be purged. */
async function fill({ node, world }: SimHarness): Promise<void> {
  for (const key of keys) assert.equal((await node(1).put({ key, value: bytes('kept') })).kind, 'stored');
  await world.sleep(5 * second);
}

/** Restarts the cluster with another nodes file, and returns true if all its nodes start. */
function restartWith({ cluster }: SimHarness, numbers: readonly number[]): Promise<boolean> {
  cluster.cutPower('lose');
  cluster.changeMembers(numbers.map((number) => ({ id: `n${number}` as NodeId, weight: 1, zone: '' })));
  return cluster.startAll(2 * second);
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
  test(`no value is missing with n = ${n} after the nodes file names ${after.length} nodes instead of ${before} [slow]`, () =>
    withSimCluster(
      { nodes: before, quorum: { n, r: Math.min(n, 2), w: Math.min(n, 2) }, timing: fastFloors },
      async (harness) => {
        await fill(harness);
        await restartWith(harness, after);
        await foundOf(harness);
        await harness.world.sleep(15 * second);
        assert.equal(await foundOf(harness), keys.length * harness.cluster.nodes.length);
      },
    ));
}

test('a node refuses a nodes file that takes out the only replica of keys, and starts with the former one [slow]', () =>
  withSimCluster({ quorum: { n: 1, r: 1, w: 1 } }, async (harness) => {
    await fill(harness);
    assert.equal(await restartWith(harness, [1, 2]), false);
    assert.match(harness.cluster.failedStarts[0] ?? '', /no longer lists n3.*"mini-dynamo leave n3"/);
    assert.equal(await restartWith(harness, [1, 2, 3]), true);
    await harness.world.sleep(2 * second);
    assert.equal(await foundOf(harness), keys.length * harness.cluster.nodes.length);
  }));
