import { firstGeneration } from '../log/segment-format.ts';
import type { SegmentName } from '../log/segment-name.ts';

/** A position in the log. Every entry before it has been applied to the index. */
export interface AppliedPosition {
  /** The segment's `firstId`. */
  readonly segmentId: number;
  readonly offset: number;
  /** The log sequence number: the count of entries in the whole log before this position. */
  readonly sequence: number;
}

/** The position from which the whole log is replayed. */
export const startOfLog: AppliedPosition = { segmentId: 0, offset: 0, sequence: 0 };

/**
 * Whether a segment lies entirely before a position. A compacted segment whose `firstId` equals the position's `segmentId` also counts as
 * before the position, because only sealed segments are compacted.
 */
export function isBefore(segment: SegmentName, position: AppliedPosition): boolean {
  const isCompacted = segment.generation > firstGeneration;
  return segment.firstId < position.segmentId || (isCompacted && segment.firstId === position.segmentId);
}
