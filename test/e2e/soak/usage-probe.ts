/** Preloaded into a node with `node --expose-gc --import`. On SIGUSR2, it collects garbage and prints the node's resource usage. */

import { readdirSync, writeSync } from 'node:fs';

export const replyPrefix = 'usage: ';

export interface ProcessUsage {
  readonly heapBytes: number;
  /** Memory in array buffers, such as the index and the cached tail of the log. */
  readonly bufferBytes: number;
  /** File descriptors, including sockets. */
  readonly openFiles: number;
}

process.on('SIGUSR2', () => {
  // The second collection frees what the finalizers of the first have released.
  globalThis.gc?.();
  globalThis.gc?.();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  const openFiles = readdirSync('/dev/fd').length;
  const usage: ProcessUsage = { heapBytes: heapUsed, bufferBytes: arrayBuffers, openFiles };
  writeSync(1, `${replyPrefix}${JSON.stringify(usage)}\n`);
});
