/**
 * Removes a large file without delaying fsyncs of other files on the same file system.
 *
 * A file system frees all blocks of a removed file at once, and every fsync waits meanwhile: on ext4, 9 ms for 16 MiB, but only 1 ms
 * for 1 MiB. So the file is unlinked while it is open, and then truncated piece by piece.
 */

import { open, rm, type FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

import { networkLimits } from '../network-limits.ts';
import { syncFolder } from './sync-folder.ts';

/** Removes a file; a missing file is not an error. `isInUse` reports whether this process has an inode open. */
export async function removeGradually(fullPath: string, isInUse: (inode: number) => boolean): Promise<void> {
  // Linux only: the benefit was measured there, and Windows keeps the name of an open file.
  const isGradual = process.platform === 'linux';
  const file = isGradual ? await open(fullPath, 'r+').catch(() => undefined) : undefined;
  try {
    await rm(fullPath, { force: true });
    // Errors are ignored: the file is already unlinked, so closing it frees whatever is left.
    if (file !== undefined)
      await cutAway(file, { folder: dirname(fullPath), isInUse }).catch(() => undefined);
  } finally {
    await file?.close();
  }
}

async function cutAway(
  file: FileHandle,
  options: { readonly folder: string; readonly isInUse: (inode: number) => boolean },
): Promise<void> {
  const { nlink, ino, size } = await file.stat();
  // A backup may still have the content under another name.
  if (nlink > 0) return;
  if (size <= networkLimits.removalPieceBytes) return;
  // Until the folder is fsynced, a power loss may restore the name, which must then have its whole content.
  await syncFolder(options.folder);
  if (options.isInUse(ino)) return;
  for (let end = size - networkLimits.removalPieceBytes; end > 0; end -= networkLimits.removalPieceBytes) {
    await file.truncate(end);
    await sleep(networkLimits.removalRestMs);
  }
}
