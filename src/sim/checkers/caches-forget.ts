/**
 * Checks the guarantees of caches: evicted keys do not reappear, an idle cache stays within its size limit, and keys in use are not
 * evicted.
 */

import { formatDot } from '../../core/record/dot.ts';
import { isWrite, type Operation } from '../clients/history.ts';
import type { Violation } from './broken-promise.ts';

/**
 * A cache's eviction cutoff: versions with timestamps up to `cutMs` count as evicted. From time `micros` on, every read quorum included a
 * node that knew this cutoff.
 */
export interface AgreedCut {
  readonly micros: number;
  readonly cutMs: number;
}

export function whatHasGoneStaysAway(evidence: {
  readonly history: readonly Operation[];
  /** The eviction cutoffs, in chronological order. */
  readonly cuts: readonly AgreedCut[];
  readonly isCached: (key: string) => boolean;
}): Violation[] {
  return evidence.history.flatMap((read) => {
    const outcome = read.end?.outcome;
    if (isWrite(read) || outcome?.kind !== 'found' || !evidence.isCached(read.key)) return [];
    const { dot } = outcome.version;
    const cut = evidence.cuts.findLast(({ micros }) => micros < read.startMicros);
    if (cut === undefined || dot.wallMs > cut.cutMs) return [];
    const message = `read #${read.id} at ${read.node} returned ${formatDot(dot)}, but all versions with timestamps up to ${cut.cutMs} had been evicted`;
    return [{ guarantee: 'what-has-gone-stays-away', key: read.key, message }];
  });
}

export function cachesKeepTheirSize(evidence: {
  readonly bytesMax: number;
  /** The size of the cache at the end of the run, counting one replica of each partition. */
  readonly bytes: number;
}): Violation[] {
  const { bytes, bytesMax } = evidence;
  if (bytes <= bytesMax * 1.1) return [];
  const message = `the cache still holds ${bytes} bytes, but its limit is ${bytesMax} bytes`;
  return [{ guarantee: 'caches-keep-their-size', key: undefined, message }];
}

export function usedKeysStay(evidence: {
  readonly missing: readonly string[];
  readonly isFull: boolean;
}): Violation[] {
  const broken = evidence.missing.map((key) => ({
    guarantee: 'used-keys-stay',
    key,
    message: 'the key was evicted although it was read constantly',
  }));
  if (evidence.isFull) return broken;
  return [...broken, { guarantee: 'used-keys-stay', key: undefined, message: 'the cache evicted too much' }];
}
