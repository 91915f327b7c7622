/** Records on the wrong disk, in small stories on a simulated cluster of real nodes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { createMember } from '../../sim/plans/planned-cluster.ts';
import type { SimCluster } from '../../sim/sim-cluster.ts';
import type { SimNode } from '../../sim/sim-node.ts';
import type { World } from '../../sim/kernel/simulation.ts';
import { withSimCluster } from '../../../test/support/node/sim-harness.ts';

const second = 1_000_000;
const partition = 5;

interface Harness {
  readonly world: World;
  readonly cluster: SimCluster;
  /** A node whose store has records that it does not own. */
  readonly stranger: SimNode;
  readonly records: readonly StoredRecord[];
  readonly owners: readonly SimNode[];
}

/**
 * A cluster of five. Unless told otherwise, one node's store holds ten records of a
 * partition that it does not own.
 */
function withCluster(
  story: (harness: Harness) => Promise<void>,
  put: (stranger: SimNode, record: StoredRecord) => Promise<unknown> | undefined = ({ store }, record) =>
    store?.merge(record),
): Promise<void> {
  return withSimCluster({ nodes: 5 }, async ({ world, cluster }) => {
    const ids = cluster.placement.replicaIds(partition);
    const owners = cluster.nodes.filter(({ id }) => ids.includes(id));
    const stranger = cluster.nodes.find(({ id }) => !ids.includes(id));
    assert.ok(stranger?.store !== undefined);
    const records = recordsIn(cluster.placement.partitions, stranger.hardware.wallMs());
    await Promise.all(records.map((record) => put(stranger, record)));
    await story({ world, cluster, stranger, records, owners });
  });
}

/** Ten records of the partition. */
function recordsIn(partitions: number, wallMs: number): StoredRecord[] {
  const records: StoredRecord[] = [];
  for (let number = 0; records.length < 10; number++) {
    const key = new TextEncoder().encode(`key-${number}`);
    const record = encodeRecord(
      { key, dot: { wallMs, counter: number, actor: 'n1.old' }, value: key },
      crc32,
      murmur3,
    );
    if (partitionOf(record.token, partitions) === partition) records.push(record);
  }
  return records;
}

async function storedOn(node: SimNode, records: readonly StoredRecord[]): Promise<number> {
  const held = await Promise.all(records.map((record) => node.store?.get(record.key, record.token)));
  return held.filter((record) => record !== undefined).length;
}

const misplacedStatusOf = (node: SimNode) => node.api?.antiEntropy().misplaced;

test('misplaced records go to all their replicas, and only then are deleted here', () =>
  withCluster(async ({ world, cluster, stranger, records, owners }) => {
    assert.equal(misplacedStatusOf(stranger)?.foreignRecords, 10);
    const isGone = (): boolean => stranger.store?.status().keys === 0;
    assert.equal(await cluster.waitUntil(isGone, 30 * second), true);
    for (const owner of owners) assert.equal(await storedOn(owner, records), 10);
    assert.deepEqual(misplacedStatusOf(stranger), {
      foreignPartitions: 0,
      foreignRecords: 0,
      strandedHints: 0,
      handedOver: 10,
      lastError: '',
    });
    cluster.cutPower('lose');
    assert.equal(await cluster.startAll(10 * second), true);
    await world.sleep(5 * second);
    assert.equal(await storedOn(stranger, records), 0);
    for (const owner of owners) assert.equal(await storedOn(owner, records), 10);
  }));

test('a record that was handed over stays until a backup resumes writes, since the copies of its replicas may lack it [slow]', () =>
  withCluster(async ({ cluster, world, stranger, records, owners }) => {
    const operator = stranger.api?.operator;
    assert.ok(operator !== undefined);
    const resume = await operator.pauseWrites(60_000);
    const isHandedOver = (): boolean => owners.every(({ store }) => store?.status().keys === 10);
    assert.ok(await cluster.waitUntil(isHandedOver, 30 * second));
    await world.sleep(second);
    assert.equal(await storedOn(stranger, records), 10);
    assert.ok(resume());
    await world.sleep(second);
    assert.equal(await storedOn(stranger, records), 0);
  }));

test('nothing is deleted while one replica is down, and the reason is shown [slow]', () =>
  withCluster(async ({ world, cluster, stranger, records, owners }) => {
    owners[2]?.crash({ kind: 'killed', unsynced: 'lose' });
    await world.sleep(40 * second);
    assert.equal(await storedOn(stranger, records), 10);
    assert.match(
      misplacedStatusOf(stranger)?.lastError ?? '',
      /partition 5: at least one of its replicas .* is down/,
    );
    assert.equal(await cluster.startAll(10 * second), true);
    assert.equal(await cluster.waitUntil(() => stranger.store?.status().keys === 0, 30 * second), true);
    for (const owner of owners) assert.equal(await storedOn(owner, records), 10);
  }));

