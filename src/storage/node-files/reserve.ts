/**
 * `reserve`: a file of zeros that reserves disk space for a node's small, vital files, such as `node-state.json`. So the node can
 * start and serve reads even on a completely full disk.
 *
 * If writing such a file finds the disk full, the reserve is deleted to make room. Replacing a file frees its former blocks, so the reserve
 * can usually be re-created afterwards. But the log may take that space first, for example after a crash at that moment. The next write
 * then borrows from the log's own reserve.
 */

import { errorCodeOf } from '../../core/errors.ts';
import type { Disk } from '../../ports/disk.ts';
import { cutLogReserve } from '../log/log-reserve.ts';
import { storageLimits } from '../storage-limits.ts';

const reservePath = 'reserve';
/** The log needs its reserve to free space, so as little as possible is borrowed. */
const borrowedBytesMin = 256;

/** Runs `write`; if the disk is full, runs it again without the reserve. */
export async function withReserve(disk: Disk, write: () => Promise<void>): Promise<void> {
  if ((await fullDiskError(write)) === undefined) return;
  await disk.remove(reservePath);
  try {
    for (let bytes = borrowedBytesMin; ; bytes *= 2) {
      const error = await fullDiskError(write);
      if (error === undefined) return;
      if (bytes > storageLimits.reserveBytes || !(await cutLogReserve(disk, bytes))) throw error;
    }
  } finally {
    await keepReserve(disk);
  }
}

/** Runs `write`, and returns its error if the disk is full. Throws any other error. */
async function fullDiskError(write: () => Promise<void>): Promise<Error | undefined> {
  try {
    await write();
    return undefined;
  } catch (error) {
    if (error instanceof Error && errorCodeOf(error) === 'DISK_FULL') return error;
    throw error;
  }
}

/** Creates the reserve, as far as the disk has space. Never rejects. */
export async function keepReserve(disk: Disk): Promise<void> {
  const { reserveBytes } = storageLimits;
  try {
    const isThere = (await disk.list('')).some(({ name }) => name === reservePath);
    const file = await disk.open(reservePath, isThere ? 'readwrite' : 'create');
    try {
      if ((await file.size()) < reserveBytes) await file.write([new Uint8Array(reserveBytes)], 0);
    } finally {
      await file.close();
    }
  } catch {
    // A failing disk is reported by the next write that matters.
  }
}
