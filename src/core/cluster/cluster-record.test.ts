import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as fc from 'fast-check';
import type { NodeId } from '../config.ts';
import { errorCodeOf } from '../errors.ts';
import {
  applyPlan,
  forgetRemovedMember,
  cancelPlan,
  finishRebalance,
  addMembers,
  dropDepartedMember,
  countOwnedPartitions,
  createInitialRecord,
  toPlacement,
  planRebalance,
  raiseLevel,
  stageChanges,
  withDisks,
  withFormerNodes,
  withHomes,
  removeLostMembers,
  withoutRegions,
  withRegions,
  withSettings,
  type ClusterMember,
  type ClusterRecord,
  type StagedChange,
} from './cluster-record.ts';
import { latestLevel, baseLevel } from './cluster-level.ts';
import { computePlacement } from '../ring/placement.ts';
import { parseClusterRecord, toCliRecord, serializeClusterRecord } from './cluster-record-json.ts';
import type { PrefixHome } from './regions.ts';

const replicas = 3;
const quorum = { n: 3, r: 2, w: 2 };
const rules = { quorum, quorumMode: 'strict' } as const;
const id = (number: number): NodeId => `n${number}` as NodeId;

function member(number: number): ClusterMember {
  const [address, clients] = [`127.0.0.1:${9_000 + number}`, `127.0.0.1:${9_000 + number}`];
  return { id: id(number), weight: 1, zone: '', address, clients, disk: '' };
}

function initialRecord(nodes: number, partitions = 64): ClusterRecord {
  const members = Array.from({ length: nodes }, (_, index) => member(index + 1));
  const table = computePlacement({ members, partitions, replicationFactor: replicas, epoch: 1 });
  const owners = Array.from({ length: partitions }, (_, partition) => table.replicaIds(partition));
  return { version: 1, founding: 7, level: baseLevel, followsFile: true, members, owners };
}

function stage(record: ClusterRecord, number: number, wish: StagedChange): ClusterRecord {
  return stageChanges(record, new Map([[id(number), wish]]), quorum);
}

function apply(record: ClusterRecord): ClusterRecord {
  return applyPlan(record, rules, { version: record.version, acceptLoss: false });
}

const owning = (record: ClusterRecord): number[] =>
  record.members.map((each) => countOwnedPartitions(record.owners, each.id));

describe('a member that joins', () => {
  test('must not be listed twice in its request', () => {
    assert.throws(() => addMembers(initialRecord(3), [member(4), member(4)]), { code: 'BAD_REQUEST' });
  });

  test('owns nothing until a plan is applied, then its share, and no partition moves twice', () => {
    const four = addMembers(initialRecord(3), [member(4)]);
    assert.deepEqual([four.version, owning(four)], [2, [64, 64, 64, 0]]);
    assert.deepEqual(addMembers(four, [member(4)]), four, 'asking again changes nothing');
    const elsewhere = { ...member(4), address: 'n4:1', clients: 'n4:2' };
    const moved = addMembers(apply(four), [elsewhere]);
    assert.deepEqual([moved.version, moved.members[3]], [4, elsewhere], 'its address may change at any time');
    const plan = planRebalance(four, rules);
    assert.deepEqual([plan.moving, plan.copies], [48, 192]);
    const moving = apply(four);
    const { moves } = toPlacement(moving, replicas);
    assert.equal(moves?.size, 48);
    for (const [partition, { before, after }] of moves ?? []) {
      assert.equal(after.filter((owner) => !before.includes(owner)).length, 1);
      assert.deepEqual(toPlacement(moving, replicas).replicaIds(partition), [...before, id(4)]);
    }
    const done = finishRebalance(moving);
    assert.deepEqual([done.version, owning(done), done.next], [4, [48, 48, 48, 48], undefined]);
  });
});

