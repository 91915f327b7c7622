/** A dropped node that is listed again erases no write that was acknowledged with a lower W. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { id, until } from '../../../../test/support/replica/membership-helpers.ts';
import { numbersTo, put, start } from '../../../../test/support/replica/older-data.ts';
import {
  assertRejoined,
  assertStored,
  churn,
  listApart,
  longSeconds,
  manyKeys,
  relist,
  runWith,
  withFastFloors,
} from '../../../../test/support/replica/shrunk-cluster.ts';
import { bytes, kill, second, type SimHarness } from '../../../../test/support/replica/sim-harness.ts';
import type { MemberIntroduction } from '../../../ports/transport.ts';
import { ClusterFile, clusterFilePath } from '../../../storage/node-files/cluster-file.ts';
import { LineageGuard } from './lineage-guard.ts';

async function killAll(harness: SimHarness, numbers: readonly number[]): Promise<void> {
  for (const number of numbers) kill(harness.machine(number));
  await harness.world.sleep(3 * second);
}

async function putWithOneCopy(harness: SimHarness, through: number, key: string): Promise<string> {
  return (await harness.node(through).put({ key: bytes(key), value: bytes(key), w: 1 })).kind;
}

/** Drops the last node until the floor has passed the edit, and lists it again. */
async function dropAndRelist(harness: SimHarness): Promise<void> {
  const size = harness.cluster.nodes.length;
  await runWith(harness, size - 1, 30);
  await runWith(harness, size);
}

async function openClusterFile(harness: SimHarness, number: number): Promise<ClusterFile> {
  return await ClusterFile.open(harness.machine(number).disk.session());
}

for (const [name, options] of Object.entries({
  'a plain write': {},
  'a write without hinted handoff': { hintedHandoff: false },
  'a sibling, for which there is no hint': {
    hintedHandoff: false,
    siblings: [{ prefix: 'only', redis: 'refuse' }],
  },
} as const)) {
  test(`a dropped node keeps the only copy of ${name}`, () =>
    withFastFloors(options, async (harness) => {
      await killAll(harness, [1, 2]);
      assert.equal(await putWithOneCopy(harness, 3, 'only'), 'stored');
      await dropAndRelist(harness);
      assert.deepEqual(listApart(harness), [3]);
      assert.equal(harness.machine(3).store?.status().keys, 1);
    }));
}

test('a dropped worker keeps the write that another worker of its machine has coordinated [slow]', () =>
  withFastFloors({ nodes: 8, workers: 2 }, async (harness) => {
    const { cluster } = harness;
    const { members } = harness.node(1).members.record;
    const key =
      manyKeys.find((name) => harness.node(7).placementOf(bytes(name)).owners.includes(id(8))) ?? '';
    await killAll(harness, numbersTo(6));
    assert.equal(await putWithOneCopy(harness, 7, key), 'stored');
    for (const size of [6, 8]) {
      cluster.cutPower('lose');
      cluster.changeMembers(members.slice(0, size));
      await start(harness, [...numbersTo(6), ...(size === 8 ? [8] : [])], 30);
    }
    await assertStored(harness, [key]);
  }));

test('the bound survives a new cluster record', () =>
  withFastFloors({ timing: { floorMs: 300, floorLagMs: 20_000 } }, async (harness) => {
    assert.equal(await putWithOneCopy(harness, 3, 'early'), 'stored');
    await harness.node(1).members.set({ groups: ['jobs:'] });
    await harness.world.sleep(second);
    const { state } = await openClusterFile(harness, 3);
    assert.deepEqual(state?.head?.settings?.groups, ['jobs:']);
    assert.ok((state?.lowerWUpToMs ?? 0) > harness.node(3).wallNow());
  }));

test('a dropped node keeps the only copy of a write from before W was raised', () =>
  withFastFloors({ quorum: { n: 3, r: 3, w: 1 } }, async (harness) => {
    await killAll(harness, [1, 2]);
    await put(harness, 3, { only: 'only' });
    for (const numbers of [[3], [1, 2]]) {
      relist(harness, 3);
      await start(harness, numbers);
    }
    await dropAndRelist(harness);
    await assertStored(harness, ['only']);
  }));

