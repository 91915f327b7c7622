/** Reports deletes, and the commands that change the server, to the audit log. A flush reports itself, before it starts. */

import { toKeyword } from '../../command/command-args.ts';
import type { Call } from '../../engine/call.ts';
import type { Reply } from '../../protocol/reply.ts';
import type { Session } from '../session.ts';

/** The subcommands that change the server. */
const changingSubcommands: ReadonlyMap<string, readonly string[]> = new Map([
  ['client', ['kill', 'unblock']],
  ['config', ['set', 'resetstat']],
  ['function', ['load', 'delete', 'flush', 'restore', 'kill']],
  ['script', ['flush', 'kill']],
  ['slowlog', ['reset']],
]);

/** The commands that need `auditCall`. */
export const auditedNames: ReadonlySet<string> = new Set(['del', 'unlink', ...changingSubcommands.keys()]);

/** Audits the calls of an `EXEC` that began `ageMs` ago, unless it was aborted. */
export function auditTransaction(
  session: Session,
  calls: readonly Call[],
  reply: Reply,
  ageMs?: number,
): void {
  if (reply.kind !== 'array' && !isOutcomeUnknown(reply)) return;
  for (const [index, call] of calls.entries()) {
    if (auditedNames.has(call.command.name))
      auditCall(session, call, (reply.kind === 'array' ? reply.items[index] : undefined) ?? reply, ageMs);
  }
}

/** Audits a call that began `ageMs` ago. A delete counts even if it has failed, because it may have run key by key. */
export function auditCall(session: Session, { command, args }: Call, reply: Reply, ageMs?: number): void {
  const { audit } = session.server.access;
  if (command.deletesKeys === true) {
    const keys = args.slice(1).map((key) => session.toStoredKey(key));
    return audit.countDeletes(session, keys, ageMs);
  }
  const subcommand = toKeyword(args[1]);
  if (changingSubcommands.get(command.name)?.includes(subcommand) !== true) return;
  if (reply.kind === 'error' && !isOutcomeUnknown(reply)) return;
  // A `CONFIG SET` that is not refused names only known settings. Any other argument may be a secret.
  const settings = subcommand === 'set' ? args.slice(2).filter((_, index) => index % 2 === 0) : [];
  const action = [`${command.name} ${subcommand}`.toUpperCase(), ...settings.map(toKeyword)].join(' ');
  audit.record({ user: session.user?.name, address: session.host, action });
}

function isOutcomeUnknown(reply: Reply): boolean {
  return reply.kind === 'error' && reply.text.startsWith('UNKNOWN ');
}
