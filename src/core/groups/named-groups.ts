/**
 * A key group is a set of keys that can be updated in one atomic operation. Groups are configured by name, in one of three forms:
 *
 *   {}       one group for each hash tag: `{shop}:stock` and `{shop}:sold` are in the group `{shop}`, as in a Redis Cluster
 *   bull:    one group of all keys with this prefix and no hash tag
 *   ''       one catch-all group of all other keys
 *
 * A group is stored in one record, whose key is the name of the group. A client may use that name as a key too. Such a key is stored inside
 * the group like any other member, so it cannot collide with the record. The key prefix that identifies a Redis database is ignored:
 * `@db1/{shop}:stock` is in the group `{shop}`.
 */

import type { KeyFilter } from '../keys/key-branch.ts';
import { startsWith, keyBytes, type KeyBytes } from '../record/key-bytes.ts';
import { isLedgerKey } from '../transactions/ledger.ts';
import type { Partitioner } from '../ring/partitioner.ts';

/** The name that creates a group for each hash tag. */
export const hashTagGroupName = '{}';

const [openBrace, closeBrace, atSign] = [0x7b, 0x7d, 0x40];
/** Length of the longest database prefix, such as `@db15/`. */
const dbPrefixBytesMax = 6;

/** The prefixes of all Redis databases. */
const databasePrefixes = Array.from({ length: 16 }, (_, index) => (index === 0 ? '' : `@db${index}/`));

/**
 * Builds an index filter that finds the keys that still have to be migrated into the named group. Returns undefined for `{}` and the
 * catch-all group, because their keys have no common prefix.
 */
export function unmigratedKeysFilter(name: string): KeyFilter | undefined {
  if (name === hashTagGroupName || name === '') return undefined;
  const prefixes = databasePrefixes.map((database) => new TextEncoder().encode(database + name));
  return { prefixes, hasTags: false, tokens: [] };
}

export class NamedGroups {
  readonly #hasTagGroups: boolean;
  /** The groups that are defined by a key prefix. The longest prefix comes first, so the catch-all group comes last. */
  readonly #prefixGroups: readonly {
    readonly prefix: Uint8Array;
    /** The key of the group's record. */
    readonly recordKey: Uint8Array;
  }[];

  constructor(names: readonly string[]) {
    const encoder = new TextEncoder();
    this.#hasTagGroups = names.includes(hashTagGroupName);
    this.#prefixGroups = names
      .filter((name) => name !== hashTagGroupName)
      .toSorted((left, right) => right.length - left.length)
      // The catch-all group's record has the key `{}`. A client key `{}` has no valid hash tag, so it is a member of that same group.
      .map((name) => ({
        prefix: encoder.encode(name),
        recordKey: encoder.encode(name === '' ? hashTagGroupName : name),
      }));
  }

  get hasGroups(): boolean {
    return this.#hasTagGroups || this.#prefixGroups.length > 0;
  }

  get hasTags(): boolean {
    return this.#hasTagGroups;
  }

  /** The record keys of all groups except hash tag groups. */
  get prefixGroupKeys(): readonly Uint8Array[] {
    return this.#prefixGroups.map(({ recordKey }) => recordKey);
  }

  /** Builds an index filter for the records that may contain keys with this prefix. The prefix must not be empty. */
  prefixFilter(prefix: Uint8Array, { tokenOf }: Partitioner): KeyFilter {
    const tag = this.#hasTagGroups ? findHashTag(keyBytes(prefix)) : undefined;
    const recordKeys = tag === undefined ? this.prefixGroupKeys : [tag];
    const tokens = recordKeys.map((key) => tokenOf(key));
    return { prefixes: [prefix], hasTags: this.#hasTagGroups && tag === undefined, tokens };
  }

  /** Builds an index filter for the records that may contain expiring keys. It skips records that were written before `expiringFromMs`. */
  expiryFilter(expiringFromMs: number, { tokenOf }: Partitioner): KeyFilter {
    const tokens = this.prefixGroupKeys.map((key) => tokenOf(key));
    return { prefixes: [], hasTags: this.#hasTagGroups, tokens, expiringFromMs };
  }

  /** The key of the record that stores this key's group; undefined if the key is not in a group. */
  recordKeyOf(key: KeyBytes): Uint8Array | undefined {
    return (this.#hasTagGroups ? findHashTag(key) : undefined) ?? this.#findPrefixGroup(key);
  }

  /** Like `recordKeyOf`, for all keys with this prefix; undefined unless they are all in one group. */
  recordKeyOfPrefix(prefix: Uint8Array): Uint8Array | undefined {
    // Unless the prefix contains a whole tag, a longer key can have any tag.
    if (this.#hasTagGroups) return findHashTag(keyBytes(prefix));
    const recordKey = this.#findPrefixGroup(keyBytes(prefix));
    const containsOtherGroup = this.#prefixGroups.some(
      (group) =>
        group.recordKey !== recordKey &&
        databasePrefixes.some((database) =>
          startsWith(keyBytes(Uint8Array.of(...new TextEncoder().encode(database), ...group.prefix)), prefix),
        ),
    );
    return containsOtherGroup ? undefined : recordKey;
  }

  #findPrefixGroup(key: KeyBytes): Uint8Array | undefined {
    if (this.#prefixGroups.length === 0 || isLedgerKey(key)) return undefined;
    const skippedBytes = databasePrefixLength(key);
    for (const { prefix, recordKey } of this.#prefixGroups)
      if (startsWith(key, prefix, skippedBytes)) return recordKey;
    return undefined;
  }
}

/** The key's hash tag: the bytes from the first `{` to the next `}`, including the braces. Undefined if the tag is missing or empty. */
export function findHashTag({ source, keyStart, keyLength }: KeyBytes): Uint8Array | undefined {
  const end = keyStart + keyLength;
  let start = keyStart;
  while (start < end && source[start] !== openBrace) start++;
  let closeIndex = start + 1;
  while (closeIndex < end && source[closeIndex] !== closeBrace) closeIndex++;
  return closeIndex < end && closeIndex > start + 1 ? source.subarray(start, closeIndex + 1) : undefined;
}

/** Length of a database prefix such as `@db1/`; 0 for a key of database 0. */
export function databasePrefixLength({ source, keyStart, keyLength }: KeyBytes): number {
  if (source[keyStart] !== atSign) return 0;
  const text = String.fromCharCode(
    ...source.subarray(keyStart, keyStart + Math.min(keyLength, dbPrefixBytesMax)),
  );
  const [prefix = ''] = /^@db(?:[1-9]|1[0-5])\//.exec(text) ?? [];
  return prefix.length;
}

/** Removes the prefix of a Redis database from a stored key. */
export function withoutDatabase(name: string): string {
  return name.replace(/^@db(?:[1-9]|1[0-5])\//, '');
}
