/**
 * Checks monotonic reads, in configurations in which every read quorum intersects every write quorum. A read returns a version at least as
 * new as any version that was acknowledged, or read by any client, before the read began.
 *
 * This requires a read to write its result back to a quorum before it replies (Attiya, Bar-Noy, Dolev 1995). With sloppy quorums and more
 * than N nodes, quorums may not intersect, so the checker skips those runs. A version returned by a read constrains later reads only if any
 * two read quorums also intersect (2R > N). Otherwise a read at R = 1 may return a write that no other replica has yet.
 */

import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import { acknowledgedDot, returnedDot, isWrite, type Operation } from '../clients/history.ts';
import { groupByKey, type Violation } from './violation.ts';
import { VersionTimeline } from './version-timeline.ts';

const guarantee = 'reads-never-go-back';

export function checkMonotonicReads(input: {
  readonly history: readonly Operation[];
  /** Whether any two read quorums share a replica. */
  readonly readQuorumsIntersect: boolean;
}): Violation[] {
  const violations: Violation[] = [];
  for (const [key, operations] of groupByKey(input.history)) {
    const observedDot = (operation: Operation): Dot | undefined =>
      acknowledgedDot(operation) ?? (input.readQuorumsIntersect ? returnedDot(operation) : undefined);
    const timeline = new VersionTimeline(operations, observedDot);
    for (const read of operations) {
      const outcome = read.end?.outcome;
      if (isWrite(read) || (outcome?.kind !== 'found' && outcome?.kind !== 'missing')) continue;
      const newest = timeline.newestBefore(read.startMicros);
      const readDot = returnedDot(read);
      if (newest === undefined || (readDot !== undefined && compareDots(readDot, newest.dot) >= 0)) continue;
      const message =
        `#${newest.operation.id} (${newest.operation.kind}) returned ${formatDot(newest.dot)}, but the later ` +
        `read #${read.id} at ${read.node} returned ${readDot === undefined ? 'nothing' : formatDot(readDot)}`;
      violations.push({ guarantee, key, message });
    }
  }
  return violations;
}
