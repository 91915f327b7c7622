/**
 * The users of a cluster and their permissions. A user has read or write access to certain key prefixes, or is an administrator. A user
 * who is confined to Redis databases has those prefixes in each of them, and no other key.
 *
 * A user who may write a key may read it too, since most updates return the previous value.
 *
 * Users are defined in a file. If they were stored as keys, an operator would need a quorum to log in and repair a lost quorum. All nodes
 * have the same users, so a node forwards its client's credentials to other nodes, and needs no password of its own.
 *
 * There are no deny rules, whose order would matter, and no permissions for each of the several hundred commands, as in Redis ACLs.
 */

import { equalRanges } from '../../core/bytes/bytes.ts';
import { databasePrefixes, internalKeyPrefix } from '../../core/keys/database-prefixes.ts';
import { literalPrefix } from '../../core/keys/glob.ts';
import { isAdminKey } from './admin-keys.ts';
import type { PasswordHash } from './password-hash.ts';

/** A user's entry in the users file. */
export interface UserEntry {
  readonly name: string;
  readonly password?: PasswordHash | undefined;
  /** The hash of the user's generated token; see `hashToken`. */
  readonly token?: string | undefined;
  /** `read` lists the key prefixes that the user may read, and `write` those that the user may write. The empty prefix matches all keys. */
  readonly read: readonly string[];
  readonly write: readonly string[];
  /**
   * Replaces `read` and `write`, which are then empty. Entries travel to other regions, and a node that does not know this field must
   * allow no key, rather than the prefixes in all databases.
   */
  readonly confinement?: Confinement;
  /** Prefixes of the channels to which the user may publish and subscribe; none by default. */
  readonly channels?: readonly string[];
  /** Whether the user may flush; false by default. It has no effect unless the user's `write` has the empty prefix. */
  readonly mayFlush?: boolean;
  /** Whether the user may see the nodes' statistics. */
  readonly isMonitor: boolean;
  readonly isAdmin: boolean;
}

/** The databases of a user, and the key prefixes within each. No prefix but the empty one may overlap a database's own prefix. */
export interface Confinement extends Pick<UserEntry, 'read' | 'write'> {
  readonly databases: readonly number[];
}

/** The name of the default user. If this user has no password or token, unauthenticated clients act as this user, as in Redis. */
export const defaultUser = 'default';

const [atSign, underscore] = [0x40, 0x5f];

export class User {
  readonly name: string;
  /** The databases to which the user is confined; undefined if there is no such limit. */
  readonly databases: readonly number[] | undefined;
  /** Whether the user may flush any database; see `mayFlush`. */
  readonly mayFlushAny: boolean;
  /** Whether the user may write every key of the user's databases. */
  readonly mayWriteWholeDatabases: boolean;
  readonly mayReadAll: boolean;
  readonly isMonitor: boolean;
  readonly isAdmin: boolean;
  readonly password: PasswordHash | undefined;
  readonly token: string | undefined;
  /** The user's entry without its secrets. */
  readonly rights: UserEntry;
  /** Prefixes of stored keys. The empty one may stand for database 0 alone, so ask `mayRead` before showing a key. */
  readonly readPrefixes: readonly Uint8Array[];
  readonly #writePrefixes: readonly Uint8Array[];
  /** The keys that the empty prefix matches, although they are outside the user's databases. */
  readonly #excludedPrefixes: readonly Uint8Array[];
  readonly #channelPrefixes: readonly Uint8Array[];

