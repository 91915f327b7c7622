/** Nodes that were dropped from the nodes file and are listed again lose no acknowledged write, and erase none of the other nodes. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { apply, id, until } from '../../../../test/support/replica/membership-helpers.ts';
import { isMerged, numbersTo, put, read, start } from '../../../../test/support/replica/older-data.ts';
import {
  append,
  list,
  appendItem,
  assertRejoined,
  storedText,
  churn,
  editOwnFile,
  manyKeys,
  rollOut,
  runOnly,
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
  withSimCluster,
  type SimHarness,
} from '../../../../test/support/replica/sim-harness.ts';
import { crc32 } from '../../../core/bytes/crc32.ts';
import { encodeRecord } from '../../../core/record/record.ts';
import { murmur3 } from '../../../core/ring/partitioner.ts';
import { silentObserver } from '../../../ports/observer.ts';
import type { MemberIntroduction } from '../../../ports/transport.ts';
import { SimDisk } from '../../../sim/disk/sim-disk.ts';
import { ClusterFile, clusterFilePath } from '../../../storage/node-files/cluster-file.ts';
import { DroppedNodeGuard } from './dropped-node-guard.ts';
import { IncarnationCheck } from './incarnation-check.ts';
import { LineageGuard } from './lineage-guard.ts';

/** Kills n1, and has n2 and n3 acknowledge a plain write. */
async function writeWithoutN1(harness: SimHarness): Promise<void> {
  kill(harness.machine(1));
  await put(harness, 2, { session: 'new' });
}

for (const hintedHandoff of [true, false]) {
  test(`dropped nodes with a write below the floor stay apart, ${hintedHandoff ? 'with' : 'without'} hints, also after a power cut`, () =>
    withFastFloors({ hintedHandoff }, async (harness) => {
      await writeWithoutN1(harness);
      await runWith(harness, 1);
      for (const _ of numbersTo(2)) {
        await runWith(harness, 3);
        assert.equal(await read(harness, 2, 'session'), 'new');
        assert.deepEqual(listApart(harness), [2, 3]);
      }
      assert.equal(harness.world.coverage.read('log dropped-node.diverged'), 4);
    }));
}

test('dropped nodes with a delete below the floor stay apart', () =>
  withFastFloors({ hintedHandoff: false }, async (harness) => {
    await put(harness, 1, { session: 'old' });
    kill(harness.machine(1));
    await harness.node(2).delete({ key: bytes('session') });
    await runWith(harness, 1);
    await runWith(harness, 3);
    assert.equal(await read(harness, 2, 'session'), 'missing');
  }));

test('dropped nodes whose only copy of a write is a hint stay apart', () =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    const key = numbersTo(1_000)
      .map((number) => `key${number}`)
      .find((name) => harness.node(4).placementOf(bytes(name)).owners.toSorted().join() === 'n1,n2,n3');
    for (const number of [1, 2, 3]) kill(harness.machine(number));
    await harness.world.sleep(5 * second);
    await put(harness, 4, { [key ?? '']: 'hinted' });
    await runWith(harness, 3, 30);
    await runWith(harness, 5);
    assert.deepEqual(listApart(harness), [4, 5]);
    assert.ok((harness.machine(4).store?.hints().length ?? 0) > 0);
  }));

for (const [side, through] of [
  ['dropped', 2],
  ['remaining', 1],
] as const) {
  test(`atomic updates on both sides keep them apart if the ${side} side has the later one, and the runbook keeps either`, () =>
    withFastFloors({}, async (harness) => {
      await appendItem(harness, 1, 'a');
      await until(harness, () => areInSync(harness));
      await harness.machine(1).store?.sync();
      kill(harness.machine(1));
      if (side === 'remaining') await appendItem(harness, 2, 'b');
      await runWith(harness, 1, 1);
      await appendItem(harness, 1, 'c');
      relist(harness, 3);
      await start(harness, [2, 3]);
      if (side === 'dropped') await appendItem(harness, 2, 'b');
      await start(harness, [1], longSeconds);
      assert.deepEqual([await storedText(harness, 1), await read(harness, 2, list)], ['ac', 'ab']);

      for (const number of through === 1 ? [2, 3] : [1]) harness.machine(number).replaceDisk();
      await start(harness, [1, 2, 3]);
      await until(harness, () => isMerged(harness));
      assert.equal(await read(harness, 3, list), through === 1 ? 'ac' : 'ab');
    }));
}

