/** Flags and environment for child processes of this program. */

import { extname, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';

/**
 * Keeps the young generation small. Under load a node with a million keys then takes 35 MiB less at the same
 * throughput, because its long-lived data lies outside the JavaScript heap.
 */
export const heapFlags: readonly string[] = ['--max-semi-space-size=8'];

export const laterHeapFlags: readonly string[] = [
  // Lets the heap and its external buffers grow to four times the live data between two full collections, at the cost of that
  // memory. With V8's default, a few values of 4 MiB a second make each node collect several times a second.
  '--heap-growing-percent=300',
  // Per-request objects often survive one scavenge, so V8 would pretenure them (allocate them directly in the old generation).
  // There they keep their whole request alive until a full collection, which costs atomic updates a tenth of their CPU time.
  '--no-allocation-site-pretenuring',
];

/**
 * Sets these V8-internal flags at run time, where an unknown flag only prints an error. On the command line, an unknown flag would stop
 * Node from starting.
 */
export function tuneHeap(): void {
  for (const flag of laterHeapFlags) setFlagsFromString(flag);
}

/**
 * Settings for glibc; other C libraries ignore them.
 *
 * By default glibc keeps raising its mmap threshold, so index tables freed after a resize fragment the heap. With five million written
 * keys, a fixed threshold lowers memory use from 63 to 51 bytes per key (benchmark/memory-per-key.ts).
 *
 * Index lookups access blocks of many MiB at random, so with 4 KiB pages most lookups miss the TLB. Huge pages for large blocks
 * save 6 to 8 % of the CPU time of a pipelined request.
 */
export const allocatorEnvironment = {
  MALLOC_MMAP_THRESHOLD_: '131072',
  GLIBC_TUNABLES: 'glibc.malloc.hugetlb=1',
} as const;

/** The path of the program's `main`: `.ts` in a checkout, `.js` in a package. */
export function mainPath(): string {
  return join(import.meta.dirname, '..', 'cli', `main${extname(import.meta.filename)}`);
}