  constructor(entry: UserEntry) {
    const { name, password, token, read, write, channels = [], mayFlush = false, isMonitor, isAdmin } = entry;
    const encode = (prefix: string): Uint8Array => new TextEncoder().encode(prefix);
    const { confinement } = entry;
    const databases = confinement?.databases;
    const granted = isAdmin ? { read: [], write: [''] } : (confinement ?? entry);
    const toStoredPrefixes = (prefixes: readonly string[]): readonly Uint8Array[] =>
      (databases ?? [0]).flatMap((index) =>
        prefixes.map((prefix) => encode(databasePrefixes[index] + prefix)),
      );
    this.name = name;
    this.databases = databases;
    this.isMonitor = isMonitor || isAdmin;
    this.isAdmin = isAdmin;
    this.password = password;
    this.token = token;
    this.#writePrefixes = toStoredPrefixes(granted.write);
    this.readPrefixes = [...this.#writePrefixes, ...toStoredPrefixes(granted.read)];
    this.#excludedPrefixes = listExcludedPrefixes(databases).map(encode);
    this.#channelPrefixes = (isAdmin ? [''] : channels).map(encode);
    this.mayReadAll = this.mayReadPrefix(new Uint8Array());
    this.mayWriteWholeDatabases = granted.write.includes('');
    this.mayFlushAny = isAdmin || (mayFlush && this.mayWriteWholeDatabases);
    const hasSecret = password !== undefined || token !== undefined;
    // The empty placeholder token shows that the user must authenticate. No secret matches it.
    this.rights = {
      name,
      read,
      write,
      channels,
      isMonitor,
      isAdmin,
      ...(confinement && { confinement }),
      ...(mayFlush && { mayFlush }),
      ...(hasSecret ? { token: '' } : {}),
    };
  }

  /** Whether the user may read this stored key. The answer says nothing about longer keys; see `mayReadPrefix`. */
  mayRead(key: Uint8Array): boolean {
    return hasAnyPrefix(key, this.readPrefixes) && !this.#isExcluded(key);
  }

  /** Whether the user may read every stored key that has this prefix. */
  mayReadPrefix(prefix: Uint8Array): boolean {
    return (
      this.mayRead(prefix) && !this.#excludedPrefixes.some((excluded) => hasAnyPrefix(excluded, [prefix]))
    );
  }

  mayWrite(key: Uint8Array): boolean {
    return (
      hasAnyPrefix(key, this.#writePrefixes) && !this.#isExcluded(key) && (this.isAdmin || !isAdminKey(key))
    );
  }

  /** Whether the user may run `FLUSHDB` in this database or, for `all`, `FLUSHALL`. */
  mayFlush(database: number | 'all'): boolean {
    return (
      this.mayFlushAny && (database === 'all' ? this.databases === undefined : this.hasDatabase(database))
    );
  }

  /** False if the user is confined to other databases. */
  hasDatabase(index: number): boolean {
    return this.databases?.includes(index) !== false;
  }

  /** Whether the user may publish to a channel and subscribe to it. */
  mayUseChannel(channel: Uint8Array): boolean {
    return hasAnyPrefix(channel, this.#channelPrefixes) && !this.isForeignEvent(channel);
  }

  /** Whether a channel carries the keyspace notifications of a database that is not the user's. They name its keys. */
  isForeignEvent(channel: Uint8Array): boolean {
    if (this.databases === undefined || channel[0] !== underscore) return false;
    const [, index] =
      /^__key(?:space|event)@(\d+)__:/.exec(String.fromCharCode(...channel.subarray(0, 16))) ?? [];
    return index !== undefined && !this.hasDatabase(Number(index));
  }

  /** Whether the user may subscribe to a pattern. The subscriber must be spared the messages for which `isForeignEvent` is true. */
  mayUsePattern(pattern: Uint8Array): boolean {
    return hasAnyPrefix(literalPrefix(pattern), this.#channelPrefixes);
  }

  get mayWriteAny(): boolean {
    return this.#writePrefixes.length > 0;
  }

  /** Whether the user has neither a password nor a token, so that any client can act as this user. */
  get isAnonymous(): boolean {
    return this.password === undefined && this.token === undefined;
  }

  /** Whether both users have the same password and token, so that an earlier authentication stays valid. */
  hasSameSecrets(other: User): boolean {
    return this.password?.text === other.password?.text && this.token === other.token;
  }

  #isExcluded(key: Uint8Array): boolean {
    return key[0] === atSign && hasAnyPrefix(key, this.#excludedPrefixes);
  }
}

/** An immutable snapshot of all users. */
export class Users {
  readonly entries: readonly UserEntry[];
  readonly #byName: ReadonlyMap<string, User>;
  readonly #byTokenHash: ReadonlyMap<string, User>;
  /** The user for unauthenticated clients; undefined if authentication is required. */
  readonly anonymous: User | undefined;

  constructor(entries: readonly UserEntry[]) {
    this.entries = entries;
    const users = entries.map((entry) => new User(entry));
    this.#byName = new Map(users.map((user) => [user.name, user]));
    this.#byTokenHash = new Map(
      users.flatMap((user) => (user.token === undefined ? [] : [[user.token, user]])),
    );
    const user = this.findByName(defaultUser);
    this.anonymous = user?.isAnonymous === true ? user : undefined;
  }

  findByName(name: string): User | undefined {
    return this.#byName.get(name);
  }

  findByTokenHash(hash: string): User | undefined {
    return this.#byTokenHash.get(hash);
  }

  /**
   * Returns the current entry of a user who authenticated earlier; undefined if the user was removed or their password or token has
   * changed.
   */
  findCurrent(user: User): User | undefined {
    const current = this.#byName.get(user.name);
    return current === user || current?.hasSameSecrets(user) === true ? current : undefined;
  }
}

function listExcludedPrefixes(databases: readonly number[] | undefined): readonly string[] {
  if (databases?.includes(0) !== true) return [];
  return [internalKeyPrefix, ...databasePrefixes.filter((_, index) => !databases.includes(index))];
}

function hasAnyPrefix(key: Uint8Array, prefixes: readonly Uint8Array[]): boolean {
  return prefixes.some(
    (prefix) => prefix.length <= key.length && equalRanges(key, 0, prefix, 0, prefix.length),
  );
}
