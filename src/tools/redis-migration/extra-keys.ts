/**
 * Keys that a cluster has and the Redis server lacks. Each may be the last copy: the server may have come back empty or with an
 * old snapshot, may have been flushed, or may be a different server. So if there are more of them than replicated deletes can account
 * for, the user must confirm their deletion.
 */

import { CommandFailure } from '../../program/command-failure.ts';
import { remark } from '../../program/terminal.ts';
import type { KeySource } from './key-source.ts';
import { keysInCluster } from './names.ts';
import type { NodeClients } from './node-clients.ts';
import { keyCountOf } from './server-state.ts';
import { shownKeyOf, type RedisKey } from './store-keys.ts';

/** Continuing would destroy keys that only the cluster has, and the user has not confirmed that. */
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

/** On later syncs, the number of extra keys that may be deleted without confirmation, as a fraction of the server's keys. */
const untoldShareMax = 0.1;
/** On the first sync, the number of extra keys that may be deleted without confirmation, as a fraction of the server's keys. */
const foreignShareMax = 0.01;

export class ExtraKeys {
  readonly #options: ExtraKeysOptions;
  /** Extra keys by database, for the databases that were searched. */
  readonly #counts = new Map<number, number>();

  constructor(options: ExtraKeysOptions) {
    this.#options = options;
  }

  /** The number of extra keys that were found and left in the cluster. */
  get count(): number {
    return [...this.#counts.values()].reduce((sum, count) => sum + count, 0);
  }

  /**
   * Finds extra keys in some databases, and returns those to delete. `unreadBytes` is the size of the replication stream that the
   * follower missed. A missed delete command would have contained its key, so extra keys count as explained if their total length is at
   * most `unreadBytes`. Throws `LossUnconfirmed`.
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
      remark(`${found.length} keys are only in the cluster. They stay, unless you add --delete.`);
      return [];
    }
    const left = keyCountOf(await source.sizes());
    const share = isFirst ? foreignShareMax : untoldShareMax;
    const expected = left === 0 ? 0 : Math.max(1, left * share);
    if (acceptsLoss || bytes <= unreadBytes || found.length <= expected) return found;
    throw new LossUnconfirmed(
      `${name} has ${left} keys, and lacks ${found.length} that the cluster has, such as ${shownKeyOf(first)}.`,
    );
  }
}
