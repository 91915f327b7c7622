/** The old disk of a dropped node resurrects no deleted key, and discards its data only while a remaining member has it. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { numbersTo, put, start } from '../../../../test/support/replica/older-data.ts';
import {
  assertRejoined,
  manyKeys,
  listApart,
  longSeconds,
  relist,
  runWith,
  withFastFloors,
} from '../../../../test/support/replica/shrunk-cluster.ts';
import { bytes, second, type SimHarness } from '../../../../test/support/replica/sim-harness.ts';
import { sweep } from '../../../../test/support/sweeps.ts';
import { ClusterFile } from '../../../storage/node-files/cluster-file.ts';

/** Deletes keys while the cluster is shrunk, and waits until their tombstones are purged. Returns the values of all keys. */
async function deleteWhileShrunk(
  harness: SimHarness,
  shrunk: number,
  ageSeconds = 5,
): Promise<Record<string, string>> {
  const keys = numbersTo(120).map((number) => `key${number}`);
  const values = Object.fromEntries(keys.map((key) => [key, 'old']));
  await put(harness, 1, values);
  await harness.world.sleep(ageSeconds * second);
  await runWith(harness, shrunk, 30);
  for (const key of keys.slice(0, 60)) {
    await harness.node(1).delete({ key: bytes(key) });
    values[key] = 'missing';
  }
  await put(harness, 1, Object.fromEntries(keys.slice(90).map((key) => [key, (values[key] = 'new')])));
  await harness.world.sleep(longSeconds * second);
  return values;
}

for (const [before, shrunk, after] of sweep([
  [3, 1, 5],
  [4, 3, 7],
  [7, 6, 7],
] as const)) {
  for (const startsLast of sweep([false, true])) {
    test(`old disks resurrect no key if ${before} nodes become ${shrunk} and then ${after}, ${startsLast ? 'and start before the others' : 'started together'} [slow]`, () =>
      withFastFloors({ nodes: before }, async (harness) => {
        const values = await deleteWhileShrunk(harness, shrunk);
        relist(harness, after);
        if (startsLast) await start(harness, numbersTo(after).slice(shrunk), longSeconds);
        await start(harness, numbersTo(after), 30);
        await assertRejoined(harness, values);
      }));
  }
}

test('an old disk discards nothing while a remaining member has lost its own [slow]', () =>
  withFastFloors({ nodes: 4 }, async (harness) => {
    await deleteWhileShrunk(harness, 3);
    for (const number of [2, 3]) harness.machine(number).replaceDisk();
    relist(harness, 7);
    await start(harness, [1, 2, 3, 5, 6, 7]);
    await start(harness, [4], longSeconds);
    assert.deepEqual(listApart(harness), [4]);
  }));

test('an old disk discards nothing after a loss, even if the member that remains was a replica of all its data [slow]', () =>
  withFastFloors({}, async (harness) => {
    await deleteWhileShrunk(harness, 2, longSeconds);
    harness.machine(2).replaceDisk();
    relist(harness, 7);
    await start(harness, [1, 2, 4, 5, 6, 7]);
    await start(harness, [3], longSeconds);
    assert.deepEqual(listApart(harness), [3]);
  }));

/** Shrinks three nodes to one, lists them again, and stalls n2's removal of `stalledCount` records. Returns the values of all keys. */
async function interruptDiscard(
  harness: SimHarness,
  t: TestContext,
  stalledCount: number,
): Promise<Record<string, string>> {
  const values = Object.fromEntries(manyKeys.slice(0, 10).map((key) => [key, key]));
  await put(harness, 1, values);
  await harness.world.sleep(second);
  await runWith(harness, 1);
  relist(harness, 3);
  await start(harness, [1, 2], 0);
  await harness.cluster.waitUntil(() => harness.machine(2).store !== undefined, second, 200);
  const { store } = harness.machine(2);
  assert.ok(store !== undefined);
  const { mock } = t.mock.method(store, 'removeRecord');
  for (const call of numbersTo(stalledCount))
    mock.mockImplementationOnce(() => new Promise(() => undefined), call - 1);
  await harness.world.sleep(3 * second);
  assert.equal(store.status().keys, stalledCount);
  const clusterFile = new TextDecoder().decode(harness.machine(2).disk.readDurable('cluster.json'));
  assert.match(clusterFile, /"vouched":""/, 'the node is authoritative for nothing');
  return values;
}

test('a power cut during the discard keeps no node apart', (t) =>
  withFastFloors({ partitions: 1 }, async (harness) => {
    const values = await interruptDiscard(harness, t, 1);
    await runWith(harness, 3);
    await assertRejoined(harness, values);
  }));

test('an interrupted discard does not resume if the remaining member has lost its disk since', (t) =>
  withFastFloors({ partitions: 1 }, async (harness) => {
    const values = await interruptDiscard(harness, t, 10);
    relist(harness, 3);
    for (const number of [1, 3]) harness.machine(number).replaceDisk();
    await start(harness, [2, 3]);
    assert.ok(
      harness
        .node(2)
        .peers()
        .every(({ up }) => !up),
    );
    await start(harness, [1], longSeconds);
    await assertRejoined(harness, values);
    assert.equal((await ClusterFile.open(harness.machine(2).disk.session())).state?.discarding, undefined);
  }));
