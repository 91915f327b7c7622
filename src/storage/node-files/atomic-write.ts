/**
 * Replaces a file atomically: write under a temporary name, fsync, rename, and fsync the directory.
 *
 * After a crash at any point, the path holds either the old or the new content, never a mixture.
 */

import type { Disk, DiskFile } from '../../ports/disk.ts';
import { withReserve } from './reserve.ts';

/** Writes a temporary file, and renames it to `path` once it is durable. On failure, tries to remove the temporary file. */
export async function writeAtomically(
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
    // Ignore a failed cleanup so that the original error is thrown. The next attempt overwrites any leftover file.
    await disk.remove(temporaryPath).catch(() => undefined);
    throw error;
  }
  await disk.syncDirectory(path.slice(0, Math.max(0, path.lastIndexOf('/'))));
}

/** Atomically replaces a small file that the node needs in order to run. If the disk is full, uses the reserved space (reserve.ts). */
export function writeEssentialFile(disk: Disk, path: string, content: Uint8Array): Promise<void> {
  return withReserve(disk, () => writeAtomically(disk, path, (file) => file.write([content], 0)));
}
