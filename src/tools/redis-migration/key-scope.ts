/**
 * The keys that belong to one application: some databases, or some prefixes in them. `follow`, `export`, `import` and `restore` ignore all
 * other keys, so that applications can move into one cluster, move back, and be recovered one at a time.
 *
 * A database may have another number in the cluster than on its Redis server. The tools use the cluster's numbers throughout, and convert them
 * where they talk to the server, or read or write a file. A backup has the cluster's numbers.
 */

import { isDeepStrictEqual } from 'node:util';

import {
  databaseCount,
  databases as allDatabases,
  findDatabase,
  internalPrefix,
} from '../../redis/command/database.ts';
import { UsageFailure } from '../../program/command-failure.ts';
import { toValidStoredKey, type RedisKey } from './store-keys.ts';

/** The values of `--db` and `--prefix`. */
export interface ScopeOptions {
  readonly db?: readonly string[];
  readonly prefix?: readonly string[];
}

/** The keys with one prefix in one database of the cluster. The prefix is empty for the whole database. */
export interface ScopePart {
  readonly database: number;
  readonly prefix: Buffer;
}

export class KeyScope {
  /** All keys, even internal ones and those in databases that the cluster lacks. */
  static readonly whole = new KeyScope({}, undefined, []);

  /** The options as the user gave them. */
  readonly options: { readonly db: readonly string[]; readonly prefix: readonly string[] };
  /** The cluster's number for each database of the server; undefined for the whole server. */
  readonly databases: ReadonlyMap<number, number> | undefined;
  /** Empty for the whole server. */
  readonly parts: readonly ScopePart[];
  /** The prefixes of all parts. Empty if the scope has all keys of its databases. */
  readonly prefixes: readonly Buffer[];

  private constructor(
    { db = [], prefix = [] }: ScopeOptions,
    databases: KeyScope['databases'],
    parts: KeyScope['parts'],
  ) {
    this.options = { db, prefix };
    this.databases = databases;
    this.parts = parts;
    const texts = new Set(parts.map((part) => String(part.prefix)).filter((text) => text !== ''));
    this.prefixes = [...texts].toSorted().map((text) => Buffer.from(text));
  }

  /**
   * With `db`, each prefix applies in each database. Without it, a prefix names its database as a stored key does: `@db1/cart` is in
   * database 1, and `cart` in database 0. Throws `UsageFailure`.
   */
  static parse({ db = [], prefix = [] }: ScopeOptions): KeyScope {
    if (db.length + prefix.length === 0) return KeyScope.whole;
    // An unset variable in a script must not widen the scope.
    if (prefix.includes('')) throw new UsageFailure('--prefix must not be empty.');
    const texts = [...new Set(prefix)].toSorted();
    if (db.length === 0) {
      const parts = texts.map(parseStoredPrefix).toSorted((a, b) => a.database - b.database);
      return new KeyScope({ prefix }, new Map(parts.map(({ database }) => [database, database])), parts);
    }
    if (texts.some((text) => findDatabase(Buffer.from(text))?.index !== 0))
      throw new UsageFailure(
        'With --db, write --prefix as the application does, without a database such as @db1/.',
      );
    const pairs = db.map(parseDatabasePair).toSorted(([a], [b]) => a - b);
    const databases = new Map(pairs);
    if (new Set(databases.values()).size < pairs.length)
      throw new UsageFailure(
        '--db must not name a database twice, neither of the server nor of the cluster.',
      );
    const parts = pairs.flatMap(([, database]) =>
      (texts.length === 0 ? [''] : texts).map((text) => ({ database, prefix: Buffer.from(text) })),
    );
    return new KeyScope({ db, prefix }, databases, parts);
  }

  get isWhole(): boolean {
    return this.databases === undefined;
  }

  /** Whether the scope is in database 0 only because the user has named no database. */
  get assumesDatabaseZero(): boolean {
    return (
      !this.isWhole && this.options.db.length === 0 && this.parts.every(({ database }) => database === 0)
    );
  }

  /** A canonical text that tells scopes apart; empty for the whole server. Followers store their positions under it. */
  get id(): string {
    if (this.databases === undefined) return '';
    const lists = Array.from(this.databases.values(), (number) => {
      const texts = this.parts
        .filter(({ database }) => database === number)
        .map(({ prefix }) => String(prefix));
      return texts.includes('') ? [] : texts;
    });
    const areEqual = lists.every((list) => isDeepStrictEqual(list, lists[0]));
    return JSON.stringify([[...this.databases], areEqual ? lists[0] : lists]);
  }

  /** The arguments that give another command this scope. */
  toArguments(): readonly string[] {
    const { db, prefix } = this.options;
    return [...db.flatMap((text) => ['--db', text]), ...prefix.flatMap((text) => ['--prefix', text])];
  }

