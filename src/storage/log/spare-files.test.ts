/** Files of dead segments are reused for new segments. Their old content never reappears, but reads in flight still get it. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { storageLimits } from '../storage-limits.ts';
import { silentObserver } from '../../ports/observer.ts';
import { finishesBeforePowerCut } from '../../../test/support/storage/power-cut.ts';
import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { SimRandom } from '../../sim/kernel/sim-random.ts';
import {
  createPausingDisk,
  openTestStore,
  testClock,
  type TestOptions,
} from '../../../test/support/storage/log-store-harness.ts';
import type { LogStore } from '../log-store.ts';
import { batchHeaderBytes, readBatchHeader, segmentHeaderBytes } from './segment-format.ts';
import { segmentPath } from './segment-name.ts';
import { Segment } from './segment.ts';
import { findSpareFiles } from './spare-files.ts';
import { eraseDoublewrite, firstBatchIn } from '../../../test/support/storage/segment-files.ts';
import { createRecord } from '../../../test/support/storage/store-contract-records.ts';

/** Segments of several pages, so that older bytes remain after the new bytes. */
const options: TestOptions = { segmentBytesMax: 20_000, compactionDeadBytesMin: 0 };

interface Opened {
  readonly store: LogStore;
  /** Number of reused files. */
  readonly reused: () => number;
}

async function open(disk: SimDisk, more: TestOptions = {}): Promise<Opened> {
  let count = 0;
  const observer = {
    ...silentObserver,
    count: (name: string) => void (count += Number(name === 'log.file-reused')),
  };
  const store = await openTestStore(disk.session(), { ...options, observer, ...more });
  return { store, reused: () => count };
}

/** Overwrites one key many times, in batches of one record and equal length; the last has `untilMs`. */
async function write(store: LogStore, fromMs: number, untilMs: number): Promise<void> {
  for (let wallMs = fromMs; wallMs <= untilMs; wallMs++) {
    await store.merge(createRecord({ key: 'hot', value: `hot ${wallMs}`.padEnd(1_500), wallMs }));
  }
}

/** Overwrites one key many times, and waits until the dead entries have left the log. */
async function churn(store: LogStore, fromMs: number, untilMs: number): Promise<void> {
  await write(store, fromMs, untilMs);
  await store.checkpoint();
}

async function newestOf(store: LogStore): Promise<number | undefined> {
  const { key, token } = createRecord({ key: 'hot' });
  return (await store.get(key, token))?.version.dot.wallMs;
}

const pathsIn = (disk: SimDisk, suffix: string): string[] =>
  disk.paths().filter((path) => path.startsWith('log/') && path.endsWith(suffix));

/** A disk after a crash, with a segment in a reused file, and the end of its last batch. */
async function reusedSegment(): Promise<{ disk: SimDisk; path: string; end: number; untilMs: number }> {
  const disk = new SimDisk();
  const { store, reused } = await open(disk);
  let untilMs = 1_100;
  await churn(store, 1_000, untilMs);
  const before = reused();
  while (reused() === before) await churn(store, ++untilMs, untilMs);
  // No checkpoint covers these batches, and one of them has batches on both sides.
  await write(store, untilMs + 1, untilMs + 3);
  untilMs += 3;
  const path = pathsIn(disk, '.seg').at(-1) ?? '';
  const end = endOf(disk.readNow(path) ?? new Uint8Array(0));
  disk.crash();
  return { disk, path, end, untilMs };
}

/** The end of the consecutive new batches. */
function endOf(bytes: Uint8Array): number {
  const { batchMark } = readBatchHeader(bytes, segmentHeaderBytes);
  let offset = segmentHeaderBytes;
  while (offset + batchHeaderBytes <= bytes.length) {
    const header = readBatchHeader(bytes, offset);
    if (header.batchMark !== batchMark) break;
    offset += batchHeaderBytes + header.payloadBytes;
  }
  return offset;
}

