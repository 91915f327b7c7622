/**
 * Decides how a command call will run, before the store is accessed. The call can run as a read, a plain write, an atomic Paxos update, a
 * blocking wait, or a request to another region. This is the only place that makes the choice. `run-call.ts` executes the plan.
 */

import type { RequestOptions } from '../../node/requests/api/request-outcomes.ts';
import type { AccessMode } from '../../serving/operations/execute-operation.ts';
import { findRemoteHome } from '../../serving/forwarding/forwarded-message.ts';
import { toBinaryText } from '../../values/text-codec.ts';
import { extractKeys, type BlockingParser } from '../command/command.ts';
import type { Call } from './call.ts';
import { CommandError, crossSlotError } from '../protocol/reply.ts';
import { deservesTrialRead } from '../lua/scripts/trial-reads.ts';
import type { Session, WatchedKey } from '../server/session.ts';
import { crossGroupError } from './operation-handles.ts';

export type Plan =
  /** The call is forwarded to the home region of its keys. */
  | { readonly kind: 'forward'; readonly region: string; readonly mayBlock: boolean }
  /** The command has no key: it acts on the connection, the node, or the whole keyspace. */
  | { readonly kind: 'run' }
  /** The keys are tried one by one. `wait` blocks until a key has data; `take` does not block. */
  | {
      readonly kind: 'wait' | 'take';
      readonly blocking: BlockingParser;
      readonly keys: readonly Buffer[];
    }
  /**
   * The call is split by key. If `mode` is set, it runs as batches of plain reads or writes. Otherwise each key becomes a separate call with
   * its own plan.
   */
  | { readonly kind: 'by key'; readonly mode: AccessMode | undefined }
  | OperationPlan;

/** A plan to run the call as one operation. `kind` is the access path: how the operation reads and writes the store. */
export interface OperationPlan {
  readonly kind: AccessMode;
  readonly keys: readonly Buffer[];
  /**
   * The name of the queue to use (`operation-queues.ts`). Queued updates run as one batch. A read is queued only if the queue has updates
   * in flight.
   */
  readonly queueName?: string | undefined;
  /** Present if the operation is a merge of pipelined requests (pipeline/run-merge.ts). */
  readonly mergeKind?: MergeKind | undefined;
  readonly isolation?: RequestOptions['isolation'];
  /** See `MultiKeyUpdateRequest.failedRoundsMax`. */
  readonly failedRoundsMax?: number;
  /** Whether an update is first tried as a read (scripts/trial-reads.ts). */
  readonly hasTrialRead?: boolean;
}

/**
 * What a merge of several records does if other clients are updating them. A `yielding` merge is refused. A `competing` merge takes leases,
 * like any transaction, but has a lower limit on its CPU time.
 */
export type MergeKind = 'yielding' | 'competing';

/**
 * Plans a call outside a transaction. If `blockingMode` is `non-blocking`, the call never blocks. Throws `CommandError` for arguments that can't be
 * parsed.
 */
export function planCall(
  session: Session,
  call: Call,
  blockingMode: 'non-blocking' | 'blocking' = 'blocking',
): Plan {
  const { command, args } = call;
  const { keyIndex, blocking, mergeMode } = command;
  const mayBlock = blockingMode === 'blocking';
  // `WATCH` has keys, but acts on this connection.
  if (command.bypassesMulti === true) return { kind: 'run' };
  const region = findForwardingRegion(session, [call]);
  if (region !== undefined) return { kind: 'forward', region, mayBlock };
  if ((command.onKey ?? command.script) === undefined) return { kind: 'run' };
  const keys = keyIndex === undefined ? extractKeys(command, args) : args.slice(keyIndex, keyIndex + 1);
  if (blocking !== undefined && command.isBlocking && mayBlock) return { kind: 'wait', blocking, keys };
  if (blocking !== undefined && !session.isSingleGroup(keys)) return { kind: 'take', blocking, keys };
  const [key] = keys;
  const hasOneKey =
    mergeMode === undefined ? keys.length === 1 : args.length <= 1 + (command.keys?.step ?? 1);
  if (!hasOneKey && mergeMode !== undefined && !mustBeAtomic(session, keys)) return planByKey(call);
  const mode = key && hasOneKey ? chooseKeyMode(session, call, key) : undefined;
  if (mode !== undefined) return { kind: mode, keys };
  if (command.batchesByKey === true)
    return { kind: 'update', keys, queueName: `key ${key?.toString('latin1')}` };
  const group = key && command.batchesByGroup && session.node.groupOf(session.toStoredKey(key));
  const queueName = group && groupQueueName(session, group);
  const isReadOnly = command.flags.includes('readonly') || command.isReadOnly?.(args) === true;
  if (!isReadOnly && deservesTrialRead(session, [call], keys))
    return { kind: 'update', keys, hasTrialRead: true };
  // `MGET` and `EXISTS` are common beside busy writers, which an exact snapshot would have to stop.
  const isolation = mergeMode === undefined ? undefined : 'read atomic';
  return { ...planOperation(session, keys, isReadOnly ? 'read' : 'update'), queueName, isolation };
}

