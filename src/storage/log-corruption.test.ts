/** Recovery from logs that were truncated or corrupted, tested at every byte. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';

import { errorCodeOf } from '../core/errors.ts';
import type { StoredRecord } from '../core/record/record.ts';
import { SimDisk } from '../sim/disk/sim-disk.ts';
import { openTestStore, type TestOptions } from '../../test/support/storage/log-store-harness.ts';
import { eraseDoublewrite, firstBatchIn } from '../../test/support/storage/segment-files.ts';
import type { LogStore } from './log-store.ts';
import { batchHeaderBytes, readBatchHeader, segmentHeaderBytes } from './log/segment-format.ts';
import {
  assertStored,
  digestOf,
  keyText,
  createRecord,
} from '../../test/support/storage/store-contract-records.ts';

const firstSegment = 'log/00000001-00000001.1.seg';

/** The bytes of a log, and the acknowledged record of each batch. */
interface WrittenLog {
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** In order of acknowledgement, one batch each. */
  readonly batches: readonly (readonly StoredRecord[])[];
}

interface BatchExtent {
  readonly offset: number;
  readonly end: number;
}

/** Writes batches one after the other, and returns the files as a crash leaves them. */
async function writeLog(batches: WrittenLog['batches'], options: TestOptions = {}): Promise<WrittenLog> {
  const disk = new SimDisk();
  const store = await openTestStore(disk.session(), options);
  for (const batch of batches) await Promise.all(batch.map((record) => store.merge(record)));
  disk.crash();
  return { files: filesOf(disk), batches };
}

function filesOf(disk: SimDisk): Map<string, Uint8Array> {
  return new Map(disk.paths().map((path) => [path, disk.readNow(path) ?? new Uint8Array(0)]));
}

function diskWith(files: ReadonlyMap<string, Uint8Array>): SimDisk {
  const disk = new SimDisk();
  for (const [path, bytes] of files) disk.writeNow(path, bytes);
  return disk;
}

function batchesIn(bytes: Uint8Array): BatchExtent[] {
  const extents: BatchExtent[] = [];
  for (let offset = firstBatchIn(bytes); offset < bytes.length;) {
    const end = offset + batchHeaderBytes + readBatchHeader(bytes, offset).payloadBytes;
    extents.push({ offset, end });
    offset = end;
  }
  return extents;
}

/** Keys that are overwritten in later batches, and some that are not. */
function smallLog(): StoredRecord[][] {
  return Array.from({ length: 5 }, (_, batch) => [
    createRecord({ key: 'hot', value: `hot ${batch}`, wallMs: 1_000 + batch }),
    createRecord({ key: `only ${batch}`, value: `once ${batch}`, wallMs: 1_000 }),
  ]);
}

/**
 * Each record of the first `intact` batches, or a later one of its key, is there. No key has a value that was never written under
 * it, and every error is `RECORD_CORRUPT`.
 */
async function assertHolds(store: LogStore, log: WrittenLog, intact: number): Promise<void> {
  const written = new Map<string, StoredRecord[]>();
  for (const [position, batch] of log.batches.entries()) {
    for (const record of batch) {
      const versions = written.get(keyText(record.key)) ?? [];
      versions.push(record);
      written.set(keyText(record.key), versions);
      if (position >= intact) continue;
      const stored = await store.get(record.key, record.token);
      assert.ok(stored !== undefined && stored.version.dot.wallMs >= record.version.dot.wallMs);
    }
  }
  for (const versions of written.values()) {
    const [first] = versions;
    assert.ok(first !== undefined);
    const stored = await Promise.resolve(store.get(first.key, first.token)).catch((error: unknown) => {
      assert.equal(errorCodeOf(error), 'RECORD_CORRUPT');
      return undefined;
    });
    if (stored === undefined) continue;
    const original = versions.find((version) => version.version.dot.wallMs === stored.version.dot.wallMs);
    assert.deepEqual(Buffer.from(stored.bytes), Buffer.from(original?.bytes ?? []));
  }
}

