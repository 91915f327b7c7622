/** Executes the plan (`plan.ts`) of a command call. The call runs locally or in another region, either as one operation or split by key. */

import {
  mapSliced,
  isSliced,
  flatMapSliced,
  toSliced,
  type MaybeSliced,
  type Sliced,
} from '../../core/async/time-slicing.ts';
import type { ErrorCode } from '../../core/errors.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import { validateWrittenBytes, type Refusal } from '../../node/requests/api/write-validation.ts';
import { runKeyByKey, runByQuorum } from './split-by-key.ts';
import { extractKeys } from '../command/command.ts';
import type { Call } from './call.ts';
import { distinct } from './key-batches.ts';
import { runLongCommand } from './long-command.ts';
import { runHandler } from './run-handler.ts';
import { forwardCall, forwardWithoutBlocking } from './home/forward-calls.ts';
import type { KeyHandle, OperationBody } from '../command/key-handle.ts';
import { recordFlushInScript } from '../server/keyspace/flush-commands.ts';
import { OperationMeter, type MeteredRequest } from '../memory/operation-meter.ts';
import { chargeReply, meterReply } from '../memory/reply-builder.ts';
import { Outbox } from '../command/outbox.ts';
import { planByKey, planCall, planOperation, type Plan, type OperationPlan } from './plan.ts';
import { CommandError, errorReply, integerReply, nullReply, okReply, type Reply } from '../protocol/reply.ts';
import { runWithTrialRead } from '../lua/scripts/trial-reads.ts';
import type { Session } from '../server/session.ts';
import { UndeclaredKeyError } from './operation-handles.ts';
import { enqueueUpdate, isQueueBusy } from './operation-queues.ts';
import { runOperation } from './operation.ts';
import { errorToReply, formatStoreError, hasErrorCode, toRefusalReply } from './store-replies.ts';
import { takeWithoutBlocking, takeOrBlock } from './blocking/take-by-key.ts';
import { routeUpdate } from './workers/update-router.ts';

/**
 * Plans and runs a call, and charges its memory to `request`. If `blockingMode` is `non-blocking`, a blocking command replies without
 * blocking. Throws `CommandError` and `StoreError`.
 */
export function runCall(
  session: Session,
  call: Call,
  request: MeteredRequest | undefined,
  blockingMode?: 'non-blocking',
): Reply | Promise<Reply> {
  const context = { request, meter: new OperationMeter(session, request), blockingMode };
  return planAndRun(session, call, context);
}

interface CallContext {
  readonly meter: OperationMeter;
  readonly request: MeteredRequest | undefined;
  readonly blockingMode: 'non-blocking' | undefined;
}

function planAndRun(session: Session, call: Call, context: CallContext): Reply | Promise<Reply> {
  const plan = planCall(session, call, context.blockingMode);
  const { workers } = session.node;
  if (workers === undefined || !isRoutableUpdate(session, call, plan))
    return prepareAndRun(session, call, plan, context);
  return routeUpdate(session, workers, {
    keys: extractKeys(call.command, call.args),
    calls: [call],
    timeline: context.request?.timeline,
    runHere: () => prepareAndRun(session, call, plan, context),
  });
}

/** Whether a call needs consensus, and never blocks. Every write to a key group needs consensus. */
function isRoutableUpdate(session: Session, { command }: Call, plan: Plan): boolean {
  if (plan.kind === 'take') return !command.isBlocking && command.flags.includes('write');
  if (plan.kind === 'plain write') return session.isSingleGroup(plan.keys);
  return plan.kind === 'update' && !command.isBlocking;
}

function prepareAndRun(
  session: Session,
  call: Call,
  plan: Plan,
  context: CallContext,
): Reply | Promise<Reply> {
  const preparation = plan.kind === 'forward' ? undefined : call.command.prepare?.(session, call.args);
  // Plan again after `prepare`: a fetched script may turn out to be read-only.
  return (
    preparation?.then(() =>
      executePlan(session, call, planCall(session, call, context.blockingMode), context),
    ) ?? executePlan(session, call, plan, context)
  );
}

/**
 * Like `runCall`, for a call that is part of a larger request. It never blocks, and it returns errors as replies instead of throwing them.
 */
export async function runNestedCall(
  session: Session,
  call: Call,
  request: MeteredRequest | undefined,
): Promise<Reply> {
  try {
    return await runCall(session, call, request, 'non-blocking');
  } catch (error) {
    return errorToReply(error);
  }
}

function executePlan(
  session: Session,
  call: Call,
  plan: Plan,
  { meter, request }: CallContext,
): Reply | Promise<Reply> {
  const { command, args } = call;
  switch (plan.kind) {
    case 'forward':
      request?.timeline?.enter('forwarding');
      return (plan.mayBlock ? forwardCall : forwardWithoutBlocking)(session, plan.region, call);
    case 'run':
      if (command.flags[0] === 'readonly' && command.run !== undefined)
        return runKeyspaceRead(session, call, { meter, request });
      return command.run?.(session, args, request) ?? runKeyless(session, call);
    case 'wait':
      return takeOrBlock(session, plan.keys, plan.blocking(args, plan.keys), meter);
    case 'take':
      return takeWithoutBlocking(session, plan.blocking(args, plan.keys), meter);
    case 'by key':
      return plan.mode
        ? runByQuorum(session, call, plan.mode, meter)
        : runKeyByKey(call, (keyCall) => runNestedCall(session, keyCall, request), session);
    default:
      return command.mergeMode !== undefined && plan.keys.length > 1 && !session.isSingleGroup(plan.keys)
        ? runAtomicallyOrByKey(session, call, plan, { meter, request })
        : runAsOperation(session, call, plan, meter);
  }
}

