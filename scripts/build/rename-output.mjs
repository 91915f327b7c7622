/** The build's counterpart of src/platform/disk/rename-with-retries.ts. The build may run on a Node that cannot load TypeScript. */

import { renameSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

/**
 * Moves an output into place. Retries for five seconds while it is open in another process, which prevents a rename on Windows.
 * @param {string} from
 * @param {string} to
 */
export async function renameOutput(from, to) {
  for (const deadlineMs = performance.now() + 5_000; ; await sleep(20)) {
    try {
      return renameSync(from, to);
    } catch (error) {
      const isInUse =
        error instanceof Error && 'code' in error && /^E(?:PERM|BUSY|ACCES)$/.test(String(error.code));
      if (!isInUse || performance.now() > deadlineMs) throw error;
    }
  }
}
