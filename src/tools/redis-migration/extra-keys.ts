/**
 * Finds extra keys: keys that exist in the cluster but not on the source Redis server. The cluster may hold the last copy of such a key:
 * the server may have been flushed, replaced, or restarted empty or from an old snapshot. So if there are too many extra keys for ordinary
 * deletes to explain, the user must confirm their deletion.
 */

import { CommandFailure } from '../../program/command-failure.ts';
import { printDiagnostic } from '../../program/terminal.ts';
import type { KeySource } from './key-source.ts';
import { keysInCluster } from './names.ts';
import type { NodeClients } from './node-clients.ts';
import { keyCountOf } from './server-state.ts';
import { shownKeyOf, type RedisKey } from './store-keys.ts';

/** Continuing would destroy data that exists only in the cluster, and the user has not passed `--accept-loss`. */
export class LossUnconfirmed extends CommandFailure {
  constructor(reason: string) {
    super(
      `${reason}\nNothing was deleted or replaced. To continue and lose this data in the cluster, add --accept-loss.`,
    );
  }
}

export interface ExtraKeysOptions {
  readonly source: KeySource;
  readonly node: NodeClients;
  /** The name of the server in messages. */
  readonly name: string;
  readonly deletes: boolean;
  readonly acceptsLoss: boolean;
}

/** The maximum number of extra keys that may be deleted without confirmation, as a fraction of the server's key count. */
const untoldShareMax = 0.1;
/** The stricter limit that replaces `untoldShareMax` on the first sync. */
const foreignShareMax = 0.01;

export class ExtraKeys {
  readonly #options: ExtraKeysOptions;
  /** The number of extra keys left in each database that was searched. */
  readonly #counts = new Map<number, number>();

  constructor(options: ExtraKeysOptions) {
    this.#options = options;
  }

  /** The number of extra keys that were found and left in the cluster. */
  get count(): number {
    return [...this.#counts.values()].reduce((sum, count) => sum + count, 0);
  }

  /**
   * Finds the extra keys in the given databases, and returns the keys to delete. Throws `LossUnconfirmed` if deleting them needs
   * confirmation.
   *
   * `unreadBytes` is the size of the part of the replication stream that was missed. A delete command contains the name of its key. So if
   * the names of the extra keys total at most `unreadBytes`, missed deletes can explain them.
   */
  async find(
    databases: ReadonlySet<number>,
    { unreadBytes = 0, isFirst = false }: { readonly unreadBytes?: number; readonly isFirst?: boolean } = {},
  ): Promise<readonly RedisKey[]> {
    const { source, node, name, deletes, acceptsLoss } = this.#options;
    const found: RedisKey[] = [];
    let bytes = 0;
    for (const database of databases) this.#counts.delete(database);
    for await (const keys of keysInCluster(node)) {
      for (const key of await source.missing(keys.filter(({ database }) => databases.has(database)))) {
        found.push(key);
        bytes += key.key.length;
        if (!deletes) this.#counts.set(key.database, (this.#counts.get(key.database) ?? 0) + 1);
      }
    }
    const [first] = found;
    if (first === undefined) return [];
    if (!deletes) {
      printDiagnostic(`${found.length} keys exist only in the cluster. Add --delete to remove them.`);
      return [];
    }
    const left = keyCountOf(await source.sizes());
    const share = isFirst ? foreignShareMax : untoldShareMax;
    const expected = left === 0 ? 0 : Math.max(1, left * share);
    if (acceptsLoss || bytes <= unreadBytes || found.length <= expected) return found;
    throw new LossUnconfirmed(
      `${name} has ${left} keys, but is missing ${found.length} that exist in the cluster, such as ${shownKeyOf(first)}.`,
    );
  }
}
