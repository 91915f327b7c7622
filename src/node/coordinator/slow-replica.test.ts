/** The cost of a slow, silent or overloaded replica for the others, on a simulated cluster of real nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { replicaLimits } from '../base/replica-limits.ts';
import type { NodeApi } from '../node-api.ts';
import {
  keyOf,
  withSimCluster,
  second,
  someValue,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';

const value = someValue;

/** Reads, four at a time, through a node that owns every key. Returns how long each read took. */
async function readFor({ world, timeMs }: SimHarness, node: NodeApi, durationMs: number): Promise<number[]> {
  const untilMicros = world.scheduler.nowMicros + durationMs * 1000;
  const tookMs: number[] = [];
  const client = async (first: number): Promise<void> => {
    for (let index = first; world.scheduler.nowMicros < untilMicros; index += 4) {
      tookMs.push(
        await timeMs(async () => {
          const { kind } = await node.get({ key: keyOf(index % 20) });
          assert.equal(kind, 'found');
        }),
      );
      await world.sleep(5_000);
    }
  };
  await Promise.all([0, 1, 2, 3].map(client));
  return tookMs;
}

async function putAll(node: NodeApi, count = 20): Promise<void> {
  for (let index = 0; index < count; index++) {
    assert.equal((await node.put({ key: keyOf(index), value })).kind, 'stored');
  }
}

test('a slow replica costs a few slow reads, makes no write wait, and gets no hint', () =>
  withSimCluster({}, async (harness) => {
    const node = harness.node(1);
    await putAll(node);
    await readFor(harness, node, 500);
    harness.slowDown(3, 500);
    const atFirst = await readFor(harness, node, 1_000);
    assert.ok(atFirst.filter((ms) => ms > 60).length <= 8, atFirst.filter((ms) => ms > 60).join());
    assert.equal(node.peers().find(({ id }) => id === 'n3')?.suspect, true);
    const later = await readFor(harness, node, 2_000);
    assert.ok(later.length > 500 && later.every((ms) => ms < 20), `${Math.max(...later)} ms`);
    assert.ok((await harness.timeMs(() => putAll(node))) / 20 < 20);
    await harness.world.sleep(5 * second);
    assert.equal(node.hints().written, 0);
  }));

test('a replica that falls silent costs a few slow reads before it counts as down', () =>
  withSimCluster({}, async (harness) => {
    const node = harness.node(1);
    await putAll(node);
    await readFor(harness, node, 500);
    const others = [harness.machine(1).id, harness.machine(2).id];
    harness.cluster.network.partition(others, [harness.machine(3).id]);
    const tookMs = await readFor(harness, node, 1_000);
    assert.equal(node.peers().find(({ id }) => id === 'n3')?.up, true);
    assert.ok(tookMs.filter((ms) => ms > 10).length <= 12, tookMs.filter((ms) => ms > 10).join());
    assert.ok(
      tookMs.every((ms) => ms < 100),
      `${Math.max(...tookMs)} ms`,
    );
  }));

test('a replica that is fast again is no longer suspect after two seconds, without any read', () =>
  withSimCluster({}, async (harness) => {
    const node = harness.node(1);
    await putAll(node);
    harness.slowDown(3, 500);
    await readFor(harness, node, 1_000);
    const suspects = (): boolean[] => node.peers().map(({ suspect }) => suspect);
    assert.deepEqual(suspects(), [false, true]);
    harness.slowDown(3, 0);
    await harness.world.sleep(2 * second);
    assert.deepEqual(suspects(), [false, false]);
  }));

test('a node that has stalled suspects no peer', () =>
  withSimCluster({}, async (harness) => {
    const node = harness.node(1);
    await putAll(node);
    await readFor(harness, node, 500);
    const reading = readFor(harness, node, 4_000);
    await harness.world.sleep(second);
    harness.machine(1).scope?.pause();
    await harness.world.sleep(second);
    harness.machine(1).scope?.resume();
    await reading;
    assert.equal(node.counters()['peers.suspected'], undefined);
  }));

test('an acknowledgement that comes after the deadline cancels the hint', () =>
  withSimCluster({ timing: { requestTimeoutMs: 400 } }, async (harness) => {
    const node = harness.node(1);
    harness.slowDown(3, 600);
    await putAll(node, 5);
    await harness.world.sleep(second);
    const { count, written, cancelled, delivered } = node.hints();
    assert.deepEqual(
      { count, written, cancelled, delivered },
      { count: 0, written: 5, cancelled: 5, delivered: 0 },
    );
  }));

test('a refusal that comes after the deadline leaves the hint where it is', () =>
  withSimCluster({ timing: { requestTimeoutMs: 400 } }, async (harness) => {
    const node = harness.node(1);
    harness.machine(3).disk.failNext({ operation: 'write', code: 'DISK_FULL', times: Infinity });
    harness.slowDown(3, 600);
    await node.put({ key: keyOf(1), value });
    await harness.world.sleep(5 * second);
    assert.deepEqual([node.hints().count, node.hints().cancelled], [1, 0]);
  }));

test('a short client timeout causes no hint for a replica that answers within the normal timeout', () =>
  withSimCluster({}, async (harness) => {
    const node = harness.node(1);
    harness.slowDown(3, 500);
    const { kind } = await node.put({ key: keyOf(1), value, w: 3, timeoutMs: 50 });
    assert.equal(kind, 'unknown');
    await harness.world.sleep(3 * second);
    assert.equal(node.hints().written, 0);
  }));

test('a replica that is up but always times out gets hints at a limited rate', () =>
  withSimCluster({ timing: { requestTimeoutMs: 200 } }, async (harness) => {
    const node = harness.node(1);
    harness.slowDown(3, 5_000);
    const writes = replicaLimits.hintsPerSecondWhileUp + 200;
    const outcomes = await Promise.all(
      Array.from({ length: writes }, (_, index) => node.put({ key: keyOf(index), value })),
    );
    assert.ok(outcomes.every(({ kind }) => kind === 'stored'));
    await harness.world.sleep(second / 2);
    const { count, skipped } = node.hints();
    assert.equal(count + skipped, writes);
    assert.ok(skipped > 100, String(skipped));
  }));

test('a replica that went down gets a hint for every write that it missed, at any rate', () =>
  withSimCluster({}, async (harness) => {
    const others = [harness.machine(1).id, harness.machine(2).id];
    // The replica still counts as up when the writes are sent, but no longer when they time out.
    harness.cluster.network.partition(others, [harness.machine(3).id]);
    const node = harness.node(1);
    const writes = replicaLimits.hintsPerSecondWhileUp + 200;
    await Promise.all(Array.from({ length: writes }, (_, index) => node.put({ key: keyOf(index), value })));
    assert.equal(node.hints().written, 0);
    await harness.world.sleep(3 * second);
    assert.equal(node.hints().count, writes);
  }));

test('with hinted handoff switched off no hint is kept, and writes are still acknowledged', () =>
  withSimCluster({ hintedHandoff: false }, async (harness) => {
    harness.machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await harness.world.sleep(second);
    await putAll(harness.node(1));
    await harness.world.sleep(3 * second);
    assert.equal(harness.node(1).hints().written, 0);
  }));
