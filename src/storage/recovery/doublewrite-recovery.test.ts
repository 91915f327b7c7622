/** Damage to the end of the log after a crash. An acknowledged write is recovered, or its loss is reported; a torn write is no loss. */

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { describe, test } from 'node:test';

import {
  LogStoreHarness,
  openOnDisk,
  openTestStore,
  type TestOptions,
} from '../../../test/support/storage/log-store-harness.ts';
import { finishesBeforePowerCut } from '../../../test/support/storage/power-cut.ts';
import { eraseDoublewrite, firstBatchIn } from '../../../test/support/storage/segment-files.ts';
import { assertStored, createRecord } from '../../../test/support/storage/store-contract-records.ts';
import { seedSweep } from '../../../test/support/sweeps.ts';
import type { Durability } from '../../core/config.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { SimulatedCrash } from '../../sim/disk/disk-faults.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { SimRandom } from '../../sim/kernel/sim-random.ts';
import type { LogStore } from '../log-store.ts';

const path = 'log/00000001-00000001.1.seg';
/** The slots of such segments have 512 bytes. */
const options: TestOptions = { segmentBytesMax: 32_768 };
const small = createRecord({ key: 'small', value: 'x'.repeat(50) });
const large = createRecord({ key: 'large', value: 'x'.repeat(1_000) });
const earlier = ['a', 'b', 'c'].map((key) => createRecord({ key }));

type Damage = (bytes: Uint8Array, from: number) => Uint8Array;
/** Each damages a file from an offset to its end. */
const damages: Readonly<Record<string, Damage>> = {
  zeros: (bytes, from) => bytes.fill(0, from),
  garbage: (bytes, from) => bytes.map((byte, offset) => (offset < from ? byte : byte ^ (offset | 1))),
  truncation: (bytes, from) => bytes.subarray(0, from),
};

const contentOf = (disk: SimDisk): Uint8Array => disk.readNow(path) ?? assert.fail();

/** Makes each record durable in turn, and cuts the power. `ends` are the offsets at which their batches end. */
async function crashAfter(
  records: readonly StoredRecord[],
  more: TestOptions = {},
): Promise<{ readonly disk: SimDisk; readonly ends: readonly number[] }> {
  const { disk, store } = await openOnDisk({ ...options, ...more });
  const ends: number[] = [];
  for (const record of records) {
    await store.merge(record);
    await store.sync();
    ends.push(store.status().logBytes);
  }
  disk.crash();
  return { disk, ends };
}

/** Opens a damaged copy of the disk. */
async function openDamaged(disk: SimDisk, damage: Damage, from: number): Promise<LogStore> {
  const copy = new SimDisk();
  copy.replace(disk.snapshot());
  const lastPath = disk.paths().findLast((each) => each.endsWith('.seg')) ?? assert.fail();
  copy.writeNow(lastPath, damage(disk.readNow(lastPath) ?? assert.fail(), from));
  return await openTestStore(copy.session(), options);
}

async function assertStoredOrLossReported(store: LogStore, records: readonly StoredRecord[]): Promise<void> {
  if (store.status().lossReason !== 'damaged') await assertStored(store, ...records);
}

