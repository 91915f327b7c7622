/** Atomic reads of keys that are written all the time. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytes, keyOf, withSimCluster } from '../../../test/support/node/sim-harness.ts';
import { first, withTwoRegions } from '../../../test/support/sim/two-regions.ts';
import type { SimCluster } from '../../sim/sim-cluster.ts';
import type { NodeApi } from '../node-api.ts';
import { withPages } from '../pages/tree-pages.ts';
import type { CurrentValue, KeyMutation } from '../requests/api/update-request.ts';

const keys = Array.from({ length: 8 }, (_, index) => keyOf(index));
const quietKey = bytes('quiet');

const toNumber = (current: CurrentValue | undefined): number =>
  Number(new TextDecoder().decode(current?.value));

/** Increments the keys in one atomic update. */
function increment(api: NodeApi, counters: readonly Uint8Array[], valueBytes = 0): Promise<unknown> {
  return api.updateKeys({
    key: counters[0] ?? assert.fail(),
    keys: counters.slice(1),
    decide: (values) => ({
      mutations: counters.map((key): KeyMutation => ({
        key,
        mutation: { kind: 'put', value: bytes(String(toNumber(values(key)) + 1).padEnd(valueBytes)) },
      })),
      result: undefined,
    }),
  });
}

/** Reads the keys together with `quietKey`. The keys that are not declared are discovered during the read. */
async function readNumbers(
  api: NodeApi,
  readKeys: readonly Uint8Array[],
  declared = readKeys,
): Promise<readonly number[]> {
  const read = await api.readSnapshot({ key: quietKey, keys: declared });
  assert.equal(read.kind, 'read');
  const numbers = await withPages(read.pages, () => readKeys.map((key) => toNumber(read.stored(key))));
  return numbers?.result ?? assert.fail('the read did not finish');
}

function delayMessages({ network }: SimCluster, micros: number): void {
  network.conditions = { ...network.conditions, delayMicrosMin: micros, delayMicrosMax: micros + 500 };
}

/** Runs `action` while each writer repeats its write. */
async function whileWriting(
  writers: readonly (() => Promise<unknown>)[],
  action: () => Promise<unknown>,
): Promise<void> {
  const state = { isDone: false };
  await Promise.all(writers.map((write) => write()));
  const loops = writers.map(async (write) => {
    while (!state.isDone) await write();
  });
  await action().finally(() => (state.isDone = true));
  await Promise.all(loops);
}

for (const [title, counters, valueBytes] of [
  ['counters', keys, 0],
  ['key groups of several pages', keys.map((_, index) => bytes(`{${index}}count`)), 5_000],
] as const) {
  test(`a read of eight busy ${title} sees one moment, declared or not, and writes no quiet key [slow]`, () =>
    withSimCluster({ nodes: 5, groups: ['{}'] }, async (harness) => {
      const { node } = harness;
      await node(1).put({ key: quietKey, value: bytes('1') });
      delayMessages(harness.cluster, 2_000);
      const writers = [0, 2, 4, 6].map(
        (at) => () => increment(node(1), counters.slice(at, at + 2), valueBytes),
      );
      await whileWriting(writers, async () => {
        for (const declared of [counters, []]) {
          const numbers = await readNumbers(node(2), counters, declared);
          assert.ok(
            numbers.every((number, index) => number > 0 && number === numbers[index ^ 1]),
            numbers.join(),
          );
        }
      });
      assert.ok(![1, 2, 3, 4, 5].some((number) => node(number).isUnderConsensus(quietKey)));
    }));
}

for (const [title, busyKeys, isUnderConsensus] of [
  ['one key with constant plain writes is read without consensus', keys.slice(0, 1), false],
  ['several keys with constant plain writes are read by a round at last', keys.slice(0, 3), true],
] as const) {
  test(title, () =>
    withSimCluster({ nodes: 5 }, async (harness) => {
      const { node } = harness;
      delayMessages(harness.cluster, 25_000);
      let count = 0;
      const writers = [...busyKeys, ...busyKeys].map(
        (key) => () => node(1).put({ key, value: bytes(String(++count)) }),
      );
      await whileWriting(writers, async () => {
        const numbers = await readNumbers(node(2), busyKeys);
        assert.ok(numbers.every((number) => number > 0));
      });
      assert.equal(
        busyKeys.some((key) => node(1).isUnderConsensus(key)),
        isUnderConsensus,
      );
    }),
  );
}

test('a read of busy counters finishes outside their home region [slow]', () =>
  withTwoRegions({}, async ({ eu, us, world, join }) => {
    await join();
    delayMessages(us, 25_000);
    const writers = keys.map((key) => () => increment(first(eu), [key]));
    await whileWriting(writers, async () => {
      await world.sleep(300_000);
      assert.ok((await readNumbers(first(us), keys)).every((number) => number > 0));
    });
  }));

test('a wide read is not refused for waiting behind its own keys [slow]', () =>
  withSimCluster({}, async ({ node, slowDown }) => {
    slowDown(1, 400);
    const wideKeys = Array.from({ length: 999 }, (_, index) => keyOf(index));
    assert.equal((await node(1).readSnapshot({ key: quietKey, keys: wideKeys })).kind, 'read');
  }));

test('a snapshot takes one round trip, unless this node has stored a new version meanwhile', () =>
  withSimCluster({}, async (harness) => {
    const { node, world } = harness;
    const counters = keys.slice(0, 2);
    for (const key of counters) await node(1).put({ key, value: bytes('1') });
    for (const key of counters) await increment(node(2), [key]);
    await world.sleep(2_000_000);
    delayMessages(harness.cluster, 20_000);
    assert.ok((await harness.timeMs(() => readNumbers(node(1), counters))) < 50);
    // The update reaches n1 after its own read, and the peer after the peer's.
    const reading = readNumbers(node(1), counters);
    await world.sleep(10_000);
    await increment(node(2), counters.slice(0, 1));
    assert.deepEqual(await reading, [3, 2]);
  }));