test('an edit that is undone before a write or a floor merges the atomic updates of the dropped nodes', () =>
  withFastFloors({ timing: { floorMs: 300, floorLagMs: 20_000 } }, async (harness) => {
    await harness.world.sleep(20 * second);
    await writeWithoutN1(harness);
    await appendItem(harness, 2, 'a');
    await harness.world.sleep(30 * second);
    await runWith(harness, 1, 15);
    await runWith(harness, 3);
    await assertRejoined(harness, { session: 'new', [list]: 'a' });
  }));

test('plain writes on both sides merge while the floor has not passed them', () =>
  withFastFloors({}, async (harness) => {
    await writeWithoutN1(harness);
    await runWith(harness, 1, 1);
    await put(harness, 1, { other: 'alone' });
    await runWith(harness, 3);
    await assertRejoined(harness, { session: 'new', other: 'alone' });
  }));

test('dropped nodes stay apart if a new key group could hide their plain writes', () =>
  withFastFloors({ timing: {} }, async (harness) => {
    kill(harness.machine(1));
    await put(harness, 2, { 'jobs:1': 'new' });
    await runWith(harness, 1, 1);
    await put(harness, 1, { other: 'alone' });
    await harness.node(1).members.set({ groups: ['jobs:'] });
    await runWith(harness, 3);
    assert.equal(await read(harness, 2, 'jobs:1'), 'new');
    assert.deepEqual(listApart(harness), [2, 3]);
  }));

test('an edit that was undone counts again if the nodes are dropped before they have been seen', () =>
  withFastFloors({}, async (harness) => {
    await writeWithoutN1(harness);
    await runWith(harness, 1, 1);
    relist(harness, 3);
    await start(harness, [1], 1);
    await runWith(harness, 1);
    await runWith(harness, 3);
    assert.equal(await read(harness, 2, 'session'), 'new');
  }));

test('nodes that passed the check repeat it after a restart, unless a remaining node has seen them', (t) =>
  withFastFloors({}, async (harness) => {
    await writeWithoutN1(harness);
    await runWith(harness, 1, 1);
    await put(harness, 1, { other: 'alone' });
    const { check } = IncarnationCheck.prototype;
    const refusal = t.mock.method(
      IncarnationCheck.prototype,
      'check',
      function (this: IncarnationCheck, ...args: Parameters<typeof check>) {
        const [peer] = args;
        return peer.id === id(1) ? ({ code: 'ID_IN_USE', known: peer } as const) : check.apply(this, args);
      },
    );
    relist(harness, 3);
    await start(harness, [1, 2, 3], 0);
    await until(harness, () => harness.world.coverage.read('log node.restarted') >= 2);
    refusal.mock.restore();
    kill(harness.machine(1));
    await harness.world.sleep(3 * second);
    await runWith(harness, 1);
    await runWith(harness, 3);
    assert.equal(await storedText(harness, 2), 'new');
  }));

for (const write of ['an atomic update', 'a plain write']) {
  test(`a second edit just after the check repeats the check, and ${write} of the dropped side survives`, (t) =>
    withFastFloors(
      { partitions: 8, ...(write === 'an atomic update' && { timing: {} }) },
      async (harness) => {
        const { cluster, world } = harness;
        await rollOut(harness, [1], 1);
        await put(harness, 1, { other: 'alone' });
        if (write === 'an atomic update') await appendItem(harness, 2, 'dropped');
        editOwnFile(harness, 1, numbersTo(3));
        // n1 introduces itself, but meets no later incarnation of its peers.
        const refuse: IncarnationCheck['check'] = (peer) => ({ code: 'ID_IN_USE', known: peer });
        const refusal = t.mock.method(IncarnationCheck.prototype, 'check', refuse);
        cluster.start(harness.machine(1));
        await until(harness, () => world.coverage.read('log dropped-node.rejoining') >= 2);
        await rollOut(harness, [1], 1);
        refusal.mock.restore();
        await world.sleep(4 * second);
        if (write === 'an atomic update') await appendItem(harness, 1, 'remaining');
        else await put(harness, 2, { session: 'dropped' });
        await world.sleep(longSeconds * second);
        await rollOut(harness, [1], 3);
        await world.sleep(longSeconds * second);
        assert.match(await storedText(harness, 2), /dropped/);
        assert.deepEqual(listApart(harness), [2, 3]);
      },
    ));
}

