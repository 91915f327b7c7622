/** The delivery of hints when their target is back, on a simulated cluster of real nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from '../../core/bytes/crc32.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import {
  keyOf,
  withSimCluster,
  second,
  someValue,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';

const value = someValue;

/** The third node is away while these keys are written through the first. */
async function writeWithoutThird({ node, machine, world }: SimHarness, keys: number): Promise<void> {
  machine(3).crash({ kind: 'killed', unsynced: 'lose' });
  await world.sleep(second);
  const writes = Array.from({ length: keys }, (_, index) => node(1).put({ key: keyOf(index), value }));
  for (const { kind } of await Promise.all(writes)) assert.equal(kind, 'stored');
  await world.sleep(second / 10);
  assert.equal(node(1).hints().count, keys);
}

async function storedOnThird({ node }: SimHarness, keys: number): Promise<number> {
  const records = await Promise.all(
    Array.from({ length: keys }, (_, index) => node(3).local.get(keyOf(index))),
  );
  return records.filter((record) => record !== undefined).length;
}

async function startThird({ cluster, machine }: SimHarness): Promise<void> {
  cluster.start(machine(3));
  assert.equal(await cluster.waitUntil(() => machine(3).isServing, 5 * second), true);
}

test('51 writes that a replica missed reach it within two seconds of its return', () =>
  withSimCluster({}, async (harness) => {
    await writeWithoutThird(harness, 51);
    await startThird(harness);
    await harness.world.sleep(2 * second);
    assert.equal(await storedOnThird(harness, 51), 51);
    const { count, delivered } = harness.node(1).hints();
    assert.deepEqual({ count, delivered }, { count: 0, delivered: 51 });
  }));

test('hints are sent in batches', () =>
  withSimCluster({}, async (harness) => {
    await writeWithoutThird(harness, 600);
    await startThird(harness);
    const { network } = harness.cluster;
    const framesBefore = network.framesSent;
    assert.equal(
      await harness.cluster.waitUntil(() => harness.node(1).hints().count === 0, 5 * second),
      true,
    );
    assert.equal(await storedOnThird(harness, 600), 600);
    const frames = network.framesSent - framesBefore;
    assert.ok(frames < 150, `${frames} frames, heartbeats included`);
  }));

test('a holder that dies in the middle of a handover later delivers the remaining hints [slow]', () =>
  withSimCluster({}, async (harness) => {
    await writeWithoutThird(harness, 1_000);
    await startThird(harness);
    const hasStarted = (): boolean => harness.node(1).hints().delivered > 0;
    assert.equal(await harness.cluster.waitUntil(hasStarted, 5 * second), true);
    harness.machine(1).crash({ kind: 'powerLost', unsynced: 'lose' });
    assert.ok((await storedOnThird(harness, 1_000)) < 1_000);
    assert.equal(await harness.cluster.startAll(5 * second), true);
    assert.equal(
      await harness.cluster.waitUntil(() => harness.node(1).hints().count === 0, 15 * second),
      true,
    );
    assert.equal(await storedOnThird(harness, 1_000), 1_000);
  }));

test('a slow target gets smaller batches [slow]', () =>
  withSimCluster({}, async (harness) => {
    await writeWithoutThird(harness, 300);
    harness.slowDown(3, 400);
    await startThird(harness);
    assert.equal(
      await harness.cluster.waitUntil(() => harness.node(1).hints().count < 300, 5 * second),
      true,
    );
    const { cluster, node } = harness;
    let before = node(1).hints().count;
    let largestAtOnce = 0;
    while (before > 0) {
      const leftBefore = before;
      assert.equal(await cluster.waitUntil(() => node(1).hints().count < leftBefore, 5 * second), true);
      before = node(1).hints().count;
      largestAtOnce = Math.max(largestAtOnce, leftBefore - before);
    }
    assert.ok(largestAtOnce <= replicaLimits.hintReplayBatchStart, String(largestAtOnce));
    assert.equal(await storedOnThird(harness, 300), 300);
  }));

test('a hint that its target refuses stays, although others of its batch are delivered', () =>
  withSimCluster({}, async (harness) => {
    const { node, machine, world } = harness;
    machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await world.sleep(second);
    await node(1).put({ key: keyOf(0), value });
    const dot = { wallMs: node(1).wallNow() + 60_000, counter: 0, actor: 'n1.aaaaaa' };
    const ahead = encodeRecord({ key: keyOf(1), value, dot }, crc32, murmur3);
    await machine(1).store?.putHint(machine(3).id, ahead);
    await startThird(harness);
    await world.sleep(3 * second);
    assert.equal(await storedOnThird(harness, 2), 1);
    assert.equal(node(1).hints().count, 1);
    await world.sleep(60 * second);
    assert.equal(await harness.cluster.waitUntil(() => node(1).hints().count === 0, 15 * second), true);
    assert.equal(await storedOnThird(harness, 2), 2);
  }));

test('only the newest version of a key is kept as a hint [slow]', () =>
  withSimCluster({}, async (harness) => {
    await writeWithoutThird(harness, 1);
    for (let write = 0; write < 10; write++) await harness.node(1).put({ key: keyOf(0), value });
    await harness.world.sleep(second / 10);
    const { count, written } = harness.node(1).hints();
    assert.deepEqual({ count, written }, { count: 1, written: 11 });
  }));

test('reaching the size limit of hints is counted, and the writes are still acknowledged', () =>
  withSimCluster({ hintBytesPerTargetMax: 2_000 }, async ({ machine, node, world }) => {
    machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await world.sleep(second);
    for (let index = 0; index < 50; index++) {
      assert.equal((await node(1).put({ key: keyOf(index), value })).kind, 'stored');
    }
    await world.sleep(second / 10);
    const { count, bytes, full, refused } = node(1).hints();
    assert.ok(count > 10 && bytes <= 2_000, `${count} hints of ${bytes} bytes`);
    assert.deepEqual([full, refused], [50 - count, 50 - count]);
  }));
