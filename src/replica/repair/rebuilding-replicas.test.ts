/** A round needs the votes of replicas that are being rebuilt, so their rebuilding must not wait for a round. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../../test/support/replica/membership-helpers.ts';
import { isMerged } from '../../../test/support/replica/older-data.ts';
import { set, SplitReplicas } from '../../../test/support/replica/split-replicas.ts';
import {
  apiOf,
  bytes,
  kill,
  readText,
  second,
  withSimCluster,
  type SimHarness,
} from '../../../test/support/replica/sim-harness.ts';
import { checkRepair } from '../../core/consensus/acceptor.ts';
import type { Dot } from '../../core/record/dot.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { nextHistory } from '../../core/record/history.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { SimNode } from '../../sim/sim-node.ts';
import { ClusterFile } from '../../storage/node-files/cluster-file.ts';
import type { Store } from '../../storage/store.ts';

type VersionAt = (laterMs: number, isAgreed?: boolean) => StoredRecord;

function versionsFromNow(harness: SimHarness, { key }: SplitReplicas): VersionAt {
  const nowMs = harness.node(1).wallNow();
  return (laterMs, isAgreed = false) => {
    const dot = { wallMs: nowMs + laterMs, counter: 0, actor: 'n9.gone' };
    const history = isAgreed ? nextHistory(undefined) : undefined;
    return encodeRecord({ key, dot, value: bytes(`at ${laterMs}`), history }, crc32, murmur3);
  };
}

function storeOf({ store }: SimNode): Store {
  return store ?? assert.fail('the node does not serve');
}

/** Leaves the node's data intact, as an edit of the nodes file does. */
async function restartInDoubt({ cluster }: SimHarness, node: SimNode): Promise<void> {
  const file = await ClusterFile.open(node.disk.session());
  await file.update((state) => ({ ...state, vouched: new Set() }));
  kill(node);
  cluster.start(node);
}

const obstacles: Record<string, (store: Store, versionAt: VersionAt) => Promise<unknown>> = {
  'a later promise': (store, versionAt) => store.prepare([versionAt(20)]),
  'an earlier consensus version': (store, versionAt) => store.merge(versionAt(0, true)),
};

test('a replica that is being rebuilt takes a later plain version over a consensus version', () => {
  const dotAt = (wallMs: number): Dot => ({ wallMs, counter: 0, actor: 'n1.a' });
  const stored = { dot: dotAt(10), isConsensus: true, isIntent: false };
  const state = { stored, promised: undefined, assumePromisedUpToMs: 0, floorMs: 0, cutoffMs: 0 };
  const plain = { dot: dotAt(20), isConsensus: false };
  assert.equal(checkRepair(state, plain)?.needsRound, true);
  assert.equal(checkRepair({ ...state, isRebuilding: true }, plain), undefined);
});

for (const [obstacle, put] of Object.entries(obstacles)) {
  test(`two restarted founders that hold ${obstacle} vote again, although a third has a plain version`, () =>
    withSimCluster({ nodes: 5 }, async (harness) => {
      const replicas = new SplitReplicas(harness);
      const [a, b, c] = replicas.replicas;
      const versionAt = versionsFromNow(harness, replicas);
      for (const node of [a, b]) {
        const store = storeOf(node);
        await put(store, versionAt);
        await store.recordLoss('fresh');
        kill(node);
      }
      await c.store?.merge(versionAt(10));
      // Both must meet the third replica first. Otherwise two empty disks count as a new cluster, and they vote at once.
      harness.cluster.network.partition([a.id], [b.id]);
      for (const node of [a, b]) harness.cluster.start(node);
      await harness.world.sleep(2 * second);
      await replicas.healAndRead();
      await replicas.update(a, set('new'));
      assert.equal(await replicas.healAndRead(), 'new');
    }));
}

test('a restarted founder whose promise refuses a version votes again while the third replica is down', () =>
  withSimCluster({ partitions: 1 }, async (harness) => {
    const replicas = new SplitReplicas(harness);
    const [a, b, c] = replicas.replicas;
    const versionAt = versionsFromNow(harness, replicas);
    kill(c);
    await storeOf(a).prepare([versionAt(20)]);
    await storeOf(b).merge(versionAt(10));
    for (const node of [a, b]) await storeOf(node).recordLoss('fresh');
    for (const node of [a, b]) kill(node);
    for (const node of [a, b]) harness.cluster.start(node);
    await harness.world.sleep(4 * second);
    assert.equal(readText(await apiOf(a).get({ key: replicas.key })), 'at 10');
    await replicas.update(a, set('new'));
  }));

test('R5: two replicas in doubt fetch a version below their promises', () =>
  withSimCluster({ partitions: 1, checksRules: true }, async (harness) => {
    const replicas = new SplitReplicas(harness);
    const [a, b, c] = replicas.replicas;
    const versionAt = versionsFromNow(harness, replicas);
    for (const node of [a, b]) await storeOf(node).prepare([versionAt(20)]);
    await storeOf(c).merge(versionAt(10, true));
    for (const node of [a, b]) await restartInDoubt(harness, node);
    await until(harness, () => isMerged(harness));
    kill(c);
    assert.equal(readText(await apiOf(a).get({ key: replicas.key })), 'at 10');
    await replicas.update(a, set('new'));
  }));

for (const [age, handedMs, expected] of [
  ['older', 0, 'at 10'],
  ['newer', 15, 'at 15'],
] as const) {
  test(`R5: promises do not block the hand-over of a former owner's ${age} version [slow]`, () =>
    withSimCluster({ nodes: 4, partitions: 4, checksRules: true }, async (harness) => {
      const replicas = new SplitReplicas(harness);
      const [a, b] = replicas.replicas;
      const versionAt = versionsFromNow(harness, replicas);
      for (const node of replicas.replicas) {
        await storeOf(node).merge(versionAt(10, true));
        await storeOf(node).prepare([versionAt(20)]);
      }
      await storeOf(replicas.other(0)).merge(versionAt(handedMs, true));
      for (const node of [a, b]) await restartInDoubt(harness, node);
      await until(harness, () => isMerged(harness));
      assert.equal(await replicas.healAndRead(), expected);
      await replicas.update(a, set('new'));
    }));
}