/** Plans `MSET`, `MGET`, `DEL` or `EXISTS` without atomicity. */
export function planByKey(call: Call): Plan {
  return { kind: 'by key', mode: choosePlainMode(call) };
}

/** Whether `MSET`, `MGET`, `DEL`, `EXISTS` or `XREAD` is atomic. `redisTransactions` can opt out of atomicity across key groups. */
export function mustBeAtomic(session: Session, keys: readonly Buffer[]): boolean {
  if (session.isSingleGroup(keys)) return true;
  if (session.server.transactions !== 'all') return false;
  return session.canRunAtomically(keys) && keys.every((key) => isAtHome(session, key));
}

/** The versions of any other key arrive one by one from other regions. */
function isAtHome(session: Session, key: Buffer): boolean {
  const { node } = session;
  if (node.members.record.regions === undefined) return true;
  return !session.isActiveActive(key) && findRemoteHome(node, [session.toStoredKey(key)]) === undefined;
}

/**
 * The name of the queue in which one user's scripts and transactions on a key group are batched. Each user has a separate queue, since
 * permissions differ between users.
 */
function groupQueueName({ user }: Session, group: Uint8Array): string {
  return `group ${JSON.stringify(user?.name ?? null)} ${toBinaryText(group)}`;
}

/** The access path of a call that needs no consensus on any key; undefined for all other calls. */
function choosePlainMode({
  command: { flags, keyIndex, mergeMode, isBlind },
  args,
}: Call): AccessMode | undefined {
  // A read-only command with neither `keyIndex` nor `mergeMode` may need to read several keys atomically.
  if (flags.includes('readonly')) return (keyIndex ?? mergeMode) === undefined ? undefined : 'plain read';
  return isBlind?.(args) === true ? 'plain write' : undefined;
}

/** The access path of a call on this single key; undefined if the call needs consensus. */
function chooseKeyMode(session: Session, call: Call, key: Buffer): AccessMode | undefined {
  const { changesOnlyExpiry, deletesKeys } = call.command;
  // Under the sibling policy `refuse`, the rewritten value would be added as a second sibling, and reads of the key would fail.
  if (changesOnlyExpiry === true)
    return session.isActiveActive(key) && session.siblingPolicy(key) !== 'refuse' ? 'touch' : undefined;
  if (deletesKeys !== true) return choosePlainMode(call);
  const bypassesConsensus = session.keepsSiblings(key) || session.isActiveActive(key);
  return bypassesConsensus && !session.isSingleGroup([key]) ? 'plain delete' : undefined;
}

/** Plans an operation that may access undeclared keys. A read of a single ungrouped key is first tried as a plain read. */
export function planOperation(
  session: Session,
  keys: readonly Buffer[],
  mode: 'read' | 'update',
): OperationPlan {
  return {
    kind: mode === 'read' && keys.length <= 1 && !session.isSingleGroup(keys) ? 'plain read' : mode,
    keys,
  };
}

