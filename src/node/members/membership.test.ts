/** Votes on the next cluster record, among members that lose messages and disks. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultTiming, type NodeConfig, type NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { baseLevel, latestLevel } from '../../core/cluster/cluster-level.ts';
import {
  createInitialRecord,
  markRegionRemoved,
  raiseLevel,
  stageChanges,
  removeLostMembers,
  withRegions,
  type ClusterRecord,
} from '../../core/cluster/cluster-record.ts';
import { silentObserver } from '../../ports/observer.ts';
import { sleep } from '../../ports/clock.ts';
import type { ClusterRecordRequest } from '../../protocol/cluster-record-messages.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { SimRandom } from '../../sim/kernel/sim-random.ts';
import { ClusterFile } from '../../storage/node-files/cluster-file.ts';
import { ManualClock } from '../../../test/support/sim/manual-clock.ts';
import { Membership } from './membership.ts';

const ids = ['n1', 'n2', 'n3'] as NodeId[];
const [n1, n2, n3] = ids as [NodeId, NodeId, NodeId];
const quorum = { n: 3, r: 2, w: 2 };
const initialMembers = ids.map((id) => ({ id, weight: 1, zone: '', address: '', clients: '' }));
const initialRecord = createInitialRecord(initialMembers, { partitions: 4, replicas: 3 });

class Cluster {
  readonly clock = new ManualClock(0);
  readonly disks = new Map(ids.map((id) => [id, new SimDisk()]));
  readonly members = new Map<NodeId, Membership>();
  /** Why members have exited. */
  readonly gone: string[] = [];
  isUp: (id: NodeId) => boolean = () => true;
  /** The highest compatibility level that a member supports. */
  speaks: (id: NodeId) => number = () => baseLevel;
  /** The members that are set to manual upgrades. */
  readonly manual = new Set<NodeId>();
  floorsForgotten = 0;
  /** How long an answer takes. */
  answerMs = 0;
  /** Loses a message if it returns true. */
  loses: (from: NodeId, to: NodeId, step: ClusterRecordRequest['step']) => boolean = () => false;

  static async start(): Promise<Cluster> {
    const cluster = new Cluster();
    for (const id of ids) await cluster.restart(id);
    return cluster;
  }

  /** Restarts a process from its disk. */
  async restart(id: NodeId, incarnation = 1): Promise<Membership> {
    const disk = this.disks.get(id) ?? new SimDisk();
    disk.crash({ unsynced: 'lose' });
    const file = await ClusterFile.open(disk.session());
    const config: NodeConfig = {
      id,
      ...(this.manual.has(id) ? { upgrade: 'manual' } : {}),
      members: initialMembers,
      clusterName: 'test',
      partitions: 4,
      quorum,
      quorumMode: 'strict',
      valueBytesMax: 1_000,
      timing: defaultTiming,
    };
    const membership = new Membership({
      adoptedClusterId: () => undefined,
      config,
      initialRecord: createInitialRecord(initialMembers, { partitions: 4, replicas: 3, ...file.state?.head }),
      clock: this.clock,
      random: new SimRandom(1),
      observer: silentObserver,
      file,
      voter: { id, disk: id, isFirstDisk: true, incarnation },
      rpc: () => ({
        callOne: async (to, request) => {
          const other = this.members.get(to);
          if (this.answerMs > 0) await sleep(this.clock, this.answerMs);
          if (request.kind !== 'record' || other === undefined || this.loses(id, to, request.step)) {
            return { kind: 'timeout' };
          }
          return await other.handle(request);
        },
      }),
      isUp: (peer) => this.isUp(peer),
      commonLevel: (member) => (member === id || this.isUp(member) ? this.speaks(member) : undefined),
      isNew: () => false,
      diskIdOf: (peer) => peer,
      statusOf: () => undefined,
      switchTo: (_, save) => save(),
      findRegionEdit: () => undefined,
      resetFloors: () => {
        this.floorsForgotten++;
        return Promise.resolve();
      },
      onRemoved: (reason) => this.gone.push(reason),
      onFatal: (reason) => assert.fail(reason),
    });
    this.members.set(id, membership);
    return membership;
  }

  of(id: NodeId): Membership {
    const found = this.members.get(id);
    assert.ok(found !== undefined);
    return found;
  }

  /** Lets heartbeats of all members pass. */
  async beat(times: number): Promise<void> {
    for (let beat = 0; beat < times; beat++) {
      for (const [id, member] of this.members) if (this.isUp(id)) member.onHeartbeat();
      await turns();
      this.clock.advance(defaultTiming.heartbeatMs);
    }
  }

  /** Version and level that each member serves. */
  heads(): string[] {
    return [...this.members.values()].map(({ record }) => `${record.version} at level ${record.level}`);
  }

  /** Lets time pass until the `Promise` has settled. */
  async settled<Value>(promise: Promise<Value>): Promise<Value> {
    let isSettled = false;
    void promise.catch(() => undefined).then(() => (isSettled = true));
    while (!isSettled) {
      await new Promise((resolve) => setImmediate(resolve));
      // Measured times have fractions.
      this.clock.advance(10.25);
    }
    return await promise;
  }
}

