/**
 * Checks mutual exclusion: a lock gets no second holder until the first holder releases it, or its TTL has passed since the first holder's
 * request. This holds for any clock skew, unless a clock jumps forward.
 */

import type { LockGrant } from '../clients/mixed-history.ts';
import { byKey, type Violation } from './broken-promise.ts';

/** Clocks and expiries count whole milliseconds. */
const roundingMicros = 1_000;

export function locksExclude(evidence: {
  readonly grants: readonly LockGrant[];
  /** Microseconds that a node's clock may gain each second. */
  readonly driftPerMillion: number;
}): Violation[] {
  const heldUntil = ({ startMicros, ttlMs, releasedMicros = Infinity }: LockGrant): number => {
    const ttlMicros = ttlMs * 1_000 - (ttlMs * evidence.driftPerMillion) / 1_000 - roundingMicros;
    return Math.min(startMicros + ttlMicros, releasedMicros);
  };
  return [...byKey(evidence.grants)].flatMap(([key, grants]) => {
    const ordered = grants.toSorted((left, right) => left.endMicros - right.endMicros);
    return ordered.flatMap((second, index) => {
      // A reply may be late, so the grant that was acknowledged second may have been the first.
      const first = ordered
        .slice(0, index)
        .find((other) => second.endMicros < heldUntil(other) && other.endMicros < heldUntil(second));
      if (first === undefined) return [];
      const afterMs = Math.floor((second.endMicros - first.startMicros) / 1_000);
      const message = `#${second.id} got the lock ${afterMs} ms after #${first.id} had asked for it with a TTL of ${first.ttlMs} ms`;
      return [{ guarantee: 'locks-exclude', key, message }];
    });
  });
}
