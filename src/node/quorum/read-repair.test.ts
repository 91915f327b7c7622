import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultTiming, type NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { encodeRecord } from '../../core/record/record.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import type { NodeContext } from './node-context.ts';
import { ReadRepair } from './read-repair.ts';
import type { OnResult, RemoteCalls } from '../peers/rpc/remote-calls.ts';
import type { Replica } from '../replica/replica.ts';
import { keyOf, withSimCluster, second, someValue } from '../../../test/support/node/sim-harness.ts';

const key = keyOf(1);

/** Enough reads that one of them asks all three replicas, and so also compares the replica outside the quorum. */
const readsUntilAllAreQueried = 300;

test('a replica that missed a delete gets the tombstone by being read', () =>
  withSimCluster({ hintedHandoff: false, antiEntropy: false }, async ({ cluster, world, node, machine }) => {
    await node(1).put({ key, value: someValue });
    await world.sleep(second);
    machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await world.sleep(second);
    assert.equal((await node(1).delete({ key })).kind, 'stored');
    assert.equal(await cluster.startAll(10 * second), true);
    await world.sleep(3 * second);
    assert.equal((await node(3).local.get(key))?.version.tombstone, false);
    for (let read = 0; read < readsUntilAllAreQueried; read++) await node(1).get({ key });
    await world.sleep(second);
    assert.equal((await node(3).local.get(key))?.version.tombstone, true);
  }));

test('a read does not wait for the repair of a replica that no quorum needs', () =>
  withSimCluster({ hintedHandoff: false, antiEntropy: false }, async (harness) => {
    const { cluster, world, node, machine } = harness;
    machine(3).crash({ kind: 'killed', unsynced: 'lose' });
    await world.sleep(second);
    await node(1).put({ key, value: someValue });
    assert.equal(await cluster.startAll(10 * second), true);
    await world.sleep(3 * second);
    harness.slowDown(3, 1_000);
    let slowestMs = 0;
    for (let read = 0; read < readsUntilAllAreQueried; read++) {
      slowestMs = Math.max(slowestMs, await harness.timeMs(() => node(1).get({ key })));
    }
    assert.ok(slowestMs < 100, `${slowestMs} ms`);
    await world.sleep(5 * second);
    assert.notEqual(await node(3).local.get(key), undefined);
  }));

test('read repairs in flight are bounded, go only to replicas, and free their slot when they finish', () => {
  const [n1, n2, n4] = ['n1' as NodeId, 'n2' as NodeId, 'n4' as NodeId];
  const counted: string[] = [];
  const asked: (readonly NodeId[])[] = [];
  const results: OnResult[] = [];
  const rpc: Pick<RemoteCalls, 'call'> = {
    call(peers, _request, _timeoutMs, onResult) {
      asked.push(peers);
      results.push(onResult);
    },
  };
  const replica: Pick<Replica, 'owns'> = { owns: (_token, node) => node !== n4 };
  const nodeContext = {
    observer: { log: () => undefined, count: (name: string) => counted.push(name) },
    config: { id: n1, timing: defaultTiming },
    checksum: crc32,
    replica,
    rpc,
  };
  const dot = { wallMs: 1, counter: 0, actor: 'n1.abcdef' };
  const record = encodeRecord({ key, dot, value: someValue }, crc32, murmur3);
  const readRepair = new ReadRepair(nodeContext as unknown as NodeContext);
  for (let repair = 0; repair <= replicaLimits.readRepairsInFlightMax; repair++)
    readRepair.repair(record, [n2, n4]);
  assert.equal(asked.length, replicaLimits.readRepairsInFlightMax);
  assert.deepEqual(asked[0], [n2]);
  assert.deepEqual(counted, ['read-repairs.skipped']);
  results[0]?.(n2, { kind: 'timeout' });
  readRepair.repair(record, [n2]);
  assert.equal(asked.length, replicaLimits.readRepairsInFlightMax + 1);
  assert.deepEqual(counted, ['read-repairs.skipped', 'read-repairs.failed']);

  asked.length = results.length = 0;
  const value = new Uint8Array(replicaLimits.readRepairBytesInFlightMax / 2);
  const large = encodeRecord({ key, dot, value }, crc32, murmur3);
  const largeRepair = new ReadRepair(nodeContext as unknown as NodeContext);
  for (let repair = 0; repair < 3; repair++) largeRepair.repair(large, [n2]);
  assert.equal(asked.length, 2);
  results[0]?.(n2, { kind: 'timeout' });
  largeRepair.repair(large, [n2]);
  assert.equal(asked.length, 3);
});
