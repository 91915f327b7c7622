/** `MULTI`, `EXEC`, `DISCARD`, `WATCH` and `UNWATCH`. */

import type { Dot } from '../../../core/record/dot.ts';
import type { Command } from '../command/command.ts';
import { defineCommand } from '../command/define-command.ts';
import { CommandError, okReply, type Reply } from '../protocol/reply.ts';
import type { OpenTransaction, Session } from '../session.ts';
import { distinct, mapInBatches } from '../engine/key-batches.ts';
import { crossGroupError } from '../engine/operation-handles.ts';
import { runOperation } from '../engine/operation.ts';
import { Transaction } from './transaction.ts';

export const transactionCommands: readonly Command[] = [
  defineCommand(
    'multi',
    'transactions fast loading stale 1.2.0 noscript allow_busy needs:user',
    'Starts a transaction. Later commands are queued until EXEC.',
    {
      bypassesMulti: true,
      run: (session) => {
        if (session.transaction !== undefined) throw new CommandError('ERR MULTI calls can not be nested');
        session.transaction = new Transaction(session.server.database.index);
        return okReply;
      },
    },
  ),
  defineCommand(
    'exec',
    'transactions fast loading stale 1.2.0 noscript skip_slowlog needs:user',
    'Runs the queued commands of a transaction atomically.',
    {
      bypassesMulti: true,
      run: (session, _args, request) => {
        const { watched } = session;
        const transaction = takeTransaction(session, 'EXEC');
        if (watched instanceof CommandError) throw watched;
        return transaction.runAndRecord(session, request, watched);
      },
    },
  ),
  defineCommand(
    'discard',
    'transactions fast loading stale 2.0.0 noscript allow_busy needs:user',
    'Discards a transaction without running it.',
    {
      bypassesMulti: true,
      run: (session) => {
        takeTransaction(session, 'DISCARD');
        return okReply;
      },
    },
  ),
  defineCommand(
    'watch key [key ...]',
    'transactions fast loading stale 2.2.0 noscript allow_busy needs:read',
    'Watches keys. If any of them changes before the next EXEC, that EXEC returns null and changes nothing.',
    { isPipelineBarrier: () => true, bypassesMulti: true, run: watch },
  ),
  defineCommand(
    'unwatch',
    'transactions fast loading stale 2.2.0 noscript allow_busy needs:user',
    'Forgets the watched keys.',
    {
      run: (session) => {
        session.watched = undefined;
        return okReply;
      },
    },
  ),
];

/** The watched version of a key that `WATCH` could not read. No key ever has this version. */
const unreadDot: Dot = { wallMs: 0, counter: 0, actor: 'unread' };

function takeTransaction(session: Session, name: string): OpenTransaction {
  const { transaction } = session;
  if (transaction === undefined) throw new CommandError(`ERR ${name} without MULTI`);
  session.transaction = undefined;
  session.watched = undefined;
  return transaction;
}

async function watch(session: Session, args: readonly Buffer[]): Promise<Reply> {
  if (session.transaction !== undefined) throw new CommandError('ERR WATCH inside MULTI is not allowed');
  const { watched = [] } = session;
  if (watched instanceof CommandError) throw watched;
  const keys = distinct([...watched.map(({ key }) => key), ...args.slice(1)]);
  const refusal = checkWatchable(session, keys);
  if (refusal !== undefined) {
    // Make the next `EXEC` fail too, since some clients send it without checking the reply to `WATCH`.
    session.watched = refusal;
    throw refusal;
  }
  const newKeys = keys.slice(watched.length);
  // If a read fails, the keys count as changed. Unlike the refusal above, this does not fail a client that repeats the `WATCH`.
  session.watched = [...watched, ...newKeys.map((key) => ({ key, dot: unreadDot }))];
  const newWatchedKeys = await mapInBatches(newKeys, async (key) => {
    const result = await runOperation(session.server, [session], {
      mode: 'dry run',
      keys: [key],
      work: ({ dot }) => ({ key, dot }),
    });
    if ('kind' in result) throw new CommandError(result.text);
    return result;
  });
  session.watched = [...watched, ...newWatchedKeys];
  return okReply;
}

function checkWatchable(session: Session, keys: readonly Buffer[]): CommandError | undefined {
  if (keys.some((key) => session.keepsSiblings(key))) {
    return new CommandError(
      'ERR cannot WATCH a key that is configured to keep siblings (concurrent versions)',
    );
  }
  return session.canRunAtomically(keys) ? undefined : crossGroupError(keys);
}
