/**
 * Store contract tests for floors.
 *
 * Most tests raise the floors of all partitions together, so it does not matter which partition a key belongs to.
 */

import assert from 'node:assert/strict';

import type { NodeId } from '../../../src/core/config.ts';
import { errorCodeOf } from '../../../src/core/errors.ts';
import type { StoredRecord } from '../../../src/core/record/record.ts';
import { encodeRun } from '../core/encode-run.ts';
import { partitionOf } from '../../../src/core/ring/token.ts';
import { assertStored, collidingKeys, createRecord, type RecordFields } from './store-contract-records.ts';
import type { WithStore } from './with-store.ts';
import type { PurgeResult, Store } from '../../../src/storage/store.ts';

const partitions = 16;
const target = 'n2' as NodeId;

const value = createRecord({ key: 'value', value: 'v', wallMs: 1_000 });
const tombstone = createRecord({ key: 'deleted', tombstone: true, wallMs: 2_000 });
const expiring = createRecord({ key: 'expiring', value: 'x', wallMs: 2_000, expiresAtMs: 5_000 });

async function raise(store: Store, floorMs: number): Promise<PurgeResult> {
  return await store.raiseFloors(
    Array.from({ length: partitions }, (_, partition) => ({ partition, floorMs })),
  );
}

function setAuthoritative(store: Store, isAuthoritative: boolean): void {
  for (let partition = 0; partition < partitions; partition++)
    store.setAuthoritative(partition, isAuthoritative);
}

async function assertAbsent(store: Store, { key, token }: StoredRecord): Promise<void> {
  assert.equal(await store.get(key, token), undefined);
  assert.equal(await store.fingerprint(key, token), undefined);
}

async function assertStale(attempt: Promise<unknown>): Promise<void> {
  await assert.rejects(attempt, (error) => {
    assert.equal(errorCodeOf(error), 'STALE_VERSION');
    return true;
  });
}

function versionOf(key: string, fields: Omit<RecordFields, 'key'>): StoredRecord {
  return createRecord({ key, ...fields });
}