/** Runs all work that is ready, without advancing the clock. */
async function turns(): Promise<void> {
  for (let turn = 0; turn < 40; turn++) await new Promise((resolve) => setImmediate(resolve));
}

/** An edit that records who proposed it. */
function weigh(weight: number): (record: ClusterRecord) => ClusterRecord {
  return (record) => stageChanges(record, new Map([[n1, { weight }]]), quorum);
}

function weightIn(record: ClusterRecord): number | undefined {
  return record.members[0]?.wish?.weight;
}

test('competing members choose one record after the other', async () => {
  const cluster = await Cluster.start();
  cluster.answerMs = 1;
  const records = await cluster.settled(
    Promise.all(ids.map((id, index) => cluster.of(id).change(weigh(index + 2)))),
  );
  assert.deepEqual(new Set(records.map(({ version }) => version)), new Set([2, 3, 4]));
  assert.equal(new Set(records.map(weightIn)).size, 3);
});

test('a record that two of three have accepted is chosen, even if its proposer has crashed', async () => {
  const cluster = await Cluster.start();
  // The other members don't learn of the decision, and n1 gets no reply.
  cluster.loses = (_, to, step) => step === 'tell' || (step === 'accept' && to === n3);
  void cluster
    .of(n1)
    .change(weigh(7))
    .catch(() => undefined);
  await turns();
  cluster.of(n1).stop();
  cluster.members.delete(n1);
  cluster.loses = () => false;
  // The votes are on the disks.
  await cluster.restart(n2, 2);
  const record = await cluster.settled(cluster.of(n3).change(weigh(9)));
  assert.deepEqual([record.version, weightIn(record)], [3, 9], 'version 2 was taken');
  assert.equal(weightIn(cluster.of(n2).record), 9);
});

test('a change that another member completed is reported as made, and is not made again', async () => {
  const cluster = await Cluster.start();
  // Only n1 itself receives its accept request.
  cluster.loses = (from, _, step) => from === n1 && step === 'accept';
  const once = cluster.of(n1).change((record) => {
    if (record.version === 1) return weigh(7)(record);
    throw new StoreError('CONDITION_FAILED', 'the cluster has changed');
  });
  await turns();
  cluster.loses = () => false;
  const records = await cluster.settled(Promise.all([once, cluster.of(n2).change(weigh(9))]));
  assert.deepEqual(records.map(weightIn), [7, 9]);
});

test('the level rises once every member supports a higher one, and the record then stores the members', async () => {
  const cluster = await Cluster.start();
  cluster.speaks = (id) => (id === n3 ? baseLevel : latestLevel);
  await cluster.beat(40);
  assert.deepEqual(new Set(cluster.heads()), new Set([`2 at level ${baseLevel}`]));
  cluster.speaks = () => latestLevel;
  cluster.isUp = (id) => id !== n2;
  await cluster.beat(40);
  assert.deepEqual(
    new Set(cluster.heads()),
    new Set([`2 at level ${baseLevel}`]),
    'n2 may come back with another release',
  );
  cluster.isUp = () => true;
  await cluster.beat(40);
  assert.deepEqual(new Set(cluster.heads()), new Set([`3 at level ${latestLevel}`]));
  assert.equal(cluster.of(n3).record.followsFile, false);
  const { record } = await cluster.restart(n3, 2);
  assert.deepEqual(record, cluster.of(n1).record);
  const changed = await cluster.settled(cluster.of(n3).change(weigh(5)));
  assert.deepEqual([changed.version, changed.level, changed.followsFile], [4, latestLevel, false]);
});

