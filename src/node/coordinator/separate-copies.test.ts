/** Which copies of a write count towards its quorum: one per machine, and any that a fallback can store. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  bytes,
  keyOf,
  kill,
  withSimCluster,
  second,
  someValue,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';

const keys = Array.from({ length: 24 }, (_, at) => keyOf(at));

async function killAll(harness: SimHarness, numbers: readonly number[]): Promise<void> {
  for (const number of numbers) kill(harness.machine(number));
  await harness.world.sleep(5 * second);
}

async function outcomesAt(
  harness: SimHarness,
  numbers: readonly number[],
  written = keys,
): Promise<readonly string[]> {
  const writes = written.map((key, at) =>
    harness.node(numbers[at % numbers.length] ?? 1).put({ key, value: someValue }),
  );
  return [...new Set((await Promise.all(writes)).map(({ kind }) => kind))];
}

for (const [nodes, workers] of [
  [3, 2],
  [5, 3],
] as const) {
  test(`the workers of one of ${nodes} machines acknowledge no write alone`, () =>
    withSimCluster({ quorumMode: 'sloppy', nodes: nodes * workers, workers }, async (harness) => {
      await killAll(
        harness,
        Array.from({ length: (nodes - 1) * workers }, (_, at) => workers + 1 + at),
      );
      assert.deepEqual(await outcomesAt(harness, [1, 2]), ['unknown']);
    }));
}

test('two of five machines acknowledge every write, and each of them holds it [slow]', () =>
  withSimCluster({ quorumMode: 'sloppy', nodes: 10, workers: 2 }, async (harness) => {
    await killAll(harness, [5, 6, 7, 8, 9, 10]);
    assert.deepEqual(await outcomesAt(harness, [1, 2, 3, 4]), ['stored']);
    for (const number of [1, 2]) harness.machine(number).replaceDisk();
    await harness.cluster.startAll(10 * second);
    await harness.world.sleep(30 * second);
    for (const key of keys) assert.equal((await harness.node(5).get({ key })).kind, 'found');
  }));

test('with exactly N machines, no worker stands in for a replica', () =>
  withSimCluster({ quorumMode: 'sloppy', nodes: 6, workers: 2 }, async (harness) => {
    const key = bytes('key');
    assert.deepEqual(await outcomesAt(harness, [1], [key]), ['stored']);
    const owners = harness
      .node(1)
      .placementOf(key)
      .owners.map((id) => Number(id.slice(1)));
    const [kept = 1, ...down] = owners;
    await killAll(harness, down);
    assert.deepEqual(await outcomesAt(harness, [kept], [key]), ['unknown']);
    assert.equal((await harness.node(kept).get({ key })).kind, 'unavailable');
  }));

test('empty machines report no key as missing while the workers of another machine may hold it', () =>
  withSimCluster({ quorumMode: 'sloppy', nodes: 6, workers: 2, started: 4, seed: 1 }, async (harness) => {
    await harness.world.sleep(12 * second);
    for (const key of keys) assert.equal((await harness.node(1).get({ key })).kind, 'unavailable');
  }));

test('readiness counts the workers of a machine as one copy of a write', () =>
  withSimCluster({ quorumMode: 'sloppy', nodes: 6, workers: 2 }, async (harness) => {
    await killAll(harness, [5, 6]);
    assert.equal(harness.node(1).readiness().write, true);
    await killAll(harness, [3, 4]);
    assert.equal(harness.node(1).readiness().write, false);
  }));

test('with fewer machines than N, workers count as copies', () =>
  withSimCluster({ quorumMode: 'sloppy', nodes: 4, workers: 2 }, async (harness) => {
    await killAll(harness, [3, 4]);
    assert.deepEqual(await outcomesAt(harness, [1, 2]), ['stored']);
  }));

for (const coordinator of [1, 2]) {
  test(`a fallback whose hints for one replica are at their limit stores a hint for another, through n${coordinator} [slow]`, () =>
    withSimCluster({ quorumMode: 'sloppy', nodes: 4, hintBytesPerTargetMax: 20_000 }, async (harness) => {
      const ownedBy = (owners: string): Uint8Array[] =>
        Array.from({ length: 400 }, (_, at) => keyOf(at)).filter(
          (key) => harness.node(1).placementOf(key).owners.toSorted().join() === owners,
        );
      const wanted = ownedBy('n1,n3,n4');
      await killAll(harness, [3]);
      for (const key of wanted.slice(20)) await harness.node(1).put({ key, value: new Uint8Array(1_000) });
      assert.ok(harness.node(2).hints().full > 0);
      await killAll(harness, [4]);
      for (const key of wanted.slice(0, 10)) {
        const written = await harness.node(coordinator).put({ key, value: new Uint8Array(1_000) });
        assert.equal(written.kind, 'stored');
      }
    }));
}