describe('the file of a dead segment', () => {
  test('is reused for a new segment, even after a restart', async () => {
    const disk = new SimDisk();
    const first = await open(disk);
    await churn(first.store, 1_000, 1_100);
    assert.ok(first.reused() > 0);
    await first.store.close();
    const left = pathsIn(disk, '.spare').length;
    assert.ok(left > 0 && left <= storageLimits.spareFilesMax);
    const second = await open(disk);
    await churn(second.store, 1_101, 1_110);
    assert.ok(second.reused() > 0);
    assert.equal(await newestOf(second.store), 1_110);
    await second.store.close();
  });

  test('is truncated to its content once the new segment is finished [slow]', async () => {
    const disk = new SimDisk();
    const { store, reused } = await open(disk);
    await churn(store, 1_000, 1_100);
    for (let key = 0; key < 30; key++)
      await store.merge(createRecord({ key: `cold ${key}`, value: 'c'.repeat(3_500) }));
    assert.ok(reused() > 2);
    for (const path of pathsIn(disk, '.seg').slice(0, -1)) {
      const bytes = disk.readNow(path) ?? new Uint8Array(0);
      assert.equal(bytes.length, endOf(bytes), path);
    }
  });

  test('is left alone when a backup has it too', async () => {
    const disk = new SimDisk();
    const { store, reused } = await open(disk);
    const writeAll = async (wallMs: number): Promise<void> => {
      for (let key = 0; key < 20; key++) {
        await store.merge(createRecord({ key: `key ${key}`, value: 'v'.repeat(1_500), wallMs }));
      }
      await store.checkpoint();
    };
    await writeAll(1_000);
    await store.backup('backup');
    const linked = disk.paths().filter((path) => path.startsWith('backup/'));
    const before = linked.map((path) => disk.readNow(path));
    for (let round = 0; round < 10; round++) await writeAll(2_000 + round);
    assert.ok(reused() > 0, 'others are used');
    for (const [index, path] of linked.entries()) assert.deepEqual(disk.readNow(path), before[index], path);
  });

  test('is left alone while a read of its former content runs', async () => {
    const disk = createPausingDisk();
    const { store, reused } = await open(disk, {
      segmentBytesMax: 2 * storageLimits.synchronousReadBytesMax,
    });
    const large = createRecord({
      key: 'large',
      value: 'x'.repeat(storageLimits.synchronousReadBytesMax + 1),
    });
    await store.merge(large);
    disk.shouldPause = (operation) => operation === 'read';
    const reading = store.get(large.key, large.token);
    while (disk.paused.length === 0) await new Promise<void>((resolve) => testClock.setImmediate(resolve));
    disk.shouldPause = () => false;
    for (let wallMs = 2_000; reused() < 2 * storageLimits.spareFilesMax; wallMs++) {
      await store.merge(
        createRecord({
          key: 'large',
          value: `${wallMs}`.repeat(storageLimits.synchronousReadBytesMax / 4),
          wallMs,
        }),
      );
      await store.checkpoint();
    }
    disk.release();
    assert.deepEqual(Buffer.from((await reading)?.bytes ?? []), Buffer.from(large.bytes));
    assert.deepEqual(store.status().quarantined, []);
  });

  test('is durably renamed before it is overwritten', async () => {
    const disk = new SimDisk();
    const session = disk.session();
    await session.makeDirectory('log');
    const name = { firstId: 1, lastId: 1, generation: 1 };
    const file = await session.open(segmentPath(name), 'create');
    await file.write([new Uint8Array(1_000)], 0);
    const segment = new Segment({ ...name, batchMark: 1, sequence: 0, file, end: 1_000 });
    const spares = await findSpareFiles({
      disk: session,
      observer: silentObserver,
      durability: { mode: 'always' },
      segmentBytesMax: 1_000,
    });
    const operations: string[] = [];
    disk.beforeOperation = (operation) => void operations.push(operation);
    await spares.recycle([segment]);
    assert.ok((await spares.reuseAs('log/new', [new Uint8Array(36)])) !== undefined);
    const order = operations.filter((operation) =>
      ['rename', 'syncDirectory', 'write', 'sync'].includes(operation),
    );
    assert.deepEqual(order, ['rename', 'syncDirectory', 'write', 'sync', 'rename']);
  });

  test('is deleted when space is short, and when not every write is fsynced', async () => {
    const disk = new SimDisk();
    const first = await open(disk);
    await churn(first.store, 1_000, 1_100);
    assert.ok(pathsIn(disk, '.spare').length > 0);
    disk.failNext({ operation: 'write', pathIncludes: '.seg', code: 'DISK_FULL' });
    await assert.rejects(first.store.merge(createRecord({ key: 'new', wallMs: 1_101 })));
    assert.deepEqual(pathsIn(disk, '.spare'), []);
    await churn(first.store, 1_102, 1_200);
    assert.ok(pathsIn(disk, '.spare').length > 0);
    await first.store.compactNow();
    assert.deepEqual(pathsIn(disk, '.spare'), [], 'an operator who compacts by hand wants the space');
    await churn(first.store, 1_201, 1_300);
    await first.store.close();
    assert.ok(pathsIn(disk, '.spare').length > 0);
    const second = await open(disk, { durability: { mode: 'interval', intervalMs: 100 } });
    assert.deepEqual(pathsIn(disk, '.spare'), []);
    await churn(second.store, 1_301, 1_400);
    assert.equal(second.reused(), 0);
    assert.deepEqual(pathsIn(disk, '.spare'), []);
    await second.store.close();
  });
});

