/** Finds out whether a Redis server is one shard of a Redis Cluster, and so holds only some of the application's keys. */

import { slotOf } from '../../core/ring/partitioner.ts';
import {
  ServerBusyError,
  SlotMigrationError,
  unavailableCommandPattern,
  type RedisClient,
} from './redis-client.ts';
import { RedisError } from './resp.ts';
import { parseInfoFields } from './server-state.ts';

type Row = readonly string[];
const firstSlotColumn = 8;

export interface Shard {
  /** The masters of the other shards, as `host:port`. Empty if the server refuses to name them. */
  readonly otherMasters: readonly string[];
}

/** `info` is the server's reply to `INFO`. Returns undefined unless other servers may hold further keys. */
export async function findShard(client: RedisClient, info: string): Promise<Shard | undefined> {
  if (!isClusterEnabled(info)) return undefined;
  const nodes = await client.callExpecting(unavailableCommandPattern, ['CLUSTER', 'NODES']);
  if (nodes instanceof RedisError) return { otherMasters: [] };
  const otherMasters = parseOtherMasters(String(nodes));
  return otherMasters.length === 0 ? undefined : { otherMasters };
}

/** Whether a reply to `INFO` is that of a Redis Cluster node. */
export function isClusterEnabled(info: string): boolean {
  return parseInfoFields(info).get('cluster_enabled') === '1';
}

/** The hash slots of a server's shard. A replica has those of its master, so a failover does not change them. */
export class ShardSlots {
  /** The slots of a server without cluster mode, which has every key. */
  static readonly standalone = new ShardSlots(undefined);

  /** A canonical text that tells sets of slots apart. */
  readonly id: string;
  readonly #ranges: readonly (readonly number[])[] | undefined;

  private constructor(ranges: readonly string[] | undefined) {
    this.id = ranges?.join(' ') ?? 'standalone';
    this.#ranges = ranges?.map((range) => range.split('-').map(Number));
  }

  /** Parses `CLUSTER NODES`. Throws `SlotMigrationError` while a slot migrates, and `ServerBusyError` in the middle of a failover. */
  static parse(nodes: string): ShardSlots {
    const { rows, ownRow } = parseNodes(nodes);
    // A migrating slot is listed as `[slot->-target]`, and an importing one as `[slot-<-source]`.
    const migration = ownRow.slice(firstSlotColumn).find((range) => range.startsWith('['));
    if (migration !== undefined)
      throw new SlotMigrationError(`slot ${Number.parseInt(migration.slice(1), 10)} is migrating`);
    const [ownId, , , ownMasterId] = ownRow;
    const masterRow = rows.find(([id]) => id === (ownMasterId === '-' ? ownId : ownMasterId));
    if (masterRow?.[2]?.includes('master') !== true)
      throw new ServerBusyError('The server does not know the master of its shard.');
    return new ShardSlots(masterRow.slice(firstSlotColumn));
  }

  has(key: Uint8Array): boolean {
    if (this.#ranges === undefined) return true;
    const slot = slotOf(key);
    return this.#ranges.some(([first = 0, last = first]) => first <= slot && slot <= last);
  }
}

/** A line of `CLUSTER NODES` is `id ip:port@bus[,hostname] flags master ping pong epoch link slot...`. */
function parseNodes(nodes: string): { readonly rows: readonly Row[]; readonly ownRow: Row } {
  const rows = nodes.split('\n').map((line) => line.match(/[!-~]+/g) ?? []);
  return { rows, ownRow: rows.find(([, , flags]) => flags?.includes('myself') === true) ?? [] };
}

/** The sorted addresses of the nodes that serve slots, other than the server and its own master. */
export function parseOtherMasters(nodes: string): readonly string[] {
  const { rows, ownRow } = parseNodes(nodes);
  const [ownId, , , ownMasterId] = ownRow;
  return rows
    .filter((row) => row.length > firstSlotColumn && row[0] !== ownId && row[0] !== ownMasterId)
    .map(([, address = '']) => address.replace(/@.*/, '').replace(/^(.*:.*):/, '[$1]:'))
    .toSorted();
}

/** The warning that `follow`, `--check` and `--plan` print. */
export function describeShard({ otherMasters }: Shard): string {
  return [
    'The server is one shard of a Redis Cluster, and this command covers only its keys.',
    ...(otherMasters.length === 0
      ? [
          'Run it for every other master too. They could not be listed, because the server refuses CLUSTER NODES.',
        ]
      : ['Run it for every other master too:', ...otherMasters.map((address) => `  ${address}`)]),
  ].join('\n');
}

/** The field `shard` of the JSON reports. */
export function toShardJson(shard: Shard | undefined): object | null {
  return shard === undefined ? null : { other_masters: shard.otherMasters };
}
