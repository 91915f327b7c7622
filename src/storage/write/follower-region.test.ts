/** The store of a follower region, for keys whose home region is elsewhere. */

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { encodeRun } from '../../../test/support/core/encode-run.ts';
import { openOnDisk } from '../../../test/support/storage/log-store-harness.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { StoreError } from '../../core/errors.ts';

test('a later version replaces a consensus version if another region is the home region', async () => {
  const { store } = await openOnDisk();
  await store.merge(createRecord({ key: 'a', wallMs: 5, isConsensus: true }));
  const older = encodeRun([createRecord({ key: 'a', wallMs: 4, isConsensus: true })]);
  assert.ok(
    (await store.mergeRun(older, 'read'))[0] instanceof StoreError,
    'it may know nothing of that one',
  );
  store.homes.configure({ here: 'us', home: 'eu', others: [] });
  const [promised] = await store.prepare([createRecord({ key: 'a', wallMs: 9 })]);
  assert.equal(promised instanceof StoreError && promised.code, 'HOME_AWAY');
  const [outcome] = await store.mergeRun(older, 'read');
  assert.equal(outcome instanceof StoreError ? outcome.code : outcome?.changed, false);
  await store.close();
});

test('an accept is refused outside the home region, whatever its size and path', async () => {
  const { store } = await openOnDisk();
  const base = createRecord({ key: 'a', wallMs: 5, isConsensus: true });
  await store.merge(base);
  store.homes.configure({ here: 'us', home: 'eu', others: [] });
  for (const path of ['change', 'write'] as const) {
    for (const length of [10, 500_000]) {
      const next = createRecord({ key: 'a', wallMs: 10, from: base.version.dot, value: 'v'.repeat(length) });
      const [outcome] = await store.mergeRun(encodeRun([next]), path);
      assert.equal(outcome instanceof StoreError && outcome.code, 'HOME_AWAY', `${path}, ${length} bytes`);
    }
  }
  await store.close();
});

test('a store that forgot its floors accepts versions below them, and collects them again below new floors', async () => {
  const { store } = await openOnDisk();
  const value = createRecord({ key: 'a', wallMs: 5, expiresAtMs: 8 });
  const partition = partitionOf(value.token, 16);
  await store.raiseFloors([{ partition, floorMs: 10 }]);
  await store.merge(value);
  assert.equal(store.status().keys, 0, 'it means no more than an absent key');
  await store.resetFloors();
  assert.equal(store.partitionFloor(partition), 0);
  await store.merge(value);
  assert.equal(store.status().keys, 1);
  await store.raiseFloors([{ partition, floorMs: 9 }]);
  assert.equal(store.status().keys, 0);
  await store.close();
});