/** A transaction must hold the old value of each key, whereas a write of one key replaces it unseen. */
const unreadableCodes: readonly ErrorCode[] = ['RECORD_CORRUPT'];
/** A delete of any size must succeed, because clients clear a cache with one. On full disks, a transaction can delete only small values. */
const unfitDeleteCodes: readonly ErrorCode[] = [
  ...unreadableCodes,
  'LIMIT_EXCEEDED',
  'VALUE_TOO_LARGE',
  'DISK_FULL',
];

/**
 * A delete of more keys than this also runs key by key if it times out, or once it has failed without leases and with them. Its prepare takes
 * so long that any steady writer of its keys defeats it, and each further attempt would hold up those writers.
 */
const wideDelete = { keysMin: 2_000, failedRoundsMax: 2 } as const;

const splitAdvice = 'Split it into commands of fewer keys, and write each large value with a SET of its own';

/** Runs `MSET`, `MGET`, `DEL` or `EXISTS` as one operation. Only a delete, or a command on a corrupt key, falls back to running key by key. */
async function runAtomicallyOrByKey(
  session: Session,
  call: Call,
  plan: OperationPlan,
  { meter, request }: Pick<CallContext, 'meter' | 'request'>,
): Promise<Reply> {
  const isDelete = call.command.deletesKeys === true;
  const isWideDelete = isDelete && plan.keys.length > wideDelete.keysMin;
  const limitedPlan = isWideDelete ? { ...plan, failedRoundsMax: wideDelete.failedRoundsMax } : plan;
  const reply =
    (plan.kind === 'update' ? refuseEarly(session, plan.keys) : undefined) ??
    (await runAsOperation(session, call, limitedPlan, meter).catch(errorToReply));
  const isTooSlow = isWideDelete && reply.kind === 'error' && reply.isTooSlow === true;
  if (isTooSlow || hasErrorCode(reply, isDelete ? unfitDeleteCodes : unreadableCodes)) {
    const context = { meter: new OperationMeter(session, request), request, blockingMode: undefined };
    return await executePlan(session, call, planByKey(call), context);
  }
  if (reply.kind !== 'error' || !hasErrorCode(reply, ['VALUE_TOO_LARGE'])) return reply;
  return { ...reply, text: `${reply.text}. ${splitAdvice}` };
}

/**
 * Refuses a transaction before the node spends time on it: if its queue is full, or if its old values are too large. It judges those by this
 * node's copies, because the round would first load them all.
 */
function refuseEarly(session: Session, keys: readonly Buffer[]): Reply | undefined {
  const { node, server } = session;
  const overload = node.refuseWideUpdate(keys.length);
  if (overload !== undefined)
    return toRefusalReply(errorReply(formatStoreError(overload.code, overload.message)));
  const validate = (someKeys: readonly Buffer[]): Refusal | undefined => {
    const sizes = someKeys.map((key) => node.localRecordBytes(session.toStoredKey(key)) ?? 0);
    return validateWrittenBytes(
      sizes.reduce((sum, bytes) => sum + bytes, 0),
      'transaction',
      server.valueBytesMax,
    );
  };
  // Removing the duplicates costs more than the lookups, and seldom matters.
  const refusal = validate(keys) && validate(distinct(keys));
  if (refusal === undefined) return undefined;
  const message = `${refusal.message}, including the values that it replaces; nothing was changed`;
  return toRefusalReply(errorReply(formatStoreError(refusal.code, message)));
}

function runAsOperation(
  session: Session,
  call: Call,
  plan: OperationPlan,
  meter: OperationMeter,
): Promise<Reply> {
  const { command, args } = call;
  const { keys } = plan;
  // In a key group, the keys of `MGET` are read on demand, page by page.
  const readsKeysOnDemand = command.mergeMode === 'list' && session.isSingleGroup(keys);
  const declaredPlan = readsKeysOnDemand && keys.length > 1 ? { ...plan, keys: keys.slice(0, 1) } : plan;
  const work: OperationBody = (handle) =>
    runOnHandle(keys.length > 1 && !readsKeysOnDemand ? handle.forKeys(keys) : handle, call);
  const isFast = args.length <= fastArgsMax && command.flags.includes('fast');
  return runPlanned(session, declaredPlan, isFast ? work : withYield(session, work, meter), meter);
}

/** A `fast` command with more arguments than this may be slow. */
const fastArgsMax = 64;

