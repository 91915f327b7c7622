/** Nodes with empty disks that start before a member with data erase none of it, and lose none of their own writes. */

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { apply, id, join, until } from '../../../../test/support/replica/membership-helpers.ts';
import {
  asInProduction,
  single,
  groups,
  grownToThree,
  grownToFive,
  pasts,
  numbersTo,
  withOlderData,
  editNodesFile,
  start,
  put,
  read,
  increment,
  isMerged,
  isApart,
  assertMerged,
  keepOlderSide,
  type Past,
} from '../../../../test/support/replica/older-data.ts';
import {
  apiOf,
  bytes,
  kill,
  readText,
  second,
  withSimCluster,
  type SimHarness,
} from '../../../../test/support/replica/sim-harness.ts';
import { storedText } from '../../../../test/support/replica/shrunk-cluster.ts';
import { first, withTwoRegions } from '../../../../test/support/sim/two-regions.ts';
import { sweep } from '../../../../test/support/sweeps.ts';
import { crc32 } from '../../../core/bytes/crc32.ts';
import { encodeRecord } from '../../../core/record/record.ts';
import type { LineageReport } from '../../../core/ring/lineage.ts';
import { murmur3 } from '../../../core/ring/partitioner.ts';
import type { MemberIntroduction } from '../../../ports/transport.ts';
import type { SimDisk } from '../../../sim/disk/sim-disk.ts';
import { clusterFilePath } from '../../../storage/node-files/cluster-file.ts';
import { beginGeneration } from '../../../storage/node-files/node-state.ts';
import { UnmergedFounders, unmergedFoundersFile } from '../../../storage/node-files/unmerged-founders.ts';
import { LineageGuard } from './lineage-guard.ts';

for (const past of sweep(pasts, 2)) {
  const founders = numbersTo(past.size).slice(1);

  test(`${past.name}: founders with only plain writes fetch the older data`, () =>
    withOlderData(past, async (harness) => {
      await start(harness, founders);
      await put(harness, 2, { session: 'new' });
      assert.equal(await read(harness, 2, 'jobs:1'), 'missing');
      await start(harness, [1]);
      await assertMerged(harness, { session: 'new' });
      assert.equal(await increment(harness, 2), 7001);
    }));

  test(`${past.name}: founders with an atomic update stay apart, also after a power cut [slow]`, () =>
    withOlderData(past, async (harness) => {
      await start(harness, founders);
      assert.equal(await increment(harness, 2), 1);
      await start(harness, [1]);
      await until(harness, () => isApart(harness));
      harness.cluster.cutPower('lose');
      await start(harness, numbersTo(past.size));
      await until(harness, () => isApart(harness));
      assert.equal(await increment(harness, 3), 2);
      await keepOlderSide(harness);
    }));
}

test('one write to a key group keeps the sides apart, and an emptied older node joins the founders', () =>
  withOlderData(grownToThree, async (harness) => {
    await start(harness, [2, 3]);
    await put(harness, 2, { 'jobs:2': 'new' });
    await start(harness, [1]);
    await until(harness, () => isApart(harness));
    const olderId = harness.node(1).members.record.id;
    harness.machine(1).replaceDisk();
    await start(harness, [1]);
    await assertMerged(harness, { invoice: 'missing', 'jobs:1': 'missing', 'jobs:2': 'new' });
    await until(harness, () => harness.node(1).members.record.id !== undefined);
    assert.notEqual(harness.node(1).members.record.id, olderId);
  }));

test('founders that have yielded wait for the older data, even across a power cut', () =>
  withOlderData(grownToFive, async (harness) => {
    await start(harness, [2, 3, 4, 5]);
    await start(harness, [1], 0);
    await until(harness, () => harness.world.coverage.read('log lineage.joined') > 0);
    harness.cluster.cutPower('lose');
    await start(harness, [2, 3, 4, 5], 10);
    assert.equal(await increment(harness, 2), undefined);
    assert.notEqual(await read(harness, 2, 'invoice'), 'missing');
    await start(harness, [1]);
    await assertMerged(harness);
  }));

