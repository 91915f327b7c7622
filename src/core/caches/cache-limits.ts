/**
 * Cache settings. A cache is a key prefix with a cluster-wide size limit. Its least recently used keys are evicted first
 * (docs/decisions/0044-a-cache-forgets-by-one-time.md).
 */

import type { SiblingPrefix } from '../siblings/sibling-keys.ts';

export interface CacheLimit {
  readonly prefix: string;
  /** Limit on keys and values together. Each record counts once, however many replicas it has. */
  readonly bytes: number;
}

/** The caches of a cluster. All nodes adopt the latest setting that any of them knows. */
export interface CacheSettings {
  readonly caches: readonly CacheLimit[];
  /** Wall milliseconds at which a command set the caches; 0 if they come from nodes.json. */
  readonly setAtMs: number;
}

/** Negative if the second setting wins, positive if the first one does. */
export function compareSettings(left: CacheSettings, right: CacheSettings): number {
  const [one, other] = [JSON.stringify(left.caches), JSON.stringify(right.caches)];
  return left.setAtMs - right.setAtMs || (one < other ? -1 : Number(one > other));
}

/** The eviction cutoff of a cache: a version with this timestamp or an earlier one reads as an absent key. */
export interface CacheCut {
  readonly prefix: string;
  /** Wall milliseconds; 0 if no key was evicted. */
  readonly cutMs: number;
  /** True if the keys under this prefix are outside all caches, even if a shorter prefix is a cache. */
  readonly isApart?: boolean;
}

const cachesMax = 16;
const prefixLengthMax = 256;

/** Why these cache settings are invalid; undefined if they are valid. */
export function problemWithCaches(
  caches: readonly CacheLimit[],
  others: { readonly siblings?: readonly SiblingPrefix[]; readonly groups?: readonly string[] } = {},
): string | undefined {
  const { siblings = [], groups = [] } = others;
  if (caches.length > cachesMax) return `there are ${caches.length}, and at most ${cachesMax} are allowed`;
  for (const [index, { prefix, bytes }] of caches.entries()) {
    const name = JSON.stringify(prefix);
    if (prefix.length > prefixLengthMax || !prefix.isWellFormed())
      return `a key prefix has at most ${prefixLengthMax} characters`;
    if (!Number.isSafeInteger(bytes) || bytes < 1) return `${name} must have a size above 0`;
    const other = caches.find((each, at) => at !== index && prefix.startsWith(each.prefix));
    if (other !== undefined) return `${name} overlaps ${JSON.stringify(other.prefix)}: leave one of them out`;
    const sibling = siblings.find((each) => overlap(prefix, each.prefix));
    if (sibling !== undefined)
      return `${name} has keys under ${JSON.stringify(sibling.prefix)}, which keep siblings: these must not get lost`;
    const group = groups.find((each) => each !== '{}' && prefix.startsWith(each));
    if (group !== undefined)
      return `${name} has keys of the group ${JSON.stringify(group)}, which is stored as one value: its keys cannot be evicted separately`;
  }
  return undefined;
}

function overlap(left: string, right: string): boolean {
  return left.startsWith(right) || right.startsWith(left);
}
