/** Probes and rumours on clusters that are too large to probe every peer at each heartbeat. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultTiming } from '../../src/core/config.ts';
import { apiOf, second } from '../support/replica/stage-harness-contract.ts';
import { playCounted } from '../support/sim/counted-cluster.ts';

for (const nodes of [3, 9, 30]) {
  test(`${nodes} idle nodes with a cache and a tracking client send few messages, and all know of a silent one within two seconds`, () =>
    playCounted({ nodes, isWatched: true }, async (counted) => {
      const perSecond = await counted.countIdleMessages(5 * second);
      assert.ok(perSecond <= (nodes === 3 ? 14 : 33), `${perSecond} messages per node and second`);
      const detectedMs = await counted.timeUntilAllMiss(counted.cluster.nodes[1] ?? assert.fail());
      assert.ok(detectedMs <= (nodes === 3 ? defaultTiming.peerDownAfterMs : 2_200), `${detectedMs} ms`);
    }));
}

test('among 20 nodes, rumours trigger probes and decide nothing', () =>
  playCounted({ nodes: 20 }, async ({ cluster, world }) => {
    const [first, other, ...rest] = cluster.nodes;
    assert.ok(first !== undefined && other !== undefined);
    const downAt = (node: typeof first): readonly string[] =>
      apiOf(node)
        .peers()
        .flatMap(({ id, up }) => (up ? [] : [id]));

    cluster.network.partition([first.id], [other.id]);
    for (let count = 0; count < 30; count++) {
      await world.sleep(second / 5);
      assert.deepEqual(rest.flatMap(downAt), [], 'those that reach both believe no rumour');
    }
    assert.deepEqual([downAt(first), downAt(other)], [[other.id], [first.id]]);
    cluster.network.heal();
    assert.ok(await cluster.waitUntil(() => cluster.nodes.flatMap(downAt).length === 0, 10 * second));

    // Each node must see its own clock step, so that no peer outvotes it with readings from before the step.
    for (const { hardware } of cluster.nodes) hardware.setOffset(60_000);
    await world.sleep(0.6 * second);
    assert.deepEqual(
      cluster.nodes.filter((node) => !apiOf(node).health().ok),
      [],
    );
  }));
