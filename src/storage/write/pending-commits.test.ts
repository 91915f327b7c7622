/** The store's part in direct commits: runs that are stored whole, and the coordinator's entries. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { encodeRun } from '../../../test/support/core/encode-run.ts';
import {
  createPausingDisk,
  openOnDisk,
  openTestStore,
} from '../../../test/support/storage/log-store-harness.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { StoreError } from '../../core/errors.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Store } from '../store.ts';

const version = (key: string, value: string | Uint8Array = 'new'): StoredRecord =>
  createRecord({ key, value, wallMs: 2_000, isConsensus: true });
const entry = createRecord({ key: 'entry', value: 'the whole transaction', wallMs: 2_000 });

async function listStored(store: Store, records: readonly StoredRecord[]): Promise<readonly boolean[]> {
  return await Promise.all(
    records.map(async ({ key, token }) => (await store.get(key, token))?.wallMs === 2_000),
  );
}

test('a whole run is refused if any changed or read key has a later version', async () => {
  const { store } = await openOnDisk();
  await store.merge(createRecord({ key: 'y', wallMs: 1_500 }));
  const [x, y] = [version('x'), version('y')];
  for (const [records, reads] of [
    [[x, y], []],
    [[x], [{ key: y, dot: undefined }]],
  ] as const) {
    const outcomes = await store.mergeWhole(encodeRun(records), 'change', { reads });
    assert.ok(outcomes.every((outcome) => outcome instanceof StoreError && outcome.code === 'CLAIMED'));
    assert.deepEqual(await listStored(store, [x, y]), [false, false]);
  }
  await store.close();
});

test('a whole run becomes visible at once and before later writes, even if it exceeds a segment', async () => {
  const disk = createPausingDisk();
  const store = await openTestStore(disk.session(), { segmentBytesMax: 2 ** 20 });
  const records = [
    version('small'),
    version('large', new Uint8Array(900_000)),
    version('larger', new Uint8Array(950_000)),
    version('later'),
  ];
  disk.shouldPause = (operation) => operation === 'sync';
  const writes = Promise.all([
    store.merge(createRecord({ key: 'first' })),
    store.mergeWhole(encodeRun(records.slice(0, -1)), 'change', {}),
    store.mergeRun(encodeRun(records.slice(-1))),
  ]);
  const states = new Set<string>();
  while (!states.has('true,true,true,true')) {
    states.add((await listStored(store, records)).join());
    disk.paused.shift()?.();
    await setImmediate();
  }
  disk.shouldPause = () => false;
  for (const complete of disk.paused.splice(0)) complete();
  await writes;
  assert.deepEqual([...states], ['false,false,false,false', 'true,true,true,false', 'true,true,true,true']);
  await store.close();
});

test('an entry survives compaction and a restart, and is neither a hint nor a promise', async () => {
  const { disk, store } = await openOnDisk();
  await store.commits.add(entry);
  await store.merge(createRecord({ key: 'x' }));
  await store.merge(createRecord({ key: 'x', counter: 1 }));
  await store.compactNow();
  await store.close();
  const restarted = await openTestStore(disk.session());
  assert.deepEqual(
    restarted.commits.takeRecovered().map(({ bytes }) => [...bytes]),
    [[...entry.bytes]],
  );
  assert.deepEqual([restarted.hints(), await restarted.storedPromises(9)], [[], []]);
  await restarted.close();
});

test('an entry leaves the log in the batch of its versions, even if they fill that batch', async () => {
  const { disk, store } = await openOnDisk();
  await store.commits.add(entry);
  const large = version('x', new Uint8Array(2 ** 20));
  const finishing = store.mergeWhole(encodeRun([large]), 'chosen', { replacedEntries: [entry] });
  while (store.commits.has(entry)) {
    assert.equal(store.recordBytes(large.token), 0);
    await setImmediate();
  }
  await finishing;
  disk.crash({ unsynced: 'lose' });
  const restarted = await openTestStore(disk.session());
  assert.deepEqual([restarted.commits.takeRecovered(), await listStored(restarted, [large])], [[], [true]]);
  await restarted.close();
});

test('a store that has lost data forgets its entries', async () => {
  const { disk, store } = await openOnDisk();
  await store.commits.add(entry);
  await store.recordLoss('rolled-back');
  assert.equal(store.commits.has(entry), false);
  disk.crash({ unsynced: 'lose' });
  const restarted = await openTestStore(disk.session());
  assert.deepEqual(restarted.commits.takeRecovered(), []);
  await restarted.close();
});

test('an unreadable entry counts as a loss of data', async () => {
  const { disk, store } = await openOnDisk();
  await store.commits.add(entry);
  await store.merge(createRecord({ key: 'x' }));
  await store.clearLoss();
  await store.close();
  for (const path of disk.paths().filter((each) => each.startsWith('log/'))) {
    const offset = Buffer.from(disk.readNow(path) ?? []).lastIndexOf('the whole transaction');
    if (offset >= 0) disk.corrupt(path, offset, 1);
  }
  const restarted = await openTestStore(disk.session());
  assert.equal(restarted.status().lossReason, 'damaged');
  await restarted.close();
});
