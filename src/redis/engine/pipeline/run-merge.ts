/** Runs the members of a merge (scheduler.ts) as one atomic update, and gives each member its own reply. */

import { mapSliced } from '../../../core/async/time-slicing.ts';
import type { OperationBody } from '../../command/key-handle.ts';
import { toTrackedCall } from '../../server/tracking/tracking-commands.ts';
import { extractKeys } from '../../command/command.ts';
import type { Call } from '../call.ts';
import { recordChange } from '../../server/connection/call-diagnostics.ts';
import { listCalls, toCall, type PendingRequest } from '../../server/connection/pending-request.ts';
import { distinct } from '../key-batches.ts';
import type { MergeKind } from '../plan.ts';
import { runPlanned } from '../run-call.ts';
import { errorToReply, isRefusal, toRefusalReply } from '../store-replies.ts';
import { OperationMeter, type MeteredRequest } from '../../memory/operation-meter.ts';
import {
  arrayReply,
  CommandError,
  errorReply,
  nullReply,
  OperationAbortedError,
  type Reply,
} from '../../protocol/reply.ts';
import { deservesTrialRead } from '../../lua/scripts/trial-reads.ts';
import type { Session } from '../../server/session.ts';
import { createOperationBody } from '../transactions/transaction.ts';
import { routeUpdate } from '../workers/update-router.ts';
import { chooseMergeKind, isMergeable } from './merge-policy.ts';
import type { Merge } from './select-merge.ts';

/**
 * Resolves to one reply per member, or to `refused` if the merge has changed nothing and never will. After any other failure, the merge may
 * still commit, so each member gets `UNKNOWN`. Memory is charged to the first member, whose turn to reply comes first.
 */
export async function runMerge(
  session: Session,
  { members, guardedReads }: Merge<PendingRequest>,
): Promise<readonly Reply[] | 'refused'> {
  const calls = members.flatMap(listCalls);
  if (!(await tryPrepare(session, calls))) return 'refused';
  // A fetched script may turn out to be read-only, and a region may have been added since the merge was planned.
  if (!members.every((member) => isMergeable(session, member))) return 'refused';
  const reply = await runMergedCalls(session, calls, members[0], {
    mergeKind: chooseMergeKind(session, members),
    guardedReads,
  });
  if (isRefusal(reply)) return 'refused';
  if (reply.kind !== 'array') return members.map(() => toUnknownReply(reply));
  let end = 0;
  return members.map((member) => {
    if (member.transaction === undefined) return countRead(member, reply.items[end++] ?? nullReply);
    const memberCalls = listCalls(member);
    for (const call of memberCalls) if (call.command.flags.includes('write')) recordChange(session, call);
    return arrayReply(reply.items.slice(end, (end += memberCalls.length)));
  });
}

/** Runs a merge that another worker has forwarded. What that worker has prepared, such as function libraries, stays in its process. */
export async function runForwardedMerge(
  session: Session,
  calls: readonly Call[],
  request: MeteredRequest,
): Promise<Reply | 'declined'> {
  if (!(await tryPrepare(session, calls))) return 'declined';
  const reply = await runMergedCalls(session, calls, request, { mergeKind: 'yielding', guardedReads: [] });
  return isRefusal(reply) ? 'declined' : reply;
}

/** Resolves to whether all calls are ready to run. A member that is not reports its error when it runs alone. */
async function tryPrepare(session: Session, calls: readonly Call[]): Promise<boolean> {
  const preparations = await Promise.allSettled(
    calls.flatMap(({ command, args }) => command.prepare?.(session, args) ?? []),
  );
  return preparations.every(({ status }) => status === 'fulfilled');
}

/** Runs the prepared calls of all members, here or on another worker. Resolves to the array of their replies, or to an error. */
async function runMergedCalls(
  session: Session,
  calls: readonly Call[],
  request: MeteredRequest | undefined,
  {
    mergeKind,
    guardedReads,
  }: { readonly mergeKind: MergeKind; readonly guardedReads: readonly PendingRequest[] },
): Promise<Reply> {
  const keys = distinct(calls.flatMap(({ command, args }) => extractKeys(command, args)));
  const plan = {
    kind: 'update',
    keys,
    mergeKind,
    hasTrialRead: deservesTrialRead(session, calls, keys),
  } as const;
  const run = (): Promise<Reply> =>
    runPlanned(
      session,
      plan,
      guardReads(createOperationBody(session, calls), guardedReads),
      new OperationMeter(session, request),
    ).catch((error: unknown) => toRefusalReply(errorToReply(error)));
  const runHere = (): Promise<Reply> =>
    session.server.tracking.runMerge(session, () => calls.map(toTrackedCall), run);
  const { workers } = session.node;
  if (workers === undefined || guardedReads.length > 0) return await runHere();
  return await routeUpdate(session, workers, {
    keys,
    calls,
    watched: [],
    isMerge: true,
    timeline: request?.timeline,
    runHere,
  });
}

/** Aborts the merge if a script has used the key of a read that runs afterwards. That read would see the write of a later command. */
function guardReads(work: OperationBody, reads: readonly PendingRequest[]): OperationBody {
  if (reads.length === 0) return work;
  return (handle) =>
    mapSliced(work(handle), (reply) => {
      const isUsed = ({ command, args }: Call): boolean =>
        extractKeys(command, args).some((key) => handle.operation.hasOpened?.(key) === true);
      const usedReads = reads.filter((read) => isUsed(toCall(read)));
      if (usedReads.length === 0) return reply;
      for (const read of usedReads) read.isUsedByScript = true;
      throw new OperationAbortedError(new CommandError('ERR a script uses the key of an earlier read'));
    });
}

/** Counts a `GET` as a hit or a miss for `INFO`. */
function countRead({ plainAccess, client }: PendingRequest, reply: Reply): Reply {
  if (plainAccess === 'read') client.onRead({ kind: reply.kind === 'null' ? 'missing' : 'found' });
  return reply;
}

function toUnknownReply(reply: Reply): Reply {
  const text = reply.kind === 'error' ? reply.text : `expected an array of replies, not ${reply.kind}`;
  return text.startsWith('UNKNOWN ') ? reply : errorReply(`UNKNOWN outcome unknown: ${text}`);
}