for (const hasWritten of [true, false]) {
  test(`a member that has missed the return of a node ${hasWritten ? 'loses none of its later writes' : 'admits it if it has no later write'} [slow]`, () =>
    withFastFloors({ partitions: 8 }, async (harness) => {
      await runWith(harness, 2, 3);
      relist(harness, 3);
      await start(harness, [2, 3], 3);
      assert.ok(
        harness
          .node(2)
          .peers()
          .some((peer) => peer.id === id(3) && peer.up),
      );
      if (hasWritten) await put(harness, 2, { session: 'returned' });
      relist(harness, 2);
      harness.machine(2).replaceDisk();
      await start(harness, [1, 2], longSeconds);
      await runWith(harness, 3);
      assert.deepEqual(listApart(harness), hasWritten ? [3] : []);
      if (hasWritten) assert.match(await storedText(harness, 3), /returned/);
      else assert.ok(isMerged(harness));
    }));
}

test('a node that passes its check does not vouch for another whose return the members have missed [slow]', () =>
  withFastFloors({ nodes: 5, partitions: 32, hintedHandoff: false }, async (harness) => {
    const isOwner = (key: string, number: number): boolean =>
      harness.node(1).placementOf(bytes(key)).owners.includes(id(number));
    const key =
      manyKeys.find((each) => isOwner(each, 1) && isOwner(each, 5) && !isOwner(each, 4)) ?? assert.fail();
    await runWith(harness, 3, 5);
    relist(harness, 5);
    await start(harness, [1, 4, 5], 3);
    kill(harness.machine(4));
    await start(harness, [4], 3);
    await put(harness, 1, { [key]: 'returned' });
    relist(harness, 3);
    harness.machine(1).replaceDisk();
    await start(harness, [1, 2, 3], 2 * longSeconds);
    await runWith(harness, 5, 2 * longSeconds);
    assert.match(await storedText(harness, 5), /returned/);
    assert.deepEqual(listApart(harness), [5]);
  }));

for (const [first, earlierEdit] of [
  [1, undefined],
  [2, undefined],
  [1, 'used'],
  [2, 'used'],
  [2, 'unused'],
] as const) {
  test(`a dropped node keeps an update whose other copy was on a lost disk${earlierEdit ? ` of a member that was once dropped by an edit that was ${earlierEdit}` : ''}, if it meets n${first} first`, () =>
    withFastFloors({ timing: {}, partitions: 8, hintedHandoff: false }, async (harness) => {
      if (earlierEdit !== undefined) {
        kill(harness.machine(1));
        for (const number of [2, 3]) editOwnFile(harness, number, [2, 3]);
        await start(harness, [2, 3], 3);
        if (earlierEdit === 'used') await put(harness, 2, { other: '' });
        for (const number of [2, 3]) editOwnFile(harness, number, numbersTo(3));
        await start(harness, numbersTo(3), longSeconds);
        assert.ok(isMerged(harness));
      }
      kill(harness.machine(2));
      await appendItem(harness, 1, 'dropped');
      relist(harness, 2);
      await start(harness, [2]);
      harness.machine(1).replaceDisk();
      await start(harness, [1], 8);
      // A dropped node of 0.6.0 learns of the lost disk only from this entry.
      const { state } = await ClusterFile.open(harness.machine(2).disk.session());
      assert.equal(state?.dropped?.find((entry) => entry.id === id(3))?.hasOnlyCopies, true);
      await appendItem(harness, 2, 'remaining');
      relist(harness, 3);
      await start(harness, [first, 3]);
      await start(harness, [1, 2], 8);
      assert.match(await storedText(harness, 3), /dropped/);
      assert.deepEqual(listApart(harness), [3]);
    }));
}

