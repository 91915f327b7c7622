/** Installs the npm packages that tests need, and caches them for later runs. */

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rename, rm } from 'node:fs/promises';
import path from 'node:path';
import { promisify } from 'node:util';

import { npmCommand } from '../../../scripts/npm-command.mjs';

const installTimeoutMs = 600_000;
const cache = path.join(import.meta.dirname, '../../../node_modules/.cache');

/** Runs npm in a folder, and resolves to its output. */
export async function npm(cwd: string, ...args: readonly string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(...npmCommand(args), { cwd, timeout: installTimeoutMs });
  return stdout.trim();
}

/** Returns the path of the cache folder `name`. If the folder does not exist yet, calls `install` to populate it. */
export async function installCached(
  name: string,
  install: (folder: string) => Promise<void>,
): Promise<string> {
  const folder = path.join(cache, name);
  if (existsSync(folder)) return folder;
  await mkdir(path.dirname(folder), { recursive: true });
  const staging = await mkdtemp(path.join(cache, 'new-'));
  try {
    await install(staging);
    await rename(staging, folder);
  } catch (error) {
    await rm(staging, { recursive: true, force: true });
    // Ignore the error if a concurrent test has already created the folder.
    if (!existsSync(folder)) throw error;
  }
  return folder;
}
