import assert from 'node:assert/strict';
import { test } from 'node:test';

import { openTestStore, type TestOptions } from '../../../test/support/storage/log-store-harness.ts';
import {
  assertStored,
  createRecord,
  type RecordFields,
} from '../../../test/support/storage/store-contract-records.ts';
import type { NodeId } from '../../core/config.ts';
import { crc32 } from '../../core/bytes/crc32.ts';
import { buildRun } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { silentObserver } from '../../ports/observer.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { SimRandom } from '../../sim/kernel/sim-random.ts';
import { entryHeaderBytes } from '../log/segment-format.ts';
import type { LogStore } from '../log-store.ts';

const n2 = 'n2' as NodeId;
const keys = 2_000;
/** The index is many times as large as a segment, as with millions of keys and the defaults. */
const options = {
  segmentBytesMax: 8_000,
  checkpointAfterBytes: 8_000,
  compactionDeadBytesMin: 0,
  compactionBytesPerSecond: Infinity,
  // No time passes, so compaction never pauses.
  clock: {
    wallNow: () => 0,
    monotonicNow: () => 0,
    startTimer: () => () => undefined,
    setImmediate: queueMicrotask,
  },
} satisfies TestOptions;

/** Writes records, and waits for the background work that they cause, which all runs in microtasks. */
async function write(store: LogStore, sketches: readonly RecordFields[]): Promise<readonly StoredRecord[]> {
  const records = sketches.map(createRecord);
  for (let from = 0; from < records.length; from += 25) {
    await store.mergeRun(buildRun(records.slice(from, from + 25), crc32));
    await new Promise(setImmediate);
  }
  return records;
}

function numbered(name: string, count: number, more: Partial<RecordFields> = {}): RecordFields[] {
  return Array.from({ length: count }, (_, number) => ({ key: `${name}${number}`, ...more }));
}

function filesAwaitingCheckpoint(disk: SimDisk, store: LogStore): number {
  return disk.paths().filter((path) => path.endsWith('.seg')).length - store.status().segments;
}

for (const kind of ['new keys', 'overwrites', 'keys that expire'] as const) {
  test(`checkpoints take fewer bytes than the log under steady writes of ${kind} [slow]`, async () => {
    const disk = new SimDisk();
    let checkpointBytes = 0;
    const log = (_: string, event: string): void => {
      if (event === 'checkpoint.written') checkpointBytes += store.status().snapshotBytes;
    };
    const store = await openTestStore(disk.session(), { ...options, observer: { ...silentObserver, log } });
    const value = 'x'.repeat(50);
    const stored = await write(store, numbered('key', keys, { value }));
    const random = new SimRandom(1);
    let [logBytes, latest] = [0, stored];
    checkpointBytes = 0;
    for (let wallMs = 2_000; wallMs < 2_040; wallMs++) {
      const expiresAtMs = (): number => (kind === 'keys that expire' ? wallMs + 1 + random.below(20) : 0);
      const sketches = Array.from({ length: 200 }, (_, counter) => {
        const key = kind === 'overwrites' ? `key${random.below(keys)}` : `new${wallMs}-${counter}`;
        return { key, value, wallMs, counter, expiresAtMs: expiresAtMs() };
      });
      latest = await write(store, sketches);
      logBytes += latest.reduce((sum, { length }) => sum + entryHeaderBytes + length, 0);
      await store.raiseFloors(Array.from({ length: 16 }, (_, partition) => ({ partition, floorMs: wallMs })));
    }
    assert.ok(checkpointBytes > 0 && checkpointBytes <= logBytes, `${checkpointBytes} for ${logBytes} bytes`);
    assert.equal(store.status().compactions > 0, kind !== 'new keys');
    const before = store.status().keys;
    disk.crash();
    const restarted = await openTestStore(disk.session(), options);
    await restarted.compactNow();
    assert.equal(restarted.status().keys, before);
    await assertStored(restarted, ...latest.slice(-1));
  });
}

test('a mass delete frees its files without further writes, and so does an explicit compaction [slow]', async () => {
  const disk = new SimDisk();
  const store = await openTestStore(disk.session(), options);
  await write(store, [...numbered('large', 300, { value: 'x'.repeat(1_000) }), ...numbered('key', keys)]);
  await store.checkpoint();
  await write(store, numbered('large', 300, { wallMs: 2_000, tombstone: true }));
  const bytesOnDisk = (): number =>
    disk
      .paths()
      .reduce((sum, path) => sum + (path.endsWith('.seg') ? (disk.readNow(path)?.length ?? 0) : 0), 0);
  const { logBytes, snapshotBytes } = store.status();
  assert.ok(logBytes < 250_000 && bytesOnDisk() < logBytes + 2.2 * snapshotBytes, `${bytesOnDisk()} bytes`);
  await store.compactNow();
  assert.equal(filesAwaitingCheckpoint(disk, store), 0);
});

/** A store whose first segments are compacted by `overwrite`, after its last checkpoint. */
async function storeBeginningWith(first: (store: LogStore) => Promise<unknown>): Promise<{
  readonly disk: SimDisk;
  readonly store: LogStore;
  readonly overwrite: (name: string, wallMs: number) => Promise<unknown>;
}> {
  const disk = new SimDisk();
  const store = await openTestStore(disk.session(), options);
  const overwrite = async (name: string, wallMs: number): Promise<void> => {
    for (const sketch of numbered(name, 8, { wallMs, value: 'x'.repeat(1_000) }))
      await write(store, [sketch]);
  };
  await first(store);
  await overwrite('early', 1_000);
  return { disk, store, overwrite };
}

test('a crash that undoes a compaction brings no delivered hint back', async () => {
  const hint = createRecord({ key: 'hinted' });
  const { disk, store, overwrite } = await storeBeginningWith((opened) => opened.putHint(n2, hint));
  await write(store, numbered('key', 2 * keys));
  await overwrite('late', 1_000);
  await store.checkpoint();
  await overwrite('late', 2_000);
  await overwrite('late', 2_001);
  await store.removeHint(n2, hint);
  // The segment with the hint is compacted first, and then the one with its drop.
  for (const wallMs of [3_000, 3_001, 3_002]) await overwrite('early', wallMs);
  for (const wallMs of [4_000, 4_001]) await overwrite('late', wallMs);
  assert.ok(filesAwaitingCheckpoint(disk, store) > 3);
  disk.crash();
  assert.deepEqual((await openTestStore(disk.session(), options)).hints(), []);
});

test('a crash that undoes a compaction brings no deleted key back [slow]', async () => {
  const deleted = createRecord({ key: 'deleted' });
  const { disk, store, overwrite } = await storeBeginningWith((opened) => opened.merge(deleted));
  await overwrite('early', 1_001);
  await overwrite('late', 1_000);
  await write(store, numbered('key', 2 * keys));
  await store.checkpoint();
  // Live segments keep the deletes out of any run that the checkpoint would undo.
  await write(store, numbered('later', 400));
  await write(store, [
    { key: 'deleted', wallMs: 2_000, tombstone: true },
    ...numbered('gone', 1_200, { wallMs: 2_000, tombstone: true }),
  ]);
  await store.raiseFloors(Array.from({ length: 16 }, (_, partition) => ({ partition, floorMs: 2_500 })));
  for (const wallMs of [3_000, 3_001, 3_002]) await overwrite('late', wallMs);
  assert.ok(filesAwaitingCheckpoint(disk, store) > 3);
  disk.crash();
  const restarted = await openTestStore(disk.session(), options);
  assert.equal(await restarted.get(deleted.key, deleted.token), undefined);
});