describe('a member that leaves', () => {
  test('stays in the record until it has handed over its data, unless it is dead', () => {
    const leaving = finishRebalance(apply(stage(initialRecord(4), 1, { go: 'leave' })));
    assert.deepEqual(owning(leaving), [0, 64, 64, 64]);
    assert.equal(dropDepartedMember(leaving, id(1)).members.length, 3);
    const removed = finishRebalance(apply(stage(initialRecord(4), 1, { go: 'remove' })));
    assert.deepEqual(
      removed.members.map((each) => each.id),
      [id(2), id(3), id(4)],
    );
  });

  test('is replaced by another member without any other copy moving', () => {
    const record = stage(addMembers(initialRecord(5), [member(6)]), 2, { go: 'remove', replacedBy: id(6) });
    const { owners, moving } = planRebalance(record, rules);
    assert.equal(moving, countOwnedPartitions(record.owners, id(2)));
    owners.forEach((after, partition) => {
      const before = record.owners[partition]?.map((owner) => (owner === id(2) ? id(6) : owner)) ?? [];
      assert.deepEqual(after.toSorted(), before.toSorted());
    });
  });

  test('may not leave fewer members than a quorum needs', () => {
    const two = stage(initialRecord(3), 3, { go: 'leave' });
    assert.throws(
      () => stage(two, 2, { go: 'leave' }),
      (error) => errorCodeOf(error) === 'BAD_REQUEST',
    );
  });
});

test('whatever the quorum mode, members that are removed together may hold the only copies of acknowledged writes', () => {
  const inDanger = (numbers: readonly number[]): number => {
    const known = withDisks(addMembers(initialRecord(6), [member(7)]), (each) =>
      each === id(7) ? '' : 'known',
    );
    const wishes = new Map(numbers.map((number) => [id(number), { go: 'remove' as const }]));
    return planRebalance(stageChanges(known, wishes, quorum), { quorum }).endangered.length;
  };
  assert.equal(inDanger([6]), 0);
  assert.equal(inDanger([5, 6]), 64);
  assert.equal(inDanger([6, 7]), 0, 'n7 has never been here');
});

describe('the workers of a removed node', () => {
  /** Nodes of two workers: n1 and n2, n3 and n4, and so on. */
  const workers = (nodes: number): ClusterMember[] =>
    Array.from({ length: 2 * nodes }, (_, index) => {
      const node = id(index - (index % 2) + 1);
      return { ...member(index + 1), node, zone: node };
    });
  const found = (nodes: number): ClusterRecord =>
    createInitialRecord(workers(nodes), { partitions: 64, replicas });
  const remove = (record: ClusterRecord, numbers: readonly number[]): ClusterRecord =>
    stageChanges(
      withDisks({ ...record, followsFile: false }, () => 'known'),
      new Map(numbers.map((number) => [id(number), { go: 'remove' as const }])),
      quorum,
    );
  const inDanger = (record: ClusterRecord): number => planRebalance(record, { quorum }).endangered.length;

  test('count as one lost copy', () => {
    assert.equal(inDanger(remove(found(3), [1, 2])), 0);
    assert.equal(inDanger(remove(found(5), [1, 2])), 0);
    assert.equal(inDanger(remove(found(5), [1, 2, 3, 4])), 64);
    assert.equal(
      inDanger(remove(finishRebalance(apply(remove(found(5), [1, 2]))), [3, 4])),
      64,
      'one after the other',
    );
  });

  test('count singly where one machine may have acknowledged a write alone', () => {
    assert.equal(inDanger(remove(found(2), [1, 2])), 64, 'fewer machines than replicas');
    assert.equal(inDanger(remove(addMembers(found(2), workers(3)), [1, 2])), 64, 'not rebalanced yet');
  });
});

test('after a member is removed without a replacement, each replica may have the only copy of a write', () => {
  const two = apply(stage(initialRecord(3), 3, { go: 'remove' }));
  assert.deepEqual(owning(two), [64, 64]);
  const inDanger = (record: ClusterRecord): number => planRebalance(record, rules).endangered.length;
  const three = addMembers(two, [member(4)]);
  assert.equal(inDanger(three), 0);
  assert.equal(inDanger(stage(three, 2, { go: 'remove' })), 64);
});

