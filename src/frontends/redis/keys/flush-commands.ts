/**
 * `FLUSHALL` and `FLUSHDB`. They delete every key that exists when the command starts, page by page, using ordinary deletes.
 *
 * Even with `ASYNC`, the reply is sent only after every delete has reached a write quorum. So the flush cannot delete a write that is sent
 * after the reply. If a quorum is not reached, the error reports how many keys were deleted. Those keys stay deleted, and repeating the
 * command deletes the rest.
 */

import type { RequestTimeline } from '../../../core/latency/request-timeline.ts';
import { clientLimits } from '../../client-limits.ts';
import { readsAsDeleted } from '../../../core/record/record.ts';
import type { KeyEntry } from '../../../replica/requests/api/request-outcomes.ts';
import type { Call, Command } from '../command/command.ts';
import { toKeyword, syntaxError } from '../command/command-args.ts';
import { defineCommand } from '../command/define-command.ts';
import { CommandError, okReply, type Reply } from '../protocol/reply.ts';
import { internalPrefix } from '../databases/database.ts';
import { getDefaultContext } from '../databases/database-contexts.ts';
import type { KeyHandle } from '../engine/key-handle.ts';
import { recordRefusedFlush } from './flush-refusals.ts';
import { scanKeyPages } from './key-pages.ts';
import type { Session } from '../session.ts';
import { mapInBatches } from '../engine/key-batches.ts';
import { runOperation } from '../engine/operation.ts';
import { errorToReply } from '../engine/store-replies.ts';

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
  const command: Command = defineCommand(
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
  access.audit({
    user,
    address: session.host,
    action: `${name}, which deletes all keys${isFlushAll ? '' : ` of database ${database.index}`}`,
  });
  let deletedCount = 0;
  const server = isFlushAll ? getDefaultContext(session.server) : session.server;
  const deleteKey = async ({ key, fingerprint }: KeyEntry): Promise<void> => {
    const request = { keys: [Buffer.from(key)], options: { context: fingerprint.dot }, work: applyDelete };
    const reply = await runOperation(server, [session], { mode: 'plain write', ...request });
    if (reply.kind === 'error') throw new CommandError(reply.text);
    deletedCount++;
  };
  try {
    for await (const entries of scanKeyPages(session, { scope: isFlushAll ? 'all' : 'database', timeline })) {
      const nowMs = session.server.wallNow();
      const liveEntries = entries.filter(
        ({ key, fingerprint }) =>
          !readsAsDeleted(fingerprint, nowMs) &&
          !(isFlushAll && Buffer.from(key.subarray(0, internalPrefix.length)).equals(internalPrefix)),
      );
      // Limit the concurrent deletes to the maximum depth of a client pipeline, so that other clients are still served.
      await mapInBatches(liveEntries, deleteKey, () => clientLimits.clientPipelineMax);
    }
  } catch (error) {
    const { text } = errorToReply(error);
    throw new CommandError(`${text} (${deletedCount} keys were deleted; send ${name} again to continue)`);
  }
  return okReply;
}

function applyDelete(handle: KeyHandle): Reply {
  handle.delete();
  return okReply;
}
