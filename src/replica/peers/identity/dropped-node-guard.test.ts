/** Nodes that were dropped from the nodes file and are listed again lose no acknowledged write, and erase none of the other nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply, id, until } from '../../../../test/support/replica/membership-helpers.ts';
import { isMerged, numbersTo, put, read, start } from '../../../../test/support/replica/older-data.ts';
import {
  append,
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
import { seedSweep, sweep } from '../../../../test/support/sweeps.ts';
import type { QuorumSettings } from '../../../core/config.ts';
import { allTokens } from '../../../core/ring/token.ts';
import type { MemberIntroduction } from '../../../ports/transport.ts';
import { IncarnationCheck } from './incarnation-check.ts';
import { LineageGuard } from './lineage-guard.ts';

const list = 'list';

async function appendItem(harness: SimHarness, through: number, item: string): Promise<void> {
  assert.ok(await append(harness, through, { key: list, item }));
}

/** Kills n1, and has n2 and n3 acknowledge a plain write. */
async function writeWithoutN1(harness: SimHarness): Promise<void> {
  kill(harness.machine(1));
  await put(harness, 2, { session: 'new' });
}

async function assertRejoined(harness: SimHarness, values: Record<string, string>): Promise<void> {
  await until(harness, () => isMerged(harness));
  await harness.world.sleep(longSeconds * second);
  for (const [key, value] of Object.entries(values)) assert.equal(await read(harness, 1, key), value, key);
  assert.equal(harness.world.coverage.read('log dropped-node.diverged'), 0);
}

