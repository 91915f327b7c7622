/**
 * Removes what a killed `backup` has left, because it takes the space that the next backup needs.
 *
 * A writer holds the folder's directory lock, which tells whether it is gone. In another container or on another machine, a frozen writer
 * looks gone too. So the writer is fenced first: without its unfinished manifest, it can never declare the backup complete.
 */

import { existsSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';

import { isLockAbandoned, type DirectoryLockOptions } from '../../platform/disk/directory-lock.ts';
import { errnoOf } from '../../platform/disk/disk-error.ts';
import { dropManifest, hasUnfinishedManifest, manifestName } from './backup-manifest.ts';

/** Empties the folder if it has an unfinished backup whose writer is gone. Returns whether it did. */
export async function clearInterrupted(
  folder: string,
  options: Pick<DirectoryLockOptions, 'staleAfterMs'> = {},
): Promise<boolean> {
  try {
    if (!hasUnfinishedManifest(folder) || !(await isLockAbandoned(folder, options))) return false;
    await dropManifest(folder);
    if (existsSync(join(folder, manifestName))) return false;
    for (const entry of await readdir(folder, { withFileTypes: true })) {
      // A backup writes only its lock file, and a folder for each node.
      if (entry.isDirectory() || entry.name.startsWith('lock-'))
        await rm(join(folder, entry.name), { recursive: true, force: true });
    }
    return true;
  } catch (error) {
    // A concurrent backup has removed the folder, or it belongs to another user.
    if (['ENOENT', 'EACCES'].includes(errnoOf(error) ?? '')) return false;
    throw error;
  }
}
