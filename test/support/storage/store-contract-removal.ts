/**
 * Store contract tests for removal. A node removes a record that it does not own once its replicas have a copy. The removal must be
 * permanent and must not affect any other record.
 */

import assert from 'node:assert/strict';

import type { StoredRecord } from '../../../src/core/record/record.ts';
import { addHashes, emptyRangeHash } from '../../../src/core/merkle/range-hash.ts';
import { collidingKeys, createRecord, computeHashByScan } from './store-contract-records.ts';
import type { WithStore } from './with-store.ts';
import type { Store } from '../../../src/storage/store.ts';

async function storedWallMs(store: Store, record: StoredRecord): Promise<number | undefined> {
  return (await store.get(record.key, record.token))?.version.dot.wallMs;
}

export function testRemovalContract(withStore: WithStore): void {
  withStore('a removed record stays away after crashes and compactions', async (store, harness) => {
    const [left, right] = collidingKeys(2).map((key) => createRecord({ key, value: 'c', wallMs: 1_500 }));
    const [gone, kept] = ['gone', 'kept'].map((key) => createRecord({ key, value: key, wallMs: 1_500 }));
    const tombstone = createRecord({ key: 'tombstone', wallMs: 1_500, tombstone: true });
    assert.ok(left !== undefined && right !== undefined && gone !== undefined && kept !== undefined);
    for (const record of [left, right, gone, kept, tombstone]) await store.merge(record);
    const removed: readonly StoredRecord[] = [left, gone, tombstone];
    const staying: readonly StoredRecord[] = [right, kept];
    await Promise.all(removed.map((record) => store.removeRecord(record)));
    for (const open of [() => store, () => harness.crash(), () => harness.reopen()]) {
      const opened: Store = await open();
      for (const record of removed) assert.equal(await storedWallMs(opened, record), undefined);
      for (const record of staying) assert.equal(await storedWallMs(opened, record), 1_500);
      assert.equal(opened.status().keys, 2);
      let sum = emptyRangeHash;
      for (let partition = 0; partition < harness.partitions; partition++) {
        sum = addHashes(sum, opened.partitionHash(partition));
      }
      assert.deepEqual(sum, await computeHashByScan(opened));
    }
    const last = await harness.reopen();
    await last.compactNow();
    const compacted = await harness.crash();
    assert.equal(await storedWallMs(compacted, gone), undefined);
    assert.equal(await storedWallMs(compacted, kept), 1_500);
  });

  withStore('removing an old version does not remove a newer one', async (store, harness) => {
    const older = createRecord({ key: 'k', value: 'older', wallMs: 1_500 });
    const newer = createRecord({ key: 'k', value: 'newer', wallMs: 1_600 });
    await store.merge(newer);
    await store.removeRecord(older);
    assert.equal(await storedWallMs(store, newer), 1_600);
    // The newer version also survives if the write and the removal are concurrent.
    const other = createRecord({ key: 'other', value: 'older', wallMs: 1_500 });
    await store.merge(other);
    const later = createRecord({ key: 'other', value: 'newer', wallMs: 1_600 });
    await Promise.all([store.removeRecord(other), store.merge(later)]);
    const opened = await harness.crash();
    assert.equal(await storedWallMs(opened, newer), 1_600);
    assert.equal(await storedWallMs(opened, later), 1_600);
  });

  withStore('a removed record can be stored again', async (store, harness) => {
    const record = createRecord({ key: 'k', value: 'v', wallMs: 1_500 });
    await store.merge(record);
    await store.removeRecord(record);
    await store.removeRecord(record);
    assert.equal((await store.merge(record)).changed, true);
    const opened = await harness.crash();
    assert.equal(await storedWallMs(opened, record), 1_500);
  });
}
