/**
 * A key group is a set of keys that are updated atomically together. These are the possible group names, and the keys that each
 * covers:
 *
 *   {}       one group for each hash tag: `{shop}:stock` and `{shop}:sold` are in the group `{shop}`, as in a Redis Cluster
 *   bull:    one group of all keys with this prefix and no hash tag
 *   ''       one group of all other keys
 *
 * A group is stored in one record, whose key is the name of the group. That key belongs to the group too, so no other value can be
 * stored under it. The prefix of a Redis database (`SELECT`) is ignored: `@db1/{shop}:stock` is in the group `{shop}`.
 */

import type { KeyFilter } from '../key-branch.ts';
import { beginsWith, keyBytes, type KeyBytes } from '../record/key-bytes.ts';
import { tokenOf } from '../ring/token.ts';
import { isLedger } from '../transactions/ledger.ts';

/** The name that creates a group for each hash tag. */
export const byTag = '{}';

const [open, close, at] = [0x7b, 0x7d, 0x40];
/** Length of the longest database prefix, such as `@db15/`. */
const databaseBytesMax = 6;

export class NamedGroups {
  readonly #isByTag: boolean;
  /** The group of all other keys comes last. */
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
      // A tag has at least one character, so the key `{}` itself is in the group of all other keys.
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

  /** Selects the records that may hold keys with a prefix, which is not empty. */
  filterFor(prefix: Uint8Array): KeyFilter {
    const tag = this.#isByTag ? tagOf(keyBytes(prefix)) : undefined;
    const groups = tag === undefined ? this.namedRecords : [tag];
    return { prefix, hasTags: this.#isByTag && tag === undefined, tokens: groups.map((key) => tokenOf(key)) };
  }

  /** The key of the record that holds the group of a key; undefined for a key outside of all groups. */
  recordOf(key: KeyBytes): Uint8Array | undefined {
    return (this.#isByTag ? tagOf(key) : undefined) ?? this.#namedFor(key);
  }

  #namedFor(key: KeyBytes): Uint8Array | undefined {
    if (this.#named.length === 0 || isLedger(key)) return undefined;
    const skippedBytes = databaseBytes(key);
    for (const { begins, record } of this.#named) if (beginsWith(key, begins, skippedBytes)) return record;
    return undefined;
  }
}

/** The text from the first `{` to the next `}`, with both; undefined if there is nothing between them. */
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