describe('a truncated log', () => {
  test('recovers all earlier batches, if torn at any byte of two batches that have no copy [slow]', async () => {
    const log = await writeLog(smallLog());
    const bytes = log.files.get(firstSegment) ?? new Uint8Array(0);
    const extents = batchesIn(bytes);
    assert.equal(extents.length, log.batches.length);
    const from = extents.at(-2)?.offset ?? 0;
    for (let length = from; length <= bytes.length; length++) {
      const disk = diskWith(log.files);
      eraseDoublewrite(disk, firstSegment);
      disk.truncateNow(firstSegment, length);
      const store = await openTestStore(disk.session());
      const intact = extents.filter((extent) => extent.end <= length).length;
      const end = extents[intact - 1]?.end ?? segmentHeaderBytes;
      await assertHolds(store, log, intact);
      assert.equal(store.status().logEntries, intact * 2);
      const torn = store.status().quarantined.map(({ file, offset }) => ({ file, offset }));
      assert.deepEqual(torn, end === length ? [] : [{ file: firstSegment, offset: end }]);
      assert.equal(store.status().lossReason, 'fresh', 'a torn tail was never acknowledged');
      // The log continues where it was truncated, and the next start finds no corruption.
      await store.merge(createRecord({ key: 'later', wallMs: 5_000 }));
      disk.crash();
      const again = await openTestStore(disk.session());
      assert.deepEqual(again.status().quarantined, []);
      assert.equal(again.status().logEntries, intact * 2 + 1);
    }
  });

  test('starts empty, if truncated within the header of its only segment', async () => {
    const log = await writeLog(smallLog().slice(0, 1));
    for (let length = 0; length < segmentHeaderBytes; length++) {
      const disk = diskWith(log.files);
      disk.truncateNow(firstSegment, length);
      const store = await openTestStore(disk.session());
      assert.equal(store.status().keys, 0);
      await store.merge(createRecord({ key: 'a' }));
      disk.crash();
      assert.equal((await openTestStore(disk.session())).status().keys, 1);
    }
  });

  test('reports data loss, if truncated before the position of a checkpoint [slow]', async () => {
    const disk = new SimDisk();
    const store = await openTestStore(disk.session());
    const log = { files: new Map<string, Uint8Array>(), batches: smallLog() };
    for (const batch of log.batches) await Promise.all(batch.map((record) => store.merge(record)));
    await store.close();
    const bytes = disk.readNow(firstSegment) ?? new Uint8Array(0);
    const extents = batchesIn(bytes);
    const files = filesOf(disk);
    for (let length = extents.at(-1)?.offset ?? 0; length < bytes.length; length++) {
      const cut = diskWith(files);
      cut.truncateNow(firstSegment, length);
      const opened = await openTestStore(cut.session());
      await assertHolds(opened, log, log.batches.length - 1);
      assert.equal(opened.status().lossReason, 'damaged');
      // The log grows past the end that the checkpoint has noted, which must not make the checkpoint valid again.
      const later = Array.from({ length: 4 }, (_, index) =>
        createRecord({ key: `later ${index}`, value: 'x'.repeat(50 + index), wallMs: 7_000 }),
      );
      for (const record of later) await opened.merge(record);
      cut.crash();
      const again = await openTestStore(cut.session());
      await assertHolds(again, { ...log, batches: [...log.batches, later] }, log.batches.length - 1);
      await assertStored(again, ...later);
      assert.equal(again.status().lossReason, 'damaged', 'the loss is remembered');
      assert.deepEqual(again.status().quarantined, []);
    }
  });

  test('reports data loss, if only an older checkpoint still matches it', async () => {
    const disk = new SimDisk();
    const store = await openTestStore(disk.session());
    await store.merge(createRecord({ key: 'a' }));
    await store.checkpoint();
    const olderFiles = filesOf(disk);
    await store.merge(createRecord({ key: 'b' }));
    await store.close();
    // The older log replaces the newer one, and both checkpoints are there.
    const opened = await openTestStore(diskWith(new Map([...filesOf(disk), ...olderFiles])).session());
    const { keys, lossReason } = opened.status();
    assert.deepEqual({ keys, lossReason }, { keys: 1, lossReason: 'damaged' });
  });
});

