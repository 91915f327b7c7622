/** A round needs the votes of replicas that are being rebuilt, so their rebuilding must not wait for a round. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { set, SplitReplicas } from '../../../test/support/replica/split-replicas.ts';
import { bytes, kill, second, withSimCluster } from '../../../test/support/replica/sim-harness.ts';
import { checkRepair } from '../../core/consensus/acceptor.ts';
import type { Dot } from '../../core/record/dot.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { nextHistory } from '../../core/record/history.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { Store } from '../../storage/store.ts';

type VersionAt = (laterMs: number, isAgreed?: boolean) => StoredRecord;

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
      const nowMs = harness.node(1).wallNow();
      const versionAt: VersionAt = (laterMs, isAgreed = false) => {
        const dot = { wallMs: nowMs + laterMs, counter: 0, actor: 'n9.gone' };
        const history = isAgreed ? nextHistory(undefined) : undefined;
        return encodeRecord(
          { key: replicas.key, dot, value: bytes(`at ${laterMs}`), history },
          crc32,
          murmur3,
        );
      };
      for (const node of [a, b]) {
        const store = node.store ?? assert.fail();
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
