/** Records commands for diagnostics: failed and slow commands, and which client changed which key. */

import type { Token } from '../../../core/ring/token.ts';
import { extractKeys, type Call } from '../command/command.ts';
import type { ErrorReply, Reply } from '../protocol/reply.ts';
import {
  isStoreFault,
  overLimitCode,
  redactSecrets,
  type FinishedRequest,
  type Failure,
} from '../../recent/recent-requests.ts';
import { formatPublicArgs, formatArgs } from '../admin/redact-args.ts';
import type { Session } from '../session.ts';

/** Limits on the number of recorded arguments and on the bytes of each. They match the limits of the Redis slow log. */
const displayLimits = { argsMax: 32, bytesMax: 128 } as const;
/** A script can return an error of any length. */
const refusalLengthMax = 512;

interface FinishedCall {
  readonly reply: Reply;
  readonly tookMs: number;
  /** The token of the written key; set only for a single-key write. */
  readonly token?: Token | undefined;
  readonly isWrite: boolean;
  /** Builds the `Call` lazily, since most commands are not recorded. */
  readonly getCall: () => Call;
}

/** Records a finished command. */
export function recordCall(session: Session, { reply, tookMs, token, isWrite, getCall }: FinishedCall): void {
  const { recent, activity } = session.server.history;
  const error =
    reply.kind === 'error'
      ? reply
      : reply.kind === 'array'
        ? findStoreFault(reply.items, getCall())
        : undefined;
  const code = error === undefined ? '' : parseErrorCode(error);
  if (error !== undefined && isStoreFault(code))
    recent.recordFailure(classifyFailure(error, reply, getCall()), () =>
      toFinishedRequest(session, getCall(), tookMs),
    );
  if (error !== undefined && code === overLimitCode) recordOverLimit(session, error, getCall(), tookMs);
  // Record the writer even if the outcome is unknown, since the write may have been applied.
  if (isWrite && (reply.kind !== 'error' || code === 'UNKNOWN')) {
    if (token !== undefined) activity.recordWriter(token, session.label);
    if (token === undefined || activity.isWatching) recordChange(session, getCall());
  }
  if (tookMs <= recent.slowerThanMs) return;
  recent.recordSlow(
    toFinishedRequest(session, getCall(), tookMs),
    error && classifyFailure(error, reply, getCall()),
  );
}

/** Shows a request that exceeded a limit in the log and in `status`. Only as many are logged as are stored. */
function recordOverLimit(session: Session, { text }: ErrorReply, call: Call, tookMs: number): void {
  const { history, observer } = session.server;
  const message = String(redactSecrets(Buffer.from(text.slice(overLimitCode.length + 1, refusalLengthMax))));
  history.recent.recordFailure({ code: overLimitCode, message, outcome: 'not-applied' }, () => {
    const { label: client, address } = session;
    observer.log('warn', 'redis.limit-exceeded', `refused a request: ${message}`, {
      command: call.command.name,
      client,
      address,
    });
    return toFinishedRequest(session, call, tookMs);
  });
}

/** Finds a server-side error in the reply of a non-atomic `EXEC`, whose commands ran separately. Prefers an `UNKNOWN` error. */
function findStoreFault(replies: readonly Reply[], { command }: Call): ErrorReply | undefined {
  if (command.name !== 'exec') return undefined;
  const faults = replies
    .filter((reply) => reply.kind === 'error')
    .filter((error) => isStoreFault(parseErrorCode(error)));
  return faults.find((error) => parseErrorCode(error) === 'UNKNOWN') ?? faults[0];
}

/** In the Redis protocol the first word of an error is its code. */
function parseErrorCode({ text }: ErrorReply): string {
  return text.split(' ', 1)[0] ?? '';
}

/** Classifies an error. Only `UNKNOWN` means that the outcome is unknown (`store-replies.ts`). */
function classifyFailure(error: ErrorReply, fullReply: Reply, { command }: Call): Failure {
  const code = parseErrorCode(error);
  const isScript = command.script !== undefined;
  // Omit messages that may hold private data: client errors quote arguments, and a script can return any text.
  const details = {
    code: /^[A-Z_]{1,32}$/.test(code) ? code : 'ERR',
    message: isScript || !isStoreFault(code) ? '' : error.text.slice(code.length + 1),
  };
  if (code === 'UNKNOWN') return { ...details, outcome: 'unknown' };
  if (!command.flags.includes('write') && command.name !== 'exec') return { ...details, outcome: 'not-read' };
  const isPartial = fullReply.kind === 'array' ? fullReply.items.length > 1 : isScript && !isStoreFault(code);
  return { ...details, outcome: isPartial ? 'failed' : 'not-applied' };
}

/** Records this client as the last writer of the call's keys. If any key is open in the web console, also records the command. */
export function recordChange(session: Session, call: Call): void {
  const { command, args } = call;
  const { activity } = session.server.history;
  const keys = extractKeys(command, args);
  for (const clientKey of keys) {
    const key = session.toStoredKey(clientKey);
    activity.recordWriter(session.node.partitioner.tokenOf(key), session.label);
    if (!activity.isWatching) continue;
    activity.recordChange(key, session.label, () => {
      const [commandName = '', ...restArgs] = formatArgs(call, displayLimits).map((arg) =>
        String(redactSecrets(arg)),
      );
      // Record only the command name for a multi-key command or a script. Their arguments may hold data that a viewer of this key is not
      // allowed to read.
      return keys.length > 1 || command.script !== undefined
        ? [commandName]
        : [commandName, ...restArgs.filter((_, index) => args[index + 1] !== clientKey)];
    });
  }
}

function toFinishedRequest(session: Session, { command, args }: Call, tookMs: number): FinishedRequest {
  const keys = extractKeys(command, args);
  const { users } = session.server.access;
  return {
    tookMs,
    address: session.address,
    client: session.label,
    name: session.name,
    args: formatArgs({ command, args }, displayLimits),
    redactedView: users && {
      sender: session.resolveUser(users),
      args: formatPublicArgs(args, keys, displayLimits),
    },
    keys: keys.map((key) => session.toStoredKey(key)),
    slowHint: command.slowHint,
  };
}
