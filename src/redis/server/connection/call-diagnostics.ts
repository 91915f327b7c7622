/** Records every command, whether it arrives on a Redis connection or over HTTP: in the statistics, and in the request history. */

import type { RequestExplanation } from '../../../core/latency/request-timeline.ts';
import type { Token } from '../../../core/ring/token.ts';
import { extractKeys } from '../../command/command.ts';
import type { Call } from '../../engine/call.ts';
import type { ErrorReply, Reply } from '../../protocol/reply.ts';
import {
  isStoreFault,
  overLimitCode,
  redactSecrets,
  type FinishedRequest,
  type Failure,
} from '../../../serving/recent/recent-requests.ts';
import { invalidCommandName } from '../admin/command-stats.ts';
import { quoteArg } from '../admin/monitors.ts';
import { formatPublicArgs, formatArgs } from '../admin/redact-args.ts';
import type { Session } from '../session.ts';
import type { KeyUse, RequestOutcome } from '../../../serving/recent/traffic.ts';
import { auditCall, auditedNames, auditTransaction } from './audit-calls.ts';
import { listCallKeys, listTransactionKeys, type ExecutedTransaction } from './key-uses.ts';

/** Limits on the number of recorded arguments and on the bytes of each. They match the limits of the Redis slow log. */
const displayLimits = { argsMax: 32, bytesMax: 128 } as const;
/** A script can return an error of any length. */
const refusalLengthMax = 512;

interface FinishedCall {
  readonly name: string;
  readonly reply: Reply;
  /** Undefined for a blocking command, which is slow on purpose. */
  readonly tookMs: number | undefined;
  /** The wait before the command started. It counts for the slow log, but not for the command's statistics. */
  readonly queuedMs: number;
  readonly request: { explain(queuedMs: number): RequestExplanation };
  readonly requestBytes: number;
  readonly replyBytes: number;
  /** Set for `EXEC`. */
  readonly transaction?: ExecutedTransaction | undefined;
  /** The token of the written key; set only for a single-key write. */
  readonly token?: Token | undefined;
  readonly isWrite: boolean;
  /** Builds the `Call` lazily, since most commands are not recorded. */
  readonly getCall: () => Call;
}

/** Enough of a call to list it in the request history. */
type DescribedCall = Pick<FinishedCall, 'name' | 'getCall'> & Partial<FinishedCall>;

/** Records a command that was refused before it started. `name` is undefined if the request is not a valid command. */
export function recordRejection(
  { server, isConsole }: Session,
  name: string | undefined,
  { text }: ErrorReply,
): void {
  if (isConsole) return;
  server.stats.commands.recordError(text);
  server.history.traffic.record({
    api: 'redis',
    operation: name ?? invalidCommandName,
    outcome: 'rejected',
    tookMs: undefined,
    bytes: 0,
    isContended: false,
    listKeys: () => [],
  });
}

/** Records a finished command. */
export function recordCall(session: Session, finished: FinishedCall): void {
  const { name, reply, tookMs, token, isWrite, transaction, getCall } = finished;
  const { traffic, recent, activity } = session.server.history;
  const error = reply.kind === 'error' ? reply : transaction && findStoreFault(reply);
  const code = error === undefined ? '' : parseErrorCode(error);
  let outcome: RequestOutcome = transaction !== undefined && reply.kind === 'null-array' ? 'conflict' : 'ok';
  if (error !== undefined) outcome = isStoreFault(code) ? 'store-error' : 'client-error';
  if (!session.isConsole) {
    if (reply.kind === 'error') session.server.stats.commands.recordError(reply.text);
    traffic.record({
      api: 'redis',
      operation: name,
      outcome,
      tookMs,
      bytes: Math.max(finished.requestBytes, finished.replyBytes),
      isContended: outcome === 'conflict',
      listKeys: () => listKeyUses(session, finished),
    });
  }
  if (error !== undefined && outcome === 'store-error' && !session.isConsole)
    recent.recordFailure(classifyFailure(error, reply, getCall()), () =>
      toFinishedRequest(session, finished),
    );
  if (error !== undefined && (code === overLimitCode || error.reason === 'listing limit'))
    recordOverLimit(session, error, finished);
  if (transaction !== undefined) auditTransaction(session, transaction.calls, reply, tookMs);
  else if (auditedNames.has(name)) auditCall(session, getCall(), reply, tookMs);
  // Record the writer even if the outcome is unknown or a script has failed, since the write may have been applied.
  if (isWrite && (reply.kind !== 'error' || code === 'UNKNOWN' || reply.isFromScript === true)) {
    if (token !== undefined) activity.recordWriter(token, session.label);
    if (token === undefined || activity.isWatching) recordChange(session, getCall());
  }
  if (session.isConsole || tookMs === undefined || finished.queuedMs + tookMs <= recent.slowerThanMs) return;
  recent.recordSlow(toFinishedRequest(session, finished), error && classifyFailure(error, reply, getCall()));
}

