/** Scans the key names of a scope on a Redis server or in a cluster, in batches. */

import { databases, toKeyName } from '../../redis/command/database.ts';
import { firstCursor, fetchKeyNames, type KeyNamesPage } from '../export-keys.ts';
import type { DatabaseClients } from './database-clients.ts';
import type { KeyScope } from './key-scope.ts';
import type { NodeClients } from './node-clients.ts';
import type { RedisReply } from './resp.ts';
import type { RedisKey } from './store-keys.ts';

const scanCount = '1000';

export async function* scanServerKeys(
  server: DatabaseClients,
  database: number,
): AsyncGenerator<readonly RedisKey[]> {
  let cursor = '0';
  do {
    const client = await server.get(database);
    const [next, names] = await client.callForList('SCAN', cursor, 'COUNT', scanCount);
    const keyNames = Array.isArray(names) ? (names as readonly RedisReply[]) : [];
    yield keyNames
      .filter((name) => Buffer.isBuffer(name))
      .map((key) => ({ database, key }))
      .filter((key) => server.scope.toServerKey(key) !== undefined);
    cursor = String(next ?? 0);
  } while (cursor !== '0');
}

/** Lists the keys of all databases in a single scan, because a scan for one database would read the whole cluster anyway. */
export async function* scanClusterKeys(
  node: NodeClients,
  scope: KeyScope,
): AsyncGenerator<readonly RedisKey[]> {
  for (let cursor: string | null = firstCursor; cursor !== null;) {
    const from: string = cursor;
    const { names, next }: KeyNamesPage = await node.withFailover(({ client }) =>
      fetchKeyNames(client, from),
    );
    yield names.flatMap(toRedisKeys).filter((key) => scope.toServerKey(key) !== undefined);
    cursor = next;
  }
}

/** The names of a stored key in Redis databases; empty if the key is not visible in any database. */
function toRedisKeys(storedKey: Uint8Array): readonly RedisKey[] {
  return databases.flatMap((database) => {
    const key = toKeyName(database, storedKey);
    return key === undefined ? [] : [{ database: database.index, key }];
  });
}
