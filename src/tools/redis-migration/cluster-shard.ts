/** Finds out whether a Redis server is one shard of a Redis Cluster, and so holds only some of the application's keys. */

import type { RedisClient } from './redis-client.ts';
import { RedisError } from './resp.ts';
import { parseInfoFields } from './server-state.ts';

export interface Shard {
  /** The masters of the other shards, as `host:port`. Empty if the server refuses to name them. */
  readonly otherMasters: readonly string[];
}

/** `info` is the server's reply to `INFO`. Returns undefined unless other servers may hold further keys. */
export async function findShard(client: RedisClient, info: string): Promise<Shard | undefined> {
  if (parseInfoFields(info).get('cluster_enabled') !== '1') return undefined;
  const nodes = await client.call('CLUSTER', 'NODES');
  if (nodes instanceof RedisError) return { otherMasters: [] };
  const otherMasters = parseOtherMasters(String(nodes));
  return otherMasters.length === 0 ? undefined : { otherMasters };
}

/**
 * The sorted addresses of the nodes that serve slots, other than the server and its own master. A line of `CLUSTER NODES` is
 * `id ip:port@bus[,hostname] flags master ping pong epoch link slot...`.
 */
export function parseOtherMasters(nodes: string): readonly string[] {
  const rows = nodes.split('\n').map((line) => line.match(/[!-~]+/g) ?? []);
  const [ownId, , , ownMasterId] = rows.find(([, , flags]) => flags?.includes('myself') === true) ?? [];
  return rows
    .filter((row) => row.length > 8 && row[0] !== ownId && row[0] !== ownMasterId)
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
