/**
 * `FLUSHALL` and `FLUSHDB`. They delete every key that exists when the command starts (flush.ts).
 *
 * Even with `ASYNC`, the reply is sent only after every delete has reached a write quorum. So the flush cannot delete a write that is sent
 * after the reply. If a quorum is not reached, the error reports how many keys were deleted. Those keys stay deleted, and repeating the
 * command deletes the rest.
 */

import type { RequestTimeline } from '../../../core/latency/request-timeline.ts';
import type { Call, Command } from '../../engine/call.ts';
import { toKeyword, syntaxError } from '../../command/command-args.ts';
import { CommandError, type Reply } from '../../protocol/reply.ts';
import { recordRefusedFlush } from './flush-refusals.ts';
import { Flush } from './flush.ts';
import type { Session } from '../session.ts';
import { defineServerCommand } from '../../engine/define-server-command.ts';

export const flushCommands: readonly Command[] = [
  defineFlush('flushall', 'Deletes the keys of all databases. Requires `"redisFlush": true` in nodes.json.'),
  defineFlush(
    'flushdb',
    'Deletes the keys of the selected database. Requires `"redisFlush": true` in nodes.json.',
  ),
];

/** Records a command that a script was not allowed to call, if it is a flush. */
export function recordFlushInScript(session: Session, args: readonly Buffer[]): void {
  const command = flushCommands.find(({ name }) => name === toKeyword(args[0]));
  if (command === undefined) return;
  const message = `a script cannot call ${command.name.toUpperCase()}. Send it as a command, which needs "redisFlush": true`;
  recordRefusedFlush(session, { command, args }, message);
}

function defineFlush(name: string, summary: string): Command {
  const command: Command = defineServerCommand(
    `${name} [ASYNC | SYNC]`,
    'server write 1.0.0 @dangerous @keyspace request_policy:all_shards response_policy:all_succeeded needs:flush',
    summary,
    {
      run: (session, args, request) => flush(session, { command, args }, request?.timeline),
    },
  );
  return command;
}

async function flush(session: Session, call: Call, timeline: RequestTimeline | undefined): Promise<Reply> {
  const { command, args } = call;
  const name = command.name.toUpperCase();
  if (args.length > 2 || !/^(?:|a?sync)$/.test(toKeyword(args[1]))) throw syntaxError();
  if (!session.server.mayFlush) {
    const message =
      `${name} is disabled because it deletes all keys in the cluster. To enable it, set "redisFlush": true in ` +
      'nodes.json and restart the nodes';
    recordRefusedFlush(session, call, message);
    throw new CommandError(`ERR ${message}`);
  }
  const { access, database } = session.server;
  const isFlushAll = name === 'FLUSHALL';
  const user = access.users && session.resolveUser(access.users)?.name;
  access.audit.record({
    user,
    address: session.host,
    action: `${name}, which deletes all keys${isFlushAll ? '' : ` of database ${database.index}`}`,
  });
  return await new Flush(session, isFlushAll ? 'all' : 'database').run(timeline);
}
