import assert from 'node:assert/strict';
import { test } from 'node:test';
import { brotliCompressSync, constants } from 'node:zlib';

import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { replenishReserve } from '../node-files/reserve.ts';
import { storageLimits } from '../storage-limits.ts';
import { LogReserve } from './log-reserve.ts';

const segmentBytesMax = 8_192;
const logBytes = 64_000;

/** A whole reserve on a disk that has no other free space. */
async function onFullDisk(): Promise<{ reserve: LogReserve; deleteUntilRefused: () => Promise<void> }> {
  const disk = new SimDisk();
  await disk.makeDirectory('log');
  const reserve = new LogReserve({ disk, segmentBytesMax });
  await reserve.replenish(logBytes);
  async function deleteUntilRefused(): Promise<void> {
    while (await reserve.releaseForDelete(100)) {
      // The delete uses the space that it was lent, and a refused write then tries to restore the reserve.
      disk.capacityBytes = disk.usedBytes;
      assert.equal(await reserve.replenish(logBytes), false);
    }
  }
  return { reserve, deleteUntilRefused };
}

test('deletes leave one segment of space for compaction, however often the reserve fails to grow back', async () => {
  const { reserve, deleteUntilRefused } = await onFullDisk();
  await deleteUntilRefused();
  assert.ok(reserve.bytes >= segmentBytesMax, `${reserve.bytes} bytes are left`);
});

test('when compaction finds no work, deletes get an eighth of the rest, and only once', async () => {
  const { reserve, deleteUntilRefused } = await onFullDisk();
  await deleteUntilRefused();
  const kept = (reserve.bytes * 7) / 8;
  for (let attempt = 0; attempt < 10; attempt++) reserve.shareWithDeletes();
  await deleteUntilRefused();
  assert.ok(reserve.bytes >= kept && reserve.bytes < kept + 100, `${reserve.bytes} bytes are left`);
});

/** The size that a file would have on a file system that compresses. */
async function compressedBytes(disk: SimDisk, path: string): Promise<number> {
  const file = await disk.open(path, 'read');
  const content = new Uint8Array(await file.size());
  await file.read(content, 0);
  await file.close();
  return brotliCompressSync(content, { params: { [constants.BROTLI_PARAM_QUALITY]: 4 } }).length;
}

test('a reserve that has grown in steps takes its whole size on a disk that compresses', async () => {
  const disk = new SimDisk();
  await disk.makeDirectory('log');
  const reserve = new LogReserve({ disk, segmentBytesMax: 4 * storageLimits.reserveWriteBytes });
  for (const bytes of [0, 1_001, 50_002, 1_000_003]) assert.equal(await reserve.replenish(bytes), true);
  assert.ok((await compressedBytes(disk, 'log/reserve')) >= reserve.bytes);
});

test('the zeros of an earlier release are replaced in both reserves, also on a full disk', async () => {
  const disk = new SimDisk();
  await disk.makeDirectory('log');
  const sizes = { 'log/reserve': 9_216, reserve: storageLimits.reserveBytes };
  for (const [path, size] of Object.entries(sizes)) {
    const file = await disk.open(path, 'create');
    await file.write([new Uint8Array(size)], 0);
    await file.close();
  }
  disk.capacityBytes = disk.usedBytes;
  await replenishReserve(disk);
  assert.equal(await new LogReserve({ disk, segmentBytesMax }).replenish(logBytes), true);
  for (const [path, size] of Object.entries(sizes))
    assert.ok((await compressedBytes(disk, path)) >= size, path);
});
