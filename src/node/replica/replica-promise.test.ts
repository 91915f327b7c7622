/** A replica enforces its node's closed timestamp and its floors, and refuses nothing else. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { StoreError } from '../../core/errors.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { encodeRun } from '../../../test/support/core/encode-run.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { openTestStore } from '../../../test/support/storage/log-store-harness.ts';
import type { LogStore } from '../../storage/log-store.ts';
import type { Counters } from '../base/counters.ts';
import type { Arrival } from './record-validator.ts';
import type { Replica } from './replica.ts';
import {
  pairConfig,
  createReplica,
  silentCounters,
  wallMs,
} from '../../../test/support/node/replica-harness.ts';

const n2 = 'n2' as NodeId;
const closedMs = wallMs - 100;

async function start(): Promise<{ store: LogStore; replica: Replica; counters: Counters }> {
  const store = await openTestStore(new SimDisk());
  const counters = silentCounters();
  const closedTimestamp = {
    check: (timestamp: number): void => {
      if (timestamp <= closedMs) throw new StoreError('STALE_VERSION', 'promised away');
    },
  };
  return { store, replica: createReplica(store, { observer: counters, closedTimestamp }), counters };
}

function recordAt(timestamp: number): StoredRecord {
  const key = new TextEncoder().encode(`stamped ${timestamp}`);
  return encodeRecord({ key, dot: { wallMs: timestamp, counter: 0, actor: 'n2.test' } }, crc32, murmur3);
}

const fresh = { origin: 0, ageMsMax: 2_000 };
const hint = { origin: 0, hintFor: n2 };

/** The code with which a replica refuses a record; undefined if it stores it. */
async function refusalOf(
  replica: Replica,
  record: StoredRecord,
  arrival: Arrival,
): Promise<string | undefined> {
  const [refusal] = await replica.put(encodeRun([record]), arrival);
  return refusal?.code;
}

test('a new write at or below the closed timestamp is refused, and not stored', async () => {
  const { replica, store, counters } = await start();
  assert.equal(await refusalOf(replica, recordAt(closedMs), fresh), 'STALE_VERSION');
  assert.equal(store.status().keys, 0);
  assert.equal(await refusalOf(replica, recordAt(closedMs + 1), fresh), undefined);
  assert.equal(counters.read('floor.late-writes-refused'), 1);
});

test('a new hint at or below the closed timestamp is refused', async () => {
  const { replica, store } = await start();
  assert.equal(await refusalOf(replica, recordAt(closedMs), hint), 'STALE_VERSION');
  assert.deepEqual(store.hints(), []);
  assert.equal(await refusalOf(replica, recordAt(closedMs + 1), hint), undefined);
});

test('a record from another replica is accepted whatever its timestamp, unless it is below the floor', async () => {
  const { replica, store, counters } = await start();
  const record = recordAt(closedMs - 5);
  assert.equal(await refusalOf(replica, record, { origin: 0 }), undefined);
  const partition = partitionOf(recordAt(closedMs - 7).token, pairConfig.partitions);
  await store.raiseFloors([{ partition, floorMs: closedMs - 6 }]);
  assert.equal(await refusalOf(replica, recordAt(closedMs - 7), { origin: 0 }), 'STALE_VERSION');
  assert.equal(counters.read('floor.strays-refused'), 1);
  assert.equal(counters.read('floor.late-writes-refused'), 0);
});

test('up to its fetched floor, a replica that is being rebuilt takes versions only from anti-entropy', async () => {
  const { replica, store } = await start();
  const record = recordAt(closedMs);
  const partition = partitionOf(record.token, pairConfig.partitions);
  store.setAuthoritative(partition, false);
  await store.raiseFloors([{ partition, floorMs: closedMs }]);
  await store.setFetchedFloor(partition, closedMs);
  for (const path of ['read', 'handoff'] as const)
    assert.equal(await refusalOf(replica, record, { origin: 0, path }), 'STALE_VERSION', path);
  assert.equal(await refusalOf(replica, record, { origin: 0 }), undefined);
});
