/** Describes the keys that a client may read by prefixes, so that they can be counted without being listed. */

import type { KeyScope } from '../../../core/keys/key-scope.ts';
import { keyBytes, startsWith } from '../../../core/record/key-bytes.ts';
import { defaultDatabase, reservedPrefixes, toKeyName } from '../../command/database.ts';
import { distinct } from '../../engine/key-batches.ts';
import type { Session } from '../session.ts';

/** The stored keys of its database that the client may read. */
export function buildDatabaseScope(session: Session): KeyScope {
  const { database } = session.server;
  const prefixes = session.isPermitted((user) => user.mayRead(database.prefix))
    ? [database.prefix]
    : listReadPrefixes(session).filter((prefix) => toKeyName(database, prefix) !== undefined);
  return { prefixes, excludedPrefixes: database.index === 0 ? reservedPrefixes : [] };
}

/** The prefixes of the keys that the client may read, without those that extend another. */
export function listReadPrefixes(session: Session): readonly Buffer[] {
  const { users } = session.server.access;
  if (users === undefined) return [defaultDatabase.prefix];
  const prefixes = distinct(
    (session.resolveUser(users)?.readPrefixes ?? []).map((prefix) => Buffer.from(prefix)),
  );
  return prefixes.filter(
    (prefix) => !prefixes.some((other) => other !== prefix && startsWith(keyBytes(prefix), other)),
  );
}