test('a dropped node waits for a silent member, which may have lost the other copy of an update before the edit', () =>
  withFastFloors({ timing: {}, partitions: 8, hintedHandoff: false }, async (harness) => {
    kill(harness.machine(2));
    await appendItem(harness, 1, 'dropped');
    kill(harness.machine(3));
    harness.machine(1).replaceDisk();
    await start(harness, [1, 2], 8);
    await runWith(harness, 2, 8);
    await appendItem(harness, 2, 'remaining');
    relist(harness, 3);
    await start(harness, [2, 3]);
    await start(harness, [1, 2], 8);
    assert.match(await storedText(harness, 3), /dropped/);
    assert.deepEqual(listApart(harness), [3]);
  }));

test('a dropped node that kept running does not trust what a member told it before that member lost its disk', () =>
  withFastFloors({ timing: {}, partitions: 8, hintedHandoff: false }, async (harness) => {
    const { cluster, machine, world } = harness;
    kill(machine(2));
    await appendItem(harness, 1, 'dropped');
    cluster.network.partition([machine(1).id, machine(2).id], [machine(3).id]);
    kill(machine(1));
    machine(1).replaceDisk();
    await start(harness, [1, 2], 8);
    for (const number of [1, 2]) editOwnFile(harness, number, [1, 2]);
    await start(harness, [1, 2], 8);
    await appendItem(harness, 2, 'remaining');
    for (const number of [1, 2]) editOwnFile(harness, number, [1, 2, 3]);
    await world.sleep(second);
    cluster.network.heal();
    await start(harness, [2], 12);
    await start(harness, [1], 8);
    assert.match(await storedText(harness, 3), /dropped/);
    assert.deepEqual(listApart(harness), [3]);
  }));

test('a dropped node keeps an update if it has met the empty disk of the other holder, but has not refilled it', () =>
  withFastFloors({ timing: {}, partitions: 8, hintedHandoff: false }, async (harness) => {
    const { machine, node, world } = harness;
    kill(machine(2));
    await appendItem(harness, 1, 'dropped');
    kill(machine(1));
    machine(1).replaceDisk();
    await world.sleep(3 * second);
    await start(harness, [1], 0);
    const hasMetN1 = (): boolean =>
      node(3)
        .peers()
        .some((peer) => peer.id === id(1) && peer.up);
    while (!hasMetN1()) await world.sleep(200);
    kill(machine(3));
    await start(harness, [2], 3);
    await runWith(harness, 2, 8);
    await appendItem(harness, 2, 'remaining');
    await runWith(harness, 3);
    assert.match(await storedText(harness, 3), /dropped/);
    assert.deepEqual(listApart(harness), [3]);
  }));

test('a dropped node keeps an update whose other holder was dropped before it, and came back with an empty disk', () =>
  withFastFloors({ nodes: 4, timing: {}, partitions: 8, hintedHandoff: false }, async (harness) => {
    const { machine, node } = harness;
    const key =
      manyKeys.find((name) => !node(4).placementOf(bytes(name)).owners.includes(id(4))) ?? assert.fail();
    const edit = async (listed: readonly number[], running: readonly number[]): Promise<void> => {
      for (const number of running) editOwnFile(harness, number, listed);
      await start(harness, running, 8);
    };
    kill(machine(2));
    assert.ok(await append(harness, 1, { key, item: 'dropped' }));
    for (const number of [1, 3]) kill(machine(number));
    machine(1).replaceDisk();
    await edit([2, 3, 4], [2, 4]);
    await put(harness, 2, { other: '' });
    await edit(numbersTo(4), [1, 2, 4]);
    await edit([1, 2, 4], [1, 2, 4]);
    assert.ok(await append(harness, 2, { key, item: 'remaining' }));
    await edit(numbersTo(4), [1, 2, 4]);
    await start(harness, [3], longSeconds);
    assert.match(await storedText(harness, 3), /dropped/);
    assert.deepEqual(listApart(harness), [3]);
  }));

test('the former write quorum decides whether the dropped nodes may have the only copies', () =>
  withFastFloors({ nodes: 4, quorum: { n: 3, r: 3, w: 1 } }, async (harness) => {
    for (const number of [1, 2, 3]) kill(harness.machine(number));
    await put(harness, 4, { session: 'new' });
    await runWith(harness, 3, 30);
    relist(harness, 4, { n: 3, r: 3, w: 1 });
    await start(harness, numbersTo(4), longSeconds);
    assert.deepEqual(listApart(harness), [4]);
  }));

