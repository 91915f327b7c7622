/**
 * Copies the current values of keys from a Redis server. Copying is idempotent, so it can be repeated after a restart or a lost reply.
 */

import { StoreError } from '../../core/errors.ts';
import { withRecordExpiry } from '../../values/field-expiry.ts';
import { KeyRefusedError, type RetryingClient } from '../retrying-client.ts';
import { writeVersion, type KeyVersion } from '../version-writer.ts';
import { NoSuchDatabaseError, type DatabaseClients } from './database-clients.ts';
import type { CommandSender } from './command-sender.ts';
import type { KeyScope } from './key-scope.ts';
import { parseStoredValue } from './parse-dump.ts';
import { scanServerKeys } from './scan-keys.ts';
import { countKeys, parseInfo } from './server-state.ts';
import { isStorable, toValidStoredKey, type RedisKey } from './store-keys.ts';

/** The reply to `PTTL` for a missing key. */
const missingKeyTtl = -2;

export class KeySource {
  readonly #serverClients: DatabaseClients;
  readonly #wallNow: () => number;

  /** `wallNow` is the clock from which absolute expiry times are computed. */
  constructor(server: DatabaseClients, wallNow: () => number = Date.now) {
    [this.#serverClients, this.#wallNow] = [server, wallNow];
  }

  get scope(): KeyScope {
    return this.#serverClients.scope;
  }

  /** The number of keys in each non-empty database of the scope, including the keys outside its prefixes. */
  async fetchKeyCounts(): Promise<ReadonlyMap<number, number>> {
    const info = await (await this.#serverClients.get(0)).callOrThrow('INFO', 'keyspace');
    return this.scope.toClusterCounts(parseInfo(String(info)).keyCounts);
  }

  /** The number of keys in the scope. For a scope with prefixes, this scans the server. */
  async countScopeKeys(): Promise<number> {
    const keyCounts = await this.fetchKeyCounts();
    if (this.scope.prefixes.length === 0) return countKeys(keyCounts);
    let count = 0;
    for (const database of keyCounts.keys())
      for await (const keys of scanServerKeys(this.#serverClients, database)) count += keys.length;
    return count;
  }

  /**
   * Returns those of the given keys that do not exist on the server. A key that belongs to another Redis Cluster shard does not count as
   * missing.
   */
  async findMissing(keys: readonly RedisKey[]): Promise<readonly RedisKey[]> {
    const areMissing = await Promise.all(keys.map((key) => this.#isMissing(key)));
    return keys.filter((_, index) => areMissing[index]);
  }

  /** Whether the key belongs to this server, rather than to another Redis Cluster shard. */
  async serves({ key }: RedisKey): Promise<boolean> {
    return (await this.#serverClients.getSlots()).has(key);
  }

  async #isMissing({ database, key }: RedisKey): Promise<boolean> {
    if (!(await this.serves({ database, key }))) return false;
    try {
      return (await (await this.#serverClients.get(database)).callOrThrow('EXISTS', key)) === 0;
    } catch (error) {
      if (error instanceof NoSuchDatabaseError) return true;
      throw error;
    }
  }

  /** Reads a key; `value` is undefined if the key does not exist. Throws `StoreError` if mini-dynamo does not support the value. */
  async read({ database, key }: RedisKey): Promise<KeyVersion> {
    const storedKey = toValidStoredKey({ database, key });
    const client = await this.#serverClients.get(database).catch((error: unknown) => {
      if (error instanceof NoSuchDatabaseError) return undefined;
      throw error;
    });
    if (client === undefined) return { key: storedKey, value: undefined };
    // Use `PTTL`: unlike an absolute expiry time, it is not affected by clock skew, and every Redis version supports it.
    const [dump, ttlMs] = await Promise.all([
      client.callOrThrow('DUMP', key),
      client.callOrThrow('PTTL', key),
    ]);
    if (dump === null || ttlMs === missingKeyTtl) return { key: storedKey, value: undefined };
    const expiresAtMs = Number(ttlMs) < 0 ? 0 : this.#wallNow() + Number(ttlMs);
    return { key: storedKey, ...parseStoredValue(dump), expiresAtMs };
  }
}

export interface CopyKeyOptions {
  readonly source: KeySource;
  readonly node: { readonly client: RetryingClient; readonly sender: CommandSender };
  /** Whether a key that is missing on the source server may be deleted from the cluster. */
  readonly mayRemove: () => Promise<boolean>;
}

export interface CopyOutcome {
  /** `absent`: both sides lack the key already. */
  readonly kind: 'copied' | 'deleted' | 'absent' | 'unchanged';
  /** The size of the value if it is a collection, and otherwise 0. */
  readonly collectionBytes: number;
}

/** Copies one key. Throws `KeyRefusedError` if the cluster rejects the key. */
export async function copyKey(
  { source, node, mayRemove }: CopyKeyOptions,
  redisKey: RedisKey,
): Promise<CopyOutcome> {
  const { client, sender } = node;
  const unchanged = { kind: 'unchanged', collectionBytes: 0 } as const;
  // A key with an invalid name was never copied, so nothing is left to do once the server lacks it too.
  if (!isStorable(redisKey) && (await source.findMissing([redisKey])).length > 0) return unchanged;
  const version = await mapStoreErrors(() => source.read(redisKey));
  const { key, value, contentType = '', expiresAtMs = 0 } = version;
  if (value === undefined && !(await mayRemove())) return unchanged;
  if (value !== undefined && contentType === '') {
    await sender.set(redisKey, value, expiresAtMs);
    return { kind: 'copied', collectionBytes: 0 };
  }
  const outcome = await writeVersion(client, {
    ...version,
    ...(value && withRecordExpiry({ value, contentType, expiresAtMs })),
  });
  if (value !== undefined && outcome !== 'expired') return { kind: 'copied', collectionBytes: value.length };
  const deletion = outcome === 'expired' ? await writeVersion(client, { key, value: undefined }) : outcome;
  return { kind: deletion === 'written' ? 'deleted' : 'absent', collectionBytes: 0 };
}

async function mapStoreErrors<Result>(work: () => Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof StoreError) throw new KeyRefusedError(error.message, { cause: error });
    throw error;
  }
}
