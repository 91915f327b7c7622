/**
 * Rewrites a shared file, such as `nodes.json`, in place.
 *
 * The file keeps its inode. Its owner, group and mode are therefore preserved, and a container that bind-mounts it sees the change.
 * Renaming a new file over it would achieve neither. The new text is first fsynced to `<file>.new`, so that a complete copy survives a
 * power loss. `<file>.new` also serves as a lock against concurrent rewrites.
 */

import { chmod, chown, open, readFile, realpath, rm, stat } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';

import { errnoOf } from '../platform/disk/disk-error.ts';
import { CommandFailure } from './command-failure.ts';
import { describeCause } from './system-error.ts';

/**
 * How long to wait for the lock. A rewrite takes milliseconds, so a `.new` file that exists for this long must have been left by a power
 * loss or a killed command.
 */
const lockTimeoutMs = 10_000;
const lockPollMs = 50;

/**
 * Replaces the text of a file with the result of `produceText`. That function runs under the lock, so it can safely read the file. A missing file
 * is created with the permissions of the file at `permissionsFrom`. On failure, throws `CommandFailure` and leaves the file unchanged.
 */
export async function rewriteFile(
  path: string,
  {
    permissionsFrom,
    produceText,
  }: { readonly permissionsFrom: string; readonly produceText: () => Promise<string> },
): Promise<void> {
  const realPath = await realpath(path).catch(() => path);
  const copyPath = `${realPath}.new`;
  await wrapWriteError(path, () => acquireLockFile(copyPath));
  try {
    const bytes = Buffer.from(await produceText());
    await wrapWriteError(path, async () => {
      await overwrite(copyPath, bytes);
      await createIfMissing(realPath, permissionsFrom);
      await overwriteOrRestore(realPath, bytes);
    });
  } finally {
    await rm(copyPath, { force: true });
  }
}

async function wrapWriteError(path: string, write: () => Promise<void>): Promise<void> {
  try {
    await write();
  } catch (error) {
    throw new CommandFailure(`${path} cannot be written: ${describeCause(error)}`, { cause: error });
  }
}

async function acquireLockFile(copyPath: string): Promise<void> {
  for (let waitedMs = 0; ; waitedMs += lockPollMs) {
    try {
      const file = await open(copyPath, 'wx', 0o600);
      return await file.close();
    } catch (error) {
      if (errnoOf(error) !== 'EEXIST') throw error;
      if (waitedMs >= lockTimeoutMs) {
        throw new Error(
          `${copyPath} was left by an interrupted edit; compare it with the original, then delete it`,
          {
            cause: error,
          },
        );
      }
      await sleep(lockPollMs);
    }
  }
}

async function createIfMissing(path: string, permissionsFrom: string): Promise<void> {
  try {
    const file = await open(path, 'wx', 0o600);
    await file.close();
  } catch (error) {
    if (errnoOf(error) === 'EEXIST') return;
    throw error;
  }
  const { mode, uid, gid } = await stat(permissionsFrom);
  await chmod(path, mode);
  // Only root can change the owner of a file.
  if (process.getuid?.() === 0) await chown(path, uid, gid);
}

/** Overwrites a file, and restores its old contents if the write fails midway, for example on a full disk. */
async function overwriteOrRestore(path: string, bytes: Buffer): Promise<void> {
  const originalBytes = await readFile(path);
  try {
    await overwrite(path, bytes);
  } catch (error) {
    await overwrite(path, originalBytes);
    throw error;
  }
}

async function overwrite(path: string, bytes: Buffer): Promise<void> {
  const file = await open(path, 'r+');
  try {
    const { size } = await file.stat();
    // Pad with newlines to the old length. A node that reads the file before the truncation then still sees valid JSON.
    const padding = Buffer.alloc(Math.max(0, size - bytes.length), '\n');
    await file.writeFile(Buffer.concat([bytes, padding]));
    await file.truncate(bytes.length);
    await file.sync();
  } finally {
    await file.close();
  }
}