function listKeyUses(session: Session, { transaction, reply, getCall }: FinishedCall): readonly KeyUse[] {
  return transaction === undefined
    ? listCallKeys(session, getCall(), reply)
    : listTransactionKeys(session, transaction, reply);
}

function recordOverLimit(session: Session, { text }: ErrorReply, finished: FinishedCall): void {
  const message = String(redactSecrets(Buffer.from(text.slice(text.indexOf(' ') + 1, refusalLengthMax))));
  recordRefusal(session, { event: 'redis.limit-exceeded', code: overLimitCode, message }, finished);
}

/** Shows a refusal that Redis would not make in the log, in `status` and in the console. Only as many are logged as are stored. */
export function recordRefusal(
  session: Session,
  { event, code, message }: Pick<Failure, 'code' | 'message'> & { readonly event: string },
  call: DescribedCall,
): void {
  // The console shows the refusal to its user, and no application is affected.
  if (session.isConsole) return;
  const { history, observer } = session.server;
  history.traffic.refusalCount++;
  history.recent.recordFailure({ code, message, outcome: 'not-applied' }, () => {
    const { label: client, address } = session;
    observer.log('warn', event, `refused a request: ${message}`, { command: call.name, client, address });
    return toFinishedRequest(session, call);
  });
}

/** Finds a server-side error in the reply of a non-atomic `EXEC`, whose commands ran separately. Prefers an `UNKNOWN` error. */
function findStoreFault(reply: Reply): ErrorReply | undefined {
  const faults = (reply.kind === 'array' ? reply.items : [])
    .filter((item) => item.kind === 'error')
    .filter((error) => isStoreFault(parseErrorCode(error)));
  return faults.find((error) => parseErrorCode(error) === 'UNKNOWN') ?? faults[0];
}

/** In the Redis protocol the first word of an error is its code. A script can return any word, so its own errors count as `ERR`. */
function parseErrorCode({ text, isFromScript }: ErrorReply): string {
  return isFromScript === true ? 'ERR' : (text.split(' ', 1)[0] ?? '');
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
      const [commandName = '', ...restArgs] = formatArgs(call, displayLimits).map(showArg);
      // Record only the command name for a multi-key command or a script. Their arguments may hold data that a viewer of this key is not
      // allowed to read.
      return keys.length > 1 || command.script !== undefined
        ? [commandName]
        : [commandName, ...restArgs.filter((_, index) => args[index + 1] !== clientKey)];
    });
  }
}

/** Binary data is escaped. A text is not, even if its truncation has split a character. */
function showArg(arg: Buffer): string {
  const bytes = Buffer.from(redactSecrets(arg));
  return /\ufffd(?!\.\.\. \()/.test(String(bytes)) ? quoteArg(bytes) : String(bytes);
}

function toFinishedRequest(session: Session, finished: DescribedCall): FinishedRequest {
  const { tookMs, queuedMs = 0, requestBytes = 0, replyBytes = 0 } = finished;
  const { command, args } = finished.getCall();
  const keys = extractKeys(command, args);
  const { users } = session.server.access;
  return {
    tookMs: tookMs === undefined ? 0 : queuedMs + tookMs,
    explanation: tookMs === undefined ? undefined : finished.request?.explain(queuedMs),
    address: session.address,
    client: session.label,
    name: session.name,
    args: formatArgs({ command, args }, displayLimits),
    redactedView: users && {
      sender: session.resolveUser(users),
      args: formatPublicArgs(args, keys, displayLimits),
    },
    keys: keys.map((key) => session.toStoredKey(key)),
    bytes: Math.max(requestBytes, replyBytes),
    slowHint: command.slowHint,
  };
}
