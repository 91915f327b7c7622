/** A round needs the votes of replicas that are being rebuilt, so their rebuilding must not wait for a round. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { set, SplitReplicas } from '../../../test/support/node/split-replicas.ts';
import {
  apiOf,
  bytes,
  kill,
  readText,
  second,
  withSimCluster,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';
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

/** The first value that overlapping reads return within 8 seconds, if any. */
async function pollValue(
  { world }: SimHarness,
  node: SimNode,
  { key }: SplitReplicas,
): Promise<string | undefined> {
  const values: (string | undefined)[] = [];
  const read = async (): Promise<void> => {
    const outcome = await apiOf(node).get({ key });
    if (outcome.kind === 'found') values.push(readText(outcome));
  };
  for (let attempt = 0; attempt < 400 && values.length === 0; attempt++) {
    void read();
    await world.sleep(second / 50);
  }
  return values[0];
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

test('restarted founders whose promises refuse a version vote again', () =>
  withSimCluster({ partitions: 1 }, async (harness) => {
    const replicas = new SplitReplicas(harness);
    const [a, b, c] = replicas.replicas;
    const versionAt = versionsFromNow(harness, replicas);
    for (const node of [a, c]) await storeOf(node).prepare([versionAt(20)]);
    await storeOf(b).merge(versionAt(10));
    for (const node of [a, b, c]) await storeOf(node).recordLoss('fresh');
    for (const node of [a, b, c]) kill(node);
    for (const node of [a, b, c]) harness.cluster.start(node);
    await harness.world.sleep(4 * second);
    // Only `b` has the version, so a read of two replicas may miss it.
    assert.equal(readText(await apiOf(a).get({ key: replicas.key, r: 3 })), 'at 10');
    await replicas.update(a, set('new'));
  }));

test('a rebuild that may skip a replica lets no read return a version that an unfinished round undoes', () =>
  withSimCluster(
    { partitions: 1, quorum: { n: 3, r: 2, w: 3 }, timing: { requestTimeoutMs: 500 } },
    async (harness) => {
      const { cluster, world } = harness;
      const replicas = new SplitReplicas(harness);
      const [a, b, c] = replicas.replicas;
      const versionAt = versionsFromNow(harness, replicas);
      cluster.network.partition([b.id], [c.id]);
      for (const node of [a, b]) await storeOf(node).prepare([versionAt(20)]);
      await storeOf(c).merge(versionAt(10));
      await restartInDoubt(harness, a);
      await world.sleep(0.8 * second);
      cluster.network.partition([b.id], [a.id]);
      await storeOf(b).merge(versionAt(20, true));
      await world.sleep(0.4 * second);
      // A repair arrives before `a` notices that `b` is gone.
      await Promise.allSettled([storeOf(a).merge(versionAt(10))]);
      const firstRead = await pollValue(harness, c, replicas);
      kill(a);
      const lastRead = await replicas.healAndRead();
      assert.equal(lastRead, firstRead ?? 'at 20');
    },
  ));

test('a rebuild does not miss the result of a round that waits for the disk of a peer', () =>
  withSimCluster({ partitions: 1, timing: { requestTimeoutMs: 500 } }, async (harness) => {
    const replicas = new SplitReplicas(harness);
    const [a, b, c] = replicas.replicas;
    harness.cluster.network.partition([b.id], [c.id]);
    await harness.world.sleep(4 * second);
    const versionAt = versionsFromNow(harness, replicas);
    for (const node of [a, b]) await storeOf(node).prepare([versionAt(20)]);
    await storeOf(c).merge(versionAt(10));
    await restartInDoubt(harness, a);
    await harness.world.sleep(0.4 * second);
    b.diskHang.begin('fsyncs');
    const accept = storeOf(b).merge(versionAt(20, true));
    const firstRead = await pollValue(harness, c, replicas);
    kill(a);
    b.diskHang.end();
    await accept;
    await replicas.split();
    assert.equal(await pollValue(harness, c, replicas), firstRead ?? 'at 20');
  }));
