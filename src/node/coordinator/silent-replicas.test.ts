/** What a client is told when replicas do not answer its write, on a simulated cluster of real nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  keyOf,
  withSimCluster,
  second,
  someValue,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';

/** Isolates n1, and returns a key that it owns with the other replicas. */
function isolate(harness: SimHarness): { readonly key: Uint8Array; readonly others: readonly string[] } {
  const node = harness.node(1);
  let index = 0;
  while (!node.placementOf(keyOf(index)).owners.includes(node.id)) index++;
  harness.cluster.network.partition(
    [node.id],
    harness.nodes.slice(1).map(({ id }) => id),
  );
  const key = keyOf(index);
  return {
    key,
    others: node
      .placementOf(key)
      .owners.filter((id) => id !== node.id)
      .toSorted(),
  };
}

for (const nodes of [3, 5, 9]) {
  for (const timeoutMs of [undefined, 300]) {
    test(`a write that times out says so, and names the silent replicas (${nodes} nodes, timeout ${timeoutMs ?? 'default'})`, () =>
      // The timeout must end before the failure detector suspects the replicas.
      withSimCluster({ nodes, timing: { requestTimeoutMs: 1_000 } }, async (harness) => {
        const { key, others } = isolate(harness);
        const [strict, sloppy] = await Promise.all(
          (['strict', 'sloppy'] as const).map((quorumMode) =>
            harness.node(1).put({ key, value: someValue, timeoutMs, quorumMode }),
          ),
        );
        assert.ok(strict?.kind === 'refused' && sloppy?.kind === 'unknown');
        for (const outcome of [strict, sloppy]) {
          assert.deepEqual(outcome.silence, { isTimeout: true, replicas: others });
          assert.match(outcome.message, new RegExp(`^timed out.*no answer from ${others.join(', ')}`));
        }
      }));
  }

  test(`an atomic update that times out says so, within one and a half times its timeout (${nodes} nodes)`, () =>
    withSimCluster({ nodes }, async (harness) => {
      const { key, others } = isolate(harness);
      // Let the messages arrive that were in flight when the link failed.
      await harness.world.sleep(10_000);
      const mutations = [{ key, mutation: { kind: 'put', value: someValue } }] as const;
      const tookMs = await harness.timeMs(async () => {
        const outcome = await harness
          .node(1)
          .updateKeys({ key, timeoutMs: 300, decide: () => ({ mutations, result: undefined }) });
        assert.ok(outcome.kind === 'unknown' || outcome.kind === 'refused');
        assert.deepEqual(outcome.silence, { isTimeout: true, replicas: others });
        assert.match(outcome.message, new RegExp(`^timed out.*no answer from ${others.join(', ')}`));
      });
      assert.ok(tookMs <= 452, `${tookMs} ms`);
    }));
}

test('a write that fails at once, since replicas are down, names them and is no timeout', () =>
  withSimCluster({}, async (harness) => {
    const { key, others } = isolate(harness);
    await harness.world.sleep(10 * second);
    for (const quorumMode of ['strict', 'sloppy'] as const) {
      const outcome = await harness.node(1).put({ key, value: someValue, w: 3, quorumMode });
      assert.deepEqual(outcome.kind !== 'stored' && outcome.silence, { isTimeout: false, replicas: others });
    }
  }));
