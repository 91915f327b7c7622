/**
 * The guarantees of anti-entropy, on a simulated cluster of real nodes. Hints are off throughout, so only anti-entropy brings replicas in
 * sync.
 */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { healthyLink } from '../../sim/network/link-conditions.ts';
import type { SimNode } from '../../sim/sim-node.ts';
import type { LossReason } from '../../storage/store.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import {
  apiOf,
  areInSync,
  bytes,
  kill,
  withSimCluster,
  second,
  type SimHarness,
  type SimHarnessOptions,
} from '../../../test/support/node/sim-harness.ts';

/** Runs a story on an idle cluster without hints. */
function withCluster(
  options: SimHarnessOptions,
  story: (harness: SimHarness) => Promise<void>,
): Promise<void> {
  return withSimCluster({ seed: 7, valueBytesMax: 1024 * 1024, hintedHandoff: false, ...options }, story);
}

async function writeAll(node: SimNode, keys: readonly string[], value: string): Promise<void> {
  for (const key of keys) {
    const { kind } = await apiOf(node).put({ key: bytes(key), value: bytes(`${key} ${value}`) });
    assert.equal(kind, 'stored');
  }
}

const keysNamed = (count: number): string[] => Array.from({ length: count }, (_, index) => `key-${index}`);

/** A node that is down comes back on an empty disk. */
function emptyDisk(node: SimNode): void {
  for (const path of node?.disk.paths() ?? []) node?.disk.removeNow(path);
}

function causeOf(node: SimNode): false | LossReason {
  return node?.store?.status().lossReason ?? 'lost';
}

/** The answer of this node alone: a read with R = 1 while all other nodes are cut off. */
function get(node: SimNode, key: string): Promise<ReadOutcome> {
  return apiOf(node).get({ key: bytes(key) });
}

const counter = (nodes: readonly SimNode[], name: string): number =>
  nodes.reduce((sum, node) => sum + (node.api?.counters()[name] ?? 0), 0);

