/** A separate in-memory file system, small enough to be filled. */

import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { errorMessageOf } from '../../src/core/errors.ts';

const run = promisify(execFile);

export type SmallDisk =
  | { readonly folder: string; readonly remove: () => Promise<void> }
  | { readonly folder: undefined; readonly problem: string };

/** Mounts a tmpfs of the given size. If mounting is not permitted, `problem` gives the reason. */
export async function mountSmallDisk(size: string): Promise<SmallDisk> {
  const folder = await mkdtemp(join(tmpdir(), 'mini-dynamo-disk-'));
  try {
    await run('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs', folder]);
  } catch (error) {
    await rm(folder, { recursive: true });
    const reason = errorMessageOf(error).trim().replaceAll('\n', ' ');
    return { folder: undefined, problem: `mounting a small tmpfs is not permitted here: ${reason}` };
  }
  const remove = async (): Promise<void> => {
    // Unmount lazily, because a node left running by a failed test may still have a file open.
    await run('umount', ['-l', folder]);
    await rm(folder, { recursive: true });
  };
  return { folder, remove };
}
