/**
 * Nodes that come back with an old or an empty disk. Peers notice it, and the nodes continue as new, non-authoritative actors, so no
 * dot is minted twice.
 */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { defaultTiming, type Durability, type NodeId } from '../core/config.ts';
import { crc32 } from '../core/bytes/crc32.ts';
import type { Dot } from '../core/record/dot.ts';
import { storageLimits } from '../storage/storage-limits.ts';
import { limits } from '../core/limits.ts';
import { openLogStore } from '../storage/log-store.ts';
import { inMacrotask } from './kernel/drain.ts';
import { SimCluster } from './sim-cluster.ts';
import type { SimNode } from './sim-node.ts';
import { runWorld, type World } from './kernel/simulation.ts';
import { eraseDoublewrite, firstBatchIn } from '../../test/support/storage/segment-files.ts';
import { seedSweep } from '../../test/support/sweeps.ts';

const second = 1_000_000;
const heartbeatMicros = defaultTiming.heartbeatMs * 1_000;

class Fixture {
  readonly world: World;
  readonly cluster: SimCluster;
  readonly n1: SimNode;
  readonly n2: SimNode;
  readonly n3: SimNode;

  constructor(world: World, cluster: SimCluster) {
    this.world = world;
    this.cluster = cluster;
    const [n1, n2, n3] = cluster.nodes;
    assert.ok(n1 !== undefined && n2 !== undefined && n3 !== undefined);
    [this.n1, this.n2, this.n3] = [n1, n2, n3];
  }

  /** Starts nodes and waits until each serves and has heard of the others. */
  async start(...nodes: readonly SimNode[]): Promise<void> {
    for (const node of nodes) this.cluster.start(node);
    assert.ok(
      await this.cluster.waitUntil(() => nodes.every((node) => node.isServing), 10 * second),
      this.cluster.failedStarts.join(),
    );
    await this.world.sleep(2 * second);
  }

  /** Writes through a node; all three nodes must store it. */
  async put(node: SimNode, key: string, value: string, w = 3): Promise<Dot> {
    const outcome = await node.api?.put({ key: encode(key), value: encode(value), w });
    assert.ok(outcome?.kind === 'stored', JSON.stringify(outcome));
    return outcome.dot;
  }
}

/** Runs on three nodes, N = 3, R = W = 2, that are up. */
function withFixture(
  body: (harness: Fixture) => Promise<void>,
  {
    seed = 5,
    durability = { mode: 'always' },
  }: { readonly seed?: number; readonly durability?: Durability } = {},
): Promise<void> {
  const members = ['n1', 'n2', 'n3'].map((id) => ({ id: id as NodeId, weight: 1, zone: '' }));
  return inMacrotask(() => {
    runWorld({ seed }, async (world) => {
      const cluster = new SimCluster(world, {
        members,
        config: {
          clusterName: 'old disks',
          partitions: 4,
          quorum: { n: 3, r: 2, w: 2 },
          quorumMode: 'strict',
          valueBytesMax: 10_000,
          timing: defaultTiming,
        },
        openStore: ({ config, ...ports }) =>
          openLogStore({
            ...ports,
            checksum: crc32,
            partitions: config.partitions,
            durability,
            segmentBytesMax: 2 ** 20,
            // The log must end where its file ends.
            preallocatedBytes: 0,
          }),
      });
      const harness = new Fixture(world, cluster);
      await harness.start(...cluster.nodes);
      await body(harness);
    });
  });
}

function crash(...nodes: readonly SimNode[]): void {
  for (const node of nodes) node.crash({ kind: 'powerLost', unsynced: 'lose' });
}

function lastSegmentOf(node: SimNode): { readonly path: string; readonly length: number } {
  const path = node.disk.paths().findLast((name) => name.endsWith('.seg'));
  assert.ok(path !== undefined);
  return { path, length: node.disk.readNow(path)?.length ?? 0 };
}

const lossReasonOf = (node: SimNode): unknown => node.store?.status().lossReason;

