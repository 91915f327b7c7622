/** Removes build output and temporary test files. Does not remove the data of a local cluster. */

import { rmSync } from 'node:fs';

for (const folder of ['dist', '.tmp']) {
  rmSync(new URL(`../${folder}`, import.meta.url), { recursive: true, force: true });
}
