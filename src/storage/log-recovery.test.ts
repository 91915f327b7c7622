/** Recovery from files that are corrupt, missing, stale or left over. */

import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';

import type { NodeId } from '../core/config.ts';
import { errorCodeOf } from '../core/errors.ts';
import type { StoredRecord } from '../core/record/record.ts';
import type { LogLevel, Observer } from '../ports/observer.ts';
import { SimDisk } from '../sim/disk/sim-disk.ts';
import {
  createPausingDisk,
  openOnDisk,
  openTestStore,
  testClock,
  type TestOptions,
} from '../../test/support/storage/log-store-harness.ts';
import { eraseDoublewrite, firstBatchIn } from '../../test/support/storage/segment-files.ts';
import type { LogStore } from './log-store.ts';
import { batchHeaderBytes, firstGeneration, segmentHeaderBytes } from './log/segment-format.ts';
import { segmentPath } from './log/segment-name.ts';
import { refuseNewerFormats } from './recovery/format-check.ts';
import { createRecord } from '../../test/support/storage/store-contract-records.ts';

const n2 = 'n2' as NodeId;

function recordsOf(count: number, prefix = 'key'): StoredRecord[] {
  return Array.from({ length: count }, (_, index) =>
    createRecord({ key: `${prefix} ${index}`, value: `value ${index}`.repeat(5) }),
  );
}

async function mergeAll(store: LogStore, records: readonly StoredRecord[]): Promise<void> {
  for (const record of records) await store.merge(record);
}

async function countStored(store: LogStore, records: readonly StoredRecord[]): Promise<number> {
  let count = 0;
  for (const record of records) {
    const stored = await store.get(record.key, record.token);
    if (stored === undefined) continue;
    assert.deepEqual(Buffer.from(stored.bytes), Buffer.from(record.bytes));
    count++;
  }
  return count;
}

function segmentPaths(disk: SimDisk): string[] {
  return disk.paths().filter((path) => /^log\/.*\.seg$/.test(path));
}

/** A log of several segments without a checkpoint, as a crash leaves it. */
async function severalSegments(
  records: readonly StoredRecord[],
  options: TestOptions = { segmentBytesMax: 600 },
): Promise<SimDisk> {
  const disk = new SimDisk();
  await mergeAll(await openTestStore(disk.session(), options), records);
  disk.crash();
  for (const path of disk.paths()) if (!path.endsWith('.seg')) disk.removeNow(path);
  assert.ok(segmentPaths(disk).length >= 3);
  return disk;
}