/** The values on a node's disk, joined. */
async function storedText(harness: SimHarness, number: number): Promise<string> {
  const page = await harness.machine(number).store?.readRange(allTokens, 2 ** 24);
  return (page?.records ?? []).map(({ version }) => new TextDecoder().decode(version.value)).join();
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

test('the former write quorum decides whether the dropped nodes may have the only copies', () =>
  withFastFloors({ nodes: 4, quorum: { n: 3, r: 3, w: 1 } }, async (harness) => {
    for (const number of [1, 2, 3]) kill(harness.machine(number));
    await put(harness, 4, { session: 'new' });
    await runWith(harness, 3, 30);
    await runWith(harness, 4);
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

test('a new node that got atomic updates from the dropped side stays apart with that side', () =>
  withFastFloors({}, async (harness) => {
    await appendItem(harness, 1, 'a');
    await runWith(harness, 1);
    const keys = numbersTo(8).map((number) => `list${number}`);
    for (const key of keys) assert.ok(await append(harness, 1, { key, item: 'kept' }));
    relist(harness, 4);
    await start(harness, [2, 3, 4], longSeconds);
    for (const key of keys) await append(harness, 2, { key, item: 'other' });
    assert.match(await storedText(harness, 4), /other/);
    await start(harness, [1], 30);
    assert.deepEqual(listApart(harness), [2, 3, 4]);
    assert.equal((await storedText(harness, 1)).match(/kept/g)?.length, keys.length);
  }));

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

/** Writes, updates and deletes keys, and returns what they then read as. */
async function churn(harness: SimHarness, value: string): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  for (const number of numbersTo(12)) {
    const [plain, atomic, deleted] = [`plain${number}`, `atomic${number}`, `deleted${value}${number}`];
    await put(harness, 1, { [plain]: value, [deleted]: value });
    assert.ok(await append(harness, 1, { key: atomic, item: value }));
    await harness.node(1).delete({ key: bytes(deleted) });
    Object.assign(values, { [plain]: value, [atomic]: await read(harness, 1, atomic), [deleted]: 'missing' });
    await harness.world.sleep(second / 2);
  }
  return values;
}

for (const { before, shrunk, after, isEmptied } of sweep(
  [false, true].flatMap((isEmptied) =>
    [
      { before: 3, shrunk: 1, after: 3 },
      { before: 5, shrunk: 3, after: 5 },
      { before: 6, shrunk: 4, after: 6 },
      { before: 4, shrunk: 3, after: 4 },
      { before: 2, shrunk: 1, after: 2 },
    ].map((sizes) => ({ ...sizes, isEmptied })),
  ),
  2,
)) {
  for (const seed of seedSweep(1)) {
    const disks = isEmptied ? 'empty' : 'their old';
    test(`${before} nodes in sync become ${shrunk}, and ${after} again with ${disks} disks, seed ${seed} [slow]`, () => {
      const quorum = before === 2 ? { n: 2, r: 1, w: 1 } : { n: 3, r: 2, w: 2 };
      return withFastFloors({ nodes: before, quorum, seed }, async (harness) => {
        const first = await churn(harness, 'a');
        if (isEmptied) for (const machine of harness.cluster.nodes.slice(shrunk)) machine.replaceDisk();
        await runWith(harness, shrunk, 30);
        const values = { ...first, ...(await churn(harness, 'b')) };
        await harness.node(1).delete({ key: bytes('plain1') });
        await harness.world.sleep(longSeconds * second);
        await runWith(harness, after, 30);
        await assertRejoined(harness, { ...values, plain1: 'missing' });
        await appendItem(harness, after, 'c');
        await runWith(harness, after);
        await assertRejoined(harness, { [list]: 'c' });
      });
    });
  }
}

/** Deletes keys while the cluster is shrunk, and waits until their tombstones are purged. Returns the values of all keys. */
async function deleteWhileShrunk(harness: SimHarness, shrunk: number): Promise<Record<string, string>> {
  const keys = numbersTo(120).map((number) => `key${number}`);
  const values = Object.fromEntries(keys.map((key) => [key, 'old']));
  await put(harness, 1, values);
  await harness.world.sleep(5 * second);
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

test('an old disk discards nothing while a remaining member has lost its own [slow]', () =>
  withFastFloors({ nodes: 4 }, async (harness) => {
    await deleteWhileShrunk(harness, 3);
    for (const number of [2, 3]) harness.machine(number).replaceDisk();
    relist(harness, 7);
    await start(harness, [1, 2, 3, 5, 6, 7]);
    await start(harness, [4], longSeconds);
    assert.deepEqual(listApart(harness), [4]);
  }));

const manyKeys = numbersTo(150).map((number) => `key${number}`);

/** Asserts that each key, which has its own name as its value, is on some disk. */
async function assertStored(harness: SimHarness, keys: readonly string[]): Promise<void> {
  const texts = await Promise.all(harness.cluster.nodes.map((_, index) => storedText(harness, index + 1)));
  const values = new Set(texts.join().split(','));
  assert.deepEqual(
    keys.filter((key) => !values.has(key)),
    [],
  );
}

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

/** Restarts the cluster with a nodes file that lists only these nodes. */
async function runOnly(
  harness: SimHarness,
  numbers: readonly number[],
  quorum: QuorumSettings,
): Promise<void> {
  harness.cluster.cutPower('lose');
  harness.cluster.changeMembers(
    numbers.map((number) => ({ id: id(number), weight: 1, zone: '' })),
    { quorum },
  );
  await start(harness, numbersTo(numbers.length), longSeconds);
}

for (const seed of seedSweep(4)) {
  test(`two sides that have dropped each other keep their writes, seed ${seed}`, () =>
    withFastFloors({ seed }, async (harness) => {
      await runWith(harness, 1, 1);
      await put(harness, 1, { alone: 'alone' });
      await appendItem(harness, 1, 'a');
      await harness.world.sleep(longSeconds * second);
      await runOnly(harness, [2, 3], { n: 2, r: 2, w: 2 });
      await appendItem(harness, 1, 'b');
      await runWith(harness, 3, 30);
      await assertStored(harness, ['alone', 'a', 'b']);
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

test('the workers of one machine count as one dropped node [slow]', () =>
  withFastFloors({ nodes: 8, workers: 2 }, async (harness) => {
    const { cluster } = harness;
    const members = harness.node(1).members.record.members;
    await churn(harness, 'a');
    for (const number of [7, 8]) kill(harness.machine(number));
    await harness.world.sleep(3 * second);
    const values = await churn(harness, 'b');
    for (const size of [6, 8]) {
      cluster.cutPower('lose');
      cluster.changeMembers(members.slice(0, size));
      await start(harness, numbersTo(size), 30);
    }
    await assertRejoined(harness, values);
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

test('fewer than W dropped nodes rejoin although they have fallen behind, also one after the other [slow]', () =>
  withFastFloors({ nodes: 5 }, async (harness) => {
    let values = {};
    for (const number of [5, 4]) {
      await churn(harness, `a${number}`);
      kill(harness.machine(number));
      values = await churn(harness, `b${number}`);
      await runWith(harness, number - 1, 40);
    }
    await runWith(harness, 5, 30);
    await assertRejoined(harness, values);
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

for (const seed of seedSweep(16, 2)) {
  test(`an operator who edits the list and starts nodes at random destroys no acknowledged write, seed ${seed} [slow]`, () => {
    const [full, shrunk] = seed % 2 === 0 ? [3, 1] : [5, 3];
    return withFastFloors({ nodes: full, quorumMode: 'strict', seed }, async (harness) => {
      const random = harness.world.random.fork('operator');
      const acknowledged: string[] = [];
      for (const round of numbersTo(5)) {
        const size = random.below(5) < 2 ? shrunk : full;
        relist(harness, size);
        const running = numbersTo(size).filter(() => random.below(4) > 0);
        await start(harness, running, random.pick([0.2, 1, 3, longSeconds]));
        for (const step of numbersTo(running.length === 0 ? 0 : random.below(4))) {
          const [through, item] = [random.pick(running), `<${round}.${step}>`];
          const write = { key: bytes(item), value: bytes(item) };
          const isStored =
            random.below(2) === 0
              ? await append(harness, through, { key: `list${random.below(2)}`, item })
              : (await harness.machine(through).api?.put(write))?.kind === 'stored';
          if (isStored) acknowledged.push(item);
        }
      }
      await runWith(harness, full, 40);
      const texts = await Promise.all(numbersTo(full).map((number) => storedText(harness, number)));
      assert.deepEqual(
        acknowledged.filter((item) => !texts.join().includes(item)),
        [],
      );
      assert.ok(isMerged(harness) || listApart(harness).length > 0);
    });
  });
}
