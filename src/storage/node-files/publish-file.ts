/**
 * Replaces a file atomically: write under a temporary name, fsync, rename, and fsync the folder.
 *
 * After a crash at any instant the path holds the old content or the new one, never a mixture.
 */

import type { Disk, DiskFile } from '../../ports/disk.ts';
import { withReserve } from './reserve.ts';

/**
 * Writes a file under a temporary name, and puts it in its place once it is durable. After a failure it
 * removes the temporary file, if the disk allows.
 */
export async function publishFile(
  disk: Disk,
  path: string,
  write: (file: DiskFile) => Promise<void>,
): Promise<void> {
  const temporaryPath = `${path}.tmp`;
  try {
    const file = await disk.open(temporaryPath, 'create');
    try {
      await write(file);
      await file.sync();
    } finally {
      await file.close();
    }
    await disk.rename(temporaryPath, path);
  } catch (error) {
    // The first failure is reported. The next attempt overwrites leftovers.
    await disk.remove(temporaryPath).catch(() => undefined);
    throw error;
  }
  await disk.syncDirectory(path.slice(0, Math.max(0, path.lastIndexOf('/'))));
}

/** Publishes a small, vital file: on a full disk it uses the reserve. */
export function publishVitalFile(disk: Disk, path: string, content: Uint8Array): Promise<void> {
  return withReserve(disk, () => publishFile(disk, path, (file) => file.write([content], 0)));
}