test('a deleted record is on every replica by then, even on one that stalls', () =>
  withCluster(async ({ world, stranger, owners }) => {
    const [slow] = owners;
    assert.ok(slow !== undefined);
    const countOf = (node: SimNode): number => node.store?.partitionHash(partition).count ?? 0;
    let hasWaited = false;
    for (let look = 0; look < 3_000 && countOf(stranger) > 0; look++) {
      // It stalls for a second at a time and replies in between, so its peers count it as up.
      if (look % 130 === 0) slow.scope?.pause();
      if (look % 130 === 100) slow.scope?.resume();
      await world.sleep(0.01 * second);
      const counts = owners.map(countOf);
      hasWaited ||= counts.includes(10) && counts.includes(0);
      assert.ok(Math.min(...counts) >= 10 - countOf(stranger), `after ${look} looks: ${counts.join(', ')}`);
    }
    if (slow.scope?.isPaused === true) slow.scope.resume();
    assert.equal(hasWaited, true, 'two owners had all while the third had nothing');
    assert.equal(countOf(stranger), 0);
  }));

/** Hints for a node that left the cluster, and for a member that does not own the key. */
async function keepStrandedHints(stranger: SimNode, record: StoredRecord): Promise<void> {
  const other = stranger.api?.placementOf(record.key).fallbacks.find((id) => id !== stranger.id);
  assert.ok(other !== undefined);
  await stranger.store?.putHint(record.version.dot.counter % 2 === 0 ? ('gone' as NodeId) : other, record);
}

test('hints for nodes that do not own the key go to all its replicas, and only then are deleted here', () =>
  withCluster(async ({ cluster, stranger, records, owners }) => {
    assert.equal(stranger.api?.hints().count, 10);
    assert.equal(await cluster.waitUntil(() => stranger.api?.hints().count === 0, 30 * second), true);
    for (const owner of owners) assert.equal(await storedOn(owner, records), 10);
    assert.equal(misplacedStatusOf(stranger)?.handedOver, 10);
  }, keepStrandedHints));

test('a replica that is down gets readdressed hints when it returns, and the others immediately', () =>
  withCluster(async ({ world, cluster, stranger, records, owners }) => {
    const [first, other, away] = owners;
    assert.ok(first !== undefined && other !== undefined && away !== undefined);
    away.crash({ kind: 'killed', unsynced: 'lose' });
    await world.sleep(20 * second);
    for (const owner of [first, other]) assert.equal(await storedOn(owner, records), 10);
    assert.deepEqual(
      stranger.api?.hints().targets.map(({ target, count }) => [target, count]),
      [[away.id, 10]],
    );
    assert.equal(await cluster.startAll(10 * second), true);
    assert.equal(await cluster.waitUntil(() => stranger.api?.hints().count === 0, 30 * second), true);
    assert.equal(await storedOn(away, records), 10);
  }, keepStrandedHints));

test('a promise at a remaining owner does not keep new owners from voting forever [slow]', () =>
  withSimCluster({ nodes: 3, hintedHandoff: false }, async ({ world, cluster, node, machine }) => {
    const keys = Array.from({ length: 30 }, (_, at) => new TextEncoder().encode(`key-${at}`));
    // n1 misses these writes, so that it will refuse them below its promises.
    machine(1).crash({ kind: 'killed', unsynced: 'lose' });
    await Promise.all(keys.map((key) => node(2).put({ key, value: key })));
    await world.sleep(3 * second);
    cluster.cutPower('lose');
    cluster.changeMembers(Array.from({ length: 7 }, (_, at) => createMember(`n${at + 1}`)));
    assert.equal(await cluster.startAll(10 * second), true);
    const touchAll = (): Promise<readonly { readonly kind: string }[]> =>
      Promise.all(
        keys.map((key) =>
          node(1).update({ key, decide: () => ({ mutation: { kind: 'put', value: key }, result: 0 }) }),
        ),
      );
    // Where two replicas are new, these rounds fail, and leave a promise at the third.
    assert.ok((await touchAll()).some(({ kind }) => kind !== 'done'));
    await world.sleep(30 * second);
    assert.deepEqual(new Set((await touchAll()).map(({ kind }) => kind)), new Set(['done']));
  }));
