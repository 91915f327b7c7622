/** Members that come and go while clients write, as small stories on a simulated cluster of real nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorCodeOf, StoreError } from '../../core/errors.ts';
import type { Dot } from '../../core/record/dot.ts';
import type { Clock } from '../../ports/clock.ts';
import { sleep } from '../../ports/clock.ts';
import { withOverrides } from '../../sim/with-overrides.ts';
import { corruptValue } from '../../../test/support/node/corrupt-value.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeApi } from '../node-api.ts';
import {
  apply,
  assertAllFound,
  countKeysByNode,
  id,
  join,
  keys,
  newMember,
  withJoinedNode,
  withPopulatedCluster,
  until,
  writeAll,
} from '../../../test/support/node/membership-helpers.ts';
import {
  bytes,
  keyOf,
  kill,
  withSimCluster,
  second,
  someValue,
  type SimHarness,
} from '../../../test/support/node/sim-harness.ts';

test('a node joins, gets its share with all records, and leaves again [slow]', () =>
  withJoinedNode({}, async (harness) => {
    assert.equal(harness.node(1).members.record.version, 2);
    await assertAllFound(harness, [1, 4]);
    await apply(harness, 2);
    await assertAllFound(harness, [1, 2, 3, 4]);
    await harness.world.sleep(30 * second);
    const held = countKeysByNode(harness);
    assert.equal(
      Object.values(held).reduce((sum, count) => sum + count, 0),
      3 * keys,
      JSON.stringify(held),
    );
    assert.ok((held['n4'] ?? 0) > 0);
    await harness.node(3).members.wish(new Map([[id(4), { go: 'leave' }]]));
    await apply(harness, 3);
    await until(harness, () => harness.node(1).members.record.members.length === 3);
    await assertAllFound(harness, [1, 2, 3]);
    assert.deepEqual(countKeysByNode(harness), { n1: keys, n2: keys, n3: keys });
    await until(harness, () => !harness.machine(4).isRunning);
    await assert.rejects(
      harness.machine(4).start(),
      /no longer a member of the cluster.* empty data directory/,
    );
  }));

test('a member that may leave at any moment acknowledges no write by a hint', () =>
  withJoinedNode({ quorumMode: 'sloppy' }, async (harness) => {
    const leaving = harness.node(4);
    harness.machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await harness.world.sleep(3 * second);
    // This hint keeps the member in the cluster.
    await leaving.put({ key: keyOf(0), value: someValue });
    await harness.node(1).members.wish(new Map([[id(4), { go: 'leave' }]]));
    await harness.world.sleep(3 * second);
    harness.machine(2).crash({ kind: 'killed', unsynced: 'lose' });
    await harness.world.sleep(3 * second);
    for (const node of [leaving, harness.node(1)])
      assert.equal((await node.put({ key: keyOf(1), value: someValue })).kind, 'unknown');
    assert.equal(leaving.hints().count, 1);
  }));

test('a plan that is out of date is refused, and without a majority nothing changes', () =>
  withSimCluster({}, async (harness) => {
    await join(harness, 4);
    const { members } = harness.node(1);
    const { version } = members.plan();
    await harness.node(2).members.wish(new Map([[id(2), { weight: 2 }]]));
    await assert.rejects(
      members.apply({ version, acceptLoss: false }),
      (error) => errorCodeOf(error) === 'CONDITION_FAILED',
    );
    for (const number of [2, 3]) harness.machine(number).crash({ kind: 'killed', unsynced: 'lose' });
    await assert.rejects(members.cancel(), (error) => errorCodeOf(error) === 'NO_MAJORITY');
  }));

test('a change that would leave the members without a majority waits for those that are down', () =>
  withSimCluster({}, async (harness) => {
    await join(harness, 4);
    await apply(harness);
    harness.machine(1).crash({ kind: 'killed', unsynced: 'lose' });
    await harness.world.sleep(4 * second);
    const { members } = harness.node(2);
    await members.wish(new Map([3, 4].map((number) => [id(number), { go: 'leave' }])));
    const change = (): Promise<unknown> =>
      members.apply({ version: members.plan().version, acceptLoss: false });
    await assert.rejects(change(), /voting members \(n1, n2\) would have no majority without n1/);
    harness.cluster.start(harness.machine(1));
    await harness.world.sleep(4 * second);
    await change();
    await until(harness, () => members.record.members.length === 2);
  }));

test('a rebalance does not finish before the new owners have a majority', () =>
  withJoinedNode({}, async (harness) => {
    const { members } = harness.node(2);
    // n4 fetches everything from n2 and n3, and n1 lacks nothing.
    await members.wish(new Map([2, 3].map((number) => [id(number), { go: 'leave' }])));
    await members.apply({ version: members.plan().version, acceptLoss: false });
    harness.machine(1).crash({ kind: 'killed', unsynced: 'lose' });
    await harness.world.sleep(30 * second);
    assert.ok(members.record.next !== undefined, 'it is in progress');
    harness.cluster.start(harness.machine(1));
    await until(harness, () => harness.node(4).members.record.members.length === 2);
    await assertAllFound(harness, [1, 4]);
  }));

test('a node that has left joins again under its name with an empty disk [slow]', () =>
  withPopulatedCluster({}, async (harness) => {
    for (const round of [1, 2]) {
      await join(harness, 4);
      await apply(harness);
      await assertAllFound(harness, [4]);
      await harness.node(1).members.wish(new Map([[id(4), { go: 'leave' }]]));
      await apply(harness);
      await until(harness, () => harness.node(1).members.record.members.length === 3);
      harness.machine(4).crash({ kind: 'killed', unsynced: 'lose' });
      harness.cluster.removeMachine(id(4));
      assert.deepEqual(countKeysByNode(harness), { n1: keys, n2: keys, n3: keys }, `round ${round}`);
    }
  }));

test('a member that never started gets no partitions', () =>
  withSimCluster({}, async (harness) => {
    const { members } = harness.node(1);
    await members.join([newMember(4)]);
    const change = (): Promise<unknown> =>
      members.apply({ version: members.plan().version, acceptLoss: false });
    await assert.rejects(change(), /assigns partitions to unreachable nodes \(n4\)/);
    await members.wish(new Map([[id(4), { go: 'remove' }]]));
    await change();
    await until(harness, () => members.record.members.length === 3);
  }));

/** How long a store takes to merge, and how many merges it has begun and finished. */
interface Merging {
  ms: number;
  begun: number;
  finished: number;
}