describe('a node that comes back with an old disk', () => {
  test('is noticed at its first contact, serves as a new actor, and is not authoritative', () =>
    withFixture(async (harness) => {
      const { n2, n3 } = harness;
      crash(n3);
      const snapshot = n3.snapshotDisk();
      await harness.start(n3);
      const before = await harness.put(n3, 'a', 'one');
      crash(n2, n3);
      n3.rollBackDisk(snapshot);
      await harness.start(n3);
      assert.equal(n3.api?.incarnation, 3);
      assert.equal(lossReasonOf(n3), 'rolled-back');
      assert.equal(harness.world.coverage.read('log node.rolled-back'), 1);
      await harness.start(n2);
      const after = await harness.put(n3, 'b', 'two');
      assert.notEqual(after.actor, before.actor);
    }));

  test('mints no dot twice although its clock was rolled back with the disk [slow]', () =>
    withFixture(async (harness) => {
      const { world, n3 } = harness;
      crash(n3);
      const snapshot = n3.snapshotDisk();
      await harness.start(n3);
      const startedMicros = world.scheduler.nowMicros;
      const dots: Dot[] = [];
      for (let index = 0; index < 40; index++) dots.push(await harness.put(n3, `key ${index}`, 'before'));
      crash(n3);
      n3.rollBackDisk(snapshot);
      n3.hardware.jump(-Math.ceil((world.scheduler.nowMicros - startedMicros) / 1_000) - 2_000);
      await harness.start(n3);
      for (let index = 0; index < 40; index++) dots.push(await harness.put(n3, `key ${index}`, 'after', 1));
      const names = dots.map(({ wallMs, counter, actor }) => `${wallMs}.${counter} ${actor}`);
      assert.equal(new Set(names).size, names.length);
      const actors = new Set(dots.map(({ actor }) => actor));
      assert.equal(actors.size, 2);
    }));

  test('is noticed also by peers that lost power after they had seen its later incarnation', () =>
    withFixture(async (harness) => {
      const { n1, n2, n3 } = harness;
      crash(n3);
      const snapshot = n3.snapshotDisk();
      await harness.start(n3);
      harness.cluster.cutPower('lose');
      n3.rollBackDisk(snapshot);
      await harness.start(n1, n2, n3);
      assert.equal(n3.api?.incarnation, 3);
      assert.equal(lossReasonOf(n3), 'rolled-back');
      assert.notEqual(lossReasonOf(n1), 'rolled-back');
    }));

  test('is noticed however often it loses power while it finds out [slow]', () =>
    withFixture(async (harness) => {
      const { world, n3 } = harness;
      crash(n3);
      const snapshot = n3.snapshotDisk();
      await harness.start(n3);
      for (let operations = 5; operations <= 60; operations += 5) {
        n3.rollBackDisk(snapshot);
        n3.armCrash(operations, { kind: 'powerLost', unsynced: 'tear' });
        harness.cluster.start(n3);
        await world.sleep(3 * second);
        n3.disarmCrash();
        await harness.start(n3);
        assert.equal(lossReasonOf(n3), 'rolled-back', `after ${operations} operations`);
      }
      assert.ok((world.coverage.read('crash.in-midst-of-code') ?? 0) >= 5);
    }));
});

