/** Reports refused flushes in the log and in `status`. Cache libraries ignore the reply, and go on serving the values that they meant to delete. */

import type { User } from '../../../serving/access/users.ts';
import { flushDisabledCode } from '../../../serving/recent/recent-requests.ts';
import type { Call } from '../../engine/call.ts';
import { recordRefusal } from '../connection/call-diagnostics.ts';
import type { Session } from '../session.ts';

export function recordRefusedFlush(session: Session, call: Call, message: string): void {
  const refusal = { event: 'redis.flush-disabled', code: flushDisabledCode, message };
  recordRefusal(session, refusal, { name: call.command.name, getCall: () => call });
}

/** What a call of `FLUSHALL` or `FLUSHDB` deletes, as `User.mayFlush` takes it. */
export function getFlushTarget({ server }: Session, { command }: Call): number | 'all' {
  return command.name === 'flushall' ? 'all' : server.database.index;
}

/** Says which databases a confined user has, as the end of an error message. */
export function describeConfinement({ name, databases = [] }: User): string {
  return `${name} is confined to ${databases.length === 1 ? 'database' : 'databases'} ${databases.join(', ')}`;
}

/** Records a flush by a user who lacks the permission, and returns the explanation for the client. */
export function reportForbiddenFlush(session: Session, call: Call, user: User): string {
  const message = `${call.command.name.toUpperCase()} ${explainForbiddenFlush(session, call, user)}`;
  // A user who cannot write has no cache to clear, and must not be able to fill the log.
  if (user.mayWriteAny) recordRefusedFlush(session, call, message);
  return message;
}

function explainForbiddenFlush(session: Session, call: Call, user: User): string {
  const target = getFlushTarget(session, call);
  if (target === 'all' ? user.databases !== undefined : !user.hasDatabase(target))
    return `would empty ${target === 'all' ? 'all databases' : `database ${target}`}, but ${describeConfinement(user)}`;
  const grant = user.mayWriteWholeDatabases
    ? `: add "flush": true to the user ${user.name} in the users file`
    : `, which is only for a user who may write all keys of a database`;
  const setting = session.server.mayFlush ? '' : '. It also needs "redisFlush": true in nodes.json';
  return `needs the permission --flush${grant}${setting}`;
}
