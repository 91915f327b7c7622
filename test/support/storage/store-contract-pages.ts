/**
 * Store contract tests for B+tree pages: the store has every page of each version that it holds, even after a restart, compaction or
 * backup. Pages are excluded from anti-entropy hashes, and it is harmless for a deleted page to reappear.
 */

import assert from 'node:assert/strict';

import { crc32 } from '../../../src/core/bytes/crc32.ts';
import { encodeVersionId, type PageId } from '../../../src/core/btree/page-id.ts';
import { formatTreeName } from '../../../src/core/btree/tree-name.ts';
import type { Dot } from '../../../src/core/record/dot.ts';
import { buildRun, type RunPage } from '../../../src/core/record/entry-run.ts';
import { encodeRecord, type StoredRecord } from '../../../src/core/record/record.ts';
import { murmur3 } from '../../../src/core/ring/partitioner.ts';
import type { Store } from '../../../src/storage/store.ts';
import { createRecord } from './store-contract-records.ts';
import type { WithStore } from './with-store.ts';
import { formatPageName } from '../pages/stored-pages.ts';

const key = createRecord({ key: 'board' });
const tree = formatTreeName(key.token, encodeVersionId({ wallMs: 1, counter: 0, actor: 'n1.a' }));
const other = formatTreeName(key.token, encodeVersionId({ wallMs: 2, counter: 0, actor: 'n1.a' }));

function dotAt(wallMs: number): Dot {
  return { wallMs, counter: 0, actor: 'n1.a' };
}

function nameOf(wallMs: number, number: number): PageId {
  return Uint8Array.from([...encodeVersionId(dotAt(wallMs)), 0, number]);
}

function pageOf(wallMs: number, number: number, of = tree): RunPage {
  const value = new TextEncoder().encode(`page ${number} of ${wallMs} `.repeat(10));
  return {
    tree: of,
    record: encodeRecord({ key: nameOf(wallMs, number), dot: dotAt(wallMs), value }, crc32, murmur3),
  };
}

/** Builds a version: a root record and two pages that no other version shares. */
function versionAt(wallMs: number): { readonly root: StoredRecord; readonly pages: readonly RunPage[] } {
  const root = createRecord({ key: 'board', wallMs, value: `root ${wallMs}`, isConsensus: true });
  return { root, pages: [pageOf(wallMs, 0), pageOf(wallMs, 1)] };
}

async function write(store: Store, wallMs: number): Promise<void> {
  const { root, pages } = versionAt(wallMs);
  const [outcome] = await store.mergeRun(buildRun([root], crc32, pages), 'write');
  assert.deepEqual(outcome, { changed: true });
}

/** Returns the names of the readable pages of the given versions, which are identified by timestamp. */
async function readable(store: Store, versions: readonly number[], of = tree): Promise<string[]> {
  const found: string[] = [];
  for (const name of versions.flatMap((wallMs) => [nameOf(wallMs, 0), nameOf(wallMs, 1)])) {
    const record = await store.pages.get(of, name);
    assert.equal(record !== undefined, store.pages.has(of, name));
    if (record !== undefined) found.push(formatPageName(record.key));
  }
  return found;
}

function namesOf(...versions: readonly number[]): string[] {
  return versions.flatMap((wallMs) => [nameOf(wallMs, 0), nameOf(wallMs, 1)].map(formatPageName));
}

