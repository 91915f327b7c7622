/**
 * Tells whether the user may read all keys of a scope. A listing cannot: it has one prefix, so for database 0, or for several databases or
 * prefixes, it covers more than the scope.
 */

import { userSchema } from '../api/console-schemas.ts';
import { databasePrefixes } from '../core/keys/database-prefixes.ts';
import { parseReply } from '../program/api-client/reply-fields.ts';
import { splitStoredKey, type KeyScope } from './redis-migration/key-scope.ts';
import type { RetryingClient } from './retrying-client.ts';

/** False if the node does not say which keys the user may read. */
export async function mayReadScope(client: RetryingClient, scope: KeyScope): Promise<boolean> {
  const user = parseReply((await client.send({ method: 'GET', path: '/user' })).body, userSchema);
  if (scope.isWhole) return user?.reads_all === true;
  const { read_prefixes: readPrefixes = [], databases } = user ?? {};
  return scope.parts.every(({ database, prefix }) => {
    const storedPrefix = `${databasePrefixes[database]}${prefix.toString()}`;
    const isInternal = splitStoredKey(Buffer.from(storedPrefix)) === undefined;
    const hasDatabase = databases === undefined || (databases.includes(database) && !isInternal);
    return hasDatabase && readPrefixes.some((readPrefix) => storedPrefix.startsWith(readPrefix));
  });
}