describe('a copy of the disk from the most recent incarnation', () => {
  test('is noticed by its log, which is shorter than its peers know it was', () =>
    withFixture(async (harness) => {
      const { world, n3 } = harness;
      const before = await harness.put(n3, 'a', 'one');
      const snapshot = n3.snapshotDisk();
      await harness.put(n3, 'b', 'two');
      await world.sleep(2 * heartbeatMicros);
      n3.rollBackDisk(snapshot);
      await harness.start(n3);
      assert.equal(n3.api?.incarnation, 3, 'after the 2 that it came with');
      assert.equal(lossReasonOf(n3), 'rolled-back');
      assert.notEqual((await harness.put(n3, 'c', 'three')).actor, before.actor);
    }));

  test('is noticed also by peers that lost power after they learned the length of its log', () =>
    withFixture(async (harness) => {
      const { world, n1, n2, n3 } = harness;
      const snapshot = n3.snapshotDisk();
      await harness.put(n3, 'a', 'one');
      await world.sleep(storageLimits.knownPeersSaveIntervalMs * 1_000 + 2 * heartbeatMicros);
      harness.cluster.cutPower('lose');
      n3.rollBackDisk(snapshot);
      await harness.start(n1, n2, n3);
      assert.equal(lossReasonOf(n3), 'rolled-back');
      assert.equal(world.coverage.read('log node.rolled-back'), 1, 'n1 and n2 have all that they had');
    }));

  test('is noticed after any number of starts without its peers', () =>
    withFixture(async (harness) => {
      const { world, n1, n2, n3 } = harness;
      const snapshot = n3.snapshotDisk();
      await harness.put(n3, 'a', 'one');
      await world.sleep(storageLimits.knownPeersSaveIntervalMs * 1_000 + 2 * heartbeatMicros);
      n3.rollBackDisk(snapshot);
      crash(n1, n2);
      for (let round = 0; round < 4; round++) {
        await harness.start(n3);
        assert.notEqual(lossReasonOf(n3), 'rolled-back');
        crash(n3);
      }
      await harness.start(n1, n2, n3);
      assert.equal(lossReasonOf(n3), 'rolled-back');
    }));

  test('is an ordinary restart when nothing was written since', () =>
    withFixture(async (harness) => {
      const { world, n3 } = harness;
      await harness.put(n3, 'a', 'one');
      await world.sleep(4 * heartbeatMicros);
      n3.rollBackDisk(n3.snapshotDisk());
      await harness.start(n3);
      assert.equal(n3.api?.incarnation, 2);
      assert.equal(world.coverage.read('log node.rolled-back'), 0);
    }));

  test('counts against the node only once: its peers forget the position of the former log', () =>
    withFixture(async (harness) => {
      const { world, n3 } = harness;
      const snapshot = n3.snapshotDisk();
      for (let index = 0; index < 30; index++) await harness.put(n3, `key ${index}`, 'one');
      await world.sleep(2 * heartbeatMicros);
      n3.rollBackDisk(snapshot);
      await harness.start(n3);
      assert.equal(world.coverage.read('log node.rolled-back'), 1);
      for (let round = 0; round < 5; round++) {
        crash(n3);
        await harness.start(n3);
      }
      assert.equal(n3.api?.incarnation, 8);
      assert.equal(world.coverage.read('log node.rolled-back'), 1);
      // The disk may be rolled back again, to an older or a newer copy, and that is noticed too.
      const [again] = [n3.snapshotDisk(), await harness.put(n3, 'b', 'two')];
      await world.sleep(2 * heartbeatMicros);
      for (const [index, copy] of [again, snapshot, again].entries()) {
        n3.rollBackDisk(copy);
        await harness.start(n3);
        assert.equal(world.coverage.read('log node.rolled-back'), 2 + index);
      }
    }));
});

