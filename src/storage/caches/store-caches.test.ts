import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';

import { totalBytes } from '../../core/caches/age-histogram.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { errorCodeOf } from '../../core/errors.ts';
import { buildRun } from '../../core/record/entry-run.ts';
import { encodeIntent } from '../../core/record/write-intent.ts';
import { computeExpiryUpdateTimes } from '../../core/record/expiry-update.ts';
import { encodeRecord, type StoredRecord } from '../../core/record/record.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { silentObserver } from '../../ports/observer.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { openTestStore, testClock } from '../../../test/support/storage/log-store-harness.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { countReads } from '../../../test/support/storage/store-listing.ts';
import type { LogStore } from '../log-store.ts';
import { StoreCaches } from './store-caches.ts';

const decoder = new TextDecoder();
const everywhere = new Set(Array.from({ length: 16 }, (_, partition) => partition));
const old = createRecord({ key: 'cache:old', value: 'x'.repeat(100), wallMs: 1_000 });
const late = createRecord({ key: 'cache:late', value: 'y'.repeat(50), wallMs: 3_000, isConsensus: true });
const other = createRecord({ key: 'cart', value: 'z', wallMs: 500 });

/** A store with caches, which can be stopped and killed. */
class CachingStore {
  readonly disk = new SimDisk();
  caches!: StoreCaches;
  store!: LogStore;

  static async open(t: TestContext): Promise<CachingStore> {
    const opened = new CachingStore();
    await opened.#open();
    t.after(() => opened.#close());
    return opened;
  }

  async #open(): Promise<void> {
    const disk = this.disk.session();
    this.caches = new StoreCaches({ disk, clock: testClock, observer: silentObserver });
    const options = { caches: this.caches, tailBytes: 0 };
    this.store = await this.caches.open(openTestStore(disk, options));
  }

  async #close(): Promise<void> {
    await this.caches.stop();
    await this.store.close();
  }

  async reopen(): Promise<void> {
    await this.#close();
    await this.#open();
  }

  async crash(): Promise<void> {
    this.disk.crash();
    await this.#open();
  }

  async stored(records: readonly StoredRecord[]): Promise<string[]> {
    const found = await Promise.all(records.map(({ key, token }) => this.store.get(key, token)));
    return found.flatMap((record) => (record === undefined ? [] : decoder.decode(record.key)));
  }

  async bytesIn(prefix: string): Promise<number | undefined> {
    const { ages } = await this.caches.measure([prefix], everywhere);
    return ages[0] && totalBytes(ages[0]);
  }

  /** The bytes of a cache, once all of its keys are known. */
  async allBytesIn(prefix: string): Promise<number | undefined> {
    for (let look = 0; look < 1_000; look++) {
      const bytes = await this.bytesIn(prefix);
      if (bytes !== undefined) return bytes;
      await this.store.sync();
    }
    return undefined;
  }
}

test('a key older than the cutoff of its cache is evicted, and does not come back', async (t) => {
  const opened = await CachingStore.open(t);
  const all = [old, late, other];
  for (const record of all) await opened.store.merge(record);
  await opened.caches.raiseCutoffs([{ prefix: 'cache:', cutMs: 2_000 }]);
  assert.deepEqual(await opened.stored(all), ['cache:late', 'cart'], 'before anything is swept');
  for (const next of [undefined, () => opened.crash(), () => opened.reopen()]) {
    await next?.();
    const { store } = opened;
    await opened.caches.measure([], everywhere);
    assert.deepEqual(await opened.stored(all), ['cache:late', 'cart']);
    assert.equal(store.status().keys, 2);
    await assert.rejects(store.merge(old), (error) => errorCodeOf(error) === 'STALE_VERSION');
    await assert.rejects(store.merge(createRecord({ key: 'cache:old', wallMs: 2_000, tombstone: true })));
    const [outcome] = await store.mergeRun(buildRun([old], crc32));
    assert.equal(errorCodeOf(outcome), 'STALE_VERSION');
  }
  await opened.store.backup('backup');
  const copy = opened.disk.readNow('backup/caches.json');
  assert.deepEqual(copy, opened.disk.readNow('caches.json'), 'a copy knows what has gone');
  await opened.store.merge(createRecord({ key: 'cache:old', wallMs: 2_001 }));
  assert.deepEqual(await opened.stored(all), ['cache:old', 'cache:late', 'cart']);
});

test('an expiry update does not revive a key whose delete has been evicted', async (t) => {
  const opened = await CachingStore.open(t);
  const { key, token, version } = old;
  const dot = { ...version.dot, wallMs: 3_000 };
  const update = { key, dot, value: version.value, writeTimes: computeExpiryUpdateTimes(old, 3_000) };
  await opened.store.merge(createRecord({ key: 'cache:old', wallMs: 1_500, tombstone: true }));
  await opened.caches.raiseCutoffs([{ prefix: 'cache:', cutMs: 2_000 }]);
  await opened.store.merge(encodeRecord(update, crc32, token));
  assert.equal((await opened.store.get(key, token))?.tombstone, true);
});

test('an intent is evicted like any other version', async (t) => {
  const opened = await CachingStore.open(t);
  const { key } = old;
  const dot = { wallMs: 1_500, counter: 0, actor: 'n1.test' };
  const open = encodeIntent(
    { key, token: murmurHash(key), dot },
    { ledger: key, before: old, after: undefined },
    crc32,
  );
  await opened.store.merge(open);
  await opened.caches.raiseCutoffs([{ prefix: '', cutMs: 2_000 }]);
  assert.deepEqual(await opened.stored([old]), []);
});