/** Notes the merges of each store. */
function noting(merges: Map<Store | undefined, Merging>): (store: Store, clock: Clock) => Store {
  return (store, clock) => {
    const merging: Merging = { ms: 0, begun: 0, finished: 0 };
    const mergeRun: Store['mergeRun'] = async (...run) => {
      merging.begun++;
      if (merging.ms > 0) await sleep(clock, merging.ms);
      const outcomes = await store.mergeRun(...run);
      merging.finished++;
      return outcomes;
    };
    const noted = withOverrides(store, { mergeRun });
    merges.set(noted, merging);
    return noted;
  };
}

test('a write in flight during a placement change is stored first, and sent again', () => {
  const merges = new Map<Store | undefined, Merging>();
  return withSimCluster({ wrapStore: noting(merges) }, async (harness) => {
    const nodes = [1, 2, 3].flatMap((number) => merges.get(harness.machine(number).store) ?? []);
    // n2 has acknowledged the write when the replicas change, and n1 itself does so later.
    for (const [index, node] of nodes.entries()) node.ms = index === 1 ? 0 : 150;
    const stamps: Dot[] = [];
    const onDotAssigned = (dot: Dot): void => void stamps.push(dot);
    const writing = harness.node(1).put({ key: keyOf(1), value: someValue, onDotAssigned });
    await harness.world.sleep(second / 100);
    assert.deepEqual(
      nodes.map(({ begun, finished }) => begun - finished),
      [1, 0, 1],
    );
    const joining = harness.node(2).members.join([newMember(4)]);
    const early = new Set<number>();
    const haveMoved = (): boolean => {
      const moved = [1, 2, 3].filter((number) => harness.node(number).members.record.version === 2);
      for (const number of moved) if (nodes[number - 1]?.finished === 0) early.add(number);
      return moved.length === 3;
    };
    await until(harness, haveMoved);
    assert.deepEqual(early, new Set(), 'each stores what it has let in before it serves the next version');
    await joining;
    const outcome = await writing;
    assert.ok(outcome.kind === 'stored');
    assert.equal(harness.node(1).counters()['requests.repeated'], 1);
    // A second timestamp would let it win over a write that came in between.
    assert.deepEqual(stamps, [outcome.dot], 'the write took effect once');
    const found = await harness.node(3).get({ key: keyOf(1) });
    assert.deepEqual(found.kind === 'found' && found.version.dot, outcome.dot);
  });
});