test('with one member set to manual upgrades, the level does not rise automatically', async () => {
  const cluster = await Cluster.start();
  cluster.speaks = () => latestLevel;
  cluster.manual.add(n3);
  await cluster.restart(n3, 2);
  let asked = 0;
  cluster.loses = (_, to, step) => to === n3 && step === 'ask' && ++asked % 2 === 0;
  await cluster.beat(400);
  assert.deepEqual(new Set(cluster.heads()), new Set([`2 at level ${baseLevel}`]));
  cluster.speaks = (id) => (id === n2 ? baseLevel : latestLevel);
  await assert.rejects(
    cluster.settled(cluster.of(n1).levelUpgrade.raise()),
    /while n2 runs an earlier version/,
  );
  cluster.speaks = () => latestLevel;
  const { level } = await cluster.settled(cluster.of(n1).levelUpgrade.raise());
  const again = await cluster.settled(cluster.of(n1).levelUpgrade.raise());
  assert.deepEqual([level, again.version], [latestLevel, 3]);
});

test('a slow member delays a rise of the compatibility level only briefly', async () => {
  const cluster = await Cluster.start();
  cluster.speaks = () => latestLevel;
  let lost = 0;
  cluster.loses = (_, to, step) => to === n3 && step === 'ask' && lost++ === 0;
  await cluster.beat(4);
  assert.deepEqual([lost > 0, new Set(cluster.heads())], [true, new Set([`2 at level ${latestLevel}`])]);
});

test('without a majority a change fails with a reason', async () => {
  const cluster = await Cluster.start();
  cluster.loses = () => true;
  cluster.isUp = (id) => id === n1;
  await assert.rejects(
    cluster.settled(cluster.of(n1).change(weigh(2))),
    /a majority of n1, n2, n3 .*unreachable: n2, n3\): .*remove --help/,
  );
});

test('a stop while the disk is full causes no unhandled rejection', async () => {
  const cluster = await Cluster.start();
  const rejections: unknown[] = [];
  const note = (error: unknown): void => void rejections.push(error);
  process.on('unhandledRejection', note);
  const record = weigh(2)(initialRecord);
  cluster.disks.get(n1)?.failNext({ operation: 'write', code: 'DISK_FULL', times: Infinity });
  await cluster.of(n1).handle({ step: 'tell', record });
  await turns();
  assert.deepEqual(cluster.of(n1).record, initialRecord, 'it waits for the disk');
  cluster.of(n1).stop();
  await turns();
  process.off('unhandledRejection', note);
  assert.deepEqual(rejections, []);
});

test('a member exits when peers with a later record reject it as unknown, unless it reaches a majority', async () => {
  const cluster = await Cluster.start();
  const member = cluster.of(n3);
  const hear = (recordVersion: number): void => {
    for (let heard = 0; heard < 10; heard++) {
      member.onRejectedBy(n1, recordVersion);
      cluster.clock.advance(1_000);
    }
  };
  hear(2);
  cluster.isUp = (id) => id === n3;
  hear(1);
  assert.deepEqual(cluster.gone, []);
  // One rejection is not enough, since the node may have just started. Reaching a majority resets the grace period.
  member.onRejectedBy(n1, 2);
  cluster.isUp = () => true;
  member.onHeartbeat();
  cluster.isUp = (id) => id === n3;
  cluster.clock.advance(60_000);
  member.onRejectedBy(n1, 2);
  assert.deepEqual(cluster.gone, []);
  hear(2);
  assert.equal(cluster.gone.length, 1);
  assert.match(
    cluster.gone[0] ?? '',
    /^n3 is no longer a member of the cluster: .* according to n1, .* version 2 /,
  );
});

