/** Compaction as seen through the store: which entries it frees and keeps, and concurrent writes. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import type { NodeId } from '../../core/config.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import type { Clock } from '../../ports/clock.ts';
import { SimulatedCrash } from '../../sim/disk/disk-faults.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import {
  createPausingDisk,
  openOnDisk,
  openTestStore,
  testClock,
  type TestOptions,
} from '../../../test/support/storage/log-store-harness.ts';
import { firstBatchIn } from '../../../test/support/storage/segment-files.ts';
import type { LogStore } from '../log-store.ts';
import { batchHeaderBytes } from '../log/segment-format.ts';
import {
  assertStored,
  collidingKeys,
  createRecord,
} from '../../../test/support/storage/store-contract-records.ts';

const n2 = 'n2' as NodeId;
const small = {
  segmentBytesMax: 2_150,
  checkpointAfterBytes: 1_000_000,
  compactionDeadBytesMin: 0,
} satisfies TestOptions;

/** Writes all keys again in each round; later calls write later versions. */
async function overwrite(store: LogStore, rounds: number, keys: number): Promise<Map<string, StoredRecord>> {
  const wallMs = 1_000 + store.status().operations;
  const newest = new Map<string, StoredRecord>();
  for (let round = 0; round < rounds; round++) {
    for (let key = 0; key < keys; key++) {
      const record = createRecord({ key: `key ${key}`, value: `round ${round}`, wallMs: wallMs + round });
      newest.set(`key ${key}`, record);
      await store.merge(record);
    }
  }
  return newest;
}

async function afterTicks(count: number): Promise<void> {
  for (let tick = 0; tick < count; tick++) {
    await new Promise<void>((resolve) => testClock.setImmediate(resolve));
  }
}

/** Resolves once all due background work has been done. */
async function settled(store: LogStore): Promise<void> {
  await store.checkpoint();
}

