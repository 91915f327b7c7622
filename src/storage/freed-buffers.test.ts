/** Background work frees large buffers as soon as it no longer needs them. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from '../core/bytes/crc32.ts';
import { storageLimits } from './storage-limits.ts';
import type { DiskFile } from '../ports/disk.ts';
import { SimDisk } from '../sim/disk/sim-disk.ts';
import { CompactionFile } from './maintenance/compaction-file.ts';
import { encodeRun } from '../../test/support/core/encode-run.ts';
import { openTestStore, type TestOptions } from '../../test/support/storage/log-store-harness.ts';
import type { LogStore } from './log-store.ts';
import { SectionWriter } from './recovery/section-file.ts';
import { createRecord, wholeRingHash } from '../../test/support/storage/store-contract-records.ts';

/** A file that keeps the buffers written to it. */
function recordingFile(): {
  readonly file: Pick<DiskFile, 'write' | 'sync'>;
  readonly longest: () => number;
} {
  const kept: Uint8Array[] = [];
  const file = {
    write: (chunks: readonly Uint8Array[]): Promise<void> => {
      kept.push(...chunks);
      return Promise.resolve();
    },
    sync: (): Promise<void> => Promise.resolve(),
  };
  return { file, longest: () => Math.max(...kept.map((chunk) => chunk.length)) };
}

test('the sections of a file take no memory once they are written', async () => {
  const { file, longest } = recordingFile();
  const writer = new SectionWriter({ file, checksum: crc32, format: { magic: 1, format: 1 } });
  for (let section = 0; section < 3; section++)
    writer.append(1, new Uint8Array(storageLimits.sectionBytesMax));
  await writer.drain();
  assert.ok(longest() < 100, `${longest()} bytes`);
  await writer.finish();
  assert.ok(longest() < 100, `${longest()} bytes`);
});

test('the file of a compaction takes no memory once it is written', async () => {
  const { file, longest } = recordingFile();
  const header = {
    firstId: 1,
    lastId: 1,
    generation: 1,
    batchMark: 1,
    sequence: 0,
    isReused: false,
    slotBytes: 0,
  };
  const output = new CompactionFile({ file, header, checksum: crc32 });
  await output.start();
  for (let sequence = 0; sequence < 10; sequence++) output.add(new Uint8Array(10_000), sequence);
  await output.finish(10);
  assert.ok(longest() < 100, `${longest()} bytes`);
});

test('records survive compaction, hinting and checkpoints that use large buffers [slow]', async () => {
  // One table, one segment: thousands of entries in each of the buffers.
  const options = { partitions: 1, segmentBytesMax: 4_000_000 } satisfies TestOptions;
  const keys = Array.from({ length: 4_000 }, (_, key) => `key ${key}`);
  const disk = new SimDisk();
  let store = await openTestStore(disk.session(), options);
  for (const wallMs of [1, 2])
    await store.mergeRun(encodeRun(keys.map((key) => createRecord({ key, wallMs, value: key }))));
  const sum = await wholeRingHash(store);
  const assertWhole = async (opened: LogStore): Promise<void> => {
    assert.deepEqual(await wholeRingHash(opened), sum);
    for (const key of keys) {
      const { key: bytes, token, bytes: expected } = createRecord({ key, wallMs: 2, value: key });
      const stored = await opened.get(bytes, token);
      assert.ok(stored !== undefined && Buffer.compare(stored.bytes, expected) === 0, key);
    }
  };
  await store.compactNow();
  assert.equal(store.status().compactions, 1);
  await assertWhole(store);
  // A start from the checkpoint, then one from the segment itself.
  for (const lost of ['', '.ckpt']) {
    disk.crash();
    for (const path of disk.paths()) if (lost !== '' && path.endsWith(lost)) disk.removeNow(path);
    store = await openTestStore(disk.session(), options);
    await assertWhole(store);
  }
});