test('the promises of an interrupted update do not keep founders from fetching the older value', () =>
  withOlderData(grownToFive, async (harness) => {
    const founders = [2, 3, 4, 5];
    await start(harness, founders);
    const key = bytes('invoice');
    const dot = { wallMs: harness.node(2).wallNow(), counter: 0, actor: 'n2.gone' };
    const { owners } = harness.node(2).placementOf(key);
    for (const number of founders.filter((each) => owners.includes(id(each))))
      await harness.machine(number).store?.prepare([encodeRecord({ key, dot }, crc32, murmur3)]);
    await start(harness, [1]);
    await assertMerged(harness);
    assert.equal(await increment(harness, 2), 7001);
  }));

/** Lets n1 run on alone, with its former nodes file, while the founders are down. */
async function continueAlone(
  harness: SimHarness,
  work: () => Promise<unknown>,
  returning = [1, 2, 3],
): Promise<void> {
  harness.cluster.cutPower('lose');
  harness.cluster.changeMembers([{ id: id(1), weight: 1, zone: '' }], { quorum: single.quorum });
  await start(harness, [1]);
  await work();
  await harness.machine(1).stop();
  editNodesFile(harness, 3);
  await start(harness, returning);
}

/** Changes the report in every handshake. */
function editReports(t: TestContext, edit: (member: MemberIntroduction) => LineageReport | undefined): void {
  t.mock.method(
    LineageGuard.prototype,
    'introduce',
    function (this: LineageGuard, member: MemberIntroduction) {
      introduce.call(this, { ...member, report: edit(member) });
    },
  );
}

/** Drops the report from the handshakes of some nodes, since 0.5.0 sends none. */
function omitReport(t: TestContext, numbers: readonly number[] = [1]): void {
  editReports(t, (member) => (numbers.map(id).includes(member.id) ? undefined : member.report));
}
const { introduce } = LineageGuard.prototype;

const fastFloor = { floorMs: 300, floorLagMs: 3_040 };

for (const isReported of [true, false]) {
  const kind = isReported ? 'a reported' : 'an unreported';

  test(`founders stay apart if the older side has ${kind} tombstone floor above their plain writes [slow]`, (t) =>
    withOlderData({ ...grownToThree, former: { ...single, timing: fastFloor } }, async (harness) => {
      if (!isReported) omitReport(t);
      await start(harness, [2, 3]);
      await put(harness, 2, { session: 'new' });
      await continueAlone(harness, () => harness.world.sleep(10 * second));
      await harness.world.sleep(10 * second);
      assert.equal(await read(harness, 2, 'session'), 'new');
      assert.ok(isApart(harness));
    }));

  test(`founders stay apart if ${kind} key group of the older side could hide their plain writes`, (t) =>
    withOlderData({ ...grownToThree, former: single }, async (harness) => {
      if (!isReported) omitReport(t);
      await start(harness, [2, 3]);
      await put(harness, 2, { 'jobs:2': 'new' });
      await continueAlone(harness, () => harness.node(1).members.set({ groups }));
      await until(harness, () => isApart(harness) || isMerged(harness));
      assert.equal(await read(harness, 2, 'jobs:2'), 'new');
      assert.ok(isApart(harness));
    }));
}

test('founders without writes fetch the data of a member that sends no report', (t) =>
  withOlderData(grownToThree, async (harness) => {
    omitReport(t);
    await start(harness, [2, 3]);
    await start(harness, [1]);
    await assertMerged(harness);
    assert.equal(harness.machine(2).disk.readNow('lineage.json'), undefined);
  }));

for (const [damage, number] of [
  ['corrupt', 1],
  ['corrupt', 2],
  ['deleted', 2],
] as const) {
  for (const haveMet of [true, false]) {
    test(`a ${damage} cluster.json on n${number} ${haveMet ? 'after' : 'before'} the sides have met erases no older data [slow]`, () =>
      withOlderData(grownToThree, async (harness) => {
        await start(harness, [2, 3]);
        assert.equal(await increment(harness, 2), 1);
        if (haveMet) await start(harness, [1]);
        harness.cluster.cutPower('lose');
        const { disk } = harness.machine(number);
        if (damage === 'deleted') disk.removeNow(clusterFilePath);
        else disk.corrupt(clusterFilePath, 40, 1);
        await start(harness, [1, 2, 3], 15);
        const wasApart = isApart(harness);
        await keepOlderSide(harness);
        assert.ok(wasApart);
      }));
  }
}

