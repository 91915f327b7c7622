/** Checks authentication and permissions for a command, if users are configured. The error replies match Redis. */

import { isAllowed } from '../../serving/access/access.ts';
import type { Permission } from '../../serving/access/permission.ts';
import { extractKeys, getRequiredPermission } from '../command/command.ts';
import type { Call } from './call.ts';
import {
  describeConfinement,
  getFlushTarget,
  reportForbiddenFlush,
} from '../server/keyspace/flush-refusals.ts';
import { errorReply, type ErrorReply } from '../protocol/reply.ts';
import { isSentinelSubscription } from '../server/sentinel/sentinel-channels.ts';
import type { Session } from '../server/session.ts';

const noAuthReply = errorReply('NOAUTH Authentication required.');
const remedies = new Map<Permission | undefined, string>([
  ['monitor', 'It needs the permission --monitor: add "monitor": true to the user in the users file'],
  ['admin', 'It needs the permission --admin: run it as an admin'],
]);

/** Returns the error reply if the connection's user may not run this command; otherwise undefined. */
export function authorizeCall(session: Session, { command, args }: Call): ErrorReply | undefined {
  const { access } = session.server;
  const { users } = access;
  if (users === undefined) return undefined;
  const { name } = command;
  const permission = getRequiredPermission(command, args[1]);
  if (permission === 'none') return undefined;
  const user = session.resolveUser(users);
  if (user === undefined) {
    if (session.user === undefined && isSentinelSubscription({ name, args }, session.subscriptions))
      return undefined;
    const reason = `${name.toUpperCase()} without a login`;
    access.recordRefusal({ user: session.user?.name, address: session.host, reason });
    // As in Redis, a client whose user was removed must reconnect and authenticate again.
    if (session.user !== undefined) session.isClosing = true;
    return noAuthReply;
  }
  const keys = extractKeys(command, args).map((key) => session.toStoredKey(key));
  const isPermitted =
    permission === 'flush'
      ? user.mayFlush(getFlushTarget(session, { command, args }))
      : isAllowed(user, permission, keys);
  if (isPermitted) return undefined;
  const reason = `${name.toUpperCase()} without permission`;
  access.recordRefusal({ user: user.name, address: session.host, reason });
  const isKeyDenied = permission === 'write' ? keys.length > 0 : keys.some((key) => !user.mayRead(key));
  const remedy =
    permission === 'flush'
      ? reportForbiddenFlush(session, { command, args }, user)
      : remedies.get(permission);
  const hint = remedy === undefined ? '' : `. ${remedy}`;
  // `SELECT` itself is never refused: a client that ignored the error would merge two databases.
  const { index } = session.server.database;
  const keyHint = user.hasDatabase(index)
    ? ''
    : `. The connection uses database ${index}, but ${describeConfinement(user)}`;
  return errorReply(
    isKeyDenied
      ? `NOPERM No permissions to access a key${keyHint}`
      : `NOPERM User ${user.name} has no permissions to run the '${name}' command${hint}`,
  );
}
