/**
 * Decides which segment files on disk belong to the log. Performs no I/O.
 *
 * The input files of a compaction are kept until a checkpoint lists its output, so a crash may leave both on disk.
 *
 * - If there is a checkpoint, the log consists of the files that it lists and the files written after them. An unlisted compaction output
 *   is deleted, and the compaction is repeated later.
 * - If there is no checkpoint and two files cover the same segment ids, the file with the higher generation (the output) wins. This is safe
 *   because an output is renamed into place only when it is complete.
 */

import type { SegmentName } from '../log/segment-name.ts';

export interface RecoveryPlan {
  /** The segments that make up the log, in log order. */
  readonly keep: readonly SegmentName[];
  readonly remove: readonly SegmentName[];
}

/** Chooses the files to keep and to remove when there is no usable checkpoint. */
export function planWithoutCheckpoint(filesOnDisk: readonly SegmentName[]): RecoveryPlan {
  const keep: SegmentName[] = [];
  const remove: SegmentName[] = [];
  const newestFirst = [...filesOnDisk].sort(
    (left, right) => right.generation - left.generation || left.firstId - right.firstId,
  );
  for (const name of newestFirst) {
    const isReplaced = keep.some((other) => other.firstId <= name.firstId && name.lastId <= other.lastId);
    (isReplaced ? remove : keep).push(name);
  }
  return { keep: sortInLogOrder(keep), remove };
}

/**
 * Chooses the files to keep and to remove, given the segments that a checkpoint lists. Returns undefined if a listed segment is
 * missing.
 */
export function planWithCheckpoint(
  filesOnDisk: readonly SegmentName[],
  checkpointSegments: readonly SegmentName[],
): RecoveryPlan | undefined {
  const isOnDisk = (name: SegmentName): boolean => filesOnDisk.some((other) => isSameSegment(other, name));
  if (!checkpointSegments.every(isOnDisk)) return undefined;
  const lastListedId = checkpointSegments.reduce((last, name) => Math.max(last, name.lastId), 0);
  const unlistedSegments = filesOnDisk.filter(
    (name) => !checkpointSegments.some((other) => isSameSegment(other, name)),
  );
  const tail = planWithoutCheckpoint(unlistedSegments.filter((name) => name.firstId > lastListedId));
  return {
    keep: sortInLogOrder([...checkpointSegments, ...tail.keep]),
    remove: [...unlistedSegments.filter((name) => name.firstId <= lastListedId), ...tail.remove],
  };
}

function sortInLogOrder(names: readonly SegmentName[]): SegmentName[] {
  return [...names].sort((left, right) => left.firstId - right.firstId || left.generation - right.generation);
}

function isSameSegment(left: SegmentName, right: SegmentName): boolean {
  return (
    left.firstId === right.firstId && left.lastId === right.lastId && left.generation === right.generation
  );
}