test('the settings of founders do not replace those of the older side', () =>
  withOlderData(grownToThree, async (harness) => {
    await start(harness, [2, 3]);
    await harness.node(2).members.set({ groups: [...groups, 'other:'] });
    await start(harness, [1]);
    await assertMerged(harness);
    assert.deepEqual(harness.node(2).members.settings.groups, groups);
  }));

for (const nodes of sweep([3, 5])) {
  test(`the late founder of ${nodes} joins after an atomic update, also through a founder that it has never met`, () =>
    withSimCluster(
      { quorumMode: 'sloppy', ...asInProduction, nodes, started: nodes - 1 },
      async (harness) => {
        assert.equal(await increment(harness, 1), 1);
        kill(harness.machine(1));
        await start(harness, [nodes]);
        harness.cluster.cutPower('lose');
        await start(harness, [1, nodes]);
        assert.ok(harness.node(1).peers().at(-1)?.up);
        await start(harness, numbersTo(nodes));
        await until(harness, () => isMerged(harness));
        assert.equal(await increment(harness, nodes), 2);
      },
    ));
}

test('before the last founder starts, a node can join, and a founder can be restored or lose its disk', () =>
  withSimCluster({ quorumMode: 'sloppy', ...asInProduction, nodes: 5, started: 4 }, async (harness) => {
    assert.equal(await increment(harness, 1), 1);
    await join(harness, 6);
    await beginGeneration(harness.machine(2).disk.session(), harness.world.random.fork('restore'));
    kill(harness.machine(2));
    harness.machine(3).replaceDisk();
    await start(harness, [2, 3]);
    await start(harness, [5]);
    await until(harness, () => isMerged(harness));
    assert.equal(await increment(harness, 6), 2);
  }));

for (const isInFile of [true, false]) {
  test(`two new nodes of five with a plain write ${isInFile ? 'join if their nodes file has' : 'stay apart if their nodes file lacks'} the key groups`, () =>
    withSimCluster(
      { quorumMode: 'sloppy', ...asInProduction, ...(isInFile && { groups }) },
      async (harness) => {
        if (!isInFile) await harness.node(1).members.set({ groups });
        await put(harness, 1, { invoice: '7000', 'jobs:1': 'old' });
        await harness.world.sleep(second);
        harness.cluster.cutPower('lose');
        editNodesFile(harness, 5);
        await start(harness, [4, 5]);
        await put(harness, 4, { [isInFile ? 'session' : 'jobs:2']: 'new' });
        await start(harness, [1, 2, 3]);
        if (isInFile) await assertMerged(harness, { session: 'new' });
        else assert.equal(harness.node(4).peers()[0]?.divergence, 'older');
      },
    ));
}

test('an older node without a cluster id keeps its data, although the founders have removed it', () =>
  withOlderData({ ...grownToFive, former: { ...single, upgrade: 'manual' } }, async (harness) => {
    editNodesFile(harness, 5, { upgrade: 'automatic' });
    await start(harness, [2, 3, 4, 5]);
    assert.equal(await increment(harness, 2), 1);
    await harness.node(2).members.wish(new Map([[id(1), { go: 'remove' }]]));
    await apply(harness, 2);
    await start(harness, [1], 15);
    assert.equal(harness.machine(1).store?.status().keys, 2);
    assert.equal(await increment(harness, 2), 2);
  }));

test('without anti-entropy, a late founder serves while another founder is down', () =>
  withSimCluster(
    { quorumMode: 'sloppy', ...asInProduction, started: 2, antiEntropy: false },
    async (harness) => {
      kill(harness.machine(2));
      await start(harness, [3]);
      assert.equal(await increment(harness, 3), 1);
    },
  ));

test('two new nodes of five lose no plain write to an unreported tombstone floor [slow]', (t) =>
  withSimCluster({ quorumMode: 'sloppy', ...asInProduction, timing: fastFloor }, async (harness) => {
    omitReport(t, [1, 2, 3]);
    const { cluster, world } = harness;
    await put(harness, 1, { invoice: '7000' });
    await world.sleep(second);
    cluster.cutPower('lose');
    editNodesFile(harness, 5);
    await start(harness, [4, 5]);
    await put(harness, 4, { session: 'new' });
    cluster.cutPower('lose');
    editNodesFile(harness, 3);
    await start(harness, [1, 2, 3], 10);
    cluster.cutPower('lose');
    editNodesFile(harness, 5);
    await start(harness, numbersTo(5), 20);
    // Two of five can't serve reads, but their disks keep the write.
    for (const { store } of cluster.nodes.slice(3))
      assert.ok(store !== undefined && store.status().keys + store.hints().length > 0);
    assert.equal(harness.node(4).peers()[0]?.divergence, 'older');
  }));

