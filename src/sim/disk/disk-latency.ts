/** How long the operations of a simulated disk take. */

import type { DiskOperation } from './disk-faults.ts';
import type { SimRandom } from '../kernel/sim-random.ts';

/** Bounds in microseconds. */
export interface DiskLatency {
  readonly operationMicrosMax: number;
  readonly syncMicrosMin: number;
  readonly syncMicrosMax: number;
}

/** Similar to measured disks: 0.2 to 0.4 ms for an fsync, sometimes more. */
export const ordinaryDisk: DiskLatency = {
  operationMicrosMax: 120,
  syncMicrosMin: 150,
  syncMicrosMax: 1_500,
};

/** A disk that is shared with a heavy load, or that is about to fail. */
export const slowDisk: DiskLatency = {
  operationMicrosMax: 20_000,
  syncMicrosMin: 5_000,
  syncMicrosMax: 800_000,
};

/** Draws the duration of an operation on this number of bytes. */
export function latencyMicros(
  latency: DiskLatency,
  random: SimRandom,
  operation: DiskOperation,
  bytes: number,
): number {
  if (operation === 'sync' || operation === 'syncDirectory') {
    return random.skewed(latency.syncMicrosMin, latency.syncMicrosMax);
  }
  // About a gigabyte a second, plus the fixed cost.
  return 1 + random.below(latency.operationMicrosMax) + (bytes >>> 10);
}
