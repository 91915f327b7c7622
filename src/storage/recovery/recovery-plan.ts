/**
 * Decides which files in the folder belong to the log. Pure.
 *
 * The output of a compaction stays beside its input files until a checkpoint lists it, so a crash may leave both. With a
 * checkpoint, the log is exactly the files that it lists and the files written after them. An unlisted output is deleted, and the
 * compaction done again. Without a checkpoint the higher generation of a range wins, because an output is complete before it gets
 * its name.
 */

import type { SegmentName } from '../log/segment-name.ts';

export interface RecoveryPlan {
  /** In log order. */
  readonly keep: readonly SegmentName[];
  readonly remove: readonly SegmentName[];
}

/** The plan without a checkpoint. */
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

/** The plan with a checkpoint; undefined if one of its files is missing. */
export function planWithCheckpoint(
  found: readonly SegmentName[],
  named: readonly SegmentName[],
): RecoveryPlan | undefined {
  const isFound = (name: SegmentName): boolean => found.some((other) => isSame(other, name));
  if (!named.every(isFound)) return undefined;
  const lastNamed = named.reduce((last, name) => Math.max(last, name.lastId), 0);
  const unnamed = found.filter((name) => !named.some((other) => isSame(other, name)));
  const tail = planWithoutCheckpoint(unnamed.filter((name) => name.firstId > lastNamed));
  return {
    keep: inLogOrder([...named, ...tail.keep]),
    remove: [...unnamed.filter((name) => name.firstId <= lastNamed), ...tail.remove],
  };
}

function inLogOrder(names: readonly SegmentName[]): SegmentName[] {
  return [...names].sort((left, right) => left.firstId - right.firstId || left.generation - right.generation);
}

function isSame(left: SegmentName, right: SegmentName): boolean {
  return (
    left.firstId === right.firstId && left.lastId === right.lastId && left.generation === right.generation
  );
}