test('fenced founders lose no plain write to a tombstone floor that advances before they join [slow]', () =>
  withOlderData({ ...grownToThree, former: { ...single, timing: fastFloor } }, async (harness) => {
    await start(harness, [2, 3]);
    await put(harness, 2, { session: 'new' });
    for (const number of [2, 3]) {
      harness.cluster.cutPower('lose');
      await start(harness, [1, number]);
    }
    assert.equal(harness.world.coverage.read('log lineage.fenced'), 2);
    await continueAlone(harness, () => harness.world.sleep(10 * second));
    await harness.world.sleep(10 * second);
    assert.equal(await read(harness, 2, 'session'), 'new');
    assert.ok(isApart(harness));
  }));

for (const isBelowFloor of [true, false]) {
  test(`a lone new node with a w=1 write ${isBelowFloor ? 'stays apart from' : 'joins'} a node whose unreported floor ${isBelowFloor ? 'may' : 'cannot'} have passed it [slow]`, (t) =>
    withOlderData(
      { ...grownToThree, former: isBelowFloor ? { ...single, timing: fastFloor } : single },
      async (harness) => {
        omitReport(t);
        await start(harness, [2]);
        const key = bytes('session');
        assert.equal((await harness.node(2).put({ key, value: bytes('new'), w: 1 })).kind, 'stored');
        await continueAlone(harness, () => harness.world.sleep(10 * second), [1, 2]);
        await harness.world.sleep(10 * second);
        assert.ok((harness.machine(2).store?.status().keys ?? 0) > 0);
        assert.equal(harness.node(2).peers()[0]?.divergence, isBelowFloor ? 'older' : undefined);
        if (isBelowFloor) return;
        await start(harness, [3], 20);
        assert.equal(await read(harness, 1, 'session'), 'new');
      },
    ));
}

/** Cuts the power as soon as a founder has joined the older lineage, before it can hand over a write. */
async function interruptMerge(harness: SimHarness, older: readonly number[]): Promise<void> {
  await start(harness, older, 0);
  const hasJoined = (): boolean => harness.world.coverage.read('log lineage.joined') > 0;
  assert.ok(await harness.cluster.waitUntil(hasJoined, 20 * second, second / 1_000), 'a founder joins');
  harness.cluster.cutPower('lose');
}

/** Starts n1 with its former nodes file, and resolves to the reason if it refuses. */
async function startAlone(harness: SimHarness): Promise<string | undefined> {
  harness.cluster.cutPower('lose');
  harness.cluster.changeMembers([{ id: id(1), weight: 1, zone: '' }], { quorum: single.quorum });
  await start(harness, [1], 10);
  return harness.cluster.failedStarts.pop();
}

const withFastFloor = (past: Past): Past => ({ ...past, former: { ...single, timing: fastFloor } });

for (const past of [grownToThree, grownToFive]) {
  const all = numbersTo(past.size);

  for (const seed of sweep(numbersTo(4), 1)) {
    test(`${past.name}: the older node refuses its former nodes file until the founders' writes are merged, seed ${seed} [slow]`, () =>
      withOlderData(
        withFastFloor(past),
        async (harness) => {
          await start(harness, all.slice(1));
          const values = Object.fromEntries(numbersTo(8).map((number) => [`session/${number}`, 'new']));
          await put(harness, 2, values);
          await interruptMerge(harness, [1]);
          const refusal = await startAlone(harness);
          harness.cluster.cutPower('lose');
          editNodesFile(harness, past.size);
          await start(harness, all, 30);
          await assertMerged(harness, values);
          assert.match(refusal ?? '', /no longer lists n\d.*delete unmerged-founders\.json/);
        },
        seed,
      ));
  }
}

test('the older node takes its former nodes file once its floor has passed the merge, with the writes of the founders', () =>
  withOlderData(withFastFloor(grownToThree), async (harness) => {
    await start(harness, [2, 3]);
    await put(harness, 2, { session: 'new' });
    await start(harness, [1], 15);
    assert.equal(await startAlone(harness), undefined);
    assert.equal(await read(harness, 1, 'session'), 'new');
    assert.equal(harness.machine(1).disk.readNow(unmergedFoundersFile.path), undefined);
  }));

