/**
 * Preloaded into a node with `node --import`. On SIGUSR2, it prints the total bytes allocated on the heap since the process started. This
 * keeps the instrumentation out of production code.
 */

import { getHeapStatistics } from 'node:v8';
import { writeSync } from 'node:fs';

export const replyPrefix = 'allocated bytes: ';

process.on('SIGUSR2', () => {
  const { total_allocated_bytes: bytes } = getHeapStatistics() as { readonly total_allocated_bytes?: number };
  writeSync(1, `${replyPrefix}${bytes ?? 'unknown'}\n`);
});