test('two edits in quick succession count as one', () =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    for (const number of [1, 2, 3]) kill(harness.machine(number));
    await harness.world.sleep(3 * second);
    await put(harness, 4, { session: 'new' });
    relist(harness, 4);
    await start(harness, [1, 2, 3]);
    await runWith(harness, 3, 30);
    await runWith(harness, 5);
    assert.ok(listApart(harness).includes(4));
  }));

test('a new node that got atomic updates from the dropped side stays apart with that side', async () => {
  let hasGotUpdates = false;
  const run = async (harness: SimHarness): Promise<void> => {
    await appendItem(harness, 1, 'a');
    await runWith(harness, 1);
    const keys = numbersTo(8).map((number) => `list${number}`);
    for (const key of keys) assert.ok(await append(harness, 1, { key, item: 'kept' }));
    relist(harness, 4);
    await start(harness, [2, 3, 4], longSeconds);
    for (const key of keys) await append(harness, 2, { key, item: 'other' });
    hasGotUpdates = (await storedText(harness, 4)).includes('other');
    if (!hasGotUpdates) return;
    await start(harness, [1], 30);
    assert.deepEqual(listApart(harness), [2, 3, 4]);
    assert.equal((await storedText(harness, 1)).match(/kept/g)?.length, keys.length);
  };
  // With about one seed in four, the new node gets none of the updates.
  for (const seed of numbersTo(10)) {
    await withFastFloors({ seed }, run);
    if (hasGotUpdates) return;
  }
  assert.fail('with no seed did the new node get an update');
});

test('a node that joins later keeps the dropped nodes apart too [slow]', () =>
  withFastFloors({}, async (harness) => {
    await writeWithoutN1(harness);
    await runWith(harness, 1);
    await put(harness, 1, { other: 'alone' });
    relist(harness, 5);
    await start(harness, [1, 4, 5], longSeconds);
    harness.cluster.cutPower('lose');
    await start(harness, [2, 3, 4, 5], longSeconds);
    assert.deepEqual(listApart(harness), [2, 3]);
  }));

test('nodes that stay apart can be removed, and hand back nothing [slow]', () =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    for (const number of [1, 2, 3]) kill(harness.machine(number));
    await harness.world.sleep(3 * second);
    await put(harness, 4, { session: 'new' });
    await runWith(harness, 3, 30);
    await runWith(harness, 5);
    await harness.node(1).members.wish(new Map([4, 5].map((number) => [id(number), { go: 'remove' }])));
    await apply(harness, 1, true);
    await runWith(harness, 5);
    assert.deepEqual(listApart(harness), [4, 5]);
  }));

test('two halves that have dropped each other without a write rejoin for good, with their data', () =>
  withFastFloors({ nodes: 4, quorum: { n: 4, r: 3, w: 2 } }, async (harness) => {
    const quorum = { n: 4, r: 2, w: 2 };
    await put(harness, 1, { session: 'old' });
    await harness.world.sleep(longSeconds * second);
    for (const half of [
      [1, 2],
      [3, 4],
      [1, 2, 3, 4],
    ])
      await runOnly(harness, half, quorum);
    await appendItem(harness, 1, 'a');
    await runOnly(harness, numbersTo(4), quorum);
    await assertRejoined(harness, { session: 'old', [list]: 'a' });
  }));

test('a new node that got stale data from the dropped side checks its disk even if that side is already back [slow]', () =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    await runWith(harness, 3, 40);
    relist(harness, 6);
    await start(harness, [4, 5, 6], longSeconds);
    kill(harness.machine(6));
    await start(harness, [1, 2, 3], longSeconds);
    assert.ok(
      harness
        .node(1)
        .peers()
        .slice(0, -1)
        .every(({ up }) => up),
    );
    const restartCount = harness.world.coverage.read('log node.restarted');
    await start(harness, [6]);
    assert.equal(harness.world.coverage.read('log node.restarted'), restartCount + 1);
    await assertRejoined(harness, {});
  }));