test('after most members are permanently lost, the rest continue with the data that they have [slow]', () =>
  withPopulatedCluster({ nodes: 5 }, async (harness) => {
    const { members } = harness.node(4);
    const lost = [1, 2, 3].map(id);
    await assert.rejects(members.forceRemove(lost), /still reachable: n1, n2, n3/);
    for (const number of [1, 2, 3]) harness.machine(number).crash({ kind: 'powerLost', unsynced: 'lose' });
    await harness.world.sleep(4 * second);
    const wish = members.wish(new Map([[id(4), { weight: 2 }]]));
    await assert.rejects(wish, (error) => errorCodeOf(error) === 'NO_MAJORITY');
    await members.forceRemove(lost);
    await harness.world.sleep(30 * second);
    assert.deepEqual([harness.node(5).members.record, members.record.members.length], [members.record, 2]);
    assert.equal(harness.node(5).readiness().ready, true);
    const found = await Promise.all(
      Array.from({ length: keys }, (_, index) => harness.node(5).get({ key: keyOf(index) })),
    );
    // One of the ten replica sets has lost all three of its replicas.
    const kept = found.filter(({ kind }) => kind === 'found').length;
    assert.ok(
      kept > keys / 2 && found.every(({ kind }) => kind !== 'unavailable'),
      `${kept} of ${keys} are left`,
    );
    // A lost member that is running after all is informed, and exits.
    harness.cluster.start(harness.machine(1));
    await until(harness, () => harness.machine(1).isServing);
    await until(harness, () => !harness.machine(1).isRunning);
    await assert.rejects(
      harness.machine(1).start(),
      /no longer a member .* it was removed while it was cut off, according to n[45]/,
    );
  }));

test('dead members are removed, unless writes may be lost with them [slow]', () =>
  withPopulatedCluster({ nodes: 5 }, async (harness) => {
    for (const number of [4, 5]) harness.machine(number).crash({ kind: 'powerLost', unsynced: 'lose' });
    const { members } = harness.node(1);
    const remove = new Map([4, 5].map((number) => [id(number), { go: 'remove' as const }]));
    await assert.rejects(members.wish(remove), /n4 is alive/);
    await harness.world.sleep(4 * second);
    await members.wish(remove);
    const { version } = members.plan();
    await assert.rejects(members.apply({ version, acceptLoss: false }), /writes may be lost in partitions/);
    await apply(harness, 1, true);
    assert.equal(members.record.members.length, 3);
    await assertAllFound(harness, [1, 2, 3]);
  }));

test('a node that was removed while it was cut off learns that on its return, and exits', () =>
  withPopulatedCluster({}, async (harness) => {
    const { network } = harness.cluster;
    network.partition([id(3)], [id(1), id(2)]);
    await harness.world.sleep(10 * second);
    await harness.node(1).members.wish(new Map([[id(3), { go: 'remove' }]]));
    await apply(harness);
    await until(harness, () => harness.node(1).members.record.members.length === 2);
    assert.ok(harness.machine(3).isServing);
    network.heal();
    await until(harness, () => !harness.machine(3).isRunning);
    await assert.rejects(
      harness.machine(3).start(),
      /n3 is no longer a member .* it was removed while it was cut off/,
    );
  }));

