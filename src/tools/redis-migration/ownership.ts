/**
 * Tracks which keys and function libraries of the cluster the follower may replace or delete: those that it has put there, and those that
 * were equal on the server. All others are foreign (collisions.ts). Another application can create a key at any time, so each key is looked
 * up in the cluster before the follower creates it. The lookup and the write are two requests, and a key created between them is not noticed.
 * Ownership outlasts a run (ownership-log.ts).
 */

import { KeyRefusedError } from '../retrying-client.ts';
import { UnconfirmedLossError, type Sides } from './collisions.ts';
import { findConflict } from './compare-stores.ts';
import { fetchLibraries } from './function-libraries.ts';
import { hashKey, KeyHashSet } from './key-hash-set.ts';
import { KeySource } from './key-source.ts';
import { SlotMigrationError } from './redis-client.ts';
import { encodeKeyId, formatKey, isStorable, type RedisKey } from './store-keys.ts';

export interface OwnershipOptions extends Sides {
  /** The name of the server in messages. */
  readonly serverName: string;
  readonly deleteExtra: boolean;
  readonly acceptLoss: boolean;
}

export class Ownership {
  /** The foreign keys that this run has found, by `encodeKeyId`. */
  readonly #foreignIds = new Set<string>();
  /** The keys that this run may write without a lookup. Keys of an earlier run are added when they are first met. */
  readonly #checkedKeys = new KeyHashSet();
  /** The names of the function libraries that this run or an earlier one has copied. */
  readonly ownLibraries = new Set<string>();
  readonly #options: OwnershipOptions;

  constructor(options: OwnershipOptions) {
    this.#options = options;
  }

  /** Takes over the function libraries that an earlier run has copied. */
  inheritLibraries(): void {
    for (const name of this.#options.checkpointStore.copiedLibraries) this.ownLibraries.add(name);
  }

  /** Whether this run has written the key, or has found that it may. */
  isOwn(key: RedisKey): boolean {
    return this.#checkedKeys.has(hashKey(key));
  }

  isKnownForeign(key: RedisKey): boolean {
    return this.#foreignIds.has(encodeKeyId(key));
  }

  markOwn(key: RedisKey): void {
    this.#checkedKeys.add(hashKey(key));
    this.#options.checkpointStore.ownershipLog.add(key);
  }

  markForeign(key: RedisKey): void {
    this.#foreignIds.add(encodeKeyId(key));
    this.release(key);
  }

  /** Gives up a key, so that another application can create it. */
  release(key: RedisKey): void {
    this.releaseHash(hashKey(key));
  }

  releaseHash(hash: number): void {
    this.#checkedKeys.delete(hash);
    this.#options.checkpointStore.ownershipLog.delete(hash);
  }

  /** Gives up a key that was claimed, unless the cluster has it. */
  async releaseIfMissing(key: RedisKey): Promise<void> {
    if (!this.isOwn(key)) return;
    const { missing } = await this.#options.checkpointStore.findDivergedKeys([key]);
    if (missing.length > 0) this.release(key);
  }

  /** Must precede every write or delete of a key. Throws `KeyRefusedError` if the key is foreign, or `SlotMigrationError`. */
  async claim(key: RedisKey): Promise<void> {
    const { server, acceptLoss, checkpointStore } = this.#options;
    if (!(await server.getSlots()).has(key.key))
      throw new SlotMigrationError(`${formatKey(key)} has arrived from another shard`);
    if (!isStorable(key) || this.isOwn(key)) return;
    if (!acceptLoss && (this.isKnownForeign(key) || (await this.#isForeign(key)))) {
      this.markForeign(key);
      throw new KeyRefusedError(
        'the cluster has a key of this name that follow has not written; --accept-loss replaces it',
      );
    }
    checkpointStore.ownershipLog.add(key);
    await checkpointStore.ownershipLog.flush();
    this.markOwn(key);
  }

  async #isForeign(key: RedisKey): Promise<boolean> {
    const { server, node, checkpointStore } = this.#options;
    if ((await node.sender.runIdempotent(key.database, 'EXISTS', key.key)) === 0) return false;
    if ((await checkpointStore.selectForeign([key])).length === 0) return false;
    const conflict = await findConflict(key, { source: new KeySource(server), cluster: node });
    return conflict === 'extra' || conflict === 'collision';
  }

  /**
   * Throws `UnconfirmedLossError` if copying the server's function libraries would replace or delete a foreign one. Returns the names of
   * the server's libraries.
   */
  async checkLibraries(): Promise<readonly string[]> {
    const { server, node, serverName, deleteExtra, acceptLoss } = this.#options;
    const onServer = await fetchLibraries(server);
    const inCluster = await node.withFailover(({ redisClients }) => fetchLibraries(redisClients));
    for (const name of this.ownLibraries) if (!inCluster.has(name)) this.ownLibraries.delete(name);
    for (const [name, code] of inCluster) {
      if (onServer.get(name) === code) this.ownLibraries.add(name);
      if (!this.ownLibraries.has(name) && (onServer.has(name) || deleteExtra) && !acceptLoss)
        throw new UnconfirmedLossError(
          `The cluster has a function library ${JSON.stringify(name)}, which is different or missing on ${serverName}.`,
        );
    }
    return [...onServer.keys()];
  }
}
