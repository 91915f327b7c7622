/** The old disk of a dropped node loses no write of which it has the only copy. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { id, until } from '../../../../test/support/replica/membership-helpers.ts';
import { numbersTo, put, start } from '../../../../test/support/replica/older-data.ts';
import {
  append,
  appendItem,
  assertRejoined,
  assertStored,
  runOnly,
  manyKeys,
  listApart,
  longSeconds,
  relist,
  runWith,
  withFastFloors,
} from '../../../../test/support/replica/shrunk-cluster.ts';
import {
  areInSync,
  bytes,
  kill,
  second,
  type SimHarness,
} from '../../../../test/support/replica/sim-harness.ts';
import { crc32 } from '../../../core/bytes/crc32.ts';
import { encodeRecord } from '../../../core/record/record.ts';
import { murmur3 } from '../../../core/ring/partitioner.ts';

for (const { name, options, shrink } of [
  {
    name: 'two edits drop them all',
    options: { nodes: 6 },
    shrink: async (harness: SimHarness) => {
      relist(harness, 4);
      await start(harness, [1, 2, 3], longSeconds);
    },
  },
  {
    name: 'the last one has lost its disk',
    options: { nodes: 5 },
    shrink: (harness: SimHarness) => harness.machine(3).replaceDisk(),
  },
  {
    name: 'the edit also raises N',
    options: { nodes: 5, quorum: { n: 2, r: 1, w: 2 } },
    shrink: () => undefined,
  },
]) {
  test(`old disks keep their old data if no former replica remains, because ${name} [slow]`, () =>
    withFastFloors(options, async (harness) => {
      await put(harness, 1, Object.fromEntries(manyKeys.map((key) => [key, key])));
      await harness.world.sleep(longSeconds * second);
      await shrink(harness);
      await runWith(harness, 3, 30);
      await runWith(harness, options.nodes, 40);
      await assertStored(harness, manyKeys);
    }));
}

for (const items of [[], ['b']]) {
  test(`a node that has run alone keeps its writes if the others have dropped it too, and ${items.length === 0 ? 'written nothing' : 'updated its key'}`, () =>
    withFastFloors({}, async (harness) => {
      await runWith(harness, 1, 1);
      await put(harness, 1, { alone: 'alone' });
      await appendItem(harness, 1, 'a');
      await harness.world.sleep(longSeconds * second);
      await runOnly(harness, [2, 3], { n: 2, r: 2, w: 2 });
      for (const item of items) await appendItem(harness, 1, item);
      await harness.world.sleep(longSeconds * second);
      await runWith(harness, 3, 30);
      await assertStored(harness, ['alone', 'a', ...items]);
    }));
}

test('a remaining member that was down throughout rejoins with the dropped nodes, although the others have written [slow]', () =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    const keys = manyKeys.slice(0, 60);
    for (const key of keys) assert.ok(await append(harness, 1, { key, item: 'a' }));
    await until(harness, () => areInSync(harness));
    await Promise.all(harness.cluster.nodes.map((machine) => machine.stop()));
    relist(harness, 3);
    await start(harness, [1, 2], longSeconds);
    const plain = Object.fromEntries(manyKeys.slice(60).map((key) => [key, 'new']));
    await put(harness, 1, plain);
    await runWith(harness, 5, 30);
    await assertRejoined(harness, { ...Object.fromEntries(keys.map((key) => [key, 'a'])), ...plain });
  }));

for (const edits of [
  [
    [1, 2, 3, 4],
    [1, 2, 3, 5],
    [1, 2, 3],
  ],
  [
    [1, 2, 3, 4],
    [1, 2, 3, 4, 5],
    [1, 2, 3, 5],
    [1, 2, 3],
  ],
]) {
  test(`a node that is listed again but never starts still counts as dropped, in ${edits.length} edits [slow]`, () =>
    withFastFloors({ nodes: 5 }, async (harness) => {
      const keys = manyKeys.slice(0, 10);
      for (const number of [1, 2, 3]) kill(harness.machine(number));
      await harness.world.sleep(3 * second);
      await put(harness, 4, Object.fromEntries(keys.map((key) => [key, key])));
      for (const [index, numbers] of edits.entries()) {
        harness.cluster.cutPower('lose');
        harness.cluster.changeMembers(numbers.map((number) => ({ id: id(number), weight: 1, zone: '' })));
        await start(harness, [1, 2, 3]);
        await put(harness, 1, { [`after${index}`]: 'new' });
      }
      await harness.world.sleep(30 * second);
      await runWith(harness, 5);
      await assertStored(harness, keys);
    }));
}

test('an old hint does not hide a later one, which separately dropped nodes stored as the only copies [slow]', () =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    const [early = '', late = ''] = numbersTo(1_000)
      .map((number) => `key${number}`)
      .filter((key) => harness.node(4).placementOf(bytes(key)).owners.toSorted().join() === 'n1,n2,n3');
    const writeAsHints = async (key: string): Promise<void> => {
      relist(harness, 5);
      await start(harness, [4, 5], 5);
      await put(harness, 4, { [key]: key });
    };
    // n5 learns from n4 that it was dropped. With a hint of its own, it would wait for the other members.
    const { store } = harness.machine(4);
    const dot = { wallMs: harness.node(4).wallNow(), counter: 0, actor: 'n4.old' };
    const hint = encodeRecord({ key: bytes(early), dot, value: bytes(early) }, crc32, murmur3);
    await Promise.all([1, 2, 3].map((target) => store?.putHint(id(target), hint)));
    for (const number of [4, 5]) kill(harness.machine(number));
    for (const size of [4, 3]) {
      relist(harness, size);
      await start(harness, numbersTo(size), 40);
    }
    await writeAsHints(late);
    await runWith(harness, 3);
    await runWith(harness, 5);
    assert.ok(listApart(harness).includes(4));
  }));

test('a dropped node with an old hint waits until every member is up, and has shown that it kept its disk [slow]', () =>
  withFastFloors({ partitions: 8 }, async (harness) => {
    kill(harness.machine(1));
    const dot = { wallMs: harness.node(3).wallNow(), counter: 0, actor: 'n3.old' };
    const hint = encodeRecord({ key: bytes('key'), dot, value: bytes('value') }, crc32, murmur3);
    await harness.machine(3).store?.putHint(id(1), hint);
    await harness.world.sleep(second);
    await runWith(harness, 2);
    relist(harness, 3);
    await start(harness, [2, 3]);
    assert.deepEqual(listApart(harness), [3]);
    await start(harness, [1]);
    assert.deepEqual(listApart(harness), []);
  }));