/** The calls of a transaction, and the keys that they use. */
export interface TransactionCalls {
  readonly calls: readonly Call[];
  readonly keys: readonly Buffer[];
  readonly isWatching: boolean;
}

/**
 * Decides whether the calls of a transaction run atomically or one by one. Throws `CommandError` if they must run atomically but cannot.
 */
export function planTransaction(
  session: Session,
  { calls, keys, isWatching }: TransactionCalls,
): OperationPlan | { readonly kind: 'by call' } {
  const keyedCalls = calls.filter(({ command }) => command.keys !== undefined);
  const { transactions } = session.server;
  // If the keys are not all in one key group, an atomic transaction is slower than running its commands separately.
  const spansGroups = transactions !== 'all' && keys.length > 1 && !session.isSingleGroup(keys);
  if (spansGroups && transactions === 'one-key' && (isWatching || keyedCalls.length > 1)) {
    throw crossSlotError('multi-key transactions are disabled by "redisTransactions" in nodes.json');
  }
  const isRepeatable = !isWatching && keyedCalls.every(isIdempotent);
  // A pub/sub message must be sent only if the writes of its transaction take effect.
  const publishes = calls.some(({ command }) => command.publishes === true);
  const needsAtomicity = isWatching || publishes || keyedCalls.length > 1 || keys.length > 1;
  // Even without declared keys, a script must run atomically with the other calls, since it may access undeclared keys.
  const canRunAtomically = keys.length === 0 ? keyedCalls.length > 0 : session.canRunAtomically(keys);
  const isReadOnly = !isWatching && calls.every(({ command }) => command.flags.includes('readonly'));
  if (needsAtomicity && !(spansGroups && isRepeatable) && canRunAtomically) {
    // Do not batch a transaction that uses `WATCH`. The check of the watched keys sees their versions from before the batch, so it would
    // miss changes by other clients in the same batch.
    const [key] = !isWatching && !isReadOnly && session.isSingleGroup(keys) ? keys : [];
    const group = key && session.node.groupOf(session.toStoredKey(key));
    return {
      ...planOperation(session, keys, isReadOnly ? 'read' : 'update'),
      queueName: group && groupQueueName(session, group),
      hasTrialRead: !isReadOnly && !isWatching && deservesTrialRead(session, calls, keys),
    };
  }
  if (isWatching) throw crossGroupError(keys);
  const nonIdempotentCall =
    keyedCalls.length > 1 && keys.length > 1 ? keyedCalls.find((call) => !isIdempotent(call)) : undefined;
  if (nonIdempotentCall === undefined) return { kind: 'by call' };
  throw crossSlotError(
    `${nonIdempotentCall.command.name.toUpperCase()} depends on the value of its key, so the transaction must be atomic, but its keys share no key group. ` +
      'Send the command outside MULTI, or give the keys the same {tag}',
  );
}

function isIdempotent({ command, args }: Call): boolean {
  try {
    return command.flags.includes('readonly') || (command.isIdempotent ?? command.isBlind)?.(args) === true;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    // A call with a syntax error changes nothing, so it is safe to repeat. The error is reported when the call runs.
    return true;
  }
}

/**
 * The region to which these calls are forwarded together; undefined if they run here. Throws `BAD_REQUEST` for keys with different home
 * regions.
 */
export function findForwardingRegion(
  session: Session,
  calls: readonly Call[],
  watchedKeys: readonly WatchedKey[] = [],
): string | undefined {
  const { home } = session.node.members.regions;
  if (!home.hasRemoteHomes || session.isForwarded) return undefined;
  const keys = [
    ...watchedKeys.map(({ key }) => key),
    ...calls.flatMap(({ command, args }) => extractKeys(command, args)),
  ].map((key) => session.toStoredKey(key));
  const isWrite = watchedKeys.length > 0 || calls.some(isWriteCall);
  if (!isWrite && !(session.readsFromHome && keys.length > 0)) return undefined;
  return keys.length === 0 ? home.defaultRemoteHome : findRemoteHome(session.node, keys);
}

function isWriteCall({ command, args }: Call): boolean {
  return command.flags.includes('write') || command.changesClusterState?.(args) === true;
}
