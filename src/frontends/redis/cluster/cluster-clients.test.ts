/** Cluster-mode clients and plain clients with the same library and host, on a simulated cluster. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedRedis, type SimulatedRedisClient } from '../../../../test/support/redis/simulated-redis.ts';
import { withSimCluster, second, type SimHarness } from '../../../../test/support/replica/sim-harness.ts';

const keys = Array.from({ length: 30 }, (_, index) => `k${index}`);
const nodes = [1, 2, 3];

/** Connects to each node, as one more client of the same library. */
function connector(stage: SimHarness): (node: number) => SimulatedRedisClient {
  const redis = new SimulatedRedis(stage.world);
  return (node) => {
    const client = redis.connect(stage.machine(node));
    assert.ok(client !== undefined);
    client.session.libraryName = 'library';
    return client;
  };
}

async function countAt(clients: readonly SimulatedRedisClient[]): Promise<number[]> {
  const counts = await Promise.all(clients.map((client) => client.call('DBSIZE')));
  const listed = await Promise.all(clients.map((client) => client.call('KEYS *')));
  assert.deepEqual(
    listed.map((list) => (list as unknown[]).length),
    counts,
  );
  return counts.map(Number);
}

/** Asserts that the connections together received each key exactly once. */
function assertOnce(heard: readonly (readonly unknown[])[]): void {
  const all = heard.flat();
  assert.equal(all.length, keys.length);
  assert.deepEqual(new Set(all), new Set(keys));
}

const sumOf = (counts: readonly number[]): number => counts.reduce((sum, count) => sum + count, 0);

test('each node reports its share of the keys to a cluster-mode client, and all keys to a plain client on the same host', () =>
  withSimCluster({}, async (stage) => {
    const connect = connector(stage);
    const before = connect(1);
    for (const key of keys) assert.equal(await before.call(`SET ${key} 1`), 'OK');
    assert.deepEqual(await countAt(nodes.map(connect)), [30, 30, 30]);

    const asking = connect(2);
    await asking.call('CLUSTER SLOTS');
    asking.close();
    await stage.world.sleep(2 * second);
    const nameless = connect(1);
    nameless.session.libraryName = '';
    assert.deepEqual(await countAt([nameless]), [30]);
    const shares = nodes.map(connect);
    assert.equal(sumOf(await countAt(shares)), 30);
    assert.ok((await countAt(shares)).every((count) => count > 0));
    // Further connections count as plain clients.
    assert.deepEqual(await countAt([before, connect(1), connect(3)]), [30, 30, 30]);

    // The other nodes take over the share of a node that is down, and keep it until the client learns that the node is back.
    stage.machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await stage.world.sleep(3 * second);
    const [first, other] = shares;
    assert.ok(first !== undefined && other !== undefined);
    await first.call('CLUSTER SHARDS');
    assert.equal(sumOf(await countAt([first, other])), 30);
    await stage.machine(3).start();
    await stage.world.sleep(3 * second);
    assert.equal(sumOf(await countAt([first, other])), 30);
    const back = connect(3);
    await first.call('CLUSTER NODES');
    assert.equal(sumOf(await countAt([first, other, back])), 30);
  }));

test('several cluster-mode clients of one program each see every key once, from their first request on', () =>
  withSimCluster({}, async (stage) => {
    const connect = connector(stage);
    const [plain = connect(1)] = nodes.map(connect);
    for (const key of keys) assert.equal(await plain.call(`SET ${key} 1`), 'OK');
    for (const node of nodes) {
      const asking = connect(node);
      await asking.call('CLUSTER SLOTS');
      asking.close();
      await stage.world.sleep(second / 10);
      assert.equal(sumOf(await countAt(nodes.map(connect))), 30);
    }
    assert.deepEqual(await countAt([plain, connect(2)]), [30, 30]);
  }));

test('a keyspace notification arrives once, whether a client subscribes at one node or at every node', () =>
  withSimCluster({}, async (stage) => {
    const connect = connector(stage);
    /** Subscribes, and returns the list in which the names of changed keys arrive. */
    const listen = async (client: SimulatedRedisClient): Promise<unknown[]> => {
      const heard: unknown[] = [];
      client.session.push = (reply) => {
        const content = reply.kind === 'push' ? reply.items.at(-1) : undefined;
        if (content?.kind === 'bulk') heard.push(Buffer.from(content.value).toString());
      };
      await client.call('PSUBSCRIBE __keyevent@*');
      return heard;
    };
    const writer = connect(2);
    await writer.call('CONFIG SET notify-keyspace-events E$');
    const write = async (): Promise<void> => {
      for (const key of keys) await writer.call(`SET ${key} 1`);
      await stage.world.sleep(second);
    };
    const plain = await Promise.all(nodes.map((node) => listen(connect(node))));
    await stage.world.sleep(5 * second);
    await connect(1).call('CLUSTER SLOTS');
    const [first, other, last] = nodes.map(connect);
    assert.ok(first !== undefined && other !== undefined && last !== undefined);
    const shares = await Promise.all([first, other, last].map(listen));
    await stage.world.sleep(5 * second);
    const alone = await listen(connect(3));
    await write();
    for (const heard of [...plain, alone]) assert.deepEqual(heard, keys);
    assertOnce(shares);
    assert.ok(shares.every(({ length }) => length > 0));

    // The other nodes take over the share of a crashed node, and return it once the client subscribes there again.
    for (const heard of shares) heard.length = 0;
    stage.machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await stage.world.sleep(3 * second);
    await write();
    assertOnce(shares);
    await stage.machine(3).start();
    await stage.world.sleep(3 * second);
    for (const heard of shares) heard.length = 0;
    await connect(3).call('CLUSTER SLOTS');
    const again = await listen(connect(3));
    await stage.world.sleep(second);
    await write();
    assertOnce([...shares.slice(0, 2), again]);
    assert.ok(again.length > 0);
  }));

test('the subscriber counts of all nodes add up for each cluster-mode client, and a plain client gets the total', () =>
  withSimCluster({}, async (stage) => {
    const connect = connector(stage);
    for (const node of [1, 3]) await connect(node).call('SUBSCRIBE news');
    for (const node of [1, 2]) {
      const asking = connect(node);
      await asking.call('CLUSTER SLOTS');
      asking.close();
    }
    const count = async (client: SimulatedRedisClient): Promise<number> =>
      Number(((await client.call('PUBSUB NUMSUB news')) as unknown[])[1]);
    const clients = [nodes.map(connect), nodes.map(connect)];
    const counts = await Promise.all(clients.map((ofClient) => Promise.all(ofClient.map(count))));
    assert.deepEqual(counts, [
      [1, 0, 1],
      [1, 0, 1],
    ]);
    await stage.world.sleep(second);
    assert.equal(await count(connect(2)), 2);
  }));