test('a region that begins empty has no floors, and is authoritative for no partition', async () => {
  const cluster = await Cluster.start();
  cluster.speaks = () => latestLevel;
  await cluster.settled(cluster.of(n1).change((record) => raiseLevel(record, { level: latestLevel, n: 3 })));
  const savedBy = (id: NodeId): Promise<ClusterFile> =>
    ClusterFile.open((cluster.disks.get(id) ?? new SimDisk()).session());
  const before = await savedBy(n1);
  await before.update((state) => ({ ...state, vouched: new Set([0, 1]) }));
  await cluster.restart(n1, 2);
  const others = [{ name: 'eu', founding: 7, nodes: [{ id: 'e1' as NodeId, address: '' }] }];
  const regions = { here: 'us', home: 'eu', beganEmpty: true, others };
  await cluster.settled(cluster.of(n1).change((record) => withRegions(record, regions)));
  assert.equal(cluster.floorsForgotten, 3);
  assert.deepEqual((await savedBy(n1)).state?.vouched, new Set());
  // The next version keeps that state.
  await cluster.settled(cluster.of(n1).change(weigh(2)));
  assert.equal(cluster.floorsForgotten, 3);
});

test('all members of a removed region exit, together or, without a majority, one by one', async () => {
  const cluster = await Cluster.start();
  cluster.speaks = () => latestLevel;
  await cluster.settled(cluster.of(n1).change((record) => raiseLevel(record, { level: latestLevel, n: 3 })));
  const others = [{ name: 'us', founding: 7, nodes: [{ id: 'u1' as NodeId, address: '' }] }];
  const regions = { here: 'eu', home: 'eu', others };
  await cluster.settled(cluster.of(n1).change((record) => withRegions(record, regions)));
  const hear = (): void => {
    for (let heard = 0; heard < 10; heard++) {
      cluster.of(n3).onRegionRemoved('us');
      cluster.clock.advance(1_000);
    }
  };
  hear();
  assert.deepEqual(cluster.gone, []);
  cluster.isUp = (id) => id === n3;
  hear();
  assert.match(cluster.gone.join(), /^n3 is exiting: region us has removed this node's region \(eu\)/);
  cluster.isUp = () => true;
  const ending = cluster.of(n1).change((record) => markRegionRemoved(record, 'us'));
  await assert.rejects(cluster.settled(ending), { code: 'STOPPING' });
  await turns();
  assert.deepEqual(cluster.gone.length, 3);
});

test('a region keeps its former members listed while it is the home of keys that another region has too', async () => {
  const cluster = await Cluster.start();
  cluster.speaks = () => latestLevel;
  await cluster.settled(cluster.of(n1).change((record) => raiseLevel(record, { level: latestLevel, n: 3 })));
  const others = [{ name: 'us', founding: 7, nodes: [{ id: 'u1' as NodeId, address: '' }] }];
  const home = { prefix: 'a', home: 'eu', from: 'eu', state: 'open', sinceMs: 1, term: 1 } as const;
  const regions = { here: 'eu', home: 'us', others, homes: [home] };
  const record = await cluster.settled(cluster.of(n1).change((before) => withRegions(before, regions)));
  const { regions: known } = await cluster.settled(
    cluster.of(n1).forceRecord(removeLostMembers(record, [n3], 3)),
  );
  assert.deepEqual(known?.formerNodes, [n3]);
});

test('a change that violates an invariant is refused before any member stores it', async () => {
  const cluster = await Cluster.start();
  const repeatMembers = (record: ClusterRecord): ClusterRecord => {
    return { ...record, version: 2, followsFile: false, members: [...record.members, ...record.members] };
  };
  const refusal = { code: 'RECORD_INVALID' };
  await assert.rejects(cluster.settled(cluster.of(n1).change(repeatMembers)), refusal);
  await assert.rejects(cluster.settled(cluster.of(n1).forceRecord(repeatMembers(initialRecord))), refusal);
  for (const id of ids) assert.deepEqual((await cluster.restart(id)).record, initialRecord);
});