test('nodes that join at the same moment all get in, however slow the members are [slow]', () =>
  withSimCluster({}, async (harness) => {
    for (const number of [1, 2, 3]) harness.slowDown(number, 150);
    const joining = Array.from({ length: 15 }, async (_, index) => {
      await harness.node((index % 3) + 1).members.join([newMember(10 + index)]);
    });
    await Promise.all(joining);
    assert.equal(harness.node(1).members.record.members.length, 18);
  }));

test('a failure to save the list of authoritative partitions stops neither a membership change nor a node', () => {
  let refusals = 0;
  const refusing = (store: Store): Store =>
    withOverrides(store, {
      clearLoss: () =>
        refusals++ < 8 ? Promise.reject(new StoreError('DISK_FULL', 'no space left')) : store.clearLoss(),
    });
  const options = { nodes: 1, quorum: { n: 1, r: 1, w: 1 }, wrapStore: refusing };
  return withSimCluster(options, async (harness) => {
    await join(harness, 2);
    assert.ok(refusals > 1 && harness.machine(1).isServing);
    assert.deepEqual(harness.cluster.failedStarts, []);
    await until(harness, () => harness.machine(1).store?.status().lossReason === false);
  });
});

/** Nodes 4 and 5 are cut off, and acknowledge writes among themselves. The others stage their removal. */
async function stageCutOff(harness: SimHarness): Promise<void> {
  const { network } = harness.cluster;
  network.partition([4, 5].map(id), [1, 2, 3].map(id));
  await harness.world.sleep(4 * second);
  await writeAll(harness, 4);
  await harness.node(1).members.wish(new Map([4, 5].map((number) => [id(number), { go: 'remove' }])));
}

async function removeCutOff(harness: SimHarness): Promise<void> {
  await stageCutOff(harness);
  await assert.rejects(apply(harness), /writes may be lost in partitions/);
  await apply(harness, 1, true);
  assert.equal(harness.node(1).members.record.members.length, 3);
}

function copiesIn(harness: SimHarness, numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + (harness.machine(number).store?.status().keys ?? 0), 0);
}

const fastFloors = { floorMs: 1_000, floorLagMs: 5_000 };
const oneReplica = { quorum: { n: 1, r: 1, w: 1 }, timing: fastFloors };

test('writes that removed members acknowledged while they were cut off are handed over when they return [slow]', () =>
  withSimCluster({ quorumMode: 'sloppy', nodes: 5, timing: fastFloors }, async (harness) => {
    await removeCutOff(harness);
    await harness.world.sleep(60 * second);
    assert.equal((await harness.node(1).get({ key: keyOf(0) })).kind, 'missing');
    harness.cluster.network.heal();
    await until(harness, () => [4, 5].every((number) => !harness.machine(number).isRunning));
    await assertAllFound(harness, [1, 2, 3]);
    assert.deepEqual(countKeysByNode(harness), { n1: keys, n2: keys, n3: keys });
    assert.equal(harness.node(1).members.record.removed, undefined);
    await assert.rejects(harness.machine(4).start(), /was removed while it was cut off, and has handed over/);
  }));

type Machine = ReturnType<SimHarness['machine']>;
const emptyDisk = (machine: Machine): void => machine.replaceDisk();

/** Nodes 4 and 5 boot on other disks, for longer than tombstones are kept, and then on their own volumes. */
async function bootOnOtherDisks(
  harness: SimHarness,
  swapDisk: (machine: Machine) => void,
  meanwhile?: () => Promise<void>,
): Promise<void> {
  const machines = [4, 5].map((number) => harness.machine(number));
  for (const machine of machines) kill(machine);
  const volumes = machines.map((machine) => ({ machine, volume: machine.snapshotDisk() }));
  harness.cluster.network.heal();
  for (const machine of machines) {
    swapDisk(machine);
    harness.cluster.start(machine);
  }
  await harness.world.sleep(5 * second);
  await meanwhile?.();
  await harness.world.sleep(20 * second);
  for (const { machine, volume } of volumes) {
    machine.rollBackDisk(volume);
    harness.cluster.start(machine);
  }
  await until(harness, () => harness.node(1).members.record.removed === undefined);
}

