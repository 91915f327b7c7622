/**
 * Finds extra keys: keys that exist in the cluster but not on the source Redis server. The cluster may hold the last copy of such a key:
 * the server may have been flushed, replaced, or restarted empty or from an old snapshot. So if there are too many extra keys for ordinary
 * deletes to explain, the user must confirm their deletion.
 */

import { CommandFailure } from '../../program/command-failure.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import type { KeySource } from './key-source.ts';
import { scanClusterKeys } from './scan-keys.ts';
import type { NodeClients } from './node-clients.ts';
import { countKeys } from './server-state.ts';
import { formatKey, type RedisKey } from './store-keys.ts';

/** Continuing would destroy data that exists only in the cluster, and the user has not passed `--accept-loss`. */
export class UnconfirmedLossError extends CommandFailure {
  constructor(reason: string) {
    super(
      `${reason}\nNothing was deleted or replaced. To continue and lose this data in the cluster, add --accept-loss.`,
    );
  }
}

export interface ExtraKeyFinderOptions {
  readonly source: KeySource;
  readonly node: NodeClients;
  /** The name of the server in messages. */
  readonly serverName: string;
  readonly deleteExtra: boolean;
  readonly acceptLoss: boolean;
}

/** The maximum number of extra keys that may be deleted without confirmation, as a fraction of the server's key count. */
const unconfirmedFractionMax = 0.1;
/** The stricter limit that replaces `unconfirmedFractionMax` on the first sync. */
const firstSyncFractionMax = 0.01;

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
   * confirmation.
   *
   * `unreadBytes` is the size of the part of the replication stream that was missed. A delete command contains the name of its key. So if
   * the names of the extra keys total at most `unreadBytes`, missed deletes can explain them.
   */
  async findKeysToDelete(
    databases: ReadonlySet<number>,
    {
      unreadBytes = 0,
      isFirstSync = false,
    }: { readonly unreadBytes?: number; readonly isFirstSync?: boolean } = {},
  ): Promise<readonly RedisKey[]> {
    const { source, node, serverName, deleteExtra, acceptLoss } = this.#options;
    const extraKeys: RedisKey[] = [];
    let keyNameBytes = 0;
    for (const database of databases) this.#countByDatabase.delete(database);
    for await (const keys of scanClusterKeys(node)) {
      for (const key of await source.findMissing(keys.filter(({ database }) => databases.has(database)))) {
        extraKeys.push(key);
        keyNameBytes += key.key.length;
        if (!deleteExtra)
          this.#countByDatabase.set(key.database, (this.#countByDatabase.get(key.database) ?? 0) + 1);
      }
    }
    const [first] = extraKeys;
    if (first === undefined) return [];
    if (!deleteExtra) {
      printDiagnostic(`${extraKeys.length} keys exist only in the cluster. Add --delete to remove them.`);
      return [];
    }
    const serverKeyCount = countKeys(await source.fetchKeyCounts());
    const fractionMax = isFirstSync ? firstSyncFractionMax : unconfirmedFractionMax;
    const toleratedCount = serverKeyCount === 0 ? 0 : Math.max(1, serverKeyCount * fractionMax);
    if (acceptLoss || keyNameBytes <= unreadBytes || extraKeys.length <= toleratedCount) return extraKeys;
    throw new UnconfirmedLossError(
      `${serverName} has ${serverKeyCount} keys, but is missing ${extraKeys.length} that exist in the cluster, such as ${formatKey(first)}.`,
    );
  }
}