describe('corruption in a finished segment', () => {
  test('costs only the corrupt entries, is listed and copied, and is remembered as a loss', async () => {
    const records = recordsOf(30);
    const disk = await severalSegments(records);
    const [, second = ''] = segmentPaths(disk);
    disk.corrupt(second, firstBatchIn(disk.readNow(second)) + batchHeaderBytes + 60, 0xff);
    const store = await openTestStore(disk.session(), { segmentBytesMax: 600 });
    assert.equal(await countStored(store, records), records.length - 1);
    assert.ok(store.status().quarantined.every((range) => range.file === second));
    assert.equal(store.status().lossReason, 'damaged');
    assert.ok(disk.paths().some((path) => path.startsWith('quarantine/log_')));
    // The next start loads a checkpoint, and reads none of the corrupt bytes.
    await store.close();
    // It works without the quarantine folder too, since the operator may have deleted that.
    for (const path of disk.paths()) if (path.startsWith('quarantine/')) disk.removeNow(path);
    const again = await openTestStore(disk.session(), { segmentBytesMax: 600 });
    assert.deepEqual(again.status().quarantined, []);
    assert.equal(again.status().lossReason, 'damaged');
    await again.clearLoss();
    await again.close();
    assert.equal((await openTestStore(disk.session())).status().lossReason, false);
  });

  test('of its header loses nothing: its batches are found without the header', async () => {
    const records = recordsOf(30);
    for (const position of [0, 1, -1]) {
      const disk = await severalSegments(records);
      const path = segmentPaths(disk).at(position) ?? '';
      for (let offset = 0; offset < segmentHeaderBytes; offset++) disk.corrupt(path, offset, 0xa5);
      const store = await openTestStore(disk.session(), { segmentBytesMax: 600 });
      assert.equal(await countStored(store, records), records.length);
      assert.deepEqual(
        store.status().quarantined.map(({ file, offset, bytes }) => ({ file, offset, bytes })),
        [{ file: path, offset: 0, bytes: segmentHeaderBytes }],
      );
      await store.merge(createRecord({ key: 'later' }));
      disk.crash();
      assert.equal((await openTestStore(disk.session())).status().keys, records.length + 1);
    }
  });

  test('at its end is distinguished from an abandoned write by the sequence number of the next segment', async () => {
    const records = recordsOf(30);
    const disk = await severalSegments(records);
    const [, second = ''] = segmentPaths(disk);
    const length = disk.readNow(second)?.length ?? 0;
    disk.truncateNow(second, length - 1);
    const store = await openTestStore(disk.session(), { segmentBytesMax: 600 });
    assert.equal(await countStored(store, records), records.length - 1);
    assert.equal(store.status().lossReason, 'damaged');
  });

  test('at its end loses only the affected entry of a batch that holds several', async () => {
    const { disk, store } = await openOnDisk({ segmentBytesMax: 750 });
    const batches = [recordsOf(4, 'first'), recordsOf(4, 'second'), recordsOf(4, 'third')];
    for (const batch of batches) await Promise.all(batch.map((record) => store.merge(record)));
    disk.crash();
    for (const path of disk.paths()) if (!path.endsWith('.seg')) disk.removeNow(path);
    const [first = ''] = segmentPaths(disk);
    assert.equal(segmentPaths(disk).length, 3, 'each batch fills a segment');
    disk.corrupt(first, firstBatchIn(disk.readNow(first)) + batchHeaderBytes + 60, 0xff);
    const restarted = await openTestStore(disk.session(), { segmentBytesMax: 600 });
    assert.equal(await countStored(restarted, batches.flat()), 11);
    assert.equal(restarted.status().lossReason, 'damaged');
  });

  test('is not hidden by bytes in a value that look like a batch', async () => {
    // The marks of two logs differ, so a valid batch of one is invalid in the other.
    const forged = await severalSegments(recordsOf(12, 'forged'), {
      segmentBytesMax: 600,
      random: { below: () => 0x1234_ffff },
    });
    const [first = ''] = segmentPaths(forged);
    const batches = forged.readNow(first)?.subarray(segmentHeaderBytes) ?? new Uint8Array(0);
    const { disk, store } = await openOnDisk({ random: { below: () => 0x1234_5678 } });
    await store.merge(createRecord({ key: 'carrier', value: batches }));
    await store.merge(createRecord({ key: 'behind' }));
    disk.crash();
    eraseDoublewrite(disk, first);
    disk.corrupt(first, firstBatchIn(disk.readNow(first)) + 4, 0xff);
    const corrupt = await openTestStore(disk.session());
    const stolen = createRecord({ key: 'forged 0' });
    assert.equal(await corrupt.get(stolen.key, stolen.token), undefined);
    const behind = createRecord({ key: 'behind' });
    assert.ok((await corrupt.get(behind.key, behind.token)) !== undefined);
  });
});

describe('a torn tail', () => {
  test('that repeats an old batch is not mistaken for a new batch', async () => {
    const { disk, store } = await openOnDisk();
    const hint = createRecord({ key: 'a' });
    await store.putHint(n2, hint);
    const path = segmentPaths(disk)[0] ?? '';
    const first = disk.readNow(path)?.subarray(firstBatchIn(disk.readNow(path))) ?? new Uint8Array(0);
    await store.removeHint(n2, hint);
    disk.crash();
    const whole = disk.readNow(path) ?? new Uint8Array(0);
    disk.writeNow(path, Uint8Array.of(...whole, ...first));
    const restarted = await openTestStore(disk.session());
    assert.deepEqual(restarted.hints(), [], 'the hint stays dropped');
    assert.deepEqual(
      restarted.status().quarantined.map((range) => range.offset),
      [whole.length],
    );
    assert.equal(disk.readNow(path)?.length, whole.length);
  });

  test('of zeros is truncated without a copy', async () => {
    const disk = new SimDisk();
    await mergeAll(await openTestStore(disk.session()), recordsOf(3));
    disk.crash();
    const path = segmentPaths(disk)[0] ?? '';
    const whole = disk.readNow(path) ?? new Uint8Array(0);
    disk.writeNow(path, Uint8Array.of(...whole, ...new Uint8Array(5_000)));
    const store = await openTestStore(disk.session());
    assert.equal(store.status().keys, 3);
    assert.equal(disk.readNow(path)?.length, whole.length);
    assert.ok(!disk.paths().some((name) => name.startsWith('quarantine/log_')));
  });
});

