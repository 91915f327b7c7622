/**
 * Checks that a replaced or deleted value stays replaced or deleted, even if clocks are wrong. If an acknowledged write began more than
 * `toleranceMicros` after another write finished, it must have the later timestamp. This holds even if the earlier write's outcome was
 * `unknown`.
 *
 * Without a causal context, the highest timestamp wins. If the earlier write had the higher timestamp, its value would eventually reappear.
 */

import { compareDots, formatDot } from '../../core/record/dot.ts';
import { acknowledgedDot, mintedDot, type Operation } from '../clients/history.ts';
import { byKey, type Violation } from './broken-promise.ts';
import { VersionFloor } from './version-floor.ts';

const guarantee = 'stamps-follow-time';

export function stampsFollowTime(evidence: {
  /** Operations of a run in which a majority of the clocks is correct at any time. */
  readonly history: readonly Operation[];
  /** The maximum skew between correct clocks, plus the maximum age of a node's readings of its peers' clocks. */
  readonly toleranceMicros: number;
}): Violation[] {
  const broken: Violation[] = [];
  for (const [key, operations] of byKey(evidence.history)) {
    const floor = new VersionFloor(operations, mintedDot);
    for (const write of operations) {
      const dot = acknowledgedDot(write);
      const before = floor.before(write.startMicros - evidence.toleranceMicros);
      if (dot === undefined || before === undefined || compareDots(dot, before.dot) > 0) continue;
      const { operation } = before;
      const message =
        `#${operation.id} got the timestamp ${formatDot(before.dot)} from ${operation.node}, but #${write.id}, which began ` +
        `${Math.floor((write.startMicros - before.micros) / 1_000)} ms after #${operation.id} finished, got the earlier timestamp ${formatDot(dot)}`;
      broken.push({ guarantee, key, message });
    }
  }
  return broken;
}
