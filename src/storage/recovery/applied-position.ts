/** The end of the part of the log that is in the index. */

import { firstGeneration } from '../log/segment-format.ts';
import type { SegmentName } from '../log/segment-name.ts';

/** A position in the log; the index holds everything before it. */
export interface AppliedPosition {
  /** First id of the segment. */
  readonly segmentId: number;
  readonly offset: number;
  /** Number of entries in the whole log before it. */
  readonly sequence: number;
}

/** Start of the replay of a whole log. */
export const startOfLog: AppliedPosition = { segmentId: 0, offset: 0, sequence: 0 };

/**
 * Whether a whole segment is before a position. This includes a compacted segment that starts with the segment of the position,
 * because only finished segments are compacted.
 */
export function isBefore(segment: SegmentName, position: AppliedPosition): boolean {
  const isCompacted = segment.generation > firstGeneration;
  return segment.firstId < position.segmentId || (isCompacted && segment.firstId === position.segmentId);
}