for (const [what, prepare] of [
  ['the founders have no writes', undefined],
  ['its operator accepts the loss', (disk: SimDisk) => disk.removeNow(unmergedFoundersFile.path)],
  ['its list of founders is corrupt', (disk: SimDisk) => disk.corrupt(unmergedFoundersFile.path, 40, 1)],
] as const) {
  test(`the older node takes its former nodes file during a merge if ${what}`, () =>
    withOlderData(grownToThree, async (harness) => {
      await start(harness, [2, 3]);
      if (prepare !== undefined) await put(harness, 2, { session: 'new' });
      await interruptMerge(harness, [1]);
      prepare?.(harness.machine(1).disk);
      assert.equal(await startAlone(harness), undefined);
      assert.equal(await read(harness, 1, 'invoice'), '7000');
    }));
}

test('founders with writes join only once the older node has saved their request', (t) =>
  withOlderData(grownToThree, async (harness) => {
    const add = t.mock.method(UnmergedFounders.prototype, 'add', () =>
      Promise.reject(new Error('disk full')),
    );
    await start(harness, [2, 3]);
    await put(harness, 2, { session: 'new' });
    await start(harness, [1], 10);
    assert.equal(harness.world.coverage.read('log lineage.joined'), 0);
    add.mock.restore();
    await assertMerged(harness, { session: 'new' });
  }));

test('three older nodes cannot all return to their former nodes file while two new ones merge their writes [slow]', () =>
  withSimCluster({ quorumMode: 'sloppy', ...asInProduction, timing: fastFloor }, async (harness) => {
    await put(harness, 1, { invoice: '7000', 'jobs:1': 'old' });
    await harness.world.sleep(second);
    harness.cluster.cutPower('lose');
    editNodesFile(harness, 5);
    await start(harness, [4, 5]);
    await put(harness, 4, { session: 'new' });
    await interruptMerge(harness, [1, 2, 3]);
    editNodesFile(harness, 3);
    await start(harness, [1, 2, 3], 10);
    const refusalCount = harness.cluster.failedStarts.splice(0).length;
    harness.cluster.cutPower('lose');
    editNodesFile(harness, 5);
    await start(harness, numbersTo(5), 20);
    await assertMerged(harness, { session: 'new' });
    assert.ok(refusalCount > 0);
  }));

test('two new nodes of five with a write join while an older node is dead, so that it can be removed [slow]', () =>
  withSimCluster({ quorumMode: 'sloppy', ...asInProduction }, async (harness) => {
    await put(harness, 1, { invoice: '7000' });
    await harness.world.sleep(second);
    harness.cluster.cutPower('lose');
    editNodesFile(harness, 5);
    await start(harness, [4, 5]);
    await put(harness, 4, { session: 'new' });
    await start(harness, [1, 2], 15);
    const connectedIds = harness
      .node(4)
      .peers()
      .flatMap((peer) => (peer.up ? [peer.id] : []));
    assert.deepEqual(connectedIds, [1, 2, 5].map(id));
    await harness.node(1).members.wish(new Map([[id(3), { go: 'remove' }]]));
  }));

test('with W = 1, a lone new node loses no write to the former nodes file either [slow]', () =>
  withOlderData(withFastFloor(grownToThree), async (harness) => {
    const members = [1, 2].map((number) => ({ id: id(number), weight: 1, zone: '' }));
    const growToTwo = (): void => harness.cluster.changeMembers(members, { quorum: { n: 2, r: 2, w: 1 } });
    growToTwo();
    await start(harness, [2]);
    await put(harness, 2, { session: 'new' });
    await interruptMerge(harness, [1]);
    const refusal = await startAlone(harness);
    harness.cluster.cutPower('lose');
    growToTwo();
    await start(harness, [1, 2], 15);
    assert.equal(await read(harness, 2, 'session'), 'new');
    assert.match(refusal ?? '', /no longer lists n2/);
  }));

for (const number of [1, 2]) {
  test(`founders with writes join although the clock of n${number} is behind the older side's floor [slow]`, () =>
    withOlderData(withFastFloor(grownToThree), async (harness) => {
      await continueAlone(harness, () => harness.world.sleep(10 * second), [2, 3]);
      await put(harness, 3, { session: 'new' });
      harness.machine(number).hardware.jump(-600_000);
      await start(harness, [1], 15);
      await assertMerged(harness, { session: 'new' });
    }));
}

