/** Flags and environment for child processes of this program. */

import { extname, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';

/**
 * Keeps V8's young generation small. This saves 35 MiB on a busy node with a million keys. Throughput is unaffected, because the node's
 * long-lived data is outside the JavaScript heap.
 */
export const heapFlags: readonly string[] = ['--max-semi-space-size=8'];

export const laterHeapFlags: readonly string[] = [
  // Lets the heap and its external buffers grow to four times the live data between full collections, trading memory for CPU time. With
  // V8's default, a few 4 MiB values per second trigger several full collections per second on each node.
  '--heap-growing-percent=300',
  // Per-request objects often survive one scavenge, so V8 would pretenure them (allocate them directly in the old generation). They would
  // then keep their whole request alive until a full collection, which accounts for a tenth of the CPU time of atomic updates.
  '--no-allocation-site-pretenuring',
];

/**
 * Applies `laterHeapFlags`. They are V8-internal, so they are set at run time, where an unknown flag only prints an error. On the command
 * line, an unknown flag would stop Node from starting.
 */
export function tuneHeap(): void {
  for (const flag of laterHeapFlags) setFlagsFromString(flag);
}

/**
 * Settings for glibc; other C libraries ignore them.
 *
 * By default glibc keeps raising its mmap threshold, so index tables freed after a resize fragment the heap. After five million keys have
 * been written, a fixed threshold lowers memory use from 63 to 51 bytes per key (benchmark/memory-per-key.ts).
 *
 * Index lookups access blocks of many MiB at random, so with 4 KiB pages most lookups miss the TLB. Huge pages for large blocks
 * save 6 to 8 % of the CPU time of a pipelined request.
 *
 * By default each of V8's compiler and collector threads gets an arena of its own, and keeps the memory that it has freed there. One arena
 * for all threads saves about 25 MB under load.
 */
export const allocatorEnvironment = {
  MALLOC_MMAP_THRESHOLD_: '131072',
  MALLOC_ARENA_MAX: '1',
  GLIBC_TUNABLES: 'glibc.malloc.hugetlb=1',
} as const;

/** The path of the program's entry point: `main.ts` in a source checkout, `main.js` in the published package. */
export function mainPath(): string {
  return join(import.meta.dirname, '..', 'cli', `main${extname(import.meta.filename)}`);
}