describe('compaction', () => {
  test('keeps the newest version of every key and frees the rest, files included [slow]', async () => {
    const { disk, store } = await openOnDisk(small);
    const newest = await overwrite(store, 40, 10);
    await settled(store);
    const status = store.status();
    assert.ok(status.compactions > 0 && status.compactedBytes > 0);
    assert.ok(status.logBytes < 3 * small.segmentBytesMax, `${status.logBytes} bytes`);
    const files = disk.paths().filter((path) => path.endsWith('.seg'));
    assert.equal(files.length, status.segments);
    await assertStored(store, ...newest.values());
    assert.equal(status.keys, 10);
    disk.crash();
    const restarted = await openTestStore(disk.session(), small);
    await assertStored(restarted, ...newest.values());
    assert.equal(restarted.status().logEntries, 400, 'the count of entries continues');
    for (const path of disk.paths()) if (path.endsWith('.ckpt')) disk.removeNow(path);
    disk.crash();
    const rebuilt = await openTestStore(disk.session(), small);
    await assertStored(rebuilt, ...newest.values());
    assert.equal(rebuilt.status().logEntries, 400);
    assert.equal(rebuilt.status().lossReason, 'fresh');
  });

  test('ends its file with a marker, so that truncation is detected', async () => {
    const { disk, store } = await openOnDisk(small);
    await overwrite(store, 40, 10);
    await settled(store);
    await store.close();
    const first = disk.paths().find((path) => path.endsWith('.seg')) ?? '';
    assert.doesNotMatch(first, /\.1\.seg$/);
    for (const path of disk.paths()) if (!path.endsWith('.seg')) disk.removeNow(path);
    disk.truncateNow(first, (disk.readNow(first)?.length ?? 0) - batchHeaderBytes);
    const opened = await openTestStore(disk.session(), small);
    assert.equal(opened.status().lossReason, 'damaged');
    assert.match(opened.status().quarantined[0]?.reason ?? '', /truncated/);
  });

  test('keeps keys of one token apart', async () => {
    const { disk, store } = await openOnDisk(small);
    const keys = collidingKeys(4);
    const newest: StoredRecord[] = [];
    for (let round = 0; round < 60; round++) {
      for (const key of keys) {
        const record = createRecord({ key, value: `round ${round}`, wallMs: 1_000 + round });
        await store.merge(record);
        if (round === 59) newest.push(record);
      }
    }
    await settled(store);
    assert.ok(store.status().compactions > 0);
    await assertStored(store, ...newest);
    disk.crash();
    await assertStored(await openTestStore(disk.session(), small), ...newest);
  });

  test('does not bring back a hint that was dropped, whatever is compacted in which order', async () => {
    const { disk, store } = await openOnDisk(small);
    // Live records beside the hints protect the oldest segments from compaction, so drops have to stay.
    for (let index = 0; index < 60; index++) {
      await store.putHint(n2, createRecord({ key: `hint ${index}`, value: 'x'.repeat(20) }));
      await store.merge(createRecord({ key: `live ${index}`, value: 'x'.repeat(200) }));
    }
    for (let index = 0; index < 60; index++) {
      await store.removeHint(n2, createRecord({ key: `hint ${index}`, wallMs: 2_000 }));
      await overwrite(store, 1, 2);
    }
    await overwrite(store, 60, 3);
    await settled(store);
    assert.ok(store.status().compactions > 0);
    for (const withCheckpoint of [true, false]) {
      disk.crash();
      if (!withCheckpoint) {
        for (const path of disk.paths()) if (!path.endsWith('.seg')) disk.removeNow(path);
      }
      const restarted = await openTestStore(disk.session(), small);
      assert.deepEqual(restarted.hints(), [], `with a checkpoint: ${withCheckpoint}`);
      assert.equal(restarted.status().keys, 63);
    }
  });

  test('removes drops once no older segment may need them', async () => {
    const { store } = await openOnDisk(small);
    for (let round = 0; round < 20; round++) {
      for (let index = 0; index < 10; index++) {
        await store.putHint(n2, createRecord({ key: `hint ${index}`, wallMs: 1_000 + round }));
      }
      for (let index = 0; index < 10; index++) {
        await store.removeHint(n2, createRecord({ key: `hint ${index}`, wallMs: 1_000 + round }));
      }
    }
    await settled(store);
    assert.ok(store.status().logBytes <= 2 * small.segmentBytesMax, `${store.status().logBytes} bytes`);
  });

  test('loses no write that is made while it runs', async () => {
    const disk = new SimDisk();
    // So slow that the writes below overlap with it.
    const store = await openTestStore(disk.session(), { ...small, compactionBytesPerSecond: 100_000 });
    const newest = new Map<string, StoredRecord>();
    for (let round = 0; round < 60; round++) {
      const batch = Array.from({ length: 12 }, (_, key) =>
        createRecord({
          key: `key ${(key * 7 + round) % 20}`,
          value: `round ${round}`,
          wallMs: 1_000 + round,
        }),
      );
      for (const record of batch) newest.set(Buffer.from(record.key).toString(), record);
      await Promise.all(batch.map((record) => store.merge(record)));
      await assertStored(store, ...batch);
    }
    await settled(store);
    assert.ok(store.status().compactions > 0);
    await assertStored(store, ...newest.values());
    await store.close();
    await assertStored(await openTestStore(disk.session(), small), ...newest.values());
  });

  test('leaves alone what was overwritten after it was copied', async () => {
    const waiting: (() => void)[] = [];
    let isStored = true;
    const clock: Clock = {
      ...testClock,
      monotonicNow: () => 0,
      startTimer: (_delayMs, callback) => {
        if (!isStored) return testClock.startTimer(0, callback);
        waiting.push(callback);
        return () => undefined;
      },
    };
    const { disk, store } = await openOnDisk({ ...small, clock, compactionBytesPerSecond: 1_000 });
    // It is the first and only live record of the first segment: after copying it, the compaction pauses.
    await store.merge(createRecord({ key: 'early', value: 'copied' }));
    const others = await overwrite(store, 30, 10);
    while (waiting.length === 0) await new Promise<void>((resolve) => testClock.setImmediate(resolve));
    const newer = createRecord({ key: 'early', value: 'newer', wallMs: 9_000 });
    await store.merge(newer);
    isStored = false;
    for (const callback of waiting) callback();
    await settled(store);
    assert.ok(store.status().compactions > 0);
    await assertStored(store, newer, ...others.values());
    disk.crash();
    await assertStored(await openTestStore(disk.session(), small), newer, ...others.values());
  });

  test('makes a newer version durable before it removes the superseded entry', async () => {
    const disk = new SimDisk();
    const relaxed: TestOptions = { ...small, durability: { mode: 'never' } };
    const store = await openTestStore(disk.session(), relaxed);
    const old = Array.from({ length: 10 }, (_, index) =>
      createRecord({ key: `key ${index}`, value: 'x'.repeat(80) }),
    );
    for (const record of old) await store.merge(record);
    for (let index = 0; index < 6; index++) await store.merge(createRecord({ key: `filler ${index}` }));
    assert.equal(store.status().segments, 2);
    await store.sync();
    // The second segment has no space for this batch, so it opens the third one, which is not fsynced.
    const newer = old.map(({ key }) => createRecord({ key, value: 'y'.repeat(120), wallMs: 2_000 }));
    let isCut = false;
    disk.beforeOperation = (_operation, path) => {
      if (isCut || !path.endsWith('.ckpt.tmp')) return;
      isCut = true;
      throw new SimulatedCrash();
    };
    await Promise.all(newer.map((record) => store.merge(record)));
    // The power fails before the checkpoint that follows the compaction.
    while (!isCut) await new Promise<void>((resolve) => testClock.setImmediate(resolve));
    assert.ok(disk.paths().some((path) => path.endsWith('.2.seg')));
    await assertStored(await openTestStore(disk.session(), relaxed), ...newer);
  });

  test('keeps the files it replaced until a checkpoint without them is durable', async () => {
    const { disk, store } = await openOnDisk(small);
    const undo = disk.failNext({ operation: 'rename', pathIncludes: '.ckpt', times: 1_000 });
    await overwrite(store, 40, 10);
    await assert.rejects(settled(store), { code: 'DISK_WRITE_FAILED' });
    assert.ok(store.status().compactions > 0);
    const replaced = 'log/00000001-00000001.1.seg';
    assert.ok(disk.paths().includes(replaced));
    undo();
    await settled(store);
    assert.ok(!disk.paths().includes(replaced));
  });

  test('lets a read that waits for the disk finish in the file it started on', async () => {
    const disk = createPausingDisk();
    const store = await openTestStore(disk.session(), {
      segmentBytesMax: 400_000,
      compactionDeadBytesMin: 0,
    });
    // Both have one token, so that looking for the second reads the first one too.
    const [other, large] = collidingKeys(2).map((key) =>
      createRecord({ key, value: 'x'.repeat(100_000), wallMs: 1_000 }),
    );
    assert.ok(other !== undefined && large !== undefined);
    await store.merge(other);
    await store.merge(large);
    disk.shouldPause = (operation) => operation === 'read' && disk.paused.length === 0;
    const read = store.get(large.key, large.token);
    assert.equal(disk.paused.length, 1);
    for (let round = 0; round < 9; round++) {
      const value = `${round}`.repeat(150_000);
      await store.merge(createRecord({ key: 'filler', value, wallMs: 2_000 + round }));
    }
    await settled(store);
    assert.ok(store.status().compactions > 0);
    assert.ok(!disk.paths().includes('log/00000001-00000001.1.seg'), 'the file it reads from is deleted');
    disk.release();
    assert.deepEqual(Buffer.from((await read)?.bytes ?? []), Buffer.from(large.bytes));
  });

  test('leaves a corrupt segment alone and continues with the others', async () => {
    const { disk, store } = await openOnDisk(small);
    const kept = Array.from({ length: 8 }, (_, index) =>
      createRecord({ key: `kept ${index}`, value: 'x'.repeat(180) }),
    );
    for (const record of kept) await store.merge(record);
    await overwrite(store, 1, 2);
    // A byte of a record that stays in the first segment.
    disk.corrupt('log/00000001-00000001.1.seg', 300, 0xff);
    for (const record of kept.slice(2)) {
      await store.merge(createRecord({ key: record.key, value: 'shorter', wallMs: 2_000 }));
    }
    const newest = await overwrite(store, 60, 5);
    await settled(store);
    assert.ok(store.status().compactions > 0);
    assert.ok(disk.paths().includes('log/00000001-00000001.1.seg'));
    await assertStored(store, ...newest.values());
    const [first, second] = kept;
    assert.ok(first !== undefined && second !== undefined);
    const outcomes = await Promise.allSettled(
      [first, second].map((record) => store.get(record.key, record.token)),
    );
    assert.equal(outcomes.filter((outcome) => outcome.status === 'rejected').length, 1);
  });

  for (const [what, isLive] of [
    ['does not read the dead entries of a mostly dead segment', false],
    ['skips a mostly dead segment that has a corrupt live entry', true],
  ] as const) {
    test(what, async () => {
      const { disk, store } = await openOnDisk({ ...small, compactionDeadBytesMin: 6_000 });
      const dead = createRecord({ key: 'key 0', value: 'dead', wallMs: 900 });
      const live = createRecord({ key: 'kept', value: 'alive' });
      await store.merge(dead);
      await store.merge(live);
      const first = 'log/00000001-00000001.1.seg';
      const at = Buffer.from(disk.readNow(first) ?? []).indexOf((isLive ? live : dead).bytes);
      disk.corrupt(first, at + 20, 0xff);
      const newest = await overwrite(store, 60, 5);
      await settled(store);
      assert.ok(store.status().compactions > 0);
      assert.equal(disk.paths().includes(first), isLive, 'only what is corrupt stays');
      await assertStored(store, ...newest.values());
      if (isLive) await assert.rejects(Promise.resolve(store.get(live.key, live.token)));
      else await assertStored(store, live);
    });
  }

  test('begins after deletes of large values, which hardly lengthen the log', async () => {
    const { store } = await openOnDisk({ ...small, compactionDeadBytesMin: 4_000 });
    const records = Array.from({ length: 10 }, (_, index) =>
      createRecord({ key: `${index}`, value: 'x'.repeat(900) }),
    );
    for (const record of [...records, createRecord({ key: 'in a segment with room' })])
      await store.merge(record);
    await settled(store);
    const before = store.status();
    for (const { key } of records) await store.merge(createRecord({ key, tombstone: true, wallMs: 2_000 }));
    await settled(store);
    assert.equal(store.status().compactions, before.compactions);
    await store.probeDisk();
    await settled(store);
    const { compactions, logBytes } = store.status();
    assert.ok(
      compactions > before.compactions && logBytes < before.logBytes / 3,
      `${logBytes} bytes are left`,
    );
  });

  test('rewrites a corrupt segment as soon as all its live entries are readable', async () => {
    const { disk, store } = await openOnDisk({ ...small, compactionDeadBytesMin: 1e9 });
    const kept = Array.from({ length: 6 }, (_, index) =>
      createRecord({ key: `kept ${index}`, value: 'x'.repeat(180) }),
    );
    for (const record of [createRecord({ key: 'rotten', value: 'dead' }), ...kept]) await store.merge(record);
    const first = 'log/00000001-00000001.1.seg';
    disk.corrupt(first, firstBatchIn(disk.readNow(first)) + 64, 0xff);
    await store.compactNow();
    assert.ok(disk.paths().includes(first), 'the corrupt record is the newest of its key');
    await store.merge(createRecord({ key: 'rotten', value: 'healed', wallMs: 2_000 }));
    await store.compactNow();
    assert.ok(!disk.paths().includes(first));
    await assertStored(store, ...kept);
    disk.crash();
    const restarted = await openTestStore(disk.session(), small);
    await assertStored(restarted, ...kept);
    assert.deepEqual(restarted.status().quarantined, []);
  });

  test('that finds the disk full leaves the store as it was, and is tried again', async () => {
    const { disk, store } = await openOnDisk({ ...small, compactionDeadBytesMin: 1e9 });
    const newest = await overwrite(store, 30, 10);
    const undo = disk.failNext({
      operation: 'write',
      pathIncludes: '.2.seg.tmp',
      times: 1_000,
      code: 'DISK_FULL',
    });
    await assert.rejects(store.compactNow(), { code: 'DISK_FULL' });
    assert.ok(!disk.paths().some((path) => path.endsWith('.tmp')));
    await assertStored(store, ...newest.values());
    await store.merge(createRecord({ key: 'the reserve is whole again' }));
    undo();
    await store.compactNow();
    assert.ok(store.status().compactions > 0);
    await assertStored(store, ...newest.values());
  });

  test('frees the replaced files although the disk is too full for another checkpoint', async () => {
    const { disk, store } = await openOnDisk({ ...small, compactionDeadBytesMin: 1e9 });
    for (let index = 0; index < 100; index++) await store.merge(createRecord({ key: `kept ${index}` }));
    await store.checkpoint();
    await store.checkpoint();
    const newest = await overwrite(store, 30, 10);
    const before = disk.usedBytes;
    // With the result of a compaction, there is no space left for a third checkpoint.
    disk.capacityBytes = before + store.status().snapshotBytes;
    await store.compactNow();
    assert.ok(disk.usedBytes < before * 0.7, `${disk.usedBytes} of ${before} bytes are left`);
    await assertStored(store, ...newest.values());
    disk.crash();
    await assertStored(await openTestStore(disk.session(), small), ...newest.values());
  });

  test('finishes repointing the index even if it is told to stop meanwhile [slow]', async () => {
    const disk = new SimDisk();
    let closing: Promise<void> | undefined;
    let ticks = 0;
    const isRepointing = (): boolean => disk.paths().some((path) => /\.[2-9]\.seg$/.test(path));
    const clock: Clock = {
      ...testClock,
      setImmediate: (callback) => {
        // The result already has its name, and no checkpoint that names it has begun.
        if (!isRepointing() || ++ticks !== 2) return testClock.setImmediate(callback);
        closing = store.close();
        // The store is told to stop only after a few event-loop ticks.
        void afterTicks(50).then(callback);
      },
    };
    const large = { segmentBytesMax: 200_000, compactionDeadBytesMin: 1e9 };
    const store = await openTestStore(disk.session(), { ...large, clock });
    const newest = await overwrite(store, 4, 1_000);
    await store.compactNow();
    assert.ok(closing !== undefined);
    await closing;
    const restarted = await openTestStore(disk.session(), large);
    await assertStored(restarted, ...newest.values());
    assert.ok(restarted.status().snapshotBytes > 0, 'the last checkpoint stands on files that are there');
  });

  test('keeps to its rate, and a close does not wait for it', async () => {
    const disk = new SimDisk();
    const waits: number[] = [];
    const clock: Clock = {
      ...testClock,
      monotonicNow: () => 0,
      startTimer: (delayMs) => {
        waits.push(delayMs);
        return () => undefined;
      },
    };
    const store = await openTestStore(disk.session(), { ...small, clock, compactionBytesPerSecond: 1_000 });
    const newest = await overwrite(store, 30, 10);
    while (waits.length === 0) await new Promise<void>((resolve) => testClock.setImmediate(resolve));
    assert.ok((waits[0] ?? 0) >= 10);
    // The timer above never fires, so waiting for it would never end.
    await store.close();
    assert.equal(store.status().compactions, 0);
    await assertStored(await openTestStore(disk.session(), small), ...newest.values());
  });
});