describe('a missing segment', () => {
  test('leaves the others readable, and is noticed wherever it was', async () => {
    const records = recordsOf(30);
    const count = segmentPaths(await severalSegments(records)).length;
    for (const position of [0, 1, count - 2]) {
      const disk = await severalSegments(records);
      disk.removeNow(segmentPaths(disk)[position] ?? '');
      const store = await openTestStore(disk.session(), { segmentBytesMax: 600 });
      const stored = await countStored(store, records);
      assert.ok(stored > 0 && stored < records.length);
      assert.equal(store.status().lossReason, 'damaged', `segment ${position}`);
      assert.match(store.status().quarantined[0]?.reason ?? '', /entries are missing before this segment/);
    }
  });

  test('that was the last one is noticed by the checkpoint', async () => {
    const { disk, store } = await openOnDisk({ segmentBytesMax: 600 });
    await mergeAll(store, recordsOf(30));
    await store.close();
    disk.removeNow(segmentPaths(disk).at(-1) ?? '');
    assert.equal((await openTestStore(disk.session())).status().lossReason, 'damaged');
  });
});

describe('a checkpoint', () => {
  test('is used, so that only the tail is read', async () => {
    const { disk, store } = await openOnDisk({ segmentBytesMax: 600 });
    const records = recordsOf(30);
    await mergeAll(store, records);
    await store.checkpoint();
    const tail = recordsOf(5, 'tail');
    await mergeAll(store, tail);
    disk.crash();
    const reads = new Map<string, number>();
    disk.beforeOperation = (operation, path) => {
      if (operation === 'read') reads.set(path, (reads.get(path) ?? 0) + 1);
    };
    const opened = await openTestStore(disk.session(), { segmentBytesMax: 600 });
    disk.beforeOperation = undefined;
    assert.equal(opened.status().keys, 35);
    const [first = '', second = ''] = segmentPaths(disk);
    assert.deepEqual([reads.get(first), reads.get(second)], [1, 1], 'no more than their headers');
    assert.ok((reads.get(segmentPaths(disk).at(-1) ?? '') ?? 0) > 1);
    assert.equal(await countStored(opened, [...records, ...tail]), 35);
  });

  test('with any bit changed is set aside, and the index rebuilt from the log [slow]', async () => {
    const disk = new SimDisk();
    const records = recordsOf(6);
    const store = await openTestStore(disk.session(), { partitions: 4 });
    await mergeAll(store, records);
    await store.putHint(n2, createRecord({ key: 'hint' }));
    await store.close();
    const path = disk.paths().find((name) => name.endsWith('.ckpt')) ?? '';
    const files = new Map(disk.paths().map((name) => [name, disk.readNow(name) ?? new Uint8Array(0)]));
    for (let offset = 0; offset < (files.get(path)?.length ?? 0); offset += 3) {
      const copy = new SimDisk();
      for (const [name, bytes] of files) copy.writeNow(name, bytes);
      copy.corrupt(path, offset, 1 << (offset % 8));
      const opened = await openTestStore(copy.session(), { partitions: 4 });
      assert.equal(await countStored(opened, records), records.length, `offset ${offset}`);
      assert.equal(opened.hints()[0]?.count, 1);
      assert.equal(opened.status().lossReason, 'fresh');
    }
  });

  test('whose slots point past a truncated tail is set aside', async () => {
    const disk = createPausingDisk();
    const store = await openTestStore(disk.session());
    const [before, after] = [createRecord({ key: 'before' }), createRecord({ key: 'after' })];
    await store.merge(before);
    disk.shouldPause = (operation) => operation === 'open';
    const checkpoint = store.checkpoint();
    while (disk.paused.length === 0) await Promise.resolve();
    // This entry is after the position of the checkpoint, but is in its tables.
    await store.merge(after);
    disk.release();
    await checkpoint;
    disk.crash();
    const path = segmentPaths(disk)[0] ?? '';
    eraseDoublewrite(disk, path);
    disk.corrupt(path, (disk.readNow(path)?.length ?? 0) - 1, 1);
    const restarted = await openTestStore(disk.session());
    assert.equal(await countStored(restarted, [before, after]), 1);
    assert.equal(restarted.status().keys, 1);
    assert.equal(restarted.status().lossReason, 'damaged', 'the checkpoint proves that it had been durable');
    await restarted.merge(after);
    assert.equal(await countStored(restarted, [before, after]), 2);
  });

  test('does not refer to a segment that has no batch yet', async () => {
    const disk = createPausingDisk();
    const store = await openTestStore(disk.session(), { segmentBytesMax: 1_000 });
    await mergeAll(store, recordsOf(3));
    disk.shouldPause = (operation, bytes) =>
      operation === 'write' && bytes > 1_000 && disk.paused.length === 0;
    // This record starts a new segment, and its write never finishes.
    store.merge(createRecord({ key: 'large', value: 'x'.repeat(1_500) })).catch(() => undefined);
    while (disk.paused.length === 0) await new Promise<void>((resolve) => testClock.setImmediate(resolve));
    await store.checkpoint();
    const checkpoints = disk.paths().filter((path) => path.startsWith('snapshot/'));
    for (let start = 0; start < 2; start++) {
      disk.crash();
      const restarted = await openTestStore(disk.session(), { segmentBytesMax: 1_000 });
      assert.equal(restarted.status().keys, 3);
      assert.deepEqual(
        disk.paths().filter((path) => path.startsWith('snapshot/')),
        checkpoints,
        'it still holds',
      );
    }
  });

  test('for another number of partitions is set aside', async () => {
    const { disk, store } = await openOnDisk({ partitions: 16 });
    await mergeAll(store, recordsOf(20));
    await store.close();
    const warnings: string[] = [];
    const opened = await openTestStore(disk.session(), { partitions: 4, observer: warningsTo(warnings) });
    assert.equal(await countStored(opened, recordsOf(20)), 20);
    assert.match(warnings[0] ?? '', /rejected checkpoint 1; rebuilding the index .*unexpected table 4/);
  });

  test('that is corrupt is replaced by the one before', async () => {
    const { disk, store } = await openOnDisk();
    await mergeAll(store, recordsOf(10));
    await store.checkpoint();
    await mergeAll(store, recordsOf(5, 'between'));
    await store.checkpoint();
    disk.crash();
    disk.corrupt('snapshot/00000002.ckpt', 40, 0xff);
    const opened = await openTestStore(disk.session());
    assert.equal(opened.status().keys, 15);
    assert.ok(disk.paths().includes('snapshot/00000001.ckpt'));
    assert.ok(!disk.paths().includes('snapshot/00000002.ckpt'));
  });

  test('keeps one spare and no more', async () => {
    const { disk, store } = await openOnDisk();
    for (let round = 0; round < 5; round++) {
      await mergeAll(store, recordsOf(2, `round ${round}`));
      await store.checkpoint();
    }
    assert.deepEqual(
      disk.paths().filter((path) => path.startsWith('snapshot/')),
      ['snapshot/00000004.ckpt', 'snapshot/00000005.ckpt'],
    );
  });

  test('is not written again by a close without a change', async () => {
    const { disk, store } = await openOnDisk();
    await mergeAll(store, recordsOf(3));
    await store.close();
    await (await openTestStore(disk.session())).close();
    assert.deepEqual(
      disk.paths().filter((path) => path.startsWith('snapshot/')),
      ['snapshot/00000001.ckpt'],
    );
  });
});