describe('a flipped bit', () => {
  test('at any byte of a log is repaired, or is named by file and offset and never served [slow]', async () => {
    const log = await writeLog(smallLog());
    const bytes = log.files.get(firstSegment) ?? new Uint8Array(0);
    const extents = batchesIn(bytes);
    for (let offset = 0; offset < bytes.length; offset++) {
      if (offset === segmentHeaderBytes) offset = firstBatchIn(bytes);
      const disk = diskWith(log.files);
      disk.corrupt(firstSegment, offset, 1 << (offset % 8));
      const store = await openTestStore(disk.session());
      const status = store.status();
      const corrupt = extents.findIndex((extent) => offset < extent.end);
      if (corrupt >= extents.length - 2) {
        await assertHolds(store, log, log.batches.length);
        assert.equal(status.lossReason, 'fresh', 'the last two batches are restored from their copies');
        continue;
      }
      await assertHolds(store, log, offset < segmentHeaderBytes ? log.batches.length : corrupt);
      const from = offset < segmentHeaderBytes ? 0 : (extents[corrupt]?.offset ?? 0);
      const named = status.quarantined.filter((range) => range.file === firstSegment);
      assert.ok(
        named.some((range) => range.offset >= from && range.offset <= offset),
        `offset ${offset} is named: ${JSON.stringify(status.quarantined)}`,
      );
      // A batch in the middle costs at most the entry that was hit.
      assert.ok(status.keys >= log.batches.length, `offset ${offset}: ${status.keys} keys`);
      assert.equal(
        status.lossReason,
        offset >= segmentHeaderBytes && isInEntry(extents, corrupt, offset) ? 'damaged' : 'fresh',
      );
      assert.ok(disk.paths().some((path) => path.startsWith('quarantine/log_')));
    }
  });

  test('in the part that a checkpoint covers is found when the record is read, and repaired by the same version [slow]', async () => {
    const records = [createRecord({ key: 'a', value: 'one' }), createRecord({ key: 'b', value: 'two' })];
    const disk = new SimDisk();
    const store = await openTestStore(disk.session());
    for (const record of records) await store.merge(record);
    await store.close();
    const bytes = disk.readNow(firstSegment) ?? new Uint8Array(0);
    const files = filesOf(disk);
    for (let offset = firstBatchIn(bytes); offset < bytes.length; offset++) {
      const flipped = diskWith(files);
      flipped.corrupt(firstSegment, offset, 0x10);
      const opened = await openTestStore(flipped.session());
      for (const record of records) {
        const stored = await Promise.resolve(opened.get(record.key, record.token)).catch((error: unknown) => {
          assert.equal(errorCodeOf(error), 'RECORD_CORRUPT');
          const [range] = opened.status().quarantined;
          assert.equal(range?.file, firstSegment);
          assert.ok(range.offset <= offset && offset < range.offset + range.bytes);
          return undefined;
        });
        if (stored !== undefined) assert.deepEqual(Buffer.from(stored.bytes), Buffer.from(record.bytes));
        else assert.equal((await opened.merge(record)).changed, true);
        assert.deepEqual(
          Buffer.from((await opened.get(record.key, record.token))?.bytes ?? []),
          Buffer.from(record.bytes),
        );
      }
      assert.equal(opened.status().keys, 2);
    }
  });

  test('in a corrupt record keeps an older version from counting as the newest', async () => {
    const disk = new SimDisk();
    const store = await openTestStore(disk.session());
    const newest = createRecord({ key: 'a', value: 'newest', wallMs: 2_000 });
    await store.merge(newest);
    disk.corrupt(firstSegment, (disk.readNow(firstSegment)?.length ?? 0) - 1, 1);
    await assert.rejects(Promise.resolve(store.get(newest.key, newest.token)), { code: 'RECORD_CORRUPT' });
    const older = await store.merge(createRecord({ key: 'a', value: 'older', wallMs: 1_000 }));
    assert.equal(older.changed, false);
    assert.deepEqual(digestOf(older.stored), digestOf(newest.version));
    await assert.rejects(Promise.resolve(store.get(newest.key, newest.token)), { code: 'RECORD_CORRUPT' });
    await store.merge(newest);
    assert.equal((await store.get(newest.key, newest.token))?.version.checksum, newest.version.checksum);
  });
});

function isInEntry(extents: readonly BatchExtent[], batch: number, offset: number): boolean {
  const start = extents[batch]?.offset ?? 0;
  return offset >= start + batchHeaderBytes;
}