describe('replicas converge without hints and without reads', () => {
  test('writes and deletes that a node missed reach it within three seconds of its return', () =>
    withCluster({}, async (harness) => {
      const { world, cluster, nodes } = harness;
      await writeAll(nodes[0], keysNamed(60), 'old');
      kill(nodes[2]);
      await world.sleep(2 * second);
      await writeAll(nodes[0], keysNamed(40), 'new');
      for (const key of keysNamed(10)) await apiOf(nodes[1]).delete({ key: bytes(key) });
      assert.equal(counter(nodes, 'hints.written'), 0);
      assert.equal(await cluster.startAll(10 * second), true);
      assert.equal(await cluster.waitUntil(() => areInSync(harness), 3 * second), true);
      const held = await Promise.all(
        ['key-5', 'key-20', 'key-50'].map((key) => apiOf(nodes[2]).local.get(bytes(key))),
      );
      assert.equal(held[0]?.version.tombstone, true);
      assert.equal(new TextDecoder().decode(held[1]?.version.value), 'key-20 new');
      assert.equal(new TextDecoder().decode(held[2]?.version.value), 'key-50 old');
    }));

  test('no other node compares while a returning node catches up', () =>
    withCluster({}, async (harness) => {
      const { world, cluster, nodes } = harness;
      const [first, second_, last] = nodes;
      kill(last);
      await world.sleep(2 * second);
      await writeAll(first, keysNamed(40), 'new');
      await world.sleep(2 * second);
      const rounds = counter(nodes.slice(0, 2), 'anti-entropy.rounds');
      assert.equal(await cluster.startAll(10 * second), true);
      assert.equal(await cluster.waitUntil(() => areInSync(harness), 3 * second), true);
      await world.sleep(5 * second);
      assert.equal(counter(nodes.slice(0, 2), 'anti-entropy.rounds'), rounds);
      assert.equal(counter([second_], 'anti-entropy.errors'), 0);
    }));

  test('no node compares with an empty disk while it is being filled, even for a long time [slow]', () =>
    withCluster({}, async (harness) => {
      const { world, cluster, nodes } = harness;
      const [first, second_, empty] = nodes;
      const all = keysNamed(6_000);
      for (let from = 0; from < all.length; from += 500) {
        await Promise.all(
          all.slice(from, from + 500).map((key) => apiOf(first).put({ key: bytes(key), value: bytes(key) })),
        );
      }
      await world.sleep(3 * second);
      kill(empty);
      emptyDisk(empty);
      await world.sleep(2 * second);
      // Fetching one page now takes a quarter of a second.
      for (const { id } of [first, second_]) {
        cluster.network.setLink(id, empty.id, {
          ...healthyLink,
          delayMicrosMin: 240_000,
          delayMicrosMax: 250_000,
        });
      }
      const rounds = counter([first, second_], 'anti-entropy.rounds');
      const startedMicros = world.scheduler.nowMicros;
      assert.equal(await cluster.startAll(10 * second), true);
      assert.equal(await cluster.waitUntil(() => areInSync(harness), 60 * second), true);
      assert.ok(world.scheduler.nowMicros - startedMicros > 4 * second, 'it took several intervals');
      assert.equal(counter([first, second_], 'anti-entropy.rounds'), rounds);
    }));

  test('a lost write is repaired while all nodes stay up', () =>
    withCluster({}, async (harness) => {
      const { world, cluster, nodes } = harness;
      const [first, , last] = nodes;
      cluster.network.setLink(first.id, last.id, { ...healthyLink, lossPerMillion: 1_000_000 });
      await writeAll(first, ['a'], 'new');
      cluster.network.setLink(first.id, last.id, undefined);
      await world.sleep(second);
      assert.equal(await cluster.waitUntil(() => areInSync(harness), 5 * second), true);
    }));

  test('both sides of a network partition end up with the writes of the other side', () =>
    withCluster({ nodes: 5, partitions: 16 }, async (harness) => {
      const { world, cluster, nodes } = harness;
      const ids = nodes.map(({ id }) => id);
      cluster.network.partition(ids.slice(0, 2), ids.slice(2));
      await world.sleep(5 * second);
      for (const [index, key] of keysNamed(80).entries()) {
        await apiOf(nodes[index % 5]).put({ key: bytes(key), value: bytes(`from ${index % 5}`) });
      }
      cluster.network.heal();
      assert.equal(await cluster.waitUntil(() => areInSync(harness), 20 * second), true);
    }));

  test('they converge despite lost, duplicated and reordered messages, and crashes', () =>
    withCluster({ timing: { requestTimeoutMs: 300 } }, async (harness) => {
      const { world, cluster, nodes } = harness;
      cluster.network.conditions = {
        ...healthyLink,
        lossPerMillion: 100_000,
        duplicatePerMillion: 100_000,
        reorderPerMillion: 100_000,
        delayMicrosMax: 20_000,
      };
      for (let round = 0; round < 6; round++) {
        const victim = nodes[round % 3];
        kill(victim);
        for (const key of keysNamed(30)) {
          await apiOf(nodes[(round + 1) % 3]).put({ key: bytes(key), value: bytes(`round ${round}`) });
        }
        assert.equal(await cluster.startAll(10 * second), true);
        // In the middle of the session that its return has started.
        await world.sleep(0.05 * second);
      }
      // A tenth of all messages is lost, so sessions fail, and back off longer after each failure. One seed in ten needs over a minute.
      assert.equal(await cluster.waitUntil(() => areInSync(harness), 300 * second), true);
    }));

  test('a corrupt record is restored from the other replicas', () =>
    withCluster({}, async (harness) => {
      const { cluster, nodes } = harness;
      await writeAll(nodes[0], keysNamed(20), 'v');
      const [, second_] = nodes;
      kill(second_);
      const log = second_.disk.paths().find((path) => path.startsWith('log/'));
      assert.ok(log !== undefined);
      // Corrupt the value of one record.
      const text = Buffer.from(second_.disk.readNow(log) ?? []).indexOf('key-9 v');
      second_.disk.corrupt(log, text, 0xff);
      assert.equal(await cluster.startAll(10 * second), true);
      assert.equal(causeOf(second_), 'damaged');
      // The node counts this event once its checkpoint no longer records the loss.
      const isRestored = (): boolean => apiOf(second_).counters()['evidence.restored'] === 1;
      assert.equal(await cluster.waitUntil(() => areInSync(harness) && isRestored(), 20 * second), true);
      assert.equal(causeOf(second_), false);
      kill(second_);
      assert.equal(await cluster.startAll(10 * second), true);
      assert.equal(causeOf(second_), false, 'a restart does not forget that all is well again');
    }));
});

