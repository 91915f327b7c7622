/**
 * Store contract tests for corruption: the store lists a corrupt version and fails reads of its key. An older record replaces the corrupt
 * version only through `replaceCorrupt`. These guarantees hold across restarts.
 */

import assert from 'node:assert/strict';

import type { StoredRecord } from '../../../src/core/record/record.ts';
import { emptyRangeHash } from '../../../src/core/merkle/range-hash.ts';
import { recordOf, sumOfScan, wholeRing, wholeSum } from './store-contract-records.ts';
import type { LogStoreHarness } from './log-store-harness-contract.ts';
import type { WithStore } from './with-store.ts';
import type { CorruptVersion, Store } from '../../../src/storage/store.ts';

const older = recordOf({ key: 'k', value: 'older', wallMs: 1_500 });
const rotten = recordOf({ key: 'k', value: 'rotten', wallMs: 1_600 });
const other = recordOf({ key: 'other', value: 'intact', wallMs: 1_550 });

async function held(store: Store, record: StoredRecord): Promise<number | undefined> {
  return (await store.get(record.key, record.token))?.version.dot.wallMs;
}

async function refuses(store: Store): Promise<void> {
  await assert.rejects(Promise.resolve(store.get(rotten.key, rotten.token)), { code: 'RECORD_CORRUPT' });
}

/** Writes two records and corrupts one of them. Returns the store and the corrupt version's entry from `listCorrupt`. */
async function damaged(
  store: Store,
  harness: LogStoreHarness,
): Promise<{ readonly store: Store; readonly version: CorruptVersion }> {
  for (const record of [rotten, other]) await store.merge(record);
  // Take a checkpoint, so that a restart assumes the version is intact. Replaying the log would detect the corruption at startup.
  await store.checkpoint();
  const opened = await harness.rot(rotten);
  await refuses(opened);
  const [version, ...more] = await opened.listCorrupt(wholeRing, 10);
  assert.ok(version !== undefined && more.length === 0);
  return { store: opened, version };
}

export function contractOfDamage(withStore: WithStore): void {
  withStore('only corrupt versions are listed', async (store, harness) => {
    assert.deepEqual(await store.listCorrupt(wholeRing, 10), []);
    const { store: opened, version } = await damaged(store, harness);
    const { token, wallMs, counter, checksum } = version;
    assert.deepEqual({ token, wallMs, counter }, { token: rotten.token, wallMs: 1_600, counter: 0 });
    assert.equal(checksum, rotten.version.checksum);
    const range = { first: other.token, last: other.token };
    assert.deepEqual(await opened.listCorrupt(range, 10), []);
    assert.deepEqual(await opened.listCorrupt(wholeRing, 0), []);
    await opened.merge(rotten);
    assert.deepEqual(await opened.listCorrupt(wholeRing, 10), []);
  });

  withStore(
    'an older record loses against a corrupt version, and the answer says so',
    async (store, harness) => {
      const { store: opened } = await damaged(store, harness);
      const result = await opened.merge(older);
      assert.ok(!result.changed && result.isCorrupt === true);
      await refuses(opened);
      const other = await opened.merge(recordOf({ key: 'other', wallMs: 1_500 }));
      assert.ok(other.changed || other.isCorrupt !== true);
    },
  );

  withStore('an older record replaces a corrupt version on request', async (store, harness) => {
    const { store: opened, version } = await damaged(store, harness);
    assert.equal(await opened.replaceCorrupt(version, [older, other]), true);
    for (const life of [() => opened, () => harness.crash(), () => harness.reopen(), () => harness.crash()]) {
      const now: Store = await life();
      assert.equal(await held(now, older), 1_500);
      assert.equal(await held(now, other), 1_550);
      assert.deepEqual(await now.listCorrupt(wholeRing, 10), []);
      assert.deepEqual(await wholeSum(now), await sumOfScan(now));
      assert.equal(now.status().keys, 2);
    }
    const last = await harness.reopen();
    assert.equal((await last.merge(recordOf({ key: 'k', value: 'between', wallMs: 1_550 }))).changed, true);
    assert.equal(await held(last, older), 1_550);
  });

  withStore('a corrupt version that nobody else holds is forgotten on request', async (store, harness) => {
    const { store: opened, version } = await damaged(store, harness);
    assert.equal(await opened.replaceCorrupt(version, []), true);
    for (const life of [() => opened, () => harness.crash(), () => harness.reopen(), () => harness.crash()]) {
      const now: Store = await life();
      assert.equal(await held(now, rotten), undefined);
      assert.equal(await held(now, other), 1_550);
      assert.equal((await wholeSum(now)).count, 1);
      assert.notDeepEqual(await wholeSum(now), emptyRangeHash);
      assert.equal(now.status().keys, 1);
    }
  });

  withStore(
    'the key is never "not found" while an older record replaces the corruption',
    async (store, harness) => {
      const { store: opened, version } = await damaged(store, harness);
      const replaced = opened.replaceCorrupt(version, [older]);
      let isOver = false;
      void replaced.finally(() => (isOver = true));
      const seen = new Set<string>();
      while (!isOver) {
        seen.add(
          await held(opened, rotten).then(
            (wallMs) => String(wallMs),
            () => 'refused',
          ),
        );
        await new Promise((resolve) => setImmediate(resolve));
      }
      assert.equal(await replaced, true);
      assert.deepEqual(
        [...seen].filter((each) => each !== 'refused' && each !== '1500'),
        [],
      );
    },
  );

  withStore('a write over the corruption stays', async (store, harness) => {
    const { store: opened, version } = await damaged(store, harness);
    const newer = recordOf({ key: 'k', value: 'newer', wallMs: 1_700 });
    await opened.merge(newer);
    assert.equal(await opened.replaceCorrupt(version, [older]), false);
    assert.equal(await held(opened, newer), 1_700);
    assert.equal(await held(await harness.crash(), newer), 1_700);
  });

  withStore('a version that is repaired at the same time stays', async (store, harness) => {
    const { store: opened, version } = await damaged(store, harness);
    await Promise.all([opened.merge(rotten), opened.replaceCorrupt(version, [older])]);
    assert.equal(await held(opened, rotten), 1_600);
  });

  withStore('a listed version that has become readable stays', async (store, harness) => {
    const { store: opened, version } = await damaged(store, harness);
    const since = { ...version, recoveries: version.recoveries - 1 };
    assert.equal(await opened.replaceCorrupt(since, [older]), false);
    await refuses(opened);
  });

  withStore('a record below the floor does not replace the corruption', async (store, harness) => {
    const { store: opened, version } = await damaged(store, harness);
    await opened.raiseFloors(
      Array.from({ length: harness.partitions }, (_, partition) => ({ partition, floorMs: 1_550 })),
    );
    const tombstone = recordOf({ key: 'k', tombstone: true, wallMs: 1_500 });
    assert.equal(await opened.replaceCorrupt(version, [tombstone]), true);
    assert.equal(await held(opened, tombstone), undefined);
  });
}
