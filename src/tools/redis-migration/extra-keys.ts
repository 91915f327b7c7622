/**
 * Finds extra keys: keys that exist in the cluster but not on the source Redis server. The cluster may hold the last copy of such a key:
 * the server may have been flushed, replaced, or restarted empty or from an old snapshot. So if there are too many extra keys for ordinary
 * deletes to explain, the user must confirm their deletion. A foreign key (collisions.ts) is never deleted or replaced without confirmation.
 */

import { printDiagnostic } from '../../program/terminal.ts';
import { formatKeyList, scopeAdvice, selectConflicts, UnconfirmedLossError } from './collisions.ts';
import { hashKey } from './key-hash-set.ts';
import type { KeySource } from './key-source.ts';
import type { Ownership, OwnershipOptions } from './ownership.ts';
import { scanClusterKeys } from './scan-keys.ts';
import { formatKey, type RedisKey } from './store-keys.ts';

export interface ExtraKeyFinderOptions extends OwnershipOptions {
  readonly source: KeySource;
  readonly ownership: Ownership;
}

/** The maximum number of extra keys that may be deleted without confirmation, as a fraction of the server's key count. */
const unconfirmedFractionMax = 0.1;

export class ExtraKeyFinder {
  readonly #options: ExtraKeyFinderOptions;
  /** The number of extra keys left in each database that was searched. */
  readonly #countByDatabase = new Map<number, number>();

  constructor(options: ExtraKeyFinderOptions) {
    this.#options = options;
  }

  /** The number of extra keys that were found and left in the cluster. */
  get retainedCount(): number {
    return [...this.#countByDatabase.values()].reduce((sum, retainedCount) => sum + retainedCount, 0);
  }

  /**
   * Finds the extra keys in the given databases, and returns the keys to delete. Throws `UnconfirmedLossError` if deleting them needs
   * confirmation. With `checksForeign`, which is for the first sync of a run, it also throws if a key collides.
   *
   * A gap in the replication stream excuses no extra keys, since it may hide a flush as well as ordinary deletes.
   */
  async findKeysToDelete(
    databases: ReadonlySet<number>,
    { checksForeign = false }: { readonly checksForeign?: boolean } = {},
  ): Promise<readonly RedisKey[]> {
    const { source, ownership, serverName, deleteExtra, acceptLoss } = this.#options;
    const { extraKeys, collisions } = await this.#scan(databases, checksForeign && !acceptLoss);
    if (collisions.length > 0) {
      throw new UnconfirmedLossError(
        `The cluster has ${collisions.length} keys that follow has not written, and that have another value on ${serverName}:${formatKeyList(collisions)}\n${scopeAdvice}`,
      );
    }
    for (const database of databases) this.#countByDatabase.delete(database);
    const [first] = extraKeys;
    if (first === undefined) return [];
    if (!deleteExtra) {
      for (const { database } of extraKeys)
        this.#countByDatabase.set(database, (this.#countByDatabase.get(database) ?? 0) + 1);
      printDiagnostic(
        `${extraKeys.length} keys exist only in the cluster, such as ${formatKey(first)}. They are kept. ${scopeAdvice}`,
      );
      return [];
    }
    if (acceptLoss) return extraKeys;
    const foreignKeys = extraKeys.filter((key) => ownership.isKnownForeign(key));
    if (foreignKeys.length > 0) {
      throw new UnconfirmedLossError(
        `--delete would delete ${foreignKeys.length} keys that follow has not written, and that ${serverName} lacks:${formatKeyList(foreignKeys)}\n${scopeAdvice}`,
      );
    }
    const serverKeyCount = await source.countScopeKeys();
    const toleratedCount = serverKeyCount === 0 ? 0 : Math.max(1, serverKeyCount * unconfirmedFractionMax);
    if (extraKeys.length <= toleratedCount) return extraKeys;
    throw new UnconfirmedLossError(
      `${serverName} has ${serverKeyCount} keys, but is missing ${extraKeys.length} that exist in the cluster, such as ${formatKey(first)}.`,
    );
  }

  async #scan(
    databases: ReadonlySet<number>,
    checksForeign: boolean,
  ): Promise<{ readonly extraKeys: readonly RedisKey[]; readonly collisions: readonly RedisKey[] }> {
    const { source, node, checkpointStore, ownership, acceptLoss } = this.#options;
    const extraKeys: RedisKey[] = [];
    const collisions: RedisKey[] = [];
    // An owned key that has expired or was flushed is given up, since another application may create it.
    const unlistedHashes = checkpointStore.ownershipLog.copyHashes();
    for await (const page of scanClusterKeys(node, source.scope)) {
      for (const key of page) unlistedHashes.delete(hashKey(key));
      const keys = page.filter(({ database }) => databases.has(database));
      const foreignKeys = new Set(checksForeign ? await checkpointStore.selectForeign(keys) : []);
      const conflicts = await selectConflicts([...foreignKeys], this.#options);
      const missing = await source.findMissing(keys.filter((key) => !foreignKeys.has(key)));
      const ownKeys = checksForeign ? keys.filter((key) => !foreignKeys.has(key)) : [];
      for (const key of [...ownKeys, ...conflicts.equalKeys]) ownership.markOwn(key);
      const unknownKeys = acceptLoss ? [] : missing.filter((key) => !ownership.isOwn(key));
      const foreignExtras = await checkpointStore.selectForeign(unknownKeys);
      for (const key of [...conflicts.extraKeys, ...foreignExtras]) ownership.markForeign(key);
      extraKeys.push(...conflicts.extraKeys, ...missing);
      collisions.push(...conflicts.collisions);
    }
    for (const hash of unlistedHashes) ownership.releaseHash(hash);
    return { extraKeys, collisions };
  }
}
