/** Helpers that the sorted set commands share: reading members, removing members and building replies. */

import { SortedSet, type ScoredMember } from '../../values/collections/sorted-set.ts';
import type { BinaryText } from '../../values/text-codec.ts';
import type { KeyHandle } from '../engine/key-handle.ts';
import { CommandError, nullReply, OperationAbortedError, type Reply } from '../protocol/reply.ts';
import { elementReply, lazyReply } from './elements.ts';

/** Maximum members that one command may remove from a large sorted set. Removing this many blocks the node for about half a second. */
const removalCountMax = 50_000;

/** Returns the key's sorted set, or an empty one if the key does not exist. */
export function getSortedSet(handle: KeyHandle): SortedSet {
  return handle.as('zset') ?? new SortedSet();
}

/** Like `getSortedSet`, but also prefetches the named members. For a large sorted set, their B+tree pages are fetched in one batch. */
export function prefetchSortedSet(
  handle: KeyHandle,
  names: readonly BinaryText[],
  newScores: readonly number[] = [],
): SortedSet {
  const zset = getSortedSet(handle);
  zset.prefetch(names, newScores);
  return zset;
}

/** Removes members; returns how many existed. */
export function removeMembers(handle: KeyHandle, names: readonly BinaryText[]): number {
  checkRemovalLimit(getSortedSet(handle), names.length);
  const zset = prefetchSortedSet(handle, names);
  const removedCount = names.filter((name) => zset.delete(name)).length;
  if (removedCount > 0) handle.put(zset);
  return removedCount;
}

/** Aborts the operation if more than `removalCountMax` members would be removed from a large sorted set. Call it before reading the members. */
export function checkRemovalLimit({ isLarge }: SortedSet, count: number): void {
  if (!isLarge || count <= removalCountMax) return;
  throw new OperationAbortedError(
    new CommandError(`ERR cannot remove ${count} members in one command; the limit is ${removalCountMax}`),
  );
}

/** Removes and returns up to `count` members with the lowest (`min`) or highest (`max`) scores. */
export function popSortedMembers(
  handle: KeyHandle,
  count: number,
  end: 'min' | 'max',
): readonly ScoredMember[] {
  const zset = getSortedSet(handle);
  const { size, elements } = zset;
  checkRemovalLimit(zset, Math.min(count, size));
  const popped =
    end === 'min' ? elements.slice(0, count) : elements.slice(Math.max(0, size - count), size).toReversed();
  removeMembers(
    handle,
    popped.map(([member]) => member),
  );
  return popped;
}

/** The reply for a member's score, or null if the member is missing. -0 is returned as 0. */
export function scoreReply(score: number | undefined): Reply {
  return score === undefined ? nullReply : { kind: 'double', value: score + 0 };
}

export function scoredMemberReplies([member, score]: ScoredMember): readonly [Reply, Reply] {
  return [elementReply(member), scoreReply(score)];
}

/** A lazy reply that lists members, with or without their scores. */
export function membersReply(
  members: Iterable<ScoredMember>,
  { withScores, expectedBytes }: { readonly withScores: boolean; readonly expectedBytes: number },
): Reply {
  if (withScores) return lazyReply('pairs', members, scoredMemberReplies, expectedBytes);
  return lazyReply('array', members, ([member]) => elementReply(member), expectedBytes);
}
