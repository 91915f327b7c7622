/**
 * Removes a large file without delaying fsyncs of other files on the same file system.
 *
 * A file system frees all blocks of a deleted file in one operation, which blocks every fsync. On ext4 this takes 9 ms for 16 MiB, but only
 * 1 ms for 1 MiB. So the file is unlinked while still open, and then truncated in small steps.
 */

import { open, rm, type FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { networkLimits } from '../network-limits.ts';
import { syncFolder } from './sync-folder.ts';

/**
 * Removes a file; a missing file is not an error. `isInUse` reports whether this process still has the file with a given inode number open.
 */
export async function removeGradually(fullPath: string, isInUse: (inode: number) => boolean): Promise<void> {
  // Linux only: the benefit was measured on Linux, and Windows does not remove an open file's name.
  const isGradual = process.platform === 'linux';
  const file = isGradual ? await open(fullPath, 'r+').catch(() => undefined) : undefined;
  try {
    await rm(fullPath, { force: true });
    // Errors are ignored: the file is already unlinked, so closing it frees whatever is left.
    if (file !== undefined)
      await truncateInSteps(file, { folder: dirname(fullPath), isInUse }).catch(() => undefined);
  } finally {
    await file?.close();
  }
}

async function truncateInSteps(
  file: FileHandle,
  options: { readonly folder: string; readonly isInUse: (inode: number) => boolean },
): Promise<void> {
  const { nlink, ino, size } = await file.stat();
  // Do not truncate a file that has another hard link, such as from a backup.
  if (nlink > 0) return;
  if (size <= networkLimits.removalStepBytes) return;
  // Fsync the unlink before truncating. Otherwise a power loss could bring the file back with truncated content.
  await syncFolder(options.folder);
  if (options.isInUse(ino)) return;
  for (let end = size - networkLimits.removalStepBytes; end > 0; end -= networkLimits.removalStepBytes) {
    await file.truncate(end);
    await sleep(networkLimits.removalPauseMs);
  }
}
