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
export function planWithoutCheckpoint(found: readonly SegmentName[]): RecoveryPlan {
  const keep: SegmentName[] = [];
  const remove: SegmentName[] = [];
  const newestFirst = [...found].sort(
    (left, right) => right.generation - left.generation || left.firstId - right.firstId,
  );
  for (const name of newestFirst) {
    const isReplaced = keep.some((kept) => kept.firstId <= name.firstId && name.lastId <= kept.lastId);
    (isReplaced ? remove : keep).push(name);
  }
  return { keep: inLogOrder(keep), remove };
}

/**
 * Chooses the files to keep and to remove, given the segments that a checkpoint lists. Returns undefined if a listed segment is
 * missing.
 */
export function planWithCheckpoint(
  found: readonly SegmentName[],
  listed: readonly SegmentName[],
): RecoveryPlan | undefined {
  const isFound = (name: SegmentName): boolean => found.some((other) => isSameSegment(other, name));
  if (!listed.every(isFound)) return undefined;
  const lastListedId = listed.reduce((last, name) => Math.max(last, name.lastId), 0);
  const unlisted = found.filter((name) => !listed.some((other) => isSameSegment(other, name)));
  const tail = planWithoutCheckpoint(unlisted.filter((name) => name.firstId > lastListedId));
  return {
    keep: inLogOrder([...listed, ...tail.keep]),
    remove: [...unlisted.filter((name) => name.firstId <= lastListedId), ...tail.remove],
  };
}

function inLogOrder(names: readonly SegmentName[]): SegmentName[] {
  return [...names].sort((left, right) => left.firstId - right.firstId || left.generation - right.generation);
}

function isSameSegment(left: SegmentName, right: SegmentName): boolean {
  return (
    left.firstId === right.firstId && left.lastId === right.lastId && left.generation === right.generation
  );
}
