/** A set of keys that is defined by prefixes, such as the keys of one Redis database that a user may read. */

import { compareBytes, prefixEnd } from '../bytes/bytes.ts';
import { keyBytes, startsWith } from '../record/key-bytes.ts';
import { segmentEnd } from './key-branch.ts';

/** The keys with any of `prefixes` and none of `excludedPrefixes`. Within each list, no prefix may extend another. */
export interface KeyScope {
  readonly prefixes: readonly Uint8Array[];
  /** None of `prefixes` may extend one of these. */
  readonly excludedPrefixes: readonly Uint8Array[];
}

/** How many keys of a set are in a scope. `some` means that only the keys themselves can tell. */
export type Overlap = 'all' | 'none' | 'some';

/** The keys from `start` up to `end` (exclusive), in byte order. Without `end`, all keys from `start` on. */
export interface KeyInterval {
  readonly start: Uint8Array;
  readonly end: Uint8Array | undefined;
}

export function isInScope({ prefixes, excludedPrefixes }: KeyScope, key: Uint8Array): boolean {
  return hasAnyPrefix(key, prefixes) && !hasAnyPrefix(key, excludedPrefixes);
}

/**
 * How many keys of a branch (key-branch.ts) are in the scope. An empty `branch` stands for the keys that have none. The result does not hold
 * for a key that equals one of the scope's prefixes.
 */
export function classifyBranch({ prefixes, excludedPrefixes }: KeyScope, branch: Uint8Array): Overlap {
  const [included, excluded] = [matchBranch(branch, prefixes), matchBranch(branch, excludedPrefixes)];
  if (included === 'none' || excluded === 'all') return 'none';
  return included === 'all' && excluded === 'none' ? 'all' : 'some';
}

/** The scope as disjoint intervals, in ascending order. */
export function toKeyIntervals({ prefixes, excludedPrefixes }: KeyScope): readonly KeyInterval[] {
  const gaps = excludedPrefixes.toSorted(compareBytes);
  return prefixes.toSorted(compareBytes).flatMap((prefix) => {
    const ownGaps = gaps.filter((gap) => startsWith(keyBytes(gap), prefix));
    const ends = [...ownGaps, prefixEnd(prefix)];
    return [prefix, ...ownGaps.map(prefixEnd)].flatMap((start, index) =>
      start === undefined ? [] : [{ start, end: ends[index] }],
    );
  });
}

function matchBranch(branch: Uint8Array, prefixes: readonly Uint8Array[]): Overlap {
  if (hasAnyPrefix(branch, prefixes)) return 'all';
  // A key that extends a prefix with a separator always has a branch.
  const mayMatch = (prefix: Uint8Array): boolean =>
    branch.length === 0 ? segmentEnd(keyBytes(prefix), 0) === 0 : startsWith(keyBytes(prefix), branch);
  return prefixes.some(mayMatch) ? 'some' : 'none';
}

function hasAnyPrefix(key: Uint8Array, prefixes: readonly Uint8Array[]): boolean {
  const bytes = keyBytes(key);
  return prefixes.some((prefix) => startsWith(bytes, prefix));
}