describe('a log of commit faf497c with `.hint` files (test/fixtures/segment-hints)', () => {
  const fixture = join(import.meta.dirname, '../../test/fixtures/segment-hints');
  for (const what of ['with', 'without']) {
    test(`opens whole ${what} its checkpoint, and loses these files`, async () => {
      const disk = new SimDisk();
      for (const entry of await readdir(fixture, { recursive: true, withFileTypes: true })) {
        const path = join(entry.parentPath, entry.name);
        const name = path.slice(fixture.length + 1).replaceAll('\\', '/');
        const isLost = what === 'without' && name.endsWith('.ckpt');
        if (entry.isFile() && !isLost) disk.writeNow(name, await readFile(path));
      }
      const store = await openTestStore(disk.session());
      for (let index = 0; index < 12; index++) {
        const { key, token } = createRecord({ key: `key-${index}` });
        const stored = await store.get(key, token);
        const text = new TextDecoder().decode(stored?.version.value);
        assert.equal(text, index % 3 === 0 ? 'second' : 'first');
      }
      const hints = await store.readHints(n2, 10);
      assert.deepEqual(
        hints.map(({ key }) => new TextDecoder().decode(key)),
        ['kept'],
      );
      assert.deepEqual([store.status().keys, store.status().lossReason], [12, 'fresh']);
      disk.crash({ unsynced: 'lose' });
      assert.deepEqual(
        disk.paths().filter((path) => path.endsWith('.hint')),
        [],
      );
    });
  }
});

