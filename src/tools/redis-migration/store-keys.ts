/** Maps Redis keys to mini-dynamo keys. Keys outside database 0 get a prefix. */

import { StoreError } from '../../core/errors.ts';
import { limits } from '../../core/limits.ts';
import {
  databases,
  defaultDatabase,
  toKeyName,
  toStoredKey,
} from '../../frontends/redis/databases/database.ts';
import { withRecordExpiry } from '../../frontends/values/field-expiry.ts';
import { toPropertyName } from '../../frontends/values/json-key.ts';
import type { KeyVersion } from '../version-writer.ts';
import type { SnapshotEntry } from './snapshot.ts';

export interface RedisKey {
  readonly database: number;
  readonly key: Uint8Array;
}

const shownBytesMax = 200;

/** The name of a key in messages. */
export function shownKeyOf({ database, key }: RedisKey): string {
  const name =
    JSON.stringify(toPropertyName(key.subarray(0, shownBytesMax))) + (key.length > shownBytesMax ? '…' : '');
  return database === 0 ? name : `${name} in database ${database}`;
}

/** Returns the key under which a Redis key is stored. Throws `StoreError` if the key is invalid in mini-dynamo. */
export function storeKeyOf({ database, key }: RedisKey): Buffer {
  const found = databases[database];
  if (found === undefined) throw refused(`only databases 0 to ${databases.length - 1} are supported`);
  const stored = toStoredKey(found, key);
  if (stored.length > limits.keyBytesMax)
    throw refused(`the key has ${stored.length} bytes; the maximum is ${limits.keyBytesMax}`);
  if (key.length === 0) throw refused('the key is empty');
  if (found === defaultDatabase && toKeyName(found, key) === undefined)
    throw refused('the key has a reserved prefix, which cannot be used in database 0');
  return stored;
}

/** Whether a Redis key is valid in mini-dynamo. */
export function isStorable(key: RedisKey): boolean {
  try {
    return storeKeyOf(key).length > 0;
  } catch (error) {
    if (error instanceof StoreError) return false;
    throw error;
  }
}

/** Converts a snapshot entry to a write. Throws `StoreError` if mini-dynamo cannot store the entry. */
export function versionOfEntry(entry: SnapshotEntry): KeyVersion {
  const key = storeKeyOf(entry);
  if ('reason' in entry) throw refused(entry.reason);
  const { stored, first, expiresAtMs, lastFieldMs } = entry;
  const whole = { ...stored, expiresAtMs };
  return { key, first, ...(lastFieldMs === undefined ? whole : withRecordExpiry(whole, lastFieldMs)) };
}

function refused(reason: string): StoreError {
  return new StoreError('BAD_REQUEST', reason);
}

/** A pseudo-key for all Redis function libraries, so that they can be queued and copied like a key. */
export const libraries = 'The libraries of functions';
export type CopiedKey = RedisKey | typeof libraries;

/** Returns a string that uniquely identifies a key, including binary keys. */
export function nameOfKey(copied: CopiedKey): string {
  return copied === libraries
    ? libraries
    : `${copied.database}/${Buffer.from(copied.key).toString('latin1')}`;
}

export function keyOfName(name: string): CopiedKey {
  if (name === libraries) return libraries;
  const slash = name.indexOf('/');
  return { database: Number(name.slice(0, slash)), key: Buffer.from(name.slice(slash + 1), 'latin1') };
}

/** Formats a result of `nameOfKey` for messages. */
export function shownNameOf(name: string): string {
  const key = keyOfName(name);
  return key === libraries ? 'Function libraries' : shownKeyOf(key);
}
