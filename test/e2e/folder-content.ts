/** Detects changes in a folder. */

import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';

/** Lists every file in a folder, recursively, with a checksum of its contents. */
export async function listFolderContent(folder: string): Promise<readonly string[]> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
  return await Promise.all(files.sort().map(async (path) => `${path} ${crc32(await readFile(path))}`));
}