export function testPageContract(withStore: WithStore): void {
  withStore('pages are stored with their version, and survive any restart', async (first, harness) => {
    let store: Store = first;
    for (const restart of ['none', 'crash', 'checkpoint', 'stop'] as const) {
      const wallMs = 1_000 + ['none', 'crash', 'checkpoint', 'stop'].indexOf(restart);
      await write(store, wallMs);
      if (restart === 'checkpoint') await store.checkpoint();
      if (restart === 'crash' || restart === 'checkpoint') store = await harness.crash();
      if (restart === 'stop') store = await harness.reopen();
      const held = await store.get(key.key, key.token);
      assert.equal(held?.wallMs, wallMs);
      assert.deepEqual(await readable(store, [wallMs]), namesOf(wallMs));
    }
    assert.deepEqual(
      await readable(store, [1_000, 1_001, 1_002, 1_003]),
      namesOf(1_000, 1_001, 1_002, 1_003),
    );
    assert.deepEqual(
      store.pages.stored().map((held) => [held.tree, held.pages, held.corruptPages]),
      [[tree, 8, 0]],
    );
  });

  withStore('a power cut leaves no version without its pages', async (first, harness) => {
    let store: Store = first;
    for (let wallMs = 1_000; wallMs < 1_006; wallMs++) {
      const { root, pages } = versionAt(wallMs);
      // Queue large values first. Each gets its own batch, which smaller entries may overtake, so the log can be written out of order.
      const long = [0, 1].map((at) =>
        store.merge(createRecord({ key: `long ${at}`, wallMs, value: 'x'.repeat(1_200_000) })),
      );
      const written = store.mergeRun(buildRun([root], crc32, pages), 'write');
      for (let turn = 0; turn < wallMs % 6; turn++) await new Promise((resolve) => setImmediate(resolve));
      void Promise.allSettled([...long, written]);
      store = await harness.crash();
      const held = await store.get(key.key, key.token);
      if (held !== undefined) assert.deepEqual(await readable(store, [held.wallMs]), namesOf(held.wallMs));
    }
  });

  withStore('pages are in no range hash, no list and no hint', async (store) => {
    await store.mergeRun(buildRun([createRecord({ key: 'a' })], crc32));
    const sums = Array.from({ length: 16 }, (_, partition) => store.partitionHash(partition));
    await store.pages.put(buildRun([], crc32, [pageOf(5, 0), pageOf(5, 1)]));
    assert.deepEqual(
      Array.from({ length: 16 }, (_, partition) => store.partitionHash(partition)),
      sums,
    );
    assert.deepEqual([store.status().keys, store.hints(), store.oldestHints()], [1, [], []]);
    assert.equal((await store.scan({ limit: 10 })).entries.length, 1);
  });

  withStore(
    'unreferenced pages are deleted up to a given dot, and can be stored again',
    async (first, harness) => {
      let store: Store = first;
      for (const wallMs of [1_000, 1_001, 1_002]) await write(store, wallMs);
      await store.pages.put(buildRun([], crc32, [pageOf(7, 0, other)]));
      const liveIds = [nameOf(1_000, 1)];
      assert.equal(await store.pages.deleteUnreferenced(tree, { liveIds, until: dotAt(1_001) }), 3);
      assert.deepEqual(await readable(store, [1_000, 1_001, 1_002]), [
        formatPageName(nameOf(1_000, 1)),
        ...namesOf(1_002),
      ]);
      assert.equal(await store.pages.deleteUnreferenced(other, { liveIds: [], until: dotAt(1_001) }), 1);
      assert.deepEqual(
        store.pages.stored().map((held) => held.tree),
        [tree],
      );
      await store.compactNow();
      store = await harness.crash();
      assert.deepEqual(await readable(store, [1_002]), namesOf(1_002));
      assert.ok(store.pages.has(tree, nameOf(1_000, 1)));
      await store.pages.put(buildRun([], crc32, [pageOf(1_000, 0)]));
      assert.deepEqual(await readable(store, [1_000]), namesOf(1_000));
    },
  );

  withStore('a corrupt page is missing until it is stored again', async (first, harness) => {
    await write(first, 1_000);
    const [page] = versionAt(1_000).pages;
    assert.ok(page !== undefined);
    const store = await harness.corrupt(page.record);
    await store.scrub({ bytesPerSecond: 1e9 });
    assert.deepEqual(
      store.pages.stored().map((held) => [held.tree, held.pages, held.corruptPages]),
      [[tree, 2, 1]],
    );
    assert.deepEqual(await readable(store, [1_000]), [formatPageName(nameOf(1_000, 1))]);
    await store.pages.put(buildRun([], crc32, [page]));
    assert.deepEqual(await readable(await harness.reopen(), [1_000]), namesOf(1_000));
  });

  withStore('a backup has the pages', async (store, harness) => {
    await write(store, 1_000);
    await store.backup('copy');
    await write(store, 1_001);
    const backup = await harness.openBackup('copy');
    assert.deepEqual(await readable(backup, [1_000, 1_001]), namesOf(1_000));
    await backup.close();
  });

  withStore('a full disk refuses a version and its pages together', async (store, harness) => {
    harness.disk.capacityBytes = 0;
    const { root, pages } = versionAt(1_000);
    const [outcome] = await store.mergeRun(buildRun([root], crc32, pages), 'write');
    assert.equal(outcome !== undefined && 'code' in outcome && outcome.code, 'DISK_FULL');
    assert.deepEqual(store.pages.stored(), []);
  });
}
