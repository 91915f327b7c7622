/**
 * The branch of a key is its top-level prefix, up to and including the first `/` or `:`. The index stores the branch of every key, so a
 * scan by prefix reads only the keys in that prefix's branch. Examples of keys and their branches:
 *
 *   cart/1, cart/old/1    cart/
 *   @db1/cart:1           @db1/cart:     the `/` of a Redis database prefix is skipped
 *   @db1/visits           @db1/
 *   visits, cart/         none           nothing follows the separator
 */

import type { KeyBytes } from '../record/key-bytes.ts';
import type { Token } from '../ring/token.ts';

/** A filter that is evaluated on the index, without reading records. It may select extra keys, and these may differ between replicas. */
export interface KeyFilter {
  /** Selects the keys with any of these prefixes. */
  readonly prefixes: readonly Uint8Array[];
  /** Also selects every key that is a bare hash tag, such as `{shop}`. The record of such a key stores all keys that have that tag. */
  readonly hasTags: boolean;
  /** Also selects the keys with these tokens. */
  readonly tokens: readonly Token[];
  /**
   * If set, the filter also selects versions that have an expiry. It selects tombstones too, since a tombstone may have replaced such a
   * version. Versions written before this time are never selected, even if they match another field.
   */
  readonly expiringFromMs?: number | undefined;
}

export interface BranchCount {
  readonly name: Uint8Array;
  /** The number of keys in the branch, excluding deleted keys. Expired keys may be counted as long as the branch has an unexpired key. */
  readonly keys: number;
}

export interface BranchList {
  readonly branches: readonly BranchCount[];
  /** False if branches may be missing from the list. */
  readonly isComplete: boolean;
}

const [slash, colon, atSign, openBrace, closeBrace] = [0x2f, 0x3a, 0x40, 0x7b, 0x7d];

/** Length of the branch of a key; 0 if it has none. */
export function branchLength(key: KeyBytes): number {
  const databasePrefixBytes = databasePrefixLength(key);
  const end = segmentEnd(key, databasePrefixBytes);
  if (end > 0 && end < key.keyLength) return end;
  return databasePrefixBytes < key.keyLength ? databasePrefixBytes : 0;
}

/** Length of the branch of the keys that start with this prefix; 0 if those keys may be in different branches. */
export function branchLengthOfPrefix(prefix: KeyBytes): number {
  return segmentEnd(prefix, databasePrefixLength(prefix));
}

/** The position after the first separator at or after `from`; 0 if there is none. */
export function segmentEnd({ source, keyStart, keyLength }: KeyBytes, from: number): number {
  for (let index = from; index < keyLength; index++) {
    const byte = source[keyStart + index];
    if (byte === slash || byte === colon) return index + 1;
  }
  return 0;
}

/** Whether a key is a hash tag and nothing else, such as `{shop}`. */
export function isHashTag(key: KeyBytes): boolean {
  return key.source[key.keyStart] === openBrace && findClosingBrace(key) === key.keyLength - 1;
}

/** Whether this prefix can be extended to a bare hash tag, as `{sh` can to `{shop}`. */
export function isHashTagPrefix(prefix: KeyBytes): boolean {
  return prefix.source[prefix.keyStart] === openBrace && findClosingBrace(prefix) < 0;
}

function findClosingBrace({ source, keyStart, keyLength }: KeyBytes): number {
  for (let index = 0; index < keyLength; index++) if (source[keyStart + index] === closeBrace) return index;
  return -1;
}

/** Length of the key's Redis database prefix, such as `@db1/`; 0 if it has none. */
function databasePrefixLength({ source, keyStart, keyLength }: KeyBytes): number {
  if (source[keyStart] !== atSign) return 0;
  const text = String.fromCharCode(...source.subarray(keyStart, keyStart + Math.min(keyLength, 6)));
  return /^@db\d\d?\//.exec(text)?.[0].length ?? 0;
}
