/** `MONITOR`: sends the monitoring connections a copy of every Redis command and HTTP key request that this node receives. */

import { simpleReply, type Reply } from '../../protocol/reply.ts';
import type { Users, User } from '../../../serving/access/users.ts';
import { formatArgs, type DisplayedCall } from './redact-args.ts';
import type { MonitoredServer } from '../../command/outbox.ts';

const displayLimits = { argsMax: 1_000, bytesMax: 1_000 } as const;
const escapes: Readonly<Record<string, string>> = {
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\u0007': '\\a',
  '\b': '\\b',
  '"': '\\"',
  '\\': '\\\\',
};

/** The source of a command: a client connection, or a script, whose `address` is `lua`. */
interface Sender {
  readonly server: MonitoredServer;
  readonly address: string;
}

interface MonitorClient {
  resolveUser(users: Users): User | undefined;
  push(reply: Reply): void;
  hangUp(reason: string): void;
}

export class Monitors extends Set<MonitorClient> {
  /** Sends a command to all monitoring connections. */
  broadcast({ server, address }: Sender, call: string): void {
    const seconds = (server.wallNow() / 1_000).toFixed(6);
    const text = `${seconds} [${server.database.index} ${address}] ${call}`;
    const { users } = server.access;
    for (const monitor of this) {
      // The user may have lost the admin permission since running `MONITOR`.
      if (users !== undefined && monitor.resolveUser(users)?.isAdmin !== true) monitor.hangUp('not_allowed');
      else monitor.push(simpleReply(text));
    }
  }
}

/** Formats a command and its arguments for `MONITOR` output, with passwords redacted. */
export function formatCall(call: DisplayedCall): string {
  return formatArgs(call, displayLimits).map(quoteArg).join(' ');
}

/** Quotes and escapes bytes in the syntax of `redis-cli`. */
export function quoteArg(arg: Buffer): string {
  const text = arg
    .toString('latin1')
    .replaceAll(
      /[^ !#-[\]-~]/g,
      (byte) => escapes[byte] ?? `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`,
    );
  return `"${text}"`;
}