describe('a node that lost its disk is not authoritative until it is filled again', () => {
  test('an empty disk is filled, and never answers "not found" before', () =>
    withCluster({ valueBytesMax: 1024 }, async (harness) => {
      const { world, cluster, nodes } = harness;
      await writeAll(nodes[0], keysNamed(200), 'v');
      await world.sleep(second);
      kill(nodes[2]);
      emptyDisk(nodes[2]);
      // Only the empty node and one other are up: two replies would be enough for a read.
      kill(nodes[1]);
      await world.sleep(second);
      const [first, , empty] = nodes;
      cluster.start(empty);
      await cluster.waitUntil(() => empty.isServing, 10 * second);
      for (let look = 0; look < 50; look++) {
        await world.sleep(0.1 * second);
        for (const node of [first, empty]) {
          if (node.api === undefined) continue;
          const outcome = await get(node, `key-${look}`);
          assert.notEqual(outcome.kind, 'missing', `look ${look} at ${node.id}`);
        }
      }
      // With one authoritative replica of three and W = 2, the empty node can't know which writes it acknowledged together with the third
      // replica.
      assert.notEqual(causeOf(empty), false);
      assert.equal((await apiOf(empty).local.keys({ limit: 1_000 })).entries.length, 200);
      assert.equal(await cluster.startAll(10 * second), true);
      assert.equal(
        await cluster.waitUntil(() => causeOf(empty) === false && areInSync(harness), 10 * second),
        true,
      );
      assert.equal((await get(empty, 'never written')).kind, 'missing');
    }));

  test('writes of the last second are fetched too before the node is authoritative', () =>
    withCluster({ timing: { requestTimeoutMs: 200 } }, async ({ cluster, nodes }) => {
      const [first, , last] = nodes;
      await writeAll(first, keysNamed(20), 'v');
      kill(last);
      emptyDisk(last);
      cluster.start(last);
      assert.equal(await cluster.waitUntil(() => causeOf(last) === false, 10 * second), true);
      assert.equal(last.store?.status().keys, 20);
    }));

  test('a new cluster serves as soon as W of its nodes have connected', () =>
    withCluster({}, async ({ nodes }) => {
      assert.deepEqual(nodes.map(causeOf), [false, false, false]);
      assert.equal((await get(nodes[0], 'nothing')).kind, 'missing');
    }));

  test('a single node serves immediately', () =>
    withCluster({ nodes: 1, quorum: { n: 1, r: 1, w: 1 } }, async ({ nodes }) => {
      assert.equal(causeOf(nodes[0]), false);
      assert.equal((await get(nodes[0], 'nothing')).kind, 'missing');
    }));

  test('without anti-entropy a first start has nothing to wait for', () =>
    withCluster({ antiEntropy: false }, async ({ nodes, world }) => {
      assert.deepEqual(nodes.map(causeOf), [false, false, false]);
      assert.equal((await get(nodes[0], 'nothing')).kind, 'missing');
      await world.sleep(5 * second);
      assert.equal(counter(nodes, 'anti-entropy.rounds'), 0);
    }));
});