describe('the position that a log had reached', () => {
  test('is never beyond what survives a crash under durability always [slow]', () =>
    withFixture(async (harness) => {
      const { world, cluster, n3 } = harness;
      const random = world.random.fork('crashes');
      let isOver = false;
      const write = async (): Promise<void> => {
        for (let index = 0; !isOver; index++) {
          void cluster.nodes[index % 3]?.api?.put({
            key: encode(`key ${index % 9}`),
            value: encode(`${index}`),
          });
          await world.sleep(20_000);
        }
      };
      const writing = write();
      for (let round = 0; round < 15; round++) {
        await world.sleep(random.below(2 * heartbeatMicros));
        const kind = random.below(3) === 0 ? 'killed' : 'powerLost';
        n3.armCrash(1 + random.below(30), { kind, unsynced: 'tear' });
        await world.sleep(second);
        n3.disarmCrash();
        await harness.start(n3);
      }
      isOver = true;
      await writing;
      assert.ok((world.coverage.read('crash.in-midst-of-code') ?? 0) >= 10);
      assert.equal(world.coverage.read('log node.rolled-back'), 0);
    }));

  for (const durability of [{ mode: 'never' }, { mode: 'interval', intervalMs: 3_600_000 }] as const) {
    test(`is detected as lost after a power loss under ${durability.mode}, but not after a process crash`, () =>
      withFixture(
        async (harness) => {
          const { world, n3 } = harness;
          await harness.put(n3, 'a', 'one');
          await world.sleep(2 * heartbeatMicros);
          n3.crash({ kind: 'killed', unsynced: 'lose' });
          await harness.start(n3);
          assert.equal(world.coverage.read('log node.rolled-back'), 0);
          await harness.put(n3, 'b', 'two');
          await world.sleep(2 * heartbeatMicros);
          crash(n3);
          await harness.start(n3);
          assert.equal(world.coverage.read('log node.rolled-back'), 1);
          assert.equal(lossReasonOf(n3), 'rolled-back');
        },
        { durability },
      ));
  }

  test('is detected as lost when the durable end of the log and its copy are missing, which locally looks like a torn write', () =>
    withFixture(async (harness) => {
      const { world, n3 } = harness;
      for (const key of ['a', 'b', 'c']) await harness.put(n3, key, 'one');
      await world.sleep(2 * heartbeatMicros);
      crash(n3);
      const { path, length } = lastSegmentOf(n3);
      eraseDoublewrite(n3.disk, path);
      n3.disk.truncateNow(path, length - 3);
      await harness.start(n3);
      assert.equal(lossReasonOf(n3), 'rolled-back');
      assert.equal(world.coverage.read('log node.rolled-back'), 1);
    }));

  const zeroEnd =
    (lostBytes: number) =>
    (node: SimNode): void => {
      const { path, length } = lastSegmentOf(node);
      const bytes = node.disk.readNow(path) ?? assert.fail();
      node.disk.writeNow(path, bytes.fill(0, Math.max(firstBatchIn(bytes), length - lostBytes)));
    };
  const deleteLast = (node: SimNode): void => node.disk.removeNow(lastSegmentOf(node).path);
  const emptyLast = (node: SimNode): void => node.disk.truncateNow(lastSegmentOf(node).path, 0);
  for (const { event, damage, outcome, fillerCount = 0 } of [
    { event: 'the last bytes become zeros', damage: zeroEnd(8), outcome: 'found' },
    { event: 'all batches become zeros', damage: zeroEnd(Infinity), outcome: 'unavailable' },
    { event: 'the only segment is deleted', damage: deleteLast, outcome: 'unavailable' },
    { event: 'the only segment is emptied', damage: emptyLast, outcome: 'unavailable' },
    { event: 'the second segment is deleted', damage: deleteLast, outcome: 'unavailable', fillerCount: 130 },
    { event: 'the second segment is emptied', damage: emptyLast, outcome: 'unavailable', fillerCount: 130 },
  ]) {
    test(`is not needed when ${event}: a quorum with a stale replica says ${outcome}`, () =>
      withFixture(async (harness) => {
        const { world, n1, n2, n3 } = harness;
        await world.sleep(10 * second);
        crash(n2);
        for (let index = 0; index < fillerCount; index++)
          await harness.put(n1, `${index}`, 'x'.repeat(9_000), 2);
        for (const key of ['x', 'y', 'a']) await harness.put(n1, key, 'one', 2);
        crash(n1, n3);
        damage(n1);
        await harness.start(n1, n2);
        const read = async (): Promise<unknown> => (await n2.api?.get({ key: encode('a') }))?.kind;
        await world.sleep(10 * second);
        assert.equal(await read(), outcome);
        await harness.start(n3);
        await world.sleep(10 * second);
        crash(n3);
        assert.equal(await read(), 'found');
      }));
  }

  test('is not lost when corruption in the middle of the log is quarantined, which the node detects itself', () =>
    withFixture(async (harness) => {
      const { world, n3 } = harness;
      for (const key of ['a', 'b', 'c']) await harness.put(n3, key, 'one');
      await world.sleep(2 * heartbeatMicros);
      crash(n3);
      const { path } = lastSegmentOf(n3);
      n3.disk.corrupt(path, firstBatchIn(n3.disk.readNow(path)) + 40, 1);
      await harness.start(n3);
      assert.equal(lossReasonOf(n3), 'damaged');
      assert.equal(world.coverage.read('log node.rolled-back'), 0);
    }));
});

describe('a node that comes back with an empty disk', () => {
  test('is noticed, although a first start looks the same', () =>
    withFixture(async (harness) => {
      const { n3 } = harness;
      const before = await harness.put(n3, 'a', 'one');
      crash(n3);
      n3.replaceDisk();
      await harness.start(n3);
      assert.equal(n3.api?.incarnation, 2);
      assert.equal(lossReasonOf(n3), 'lost');
      assert.notEqual((await harness.put(n3, 'a', 'two')).actor, before.actor);
    }));

  test('is admitted, one after the other, by peers that know different incarnations of it', () =>
    withFixture(async (harness) => {
      const { n1, n2, n3 } = harness;
      crash(n2);
      for (let start = 0; start < 4; start++) {
        crash(n3);
        await harness.start(n3);
      }
      crash(n1, n3);
      n3.replaceDisk();
      await harness.start(n2, n3);
      assert.equal(n3.api?.incarnation, 2, 'after the incarnation that n2 met');
      await harness.start(n1);
      assert.equal(n3.api?.incarnation, 6, 'after the incarnation that n1 met');
      assert.equal(harness.world.coverage.read('log node.rolled-back'), 2);
      assert.ok(n3.isServing);
    }));
});

