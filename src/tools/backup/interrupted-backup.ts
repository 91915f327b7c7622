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
import { abortManifest, manifestName, readNodeFolders } from './backup-manifest.ts';

/** Removes the files of an unfinished backup whose writer is gone, and nothing else in the folder. Returns whether it did. */
export async function removeInterruptedBackup(
  folder: string,
  options: Pick<DirectoryLockOptions, 'staleAfterMs'> = {},
): Promise<boolean> {
  try {
    const nodeFolders = await readNodeFolders(folder);
    if (!(await isLockAbandoned(folder, options))) return false;
    await abortManifest(folder);
    if (existsSync(join(folder, manifestName))) return false;
    for (const name of await readdir(folder)) {
      if (nodeFolders.includes(name) || /^lock-\d+-\d+-/.test(name))
        await rm(join(folder, name), { recursive: true, force: true });
    }
    return true;
  } catch (error) {
    // There is no unfinished backup, or it belongs to another user.
    if (['ENOENT', 'ENOTDIR', 'EACCES'].includes(errnoOf(error) ?? '')) return false;
    throw error;
  }
}
