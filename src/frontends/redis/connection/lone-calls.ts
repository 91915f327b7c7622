/**
 * Runs commands that come without a connection, by HTTP. Each runs like the first command of a new
 * connection, and none waits for a key. With `areTogether` they form a transaction.
 */

import type { CallsByHttp } from '../../calls-by-http.ts';
import { refusalOfCall } from '../command-admission.ts';
import { commandOf } from '../command-table.ts';
import type { Call } from '../command.ts';
import { optionOf } from '../command-words.ts';
import { jsonOfReply } from '../protocol/reply-json.ts';
import { CommandError, errorReply, type Reply } from '../reply.ts';
import { runAmongOthers } from '../run-call.ts';
import { Session, type ServerView } from '../session.ts';
import { replyOfThrown } from '../store-replies.ts';
import { Transaction } from '../transactions/transaction.ts';
import { CallsAside } from './calls-aside.ts';
import { noteCall } from './noted-calls.ts';

/** The replies as JSON, in the order of the calls. */
export async function runLoneCalls(server: ServerView, request: CallsByHttp): Promise<readonly unknown[]> {
  const { calls, areTogether, user, address, client = 'console' } = request;
  const session = new Session({ id: 0, server, address: `${address}:0`, localAddress: '' });
  session.user = user;
  session.libraryName = client;
  if (areTogether) return [jsonOfReply(await runTogether(session, calls).catch(replyOfThrown))];
  const running = calls.map((words) => ({ words, run: () => runOne(session, words) }));
  return (await new CallsAside(session, tooLong).run(running)).map(jsonOfReply);
}

const tooLong = errorReply(
  'ERR it was carried out, but the replies to one request are too long together: send fewer commands at once',
);

async function runOne(session: Session, words: readonly Buffer[]): Promise<Reply> {
  const call = callOf(session, words);
  const beganAtMs = performance.now();
  const reply = await runAmongOthers(session, call);
  const tookMs = performance.now() - beganAtMs;
  const isWrite = call.command.flags.includes('write');
  noteCall(session, { reply, tookMs, isWrite, call: () => call });
  return reply;
}

async function runTogether(session: Session, calls: CallsByHttp['calls']): Promise<Reply> {
  const all = calls.map((words) => callOf(session, words));
  return await new Transaction(0, all).runNoted(session);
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
      `ERR ${name.toUpperCase()} is about a connection, which commands by HTTP have not; use redis-cli`,
    );
  }
  const refusal = refusalOfCall(session, { command, words });
  if (refusal !== undefined) throw new CommandError(refusal.text);
  return { command, words };
}