test('empty disks of new nodes and ordinary restarts do not count as rolled back', () =>
  withFixture(async (harness) => {
    for (let round = 0; round < 3; round++) {
      harness.cluster.cutPower('lose');
      await harness.start(...harness.cluster.nodes);
    }
    assert.deepEqual(
      harness.cluster.nodes.map((node) => node.api?.incarnation),
      [4, 4, 4],
    );
    assert.equal(harness.world.coverage.read('log node.rolled-back'), 0);
  }));

test('a restarted peer is admitted even while its previous process still seems connected', () =>
  withFixture(async (harness) => {
    const { world, n3 } = harness;
    crash(n3);
    const snapshot = n3.snapshotDisk();
    await harness.start(n3);
    // No peer learns that the machine is down. It is back, with an old disk, before its silence is noticed.
    n3.rollBackDisk(snapshot);
    harness.cluster.start(n3);
    await world.sleep((2 * limits.peerSilenceMsMax + 2_000) * 1_000);
    assert.equal(n3.isServing, true);
    assert.equal(n3.api?.incarnation, 3);
    assert.equal(world.coverage.read('exit.by-itself'), 0);
  }));

describe('an old disk never makes an acknowledged write read as missing', () => {
  for (const seed of seedSweep(12, 2)) {
    test(`seed ${seed}: a read finds it or fails as unavailable`, () => withFixture(runOldDisk, { seed }));
  }
});

async function runOldDisk(harness: Fixture): Promise<void> {
  const { n3 } = harness;
  const random = harness.world.random.fork('story');
  const acknowledged = new Map<string, string>();
  const write = async (count: number): Promise<void> => {
    for (let index = 0; index < count; index++) {
      const [key, value] = [`key ${random.below(8)}`, `value ${random.below(1_000_000)}`];
      const outcome = await harness.cluster.nodes[random.below(3)]?.api?.put({
        key: encode(key),
        value: encode(value),
      });
      if (outcome?.kind === 'stored') acknowledged.set(key, value);
    }
  };
  const read = async (node: SimNode, mayBeUnavailable: boolean): Promise<void> => {
    for (const [key, value] of acknowledged) {
      const outcome = await node.api?.get({ key: encode(key) });
      if (outcome?.kind === 'unavailable' && mayBeUnavailable) continue;
      assert.ok(outcome?.kind === 'found', `${node.id} says of ${key}: ${outcome?.kind}`);
      assert.equal(new TextDecoder().decode(outcome.version.value), value, `${key} at ${node.id}`);
    }
  };
  await write(10);
  crash(n3);
  const kind = random.pick(['of an earlier incarnation', 'of its last incarnation', 'empty'] as const);
  let snapshot = kind === 'of an earlier incarnation' ? n3.snapshotDisk() : undefined;
  await harness.start(n3);
  if (kind === 'of its last incarnation') snapshot = n3.snapshotDisk();
  // Writes that the absent node misses are held only by n3 and the third node.
  const [absent, present] = random.below(2) === 0 ? [harness.n1, harness.n2] : [harness.n2, harness.n1];
  crash(absent);
  await write(20);
  await harness.world.sleep(2 * heartbeatMicros);
  if (snapshot === undefined) n3.replaceDisk();
  else n3.rollBackDisk(snapshot);
  harness.cluster.start(n3);
  const hasMet = (): boolean => harness.world.coverage.read('log node.rolled-back') > 0 && n3.isServing;
  assert.ok(await harness.cluster.waitUntil(hasMet, 10 * second));
  // Two nodes that are not authoritative must not conclude anything.
  crash(present);
  await harness.start(absent, n3);
  await read(absent, true);
  await read(n3, true);
  await harness.start(present);
  await read(n3, false);
}

function encode(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}