describe('a member that was removed', () => {
  const known = (nodes: number): ClusterRecord =>
    withDisks({ ...initialRecord(nodes), followsFile: false }, (each) => `disk of ${each}`);
  const removed = finishRebalance(apply(stage(known(5), 5, { go: 'remove' })));
  const awaited = (record: ClusterRecord): readonly string[] => (record.removed ?? []).map((each) => each.id);

  test('is awaited until it has handed over its records or is removed again, and cannot join before', () => {
    assert.deepEqual([awaited(removed), removed.members.length], [['n5'], 4]);
    assert.equal(removed.removed?.[0]?.wish, undefined);
    assert.deepEqual(awaited(apply(stage(removed, 4, { weight: 2 }))), ['n5'], 'through other changes');
    assert.equal(forgetRemovedMember(removed, id(5)).removed, undefined);
    assert.throws(() => addMembers(removed, [member(5)]), { code: 'ID_IN_USE' });
    const givenUp = stage(removed, 5, { go: 'remove' });
    assert.deepEqual([givenUp.members, givenUp.removed], [removed.members, undefined]);
    assert.equal(addMembers(givenUp, [member(5)]).members.length, 5);
    assert.throws(
      () => stage(givenUp, 5, { go: 'remove' }),
      (error) => errorCodeOf(error) === 'UNKNOWN_NODE',
    );
  });

  test('is not awaited if no member has ever met it', () => {
    const never = apply(stage(addMembers(known(3), [member(4)]), 4, { go: 'remove' }));
    assert.deepEqual([never.members.length, never.removed], [3, undefined]);
  });

  test('may share the only copies of acknowledged writes with other removed members', () => {
    const inDanger = (record: ClusterRecord): number => planRebalance(record, { quorum }).endangered.length;
    const one = stage(known(6), 6, { go: 'remove' });
    assert.deepEqual(inDanger(one), 0);
    const two = stage(removed, 4, { go: 'remove' });
    assert.equal(inDanger(two), 64, 'n4 and n5, one after the other');
    assert.equal(inDanger(removed), 0, 'other changes take nothing away');
  });
});

test('the CLI of the last release can read a record of any compatibility level', () => {
  const shown = (level: number): unknown =>
    parseClusterRecord(JSON.stringify(toCliRecord({ ...initialRecord(3), level })));
  assert.deepEqual([baseLevel, latestLevel].map(shown), [initialRecord(3), initialRecord(3)]);
});

test('a rise of the level stores the members and n, and a lower stored level is read as the base level', () => {
  const first = { ...initialRecord(3), version: 2, level: baseLevel };
  const raise = { level: latestLevel, n: 3 };
  const later = raiseLevel(first, raise);
  assert.deepEqual(later, { ...first, version: 3, level: latestLevel, followsFile: false, n: 3 });
  assert.deepEqual(parseClusterRecord(serializeClusterRecord(later)), later);
  assert.deepEqual(parseClusterRecord(serializeClusterRecord({ ...first, level: 2 })), first);
  assert.equal(raiseLevel(later, raise), later);
  assert.deepEqual(withDisks(first, () => 'new').members, first.members, 'a nodes file names no disks');
  const four = addMembers(first, [member(4)]);
  assert.deepEqual([four.followsFile, stage(first, 1, { weight: 2 }).followsFile], [false, false]);
  assert.throws(() => raiseLevel(apply(four), raise), { code: 'CONDITION_FAILED' });
  assert.throws(() => parseClusterRecord(serializeClusterRecord({ ...four, level: 99 })), {
    code: 'FORMAT_UNSUPPORTED',
  });
});

test('a plan is refused once the cluster has changed', () => {
  const record = addMembers(initialRecord(3), [member(4)]);
  const changed = stage(record, 2, { weight: 2 });
  assert.throws(
    () => applyPlan(changed, rules, { version: record.version, acceptLoss: false }),
    (error) => errorCodeOf(error) === 'CONDITION_FAILED',
  );
});

test('while owners change, a second change is refused, and cancelling restores the old owners', () => {
  const record = stage(addMembers(initialRecord(3), [member(4)]), 1, { weight: 2 });
  const moving = apply(record);
  for (const change of [
    () => apply(moving),
    () => addMembers(moving, [member(5)]),
    () => stage(moving, 1, {}),
  ]) {
    assert.throws(change, (error) => errorCodeOf(error) === 'CONDITION_FAILED');
  }
  const back = cancelPlan(moving);
  assert.deepEqual([back.owners, back.next], [record.owners, undefined]);
  assert.deepEqual(
    back.members.map(({ weight, wish }) => [weight, wish]),
    back.members.map(() => [1, undefined]),
  );
  assert.throws(() => cancelPlan(back), /nothing to cancel/);
});

