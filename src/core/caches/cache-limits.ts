/**
 * Cache settings. A cache is a key prefix with a cluster-wide size limit. Its least recently used keys are evicted first
 * (docs/internals/consensus.md#caches).
 */

import { hashTagGroupName, withoutDatabase } from '../groups/named-groups.ts';
import type { SiblingPrefix } from '../siblings/sibling-keys.ts';

export interface CacheLimit {
  readonly prefix: string;
  /** Limit on the total size of keys and values. Each record counts once, however many replicas it has. */
  readonly bytes: number;
}

/** The cache settings of a cluster. All nodes converge on the most recent settings. */
export interface CacheSettings {
  readonly caches: readonly CacheLimit[];
  /** Wall-clock time at which a command set the caches; 0 if they come from nodes.json. */
  readonly setAtMs: number;
}

/** Orders settings for last write wins: positive if `left` wins, negative if `right` wins. */
export function compareCacheSettings(left: CacheSettings, right: CacheSettings): number {
  const [leftJson, rightJson] = [JSON.stringify(left.caches), JSON.stringify(right.caches)];
  return left.setAtMs - right.setAtMs || (leftJson < rightJson ? -1 : Number(leftJson > rightJson));
}

/** The eviction cutoff of a cache. A key whose version has a timestamp at or before the cutoff reads as absent. */
export interface CacheCutoff {
  readonly prefix: string;
  /** The cutoff in wall-clock milliseconds; 0 if no key has been evicted. */
  readonly cutMs: number;
  /** True if the keys under this prefix are outside all caches, even if a shorter prefix is a cache. */
  readonly isApart?: boolean;
}

const cachesMax = 16;
const prefixLengthMax = 256;

/** Returns the reason why the cache settings are invalid; undefined if they are valid. */
export function validateCaches(
  caches: readonly CacheLimit[],
  settings: { readonly siblings?: readonly SiblingPrefix[]; readonly groups?: readonly string[] } = {},
): string | undefined {
  const { siblings = [], groups = [] } = settings;
  if (caches.length > cachesMax) return `there are ${caches.length} caches; at most ${cachesMax} are allowed`;
  for (const [index, { prefix, bytes }] of caches.entries()) {
    const quotedPrefix = JSON.stringify(prefix);
    if (prefix.length > prefixLengthMax || !prefix.isWellFormed())
      return `a key prefix must be valid Unicode of at most ${prefixLengthMax} characters`;
    if (!Number.isSafeInteger(bytes) || bytes < 1) return `${quotedPrefix} must have a size above 0`;
    const overlapping = caches.find(
      (candidate, otherIndex) => otherIndex !== index && prefix.startsWith(candidate.prefix),
    );
    if (overlapping !== undefined)
      return `${quotedPrefix} overlaps ${JSON.stringify(overlapping.prefix)}: remove one of them`;
    const sibling = siblings.find((candidate) => prefixesOverlap(prefix, candidate.prefix));
    if (sibling !== undefined)
      return `${quotedPrefix} has keys under ${JSON.stringify(sibling.prefix)}, which keep siblings and must not be evicted`;
    const groupProblem = explainPrefixGroup(prefix, groups);
    if (groupProblem !== undefined) return `${quotedPrefix} can evict nothing: ${groupProblem}`;
  }
  return undefined;
}

/**
 * Returns the reason why a cache can evict nothing; undefined if it can evict. New settings with such a cache are refused, but it is no
 * error in `validateCaches`, so that a node that has one still starts.
 *
 * A cutoff applies to records by their names, and a group's record has the name of the group. So the cache `{user` would match the record
 * `{user1}`, which also holds `cart:{user1}` of every database. The cache `{user1}:page:` would match no record.
 */
export function explainUnevictable(prefix: string, groups: readonly string[]): string | undefined {
  if (prefix.startsWith('@db0/')) return 'the keys of database 0 are stored without @db0/';
  // As in `findHashTag`, only the first brace can open a tag, and `{}` is none.
  if (groups.includes(hashTagGroupName) && /^[^{]*\{(?!\})/.test(prefix))
    return 'its keys have a {tag}, and are stored as one value with all other keys that have the same tag, in any database';
  return explainPrefixGroup(withoutDatabase(prefix), groups);
}

function explainPrefixGroup(prefix: string, groups: readonly string[]): string | undefined {
  const group = groups.find((name) => name !== hashTagGroupName && prefix.startsWith(name));
  if (group === undefined) return undefined;
  return `its keys are in the group ${JSON.stringify(group)}, which is stored as one value`;
}

function prefixesOverlap(left: string, right: string): boolean {
  return left.startsWith(right) || right.startsWith(left);
}
