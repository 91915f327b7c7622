/**
 * Checks monotonic reads, in configurations in which every read quorum intersects every write quorum. A read returns a version at least as
 * new as any version that was acknowledged, or read by any client, before the read began.
 *
 * This requires a read to write its result back to a quorum before it replies (Attiya, Bar-Noy, Dolev 1995). With sloppy quorums and more
 * than N nodes, quorums may not intersect, so the checker skips those runs. A version returned by a read constrains later reads only if any
 * two read quorums also intersect (2R > N). Otherwise a read at R = 1 may return a write that no other replica has yet.
 */

import { compareDots, formatDot, type Dot } from '../../core/record/dot.ts';
import { acknowledgedDot, dotRead, isWrite, type Operation } from '../clients/history.ts';
import { byKey, type Violation } from './broken-promise.ts';
import { VersionFloor } from './version-floor.ts';

const guarantee = 'reads-never-go-back';

export function readsNeverGoBack(evidence: {
  readonly history: readonly Operation[];
  /** Whether any two read quorums share a replica. */
  readonly readQuorumsMeet: boolean;
}): Violation[] {
  const broken: Violation[] = [];
  for (const [key, operations] of byKey(evidence.history)) {
    const shown = (operation: Operation): Dot | undefined =>
      acknowledgedDot(operation) ?? (evidence.readQuorumsMeet ? dotRead(operation) : undefined);
    const known = new VersionFloor(operations, shown);
    for (const read of operations) {
      const outcome = read.end?.outcome;
      if (isWrite(read) || (outcome?.kind !== 'found' && outcome?.kind !== 'missing')) continue;
      const floor = known.before(read.startMicros);
      const seen = dotRead(read);
      if (floor === undefined || (seen !== undefined && compareDots(seen, floor.dot) >= 0)) continue;
      const message =
        `#${floor.operation.id} (${floor.operation.kind}) returned ${formatDot(floor.dot)}, but the later ` +
        `read #${read.id} at ${read.node} returned ${seen === undefined ? 'nothing' : formatDot(seen)}`;
      broken.push({ guarantee, key, message });
    }
  }
  return broken;
}
