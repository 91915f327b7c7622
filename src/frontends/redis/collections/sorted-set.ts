/** Operations on the members of a sorted set and their replies, shared by all sorted set commands. */

import { SortedSet, type ScoredMember } from '../../values/collections/sorted-set.ts';
import type { BinaryText } from '../../values/text-codec.ts';
import type { KeyCell } from '../key-cell.ts';
import { CommandError, nullReply, type Reply } from '../reply.ts';
import { elementReply } from './elements.ts';

/** Removing this many members from a large set takes about half a second, during which the node does nothing else. */
const removedMax = 50_000;

/** The sorted set; empty if the key does not exist. */
export function scoresOf(cell: KeyCell): SortedSet {
  return cell.as('zset') ?? new SortedSet();
}

/** `scoresOf` for a command on these members. For a large set, fetches all missing pages in one batch. */
export function scoresFor(
  cell: KeyCell,
  names: readonly BinaryText[],
  newScores: readonly number[] = [],
): SortedSet {
  const scores = scoresOf(cell);
  scores.prepare(names, newScores);
  return scores;
}

/** Removes members; returns how many existed. */
export function removeMembers(cell: KeyCell, names: readonly BinaryText[]): number {
  checkRemoval(scoresOf(cell), names.length);
  const scores = scoresFor(cell, names);
  const removed = names.filter((name) => scores.delete(name)).length;
  if (removed > 0) cell.put(scores);
  return removed;
}

/** Refuses to remove more than `removedMax` members of a large set, before they are read. */
export function checkRemoval({ isLong }: SortedSet, count: number): void {
  if (!isLong || count <= removedMax) return;
  throw new CommandError(`ERR this would remove ${count} members; remove at most ${removedMax} at once`);
}

/** Removes `count` members with the lowest scores, or with the highest, and returns them. */
export function takeMembers(cell: KeyCell, count: number, end: 'min' | 'max'): readonly ScoredMember[] {
  const scores = scoresOf(cell);
  const { size, elements } = scores;
  checkRemoval(scores, Math.min(count, size));
  const taken =
    end === 'min' ? elements.slice(0, count) : elements.slice(Math.max(0, size - count), size).toReversed();
  removeMembers(
    cell,
    taken.map(([member]) => member),
  );
  return taken;
}

/** The score of a member; -0 is shown as 0. */
export function scoreReply(score: number | undefined): Reply {
  return score === undefined ? nullReply : { kind: 'double', value: score + 0 };
}

export function scoredReply([member, score]: ScoredMember): readonly [Reply, Reply] {
  return [elementReply(member), scoreReply(score)];
}
