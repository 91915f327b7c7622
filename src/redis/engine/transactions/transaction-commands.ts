/** `MULTI`, `EXEC`, `DISCARD`, `WATCH` and `UNWATCH`. */

import type { HlcTime } from '../../../core/clock/hybrid-logical-clock.ts';
import type { Dot } from '../../../core/record/dot.ts';
import { newestVersionOf } from '../../../node/requests/api/request-outcomes.ts';
import type { Command } from '../call.ts';
import { CommandError, okReply, type Reply } from '../../protocol/reply.ts';
import type { OpenTransaction, Session, WatchedKey } from '../../server/session.ts';
import { distinct, mapInBatches } from '../key-batches.ts';
import { crossGroupError } from '../operation-handles.ts';
import { runOperation } from '../operation.ts';
import { MissingKeys } from './missing-keys.ts';
import { Transaction } from './transaction.ts';
import { defineServerCommand } from '../define-server-command.ts';

export const transactionCommands: readonly Command[] = [
  defineServerCommand(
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
  defineServerCommand(
    'exec',
    'transactions fast loading stale 1.2.0 noscript skip_slowlog needs:user',
    'Runs the queued commands of a transaction atomically.',
    {
      bypassesMulti: true,
      run: (session, _args, request) => {
        const { watched, missingKeys } = session;
        const transaction = takeTransaction(session, 'EXEC');
        if (watched instanceof CommandError) throw watched;
        const expected = watched?.map((each): WatchedKey => {
          if (each.dot !== undefined || missingKeys === undefined) return each;
          const [{ key }, storedKey] = [each, session.toStoredKey(each.key)];
          if (!missingKeys.has(storedKey)) return { key, dot: unreadDot };
          return missingKeys.hasWritten(session.node.groupOf(storedKey)) ? { key, dot: undefined } : each;
        });
        return transaction.runAndRecord(session, request, expected);
      },
    },
  ),
  defineServerCommand(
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
  defineServerCommand(
    'watch key [key ...]',
    'transactions fast loading stale 2.2.0 noscript allow_busy needs:read',
    'Watches keys. If any of them changes before the next EXEC, that EXEC returns null and changes nothing.',
    { isPipelineBarrier: () => true, bypassesMulti: true, run: watch },
  ),
  defineServerCommand(
    'unwatch',
    'transactions fast loading stale 2.2.0 noscript allow_busy needs:user',
    'Forgets the watched keys.',
    {
      run: (session) => {
        session.unwatch();
        return okReply;
      },
    },
  ),
];

/** The watched version of a key that `WATCH` could not read, or that is known to have changed. No key ever has this version. */
const unreadDot: Dot = { wallMs: 0, counter: 0, actor: 'unread' };

/** Allows for a writer whose clock is behind. A tombstone that some replicas have purged is much older. */
const writerLagMs = 1_000;

function takeTransaction(session: Session, name: string): OpenTransaction {
  const { transaction } = session;
  if (transaction === undefined) throw new CommandError(`ERR ${name} without MULTI`);
  session.transaction = undefined;
  session.unwatch();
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
  const newWatchedKeys = await mapInBatches(newKeys, (key) => readWatchedKey(session, key));
  for (const { key, dot } of newWatchedKeys) {
    if (dot !== undefined) continue;
    const storedKey = session.toStoredKey(key);
    (session.missingKeys ??= new MissingKeys()).add(storedKey, session.node.groupOf(storedKey));
  }
  session.watched = [...watched, ...newWatchedKeys];
  return okReply;
}

async function readWatchedKey(session: Session, key: Buffer): Promise<WatchedKey> {
  let missingAt: HlcTime = { wallMs: session.server.wallNow() - writerLagMs, counter: 0 };
  const result = await runOperation(session.server, [session], {
    mode: 'dry run',
    keys: [key],
    onRead: (read) => {
      const groupDot = read.kind === 'missing' ? read.groupDot : undefined;
      missingAt = groupDot ?? newestVersionOf(read)?.dot ?? missingAt;
      return read;
    },
    work: ({ dot }): WatchedKey => (dot === undefined ? { key, dot, missingAt } : { key, dot }),
  });
  if ('kind' in result) throw new CommandError(result.text);
  return result;
}

function checkWatchable(session: Session, keys: readonly Buffer[]): CommandError | undefined {
  if (keys.some((key) => session.keepsSiblings(key))) {
    return new CommandError(
      'ERR cannot WATCH a key that is configured to keep siblings (concurrent versions)',
    );
  }
  return session.canRunAtomically(keys) ? undefined : crossGroupError(keys);
}
