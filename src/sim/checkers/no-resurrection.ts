/**
 * Checks that a deleted key is not resurrected. After a delete was acknowledged, or a read found the value expired, no later read returns
 * an older value. This holds long after the tombstone was purged, and also if a node with stale data rejoins.
 */

import { compareDots, formatDot } from '../../core/record/dot.ts';
import { isDeleteOrExpiring } from '../clients/purged-deletes.ts';
import { acknowledgedDot, returnedDot, isWrite, type Operation } from '../clients/history.ts';
import { groupByKey, type Violation } from './violation.ts';
import { VersionTimeline } from './version-timeline.ts';

const guarantee = 'deletes-stay';

export function checkNoResurrection(input: {
  /** The operations of clients whose read and write quorums always intersect. */
  readonly history: readonly Operation[];
  /** Whether any two read quorums share a replica. If so, a delete that a read has observed also constrains later reads. */
  readonly readQuorumsIntersect: boolean;
}): Violation[] {
  const violations: Violation[] = [];
  for (const [key, operations] of groupByKey(input.history)) {
    const timeline = new VersionTimeline(
      operations,
      (operation) =>
        acknowledgedDot(operation) ?? (input.readQuorumsIntersect ? returnedDot(operation) : undefined),
    );
    for (const read of operations) {
      const outcome = read.end?.outcome;
      if (isWrite(read) || outcome?.kind !== 'found') continue;
      const newest = timeline.newestBefore(read.startMicros);
      if (newest === undefined || !isDeleteOrExpiring(newest.operation)) continue;
      if (compareDots(outcome.version.dot, newest.dot) >= 0) continue;
      const message =
        `#${newest.operation.id} (${newest.operation.kind}) had shown the key as deleted or expiring at ${formatDot(newest.dot)}, but ` +
        `the later read #${read.id} at ${read.node} returned ${formatDot(outcome.version.dot)}`;
      violations.push({ guarantee, key, message });
    }
  }
  return violations;
}
