/**
 * Runs Redis commands that arrive over HTTP. Each runs like the first command of a new connection, and never blocks. If `areTogether` is
 * set, the commands of a request run as one transaction.
 */

import { StoreError } from '../../../core/errors.ts';
import type { CallsByHttp } from '../../operations/redis-gateway.ts';
import { TimeSlices } from '../../operations/time-slices.ts';
import { refusalOfCall } from '../command/authorize-call.ts';
import { commandOf } from '../command/command-table.ts';
import { keysOf, type Call, type Command } from '../command/command.ts';
import { optionOf } from '../command/command-args.ts';
import { moveOffHeap } from '../memory/reply-builder.ts';
import { ReplyEncoder } from '../protocol/reply-encoder.ts';
import { CommandError, errorReply, type Reply } from '../protocol/reply.ts';
import { runNestedCall } from '../engine/run-call.ts';
import { Session, type ServerView } from '../session.ts';
import { replyOfThrown } from '../engine/store-replies.ts';
import { Transaction } from '../transactions/transaction.ts';
import { CallsAside } from './calls-aside.ts';
import { noteCall } from './noted-calls.ts';

/** Implements `CommandsByHttp.run`. Throws `FOREIGN_PAGE` if a read-only request contains a command that may write. */
export async function runLoneCalls(server: ServerView, request: CallsByHttp): Promise<Buffer> {
  const { calls, areTogether, isReadOnly = false, user, address, client = 'console' } = request;
  if (isReadOnly && calls.some(mayChange)) throw new StoreError('FOREIGN_PAGE', changeRefused);
  const session = new Session({ id: 0, server, address: `${address}:0`, localAddress: '' });
  session.user = user;
  session.libraryName = client;
  session.request = request.reservation && { reservation: request.reservation, order: 0, usedBytes: 0 };
  const slices = new TimeSlices();
  // Encode each array or map reply immediately. Left as an object until it is sent, the reply would take several times as much heap.
  const running = calls.map((args) => ({
    args,
    run: async () => moveOffHeap(await runOne(session, args), 2),
  }));
  const replies = areTogether
    ? [await runTogether(session, calls, slices).catch(replyOfThrown)]
    : await new CallsAside(session, { tooLong, notRead, slices }).run(running);
  const encoder = new ReplyEncoder();
  for (const reply of replies) {
    encoder.encode(reply, 2);
    if (slices.isOver) await slices.next();
  }
  // The caller converts the replies to JSON, which takes about two more copies.
  request.reservation?.resize(3 * encoder.pendingBytes);
  return Buffer.concat(encoder.take());
}

const changeRefused =
  'browsers may not write with GET or HEAD, since any web page can trigger such requests; use POST, or send a token';

/** Keyless commands that are read-only. */
const reporting: ReadonlySet<string> = new Set(
  'ping echo time info dbsize lastsave role command pubsub'.split(' '),
);

function mayChange(args: readonly Buffer[]): boolean {
  let command: Command;
  try {
    command = commandOf(args);
  } catch {
    // An invalid command changes nothing, since it is rejected when it runs.
    return false;
  }
  // To be safe, treat every script as a possible write, even a read-only script.
  return (
    !(command.flags.includes('readonly') && command.script === undefined) && !reporting.has(command.name)
  );
}

const notRead = errorReply(
  'ERR the command was not executed, because the replies to this request exceed the size limit: send fewer commands at once',
);
/** Keep the prefix `ERR it was carried out`: the TypeScript client matches it to report the outcome `unknown`. */
const tooLong = errorReply(
  'ERR it was carried out, but the replies to this request exceed the size limit: send fewer commands at once',
);

async function runOne(session: Session, args: readonly Buffer[]): Promise<Reply> {
  let call: Call;
  try {
    call = callOf(session, args);
    const isKeyByKey = (): boolean =>
      call.command.byKey !== undefined && !session.areGrouped(keysOf(call.command, args));
    if (args.length > keysReadMax && !isKeyByKey()) checkKeysRead([call]);
  } catch (error) {
    // Return the error instead of throwing it. A thrown error would be reported as an unknown outcome, though the command never ran.
    return replyOfThrown(error);
  }
  const beganAtMs = performance.now();
  const reply = await runNestedCall(session, call);
  const tookMs = performance.now() - beganAtMs;
  const isWrite = call.command.flags.includes('write');
  noteCall(session, { reply, tookMs, isWrite, call: () => call });
  return reply;
}

const exec = [Buffer.from('EXEC')];

async function runTogether(
  session: Session,
  calls: CallsByHttp['calls'],
  slices: TimeSlices,
): Promise<Reply> {
  const all: Call[] = [];
  for (const args of calls) {
    all.push(callOf(session, args));
    if (slices.isOver) await slices.next();
  }
  checkKeysRead(all);
  if (all.filter(({ command }) => command.run !== undefined).length > serverCallsMax)
    throw new CommandError(
      `ERR a transaction over HTTP may contain at most ${serverCallsMax} server-wide commands, such as INFO or SCAN`,
    );
  const beganAtMs = performance.now();
  const reply = await new Transaction(0, all).runNoted(session).catch(replyOfThrown);
  const tookMs = performance.now() - beganAtMs;
  noteCall(session, {
    reply,
    tookMs,
    isWrite: false,
    call: () => ({ command: commandOf(exec), args: exec }),
  });
  return reply;
}

/**
 * The maximum number of keys in one atomic read. Such a read needs a few kilobytes of memory per key, and does not yield to the event loop.
 * Atomic updates have a separate, lower limit.
 */
const keysReadMax = 10_000;

/**
 * The maximum number of server-wide commands, such as INFO or SCAN, in a transaction. These commands run before the rest of the
 * transaction, do not yield to the event loop, and may have large replies.
 */
const serverCallsMax = 64;

function checkKeysRead(calls: readonly Call[]): void {
  const reads = calls.filter(({ command }) => !command.flags.includes('write'));
  if (reads.reduce((sum, { command, args }) => sum + keysOf(command, args).length, 0) <= keysReadMax) return;
  throw new CommandError(
    `ERR a command or transaction over HTTP may read at most ${keysReadMax} keys atomically`,
  );
}

/** Looks up the command for these arguments. Throws `CommandError` if it is unavailable over HTTP, or if the user may not run it. */
function callOf(session: Session, args: readonly Buffer[]): Call {
  const command = commandOf(args);
  const { name, needsConnection = [] } = command;
  const isAboutConnection =
    needsConnection === true ||
    needsConnection.includes(optionOf(args[1])) ||
    command.isSubscribing === true ||
    command.runsInTransaction === true;
  if (isAboutConnection) {
    throw new CommandError(
      `ERR ${name.toUpperCase()} needs a Redis connection and is not available over HTTP; use redis-cli`,
    );
  }
  const refusal = refusalOfCall(session, { command, args });
  if (refusal !== undefined) throw new CommandError(refusal.text);
  return { command, args };
}
