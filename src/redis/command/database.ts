/**
 * The databases of `SELECT`, implemented as key prefixes. Key `cart` of database 1 is stored as `@db1/cart`. The HTTP API, user
 * permissions, exports and everything else use this stored name. Database 0 has no prefix: it holds all other keys, except this frontend's
 * internal keys.
 */

import { databasePrefixes, internalKeyPrefix } from '../../core/keys/database-prefixes.ts';
import { limits } from '../../core/limits.ts';
import { CommandError } from '../protocol/reply.ts';

export interface Database {
  readonly index: number;
  /** The prefix of the database's stored keys; empty for database 0. */
  readonly prefix: Buffer;
}

/** The number of databases, equal to the default in Redis. */
export const databaseCount = databasePrefixes.length;
export const databases: readonly Database[] = databasePrefixes.map((prefix, index) => ({
  index,
  prefix: Buffer.from(prefix),
}));
export const defaultDatabase: Database = { index: 0, prefix: Buffer.alloc(0) };
/** The prefix of internal keys, which belong to no database. */
export const internalPrefix = Buffer.from(internalKeyPrefix);
/** The prefixes of the stored keys that are not in database 0. */
export const reservedPrefixes: readonly Buffer[] = [
  internalPrefix,
  ...databases.slice(1).map(({ prefix }) => prefix),
];

/** Converts a key name in a database to the stored key, by adding the database's prefix. */
export function toStoredKey({ prefix }: Database, name: Uint8Array): Buffer {
  return prefix.length === 0 && Buffer.isBuffer(name) ? name : Buffer.concat([prefix, name]);
}

const prefixBytesMax = Math.max(...databases.map(({ prefix }) => prefix.length));

/** Whether a name is neither empty nor too long for a key, whichever database is selected. */
export function isValidInEveryDatabase({ length }: Uint8Array): boolean {
  return length > 0 && prefixBytesMax + length <= limits.keyBytesMax;
}

/** The length of the stored key for a name in the database with this index. */
export function measureStoredKey(name: Uint8Array, index: number): number {
  return (databases[index]?.prefix.length ?? 0) + name.length;
}

/**
 * Throws `CommandError` if a key is too long to be read in the database with this index. The store checks only the keys that an operation
 * declares, so a command that writes to another key must check it.
 */
export function checkDestinationLength(name: Uint8Array, index: number): void {
  if (measureStoredKey(name, index) > limits.keyBytesMax)
    throw new CommandError(`KEY_TOO_LARGE the destination exceeds the limit of ${limits.keyBytesMax} bytes`);
}

/** Converts a stored key to its name in a database, by removing the prefix. Returns undefined if the key is not in that database. */
export function toKeyName({ index, prefix }: Database, storedKey: Uint8Array): Uint8Array | undefined {
  if (index === 0) {
    const isInOtherDatabase =
      storedKey[0] === 0x40 &&
      reservedPrefixes.some((reservedPrefix) => startsWith(storedKey, reservedPrefix));
    return isInOtherDatabase ? undefined : storedKey;
  }
  return startsWith(storedKey, prefix) ? storedKey.subarray(prefix.length) : undefined;
}

/** The database of a stored key; undefined for an internal key of this frontend. */
export function findDatabase(storedKey: Uint8Array): Database | undefined {
  return databases.find((database) => toKeyName(database, storedKey) !== undefined);
}

function startsWith(bytes: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.every((byte, index) => bytes[index] === byte);
}
