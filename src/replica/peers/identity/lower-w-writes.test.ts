/** A dropped node that is listed again erases no write that was acknowledged with a lower W. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { id } from '../../../../test/support/replica/membership-helpers.ts';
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
import { murmur3 } from '../../../core/ring/partitioner.ts';
import type { MemberIntroduction, PeerIdentity } from '../../../ports/transport.ts';
import { decodeMessage, encodeRequest } from '../../../protocol/message-codec.ts';
import { ClusterFile, clusterFilePath } from '../../../storage/node-files/cluster-file.ts';
import { RequestHandler } from '../../request-handler.ts';
import { LineageGuard } from './lineage-guard.ts';

const siblingsWithoutHints = {
  hintedHandoff: false,
  siblings: [{ prefix: 'only', redis: 'refuse' }],
} as const;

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

/** Makes a node look like 0.5.0: its peers see no lineage report, and no flag on its puts. */
function pretendEarlierRelease(t: TestContext, number: number): void {
  const { introduce } = LineageGuard.prototype;
  const { onFrame } = RequestHandler.prototype;
  t.mock.method(
    LineageGuard.prototype,
    'introduce',
    function (this: LineageGuard, member: MemberIntroduction) {
      introduce.call(this, member.id === id(number) ? { ...member, report: undefined } : member);
    },
  );
  t.mock.method(
    RequestHandler.prototype,
    'onFrame',
    function (this: RequestHandler, from: PeerIdentity, frame: Uint8Array) {
      const message = from.id === id(number) ? decodeMessage(frame, murmur3) : undefined;
      if (message?.type !== 'request' || message.request.kind !== 'put')
        return onFrame.call(this, from, frame);
      return onFrame.call(
        this,
        from,
        encodeRequest(message.header, { ...message.request, hasLowerW: false }),
      );
    },
  );
}

function findKey(harness: SimHarness, ownerIds: string): string {
  const ownersOf = (key: string): string => harness.node(1).placementOf(bytes(key)).owners.toSorted().join();
  return manyKeys.map((key) => `only${key}`).find((key) => ownersOf(key) === ownerIds) ?? assert.fail();
}

for (const [name, options] of Object.entries({
  'a plain write': {},
  'a write without hinted handoff': { hintedHandoff: false },
  'a sibling, for which there is no hint': siblingsWithoutHints,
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

test('a dropped node keeps the only copy of a write if W was raised only while it was away', () =>
  withFastFloors({ quorum: { n: 3, r: 3, w: 1 } }, async (harness) => {
    await killAll(harness, [1, 2]);
    await put(harness, 3, { only: 'only' });
    relist(harness, 3);
    await start(harness, [1, 2]);
    await runWith(harness, 2, 30);
    relist(harness, 3, { n: 3, r: 3, w: 1 });
    await start(harness, [1, 2, 3], longSeconds);
    await assertStored(harness, ['only']);
  }));

test('a disk of 0.5.0 keeps the only copy of a write that has no hint, also if it is restarted first', () =>
  withFastFloors(siblingsWithoutHints, async (harness) => {
    await killAll(harness, [1, 2]);
    assert.equal(await putWithOneCopy(harness, 3, 'only'), 'stored');
    const file = await openClusterFile(harness, 3);
    await file.update((state) => ({ ...state, w: undefined, lowerWUpToMs: undefined }));
    await runWith(harness, 2, 30);
    relist(harness, 3);
    await start(harness, [3]);
    await runWith(harness, 3);
    assert.deepEqual(listApart(harness), [3]);
  }));

for (const coordinator of [1, 2]) {
  test(`a write through n${coordinator} is kept if n1 ran 0.5.0 at the time, and was upgraded on an empty disk`, (t) =>
    withFastFloors({ ...siblingsWithoutHints, nodes: 5 }, async (harness) => {
      const key = findKey(harness, 'n3,n4,n5');
      pretendEarlierRelease(t, 1);
      await runWith(harness, 5, 5);
      await killAll(harness, [3, 4]);
      assert.equal(await putWithOneCopy(harness, coordinator, key), 'stored');
      assert.notEqual((await openClusterFile(harness, 5)).state?.lowerWUpToMs, undefined);
      t.mock.restoreAll();
      harness.machine(1).replaceDisk();
      await dropAndRelist(harness);
      assert.deepEqual(listApart(harness), [5]);
    }));
}

test('a member of 0.5.0 is not sent the flag, with a write or with a hint', (t) =>
  withFastFloors({ timing: {} }, async (harness) => {
    pretendEarlierRelease(t, 1);
    await runWith(harness, 3);
    assert.equal(await putWithOneCopy(harness, 3, 'written'), 'stored');
    await killAll(harness, [1]);
    assert.equal(await putWithOneCopy(harness, 3, 'hinted'), 'stored');
    await start(harness, [1]);
    assert.equal(harness.machine(1).store?.status().keys, 2);
    assert.equal((await openClusterFile(harness, 1)).state?.lowerWUpToMs, undefined);
  }));

test('a node that a remaining member equalled at the edit rejoins, although it holds a hint', () =>
  withFastFloors({}, async (harness) => {
    await killAll(harness, [1]);
    await put(harness, 3, { hinted: 'hinted' });
    assert.equal(await putWithOneCopy(harness, 2, 'other'), 'stored');
    await harness.world.sleep(second);
    await dropAndRelist(harness);
    await assertRejoined(harness, { hinted: 'hinted', other: 'other' });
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
    const values = await churn(harness, 'b');
    await dropAndRelist(harness);
    await assertRejoined(harness, values);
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
