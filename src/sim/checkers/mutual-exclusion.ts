/**
 * Checks mutual exclusion: a lock is not granted again until its holder releases it or its TTL expires. The TTL is measured from the start
 * of the holder's request. This holds for any clock skew, unless a clock jumps forward.
 */

import type { LockAcquisition } from '../clients/mixed-history.ts';
import { groupByKey, type Violation } from './violation.ts';

/** Tolerance for rounding: clocks and expiry times have a resolution of one millisecond. */
const roundingMicros = 1_000;

export function checkMutualExclusion(input: {
  readonly acquisitions: readonly LockAcquisition[];
  /** The maximum drift of a node's clock, in microseconds per second. */
  readonly driftPerMillion: number;
}): Violation[] {
  const heldUntilMicros = ({ startMicros, ttlMs, releasedMicros = Infinity }: LockAcquisition): number => {
    const ttlMicros = ttlMs * 1_000 - (ttlMs * input.driftPerMillion) / 1_000 - roundingMicros;
    return Math.min(startMicros + ttlMicros, releasedMicros);
  };
  return [...groupByKey(input.acquisitions)].flatMap(([key, acquisitions]) => {
    const ordered = acquisitions.toSorted((left, right) => left.endMicros - right.endMicros);
    return ordered.flatMap((second, index) => {
      // A reply may be delayed, so the grant that was acknowledged second may have been issued first.
      const first = ordered
        .slice(0, index)
        .find(
          (other) => second.endMicros < heldUntilMicros(other) && other.endMicros < heldUntilMicros(second),
        );
      if (first === undefined) return [];
      const elapsedMs = Math.floor((second.endMicros - first.startMicros) / 1_000);
      const message = `#${second.id} acquired the lock only ${elapsedMs} ms after #${first.id} had requested it with a TTL of ${first.ttlMs} ms`;
      return [{ guarantee: 'locks-exclude', key, message }];
    });
  });
}
