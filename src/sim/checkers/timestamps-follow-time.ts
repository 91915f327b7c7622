/**
 * Checks that a replaced or deleted value stays replaced or deleted, even if clocks are wrong. If an acknowledged write began more than
 * `toleranceMicros` after another write finished, it must have the later timestamp. This holds even if the earlier write's outcome was
 * `unknown`.
 *
 * Without a causal context, the highest timestamp wins. If the earlier write had the higher timestamp, its value would eventually reappear.
 */

import { compareDots, formatDot } from '../../core/record/dot.ts';
import { acknowledgedDot, assignedDot, type Operation } from '../clients/history.ts';
import { groupByKey, type Violation } from './violation.ts';
import { VersionTimeline } from './version-timeline.ts';

const guarantee = 'stamps-follow-time';

export function checkTimestampsFollowTime(input: {
  /** Operations of a run in which a majority of the clocks is correct at any time. */
  readonly history: readonly Operation[];
  /** The maximum skew between correct clocks, plus the maximum age of a node's readings of its peers' clocks. */
  readonly toleranceMicros: number;
}): Violation[] {
  const violations: Violation[] = [];
  for (const [key, operations] of groupByKey(input.history)) {
    const timeline = new VersionTimeline(operations, assignedDot);
    for (const write of operations) {
      const dot = acknowledgedDot(write);
      const previous = timeline.newestBefore(write.startMicros - input.toleranceMicros);
      if (dot === undefined || previous === undefined || compareDots(dot, previous.dot) > 0) continue;
      const { operation } = previous;
      const message =
        `#${operation.id} got the timestamp ${formatDot(previous.dot)} from ${operation.node}, but #${write.id}, which began ` +
        `${Math.floor((write.startMicros - previous.micros) / 1_000)} ms after #${operation.id} finished, got the earlier timestamp ${formatDot(dot)}`;
      violations.push({ guarantee, key, message });
    }
  }
  return violations;
}
