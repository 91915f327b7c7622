/** Assigns each call its place in the order of its connection (order-rules.ts). */

import type { Token } from '../../../core/ring/token.ts';
import { extractKeys, type Call } from '../command/command.ts';
import { CommandError } from '../protocol/reply.ts';
import { deservesTrialRead } from '../scripts/trial-reads.ts';
import type { Session } from '../session.ts';
import { requestKinds, type OrderedRequest, type RequestKind } from './order-rules.ts';

export type CallOrder = Pick<OrderedRequest, 'kind' | 'token' | 'lane'>;

/** The token of a request that is not about one key or one key group. */
export const noToken: Token = { high: 0, low: 0 };

/** The result depends on the session's database and open transaction, so the earlier requests that change those must have run. */
export function classifyCall(session: Session, call: Call): CallOrder {
  const { command } = call;
  if (command.bypassesMulti === true) return withoutKey(classifyTransactionCommand(session, command.name));
  if (session.transaction !== undefined) return withoutKey(requestKinds.queuing);
  if (command.publishes === true) return withoutKey(requestKinds.publish);
  if (command.isBlocking || (command.onKey ?? command.script) === undefined)
    return withoutKey(requestKinds.barrier);
  try {
    return classifyByKeys(session, call);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    // The same error is reported when the call runs.
    return withoutKey(requestKinds.exclusive);
  }
}

function withoutKey(kind: RequestKind): CallOrder {
  return { kind, token: noToken, lane: undefined };
}

/** A transaction can wait in the scheduler only if it needs nothing more from its session. Client tracking follows one at a time. */
function classifyTransactionCommand(session: Session, name: string): RequestKind {
  const { transaction, watched, server } = session;
  if (watched !== undefined || server.tracking.getState(session) !== undefined) return requestKinds.barrier;
  if (name === 'multi') return requestKinds.queuing;
  return name === 'exec' && transaction?.hasServerCommands === false
    ? requestKinds.exclusive
    : requestKinds.barrier;
}

function classifyByKeys(session: Session, call: Call): CallOrder {
  const { command, args } = call;
  const { keyIndex, batchesByGroup } = command;
  const { node } = session;
  const [key, secondKey] = keyIndex === undefined ? extractKeys(command, args) : [args[keyIndex]];
  const group = key && batchesByGroup && node.groupOf(session.toStoredKey(key));
  if (group !== undefined) {
    const isQueued =
      batchesByGroup?.(args) === true && !deservesTrialRead(session, [call], extractKeys(command, args));
    const lane = isQueued ? 'group queue' : undefined;
    return { kind: requestKinds.exclusive, token: node.partitioner.tokenOf(group), lane };
  }
  if (key === undefined || secondKey !== undefined || command.isPipelineBarrier?.(args) === true) {
    const isRead = command.flags[0] === 'readonly' && command.script === undefined;
    return withoutKey(isRead ? requestKinds.multiKeyRead : requestKinds.exclusive);
  }
  // A new expiry for an active-active key is a quorum read and write, which no queue keeps in order.
  const isQueued =
    command.batchesByKey === true && !(command.changesOnlyExpiry === true && session.isActiveActive(key));
  return {
    kind: classifySingleKey(call),
    token: node.partitioner.tokenOf(session.toStoredKey(key)),
    lane: isQueued ? 'key queue' : undefined,
  };
}

function classifySingleKey({ command, args }: Call): RequestKind {
  const { flags, script, mayWake = false, isBlind, deleteMode } = command;
  if (flags[0] === 'readonly') return script === undefined ? requestKinds.read : requestKinds.orderedRead;
  if (typeof mayWake === 'function' ? mayWake(args) : mayWake) return requestKinds.orderedWrite;
  return deleteMode === 'quorum' || isBlind?.(args) === true ? requestKinds.plainWrite : requestKinds.update;
}
