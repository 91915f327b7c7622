/** A node fsyncs the records that another node hands over and then deletes, whatever the durability setting. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { StoreError } from '../../core/errors.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { encodeRun } from '../../../test/support/core/encode-run.ts';
import { murmur3 } from '../../core/ring/partitioner.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { openTestStore, testClock } from '../../../test/support/storage/log-store-harness.ts';
import { createReplica, wallMs } from '../../../test/support/node/replica-harness.ts';

const n2 = 'n2' as NodeId;
function recordOf(name: string): StoredRecord {
  const key = new TextEncoder().encode(name);
  return encodeRecord({ key, value: key, dot: { wallMs, counter: 0, actor: 'n2.test' } }, crc32, murmur3);
}

/** No timer fires, so nothing is synced in the background. */
const clock = { ...testClock, startTimer: () => () => undefined };

const levels = [{ mode: 'never' }, { mode: 'interval', intervalMs: 60_000 }, { mode: 'always' }] as const;

for (const durability of levels) {
  test(`a handed-over record survives a power cut at durability ${durability.mode}`, async () => {
    const disk = new SimDisk();
    const store = await openTestStore(disk.session(), { clock, durability });
    const records = ['one', 'two', 'three'].map(recordOf);
    const first = records.slice(0, 1);
    const replica = createReplica(store);
    // The record is held already but not synced. The second merge changes nothing, and must still sync it.
    assert.deepEqual(await replica.put(encodeRun(first), { origin: 0 }), []);
    assert.deepEqual(await replica.putDurably(encodeRun(first), { origin: 0 }), []);
    assert.deepEqual(await replica.putDurably(encodeRun(records), { origin: 0 }), []);
    disk.crash();
    const reopened = await openTestStore(disk.session(), { clock, durability });
    for (const { key, token } of records) assert.ok((await reopened.get(key, token)) !== undefined);
  });
}

test('a handed-over record is refused, not lost, if the fsync fails', async () => {
  const disk = new SimDisk();
  const store = await openTestStore(disk.session(), { clock, durability: { mode: 'never' } });
  disk.beforeOperation = (operation, path) => {
    if (operation === 'sync' && path.endsWith('.seg')) throw new StoreError('DISK_SYNC_FAILED', 'i/o error');
  };
  const refusals = await createReplica(store).putDurably(encodeRun(['one', 'two'].map(recordOf)), {
    origin: 0,
  });
  assert.deepEqual(
    refusals.map(({ index, code }) => [index, code]),
    [
      [0, 'DISK_SYNC_FAILED'],
      [1, 'DISK_SYNC_FAILED'],
    ],
  );
});

test('a late acknowledgement cancels a hint only if it was for an fsynced copy', async () => {
  for (const durability of levels) {
    const store = await openTestStore(new SimDisk(), { clock, durability });
    const replica = createReplica(store);
    const record = recordOf('one');
    await replica.store(encodeRun([record]), { hintFor: n2, origin: 0 });
    await replica.cancelHint(n2, record);
    const kept = store.hints().reduce((sum, { count }) => sum + count, 0);
    assert.equal(kept, durability.mode === 'always' ? 0 : 1, durability.mode);
    await store.close();
  }
});
