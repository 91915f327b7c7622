/** Preloaded into a node with `node --expose-gc --import`. Asked over IPC, it collects garbage and reports the node's resource usage. */

import { readdirSync } from 'node:fs';

export interface ProcessUsage {
  readonly heapBytes: number;
  /** Memory in array buffers, such as the index and the cached tail of the log. */
  readonly bufferBytes: number;
  /** File descriptors, including sockets. */
  readonly openFiles: number;
}

process.on('message', () => {
  // The second collection frees what the finalizers of the first have released.
  globalThis.gc?.();
  globalThis.gc?.();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  const openFiles = readdirSync('/dev/fd').length;
  const usage: ProcessUsage = { heapBytes: heapUsed, bufferBytes: arrayBuffers, openFiles };
  process.send?.(usage);
});