test('a record round-trips through its text, and corrupt text is refused', async () => {
  const wishes: readonly StagedChange[] = [{ go: 'leave' }, { weight: 2.5, zone: 'b' }, { go: 'remove' }];
  await fc.assert(
    fc.property(
      fc.integer({ min: 3, max: 7 }),
      fc.constantFrom(...wishes),
      fc.boolean(),
      fc.nat(),
      (nodes, wish, isMoving, at) => {
        const weighed = stage(addMembers(initialRecord(nodes, 8), [member(nodes + 1)]), 1, { weight: 3 });
        const noted = stage(weighed, 1, wish);
        const record = isMoving ? apply(noted) : noted;
        const text = serializeClusterRecord(record);
        assert.deepEqual(parseClusterRecord(text), record);
        assert.equal(serializeClusterRecord(parseClusterRecord(text)), text);
        const cut = text.slice(0, at % text.length);
        assert.throws(
          () => parseClusterRecord(cut),
          (error) => errorCodeOf(error) === 'RECORD_INVALID',
        );
      },
    ),
  );
});

test('shared settings survive every change', () => {
  const siblings = [
    { prefix: 'cart/', redis: 'newest', sinceMs: 1_797_764_919_169 },
    { prefix: '"ü', redis: 'refuse' },
  ] as const;
  const set = withSettings(initialRecord(3), { siblings });
  assert.deepEqual([set.version, set.followsFile, set.settings], [2, true, { siblings }]);
  const moving = apply(addMembers(set, [member(4)]));
  assert.throws(() => withSettings(moving, {}), /a membership change is still moving partitions/);
  for (const record of [set, moving, finishRebalance(moving), removeLostMembers(moving, [id(2)], replicas)]) {
    assert.deepEqual(record.settings, { siblings });
    assert.deepEqual(parseClusterRecord(serializeClusterRecord(record)), record);
  }
  assert.deepEqual(withSettings(set, { siblings: [] }).settings, { siblings: [] });
});

test("a region's record keeps what it knows about other regions, including former regions", () => {
  const open = { prefix: 'order:', home: 'us', state: 'open', sinceMs: 50, term: 1 } as const;
  const record = withRegions(initialRecord(3), {
    here: 'us',
    home: 'us',
    homes: [
      { ...open, from: 'us', hadUpToMs: 20 },
      { ...open, prefix: 'session:', home: 'any', from: 'eu' },
    ],
    beganEmpty: true,
    others: [{ name: 'eu', founding: 7, nodes: [{ id: 'e1' as NodeId, address: 'e1:9001' }], metAt: 3 }],
    former: [{ founding: 7, since: 2 }],
    formerNodes: ['u9' as NodeId],
    givenUpBy: 'eu',
  });
  assert.deepEqual(parseClusterRecord(serializeClusterRecord(record)), record);
  const { regions } = record;
  assert.ok(regions);
  const alone = withoutRegions(record, regions);
  assert.deepEqual([alone.regions, alone.lastRegions], [undefined, regions]);
  assert.deepEqual(parseClusterRecord(serializeClusterRecord(alone)), alone);
});

test('departed members are remembered while this region is the home of keys that another region also has', () => {
  const others = [{ name: 'eu', founding: 7, nodes: [] }];
  const home = { prefix: 'order:', home: 'us', from: 'us', state: 'open', sinceMs: 5, term: 1 } as const;
  const before = withRegions(initialRecord(3), { here: 'us', home: 'eu', others });
  const after = (homes: readonly PrefixHome[]): readonly string[] | undefined => {
    const present = withHomes(before, homes);
    const [gone, ...members] = present.members;
    assert.ok(gone);
    return withFormerNodes(present, { ...present, members }).regions?.formerNodes;
  };
  assert.deepEqual(after([home]), [before.members[0]?.id]);
  assert.equal(after([{ ...home, home: 'eu' }]), undefined);
});
