import type { DiskOperation } from './disk-faults.ts';
import type { SimRandom } from '../kernel/sim-random.ts';

/** Latency bounds of a disk, in microseconds. */
export interface DiskLatency {
  readonly operationMicrosMax: number;
  readonly syncMicrosMin: number;
  readonly syncMicrosMax: number;
}

/** A typical disk, based on measurements: an fsync takes 0.2 to 0.4 ms, sometimes more. */
export const typicalDisk: DiskLatency = {
  operationMicrosMax: 120,
  syncMicrosMin: 150,
  syncMicrosMax: 1_500,
};

/** A disk that is under heavy load from other processes, or is about to fail. */
export const slowDisk: DiskLatency = {
  operationMicrosMax: 20_000,
  syncMicrosMin: 5_000,
  syncMicrosMax: 800_000,
};

/** Draws a random latency for an operation on `bytes` bytes. */
export function drawLatencyMicros(
  latency: DiskLatency,
  random: SimRandom,
  operation: DiskOperation,
  bytes: number,
): number {
  if (operation === 'sync' || operation === 'syncDirectory') {
    return random.skewed(latency.syncMicrosMin, latency.syncMicrosMax);
  }
  // A per-operation overhead, plus transfer time at about 1 GB/s.
  return 1 + random.below(latency.operationMicrosMax) + (bytes >>> 10);
}