describe('the cost of anti-entropy', () => {
  test('an idle cluster sends only heartbeats', () =>
    withCluster({}, async ({ world, cluster, nodes }) => {
      await writeAll(nodes[0], keysNamed(50), 'v');
      await world.sleep(5 * second);
      const rounds = counter(nodes, 'anti-entropy.rounds');
      const frames = cluster.network.framesSent;
      await world.sleep(60 * second);
      assert.equal(counter(nodes, 'anti-entropy.rounds'), rounds);
      // On each of three pairs, both nodes send two pings a second and get their answers, and there is one
      // attempt to raise floors.
      const sent = cluster.network.framesSent - frames;
      assert.ok(sent <= 2 * 2 * 6 * 60 + 12 + 3 * 2 * 6, `${sent} frames`);
    }));

  test('under steady writes it does not fetch writes in flight [slow]', () =>
    withCluster({}, async ({ world, nodes }) => {
      const before = counter(nodes, 'anti-entropy.fetched');
      let unequal = 0;
      let lacking = 0;
      const startMicros = world.scheduler.nowMicros;
      const elapsedSeconds = (): number => (world.scheduler.nowMicros - startMicros) / second;
      // Whether a comparison meets a write in flight is chance.
      const isOver = (): boolean => elapsedSeconds() >= (unequal > 300 ? 4 : 30);
      const writers = nodes.map(async (node, index) => {
        for (let count = 0; !isOver(); count++) {
          await apiOf(node).put({ key: bytes(`w${index}-${count % 50}`), value: bytes(`${count}`) });
          const { peers } = apiOf(node).antiEntropy();
          unequal += peers.filter(({ isEqual }) => !isEqual).length;
          lacking += peers.filter(({ lacksVersions }) => lacksVersions).length;
          await world.sleep(5_000);
        }
      });
      await Promise.all(writers);
      assert.ok(unequal > 300);
      assert.equal(lacking, 0, 'an operator is told that versions are missing');
      const fetched = counter(nodes, 'anti-entropy.fetched') - before;
      assert.ok(counter(nodes, 'puts.acknowledged') > 1_000);
      assert.equal(fetched, 0);
      const bytesPerSecond = counter(nodes, 'anti-entropy.received-bytes') / elapsedSeconds() / nodes.length;
      assert.ok(bytesPerSecond < 10_000, `${bytesPerSecond} bytes a second and node`);
    }));

  test('one record that differs among many costs a few kilobytes [slow]', () =>
    withCluster({ partitions: 64 }, async (harness) => {
      const { world, cluster, nodes } = harness;
      const [first, , last] = nodes;
      await writeAll(first, keysNamed(1_500), 'v');
      await world.sleep(5 * second);
      const before =
        counter(nodes, 'anti-entropy.received-bytes') + counter(nodes, 'anti-entropy.sent-bytes');
      const fields = { value: bytes('new'), counter: 0, writerId: 'n1', deleted: false };
      const wallMs = first.hardware.wallMs() - 2_000;
      await apiOf(last).local.put({ key: bytes('key-7'), ...fields, wallMs: wallMs + 1_000 });
      assert.equal(await cluster.waitUntil(() => areInSync(harness), 5 * second), true);
      const after = counter(nodes, 'anti-entropy.received-bytes') + counter(nodes, 'anti-entropy.sent-bytes');
      assert.ok(after - before < 24_000, `${after - before} bytes`);
      assert.equal(
        new TextDecoder().decode((await apiOf(first).local.get(bytes('key-7')))?.version.value),
        'new',
      );
    }));
});

describe('sessions that fail', () => {
  test('a node stops immediately during a session with a silent peer', () =>
    withCluster({}, async ({ world, cluster, nodes }) => {
      const [first, , last] = nodes;
      await writeAll(first, keysNamed(20), 'v');
      kill(last);
      emptyDisk(last);
      cluster.start(last);
      await cluster.waitUntil(() => last.isServing, 10 * second);
      for (const node of nodes) if (node !== last) node.scope?.pause();
      await world.sleep(0.6 * second);
      const startMicros = world.scheduler.nowMicros;
      await last.stop();
      assert.ok(world.scheduler.nowMicros - startMicros < 0.5 * second, 'it waits for nobody');
      for (const node of nodes) if (node.scope?.isPaused === true) node.scope.resume();
    }));

  test('while one peer fails, another is asked', () =>
    withCluster({}, async (harness) => {
      const { world, cluster, nodes } = harness;
      const [first, , last] = nodes;
      kill(last);
      await world.sleep(2 * second);
      await writeAll(first, keysNamed(30), 'v');
      // The first node's messages to the last node are mostly lost, although the two reach each other now and then.
      cluster.network.setLink(first.id, last.id, { ...healthyLink, lossPerMillion: 900_000 });
      cluster.start(last);
      const isFilled = (): boolean => last.store?.status().keys === 30;
      assert.equal(await cluster.waitUntil(isFilled, 20 * second), true);
    }));

  test('a peer that cannot be compared counts as lacking versions', () =>
    withCluster({ nodes: 2, quorum: { n: 2, r: 1, w: 1 } }, async ({ cluster, nodes }) => {
      const [first, last] = nodes;
      const lossy = { ...healthyLink, lossPerMillion: 800_000 };
      cluster.network.setLink(first.id, last.id, lossy);
      await writeAll(first, keysNamed(30), 'v');
      const isTold = (): boolean => {
        const [owner] = apiOf(last).antiEntropy().peers;
        return owner !== undefined && owner.errors > 0 && owner.lacksVersions;
      };
      assert.equal(await cluster.waitUntil(isTold, 60 * second), true);
      cluster.network.setLink(first.id, last.id, healthyLink);
      assert.equal(await cluster.waitUntil(() => !isTold(), 60 * second), true);
    }));

  test('versions from the far future are refused, and a node that lacks them is not authoritative', () =>
    withCluster({}, async ({ world, cluster, nodes }) => {
      const [first, , last] = nodes;
      kill(last);
      const wallMs = first.hardware.wallMs() + 3_600_000;
      for (const name of keysNamed(30)) {
        const fields = {
          key: bytes(name),
          value: bytes('v'),
          dot: { wallMs, counter: 0, actor: 'n1.aaaaaa' },
        };
        await first.store?.merge(encodeRecord(fields, crc32, murmur3));
      }
      emptyDisk(last);
      cluster.start(last);
      await world.sleep(10 * second);
      assert.equal(last.store?.status().keys, 0);
      assert.ok(counter([last], 'anti-entropy.refused') > 0);
      assert.notEqual(causeOf(last), false, 'what it refused is still missing here');
      for (const { hardware } of nodes) hardware.jump(3_600_000);
      const isFilled = (): boolean => last.store?.status().keys === 30 && causeOf(last) === false;
      assert.equal(await cluster.waitUntil(isFilled, 20 * second), true);
    }));
});

