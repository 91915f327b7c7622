/** `MONITOR`: sends the monitoring connections a copy of every command that this node receives from Redis clients. */

import { simpleReply, type Reply } from '../protocol/reply.ts';
import type { Users, User } from '../../access/users.ts';
import type { Database } from '../databases/database.ts';
import { shownWordsOf, type ShownCall } from './shown-words.ts';

const shown = { argsMax: 1_000, bytesMax: 1_000 } as const;
const escapes: Readonly<Record<string, string>> = {
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\u0007': '\\a',
  '\b': '\\b',
  '"': '\\"',
  '\\': '\\\\',
};

export interface WatchedServer {
  readonly wallNow: () => number;
  readonly database: Database;
  readonly access: { readonly users: Users | undefined };
}

/** The source of a command: a client connection, or a script, whose `address` is `lua`. */
interface Sender {
  readonly server: WatchedServer;
  readonly address: string;
}

interface Watcher {
  userOf(users: Users): User | undefined;
  push(reply: Reply): void;
  hangUp(reason: string): void;
}

export class Monitors extends Set<Watcher> {
  /** Sends a command to all monitoring connections. */
  tell({ server, address }: Sender, call: string): void {
    const seconds = (server.wallNow() / 1_000).toFixed(6);
    const text = `${seconds} [${server.database.index} ${address}] ${call}`;
    const { users } = server.access;
    for (const session of this) {
      // The user may have lost the admin permission since running `MONITOR`.
      if (users !== undefined && session.userOf(users)?.isAdmin !== true) session.hangUp('not_allowed');
      else session.push(simpleReply(text));
    }
  }
}

/** Formats a command and its arguments for `MONITOR` output, with passwords redacted. */
export function callText(call: ShownCall): string {
  return shownWordsOf(call, shown).map(quoted).join(' ');
}

/** Quotes and escapes bytes in the syntax of `redis-cli`. */
function quoted(arg: Buffer): string {
  const text = arg
    .toString('latin1')
    .replaceAll(
      /[^ !#-[\]-~]/g,
      (byte) => escapes[byte] ?? `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`,
    );
  return `"${text}"`;
}