test('a disk of 0.5.0 keeps the only copy of a write, also if it is restarted first', () =>
  withFastFloors({}, async (harness) => {
    await killAll(harness, [1, 2]);
    assert.equal(await putWithOneCopy(harness, 3, 'only'), 'stored');
    const file = await openClusterFile(harness, 3);
    await file.update((state) => ({ ...state, w: undefined, lowerWUpToMs: undefined }));
    await runWith(harness, 2, 30);
    relist(harness, 3);
    await start(harness, [3]);
    await runWith(harness, 3);
    await assertStored(harness, ['only']);
  }));

test('new nodes that have taken writes over from a dropped node keep them [slow]', () =>
  withFastFloors({}, async (harness) => {
    const keys = manyKeys.slice(0, 60);
    await killAll(harness, [1, 2]);
    for (const key of keys) assert.equal(await putWithOneCopy(harness, 3, key), 'stored');
    await runWith(harness, 2, 30);
    relist(harness, 7);
    await start(harness, [3, 4, 5, 6, 7], longSeconds);
    await start(harness, [1, 2], 30);
    assert.deepEqual(listApart(harness), [3, 4, 5, 6, 7]);
    await assertStored(harness, keys);
  }));

test('the write merges if the node is listed again before the floor has passed it', () =>
  withFastFloors({ timing: { floorMs: 300, floorLagMs: 20_000 } }, async (harness) => {
    await harness.world.sleep(20 * second);
    await killAll(harness, [1, 2]);
    assert.equal(await putWithOneCopy(harness, 3, 'only'), 'stored');
    await runWith(harness, 2, 5);
    await put(harness, 1, { other: 'other' });
    await runWith(harness, 3);
    await assertRejoined(harness, { only: 'only', other: 'other' });
  }));

test('a node that has fallen behind rejoins if the floor had passed its writes with a lower W [slow]', () =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    for (const key of manyKeys.slice(0, 10)) assert.equal(await putWithOneCopy(harness, 5, key), 'stored');
    await harness.world.sleep(longSeconds * second);
    await churn(harness, 'a');
    await killAll(harness, [5]);
    assert.equal(await putWithOneCopy(harness, 1, 'late'), 'stored');
    const values = await churn(harness, 'b');
    await dropAndRelist(harness);
    await assertRejoined(harness, { ...values, late: 'late' });
  }));

test('a node does not confirm the write before it has saved the bound, and saves it once for many writes', () =>
  withFastFloors({ timing: {} }, async (harness) => {
    const { disk } = harness.machine(3);
    await killAll(harness, [1, 2]);
    const failSaves = (): (() => void) =>
      disk.failNext({ operation: 'rename', pathIncludes: clusterFilePath, times: Infinity });
    const repair = failSaves();
    assert.equal(await putWithOneCopy(harness, 3, 'first'), 'unknown');
    repair();
    assert.equal(await putWithOneCopy(harness, 3, 'second'), 'stored');
    failSaves();
    await harness.world.sleep(60 * second);
    assert.equal(await putWithOneCopy(harness, 3, 'third'), 'stored');
  }));

test('a peer of 0.5.0 is not sent the flag', (t) =>
  withFastFloors({ timing: {} }, async (harness) => {
    const { introduce } = LineageGuard.prototype;
    t.mock.method(
      LineageGuard.prototype,
      'introduce',
      function (this: LineageGuard, member: MemberIntroduction) {
        introduce.call(this, member.id === id(1) ? { ...member, report: undefined } : member);
      },
    );
    await runWith(harness, 3);
    assert.equal(await putWithOneCopy(harness, 3, 'key'), 'stored');
    await until(harness, () => harness.machine(1).store?.status().keys === 1);
    await harness.world.sleep(second);
    assert.equal((await openClusterFile(harness, 1)).state?.lowerWUpToMs, undefined);
  }));
