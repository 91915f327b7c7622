/** Compaction keeps forgotten entries below the tombstone floor as long as a replay needs them. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';

import { encodeRun } from '../../../test/support/core/encode-run.ts';
import { errorCodeOf } from '../../core/errors.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOf } from '../../core/ring/token.ts';
import type { Clock } from '../../ports/clock.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import {
  openOnDisk,
  openTestStore,
  testClock,
  type TestOptions,
} from '../../../test/support/storage/log-store-harness.ts';
import type { LogStore } from '../log-store.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';

const options = {
  segmentBytesMax: 2_200,
  compactionDeadBytesMin: 0,
  checkpointAfterBytes: 1_000_000,
  compactionBytesPerSecond: 1e9,
} satisfies TestOptions;

const victim = createRecord({ key: 'victim', value: 'deleted, and never to be seen again' });
const tombstone = createRecord({ key: 'victim', tombstone: true, wallMs: 1_500 });
const expired = createRecord({ key: 'victim', value: 'short-lived', wallMs: 1_500, expiresAtMs: 1_600 });

async function open(disk: SimDisk): Promise<LogStore> {
  return await openTestStore(disk.session(), options);
}

async function raise(store: LogStore, floorMs: number): Promise<void> {
  await store.raiseFloors(Array.from({ length: 16 }, (_, partition) => ({ partition, floorMs })));
}

/** Writes live values that fill most of a segment, so that its few dead bytes cause no compaction. */
async function writeLive(store: LogStore, name: string, count: number, wallMs = 1_000): Promise<void> {
  for (let index = 0; index < count; index++) {
    await store.merge(createRecord({ key: `${name} ${index}`, value: 'x'.repeat(160), wallMs }));
  }
}

/** Overwrites one key many times. The next compaction rewrites a segment full of such entries. */
async function churn(store: LogStore, rounds: number): Promise<void> {
  const { operations } = store.status();
  for (let round = 0; round < rounds; round++) {
    await store.merge(
      createRecord({ key: 'hot', value: 'h'.repeat(60), wallMs: 3_000 + operations + round }),
    );
  }
}

function isOnDisk(disk: SimDisk, record: StoredRecord): boolean {
  const segments = disk.paths().filter((path) => path.endsWith('.seg'));
  return segments.some((path) => Buffer.from(disk.readNow(path) ?? []).includes(record.bytes));
}

/** Starts from the segments alone. */
async function replayAll(disk: SimDisk): Promise<LogStore> {
  disk.crash();
  for (const path of disk.paths()) if (!path.endsWith('.seg') && path !== 'floors') disk.removeNow(path);
  return await open(disk);
}

async function assertPurged(store: LogStore): Promise<void> {
  // A start removes the replayed versions in the background. Meanwhile no older version may appear.
  let stored = await store.get(victim.key, victim.token);
  for (let wait = 0; stored !== undefined && wait < 10_000; wait++) {
    assert.notDeepEqual(stored.version.dot, victim.version.dot);
    await setTimeout(1);
    stored = await store.get(victim.key, victim.token);
  }
  assert.equal(stored, undefined);
  await assert.rejects(store.merge(victim), (error) => errorCodeOf(error) === 'STALE_VERSION');
}

/** Makes each time slice of a compaction seem long, so that the compaction pauses after the first slice until it is released. */
class PausedClock {
  isHolding = false;
  readonly #rests: (() => void)[] = [];
  #nowMs = 0;