test('the size of a cache counts its keys and values, including keys that predate the cache', async (t) => {
  const opened = await CachingStore.open(t);
  for (const record of [old, late, other]) await opened.store.merge(record);
  assert.equal(await opened.bytesIn('cache:'), undefined, 'no setting says yet that this is a cache');
  await opened.caches.raiseCutoffs([{ prefix: 'cache:', cutMs: 0 }]);
  const bytes = 'cache:old'.length + 100 + 'cache:late'.length + 50;
  const stay = (): Promise<void> => Promise.resolve();
  for (const next of [stay, () => opened.crash(), () => opened.reopen(), () => opened.crash()]) {
    await next();
    assert.equal(await opened.allBytesIn('cache:'), bytes);
  }
  await opened.store.checkpoint();
  await opened.reopen();
  assert.equal(await opened.bytesIn('cache:'), bytes, 'a checkpoint knows which keys are in the cache');
  await opened.store.merge(
    createRecord({ key: 'cache:late', wallMs: 4_000, tombstone: true, isConsensus: true }),
  );
  assert.equal(await opened.bytesIn('cache:'), 'cache:old'.length + 100);
  assert.equal(await opened.bytesIn(''), undefined);
  const { ages } = await opened.caches.measure(['cache:'], new Set());
  assert.deepEqual(ages[0], [], 'only the partitions count that were asked for');
});

test('a new cache finds all its existing keys, and reads no key with another first segment', async (t) => {
  const sessions = Array.from({ length: 3_000 }, (_, number) => `session:${number}`);
  const others = ['cache:', 'cache:1', 'cache:a/1', 'cachet', '{tag}', '@db1/cache:1'];
  for (const [prefix, readsMax] of [
    ['cache:', 3],
    ['cache:a', 3],
    ['cache', 4],
    ['{', 3],
    ['@db1/', 3],
    ['', 3_006],
  ] as const) {
    const opened = await CachingStore.open(t);
    const keys = [...sessions, ...others];
    await opened.store.mergeRun(
      buildRun(
        keys.map((key) => createRecord({ key, wallMs: 1_000 })),
        crc32,
      ),
    );
    const reads = countReads(opened.disk);
    await opened.caches.raiseCutoffs([{ prefix, cutMs: 2_000 }]);
    const count = reads();
    assert.ok(count <= readsMax + 1, `${count} reads for "${prefix}"`);
    await opened.caches.measure([], everywhere);
    assert.equal(opened.store.status().keys, keys.filter((key) => !key.startsWith(prefix)).length, prefix);
  }
});

test('a key that was unreadable when its cache was set is evicted once it can be read', async (t) => {
  const opened = await CachingStore.open(t);
  await opened.store.merge(old);
  const clearFaults = opened.disk.failNext({ operation: 'read', pathIncludes: '.seg', times: 1_000 });
  await opened.caches.raiseCutoffs([{ prefix: 'cache:', cutMs: 2_000 }]);
  clearFaults();
  await opened.store.scrub({ bytesPerSecond: 1e9 });
  await opened.caches.measure([], everywhere);
  assert.equal(opened.store.status().keys, 0);
});

test('a listener is notified of evicted keys, and the node counts them', async (t) => {
  const opened = await CachingStore.open(t);
  for (const record of [old, late]) await opened.store.merge(record);
  const gone: string[] = [];
  opened.caches.listener = { isActive: true, onGone: (key) => void gone.push(decoder.decode(key)) };
  await opened.caches.raiseCutoffs([{ prefix: '', cutMs: 2_000 }]);
  assert.equal((await opened.caches.measure([], everywhere)).goneKeys, 1);
  assert.deepEqual(gone, ['cache:old']);
});

test('a key is evicted by the latest cutoff among its prefixes, unless its prefix is set apart', async (t) => {
  const { caches } = await CachingStore.open(t);
  await caches.raiseCutoffs([{ prefix: 'cache:', cutMs: 2_000 }]);
  await caches.raiseCutoffs([
    { prefix: 'cache:', cutMs: 1_000 },
    { prefix: 'cache:a', cutMs: 500 },
    { prefix: 'bull:', cutMs: 0, isApart: true },
    { prefix: '', cutMs: 700 },
  ]);
  const cutFor = (key: string): number | undefined => caches.cutoffFor(createRecord({ key }));
  assert.deepEqual(['cache:x', 'cache:a', 'cart', 'bull:mail', '@db0/steps/n1'].map(cutFor), [
    2_000,
    2_000,
    700,
    0,
    undefined,
  ]);
});

test('the latest setting is kept, even across restarts', async (t) => {
  const opened = await CachingStore.open(t);
  const later = { caches: [{ prefix: 'cache:', bytes: 1_000 }], setAtMs: 2 };
  await opened.caches.applySettings(later);
  await opened.caches.applySettings({ caches: [], setAtMs: 1 });
  await opened.caches.raiseCutoffs([{ prefix: 'cache:', cutMs: 5 }]);
  await opened.crash();
  assert.deepEqual(opened.caches.settings, later);
  await opened.caches.applySettings({ caches: [], setAtMs: 3 });
  assert.deepEqual(opened.caches.settings.caches, []);
  assert.deepEqual(opened.caches.cuts.all, [{ prefix: 'cache:', cutMs: 5 }]);
});
