/**
 * Checks monotonic reads in a follower region: it may lag, but never returns an older version of a key after a newer version.
 *
 * The follower's clients only read. Once a tombstone is purged, a read returns no version at all. Such a read is valid only if the writing
 * region wrote a delete or an expiring value that is at least as new as every version read earlier.
 */

import { compareDots, formatDot } from '../../core/record/dot.ts';
import { isDeleteOrExpiring } from '../clients/purged-deletes.ts';
import { returnedDot, isWrite, assignedDot, type Operation, type ReadOperation } from '../clients/history.ts';
import { groupByKey, type Violation } from './violation.ts';

export function checkFollowerMonotonicReads(input: {
  readonly reads: readonly Operation[];
  /** The operations in the region that accepts writes. */
  readonly writes: readonly Operation[];
}): Violation[] {
  const deletes = groupByKey(input.writes.filter((write) => isWrite(write) && isDeleteOrExpiring(write)));
  return [...groupByKey(input.reads)].flatMap(([key, operations]) => {
    const reads = operations.filter((read) => !isWrite(read)).filter(hasResult);
    return reads.flatMap((read) => {
      const readDot = returnedDot(read);
      const newerRead = reads.find((earlier) => {
        const earlierDot = returnedDot(earlier);
        if (earlierDot === undefined || (earlier.end?.micros ?? Infinity) > read.startMicros) return false;
        if (readDot !== undefined) return compareDots(earlierDot, readDot) > 0;
        const mayHaveDeleted = (write: Operation): boolean => {
          const dot = isWrite(write) ? assignedDot(write) : undefined;
          return dot === undefined || compareDots(dot, earlierDot) >= 0;
        };
        return deletes.get(key)?.some(mayHaveDeleted) !== true;
      });
      const earlierDot = newerRead && returnedDot(newerRead);
      if (newerRead === undefined || earlierDot === undefined) return [];
      const message =
        `read #${newerRead.id} returned ${formatDot(earlierDot)}, but the later read #${read.id} at ${read.node} ` +
        `returned ${readDot === undefined ? 'nothing' : formatDot(readDot)}`;
      return [{ guarantee: 'followers-never-go-back', key, message }];
    });
  });
}

function hasResult({ end }: ReadOperation): boolean {
  return end?.outcome.kind === 'found' || end?.outcome.kind === 'missing';
}