describe("the operator's view and requests", () => {
  test('a repair syncs nodes with anti-entropy off, and reports its records in both directions', () =>
    withCluster({ antiEntropy: false }, async (harness) => {
      const { world, cluster, nodes } = harness;
      const [first, second_, last] = nodes;
      kill(last);
      await world.sleep(2 * second);
      await writeAll(first, keysNamed(30), 'v');
      assert.equal(await cluster.startAll(10 * second), true);
      await world.sleep(5 * second);
      assert.equal(areInSync(harness), false);
      // Once from the node that lacks everything, and once from a node that lacks nothing: each repair syncs both ends.
      const progress: number[] = [];
      const pulled = await apiOf(last).operator.repair({
        onProgress: ({ peers }) => void progress.push(peers.length),
      });
      assert.deepEqual(
        pulled.peers.map(({ peer, state }) => [peer, state]),
        [first, second_].map((node) => [node?.id, 'done']),
      );
      assert.equal(
        pulled.peers.reduce((sum, peer) => sum + peer.fetched, 0),
        30,
      );
      assert.ok(progress.length > 1);
      assert.equal(areInSync(harness), true);
      const { partition } = apiOf(first).placementOf(bytes('key-3'));
      const again = await apiOf(first).operator.repair({ partitions: [partition] });
      assert.deepEqual(
        again.peers.map(({ fetched, sent, partitions }) => [fetched, sent, partitions]),
        [
          [0, 0, 1],
          [0, 0, 1],
        ],
      );
    }));

  test('a repair names the unreachable peer', () =>
    withCluster({}, async ({ world, nodes }) => {
      kill(nodes[1]);
      await world.sleep(3 * second);
      const { peers } = await apiOf(nodes[0]).operator.repair({});
      assert.deepEqual(
        peers.map(({ peer, state }) => [peer, state]),
        [
          ['n2', 'unreachable'],
          ['n3', 'done'],
        ],
      );
    }));

  test('both a lagging node and the one ahead show the difference, and later that they are equal', () =>
    withCluster({ antiEntropy: false }, async (harness) => {
      const { world, cluster, nodes } = harness;
      const [first, , last] = nodes;
      kill(last);
      await world.sleep(2 * second);
      await writeAll(first, keysNamed(20), 'v');
      assert.equal(await cluster.startAll(10 * second), true);
      await world.sleep(3 * second);
      const ownerOf = (node: SimNode, peer: SimNode) =>
        apiOf(node)
          .antiEntropy()
          .peers.find((owner) => owner.peer === peer?.id);
      assert.equal(ownerOf(first, last)?.isEqual, false);
      await apiOf(last).operator.repair({});
      await world.sleep(2 * second);
      assert.equal(ownerOf(first, last)?.isEqual, true);
      assert.equal(ownerOf(last, first)?.isEqual, true);
      assert.ok((ownerOf(last, first)?.lastComparedMs ?? Infinity) < 1_000);
      assert.equal(apiOf(last).antiEntropy().isEnabled, false);
    }));
});