test('an empty disk does not end the wait for the data of a removed member', () =>
  withSimCluster({ quorumMode: 'sloppy', nodes: 5, timing: fastFloors }, async (harness) => {
    await removeCutOff(harness);
    await bootOnOtherDisks(harness, emptyDisk, async () => {
      const joining = harness.node(1).members.join([newMember(4)]);
      await assert.rejects(joining, /n4 was removed, .* "mini-dynamo remove n4"/);
    });
    await assertAllFound(harness, [1]);
  }));

test('an empty disk does not take the place of a member whose removal has begun [slow]', () =>
  withSimCluster({ quorumMode: 'sloppy', nodes: 5, timing: fastFloors }, async (harness) => {
    await stageCutOff(harness);
    await bootOnOtherDisks(harness, emptyDisk, () => apply(harness, 1, true));
    await assertAllFound(harness, [1]);
  }));

for (const hasNewMember of [false, true]) {
  test(`an older copy of its disk does not end the wait for a removed member${hasNewMember ? ', which a new member has never met [slow]' : ''}`, () =>
    withSimCluster({ quorumMode: 'sloppy', nodes: 5, timing: fastFloors }, async (harness) => {
      const writeOtherKeys = async (): Promise<void> => {
        for (let index = keys; index < keys + 20; index++)
          await harness.node(1).put({ key: keyOf(index), value: someValue });
        await harness.world.sleep(2 * second);
      };
      await writeOtherKeys();
      const machines = [4, 5].map((number) => harness.machine(number));
      const copies = new Map(machines.map((machine) => [machine, machine.snapshotDisk()]));
      await writeOtherKeys();
      await stageCutOff(harness);
      for (const machine of machines) kill(machine);
      if (hasNewMember) await join(harness, 6);
      await apply(harness, 1, true);
      await bootOnOtherDisks(harness, (machine) =>
        machine.rollBackDisk(copies.get(machine) ?? assert.fail()),
      );
      await assertAllFound(harness, [1]);
    }));
}

for (const copiedKeyCount of [0, keys]) {
  test(`an older copy ${copiedKeyCount === 0 ? 'without' : 'with'} data does not end the wait if it first meets another removed member`, () =>
    withSimCluster({ ...oneReplica, nodes: 5 }, async (harness) => {
      const { network } = harness.cluster;
      const machine = harness.machine(4);
      for (let index = keys; index < keys + copiedKeyCount; index++)
        await harness.node(1).put({ key: keyOf(index), value: someValue });
      await harness.world.sleep(2 * second);
      const copy = machine.snapshotDisk();
      await writeAll(harness, 1);
      await harness.world.sleep(3 * second);
      network.partition([4, 5].map(id), [1, 2, 3].map(id));
      await harness.world.sleep(4 * second);
      kill(machine);
      const volume = machine.snapshotDisk();
      await harness.node(1).members.wish(new Map([4, 5].map((number) => [id(number), { go: 'remove' }])));
      await apply(harness, 1, true);
      machine.rollBackDisk(copy);
      harness.cluster.start(machine);
      await harness.world.sleep(10 * second);
      network.heal();
      await harness.world.sleep(30 * second);
      assert.deepEqual(
        harness.node(1).members.record.removed?.map((member) => member.id),
        [id(4)],
      );
      kill(machine);
      machine.rollBackDisk(volume);
      harness.cluster.start(machine);
      await until(harness, () => harness.node(1).members.record.removed === undefined);
      await assertAllFound(harness, [1]);
    }));
}

/** Node 3 is cut off, and is removed although some writes exist only there. */
async function removeOnlyReplica(harness: SimHarness): Promise<void> {
  harness.cluster.network.partition([id(3)], [1, 2].map(id));
  await harness.world.sleep(4 * second);
  await harness.node(1).members.wish(new Map([[id(3), { go: 'remove' }]]));
  await apply(harness, 1, true);
  await harness.world.sleep(10 * second);
}

