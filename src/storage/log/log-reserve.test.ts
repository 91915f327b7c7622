import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SimDisk } from '../../sim/disk/sim-disk.ts';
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
