/** The keys that `restore --as-of` sets back. */

import { databasePrefixes } from '../../../core/keys/database-prefixes.ts';
import type { Dot } from '../../../core/record/dot.ts';
import { keyBytes } from '../../../core/record/key-bytes.ts';
import { isInternalKey, isLedgerKey } from '../../../core/transactions/ledger.ts';
import { findDatabase } from '../../../redis/command/database.ts';
import type { KeyScope } from '../../redis-migration/key-scope.ts';
import type { KeyList } from '../key-list.ts';
import { KeySelection } from '../key-selection.ts';

export interface PastScope {
  /** Prefixes of stored keys that cover the scope. The empty one is that of database 0. */
  readonly prefixes: readonly string[];
  has(key: Uint8Array): boolean;
  /** Only for a list: the versions that a key may have if it is to be written. With none, it must be missing. */
  readonly versionsOf?: (key: Uint8Array) => readonly Dot[];
  /** Remembers which options match a key, for `listUnmatched`. */
  markFound(key: Uint8Array): void;
  listUnmatched(): readonly string[];
}

/** Without keys and a scope, it has all databases. An internal key, such as `@db0/functions`, must be named. */
export function selectScope(scope: KeyScope, keys: readonly string[] | undefined): PastScope {
  const selection = new KeySelection({ keys, scope });
  const isAll = scope.isWhole && keys === undefined;
  // Keys narrow the databases of `--db`, but add to the prefixes.
  const parts = scope.parts.filter(({ prefix }) => keys === undefined || prefix.length > 0);
  const prefixes = parts.map(
    ({ database, prefix }) => `${databasePrefixes[database] ?? ''}${String(prefix)}`,
  );
  return {
    prefixes: isAll ? databasePrefixes : [...prefixes, ...findCommonPrefixes(selection.storedKeys)],
    has: (key) => (isAll ? !isInternalKey(keyBytes(key)) : !isLedgerKey(keyBytes(key)) && selection.has(key)),
    markFound: (key) => selection.markFound(key),
    listUnmatched: () => selection.listUnmatched(),
  };
}

export function selectListedKeys(list: KeyList): PastScope {
  const unmatched = new Map(list.remaining.map(({ key }) => [Buffer.from(key).toString('latin1'), key]));
  return {
    prefixes: findCommonPrefixes(list.remaining.map(({ key }) => key)),
    has: (key) => list.has(key) && !isLedgerKey(keyBytes(key)),
    versionsOf: (key) => list.get(key)?.versions ?? [],
    markFound: (key) => void unmatched.delete(Buffer.from(key).toString('latin1')),
    listUnmatched: () => Array.from(unmatched.values(), (key) => JSON.stringify(Buffer.from(key).toString())),
  };
}

/** For each database of the keys, their longest common prefix of ASCII characters. */
function findCommonPrefixes(keys: readonly Uint8Array[]): readonly string[] {
  return Array.from(Map.groupBy(keys, findDatabase).values(), ([first = new Uint8Array(0), ...others]) => {
    const end = first.findIndex((byte, index) => byte >= 0x80 || others.some((key) => key[index] !== byte));
    return Buffer.from(first.subarray(0, end < 0 ? undefined : end)).toString();
  });
}
