/** Simulates bit rot: changes one byte of a value in a node's log. */

import { open, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Returns the number of log files in which the value was found and corrupted. */
export async function corruptValue(dataDirectory: string, value: string): Promise<number> {
  const folder = join(dataDirectory, 'log');
  let found = 0;
  for (const name of await readdir(folder)) {
    if (!name.endsWith('.seg')) continue;
    const at = (await readFile(join(folder, name))).indexOf(value);
    if (at < 0) continue;
    const file = await open(join(folder, name), 'r+');
    await file.write('X', at);
    await file.close();
    found++;
  }
  return found;
}
