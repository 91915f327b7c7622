/** On Windows, a rename fails while another process, such as a reader or a virus scanner, has the source or the target open. */

import { rename } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';

import { errnoOf } from './disk-error.ts';

/** Five seconds in all, which outlasts the scan of a large file. */
const [retriesMax, retryDelayMs] = [250, 20];
/** The errors that an open file causes, also on a Windows share that is mounted elsewhere. */
const inUseErrors: ReadonlySet<unknown> = new Set([
  'EPERM',
  'EBUSY',
  ...(process.platform === 'win32' ? ['EACCES'] : []),
]);

/** Renames a file or folder, and retries while it is in use. */
export function renameWithRetries(from: string, to: string): Promise<void> {
  return retryWhileInUse(
    () => rename(from, to),
    () => sleep(retryDelayMs),
  );
}

/** Repeats `attempt` a limited number of times, and then rejects with its last error. */
export async function retryWhileInUse(
  attempt: () => Promise<void>,
  pause: () => Promise<void>,
): Promise<void> {
  for (let retries = 0; ; retries++) {
    try {
      return await attempt();
    } catch (error) {
      if (retries === retriesMax || !inUseErrors.has(errnoOf(error))) throw error;
    }
    await pause();
  }
}