for (const mode of ['always', 'never'] as const) {
  describe(`under durability ${mode}`, () => {
    const more = { durability: { mode } };
    for (const [name, damage] of Object.entries(damages)) {
      test(`${name} in the last two batches: repaired, but reported as a loss if it begins earlier`, async () => {
        const { disk, ends } = await crashAfter([...earlier, small], more);
        const [, copiedFrom = 0, , end = 0] = ends;
        for (let from = end - 1; from >= firstBatchIn(contentOf(disk)); from -= 7) {
          const store = await openDamaged(disk, damage, from);
          assert.equal(store.status().lossReason, from < copiedFrom ? 'damaged' : 'fresh', `from ${from}`);
          await assertStoredOrLossReported(store, [...earlier, small]);
        }
      });

      test(`${name} from anywhere in a short segment: repaired, or reported as a loss`, async () => {
        for (const count of [1, 2, 3]) {
          const records = earlier.slice(0, count);
          const { disk, ends } = await crashAfter(records, more);
          for (let from = 1; from < (ends.at(-1) ?? 0); from += 35)
            await assertStoredOrLossReported(await openDamaged(disk, damage, from), records);
        }
      });

      test(`${name} from anywhere before a checkpoint's position: the later write is kept, or reported as lost`, async () => {
        const { disk, store } = await openOnDisk({ ...options, ...more });
        await store.merge(large);
        await store.checkpoint();
        await store.merge(small);
        await store.sync();
        disk.crash();
        for (let from = 1; from < contentOf(disk).length; from += 70)
          await assertStoredOrLossReported(await openDamaged(disk, damage, from), [small]);
      });

      test(`${name} in a last batch that is too large to copy: reported as a loss`, async () => {
        const { disk, ends } = await crashAfter([small, large], more);
        const [start = 0, end = 0] = ends;
        for (const from of [start, start + 1, start + 30, end - 8, end - 1])
          assert.equal(
            (await openDamaged(disk, damage, from)).status().lossReason,
            'damaged',
            `from ${from}`,
          );
      });
    }

    test('torn writes are no loss, and hide no damage to the last acknowledged batch', async () => {
      for (const seed of seedSweep(600, 60)) {
        await runPowerCuts(seed, more.durability).catch((cause: unknown) => {
          throw new Error(`seed ${seed}`, { cause });
        });
      }
    });
  });
}

/** Cuts the power during writes and recoveries. After each cut, a copy of the disk is damaged and opened. */
async function runPowerCuts(seed: number, durability: Durability): Promise<void> {
  const random = new SimRandom(seed);
  const disk = new SimDisk({ random });
  disk.unsyncedPolicy = 'tear';
  const settings = { ...options, durability, preallocatedBytes: random.pick([0, 2_048]) };
  const acknowledged: StoredRecord[] = [];
  let end = 0;
  for (let start = 0; start < 4; start++) {
    const isDone = await finishesBeforePowerCut(disk, random.below(90), async () => {
      const store = await openTestStore(disk.session(), settings);
      for (let index = 0; index < 6; index++) {
        const value = 'x'.repeat(random.pick([1, 200, 600]));
        const record = createRecord({ key: `${start} ${index}`, value });
        await store.merge(record);
        await store.sync();
        acknowledged.push(record);
        end = store.status().logBytes;
      }
    });
    if (isDone) disk.crash({ unsynced: 'tear' });
    if (end === 0) continue;
    const hole: Damage = (bytes, from) => bytes.fill(0, from, random.pick([end, Infinity]));
    await assertStoredOrLossReported(await openDamaged(disk, hole, end - 1 - random.below(60)), acknowledged);
  }
  const store = await openTestStore(disk.session(), settings);
  await assertStored(store, ...acknowledged);
  assert.equal(store.status().lossReason, 'fresh', JSON.stringify(store.status().quarantined));
}