  readonly clock: Clock = {
    ...testClock,
    monotonicNow: () => (this.isHolding ? (this.#nowMs += 20) : this.#nowMs),
    startTimer: (delayMs, callback) => {
      if (!this.isHolding) return testClock.startTimer(delayMs, callback);
      this.#rests.push(callback);
      return () => undefined;
    },
  };

  async hasRest(): Promise<void> {
    while (this.#rests.length === 0) await setTimeout(1);
    this.isHolding = false;
  }

  goOn(): void {
    for (const goOn of this.#rests) goOn();
  }
}

describe('a forgotten entry', () => {
  for (const [what, end] of [
    ['deleted', tombstone],
    ['expired', expired],
  ] as const) {
    test(`stays in the log as long as an older segment holds what it superseded: ${what}`, async () => {
      const { disk, store } = await openOnDisk(options);
      await writeLive(store, 'old', 7);
      await store.merge(victim);
      await writeLive(store, 'older', 1);
      await churn(store, 5);
      await store.merge(end);
      await raise(store, 2_000);
      await churn(store, 60);
      await store.checkpoint();
      assert.ok(store.status().compactions > 0);
      assert.ok(isOnDisk(disk, victim), 'its segment has not been rewritten');
      assert.ok(isOnDisk(disk, end));
      assert.ok(store.status().collectedBytes > 0);
      await assertPurged(await replayAll(disk));
    });
  }

  test('stays even if it is forgotten while a compaction looks for live entries', async () => {
    const disk = new SimDisk();
    const stored = new PausedClock();
    assert.notEqual(partitionOf(tombstone.token, 16), 0);
    const waiting = { ...options, clock: stored.clock, compactionDeadBytesMin: 3_000 };
    const store = await openTestStore(disk.session(), waiting);
    await writeLive(store, 'old', 7);
    await store.merge(victim);
    await writeLive(store, 'older', 1);
    await churn(store, 15);
    await store.merge(tombstone);
    stored.isHolding = true;
    await churn(store, 60);
    await stored.hasRest();
    await raise(store, 2_000);
    assert.equal(await store.get(victim.key, victim.token), undefined);
    stored.goOn();
    await store.checkpoint();
    assert.ok(store.status().compactions > 0);
    assert.ok(isOnDisk(disk, victim) && isOnDisk(disk, tombstone));
    await assertPurged(await replayAll(disk));
  });

  test('is no longer counted if it is forgotten just before a compaction would have copied it', async () => {
    const disk = new SimDisk();
    const stored = new PausedClock();
    const waiting = { ...options, clock: stored.clock, compactionDeadBytesMin: 1_000_000 };
    const store = await openTestStore(disk.session(), waiting);
    await store.merge(victim);
    await churn(store, 25);
    await store.merge(tombstone);
    stored.isHolding = true;
    const compacting = store.compactNow();
    await stored.hasRest();
    await raise(store, 2_000);
    stored.goOn();
    await compacting;
    assert.ok(!isOnDisk(disk, tombstone));
    assert.equal(store.status().collectedBytes, 0);
  });

  test('is removed with the oldest segment, since no older version could come back', async () => {
    const { disk, store } = await openOnDisk(options);
    await store.merge(victim);
    await store.merge(tombstone);
    await churn(store, 10);
    await raise(store, 2_000);
    await churn(store, 60);
    await store.checkpoint();
    assert.ok(!isOnDisk(disk, victim) && !isOnDisk(disk, tombstone));
    assert.equal(store.status().collectedBytes, 0);
    await assertPurged(await replayAll(disk));
  });

  test('triggers a rewrite of older segments once too many forgotten entries wait', async () => {
    const { disk, store } = await openOnDisk(options);
    for (let index = 0; index < 12; index++) {
      await writeLive(store, `old ${index}`, 1);
      if (index % 4 === 1) await store.merge(createRecord({ key: `deleted ${index}`, value: 'v' }));
    }
    await store.merge(victim);
    await writeLive(store, 'older', 9);
    for (let index = 0; index < 30; index++) {
      await store.merge(createRecord({ key: `deleted ${index}`, tombstone: true, wallMs: 1_500 }));
    }
    await store.merge(tombstone);
    await writeLive(store, 'newer', 9);
    await raise(store, 2_000);
    await writeLive(store, 'newest', 14, 3_000);
    // The tombstones can be removed only after a checkpoint lists the rewritten older segments.
    await store.checkpoint();
    await churn(store, 40);
    await store.checkpoint();
    assert.ok(!isOnDisk(disk, victim) && !isOnDisk(disk, tombstone));
    assert.ok(store.status().collectedBytes < store.status().logBytes / 10);
    await assertPurged(await replayAll(disk));
  });

  test('is needed until the input files of an earlier compaction cannot come back', async () => {
    const { disk, store } = await openOnDisk(options);
    await writeLive(store, 'old', 8);
    await store.merge(victim);
    await store.checkpoint();
    await store.merge(tombstone);
    await writeLive(store, 'newer', 8);
    await raise(store, 2_000);
    // No checkpoint names the results of the compactions.
    disk.failNext({ operation: 'rename', pathIncludes: 'snapshot', times: Infinity });
    for (let attempt = 0; attempt < 4; attempt++) await assert.rejects(store.compactNow());
    disk.crash();
    disk.clearFaults();
    await assertPurged(await open(disk));
  });

  test('is neither on the disk nor recovered by a restart, once all segments have been rewritten', async () => {
    const { disk, store } = await openOnDisk(options);
    await writeLive(store, 'old', 8);
    await store.merge(victim);
    await writeLive(store, 'older', 8);
    await store.merge(tombstone);
    await raise(store, 2_000);
    assert.ok(isOnDisk(disk, victim) && isOnDisk(disk, tombstone));
    disk.crash();
    const restarted = await open(disk);
    assert.ok(restarted.status().collectedBytes >= tombstone.bytes.length);
    await restarted.compactNow();
    assert.ok(!isOnDisk(disk, victim) && !isOnDisk(disk, tombstone));
    const { compactions } = restarted.status();
    await restarted.compactNow();
    assert.equal(restarted.status().compactions, compactions, 'what is clean is left as it is');
    await assertPurged(restarted);
    disk.crash();
    const again = await open(disk);
    assert.equal(again.status().collectedBytes, 0);
    await assertPurged(again);
  });
});

describe('a sweep', () => {
  test('reads no expiry again before the earliest expiry is due', async () => {
    const { disk, store } = await openOnDisk(options);
    for (let index = 0; index < 20; index++) {
      await store.merge(createRecord({ key: `expiring ${index}`, expiresAtMs: 9_000 + index }));
    }
    await raise(store, 2_000);
    const before = disk.operationCount;
    await raise(store, 8_999);
    const raised = disk.operationCount - before;
    await raise(store, 9_009);
    assert.equal(store.status().keys, 10);
    assert.ok(raised < 20, `${raised} operations for a sweep that finds nothing`);
  });

  test('finds the expiry of a record that a former owner has returned from below the floor', async () => {
    const { store } = await openOnDisk(options);
    await store.merge(createRecord({ key: 'stays', expiresAtMs: 9_000 }));
    await raise(store, 2_000);
    const returned = createRecord({ key: 'returned', wallMs: 1_500, expiresAtMs: 3_000 });
    assert.deepEqual(await store.mergeRun(encodeRun([returned]), 'hand-back'), [{ changed: true }]);
    await raise(store, 4_000);
    assert.equal(store.status().keys, 1);
  });
});