test('a removed member hands over old data, even if none of its replicas is left', () =>
  withSimCluster(oneReplica, async (harness) => {
    await writeAll(harness, 1);
    await harness.world.sleep(20 * second);
    await removeOnlyReplica(harness);
    assert.ok(copiesIn(harness, [1, 2]) < keys);
    harness.cluster.network.heal();
    await until(harness, () => !harness.machine(3).isRunning);
    await assertAllFound(harness, [1, 2]);
  }));

test('a removed member with an old disk creates no versions of the record, and exits once the wait is ended', () =>
  withSimCluster(oneReplica, async (harness) => {
    await writeAll(harness, 1);
    const old = harness.machine(3).snapshotDisk();
    harness.machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await harness.cluster.startAll(10 * second);
    await harness.world.sleep(2 * second);
    await removeOnlyReplica(harness);
    const { version } = harness.node(1).members.record;
    harness.machine(3).rollBackDisk(old);
    harness.cluster.start(harness.machine(3));
    harness.cluster.network.heal();
    await harness.world.sleep(10 * second);
    assert.equal(harness.node(1).members.record.version, version);
    await harness.node(1).members.wish(new Map([[id(3), { go: 'remove' }]]));
    await until(harness, () => !harness.machine(3).isRunning);
    assert.equal(harness.node(1).members.record.version, version + 1);
  }));

test('a delete on the remaining members wins over what a removed member brings, however late [slow]', () =>
  withPopulatedCluster({ quorumMode: 'sloppy', nodes: 5, timing: fastFloors }, async (harness) => {
    await removeCutOff(harness);
    for (let index = 0; index < keys; index++) {
      assert.equal((await harness.node(2).delete({ key: keyOf(index) })).kind, 'stored');
    }
    await harness.world.sleep(60 * second);
    harness.cluster.network.heal();
    await until(harness, () => [4, 5].every((number) => !harness.machine(number).isRunning));
    await until(harness, () => Object.values(countKeysByNode(harness)).every((held) => held === 0));
    assert.equal((await harness.node(3).get({ key: keyOf(0) })).kind, 'missing');
  }));

test('a removed member is awaited for a while, or until it is removed again, and deletes are kept until then [slow]', () =>
  withSimCluster(
    { quorumMode: 'sloppy', nodes: 5, timing: { ...fastFloors, awaitRemovedMs: 40_000 } },
    async (harness) => {
      await removeCutOff(harness);
      const { members } = harness.node(1);
      const awaited = (): readonly string[] => (members.record.removed ?? []).map((member) => member.id);
      const floorMs = (): number | undefined => harness.machine(1).store?.status().floorMinMs;
      await members.wish(new Map([[id(4), { go: 'remove' }]]));
      assert.deepEqual(awaited(), ['n5']);
      const before = floorMs();
      await harness.world.sleep(20 * second);
      assert.equal(floorMs(), before);
      await until(harness, () => awaited().length === 0);
      await until(harness, () => floorMs() !== before);
      harness.cluster.network.heal();
      await until(harness, () => [4, 5].every((number) => !harness.machine(number).isRunning));
      assert.equal((await harness.node(1).get({ key: keyOf(0) })).kind, 'missing', 'it came too late');
    },
  ));

test('new owners keep the old records that one former owner cannot read for a while [slow]', () =>
  withJoinedNode({ timing: { floorMs: 1_000, floorLagMs: 3_000 } }, async (harness) => {
    await join(harness, 5);
    // The tombstone floors pass the records.
    await harness.world.sleep(12 * second);
    await harness.node(3).members.wish(new Map([1, 2].map((number) => [id(number), { go: 'leave' }])));
    const { disk, store } = harness.machine(3);
    const cancel = disk.failNext({ operation: 'read', pathIncludes: 'log/', times: Infinity });
    const applied = apply(harness, 3);
    // Anti-entropy soon replaces the unreadable records, so they must be found unreadable again and again.
    for (let pass = 0; pass < 100; pass++) {
      await store?.scrub({ bytesPerSecond: 1e12 });
      await harness.world.sleep(second / 50);
    }
    cancel();
    await applied;
    await assertAllFound(harness, [4, 5]);
    for (const number of [4, 5]) assert.equal(countKeysByNode(harness)[id(number)], keys);
  }));

