/** The coordinator's guarantees, on a simulated cluster of real nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../core/config.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { healthyLink } from '../../sim/network/link-conditions.ts';
import type { SimNode } from '../../sim/sim-node.ts';
import type { ReadOutcome, WriteOutcome } from '../requests/api/request-outcomes.ts';
import { getPreferenceList } from './node-context.ts';
import {
  readText,
  apiOf,
  bytes,
  kill,
  withSimCluster,
  second,
  type SimHarness,
  type SimHarnessOptions,
} from '../../../test/support/node/sim-harness.ts';

const key = new TextEncoder().encode('cart/1');

interface Story extends SimHarness {
  /** The replicas of `key` in preference order, then the other nodes. */
  readonly owners: SimHarness['nodes'];
  readonly others: readonly SimNode[];
}

function withCluster(options: SimHarnessOptions, story: (harness: Story) => Promise<void>): Promise<void> {
  return withSimCluster({ seed: 7, ...options }, async (harness) => {
    const { nodes, cluster } = harness;
    const { replicaIds } = getPreferenceList(cluster.placement, murmurHash(key));
    await story({
      ...harness,
      owners: replicaIds.flatMap((id) =>
        nodes.filter((node) => node.id === id),
      ) as unknown as SimHarness['nodes'],
      others: nodes.filter(({ id }) => !replicaIds.includes(id)),
    });
  });
}

function put(node: SimNode | undefined, text: string): Promise<WriteOutcome> {
  return apiOf(node).put({ key, value: bytes(text) });
}

function get(node: SimNode | undefined): Promise<ReadOutcome> {
  return apiOf(node).get({ key });
}

/** The key's value on a node's own disk. */
async function held(node: SimNode | undefined): Promise<string> {
  const record = await apiOf(node).local.get(key);
  if (record === undefined) return 'nothing';
  return record.version.tombstone ? 'tombstone' : new TextDecoder().decode(record.version.value);
}

test('every replica gets every write, not only the first W', () =>
  withCluster({}, async ({ world, nodes, owners }) => {
    assert.equal((await put(nodes[0], 'a')).kind, 'stored');
    await world.sleep(second);
    assert.deepEqual(await Promise.all(owners.map(held)), ['a', 'a', 'a']);
  }));

test('a replica that is down gets a hint although W was met, and the record when it is back', () =>
  withCluster({}, async ({ world, cluster, owners }) => {
    const [first, , last] = owners;
    kill(last);
    await world.sleep(second);
    assert.equal((await put(first, 'a')).kind, 'stored');
    await world.sleep(second);
    assert.equal(apiOf(first).hints().count, 1);
    assert.equal(await cluster.startAll(10 * second), true);
    assert.equal(await cluster.waitUntil(() => apiOf(first).hints().count === 0, 5 * second), true);
    assert.equal(await held(last), 'a');
  }));

test('a replica that hangs gets a hint at the deadline', () =>
  withCluster({}, async ({ world, owners }) => {
    const [first, , last] = owners;
    last.scope?.pause();
    assert.equal((await put(first, 'a')).kind, 'stored');
    assert.equal(apiOf(first).hints().count, 0);
    await world.sleep(3 * second);
    assert.equal(apiOf(first).hints().count, 1);
    last.scope?.resume();
    await world.sleep(12 * second);
    assert.equal(apiOf(first).hints().count, 0);
    assert.equal(await held(last), 'a');
  }));

test('writes stored on fallbacks can be read while the replicas are down', () =>
  withCluster({ quorumMode: 'sloppy', nodes: 5 }, async ({ world, owners, others }) => {
    kill(owners[0]);
    kill(owners[1]);
    await world.sleep(second);
    assert.equal((await put(others[0], 'a')).kind, 'stored');
    assert.equal(readText(await get(others[1])), 'a');
    assert.equal(readText(await get(owners[2])), 'a');
  }));

test('a fallback that holds nothing does not prove that a key is missing', () =>
  withCluster({ nodes: 5 }, async ({ world, owners, others }) => {
    assert.equal((await put(owners[0], 'a')).kind, 'stored');
    kill(owners[0]);
    kill(owners[1]);
    await world.sleep(second);
    const outcome = await apiOf(others[0]).get({ key });
    assert.equal(outcome.kind, 'unavailable');
    assert.equal(outcome.answered, 1);
  }));

