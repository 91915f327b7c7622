/**
 * Runs Redis commands that arrive over HTTP. Each runs like the first command of a new connection, and never blocks. With `areTogether`
 * they form a transaction.
 */

import { StoreError } from '../../../core/errors.ts';
import type { CallsByHttp } from '../../calls-by-http.ts';
import { TimeSlices } from '../../time-slices.ts';
import { refusalOfCall } from '../command-admission.ts';
import { commandOf } from '../command-table.ts';
import { keysOf, type Call, type Command } from '../command.ts';
import { optionOf } from '../command-words.ts';
import { ReplyEncoder } from '../protocol/reply-encoder.ts';
import { CommandError, errorReply, type Reply } from '../reply.ts';
import { runAmongOthers } from '../run-call.ts';
import { Session, type ServerView } from '../session.ts';
import { replyOfThrown } from '../store-replies.ts';
import { Transaction } from '../transactions/transaction.ts';
import { CallsAside } from './calls-aside.ts';
import { noteCall } from './noted-calls.ts';

/** See `CommandsByHttp.run`. Throws `FOREIGN_PAGE`. */
export async function runLoneCalls(server: ServerView, request: CallsByHttp): Promise<Buffer> {
  const { calls, areTogether, isReadOnly = false, user, address, client = 'console' } = request;
  if (isReadOnly && calls.some(mayChange)) throw new StoreError('FOREIGN_PAGE', changeRefused);
  const session = new Session({ id: 0, server, address: `${address}:0`, localAddress: '' });
  session.user = user;
  session.libraryName = client;
  const slices = new TimeSlices();
  const encoder = new ReplyEncoder();
  if (areTogether) return encoded(encoder, await runTogether(session, calls, slices).catch(replyOfThrown));
  // Encode early: as objects, the pending replies would take several times their size on the heap.
  const run = async (words: readonly Buffer[]): Promise<Reply> => {
    const reply = await runOne(session, words);
    return 'items' in reply || 'entries' in reply
      ? { kind: 'encoded', value: encoded(encoder, reply) }
      : reply;
  };
  const running = calls.map((words) => ({ words, run: () => run(words) }));
  for (const reply of await new CallsAside(session, { tooLong, notRead, slices }).run(running)) {
    encoder.encode(reply, 2);
    if (slices.isOver) await slices.next();
  }
  return Buffer.concat(encoder.take());
}

const changeRefused =
  'a browser may not write by GET or HEAD, since any page can trigger these requests; use POST, or send a token';

/** Keyless commands that are read-only. */
const reporting: ReadonlySet<string> = new Set(
  'ping echo time info dbsize lastsave role command pubsub'.split(' '),
);

function mayChange(words: readonly Buffer[]): boolean {
  let command: Command;
  try {
    command = commandOf(words);
  } catch {
    // The call is refused when it runs.
    return false;
  }
  // A read-only script may still publish.
  return (
    !(command.flags.includes('readonly') && command.script === undefined) && !reporting.has(command.name)
  );
}

function encoded(encoder: ReplyEncoder, reply: Reply): Buffer {
  encoder.encode(reply, 2);
  const bytes = Buffer.concat(encoder.take());
  encoder.rewind();
  return bytes;
}

const notRead = errorReply(
  'ERR it was not run, since the replies to this request exceed the size limit: send fewer commands at once',
);
/** Keep the prefix `ERR it was carried out`: the TypeScript client matches it to report the outcome `unknown`. */
const tooLong = errorReply(
  'ERR it was carried out, but the replies to this request exceed the size limit: send fewer commands at once',
);

async function runOne(session: Session, words: readonly Buffer[]): Promise<Reply> {
  let call: Call;
  try {
    call = callOf(session, words);
    const isKeyByKey = (): boolean =>
      call.command.byKey !== undefined && !session.areGrouped(keysOf(call.command, words));
    if (words.length > keysReadMax && !isKeyByKey()) checkKeysRead([call]);
  } catch (error) {
    // If it were thrown, the refusal of a write would count as an unknown outcome.
    return replyOfThrown(error);
  }
  const beganAtMs = performance.now();
  const reply = await runAmongOthers(session, call);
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
  for (const words of calls) {
    all.push(callOf(session, words));
    if (slices.isOver) await slices.next();
  }
  checkKeysRead(all);
  if (all.filter(({ command }) => command.run !== undefined).length > serverCallsMax)
    throw new CommandError(
      `ERR a transaction by HTTP has at most ${serverCallsMax} commands such as INFO or SCAN`,
    );
  const beganAtMs = performance.now();
  const reply = await new Transaction(0, all).runNoted(session).catch(replyOfThrown);
  const tookMs = performance.now() - beganAtMs;
  noteCall(session, {
    reply,
    tookMs,
    isWrite: false,
    call: () => ({ command: commandOf(exec), words: exec }),
  });
  return reply;
}

/** An atomic read holds a few kilobytes per key, and does not yield. Atomic updates have a separate, lower limit. */
const keysReadMax = 10_000;

/**
 * Maximum number of server-wide commands, such as INFO or SCAN, in a transaction. They run before its other commands, do not yield, and may
 * have large replies.
 */
const serverCallsMax = 64;

function checkKeysRead(calls: readonly Call[]): void {
  const reads = calls.filter(({ command }) => !command.flags.includes('write'));
  if (reads.reduce((sum, { command, words }) => sum + keysOf(command, words).length, 0) <= keysReadMax)
    return;
  throw new CommandError(`ERR a command or transaction by HTTP reads at most ${keysReadMax} keys atomically`);
}

/** The command of a call. Throws `CommandError` if it may not run. */
function callOf(session: Session, words: readonly Buffer[]): Call {
  const command = commandOf(words);
  const { name, needsConnection = [] } = command;
  const isAboutConnection =
    needsConnection === true ||
    needsConnection.includes(optionOf(words[1])) ||
    command.isSubscribing === true ||
    command.runsInTransaction === true;
  if (isAboutConnection) {
    throw new CommandError(
      `ERR ${name.toUpperCase()} needs a Redis connection and is not available over HTTP; use redis-cli`,
    );
  }
  const refusal = refusalOfCall(session, { command, words });
  if (refusal !== undefined) throw new CommandError(refusal.text);
  return { command, words };
}