  /** Undefined if the server's database is outside the scope. */
  toClusterDatabase(serverDatabase: number): number | undefined {
    return this.databases === undefined ? serverDatabase : this.databases.get(serverDatabase);
  }

  /** Undefined if the cluster's database is outside the scope. */
  toServerDatabase(clusterDatabase: number): number | undefined {
    if (this.databases === undefined) return clusterDatabase;
    return [...this.databases].find(([, target]) => target === clusterDatabase)?.[0];
  }

  /** Renumbers a key of the server. Undefined if it is outside the scope. */
  toClusterKey<Key extends RedisKey>(serverKey: Key): Key | undefined {
    const database = this.toClusterDatabase(serverKey.database);
    return database !== undefined && this.#has({ database, key: serverKey.key })
      ? { ...serverKey, database }
      : undefined;
  }

  /** Renumbers a key of the cluster. Undefined if it is outside the scope. */
  toServerKey(clusterKey: RedisKey): RedisKey | undefined {
    const database = this.toServerDatabase(clusterKey.database);
    return database !== undefined && this.#has(clusterKey) ? { ...clusterKey, database } : undefined;
  }

  /** Whether the scope has this stored key of the cluster. An internal key needs a prefix of its own, such as `@db0/functions`. */
  hasStoredKey(storedKey: Uint8Array): boolean {
    if (this.isWhole) return true;
    const key = splitStoredKey(storedKey);
    if (key !== undefined) return this.#has(key);
    return this.parts.some(
      ({ database, prefix }) =>
        database === 0 && startsWith(prefix, internalPrefix) && startsWith(storedKey, prefix),
    );
  }

  /**
   * Renumbers a stored key of the cluster for a file. Undefined if it is outside the scope. Throws `StoreError` if its name is invalid in the
   * other database.
   */
  toServerStoredKey(storedKey: Uint8Array): Uint8Array | undefined {
    return this.#renumber(storedKey, (key) => this.toServerKey(key));
  }

  /** The inverse of `toServerStoredKey`. */
  toClusterStoredKey(storedKey: Uint8Array): Uint8Array | undefined {
    return this.#renumber(storedKey, (key) => this.toClusterKey(key));
  }

  /** A prefix of all stored keys in the scope, by which the nodes can shorten their listing. */
  get commonStoredPrefix(): string {
    const [first, ...others] = this.parts;
    if (first === undefined || others.some(({ database }) => database !== first.database)) return '';
    return `${String(allDatabases[first.database]?.prefix)}${others.length === 0 ? String(first.prefix) : ''}`;
  }

  /** Selects and renumbers the server's key counts by database. They include keys outside the prefixes. */
  toClusterCounts(serverCounts: ReadonlyMap<number, number>): ReadonlyMap<number, number> {
    return new Map(
      [...serverCounts].flatMap(([serverDatabase, count]) => {
        const database = this.toClusterDatabase(serverDatabase);
        return database === undefined ? [] : [[database, count] as const];
      }),
    );
  }

  #has({ database, key }: RedisKey): boolean {
    return (
      this.isWhole || this.parts.some((part) => part.database === database && startsWith(key, part.prefix))
    );
  }

  #renumber(storedKey: Uint8Array, convert: (key: RedisKey) => RedisKey | undefined): Uint8Array | undefined {
    const key = this.isWhole ? undefined : splitStoredKey(storedKey);
    if (key === undefined) return this.hasStoredKey(storedKey) ? storedKey : undefined;
    const converted = convert(key);
    return converted?.database === key.database ? storedKey : converted && toValidStoredKey(converted);
  }
}

/** The database of a stored key, and its name there. Undefined for an internal key. */
export function splitStoredKey(storedKey: Uint8Array): RedisKey | undefined {
  const database = findDatabase(storedKey);
  return database && { database: database.index, key: storedKey.subarray(database.prefix.length) };
}

function startsWith(key: Uint8Array, prefix: Buffer): boolean {
  return prefix.equals(key.subarray(0, prefix.length));
}

function parseStoredPrefix(text: string): ScopePart {
  if (/^@db\d*$/.test(text))
    throw new UsageFailure(
      `--prefix ${text} names no database. Write --db 1 for all of database 1, or --prefix @db1/cart for some keys.`,
    );
  const bytes = Buffer.from(text);
  const { database, key } = splitStoredKey(bytes) ?? { database: 0, key: bytes };
  return { database, prefix: Buffer.from(key) };
}

function parseDatabasePair(text: string): readonly [server: number, cluster: number] {
  const [, server, cluster = server] = /^(\d+)(?::(\d+))?$/.exec(text) ?? [];
  const pair = [Number(server), Number(cluster)] as const;
  if (pair.every((database) => database < databaseCount)) return pair;
  throw new UsageFailure(
    `--db takes a database from 0 to ${databaseCount - 1}, or a pair such as 0:3 for database 0 of Redis and database 3 of the cluster.`,
  );
}