test('a write that misses its quorum is unknown, says how many acknowledged, and may surface', () =>
  withCluster({ quorumMode: 'sloppy' }, async ({ world, cluster, owners }) => {
    kill(owners[1]);
    kill(owners[2]);
    await world.sleep(second);
    const outcome = await put(owners[0], 'a');
    assert.ok(outcome.kind === 'unknown' && outcome.code === 'QUORUM_NOT_MET');
    assert.deepEqual([outcome.acknowledged, outcome.required], [1, 2]);
    assert.equal((await get(owners[0])).kind, 'unavailable');
    assert.equal(await cluster.startAll(10 * second), true);
    await world.sleep(3 * second);
    assert.equal(readText(await get(owners[1])), 'a');
  }));

test('under a strict quorum, a hint does not make up for a replica', () =>
  withCluster({ nodes: 5, quorumMode: 'strict' }, async ({ world, owners, others }) => {
    kill(owners[0]);
    await world.sleep(second);
    const outcome = await apiOf(others[0]).put({ key, value: bytes('a'), w: 3 });
    assert.ok(outcome.kind === 'unknown' && outcome.acknowledged === 2);
  }));

test('a request may be strict in a sloppy cluster, and sloppy in a strict one', async () => {
  for (const quorumMode of ['sloppy', 'strict'] as const) {
    await withCluster({ nodes: 5, quorumMode }, async ({ world, owners, others }) => {
      kill(owners[0]);
      kill(owners[1]);
      await world.sleep(second);
      const node = apiOf(others[0]);
      const value = bytes('a');
      assert.equal((await node.put({ key, value, quorumMode: 'sloppy' })).kind, 'stored');
      assert.equal(readText(await node.get({ key, quorumMode: 'sloppy' })), 'a');
      const strictly = await node.put({ key, value, quorumMode: 'strict' });
      assert.equal(strictly.kind, 'refused');
      const outcome = await node.get({ key, quorumMode: 'strict' });
      assert.ok(outcome.kind === 'unavailable' && outcome.answered === 1, outcome.kind);
      const deleted = await node.delete({ key, quorumMode: 'strict' });
      assert.equal(deleted.kind, 'refused');
    });
  }
});

test('a version that fewer than R hold is written back before a read shows it', () =>
  withCluster({}, async ({ cluster, owners }) => {
    const [first, second_, third] = owners;
    const node = apiOf(first);
    // Only the first replica has the write, as if its coordinator had died halfway.
    await node.local.put({
      key,
      value: bytes('half'),
      wallMs: first.hardware.wallMs(),
      counter: 1,
      writerId: node.id,
      deleted: false,
    });
    assert.equal(readText(await get(first)), 'half');
    const copies = [await held(second_), await held(third)];
    assert.ok(copies.includes('half'), 'by the time of the answer a second owner holds it');
    kill(first);
    await cluster.waitUntil(() => apiOf(second_).readiness().message.includes('down'), 5 * second);
    assert.equal(readText(await get(third)), 'half');
  }));

test('reads find and repair a lagging replica, even if no quorum needs it', () =>
  withCluster({}, async ({ world, owners }) => {
    const [first, second_, third] = owners;
    const fields = { key, value: bytes('new'), counter: 0, writerId: 'n1', deleted: false };
    const wallMs = first.hardware.wallMs();
    await apiOf(first).local.put({ ...fields, wallMs });
    await apiOf(second_).local.put({ ...fields, wallMs });
    for (let read = 0; read < 300; read++) await apiOf(first).get({ key, r: 1 });
    await world.sleep(second);
    assert.equal(await held(third), 'new');
  }));

