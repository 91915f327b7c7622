/** Assigns each call its place in the order of its connection (order-rules.ts). */

import { keyBytes, startsWith } from '../../../core/record/key-bytes.ts';
import type { Token } from '../../../core/ring/token.ts';
import { extractKeys } from '../../command/command.ts';
import type { Call } from '../call.ts';
import { CommandError } from '../../protocol/reply.ts';
import { deservesTrialRead } from '../../lua/scripts/trial-reads.ts';
import type { Session } from '../../server/session.ts';
import { Transaction } from '../transactions/transaction.ts';
import {
  isScriptOrWakingWrite,
  isSimpleWrite,
  requestKinds,
  type OrderedRequest,
  type RequestKind,
} from './order-rules.ts';

export type CallOrder = Pick<OrderedRequest, 'kind' | 'token' | 'tokens' | 'lane' | 'isUnordered'>;

/** The scheduler compares each key of an unordered `MGET` with each unfinished request, so a longer one stays a multi-key read. */
const unorderedKeysMax = 64;

/** The token of a request that is not about one key or one key group. */
export const noToken: Token = { high: 0, low: 0 };

/** The result depends on the session's database and open transaction, so the earlier requests that change those must have run. */
export function classifyCall(session: Session, call: Call): CallOrder {
  const { command } = call;
  if (session.transaction !== undefined && command.bypassesMulti !== true)
    return withoutKey(requestKinds.queuing);
  const order =
    command.bypassesMulti === true
      ? withoutKey(classifyTransactionCommand(session, command.name))
      : classifyCommand(session, call);
  const relaxed = session.server.unorderedPrefixes.length === 0 ? order : relaxOrder(session, call, order);
  const isSimple = isSimpleWrite(relaxed) || relaxed.kind === requestKinds.read;
  if (!isSimple || !isUnordered(session, extractKeys(command, call.args)[0])) return relaxed;
  return { ...relaxed, kind: toUnorderedKind(relaxed.kind), isUnordered: true };
}

/** Whether the settings exempt a read or a simple write of this key from waiting for writes to other keys. */
export function isUnordered({ server }: Session, key: Uint8Array | undefined): boolean {
  if (server.transactions === 'batch') return true;
  return server.unorderedPrefixes.length > 0 && key !== undefined && isUnorderedKey(server, key);
}

function toUnorderedKind(kind: RequestKind): RequestKind {
  return kind === requestKinds.blindUpdate ? requestKinds.plainWrite : kind;
}

function classifyCommand(session: Session, call: Call): CallOrder {
  const { command } = call;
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
    kind: classifySingleKey(session, call, key),
    token: node.partitioner.tokenOf(session.toStoredKey(key)),
    lane: isQueued ? 'key queue' : undefined,
  };
}

function classifySingleKey(session: Session, { command, args }: Call, key: Buffer): RequestKind {
  const { flags, script, mayWake = false, isBlind, deletesKeys } = command;
  if (flags[0] === 'readonly') return script === undefined ? requestKinds.read : requestKinds.orderedRead;
  if (typeof mayWake === 'function' ? mayWake(args) : mayWake)
    return script === undefined ? requestKinds.wakingWrite : requestKinds.script;
  if (deletesKeys === true) return requestKinds.deletion;
  return isBlind?.(args) === true
    ? classifyBlindWrite(session.node, session.toStoredKey(key))
    : requestKinds.update;
}

/** A `SET` takes a Paxos round if its key is in a key group or under consensus. Only a replica of the key knows the latter. */
export function classifyBlindWrite(node: Session['node'], storedKey: Uint8Array): RequestKind {
  return node.isUnderConsensus(storedKey) || node.groupOf(storedKey) !== undefined
    ? requestKinds.blindUpdate
    : requestKinds.plainWrite;
}

/** Applies `redisUnordered` to the usual order of a call. */
function relaxOrder(session: Session, call: Call, order: CallOrder): CallOrder {
  const { read, orderedRead, unorderedWrite, exclusive } = requestKinds;
  const { command, args } = call;
  const { kind } = order;
  if ((isScriptOrWakingWrite(order) || kind === orderedRead) && hasOnlyUnorderedKeys(session, call))
    return { ...order, kind: kind.isWrite ? unorderedWrite : read, isUnordered: true };
  if (command.name === 'mget' && args.length <= 1 + unorderedKeysMax && hasOnlyUnorderedKeys(session, call)) {
    const tokens = args.slice(1).map((key) => session.node.partitioner.tokenOf(session.toStoredKey(key)));
    return { ...withoutKey(read), tokens, isUnordered: true };
  }
  if (kind !== exclusive || !(session.transaction instanceof Transaction)) return order;
  const token = findUnorderedToken(session, session.transaction.calls);
  return token === undefined ? order : { kind: unorderedWrite, token, lane: undefined, isUnordered: true };
}

/** Returns undefined unless all calls use the same unordered key, and none of them would wait for all requests, or hold any, on its own. */
function findUnorderedToken(session: Session, calls: readonly Call[]): Token | undefined {
  let first: Token | undefined;
  for (const call of calls) {
    const { kind, token } = classifyCommand(session, call);
    if (kind.follows === 'all' || kind.holds !== 'none' || !hasOnlyUnorderedKeys(session, call))
      return undefined;
    first ??= token;
    if (token.low !== first.low || token.high !== first.high) return undefined;
  }
  return first;
}

function hasOnlyUnorderedKeys({ server }: Session, { command, args }: Call): boolean {
  return extractKeys(command, args).every((key) => isUnorderedKey(server, key));
}

function isUnorderedKey({ unorderedPrefixes }: Session['server'], key: Uint8Array): boolean {
  return unorderedPrefixes.some((prefix) => startsWith(keyBytes(key), prefix));
}
