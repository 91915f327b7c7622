/** Membership changes that failed in other stores. Each test cites the public report, and its title states what must hold here. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { errorCodeOf } from '../../core/errors.ts';
import { countOwnedPartitions, type ClusterRecord } from '../../core/cluster/cluster-record.ts';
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
} from '../../../test/support/node/membership-helpers.ts';
import { keyOf, withSimCluster, second, type SimHarness } from '../../../test/support/node/sim-harness.ts';

const killed = { kind: 'killed', unsynced: 'lose' } as const;
const powerLost = { kind: 'powerLost', unsynced: 'lose' } as const;

/** Starts the current plan, and returns while the new owners are still fetching. */
async function begin(harness: SimHarness, through = 1): Promise<void> {
  const { members } = harness.node(through);
  const record = await members.apply({ version: members.plan().version, acceptLoss: false });
  assert.ok(record.next !== undefined, 'it is in progress');
}

async function untilMoved(harness: SimHarness, through = 1): Promise<void> {
  await until(harness, () => harness.node(through).members.record.next === undefined);
}

/** Starts a node, and waits until it can serve every key. */
async function restart(harness: SimHarness, number: number): Promise<void> {
  const machine = harness.machine(number);
  harness.cluster.start(machine);
  await until(harness, () => machine.api?.readiness().ready === true);
}

function copiesIn(harness: SimHarness): number {
  return Object.values(countKeysByNode(harness)).reduce((sum, held) => sum + held, 0);
}

function membersOf({ members }: ClusterRecord): readonly string[] {
  return members.map((member) => member.id);
}

/** All nodes serve one version of the record, and it has these members. */
async function assertOneCluster(harness: SimHarness, members: readonly string[]): Promise<void> {
  const records = (): readonly (ClusterRecord | undefined)[] =>
    harness.cluster.nodes.map(({ api }) => api?.members.record);
  await until(harness, () => new Set(records().map((record) => record?.version)).size === 1);
  for (const record of records()) assert.deepEqual(record && membersOf(record), members);
}

// scylladb/scylladb#14823
test('a partition that is given away and regained brings back nothing from the old log [slow]', () =>
  withJoinedNode({ timing: { floorMs: 1_000, floorLagMs: 5_000 } }, async (harness) => {
    await apply(harness);
    await until(harness, () => copiesIn(harness) === 3 * keys);
    for (let index = 0; index < keys; index++) {
      const { kind } = await harness.node(4).delete({ key: keyOf(index) });
      assert.equal(kind, 'stored');
    }
    await until(harness, () => copiesIn(harness) === 0);
    await harness.node(1).members.wish(new Map([[id(4), { go: 'leave' }]]));
    await apply(harness);
    await until(harness, () => !harness.machine(4).isRunning);
    harness.cluster.removeMachine(id(4));
    harness.cluster.cutPower('lose');
    assert.ok(await harness.cluster.startAll(10 * second));
    await harness.world.sleep(10 * second);
    assert.equal(copiesIn(harness), 0);
    for (let index = 0; index < keys; index++) {
      assert.equal((await harness.node(1).get({ key: keyOf(index) })).kind, 'missing');
    }
  }));

// scylladb/scylladb#18850
test('a node whose first attempt to join failed joins with the next one [slow]', () =>
  withPopulatedCluster({}, async (harness) => {
    for (const number of [2, 3]) harness.machine(number).crash(killed);
    await assert.rejects(
      harness.node(1).members.join([newMember(4)]),
      (error) => errorCodeOf(error) === 'NO_MAJORITY',
    );
    for (const number of [2, 3]) await restart(harness, number);
    await join(harness, 4);
    await begin(harness);
    // The join fails again, this time during the fetch, and the node loses its disk.
    harness.machine(4).replaceDisk();
    await harness.node(1).members.cancel();
    await restart(harness, 4);
    await harness.world.sleep(second);
    await apply(harness);
    await assertOneCluster(harness, ['n1', 'n2', 'n3', 'n4']);
    await assertAllFound(harness, [1, 4]);
  }));