/** Makes a read wait for a time slice if the current tick is already long. Many clients may send slow reads at the same moment. */
function withYield({ server }: Session, work: OperationBody, meter: OperationMeter): OperationBody {
  return (handle) =>
    meter.isReadOnly && meter.hasClientConnection && server.isTickOverBudget()
      ? runAfterYield(work, handle)
      : work(handle);
}

function* runAfterYield(work: OperationBody, handle: KeyHandle): Sliced<Reply> {
  yield;
  return yield* toSliced(work(handle));
}

/** Runs a read-only command without keys, such as `SCAN`. Its size is known only afterwards, so a reply without memory is discarded. */
function runKeyspaceRead(
  session: Session,
  { command, args }: Call,
  { meter, request }: Pick<CallContext, 'meter' | 'request'>,
): Promise<Reply> {
  meter.isReadOnly = true;
  return meter.run(async () =>
    chargeReply((await command.run?.(session, args, request)) ?? nullReply, meter),
  );
}

/**
 * Runs a call or a transaction as one operation, and again whenever it has been deferred for lack of memory. An update that rejects has
 * changed nothing.
 */
export function runPlanned(
  session: Session,
  plan: OperationPlan,
  work: OperationBody,
  meter: OperationMeter,
): Promise<Reply> {
  if (plan.hasTrialRead === true)
    return runWithTrialRead(session, work, (kind, body) =>
      runPlanned(session, { ...plan, kind, hasTrialRead: false }, body, meter),
    );
  const meteredWork: OperationBody = (handle) => {
    handle.operation.returnedMessages = session.returnedMessages;
    handle.operation.onForbiddenCall = (args) => recordFlushInScript(session, args);
    return meter.begin(handle, work);
  };
  return meter.run(() => runWithKeys(session, plan, meteredWork, meter));
}

/** If `work` accesses an undeclared key, the operation restarts with that key added. */
function runWithKeys(
  session: Session,
  plan: OperationPlan,
  work: OperationBody,
  meter: OperationMeter,
): Promise<Reply> {
  const { kind: mode, keys, queueName, mergeKind, isolation, failedRoundsMax } = plan;
  const { server } = session;
  const isQueued = queueName !== undefined && (mode === 'update' || isQueueBusy(server, queueName));
  meter.isReadOnly = !isQueued && (mode === 'read' || mode === 'plain read');
  const { timeline } = meter;
  if (isQueued) return enqueueUpdate(session, queueName, { keys, work, timeline });
  // `MGET` and `EXISTS` hold no more than a reply may.
  const readBytesMax = isolation === 'read atomic' ? clientLimits.clientOutputBytesMax : undefined;
  const result = runOperation(server, [session], {
    mode,
    keys,
    work,
    mergeKind,
    failedRoundsMax,
    timeline,
    options: meter.isReadOnly ? { memory: meter, isolation, readBytesMax } : undefined,
  });
  if (mode === 'update' && keys.length > 0) return result;
  return result.catch((error: unknown) => {
    if (!(error instanceof UndeclaredKeyError)) throw error;
    timeline?.discardRound('undeclared-keys');
    timeline?.enter('replicas');
    const extendedPlan = planOperation(session, [...keys, error.key], mode === 'update' ? mode : 'read');
    return runWithKeys(session, { ...extendedPlan, mergeKind }, work, meter);
  });
}

/** Runs a command, given the handle of its first key. */
export function runOnHandle(handle: KeyHandle, call: Call): MaybeSliced<Reply> {
  const { command, args } = call;
  const { onKey, script, keyless, name } = command;
  const { meter } = handle.operation;
  if (onKey !== undefined) {
    const reply = runHandler(handle, call, onKey);
    const work = isSliced(reply)
      ? flatMapSliced(reply, (result) => meterUnlessTrivial(result, meter))
      : meterUnlessTrivial(reply, meter);
    return isSliced(work) ? runLongCommand(work, handle.operation) : work;
  }
  const handler = script ?? keyless;
  if (handler === undefined) throw new CommandError(`ERR ${name} is not allowed in a transaction or script`);
  return mapSliced(handler(handle, args), (reply) =>
    meter === undefined || isTrivialReply(reply) ? reply : chargeReply(reply, meter),
  );
}

function meterUnlessTrivial(reply: Reply, meter: OperationMeter | undefined): MaybeSliced<Reply> {
  return isTrivialReply(reply) ? reply : meterReply(reply, meter);
}

/** Whether a reply takes less memory than its request did, so that it need not be charged. */
function isTrivialReply(reply: Reply): boolean {
  return reply.kind === 'integer' || reply.kind === 'null' || reply === okReply;
}

/**
 * Runs a keyless command outside any operation. A pub/sub message is published immediately, so that the reply can report the number of
 * receivers on all nodes.
 */
function runKeyless(session: Session, { command, args }: Call): Reply | Promise<Reply> {
  const { wallNow, database, microsecondClock } = session.server;
  const outbox = new Outbox(session);
  const reply = command.keyless?.(
    {
      nextTimeMicros: () => microsecondClock.next(wallNow()),
      database: database.index,
      outbox,
      client: session,
    },
    args,
  );
  return outbox.send()[0]?.then(integerReply) ?? reply ?? nullReply;
}