export function testFloorContract(withStore: WithStore): void {
  withStore('without a floor every record is accepted, and none is forgotten', async (store) => {
    assert.equal(store.partitionFloor(3), 0);
    await store.merge(createRecord({ key: 'old', tombstone: true, wallMs: 0 }));
    assert.deepEqual(await raise(store, 0), { dropped: 0, droppedBytes: 0 });
    await assertStored(store, createRecord({ key: 'old', tombstone: true, wallMs: 0 }));
  });

  withStore('tombstones below the floor are forgotten, and none above it', async (store, harness) => {
    const above = createRecord({ key: 'deleted later', tombstone: true, wallMs: 2_001 });
    await Promise.all([value, tombstone, above].map((record) => store.merge(record)));
    const result = await raise(store, 2_000);
    assert.equal(result.dropped, 1);
    assert.ok(result.droppedBytes >= tombstone.bytes.length);
    for (const open of [() => store, () => harness.reopen(), () => harness.crash()]) {
      const opened = await open();
      await assertAbsent(opened, tombstone);
      await assertStored(opened, value);
      await assertStored(opened, above);
      assert.equal(opened.status().keys, 2);
      assert.equal(opened.partitionFloor(0), 2_000);
    }
    assert.deepEqual([store.status().collectedKeys, store.status().expiredKeys], [1, 0]);
    assert.equal(store.status().floorMinMs, 2_000);
  });

  withStore(
    'a value is forgotten once the floor has passed its expiry, not before',
    async (store, harness) => {
      const later = createRecord({ key: 'expires later', value: 'y', wallMs: 2_000, expiresAtMs: 7_000 });
      await Promise.all([expiring, later].map((record) => store.merge(record)));
      assert.equal((await raise(store, 4_999)).dropped, 0);
      await assertStored(store, expiring);
      assert.equal((await raise(store, 6_000)).dropped, 1);
      await assertAbsent(store, expiring);
      await assertStored(store, later);
      const written = createRecord({ key: 'expires at once', value: 'z', wallMs: 6_500, expiresAtMs: 6_600 });
      await store.merge(written);
      assert.equal((await raise(store, 6_700)).dropped, 1);
      await assertAbsent(store, written);
      assert.deepEqual([store.status().collectedKeys, store.status().expiredKeys], [2, 2]);
      const reopened = await harness.crash();
      assert.equal((await raise(reopened, 7_000)).dropped, 1);
      await assertAbsent(reopened, later);
    },
  );

  withStore('a missing record below the floor is refused', async (store, harness) => {
    await Promise.all([value, tombstone].map((record) => store.merge(record)));
    await raise(store, 2_000);
    for (const open of [() => store, () => harness.crash()]) {
      const opened = await open();
      await assertStale(opened.merge(createRecord({ key: 'stray', value: 's', wallMs: 2_000 })));
      await assertStale(opened.merge(versionOf('deleted', { value: 'back', wallMs: 1_500 })));
      await assertStale(
        opened.merge(versionOf('value', { value: 'newer, but not agreed on', wallMs: 1_500 })),
      );
      await assertStale(opened.merge(versionOf('value', { tombstone: true, wallMs: 1_500 })));
      await assertAbsent(opened, tombstone);
      await assertStored(opened, value);
    }
    const reopened = await harness.reopen();
    const above = versionOf('deleted', { value: 'written again', wallMs: 2_001 });
    assert.equal((await reopened.merge(above)).changed, true);
    await assertStored(reopened, above);
  });

  withStore('a record that is held, or an older one, still changes nothing', async (store) => {
    await store.merge(value);
    await raise(store, 2_000);
    assert.equal((await store.merge(value)).changed, false);
    assert.equal((await store.merge(versionOf('value', { value: 'old', wallMs: 500 }))).changed, false);
    await assertStored(store, value);
  });

  withStore(
    'a record that could be forgotten at once counts as absent, and is not kept',
    async (store, harness) => {
      await raise(store, 5_000);
      for (const isAuthoritative of [true, false]) {
        setAuthoritative(store, isAuthoritative);
        for (const record of [tombstone, expiring]) {
          assert.equal((await store.merge(record)).changed, false);
          await assertAbsent(store, record);
        }
      }
      assert.equal(store.status().keys, 0);
      await assertAbsent(await harness.crash(), tombstone);
    },
  );

  withStore(
    'a partition for which the node is not authoritative accepts versions from below its floor',
    async (store, harness) => {
      await raise(store, 2_000);
      setAuthoritative(store, false);
      assert.equal((await store.merge(value)).changed, true);
      setAuthoritative(store, true);
      await assertStale(store.merge(createRecord({ key: 'stray', value: 's', wallMs: 1_000 })));
      const reopened = await harness.crash();
      await assertStored(reopened, value);
      await assertStale(reopened.merge(createRecord({ key: 'stray', value: 's', wallMs: 1_000 })));
    },
  );

  withStore('a former owner returns versions from below the floor', async (store, harness) => {
    await raise(store, 2_000);
    const returned = encodeRun([value, tombstone]);
    const outcomes = await store.mergeRun(returned, 'hand-back');
    assert.deepEqual(
      outcomes.map((outcome) => 'changed' in outcome && outcome.changed),
      [true, false],
    );
    const reopened = await harness.crash();
    await assertStored(reopened, value);
    await assertAbsent(reopened, tombstone);
  });

  withStore('an expiring value from below the floor is forgotten in time', async (store) => {
    await raise(store, 3_000);
    setAuthoritative(store, false);
    assert.equal((await store.merge(expiring)).changed, true);
    setAuthoritative(store, true);
    assert.equal((await raise(store, 4_000)).dropped, 0);
    assert.equal((await raise(store, 5_000)).dropped, 1);
    await assertAbsent(store, expiring);
  });

  withStore('a new hint at or below the floor is refused, and existing ones stay', async (store) => {
    const kept = createRecord({ key: 'kept', value: 'k', wallMs: 1_900 });
    await store.putHint(target, kept);
    await raise(store, 2_000);
    await assertStale(store.putHint(target, createRecord({ key: 'late', value: 'l', wallMs: 2_000 })));
    await store.putHint(target, createRecord({ key: 'fresh', value: 'f', wallMs: 2_001 }));
    assert.equal(store.hints()[0]?.count, 2);
    assert.equal((await store.readHints(target, 10)).length, 2);
  });

  withStore('floors never decrease, and each partition has its own', async (store, harness) => {
    const partition = partitionOf(tombstone.token, partitions);
    const other = (partition + 1) % partitions;
    await store.merge(tombstone);
    await store.raiseFloors([
      { partition: other, floorMs: 9_000 },
      { partition, floorMs: 1_999 },
    ]);
    await store.raiseFloors([{ partition: other, floorMs: 8_000 }]);
    await assertStored(store, tombstone);
    for (const open of [() => store, () => harness.crash(), () => harness.reopen()]) {
      const opened = await open();
      assert.deepEqual([opened.partitionFloor(partition), opened.partitionFloor(other)], [1_999, 9_000]);
      assert.deepEqual([opened.status().floorMinMs, opened.status().floorMaxMs], [0, 9_000]);
    }
  });

  withStore('a floor with an invalid partition or time is refused', async (store) => {
    for (const floor of [
      { partition: partitions, floorMs: 1 },
      { partition: -1, floorMs: 1 },
      { partition: 0, floorMs: 2 ** 48 },
      { partition: 0, floorMs: 1.5 },
    ]) {
      await assert.rejects(store.raiseFloors([floor]), (error) => errorCodeOf(error) === 'BAD_REQUEST');
    }
    assert.equal(store.partitionFloor(0), 0);
  });

  withStore(
    'tombstones that are in flight while the floor rises are forgotten with the others',
    async (store) => {
      const tombstones = Array.from({ length: 50 }, (_, index) =>
        createRecord({ key: `deleted ${index}`, tombstone: true, wallMs: 1_000 }),
      );
      await Promise.all([...tombstones.map((record) => store.merge(record)), raise(store, 2_000)]);
      for (const record of tombstones) await assertAbsent(store, record);
      assert.equal(store.status().keys, 0);
    },
  );

  withStore('a forgotten key can be written and deleted again', async (store, harness) => {
    for (let wallMs = 1_000; wallMs < 1_010; wallMs += 2) {
      await store.merge(versionOf('again', { value: `at ${wallMs}`, wallMs }));
      await store.merge(versionOf('again', { tombstone: true, wallMs: wallMs + 1 }));
      await raise(store, wallMs + 1);
    }
    await assertAbsent(store, versionOf('again', {}));
    await assertAbsent(await harness.crash(), versionOf('again', {}));
  });

  withStore(
    'rewriting the log keeps all held records, and brings no forgotten one back',
    async (store, harness) => {
      const records = Array.from({ length: 60 }, (_, index) =>
        createRecord({ key: `key ${index}`, value: 'x'.repeat(200), wallMs: 1_000 }),
      );
      await Promise.all(records.map((record) => store.merge(record)));
      await store.putHint(target, createRecord({ key: 'hint', wallMs: 5_000 }));
      for (const index of [0, 1, 2, 30, 59]) {
        await store.merge(createRecord({ key: `key ${index}`, tombstone: true, wallMs: 1_001 }));
      }
      await raise(store, 2_000);
      await store.compactNow();
      assert.equal(store.status().collectedBytes, 0);
      for (const open of [() => store, () => harness.crash()]) {
        const opened = await open();
        for (const [index, record] of records.entries()) {
          if ([0, 1, 2, 30, 59].includes(index)) await assertAbsent(opened, record);
          else await assertStored(opened, record);
        }
        assert.equal(opened.hints()[0]?.count, 1);
      }
    },
  );

  withStore('strays below the floor are dropped, and do not come back', async (store, harness) => {
    const stray = createRecord({ key: 'stray', value: 's', wallMs: 1_500 });
    const [left, right] = collidingKeys(2).map((key) => createRecord({ key, value: 'c', wallMs: 1_600 }));
    assert.ok(left !== undefined && right !== undefined);
    const above = createRecord({ key: 'above', value: 'a', wallMs: 3_000 });
    await Promise.all([value, stray, left, right, above].map((record) => store.merge(record)));
    await raise(store, 2_000);
    for (const record of [stray, left, above]) {
      const { token, version } = record;
      const listed = { token, wallMs: version.dot.wallMs, counter: 0, checksum: version.checksum };
      const partition = partitionOf(token, partitions);
      assert.equal(await store.dropStrays((partition + 1) % partitions, [listed]), 0);
      assert.equal(await store.dropStrays(partition, [{ ...listed, checksum: 7 }]), 0);
      assert.equal(await store.dropStrays(partition, [listed]), record === above ? 0 : 1);
    }
    await store.compactNow();
    for (const open of [() => store, () => harness.crash(), () => harness.reopen()]) {
      const opened = await open();
      for (const record of [value, right, above]) await assertStored(opened, record);
      for (const record of [stray, left]) await assertAbsent(opened, record);
      assert.equal(opened.status().keys, 3);
    }
  });

  withStore('the oldest hint has the earliest timestamp of all targets', async (store) => {
    assert.equal(await store.oldestHint(), undefined);
    const put = [
      store.putHint(target, createRecord({ key: 'younger', wallMs: 2_000 })),
      store.putHint('n3' as NodeId, createRecord({ key: 'older', wallMs: 1_500 })),
    ];
    await store.sync();
    assert.deepEqual(await store.oldestHint(), { target: 'n3', wallMs: 1_500 });
    await Promise.all(put);
    await store.removeHint('n3' as NodeId, createRecord({ key: 'older', wallMs: 1_500 }));
    assert.deepEqual(await store.oldestHint(), { target, wallMs: 2_000 });
  });

  withStore('a backup has the floors', async (store, harness) => {
    await store.merge(tombstone);
    await raise(store, 2_000);
    await store.backup('backups/one');
    const copy = await harness.openBackup('backups/one');
    try {
      assert.equal(copy.partitionFloor(5), 2_000);
      await assertAbsent(copy, tombstone);
      await assertStale(copy.merge(versionOf('deleted', { value: 'back', wallMs: 1_000 })));
    } finally {
      await copy.close();
    }
  });
}