test('a hint stays until its replica has acknowledged the record', () =>
  withCluster({}, async ({ world, cluster, owners }) => {
    const [first, , last] = owners;
    kill(last);
    await world.sleep(second);
    await put(first, 'a');
    await world.sleep(second);
    // The replica is back and its messages arrive, but it receives nothing.
    const deaf = { ...healthyLink, lossPerMillion: 1_000_000 };
    cluster.network.setLink(first.id, last.id, deaf);
    cluster.start(last);
    await world.sleep(20 * second);
    assert.equal(apiOf(first).hints().count, 1);
    cluster.network.setLink(first.id, last.id, undefined);
    assert.equal(await cluster.waitUntil(() => apiOf(first).hints().count === 0, 15 * second), true);
    assert.equal(await held(last), 'a');
  }));

test('a delete outlives the replica that missed it', () =>
  withCluster({}, async ({ world, cluster, owners }) => {
    await put(owners[0], 'a');
    await world.sleep(second);
    kill(owners[2]);
    await world.sleep(second);
    assert.equal((await apiOf(owners[0]).delete({ key })).kind, 'stored');
    assert.equal(await cluster.startAll(10 * second), true);
    assert.equal(await cluster.waitUntil(() => apiOf(owners[2]).readiness().ready, 5 * second), true);
    assert.equal((await get(owners[2])).kind, 'missing');
    await world.sleep(3 * second);
    assert.equal(await held(owners[2]), 'tombstone');
    assert.equal((await get(owners[2])).kind, 'missing');
  }));

for (const [where, offsetMs] of [
  ['ahead', 3_600_000],
  ['behind', -3_600_000],
] as const) {
  test(`a node whose clock is an hour ${where} uses the cluster time: the later write wins`, () =>
    withCluster({ nodes: 5, clockOffsetMs: (id) => (id === 'n3' ? offsetMs : 0) }, async ({ nodes }) => {
      const [n1, , n3] = nodes;
      for (const [node, value] of [
        [n1, 'a'],
        [n3, 'b'],
        [n1, 'c'],
      ] as const) {
        assert.equal((await put(node, value)).kind, 'stored');
        for (const reader of nodes) assert.equal(readText(await get(reader)), value);
      }
      const health = apiOf(n3).health();
      assert.equal(!health.ok && health.code, offsetMs > 0 ? 'CLOCK_AHEAD' : 'CLOCK_BEHIND');
      assert.equal(apiOf(n3).readiness().ready, true);
    }));
}

test('timestamps that a lone node took from a clock an hour ahead block only that node', () =>
  withCluster({ quorumMode: 'sloppy' }, async ({ world, cluster, nodes }) => {
    const [n1, n2, n3] = nodes;
    for (const node of nodes) kill(node);
    n3.hardware.jump(3_600_000);
    cluster.start(n3);
    await world.sleep(4 * second);
    assert.equal((await apiOf(n3).put({ key, value: bytes('alone'), w: 1 })).kind, 'stored');
    n3.hardware.jump(-3_600_000);
    await cluster.startAll(10 * second);
    await world.sleep(3 * second);
    assert.equal((await put(n1, 'a')).kind, 'stored');
    const outcome = await put(n3, 'b');
    assert.equal(outcome.kind === 'refused' && outcome.code, 'CLOCK_AHEAD');
    const { read, write } = apiOf(n3).readiness();
    assert.deepEqual({ read, write }, { read: true, write: false });
    assert.equal(readText(await get(n2)), 'a');
    // The other clocks reach that hour, so the node can write again.
    for (const node of nodes) node.hardware.jump(3_600_000);
    await world.sleep(5 * second);
    assert.equal((await put(n3, 'c')).kind, 'stored');
  }));