for (const { region, hasWrite, isReported } of sweep([
  { region: 'us', hasWrite: true, isReported: true },
  { region: 'us', hasWrite: true, isReported: false },
  { region: 'eu', hasWrite: true, isReported: true },
  { region: 'us', hasWrite: false, isReported: true },
  { region: 'us', hasWrite: false, isReported: false },
] as const)) {
  const older = `a node that ${isReported ? 'reports' : 'does not report'} its regions`;
  test(`founders in the ${region === 'eu' ? 'home' : 'follower'} region ${hasWrite ? 'with a plain write stay apart from' : 'without writes join'} ${older} [slow]`, (t) =>
    withTwoRegions(asInProduction, async (regions) => {
      const { world, eu, [region]: cluster } = regions;
      if (!isReported)
        editReports(t, ({ report }) => report && { ...report, floorMs: 0, hasRegions: undefined });
      const key = bytes('claimed');
      const mutation = { kind: 'put', value: bytes('earlier') } as const;
      await regions.join();
      await first(eu).update({ key, decide: () => ({ mutation, result: true }) });
      await world.sleep(3 * second);
      cluster.cutPower('lose');
      const founders = cluster.nodes.slice(1);
      for (const machine of founders) machine.replaceDisk();
      await cluster.startAll(10 * second, founders);
      await world.sleep(4 * second);
      if (hasWrite)
        assert.equal((await apiOf(founders[0]).put({ key, value: bytes('later') })).kind, 'stored');
      await cluster.startAll(10 * second);
      await world.sleep(20 * second);
      assert.equal(readText(await apiOf(founders[0]).get({ key })), hasWrite ? 'later' : 'earlier');
      assert.equal(apiOf(founders[0]).peers()[0]?.divergence, hasWrite ? 'older' : undefined);
    }));
}

for (const past of [grownToThree, grownToFive]) {
  test(`${past.name}: fenced founders resume once every member is up and none has older data [slow]`, () =>
    withOlderData(past, async (harness) => {
      const founders = numbersTo(past.size).slice(1);
      await start(harness, founders);
      await put(harness, 2, { session: 'new' });
      for (const number of founders) {
        harness.cluster.cutPower('lose');
        await start(harness, [1, number]);
      }
      harness.cluster.cutPower('lose');
      await start(harness, founders);
      assert.equal(harness.node(2).provisionalLineage?.phase, 'fenced');
      harness.machine(1).replaceDisk();
      await start(harness, [1]);
      await assertMerged(harness, { invoice: 'missing', 'jobs:1': 'missing', session: 'new' });
    }));
}

test('a lone founder with workers stores no write that it cannot acknowledge', () =>
  withSimCluster(
    { quorumMode: 'sloppy', ...asInProduction, nodes: 6, workers: 2, started: 2 },
    async (harness) => {
      await harness.world.sleep(10 * second);
      for (const number of numbersTo(20))
        assert.equal(
          (await harness.node(1).put({ key: bytes(`key${number}`), value: bytes('new') })).kind,
          'refused',
        );
      for (const number of [1, 2]) assert.equal(harness.machine(number).store?.status().keys, 0);
    },
  ));

for (const past of [grownToThree, grownToFive]) {
  test(`${past.name}: a founder that resumes still yields to older data that others have fetched meanwhile [slow]`, () =>
    withOlderData(past, async (harness) => {
      const { network } = harness.cluster;
      const others = numbersTo(past.size).slice(2);
      const otherIds = others.map(id);
      await start(harness, [2, ...others], 2);
      network.partition([id(1)], otherIds);
      await start(harness, [1]);
      network.partition([id(2)], [id(1), ...otherIds]);
      network.rejoin([id(1)], otherIds);
      await harness.world.sleep(8 * second);
      const texts = await Promise.all(others.map((number) => storedText(harness, number)));
      assert.match(texts.join(), /old/);
      harness.machine(1).replaceDisk();
      network.partition([id(1)], otherIds);
      network.rejoin([id(1)], [id(2)]);
      await start(harness, [1], 8);
      assert.equal(harness.node(2).provisionalLineage?.phase, 'founded');
      network.heal();
      await assertMerged(harness, { invoice: texts.join().includes('7000') ? '7000' : 'missing' });
    }));
}