describe('a start', () => {
  test('deletes the files of unfinished work', async () => {
    const disk = await severalSegments(recordsOf(30));
    const leftovers = ['log/00000001-00000002.2.seg.tmp', 'snapshot/1.tmp'];
    for (const path of leftovers) disk.writeNow(path, new Uint8Array(10));
    await openTestStore(disk.session());
    for (const path of leftovers) assert.ok(!disk.paths().includes(path));
  });

  test('makes the recovered data durable before it serves any request', async () => {
    const disk = new SimDisk();
    const written = await openTestStore(disk.session(), { durability: { mode: 'never' } });
    const record = createRecord({ key: 'a' });
    await written.merge(record);
    // The process dies, but the machine keeps running: written bytes are still in the page cache.
    const restarted = await openTestStore(disk.session());
    assert.ok((await restarted.get(record.key, record.token)) !== undefined);
    disk.crash();
    const afterPowerCut = await openTestStore(disk.session());
    assert.ok((await afterPowerCut.get(record.key, record.token)) !== undefined);
  });

  test('makes durable what a failed fsync left in the page cache', async () => {
    const record = createRecord({ key: 'a' });
    const disk = new SimDisk();
    const failing = await openTestStore(disk.session());
    await failing.merge(createRecord({ key: 'first' }));
    disk.failNext({ operation: 'sync', pathIncludes: '.seg' });
    await assert.rejects(failing.merge(record), { code: 'DISK_SYNC_FAILED' });
    disk.crash({ unsynced: 'keep' });

    const restarted = await openTestStore(disk.session());
    assert.deepEqual((await restarted.get(record.key, record.token))?.bytes, record.bytes);
    disk.crash();

    const last = await openTestStore(disk.session());
    assert.deepEqual((await last.get(record.key, record.token))?.bytes, record.bytes);
    await last.close();
  });

  for (const [which, position] of [
    ['the second', 1],
    ['the last', -1],
  ] as const) {
    for (const [what, readsAllowed] of [
      ['only the header', 2],
      ['nothing', 0],
    ] as const) {
      test(`on a disk that can read ${what} of ${which} segment recovers the other segments`, async () => {
        const records = recordsOf(30);
        const disk = await severalSegments(records);
        const path = segmentPaths(disk).at(position) ?? '';
        let reads = 0;
        disk.beforeOperation = (operation, of) => {
          if (operation !== 'read' || of !== path || reads++ !== readsAllowed) return;
          disk.failNext({ operation: 'read', pathIncludes: path, times: Infinity });
        };
        await refuseNewerFormats(disk.session());
        const store = await openTestStore(disk.session());
        const stored = await countStored(store, records);
        assert.ok(stored > records.length / 2 && stored < records.length);
        assert.equal(store.status().lossReason, 'damaged');
        const later = createRecord({ key: 'later' });
        await store.merge(later);
        disk.crash();
        assert.equal(await countStored(await openTestStore(disk.session()), [later]), 1);
      });
    }
  }

  test('writes nothing into a segment that a checkpoint lists as finished', async () => {
    const disk = new SimDisk();
    const [before, after] = [createRecord({ key: 'before' }), createRecord({ key: 'after' })];
    await (await openTestStore(disk.session())).merge(before);
    disk.crash();
    // The next segment was created, and a crash came before the first write to it.
    disk.writeNow(segmentPath({ firstId: 2, lastId: 2, generation: firstGeneration }), new Uint8Array(0));
    // This start abandons the empty segment. The close writes a checkpoint that ends with that segment.
    await (await openTestStore(disk.session())).close();
    disk.crash();
    await (await openTestStore(disk.session())).merge(after);
    disk.crash();
    const store = await openTestStore(disk.session());
    assert.equal(await countStored(store, [before, after]), 2);
  });

  test('creates no segment before the end of a checkpoint whose last segment was abandoned [slow]', async () => {
    const disk = new SimDisk();
    const records = [1, 2, 3].map((number) => createRecord({ key: `key-${number}` }));
    const [first = createRecord({ key: '' }), second = first, third = first] = records;
    await (await openTestStore(disk.session())).merge(first);
    disk.crash();
    const empty = segmentPath({ firstId: 3, lastId: 3, generation: firstGeneration });
    disk.writeNow(empty, new Uint8Array(0));
    // This close writes a checkpoint that ends with the empty third segment.
    await (await openTestStore(disk.session())).close();
    // Later writes are durable, whatever the name of their segment.
    await (await openTestStore(disk.session())).merge(second);
    disk.crash();
    const store = await openTestStore(disk.session());
    assert.equal(await countStored(store, [first, second]), 2);
    await store.merge(third);
    disk.crash();
    assert.equal(await countStored(await openTestStore(disk.session()), records), 3);
  });

  test('continues the sequence numbers of the log', async () => {
    const disk = new SimDisk();
    let store = await openTestStore(disk.session(), { segmentBytesMax: 600 });
    for (let round = 1; round <= 4; round++) {
      await mergeAll(store, recordsOf(10, `round ${round}`));
      assert.equal(store.status().logEntries, round * 10);
      if (round % 2 === 0) await store.close();
      else disk.crash();
      store = await openTestStore(disk.session(), { segmentBytesMax: 600 });
      assert.equal(store.status().logEntries, round * 10);
    }
  });

  test('refuses a log of a newer release instead of dropping unknown entries, and changes nothing', async () => {
    const { disk, store } = await openOnDisk({ segmentBytesMax: 600 });
    await mergeAll(store, recordsOf(20, 'value'));
    await store.checkpoint();
    const record = createRecord({ key: 'a' });
    // To this release, a record of a later format: valid, but unreadable.
    record.bytes[4] = 2;
    await store.merge(record);
    disk.crash({ unsynced: 'keep' });
    // The files that recovery removes, marks, copies or truncates.
    const [first = '', checkpoint = ''] = ['log/', 'snapshot/'].map((folder) =>
      disk.paths().find((path) => path.startsWith(folder)),
    );
    disk.corrupt(first, 200, 1);
    disk.corrupt(checkpoint, 40, 1);
    disk.writeNow('log/left-over.tmp', new Uint8Array(9));
    disk.writeNow('snapshot/left-over.tmp', new Uint8Array(9));
    const content = (): unknown => disk.paths().map((path) => [path, disk.readNow(path)]);
    const before = content();
    const refusal = await openTestStore(disk.session()).catch((error: unknown) => error);
    assert.equal(errorCodeOf(refusal), 'FORMAT_UNSUPPORTED');
    assert.deepEqual(content(), before);
  });
});

