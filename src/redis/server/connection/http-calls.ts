/**
 * Runs Redis commands that arrive over HTTP. Each runs like the first command of a new connection, and never blocks. If `isTransaction` is
 * set, the commands of a request run as one transaction.
 */

import { RequestTimeline } from '../../../core/latency/request-timeline.ts';
import { StoreError } from '../../../core/errors.ts';
import { watchDisconnect } from '../../../serving/operations/disconnect-signal.ts';
import type { GatewayRequest } from '../../../serving/operations/redis-gateway.ts';
import { TimeSlices } from '../../../serving/operations/time-slices.ts';
import { formatCall } from '../admin/monitors.ts';
import { authorizeCall } from '../../engine/authorize-call.ts';
import { lookupCommand } from '../table/command-table.ts';
import { extractKeys } from '../../command/command.ts';
import type { Call, Command } from '../../engine/call.ts';
import { toKeyword } from '../../command/command-args.ts';
import { RequestPart, type MeteredRequest } from '../../memory/operation-meter.ts';
import { moveOffHeap } from '../../memory/reply-builder.ts';
import { ReplyEncoder } from '../../protocol/reply-encoder.ts';
import { CommandError, errorReply, measureReply, type Reply } from '../../protocol/reply.ts';
import { runNestedCall } from '../../engine/run-call.ts';
import type { Session, DatabaseContext } from '../session.ts';
import { errorToReply, isPastDeadline } from '../../engine/store-replies.ts';
import { Transaction } from '../../engine/transactions/transaction.ts';
import { ConnectionlessCalls } from './connectionless-calls.ts';
import { recordCall, recordRejection } from './call-diagnostics.ts';
import { measureArgs } from './key-uses.ts';
import { deadlineRefusal } from '../../../node/requests/api/write-validation.ts';

/**
 * Implements `RedisGateway.run`. Throws `FOREIGN_PAGE` if a read-only request contains a command that may write, and
 * `REQUEST_TIMEOUT` if the client's deadline has passed before any command could run.
 */
export async function runHttpCalls(server: DatabaseContext, request: GatewayRequest): Promise<Buffer> {
  const { calls, client, isReadOnly = false } = request;
  if (isReadOnly && calls.some(mayWrite)) throw new StoreError('FOREIGN_PAGE', writeRefusedMessage);
  const session = server.httpSessions.open(server, request);
  const signal = client && watchDisconnect(client.socket);
  const onDisconnect = (): void => session.onDisconnect();
  if (signal?.aborted === true) onDisconnect();
  signal?.addEventListener('abort', onDisconnect);
  try {
    return await runInSession(session, request);
  } finally {
    signal?.removeEventListener('abort', onDisconnect);
  }
}

/** Implements `RedisGateway.isWrite`. */
export function isWriteCall(args: readonly Buffer[]): boolean {
  if (!mayWrite(args)) return false;
  const { name, flags } = lookupCommand(args);
  // Function libraries are stored in a key.
  return (
    flags.includes('write') ||
    (name === 'function' && /^(?:load|delete|flush|restore)$/.test(toKeyword(args[1])))
  );
}

/** Holds the replies of most requests. */
const firstSlabBytes = 512;

async function runInSession(session: Session, request: GatewayRequest): Promise<Buffer> {
  const { calls, isTransaction } = request;
  const metered = request.reservation && { reservation: request.reservation, order: 0, usedBytes: 0 };
  const slices = new TimeSlices();
  // Encode each array or map reply immediately. Left as an object until it is sent, the reply would take several times as much heap.
  const runnableCalls = calls.map((args) => ({
    args,
    run: async () => moveOffHeap(await runOne(session, metered, args), 2),
  }));
  const replies = isTransaction
    ? [
        await runTransaction(session, metered, calls, slices).catch((error: unknown) =>
          reject(session, 'exec', error),
        ),
      ]
    : await new ConnectionlessCalls(session, metered, { tooLargeReply, skippedReply, slices }).run(
        runnableCalls,
      );
  if (replies.length > 0 && replies.every(isPastDeadline) && (isTransaction || calls.every(isAllOrNothing)))
    throw new StoreError(deadlineRefusal.code, deadlineRefusal.message);
  const encoder = new ReplyEncoder(firstSlabBytes);
  for (const [index, reply] of replies.entries()) {
    if (reply === tooLargeReply) request.onReplyDropped?.(index);
    encoder.encode(reply, 2);
    if (slices.isExpired) await slices.next();
  }
  // The caller converts the replies to JSON, which takes about two more copies.
  request.reservation?.resize(3 * encoder.pendingBytes);
  return Buffer.concat(encoder.take());
}

/** False for a command that may write its keys one by one, and so may have written some before its deadline. */
function isAllOrNothing(args: readonly Buffer[]): boolean {
  const command = lookupCommand(args);
  return (
    command.script !== undefined ||
    !command.flags.includes('write') ||
    extractKeys(command, args).length === 1
  );
}

const writeRefusedMessage =
  'browsers may not write with GET or HEAD, since any web page can trigger such requests; use POST, or send a token';

/** Keyless commands that are read-only. */
const readOnlyKeylessCommands: ReadonlySet<string> = new Set(
  'ping echo time info dbsize lastsave role command pubsub'.split(' '),
);

function mayWrite(args: readonly Buffer[]): boolean {
  let command: Command;
  try {
    command = lookupCommand(args);
  } catch {
    // An invalid command changes nothing, since it is rejected when it runs.
    return false;
  }
  // To be safe, treat every script as a possible write, even a read-only script.
  return (
    !(command.flags.includes('readonly') && command.script === undefined) &&
    !readOnlyKeylessCommands.has(command.name)
  );
}

