import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { NodeConfig } from '../core/config.ts';
import { inMacrotask } from './kernel/drain.ts';
import { History } from './clients/history.ts';
import { SimClient } from './clients/sim-client.ts';
import { createDefaultCluster } from './default-cluster.ts';
import type { SimCluster } from './sim-cluster.ts';
import type { SimNode } from './sim-node.ts';
import { runWorld, type World } from './kernel/simulation.ts';
import { parseWriterId } from './clients/unique-value.ts';

const second = 1_000_000;
const key = 'a key';

interface Fixture {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly client: SimClient;
  /** The replicas of `key`, then the others. */
  readonly nodes: readonly SimNode[];
}

/** Runs a story on a cluster of N = 3, R = W = 2 that is up. */
function withCluster(
  options: { readonly nodes: number; readonly quorumMode: NodeConfig['quorumMode'] },
  story: (harness: Fixture) => Promise<void>,
): Promise<void> {
  const { nodes: nodeCount, quorumMode } = options;
  const body = async (world: World): Promise<void> => {
    const cluster = createDefaultCluster(world, { nodeCount, config: { partitions: 4, quorumMode } });
    const client = new SimClient({ world, history: new History(), random: world.random.fork('client') });
    assert.equal(await cluster.startAll(10 * second), true);
    await world.sleep(2 * second);
    const owners = cluster.nodes[0]?.api?.placementOf(new TextEncoder().encode(key)).owners ?? [];
    const rank = (node: SimNode): number => (owners.includes(node.id) ? 0 : 1);
    await story({
      world,
      cluster,
      client,
      nodes: cluster.nodes.toSorted((one, other) => rank(one) - rank(other)),
    });
  };
  return inMacrotask(() => {
    runWorld({ seed: 11 }, body);
  });
}

function at<Item>(items: readonly Item[], index: number): Item {
  const item = items[index];
  assert.ok(item !== undefined);
  return item;
}

describe('SimCluster', () => {
  test('a value put through one node is read through every other', () =>
    withCluster({ nodes: 5, quorumMode: 'sloppy' }, async ({ client, nodes }) => {
      const put = await client.put(at(nodes, 4), key, 500);
      assert.equal(put.end?.outcome.kind, 'stored');
      for (const node of nodes) {
        const { end } = await client.get(node, key);
        assert.ok(end?.outcome.kind === 'found');
        assert.equal(parseWriterId(end.outcome.version.value), put.id);
      }
    }));

  test('an acknowledged write is there after all nodes lost power in the same instant', () =>
    withCluster({ nodes: 3, quorumMode: 'sloppy' }, async ({ world, cluster, client, nodes }) => {
      const put = await client.put(at(nodes, 0), key, 500);
      assert.equal(put.end?.outcome.kind, 'stored');
      cluster.cutPower('lose');
      assert.deepEqual(
        nodes.map((node) => node.isRunning),
        [false, false, false],
      );
      assert.equal(await cluster.startAll(10 * second), true);
      await world.sleep(2 * second);
      const { end } = await client.get(at(nodes, 1), key);
      assert.ok(end?.outcome.kind === 'found');
      assert.equal(parseWriterId(end.outcome.version.value), put.id);
    }));

  test('a client of a node that dies, or is down, gets the outcome lost or not-sent', () =>
    withCluster({ nodes: 3, quorumMode: 'sloppy' }, async ({ client, nodes }) => {
      const node = at(nodes, 0);
      node.armCrash(1, { kind: 'killed', unsynced: 'lose' });
      assert.equal((await client.put(node, key, 100)).end?.outcome.kind, 'lost');
      assert.equal((await client.put(node, key, 100)).end?.outcome.kind, 'not-sent');
    }));

  test('under strict quorums a hint does not count toward a read quorum', () =>
    withCluster({ nodes: 4, quorumMode: 'strict' }, async ({ world, cluster, client, nodes }) => {
      const [first, other, third, spare] = [at(nodes, 0), at(nodes, 1), at(nodes, 2), at(nodes, 3)];
      cluster.network.partition([first.id, other.id], [third.id, spare.id]);
      await world.sleep(8 * second);
      const minority = await third.api?.put({
        key: new TextEncoder().encode(key),
        value: new Uint8Array(1),
        quorumMode: 'sloppy',
      });
      assert.equal(minority?.kind, 'stored');
      const majority = await client.put(first, key, 100);
      assert.equal(majority.end?.outcome.kind, 'stored');
      // The replica and the hint for another replica are two answers, but neither shows the acknowledged write.
      assert.equal((await client.get(third, key)).end?.outcome.kind, 'unavailable');
    }));
});