describe('a data directory in which a newer version has written', () => {
  const magic = (text: string, format: number): Uint8Array =>
    new TextEncoder().encode(`${text}\0${String.fromCharCode(format)}\0\0`);
  const json = (format: number): Uint8Array => new TextEncoder().encode(`{"format":${format},"new":"field"}`);
  for (const [path, content, format] of [
    ['log/00000001-00000001.1.seg', magic('MDSG', 2), 2],
    ['snapshot/00000001.ckpt', magic('MDCK', 4), 4],
    ['floors', magic('MDSF', 2), 2],
    ['node-state.json', json(2), 2],
    ['known-peers.json', json(3), 3],
    ['cluster.json', json(10), 10],
  ] as const) {
    test(`is refused by the format of ${path}`, async () => {
      const disk = new SimDisk();
      disk.writeNow(path, content);
      await assert.rejects(refuseNewerFormats(disk), (error: Error) => {
        assert.equal(errorCodeOf(error), 'FORMAT_UNSUPPORTED');
        return error.message.startsWith(`${path} has format ${format}, `);
      });
    });
  }

  test('is distinguished from a directory of this version, and from a corrupt directory', async () => {
    const { disk, store } = await openOnDisk({ segmentBytesMax: 600 });
    await mergeAll(store, recordsOf(40, 'value'));
    await store.raiseFloors([{ partition: 0, floorMs: 1 }]);
    await store.close();
    disk.writeNow('log/00000099-00000099.1.seg', new Uint8Array(40).fill(0xff));
    disk.writeNow('known-peers.json', new Uint8Array(0));
    for (const ending of ['.ckpt', 'floors', '.seg']) {
      assert.ok(disk.paths().some((path) => path.endsWith(ending)));
    }
    await refuseNewerFormats(disk);
  });
});

function warningsTo(lines: string[]): Observer {
  return {
    log: (level: LogLevel, _event: string, message: string) => {
      if (level === 'warn') lines.push(message);
    },
    count: () => undefined,
  };
}