test('a node that has just started makes clients wait for its peers, and refuses requests that need them', () =>
  withCluster({}, async ({ world, cluster, nodes }) => {
    const [n1, n2, n3] = nodes;
    for (let restart = 0; restart < 3; restart++) {
      kill(n1);
      await cluster.waitUntil(() => !n1.isServing, second);
      cluster.start(n1);
      assert.equal(await cluster.waitUntil(() => n1.isServing, 10 * second), true);
      assert.equal((await put(n1, 'a')).kind, 'stored');
      assert.equal(readText(await get(n1)), 'a');
    }
    for (const node of [n1, n2, n3]) kill(node);
    cluster.start(n1);
    assert.equal(await cluster.waitUntil(() => n1.isServing, 10 * second), true);
    const alone = apiOf(n1).get({ key, r: 1, timeoutMs: 5_000 });
    for (let attempt = 0; attempt < 4; attempt++) {
      const outcome = await put(n1, 'b');
      assert.ok(outcome.kind === 'refused' && outcome.code === 'NOT_READY');
      assert.match(
        outcome.message,
        /^n1 has not reached n2, n3 since it started; the request was not executed/,
      );
      await world.sleep(second);
    }
    assert.equal(readText(await alone), 'a', 'it needed nobody else, so it only had to wait');
    assert.equal(await held(n1), 'a');
    assert.equal(
      (await apiOf(n1).put({ key, value: bytes('c'), w: 1 })).kind,
      'stored',
      'alone it does what it can',
    );
  }));

test('nodes whose disks were all full become ready once there is space, even without writes [slow]', () =>
  withCluster({}, async ({ world, cluster }) => {
    const { nodes } = cluster;
    const canWrite = (): boolean => nodes.every((node) => apiOf(node).readiness().write);
    assert.equal((await put(nodes[0], 'a')).kind, 'stored');
    for (const { disk } of nodes) disk.capacityBytes = disk.usedBytes;
    // More than the log has space for.
    assert.notEqual((await put(nodes[0], 'b'.repeat(70_000))).kind, 'stored');
    await world.sleep(3 * second);
    assert.equal(canWrite(), false);
    assert.ok(nodes.every((node) => apiOf(node).readiness().ready));
    for (const { disk } of nodes) disk.capacityBytes = Number.POSITIVE_INFINITY;
    assert.equal(await cluster.waitUntil(canWrite, 5 * second), true);
    assert.equal((await put(nodes[0], 'c')).kind, 'stored');
  }));

test('readiness reports whether a read and a write through the node would succeed [slow]', () =>
  withCluster({ quorumMode: 'sloppy' }, async ({ world, cluster, nodes }) => {
    const [n1, n2, n3] = nodes;
    const ready = (): string => {
      const { read, write } = apiOf(n1).readiness();
      return `read ${read}, write ${write}`;
    };
    const outcomes = async (): Promise<string> => {
      const read = (await get(n1)).kind !== 'unavailable';
      return `read ${read}, write ${(await put(n1, 'a')).kind === 'stored'}`;
    };
    assert.equal((await put(n1, 'a')).kind, 'stored');
    assert.equal(ready(), 'read true, write true');

    // Only the file with the clock's bound can't be written.
    n1.disk.failNext({ operation: 'write', pathIncludes: 'node', code: 'DISK_FULL', times: Infinity });
    await world.sleep(2 * second);
    await put(n1, 'b');
    const health = apiOf(n1).health();
    assert.equal(!health.ok && health.code, 'DISK_FULL');
    assert.deepEqual([ready(), await outcomes()], ['read true, write false', 'read true, write false']);
    n1.disk.clearFaults();
    await world.sleep(2 * second);
    assert.deepEqual([apiOf(n1).health().ok, ready()], [true, 'read true, write true']);

    // One node is down, and another has lost its disk. Only one node is left that is authoritative for its records.
    kill(n3);
    n2.replaceDisk();
    cluster.start(n2);
    await cluster.waitUntil(() => n2.isServing, 10 * second);
    await world.sleep(5 * second);
    assert.deepEqual([ready(), await outcomes()], ['read false, write true', 'read false, write true']);
  }));

test('a timestamp of the year 9999 is refused and not adopted', () =>
  withCluster({}, async ({ owners }) => {
    const node = apiOf(owners[0]);
    const farAhead = {
      key,
      value: bytes('x'),
      wallMs: Date.UTC(9999, 0, 1),
      counter: 0,
      writerId: node.id,
      deleted: false,
    };
    await assert.rejects(node.local.put(farAhead), { code: 'CLOCK_SKEW' });
    const outcome = await put(owners[0], 'a');
    assert.ok(outcome.kind === 'stored' && outcome.dot.wallMs < Date.UTC(2031, 0, 1));
  }));