describe('a segment in a reused file', () => {
  test('is marked as reused in its header, whenever the power fails [slow]', async () => {
    const whole = new SimDisk();
    const { store, reused } = await open(whole);
    await churn(store, 1_000, 1_060);
    assert.ok(reused() > 0);
    for (let at = 0; at < whole.operationCount; at += 3) {
      const disk = new SimDisk({ random: new SimRandom(at) });
      disk.unsyncedPolicy = 'tear';
      let acknowledged = 0;
      const live = async (): Promise<void> => {
        const opened = await open(disk);
        for (let wallMs = 1_000; wallMs <= 1_060; wallMs++) {
          await write(opened.store, wallMs, wallMs);
          acknowledged = wallMs;
        }
        await opened.store.checkpoint();
      };
      await finishesBeforePowerCut(disk, at, live);
      const restarted = await open(disk);
      assert.ok(((await newestOf(restarted.store)) ?? 0) >= acknowledged);
      const { quarantined } = restarted.store.status();
      // The length of one batch with one record, without the following bytes.
      for (const { bytes, reason } of quarantined)
        assert.ok(bytes < 2_000, `before operation ${at}: ${reason}`);
    }
  });

  test('ends where its own batches end, without a warning', async () => {
    const { disk, path, end, untilMs } = await reusedSegment();
    assert.ok(end < (disk.readNow(path)?.length ?? 0), 'older batches follow');
    const { store } = await open(disk);
    assert.equal(await newestOf(store), untilMs);
    assert.deepEqual(store.status().quarantined, []);
    assert.equal(disk.readNow(path)?.length, end);
  });

  test('is written in whole pages, since the OS would first read a partly written page', async () => {
    const { disk, path, end } = await reusedSegment();
    const bytes = disk.readNow(path) ?? new Uint8Array(0);
    const pageEnd = Math.ceil(end / storageLimits.diskPageBytes) * storageLimits.diskPageBytes;
    assert.ok(bytes.length >= pageEnd && pageEnd > end);
    assert.deepEqual(bytes.subarray(end, pageEnd), new Uint8Array(pageEnd - end));
  });

  test('has only its torn batch quarantined, not the old content after it', async () => {
    const { disk, path, end, untilMs } = await reusedSegment();
    eraseDoublewrite(disk, path);
    disk.corrupt(path, end - 1, 0xff);
    const { store } = await open(disk);
    assert.equal(await newestOf(store), untilMs - 1);
    assert.equal(store.status().lossReason, 'fresh');
    const [range] = store.status().quarantined;
    assert.match(range?.reason ?? '', /torn tail/);
    assert.equal((range?.offset ?? 0) + (range?.bytes ?? 0), end);
  });

  test('reports a flipped bit in its last batch as data loss', async () => {
    const { disk, path, end } = await reusedSegment();
    disk.corrupt(path, end - 1, 0x10);
    assert.equal((await open(disk)).store.status().lossReason, 'damaged');
  });

  test('shows none of its old entries where a write between others is missing', async () => {
    // The file of this log held batches of other lengths before. The batches between the new ones are intact,
    // but old.
    const { disk, path, untilMs } = await reusedSegment();
    const bytes = disk.readNow(path) ?? new Uint8Array(0);
    const first = firstBatchIn(bytes);
    const second = first + batchHeaderBytes + readBatchHeader(bytes, first).payloadBytes;
    const old = createRecord({ key: 'forgotten', value: 'f'.repeat(1_500) });
    const other = new SimDisk();
    const writer = await open(other);
    await writer.store.merge(old);
    const entry = (other.readNow('log/00000001-00000001.1.seg') ?? new Uint8Array(0)).subarray(
      first + batchHeaderBytes,
    );
    bytes.set(entry, second + batchHeaderBytes);
    disk.writeNow(path, bytes);
    for (const snapshot of disk.paths()) if (snapshot.startsWith('snapshot/')) disk.removeNow(snapshot);
    const { store } = await open(disk);
    assert.equal(await store.get(old.key, old.token), undefined);
    assert.equal(await newestOf(store), untilMs);
    assert.equal(store.status().lossReason, 'damaged');
  });

  test('is not mistaken for its earlier segment when its header is lost', async () => {
    const { disk, path, end } = await reusedSegment();
    const bytes = disk.readNow(path) ?? new Uint8Array(0);
    // All new bytes of the file are gone, and its old batches are whole.
    disk.writeNow(path, Uint8Array.of(...new Uint8Array(end), ...bytes.subarray(end)));
    for (const snapshot of disk.paths()) if (snapshot.startsWith('snapshot/')) disk.removeNow(snapshot);
    const { store } = await open(disk);
    assert.equal(await newestOf(store), undefined);
  });
});
