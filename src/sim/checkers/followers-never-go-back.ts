/**
 * Checks monotonic reads in a follower region: it may lag, but never returns an older version of a key after a newer version.
 *
 * The follower's clients only read. Once a tombstone is purged, a read returns no version at all. Such a read is valid only if the writing
 * region wrote a delete or an expiring value that is at least as new as every version read earlier.
 */

import { compareDots, formatDot } from '../../core/record/dot.ts';
import { showsDelete } from '../clients/forgotten-deletes.ts';
import { dotRead, isWrite, mintedDot, type Operation, type ReadOperation } from '../clients/history.ts';
import { byKey, type Violation } from './broken-promise.ts';

export function followersNeverGoBack(evidence: {
  readonly reads: readonly Operation[];
  /** The operations in the region that accepts writes. */
  readonly writes: readonly Operation[];
}): Violation[] {
  const deletes = byKey(evidence.writes.filter((write) => isWrite(write) && showsDelete(write)));
  return [...byKey(evidence.reads)].flatMap(([key, operations]) => {
    const reads = operations.filter((read) => !isWrite(read)).filter(hasFoundOut);
    return reads.flatMap((read) => {
      const seen = dotRead(read);
      const before = reads.find((earlier) => {
        const shown = dotRead(earlier);
        if (shown === undefined || (earlier.end?.micros ?? Infinity) > read.startMicros) return false;
        if (seen !== undefined) return compareDots(shown, seen) > 0;
        const isGone = (write: Operation): boolean => {
          const dot = isWrite(write) ? mintedDot(write) : undefined;
          return dot === undefined || compareDots(dot, shown) >= 0;
        };
        return deletes.get(key)?.some(isGone) !== true;
      });
      const shown = before && dotRead(before);
      if (before === undefined || shown === undefined) return [];
      const message =
        `read #${before.id} returned ${formatDot(shown)}, but the later read #${read.id} at ${read.node} ` +
        `returned ${seen === undefined ? 'nothing' : formatDot(seen)}`;
      return [{ guarantee: 'followers-never-go-back', key, message }];
    });
  });
}

function hasFoundOut({ end }: ReadOperation): boolean {
  return end?.outcome.kind === 'found' || end?.outcome.kind === 'missing';
}
