/**
 * Store contract tests for corruption: the store lists a corrupt version and fails reads of its key. An older record replaces the corrupt
 * version only through `replaceCorrupt`. These guarantees hold across restarts.
 */

import assert from 'node:assert/strict';

import type { StoredRecord } from '../../../src/core/record/record.ts';
import { emptyRangeHash } from '../../../src/core/merkle/range-hash.ts';
import { createRecord, computeHashByScan, wholeRing, wholeRingHash } from './store-contract-records.ts';
import type { LogStoreHarness } from './log-store-harness.ts';
import type { WithStore } from './with-store.ts';
import type { CorruptVersion, Store } from '../../../src/storage/store.ts';

const older = createRecord({ key: 'k', value: 'older', wallMs: 1_500 });
const corrupted = createRecord({ key: 'k', value: 'rotten', wallMs: 1_600 });
const other = createRecord({ key: 'other', value: 'intact', wallMs: 1_550 });

async function storedWallMs(store: Store, record: StoredRecord): Promise<number | undefined> {
  return (await store.get(record.key, record.token))?.version.dot.wallMs;
}

async function assertReadFails(store: Store): Promise<void> {
  await assert.rejects(Promise.resolve(store.get(corrupted.key, corrupted.token)), {
    code: 'RECORD_CORRUPT',
  });
}

/** Writes two records and corrupts one of them. Returns the store and the corrupt version's entry from `listCorrupt`. */
async function setUpCorruption(
  store: Store,
  harness: LogStoreHarness,
): Promise<{ readonly store: Store; readonly version: CorruptVersion }> {
  for (const record of [corrupted, other]) await store.merge(record);
  // Take a checkpoint, so that a restart assumes the version is intact. Replaying the log would detect the corruption at startup.
  await store.checkpoint();
  const opened = await harness.corrupt(corrupted);
  await assertReadFails(opened);
  const [version, ...more] = await opened.listCorrupt(wholeRing, 10);
  assert.ok(version !== undefined && more.length === 0);
  return { store: opened, version };
}

export function testCorruptionContract(withStore: WithStore): void {
  withStore('only corrupt versions are listed', async (store, harness) => {
    assert.deepEqual(await store.listCorrupt(wholeRing, 10), []);
    const { store: opened, version } = await setUpCorruption(store, harness);
    const { token, wallMs, counter, checksum } = version;
    assert.deepEqual({ token, wallMs, counter }, { token: corrupted.token, wallMs: 1_600, counter: 0 });
    assert.equal(checksum, corrupted.version.checksum);
    const range = { first: other.token, last: other.token };
    assert.deepEqual(await opened.listCorrupt(range, 10), []);
    assert.deepEqual(await opened.listCorrupt(wholeRing, 0), []);
    await opened.merge(corrupted);
    assert.deepEqual(await opened.listCorrupt(wholeRing, 10), []);
  });

  withStore('a count leaves a corrupt version to a scan', async (store, harness) => {
    const { store: opened, version } = await setUpCorruption(store, harness);
    const query = { scope: { prefixes: [new Uint8Array()], excludedPrefixes: [] }, groupTokens: [], atMs: 0 };
    const [count] = await opened.countRanges([{ first: version.token, last: version.token }], query);
    assert.deepEqual([count?.live.count, count?.undecidedTokens], [0, [version.token]]);
  });

  withStore(
    'an older record loses against a corrupt version, and the answer says so',
    async (store, harness) => {
      const { store: opened } = await setUpCorruption(store, harness);
      const result = await opened.merge(older);
      assert.ok(!result.changed && result.isCorrupt === true);
      await assertReadFails(opened);
      const other = await opened.merge(createRecord({ key: 'other', wallMs: 1_500 }));
      assert.ok(other.changed || other.isCorrupt !== true);
    },
  );

  withStore('an older record replaces a corrupt version on request', async (store, harness) => {
    const { store: opened, version } = await setUpCorruption(store, harness);
    assert.equal(await opened.replaceCorrupt(version, [older, other]), true);
    for (const open of [() => opened, () => harness.crash(), () => harness.reopen(), () => harness.crash()]) {
      const now: Store = await open();
      assert.equal(await storedWallMs(now, older), 1_500);
      assert.equal(await storedWallMs(now, other), 1_550);
      assert.deepEqual(await now.listCorrupt(wholeRing, 10), []);
      assert.deepEqual(await wholeRingHash(now), await computeHashByScan(now));
      assert.equal(now.status().keys, 2);
    }
    const last = await harness.reopen();
    assert.equal(
      (await last.merge(createRecord({ key: 'k', value: 'between', wallMs: 1_550 }))).changed,
      true,
    );
    assert.equal(await storedWallMs(last, older), 1_550);
  });

  withStore('a corrupt version that nobody else holds is forgotten on request', async (store, harness) => {
    const { store: opened, version } = await setUpCorruption(store, harness);
    assert.equal(await opened.replaceCorrupt(version, []), true);
    for (const open of [() => opened, () => harness.crash(), () => harness.reopen(), () => harness.crash()]) {
      const now: Store = await open();
      assert.equal(await storedWallMs(now, corrupted), undefined);
      assert.equal(await storedWallMs(now, other), 1_550);
      assert.equal((await wholeRingHash(now)).count, 1);
      assert.notDeepEqual(await wholeRingHash(now), emptyRangeHash);
      assert.equal(now.status().keys, 1);
    }
  });

  withStore(
    'the key is never "not found" while an older record replaces the corruption',
    async (store, harness) => {
      const { store: opened, version } = await setUpCorruption(store, harness);
      const replaced = opened.replaceCorrupt(version, [older]);
      let isDone = false;
      void replaced.finally(() => (isDone = true));
      const seen = new Set<string>();
      while (!isDone) {
        seen.add(
          await storedWallMs(opened, corrupted).then(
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
    const { store: opened, version } = await setUpCorruption(store, harness);
    const newer = createRecord({ key: 'k', value: 'newer', wallMs: 1_700 });
    await opened.merge(newer);
    assert.equal(await opened.replaceCorrupt(version, [older]), false);
    assert.equal(await storedWallMs(opened, newer), 1_700);
    assert.equal(await storedWallMs(await harness.crash(), newer), 1_700);
  });

  withStore('a version that is repaired at the same time stays', async (store, harness) => {
    const { store: opened, version } = await setUpCorruption(store, harness);
    await Promise.all([opened.merge(corrupted), opened.replaceCorrupt(version, [older])]);
    assert.equal(await storedWallMs(opened, corrupted), 1_600);
  });

  withStore('a listed version that has become readable stays', async (store, harness) => {
    const { store: opened, version } = await setUpCorruption(store, harness);
    const since = { ...version, markedIntactCount: version.markedIntactCount - 1 };
    assert.equal(await opened.replaceCorrupt(since, [older]), false);
    await assertReadFails(opened);
  });

  withStore('a record below the floor does not replace the corruption', async (store, harness) => {
    const { store: opened, version } = await setUpCorruption(store, harness);
    await opened.raiseFloors(
      Array.from({ length: harness.partitions }, (_, partition) => ({ partition, floorMs: 1_550 })),
    );
    const tombstone = createRecord({ key: 'k', tombstone: true, wallMs: 1_500 });
    assert.equal(await opened.replaceCorrupt(version, [tombstone]), true);
    assert.equal(await storedWallMs(opened, tombstone), undefined);
  });
}
