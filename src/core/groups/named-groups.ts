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
import { beginsWith, keyBytes, type KeyBytes } from '../record/key-bytes.ts';
import { isLedgerKey } from '../transactions/ledger.ts';
import type { Partitioner } from '../ring/partitioner.ts';

/** The name that creates a group for each hash tag. */
export const byTag = '{}';

const [open, close, at] = [0x7b, 0x7d, 0x40];
/** Length of the longest database prefix, such as `@db15/`. */
const databaseBytesMax = 6;

/** The prefixes of all Redis databases. */
const databases = Array.from({ length: 16 }, (_, index) => (index === 0 ? '' : `@db${index}/`));

/**
 * Builds an index filter that finds the keys that still have to be migrated into the named group. Returns undefined for `{}` and the
 * catch-all group, because their keys have no common prefix.
 */
export function filterForMembers(name: string): KeyFilter | undefined {
  if (name === byTag || name === '') return undefined;
  const prefixes = databases.map((database) => new TextEncoder().encode(database + name));
  return { prefixes, hasTags: false, tokens: [] };
}

export class NamedGroups {
  readonly #isByTag: boolean;
  /** The groups that are defined by a key prefix. The longest prefix comes first, so the catch-all group comes last. */
  readonly #named: readonly {
    readonly begins: Uint8Array;
    /** The key of the group's record. */
    readonly record: Uint8Array;
  }[];

  constructor(names: readonly string[]) {
    const encoder = new TextEncoder();
    this.#isByTag = names.includes(byTag);
    this.#named = names
      .filter((name) => name !== byTag)
      .toSorted((left, right) => right.length - left.length)
      // The catch-all group's record has the key `{}`. A client key `{}` has no valid hash tag, so it is a member of that same group.
      .map((name) => ({ begins: encoder.encode(name), record: encoder.encode(name === '' ? byTag : name) }));
  }

  get isAny(): boolean {
    return this.#isByTag || this.#named.length > 0;
  }

  get hasTags(): boolean {
    return this.#isByTag;
  }

  /** The record keys of all groups except hash tag groups. */
  get namedRecords(): readonly Uint8Array[] {
    return this.#named.map(({ record }) => record);
  }

  /** Builds an index filter for the records that may contain keys with this prefix. The prefix must not be empty. */
  filterFor(prefix: Uint8Array, { tokenOf }: Partitioner): KeyFilter {
    const tag = this.#isByTag ? tagOf(keyBytes(prefix)) : undefined;
    const groups = tag === undefined ? this.namedRecords : [tag];
    const tokens = groups.map((key) => tokenOf(key));
    return { prefixes: [prefix], hasTags: this.#isByTag && tag === undefined, tokens };
  }

  /** Builds an index filter for the records that may contain expiring keys. It skips records that were written before `expiringFromMs`. */
  filterForExpiring(expiringFromMs: number, { tokenOf }: Partitioner): KeyFilter {
    const tokens = this.namedRecords.map((key) => tokenOf(key));
    return { prefixes: [], hasTags: this.#isByTag, tokens, expiringFromMs };
  }

  /** The key of the record that stores this key's group; undefined if the key is not in a group. */
  recordOf(key: KeyBytes): Uint8Array | undefined {
    return (this.#isByTag ? tagOf(key) : undefined) ?? this.#namedFor(key);
  }

  #namedFor(key: KeyBytes): Uint8Array | undefined {
    if (this.#named.length === 0 || isLedgerKey(key)) return undefined;
    const skippedBytes = databaseBytes(key);
    for (const { begins, record } of this.#named) if (beginsWith(key, begins, skippedBytes)) return record;
    return undefined;
  }
}

/** The key's hash tag: the bytes from the first `{` to the next `}`, including the braces. Undefined if the tag is missing or empty. */
function tagOf({ source, keyStart, keyLength }: KeyBytes): Uint8Array | undefined {
  const end = keyStart + keyLength;
  let start = keyStart;
  while (start < end && source[start] !== open) start++;
  let last = start + 1;
  while (last < end && source[last] !== close) last++;
  return last < end && last > start + 1 ? source.subarray(start, last + 1) : undefined;
}

/** Length of a database prefix such as `@db1/`; 0 for a key of database 0. */
function databaseBytes({ source, keyStart, keyLength }: KeyBytes): number {
  if (source[keyStart] !== at) return 0;
  const text = String.fromCharCode(
    ...source.subarray(keyStart, keyStart + Math.min(keyLength, databaseBytesMax)),
  );
  const [prefix = ''] = /^@db(?:[1-9]|1[0-5])\//.exec(text) ?? [];
  return prefix.length;
}