describe('the doublewrite buffer', () => {
  test('covers several batches that one fsync made durable, also when fsyncs are requested at once', async () => {
    const { disk, store } = await openOnDisk({ ...options, durability: { mode: 'never' } });
    for (const record of earlier) await store.merge(record);
    await Promise.all([store.sync(), store.sync()]);
    disk.crash();
    disk.truncateNow(path, firstBatchIn(contentOf(disk)));
    await assertStored(await openTestStore(disk.session(), options), ...earlier);
  });

  test('counts as a loss if it is unreadable, since the end of the log is then unknown', async () => {
    const { disk } = await crashAfter(earlier);
    // The first read is that of the segment header.
    let reads = 0;
    disk.failNext({ operation: 'read', pathIncludes: path, times: 8, onlyWhile: () => ++reads > 1 });
    const store = await openTestStore(disk.session(), options);
    assert.deepEqual([store.status().keys, store.status().lossReason], [3, 'damaged']);
  });

  test('is durable before the first batch, so that any pages of that batch may be torn', async () => {
    const { disk, store } = await openOnDisk(options);
    disk.beforeOperation = (operation, file) => {
      if (operation === 'write' && file === path) throw new SimulatedCrash();
    };
    await Promise.race([store.merge(small).catch(() => undefined), disk.whenCrashed()]);
    assert.equal(contentOf(disk).length, firstBatchIn(contentOf(disk)));
  });

  test('does not keep other batches from being fsynced if its file refuses writes', async () => {
    const { disk, store } = await openOnDisk({ ...options, durability: { mode: 'never' } });
    await store.merge(small);
    disk.failNext({ operation: 'write', pathIncludes: path, times: Infinity });
    await assert.rejects(store.sync(), { code: 'DISK_WRITE_FAILED' });
    assert.deepEqual(disk.readDurable(path), contentOf(disk));
    await assert.rejects(store.merge(large), { code: 'DISK_WRITE_FAILED' });
    await store.merge(large);
    await store.sync();
    disk.crash();
    disk.clearFaults();
    await assertStored(await openTestStore(disk.session(), options), small, large);
  });

  test('does not keep the log from moving on to a new segment if its file refuses writes', async () => {
    const { disk, store } = await openOnDisk({ ...options, durability: { mode: 'never' } });
    const huge = createRecord({ key: 'huge', value: 'x'.repeat(32_000) });
    await store.merge(small);
    disk.failNext({ operation: 'write', pathIncludes: path, times: Infinity });
    await store.merge(huge);
    await store.sync();
    disk.crash();
    await assertStored(await openTestStore(disk.session(), options), small, huge);
  });

  test('covers an abandoned segment as long as the next one has no batch', async () => {
    const { disk, store } = await openOnDisk({ ...options, durability: { mode: 'never' } });
    await store.merge(small);
    disk.failNext({ operation: 'write', pathIncludes: path });
    await assert.rejects(store.merge(large));
    let writes = 0;
    disk.failNext({
      operation: 'write',
      pathIncludes: '00000002',
      code: 'DISK_FULL',
      onlyWhile: () => ++writes === 2,
    });
    await assert.rejects(store.merge(large));
    await store.sync();
    disk.crash();
    await openTestStore(disk.session(), options);
    disk.crash();
    await assertStored(await openDamaged(disk, (bytes, from) => bytes.fill(0, from), -8), small);
  });

  test('restores a batch on a full disk', async () => {
    const { disk, ends } = await crashAfter([large, small]);
    disk.truncateNow(path, ends[0] ?? 0);
    disk.writeNow('reserve', new Uint8Array(1_000));
    disk.capacityBytes = disk.usedBytes;
    await assertStored(await openTestStore(disk.session(), options), large, small);
  });

  test('is minimal while the disk is full, so that a small reserve is enough for deletes', async () => {
    const { disk, store } = await openOnDisk();
    await store.merge(large);
    await store.compactNow();
    disk.truncateNow('log/reserve', 3_000);
    disk.capacityBytes = disk.usedBytes;
    const lastStart = (): number =>
      firstBatchIn(disk.readNow(disk.paths().findLast((each) => each.endsWith('.seg')) ?? ''));
    await store.merge(createRecord({ key: 'large', tombstone: true, wallMs: 2_000 }));
    assert.ok(lastStart() < 300);
  });

  test('covers a recovered batch that it did not cover before the crash', async () => {
    const { disk, ends } = await crashAfter([small]);
    eraseDoublewrite(disk, path);
    await assertStored(await openTestStore(disk.session(), options), small);
    disk.crash();
    disk.truncateNow(path, (ends[0] ?? 0) - 1);
    assert.equal((await openTestStore(disk.session(), options)).status().lossReason, 'damaged');
  });

  test('reports a loss only once', async () => {
    const { disk, ends } = await crashAfter([small, large]);
    disk.truncateNow(path, (ends[1] ?? 0) - 1);
    await (await openTestStore(disk.session(), options)).clearLoss();
    disk.crash();
    assert.equal((await openTestStore(disk.session(), options)).status().lossReason, false);
  });

  test('reports a loss if the copy cannot be written back', async () => {
    const { disk, ends } = await crashAfter([small]);
    disk.truncateNow(path, (ends[0] ?? 0) - 1);
    disk.failNext({ operation: 'write', pathIncludes: path });
    assert.equal((await openTestStore(disk.session(), options)).status().lossReason, 'damaged');
  });

  test('is not mistaken for the log when the start of the segment is destroyed', async () => {
    const { disk } = await crashAfter([...earlier, small]);
    disk.writeNow(path, contentOf(disk).fill(0, 0, 512));
    await assertStored(await openTestStore(disk.session(), options), ...earlier, small);
  });

  for (const [record, bytesWritten] of [
    [small, 0],
    [small, 300],
    [large, 0],
    [large, 300],
    [small, 512],
    [large, 512],
  ] as const) {
    test(`refuses a batch of ${record.length} bytes for good if its slot fails after ${bytesWritten} bytes`, async () => {
      const { disk, store } = await openOnDisk(options);
      await store.merge(createRecord({ key: 'kept' }));
      let writes = 0;
      disk.failNext({
        operation: 'write',
        pathIncludes: path,
        code: 'DISK_FULL',
        bytesWritten,
        onlyWhile: () => ++writes === 2,
      });
      // A second attempt to write the slot may fail too.
      if (bytesWritten < 512)
        disk.failNext({ operation: 'write', pathIncludes: path, onlyWhile: () => writes >= 2 });
      await assert.rejects(store.merge(record), { code: 'DISK_FULL' });
      disk.crash();
      const { keys, lossReason } = (await openTestStore(disk.session(), options)).status();
      assert.deepEqual({ keys, lossReason }, { keys: 1, lossReason: 'fresh' });
    });
  }

  test('of a backup describes the backup, not the later writes of the original', async () => {
    const harness = new LogStoreHarness(options);
    const store = await harness.open();
    await store.merge(small);
    await store.backup('backup/monday', async (mark) => {
      mark();
      for (const record of earlier) await store.merge(record);
    });
    const { keys, lossReason } = (await harness.openBackup('backup/monday')).status();
    assert.deepEqual({ keys, lossReason }, { keys: 1, lossReason: false });
  });

  test('does not overwrite what 0.5.0 appended in place of a torn batch', async () => {
    const disk = new SimDisk();
    const fixture = new URL(
      '../../../test/fixtures/rolled-back-segment/00000001-00000001.1.seg',
      import.meta.url,
    );
    disk.writeNow(path, await readFile(fixture));
    const store = await openTestStore(disk.session(), options);
    await assertStored(store, createRecord({ key: 'kept' }), createRecord({ key: 'appended' }));
    const { keys, lossReason, quarantined } = store.status();
    assert.deepEqual({ keys, lossReason, quarantined }, { keys: 2, lossReason: false, quarantined: [] });
  });

  test('is in a new segment, if 0.5.0 wrote the last one', async () => {
    const disk = new SimDisk();
    disk.writeNow(
      path,
      await readFile(new URL(`../../../test/fixtures/checkpoint-2/${path}`, import.meta.url)),
    );
    const store = await openTestStore(disk.session(), options);
    const { keys } = store.status();
    await store.merge(small);
    disk.crash();
    const nextPath = 'log/00000002-00000002.1.seg';
    disk.truncateNow(nextPath, firstBatchIn(disk.readNow(nextPath)));
    assert.equal((await openTestStore(disk.session(), options)).status().keys, keys + 1);
  });
});