test('a sloppy write with the context of what it replaces wins, however slow the clock of its coordinator', () =>
  // A clock with a larger offset would be outvoted.
  withCluster(
    { quorumMode: 'sloppy', clockOffsetMs: (id) => (id === 'n1' ? 200 : 0) },
    async ({ cluster, nodes }) => {
      const [n1, n2] = nodes;
      // This write saves the second coordinator's clock bound, so its next write gets its timestamp immediately.
      await apiOf(n2).put({ key: bytes('other'), value: bytes('x') });
      // That coordinator never sees the first write, so only the context can advance its clock.
      cluster.network.block('n1' as NodeId, 'n2' as NodeId, 'hold');
      cluster.network.block('n3' as NodeId, 'n2' as NodeId, 'hold');
      const first = await put(n1, 'a');
      assert.ok(first.kind === 'stored');
      const writing = apiOf(n2).put({ key, value: bytes('b'), context: first.dot });
      cluster.network.heal();
      assert.equal((await writing).kind, 'stored');
      assert.equal(readText(await get(n1)), 'b');
    },
  ));

test('a write whose context is too far ahead is refused, and not stored below it', () =>
  withCluster({}, async ({ nodes: [n1] }) => {
    const context = { wallMs: apiOf(n1).wallNow() + 3_600_000, counter: 0, actor: 'n2' };
    const outcome = await apiOf(n1).put({ key, value: bytes('a'), context });
    assert.equal(outcome.kind === 'refused' && outcome.code, 'CLOCK_SKEW');
    assert.equal(readText(await get(n1)), 'missing');
  }));

test('a read continues when the replica that it asked first falls silent', () =>
  withCluster({ nodes: 5 }, async ({ world, owners, others }) => {
    await put(owners[0], 'a');
    owners[0]?.scope?.pause();
    const startMicros = world.scheduler.nowMicros;
    assert.equal(readText(await get(others[0])), 'a');
    assert.ok(world.scheduler.nowMicros - startMicros < second / 2, 'and does not wait for its timeout');
    owners[0]?.scope?.resume();
  }));

test('a hint for a non-member is refused, and so is a record that the node does not own', () =>
  withCluster({ nodes: 5 }, async ({ owners, others }) => {
    const fields = { key, value: bytes('x'), wallMs: 1, counter: 0, writerId: 'n1', deleted: false };
    await assert.rejects(apiOf(owners[0]).local.put(fields, 'n99'), { code: 'UNKNOWN_NODE' });
    await assert.rejects(apiOf(others[0]).local.put(fields), { code: 'NOT_OWNER' });
    await assert.rejects(apiOf(owners[0]).local.put({ ...fields, writerId: 'stranger' }), {
      code: 'UNKNOWN_NODE',
    });
  }));

test('quorums out of range, empty and oversized keys are refused before anything is written', () =>
  withCluster({}, async ({ owners }) => {
    const node = apiOf(owners[0]);
    const value = bytes('x');
    const codes: string[] = [];
    for (const request of [
      { key, value, w: 4 },
      { key, value, w: 0 },
      { key: new Uint8Array(0), value },
      { key: new Uint8Array(5_000), value },
      { key, value: new Uint8Array(1024 * 1024 + 1) },
    ]) {
      const outcome = await node.put(request);
      assert.ok(outcome.kind === 'refused');
      codes.push(outcome.code);
    }
    assert.deepEqual(codes, [
      'BAD_REQUEST',
      'BAD_REQUEST',
      'MISSING_KEY',
      'KEY_TOO_LARGE',
      'VALUE_TOO_LARGE',
    ]);
    assert.equal(await held(owners[0]), 'nothing');
  }));

test('a stopped node leaves hints for the writes that its peers had not acknowledged', () =>
  withCluster({}, async ({ world, cluster, owners }) => {
    const [first, , last] = owners;
    last.scope?.pause();
    assert.equal((await put(first, 'a')).kind, 'stored');
    await first.stop();
    assert.equal(await cluster.waitUntil(() => !first.isRunning, 5 * second), true);
    last.scope?.resume();
    await world.sleep(5 * second);
    assert.equal(await cluster.startAll(10 * second), true);
    await world.sleep(5 * second);
    assert.equal(await held(last), 'a');
  }));