test('nodes that were dropped one by one, and return first, replace no atomic update [slow]', () =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    const keys = numbersTo(20).map((number) => `list${number}`);
    for (const size of [4, 3]) await runWith(harness, size, 40);
    for (const key of keys) assert.ok(await append(harness, 1, { key, item: 'kept' }));
    relist(harness, 5);
    await start(harness, [4, 5]);
    for (const key of keys) await append(harness, 4, { key, item: 'other' });
    await start(harness, [1, 2, 3], 30);
    const texts = await Promise.all([1, 2, 3].map((number) => storedText(harness, number)));
    assert.doesNotMatch(texts.join(), /other/);
  }));

test('a node that starts once with an outdated nodes file rejoins the nodes that ran on', () =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    relist(harness, 3);
    await start(harness, [1], longSeconds);
    relist(harness, 5);
    await start(harness, [2, 3, 4, 5]);
    await appendItem(harness, 2, 'a');
    await start(harness, [1]);
    await assertRejoined(harness, { [list]: 'a' });
  }));

test('empty nodes that got their data from a member of 0.5.0 rejoin', (t) =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    const { introduce } = LineageGuard.prototype;
    for (const number of [4, 5]) harness.machine(number).replaceDisk();
    await runWith(harness, 3, 30);
    t.mock.method(
      LineageGuard.prototype,
      'introduce',
      function (this: LineageGuard, member: MemberIntroduction) {
        introduce.call(this, member.id === id(1) ? member : { ...member, report: undefined });
      },
    );
    const values = await churn(harness, 'a');
    relist(harness, 5);
    await start(harness, [2, 3, 4, 5], 30);
    await start(harness, [1]);
    await assertRejoined(harness, values);
  }));

for (const order of [
  [3, 2],
  [2, 3],
]) {
  test(`nodes that two edits have dropped keep their writes if they are listed one by one, n${order[0]} first`, () =>
    withFastFloors({}, async (harness) => {
      kill(harness.machine(1));
      await appendItem(harness, 2, 'a');
      relist(harness, 2);
      await start(harness, [1], 5);
      await runWith(harness, 1);
      await runOnly(harness, [1, order[0] ?? 0], { n: 2, r: 2, w: 2 });
      relist(harness, 3);
      for (const number of [...order, 1]) await start(harness, [number], 8);
      assert.deepEqual([await storedText(harness, 2), await storedText(harness, 3)], ['a', 'a']);
    }));
}

test('an update just after an edit counts, although the clock of the node was ahead at the edit', () =>
  withFastFloors({ timing: {} }, async (harness) => {
    kill(harness.machine(1));
    await appendItem(harness, 2, 'dropped');
    relist(harness, 1);
    harness.machine(1).hardware.jump(400);
    harness.cluster.start(harness.machine(1));
    await until(harness, () => harness.machine(1).isServing);
    const dot = { wallMs: harness.node(1).wallNow() - 400, counter: 0, actor: 'n4.behind' };
    const history = { ancestors: [], isComplete: true, isRewrite: false };
    await harness
      .machine(1)
      .store?.merge(
        encodeRecord({ key: bytes(list), dot, value: bytes('remaining'), history }, crc32, murmur3),
      );
    await runWith(harness, 3);
    assert.deepEqual([await storedText(harness, 1), await storedText(harness, 2)], ['remaining', 'dropped']);
  }));

test("all updates count after an edit that 0.6.0 has recorded, since its time may be that of a peer's later edit", () => {
  const fixture = new URL('../../../../test/fixtures/edit-without-time/cluster.json', import.meta.url);
  const content = readFileSync(fixture);
  return withSimCluster({ partitions: 1 }, async (harness) => {
    await appendItem(harness, 1, 'a');
    await until(harness, () => areInSync(harness));
    const { config, store, clock } = harness.machine(1);
    assert.ok(store !== undefined && clock !== undefined);
    const disk = new SimDisk();
    disk.writeNow(clusterFilePath, content);
    const guard = new DroppedNodeGuard({
      ...{ config, store, clock, observer: silentObserver },
      clusterFile: await ClusterFile.open(disk.session()),
      knownPeers: new Map(),
      introductions: new Map(),
      restart: (change) => change(),
      ownIncarnation: () => 1,
      peerIds: () => [2, 3].map(id),
      owners: () => [],
      groupsChecksum: () => 0,
    });
    await guard.start();
    assert.equal(guard.reportTo(id(3)).partitions?.updated, '1');
  });
});
