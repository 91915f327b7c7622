import assert from 'node:assert/strict';
import { test } from 'node:test';

import { SimDisk } from '../../sim/disk/sim-disk.ts';
import { LogReserve } from '../log/log-reserve.ts';
import { writeEssentialFile } from './atomic-write.ts';
import { replenishReserve } from './reserve.ts';

const content = new Uint8Array(500).fill(7);

test('a full disk with a reserve accepts a small file again and again [slow]', async () => {
  const disk = new SimDisk();
  await replenishReserve(disk);
  disk.capacityBytes = disk.usedBytes;
  const { usedBytes } = disk;
  for (let time = 0; time < 300; time++) await writeEssentialFile(disk, 'state', content);
  assert.deepEqual(disk.readNow('state'), content);
  assert.equal(disk.usedBytes, usedBytes, 'what is left of the reserve is kept');
});

test('without a reserve the file is refused, and a reserve is created once there is space', async () => {
  const disk = new SimDisk({ capacityBytes: 100 });
  await assert.rejects(writeEssentialFile(disk, 'state', content), { code: 'DISK_FULL' });
  disk.capacityBytes = Number.POSITIVE_INFINITY;
  await replenishReserve(disk);
  disk.capacityBytes = disk.usedBytes;
  await writeEssentialFile(disk, 'state', content);
});

test('once the log has taken the space of the reserve, a small file borrows from the reserve of the log', async () => {
  const disk = new SimDisk({ capacityBytes: 8_000 });
  await disk.makeDirectory('log');
  await new LogReserve({ disk, segmentBytesMax: 8_192 }).replenish(100_000);
  assert.equal(disk.usedBytes, disk.capacityBytes);
  for (let time = 0; time < 300; time++) await writeEssentialFile(disk, 'state', content);
  assert.deepEqual(disk.readNow('state'), content);
  assert.ok((disk.readNow('log/reserve')?.length ?? 0) > 6_000, 'it takes little');
});