// scylladb/scylladb#17380
test('a healthy node whose removal is cancelled remains a member [slow]', () =>
  withPopulatedCluster({ nodes: 4 }, async (harness) => {
    const { network } = harness.cluster;
    network.partition([id(4)], [1, 2, 3].map(id));
    await harness.world.sleep(10 * second);
    const { members } = harness.node(1);
    const { owners } = members.record;
    await members.wish(new Map([[id(4), { go: 'remove' }]]));
    await begin(harness);
    await members.cancel();
    network.heal();
    await harness.world.sleep(30 * second);
    assert.ok(harness.machine(4).isServing);
    await assertOneCluster(harness, ['n1', 'n2', 'n3', 'n4']);
    assert.deepEqual(harness.node(4).members.record.owners, owners);
    await assertAllFound(harness, [1, 4]);
  }));

// scylladb/scylladb#3818
test('a joining node that restarts does not conflict with itself, and continues fetching', () =>
  withJoinedNode({}, async (harness) => {
    await begin(harness);
    for (const manner of [killed, powerLost]) {
      harness.machine(4).crash(manner);
      await restart(harness, 4);
    }
    assert.ok(harness.node(1).members.record.next !== undefined, 'it is still in progress');
    await untilMoved(harness);
    await assertAllFound(harness, [1, 4]);
  }));

// basho/riak_core#208
test('a joining node may leave before it has everything', () =>
  withJoinedNode({}, async (harness) => {
    await begin(harness);
    const { members } = harness.node(4);
    const leave = new Map([[id(4), { go: 'leave' as const }]]);
    await assert.rejects(members.wish(leave), /wait until it is done, or cancel it/);
    await members.cancel();
    await members.wish(leave);
    await members.apply({ version: members.plan().version, acceptLoss: false });
    await until(harness, () => !harness.machine(4).isRunning);
    harness.cluster.removeMachine(id(4));
    await assertOneCluster(harness, ['n1', 'n2', 'n3']);
    assert.deepEqual(countKeysByNode(harness), { n1: keys, n2: keys, n3: keys });
  }));

// basho/riak_core#996
test('a node that asks to join during a move waits, and the move continues [slow]', () =>
  withJoinedNode({}, async (harness) => {
    await begin(harness);
    await assert.rejects(
      harness.node(2).members.join([newMember(5)]),
      (error) => errorCodeOf(error) === 'CONDITION_FAILED',
    );
    await untilMoved(harness);
    await join(harness, 5);
    await apply(harness);
    await assertAllFound(harness, [1, 5]);
  }));

// k8ssandra/k8ssandra#732
test('nodes that join at the same time get different partitions [slow]', () =>
  withPopulatedCluster({}, async (harness) => {
    await Promise.all([join(harness, 4, 1), join(harness, 5, 2)]);
    await apply(harness, 3);
    const { owners } = harness.node(3).members.record;
    for (const owning of owners) assert.equal(new Set(owning).size, 3);
    const shares = [1, 2, 3, 4, 5].map((number) => countOwnedPartitions(owners, id(number)));
    assert.ok(Math.max(...shares) - Math.min(...shares) <= 1, shares.join());
    await assertAllFound(harness, [4, 5]);
  }));

// scylladb/scylladb#11355
test('a node that leaves under a new address is no member under the old one [slow]', () =>
  withSimCluster({}, async (harness) => {
    const at = (address: string) => ({ ...newMember(4), address });
    const { members } = harness.node(1);
    harness.cluster.start(
      harness.cluster.addJoinedMember(newMember(4), await members.join([at('old:9001')])),
    );
    await until(harness, () => harness.machine(4).isServing);
    await harness.world.sleep(second);
    await apply(harness);
    harness.machine(4).crash(killed);
    await harness.world.sleep(4 * second);
    await members.join([at('new:9001')]);
    assert.deepEqual(
      members.record.members.map(({ address }) => address),
      ['', '', '', 'new:9001'],
    );
    await restart(harness, 4);
    await members.wish(new Map([[id(4), { go: 'leave' }]]));
    await apply(harness);
    await until(harness, () => !harness.machine(4).isRunning);
    harness.cluster.removeMachine(id(4));
    await assertOneCluster(harness, ['n1', 'n2', 'n3']);
  }));

