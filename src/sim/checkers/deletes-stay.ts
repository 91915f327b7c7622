/**
 * Checks that a deleted key is not resurrected. After a delete was acknowledged, or a read found the value expired, no later read returns
 * an older value. This holds long after the tombstone was purged, and also if a node with stale data rejoins.
 */

import { compareDots, formatDot } from '../../core/record/dot.ts';
import { showsDelete } from '../clients/forgotten-deletes.ts';
import { acknowledgedDot, dotRead, isWrite, type Operation } from '../clients/history.ts';
import { byKey, type Violation } from './broken-promise.ts';
import { VersionFloor } from './version-floor.ts';

const guarantee = 'deletes-stay';

export function deletesStay(evidence: {
  /** The operations of clients whose read and write quorums always intersect. */
  readonly history: readonly Operation[];
  /** Whether any two read quorums share a replica. If so, a delete that a read has observed also constrains later reads. */
  readonly readQuorumsMeet: boolean;
}): Violation[] {
  const broken: Violation[] = [];
  for (const [key, operations] of byKey(evidence.history)) {
    const known = new VersionFloor(
      operations,
      (operation) =>
        acknowledgedDot(operation) ?? (evidence.readQuorumsMeet ? dotRead(operation) : undefined),
    );
    for (const read of operations) {
      const outcome = read.end?.outcome;
      if (isWrite(read) || outcome?.kind !== 'found') continue;
      const floor = known.before(read.startMicros);
      if (floor === undefined || !showsDelete(floor.operation)) continue;
      if (compareDots(outcome.version.dot, floor.dot) >= 0) continue;
      const message =
        `#${floor.operation.id} (${floor.operation.kind}) had shown the key as deleted or expiring at ${formatDot(floor.dot)}, but ` +
        `the later read #${read.id} at ${read.node} returned ${formatDot(outcome.version.dot)}`;
      broken.push({ guarantee, key, message });
    }
  }
  return broken;
}