const skippedReply = errorReply(
  'ERR the command was not executed, because the replies to this request exceed the size limit: send fewer commands at once',
);
/** compat(0.12.0): its client library knows this error only by the words `ERR it was carried out`. */
const tooLargeReply = errorReply(
  'ERR it was carried out, but the replies to this request exceed the size limit: send fewer commands at once',
);

async function runOne(
  session: Session,
  request: MeteredRequest | undefined,
  args: readonly Buffer[],
): Promise<Reply> {
  let call: Call;
  try {
    call = resolveCall(session, args);
    const isSplitByKey = (): boolean =>
      call.command.mergeMode !== undefined && !session.isSingleGroup(extractKeys(call.command, args));
    if (args.length > atomicReadKeysMax && !isSplitByKey()) checkAtomicReadLimit([call]);
  } catch (error) {
    // Return the error instead of throwing it. A thrown error would be reported as an unknown outcome, though the command never ran.
    return reject(session, lookupCommand(args).name, error);
  }
  return await runRecorded(session, { call, request }, (part) => runNestedCall(session, call, part));
}

function reject(session: Session, name: string, error: unknown): Reply {
  const reply = errorToReply(error);
  recordRejection(session, name, reply);
  return reply;
}

/** Counts a command as received, and shows it to `MONITOR`. */
function announce(session: Session, call: Call): void {
  const { stats, monitors } = session.server;
  session.lastCommand = call.command.name;
  if (!session.isConsole) stats.commandsProcessed++;
  if (monitors.size > 0) monitors.broadcast(session, formatCall(call));
}

async function runRecorded(
  session: Session,
  {
    call,
    request,
    transaction,
  }: {
    readonly call: Call;
    readonly request: MeteredRequest | undefined;
    readonly transaction?: Transaction;
  },
  run: (request: MeteredRequest | undefined) => Promise<Reply>,
): Promise<Reply> {
  const { name, flags, isBlocking } = call.command;
  announce(session, call);
  const startedAtMs = session.server.monotonicNow();
  const timeline = new RequestTimeline(session.server.monotonicNow, 'replicas', startedAtMs);
  const reply = await run(request && new RequestPart(request, timeline));
  recordCall(session, {
    name,
    reply,
    tookMs: isBlocking ? undefined : session.server.monotonicNow() - startedAtMs,
    queuedMs: 0,
    request: timeline,
    requestBytes: (transaction?.calls ?? [call]).reduce((sum, each) => sum + measureArgs(each), 0),
    replyBytes: measureReply(reply),
    transaction,
    isWrite: flags.includes('write'),
    getCall: () => call,
  });
  return reply;
}

function createBareCall(name: string): Call {
  const args = [Buffer.from(name)];
  return { command: lookupCommand(args), args };
}

async function runTransaction(
  session: Session,
  request: MeteredRequest | undefined,
  calls: GatewayRequest['calls'],
  slices: TimeSlices,
): Promise<Reply> {
  const resolvedCalls: Call[] = [];
  for (const args of calls) {
    resolvedCalls.push(resolveCall(session, args));
    if (slices.isExpired) await slices.next();
  }
  checkAtomicReadLimit(resolvedCalls);
  if (resolvedCalls.filter(({ command }) => command.run !== undefined).length > serverCallsMax)
    throw new CommandError(
      `ERR a transaction over HTTP may contain at most ${serverCallsMax} server-wide commands, such as INFO or SCAN`,
    );
  for (const call of [createBareCall('MULTI'), ...resolvedCalls]) announce(session, call);
  const transaction = new Transaction(0, resolvedCalls);
  return await runRecorded(session, { call: createBareCall('EXEC'), request, transaction }, (part) =>
    transaction.runAndRecord(session, part).catch(errorToReply),
  );
}

/**
 * The maximum number of keys in one atomic read. Such a read needs a few kilobytes of memory per key, and does not yield to the event loop.
 * Atomic updates have a separate, lower limit.
 */
const atomicReadKeysMax = 10_000;

/**
 * The maximum number of server-wide commands, such as INFO or SCAN, in a transaction. These commands run before the rest of the
 * transaction, do not yield to the event loop, and may have large replies.
 */
const serverCallsMax = 64;

function checkAtomicReadLimit(calls: readonly Call[]): void {
  const reads = calls.filter(({ command }) => !command.flags.includes('write'));
  if (
    reads.reduce((sum, { command, args }) => sum + extractKeys(command, args).length, 0) <= atomicReadKeysMax
  )
    return;
  // compat(0.12.0): its client library knows this error only by the words `at most … keys atomically`.
  throw new CommandError(
    `ERR a command or transaction over HTTP may read at most ${atomicReadKeysMax} keys atomically`,
  );
}

/** Looks up the command for these arguments. Throws `CommandError` if it is unavailable over HTTP, or if the user may not run it. */
function resolveCall(session: Session, args: readonly Buffer[]): Call {
  const command = lookupCommand(args);
  const { name, needsConnection = [] } = command;
  const requiresConnection =
    needsConnection === true ||
    needsConnection.includes(toKeyword(args[1])) ||
    command.changesSubscriptions === true ||
    command.bypassesMulti === true;
  if (requiresConnection) {
    throw new CommandError(
      `ERR ${name.toUpperCase()} needs a Redis connection and is not available over HTTP; use redis-cli`,
    );
  }
  const refusal = authorizeCall(session, { command, args });
  if (refusal !== undefined) throw new CommandError(refusal.text);
  return { command, args };
}