for (const seconds of [0.3, 40]) {
  test(`a sole replica that leaves hands over the records that it cannot read for ${seconds} s [slow]`, () =>
    withJoinedNode(
      { quorum: { n: 1, r: 1, w: 1 }, timing: { floorMs: 1_000, floorLagMs: 3_000 } },
      async (harness) => {
        await harness.world.sleep(12 * second);
        await harness.node(3).members.wish(new Map([[id(1), { go: 'leave' }]]));
        const { disk, store } = harness.machine(1);
        const cancel = disk.failNext({ operation: 'read', pathIncludes: 'log/', times: Infinity });
        await store?.scrub({ bytesPerSecond: 1e12 });
        const applied = apply(harness, 3);
        await harness.world.sleep(seconds * second);
        cancel();
        await applied;
        await assertAllFound(harness, [4]);
      },
    ));
}

test('a node whose disk stays unreadable can leave', () =>
  withJoinedNode({}, async (harness) => {
    await harness.node(3).members.wish(new Map([[id(1), { go: 'leave' }]]));
    const { disk, store } = harness.machine(1);
    disk.failNext({ operation: 'read', pathIncludes: 'log/', times: Infinity });
    await store?.scrub({ bytesPerSecond: 1e12 });
    await apply(harness, 3);
    await assertAllFound(harness, [4]);
  }));

test('a sole replica leaves although one of its records fails its checksum', () =>
  withJoinedNode({ quorum: { n: 1, r: 1, w: 1 } }, async (harness) => {
    const candidates = Array.from({ length: keys }, (_, index) => keyOf(keys + index));
    const key = candidates.find((each) => harness.node(1).placementOf(each).owners[0] === id(1));
    await harness.node(1).put({ key: key ?? assert.fail(), value: bytes('the only copy') });
    await corruptValue(harness.machine(1), 'the only copy');
    await harness.node(3).members.wish(new Map([[id(1), { go: 'leave' }]]));
    await apply(harness, 3);
    await assertAllFound(harness, [4]);
  }));

test('a rebuilding replica does not say "not found" while the only other copy is unreadable', () =>
  withSimCluster({ hintedHandoff: false }, async (harness) => {
    const [n1, n2, n3] = [harness.machine(1), harness.machine(2), harness.machine(3)];
    n3.crash({ kind: 'killed', unsynced: 'lose' });
    assert.equal((await harness.node(1).put({ key: keyOf(0), value: someValue })).kind, 'stored');
    const cancel = n1.disk.failNext({ operation: 'read', pathIncludes: 'log/', times: Infinity });
    await n1.store?.scrub({ bytesPerSecond: 1e12 });
    n2.replaceDisk();
    await harness.cluster.startAll(10 * second);
    await harness.world.sleep(20 * second);
    assert.equal((await harness.node(2).get({ key: keyOf(0) })).kind, 'unavailable');
    cancel();
    await until(harness, () => Object.values(countKeysByNode(harness)).every((count) => count === 1));
    assert.equal((await harness.node(2).get({ key: keyOf(0) })).kind, 'found');
  }));

test('a member that only gains partitions in a rebalance stays fully authoritative, so a restore lets it serve', () =>
  withPopulatedCluster({ nodes: 4, partitions: 16 }, async (harness) => {
    kill(harness.machine(4));
    await harness.world.sleep(5 * second);
    const { members } = harness.node(1);
    await members.wish(new Map([[id(4), { go: 'remove' }]]));
    await members.apply({ version: members.plan().version, acceptLoss: false });
    const findGaining = (): NodeApi | undefined =>
      [1, 2, 3].map((number) => harness.node(number)).find((node) => node.antiEntropy().authorityGap);
    for (let step = 0; step < 2_000 && findGaining() === undefined; step++) await harness.world.sleep(100);
    assert.equal(findGaining()?.isFullyAuthoritative, true);
  }));