// Deuxfleurs/garage#841
test('a node that missed many changes continues under the newest record [slow]', () =>
  withPopulatedCluster({}, async (harness) => {
    harness.machine(3).crash(killed);
    for (const number of [4, 5]) {
      await join(harness, number);
      await apply(harness);
    }
    const { version } = harness.node(1).members.record;
    assert.equal(version, 7);
    await restart(harness, 3);
    await assertOneCluster(harness, ['n1', 'n2', 'n3', 'n4', 'n5']);
    assert.equal(harness.node(3).members.record.version, version);
    // Node 3 has never met two of the members.
    await until(harness, () => harness.node(3).readiness().ready);
    await assertAllFound(harness, [3]);
    // Node 3 hands over the records that it no longer owns.
    await until(harness, () => copiesIn(harness) === 3 * keys);
  }));

// saturnism/akka-kubernetes-example#2
test('the first founder that restarts, with its disk or an empty one, founds no second cluster [slow]', () =>
  withJoinedNode({}, async (harness) => {
    await apply(harness);
    for (const isEmpty of [false, true]) {
      if (isEmpty) harness.machine(1).replaceDisk();
      else harness.machine(1).crash(powerLost);
      await restart(harness, 1);
      await assertOneCluster(harness, ['n1', 'n2', 'n3', 'n4']);
      await assertAllFound(harness, [1]);
    }
  }));

// etcd-io/etcd#6114
test('a mistyped new member has no vote, and can be removed', () =>
  withSimCluster({}, async (harness) => {
    const { members } = harness.node(1);
    for (const mistyped of [8, 9]) await members.join([newMember(mistyped)]);
    harness.machine(3).crash(killed);
    await harness.world.sleep(4 * second);
    await members.wish(new Map([8, 9].map((mistyped) => [id(mistyped), { go: 'remove' }])));
    await members.apply({ version: members.plan().version, acceptLoss: false });
    await restart(harness, 3);
    await assertOneCluster(harness, ['n1', 'n2', 'n3']);
  }));

// hashicorp/consul#4879
test('a dead node is replaced by one of the same name [slow]', () =>
  withPopulatedCluster({ nodes: 4 }, async (harness) => {
    harness.machine(4).crash(powerLost);
    harness.cluster.removeMachine(id(4));
    await harness.world.sleep(4 * second);
    const { members } = harness.node(1);
    await members.wish(new Map([[id(4), { go: 'remove' }]]));
    await apply(harness);
    // The second removal gives up the former disk.
    await members.wish(new Map([[id(4), { go: 'remove' }]]));
    await join(harness, 4);
    await apply(harness);
    await assertOneCluster(harness, ['n1', 'n2', 'n3', 'n4']);
    await assertAllFound(harness, [1, 4]);
  }));

// rajsinghtech/garage-operator#249
test('a node that lost its disk has a vote again before the next one dies [slow]', () =>
  withSimCluster({}, async (harness) => {
    await join(harness, 4);
    await apply(harness);
    for (const number of [1, 2]) {
      harness.machine(number).replaceDisk();
      await restart(harness, number);
      await harness.world.sleep(30 * second);
    }
    harness.machine(4).crash(powerLost);
    harness.cluster.removeMachine(id(4));
    await harness.world.sleep(4 * second);
    const { members } = harness.node(3);
    await members.wish(new Map([[id(4), { go: 'remove' }]]));
    await apply(harness, 3);
    await assertOneCluster(harness, ['n1', 'n2', 'n3']);
  }));

// CorfuDB/CorfuDB#1708
test('former owners delete nothing that a new owner lacks, across restarts and with one node down [slow]', () =>
  withJoinedNode({}, async (harness) => {
    await apply(harness);
    harness.cluster.cutPower('lose');
    for (const number of [1, 2, 3]) harness.cluster.start(harness.machine(number));
    await until(harness, () =>
      [1, 2, 3].every((number) => harness.machine(number).api?.readiness().ready === true),
    );
    await harness.world.sleep(30 * second);
    await assertAllFound(harness, [1, 2, 3]);
    await restart(harness, 4);
    await until(harness, () => copiesIn(harness) === 3 * keys);
    await assertAllFound(harness, [4]);
  }));
