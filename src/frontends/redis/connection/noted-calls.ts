/** Records commands for diagnostics: failed and slow commands, and which client changed which key. */

import type { Token } from '../../../core/ring/token.ts';
import { keysOf, type Call } from '../command/command.ts';
import type { ErrorReply, Reply } from '../protocol/reply.ts';
import {
  isFaultOfStore,
  withoutTokens,
  type FinishedRequest,
  type Failure,
} from '../../recent/recent-requests.ts';
import { publicWordsOf, shownWordsOf } from '../admin/shown-words.ts';
import type { Session } from '../session.ts';

/** Limits on the number of recorded arguments and on the bytes of each. They match the limits of the Redis slow log. */
const shown = { argsMax: 32, bytesMax: 128 } as const;

interface FinishedCall {
  readonly reply: Reply;
  readonly tookMs: number;
  /** The token (hash) of the written key; set only for a single-key write. */
  readonly token?: Token | undefined;
  readonly isWrite: boolean;
  /** Builds the `Call` lazily, since most commands are not recorded. */
  readonly call: () => Call;
}

/** Records a finished command. */
export function noteCall(session: Session, { reply, tookMs, token, isWrite, call }: FinishedCall): void {
  const { recent, activity } = session.server.memory;
  const error =
    reply.kind === 'error' ? reply : reply.kind === 'array' ? faultAmong(reply.items, call()) : undefined;
  const code = error === undefined ? '' : codeOf(error);
  if (error !== undefined && isFaultOfStore(code))
    recent.noteFailed(failureOf(error, reply, call()), () => finishedCall(session, call(), tookMs));
  // Record the writer even if the outcome is unknown, since the write may have been applied.
  if (isWrite && (reply.kind !== 'error' || code === 'UNKNOWN')) {
    if (token !== undefined) activity.noteWriter(token, session.label);
    if (token === undefined || activity.isWatching) noteChange(session, call());
  }
  if (tookMs <= recent.slowerThanMs) return;
  recent.noteSlow(finishedCall(session, call(), tookMs), error && failureOf(error, reply, call()));
}

/** Finds a server-side error in the reply of a non-atomic `EXEC`, whose commands ran separately. Prefers an `UNKNOWN` error. */
function faultAmong(replies: readonly Reply[], { command }: Call): ErrorReply | undefined {
  if (command.name !== 'exec') return undefined;
  const faults = replies
    .filter((reply) => reply.kind === 'error')
    .filter((error) => isFaultOfStore(codeOf(error)));
  return faults.find((error) => codeOf(error) === 'UNKNOWN') ?? faults[0];
}

/** In the Redis protocol the first word of an error is its code. */
function codeOf({ text }: ErrorReply): string {
  return text.split(' ', 1)[0] ?? '';
}

/** Classifies an error. Only `UNKNOWN` means that the outcome is unknown (`store-replies.ts`). */
function failureOf(error: ErrorReply, whole: Reply, { command }: Call): Failure {
  const code = codeOf(error);
  const isScript = command.script !== undefined;
  // Omit messages that may hold private data: client errors quote arguments, and a script can return any text.
  const told = {
    code: /^[A-Z_]{1,32}$/.test(code) ? code : 'ERR',
    message: isScript || !isFaultOfStore(code) ? '' : error.text.slice(code.length + 1),
  };
  if (code === 'UNKNOWN') return { ...told, outcome: 'unknown' };
  if (!command.flags.includes('write') && command.name !== 'exec') return { ...told, outcome: 'not-read' };
  const isPartial = whole.kind === 'array' ? whole.items.length > 1 : isScript && !isFaultOfStore(code);
  return { ...told, outcome: isPartial ? 'failed' : 'not-applied' };
}

/** Records this client as the last writer of the call's keys. If any key is open in the web console, also records the command. */
export function noteChange(session: Session, call: Call): void {
  const { command, args } = call;
  const { activity } = session.server.memory;
  const keys = keysOf(command, args);
  for (const name of keys) {
    const key = session.toStoredKey(name);
    activity.noteWriter(session.node.partitioner.tokenOf(key), session.label);
    if (!activity.isWatching) continue;
    activity.noteChange(key, session.label, () => {
      const [first = '', ...others] = shownWordsOf(call, shown).map((arg) => String(withoutTokens(arg)));
      // Record only the command name for a multi-key command or a script. Their arguments may hold data that a viewer of this key is not
      // allowed to read.
      return keys.length > 1 || command.script !== undefined
        ? [first]
        : [first, ...others.filter((_, at) => args[at + 1] !== name)];
    });
  }
}

function finishedCall(session: Session, { command, args }: Call, tookMs: number): FinishedRequest {
  const keys = keysOf(command, args);
  const { users } = session.server.access;
  return {
    tookMs,
    address: session.address,
    client: session.label,
    name: session.name,
    args: shownWordsOf({ command, args }, shown),
    privacy: users && { sender: session.userOf(users), args: publicWordsOf(args, keys, shown) },
    keys: keys.map((key) => session.toStoredKey(key)),
    effort: command.effort,
  };
}
