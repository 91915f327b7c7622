import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { openTestStore } from '../../../test/support/storage/log-store-harness.ts';
import { countKeysByBranch, countReads, keysUnder } from '../../../test/support/storage/store-listing.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import type { NodeId } from '../../core/config.ts';
import { createDeferred } from '../../core/async/deferred.ts';
import { featureLevels } from '../../core/ring/cluster-level.ts';
import { silentObserver } from '../../ports/observer.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import type { LogStore } from '../log-store.ts';

const fixture = join(import.meta.dirname, '../../../test/fixtures/checkpoint-2');
const [segment, checkpoint] = ['log/00000001-00000001.1.seg', 'snapshot/00000001.ckpt'];
const legacyLevel = { level: featureLevels.wideCheckpoints - 1 };

async function legacyDisk(): Promise<SimDisk> {
  const disk = new SimDisk();
  for (const path of [segment, checkpoint]) disk.writeNow(path, await readFile(join(fixture, path)));
  return disk;
}

/** Opens a store at the latest level, and waits for its upgrade. */
async function upgraded(disk: SimDisk): Promise<LogStore> {
  const { promise, resolve } = createDeferred<void>();
  const log = (_: string, event: string): void => {
    assert.notEqual(event, 'checkpoint.rejected');
    if (event === 'index.upgraded') resolve();
  };
  const store = await openTestStore(disk.session(), { observer: { ...silentObserver, log } });
  await promise;
  return store;
}

async function expiredBy(store: LogStore, floorMs: number): Promise<number> {
  await store.raiseFloors(Array.from({ length: 16 }, (_, partition) => ({ partition, floorMs })));
  return store.status().expiredKeys ?? 0;
}

test('a checkpoint of format 2 serves listings and expiries at once, and each expiry is read once', async () => {
  const disk = await legacyDisk();
  const store = await openTestStore(disk.session(), legacyLevel);
  assert.equal(store.status().snapshotBytes, disk.readNow(checkpoint)?.length);
  assert.equal((await keysUnder(store, 'cart/')).filter((key) => key.startsWith('cart/')).length, 3);
  assert.equal(store.branches(0).isComplete, false);
  assert.equal((await store.readHints('n2' as NodeId, 9))[0]?.expiresAtMs, 9_000);
  const reads = countReads(disk);
  assert.deepEqual([await expiredBy(store, 2_004), reads()], [5, 20]);
  assert.deepEqual([await expiredBy(store, 2_009), reads()], [10, 0]);
});

test('below the compatibility level of format 3, checkpoints are written as the former release wrote them', async () => {
  const disk = await legacyDisk();
  const former = disk.readNow(checkpoint);
  disk.removeNow(checkpoint);
  // The replay gives all slots their expiries and branches.
  const store = await openTestStore(disk.session(), legacyLevel);
  await store.checkpoint();
  assert.deepEqual(Buffer.from(disk.readNow(checkpoint) ?? []), Buffer.from(former ?? []));
});

test('the upgrade completes all slots, and the next start reads no key', async () => {
  const disk = await legacyDisk();
  await upgraded(disk);
  disk.crash();
  const store = await openTestStore(disk.session());
  const reads = countReads(disk);
  assert.deepEqual(countKeysByBranch(store), { 'session:': 20, 'cart/': 3 });
  assert.equal(store.branches(0).isComplete, true);
  assert.deepEqual([await expiredBy(store, 2_004), store.status().keys, reads()], [5, 19, 0]);
  assert.deepEqual(await keysUnder(store, 'cart/'), ['cart/0', 'cart/1', 'cart/2']);
});

test('a key that the upgrade cannot read gets its branch when it is repaired', async () => {
  const disk = await legacyDisk();
  disk.corrupt(segment, Buffer.from(disk.readNow(segment) ?? []).indexOf('cart/1'), 1);
  const store = await upgraded(disk);
  assert.deepEqual([countKeysByBranch(store)['cart/'], store.branches(0).isComplete], [2, false]);
  await store.merge(createRecord({ key: 'cart/1', value: 'value', actor: 'n1.fixture' }));
  assert.deepEqual([countKeysByBranch(store)['cart/'], store.branches(0).isComplete], [3, true]);
});
