/**
 * Checks the guarantees of caches: evicted keys do not reappear, an idle cache stays within its size limit, and keys in use are not
 * evicted.
 */

import { formatDot } from '../../core/record/dot.ts';
import { isWrite, type Operation } from '../clients/history.ts';
import type { Violation } from './violation.ts';

/**
 * A cache's eviction cutoff: versions with timestamps up to `cutoffMs` count as evicted. From time `micros` on, every read quorum included a
 * node that knew this cutoff.
 */
export interface EvictionCutoff {
  readonly micros: number;
  readonly cutoffMs: number;
}

export function checkEvictedKeysStayEvicted(input: {
  readonly history: readonly Operation[];
  /** The eviction cutoffs, in chronological order. */
  readonly cutoffs: readonly EvictionCutoff[];
  readonly isCached: (key: string) => boolean;
}): Violation[] {
  return input.history.flatMap((read) => {
    const outcome = read.end?.outcome;
    if (isWrite(read) || outcome?.kind !== 'found' || !input.isCached(read.key)) return [];
    const { dot } = outcome.version;
    const cutoff = input.cutoffs.findLast(({ micros }) => micros < read.startMicros);
    if (cutoff === undefined || dot.wallMs > cutoff.cutoffMs) return [];
    const message = `read #${read.id} at ${read.node} returned ${formatDot(dot)}, but all versions with timestamps up to ${cutoff.cutoffMs} had been evicted`;
    return [{ guarantee: 'what-has-gone-stays-away', key: read.key, message }];
  });
}

export function checkCacheSize(input: {
  readonly bytesMax: number;
  /** The size of the cache at the end of the run, counting one replica of each partition. */
  readonly bytes: number;
}): Violation[] {
  const { bytes, bytesMax } = input;
  if (bytes <= bytesMax * 1.1) return [];
  const message = `the cache still holds ${bytes} bytes, but its limit is ${bytesMax} bytes`;
  return [{ guarantee: 'caches-keep-their-size', key: undefined, message }];
}

export function checkHotKeysRetained(input: {
  readonly missingKeys: readonly string[];
  readonly isFull: boolean;
}): Violation[] {
  const violations = input.missingKeys.map((key) => ({
    guarantee: 'used-keys-stay',
    key,
    message: 'the key was evicted although it was read constantly',
  }));
  if (input.isFull) return violations;
  return [
    ...violations,
    { guarantee: 'used-keys-stay', key: undefined, message: 'the cache evicted too much' },
  ];
}
