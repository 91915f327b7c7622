/** Reads the function libraries of a Redis server or of a node. */

import { KeyRefusedError } from '../retrying-client.ts';
import type { DatabaseClients } from './database-clients.ts';
import { toList } from './plan/paced-reader.ts';
import { unavailableCommandPattern } from './redis-client.ts';
import { RedisError, type RedisReply } from './resp.ts';

/** The code of each function library, by name. Empty if the server has no functions, or does not show them to this user. */
export async function fetchLibraries(clients: DatabaseClients): Promise<ReadonlyMap<string, string>> {
  const client = await clients.get(0);
  return parseLibraries(
    await client.callExpecting(unavailableCommandPattern, ['FUNCTION', 'LIST', 'WITHCODE']),
  );
}

/** Parses the reply to `FUNCTION LIST WITHCODE`. */
export function parseLibraries(reply: RedisReply): ReadonlyMap<string, string> {
  return new Map(
    toList(reply).map((library) => {
      const fields = toList(library).map(String);
      const readField = (name: string): string =>
        fields[fields.findIndex((field, index) => index % 2 === 0 && field === name) + 1] ?? '';
      return [readField('library_name'), readField('library_code')];
    }),
  );
}

/** The payload for `FUNCTION RESTORE`. Throws `KeyRefusedError` if the server does not give it to this user. */
export async function dumpLibraries(clients: DatabaseClients): Promise<Buffer> {
  const dump = await (await clients.get(0)).callExpecting(unavailableCommandPattern, ['FUNCTION', 'DUMP']);
  if (Buffer.isBuffer(dump)) return dump;
  throw new KeyRefusedError(dump instanceof RedisError ? dump.message : 'unexpected reply to FUNCTION DUMP');
}
