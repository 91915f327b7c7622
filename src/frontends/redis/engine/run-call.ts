/** Executes the plan (`plan.ts`) of a command call. The call runs locally or in another region, either as one operation or split by key. */

import { afterParts, isInParts, type MaybeParts, type Parts } from '../../../core/async/time-slicing.ts';
import { isTickLong } from '../../operations/time-slices.ts';
import { runKeyByKey, runPlainly } from './split-by-key.ts';
import { keysOf, type Call } from '../command/command.ts';
import { inElementParts } from './element-chunks.ts';
import { sendCall, sendCallAtOnce } from '../home/sent-calls.ts';
import type { KeyCell, OperationOfCells, Repeated } from './key-cell.ts';
import { OperationMeter } from '../memory/operation-meter.ts';
import { chargedReply, meteredReply } from '../memory/reply-builder.ts';
import { Outbox } from '../pubsub/outbox.ts';
import { planOf, operationOn, type Plan, type OperationPlan } from './plan.ts';
import { CommandError, integerReply, nullReply, okReply, type Reply } from '../protocol/reply.ts';
import type { Session } from '../session.ts';
import { KeyWanted } from './operation-cells.ts';
import { changeInQueue, isBusy } from './operation-queues.ts';
import { runOperation } from './operation.ts';
import { runEarly, type EarlierWrites } from '../scripts/early-scripts.ts';
import { replyOfThrown } from './store-replies.ts';
import { takeAtOnce, takeOrWait } from '../blocking/take-by-key.ts';
import { routeUpdate } from '../workers/update-router.ts';

/** Plans and runs a call. If `when` is `at once`, a blocking command replies without blocking. Throws `CommandError` and `StoreError`. */
export function runCall(session: Session, call: Call, when?: 'at once'): Reply | Promise<Reply> {
  const request = { meter: new OperationMeter(session), earlier: session.request?.earlierWrites, when };
  // The compatibility level decides whether a command on several keys is atomic.
  const { keys, keyAt } = call.command;
  const confirming = keys !== undefined && keyAt === undefined ? session.node.confirmLevel() : undefined;
  return confirming?.then(() => planAndRun(session, call, request)) ?? planAndRun(session, call, request);
}

/** What a call needs of its request. `Session.request` is valid only until the call first waits. */
interface CallRequest {
  readonly meter: OperationMeter;
  readonly earlier: EarlierWrites | undefined;
  readonly when: 'at once' | undefined;
}

function planAndRun(session: Session, call: Call, request: CallRequest): Reply | Promise<Reply> {
  const plan = planOf(session, call, request.when);
  const { workers } = session.node;
  if (workers === undefined || !isUpdate(session, call, plan))
    return prepareAndRun(session, call, plan, request);
  return routeUpdate(session, workers, {
    keys: keysOf(call.command, call.words),
    calls: [call],
    earlier: request.earlier,
    runHere: () => prepareAndRun(session, call, plan, request),
  });
}

/** Whether a call needs consensus, and never blocks. Every write to a key group needs consensus. */
function isUpdate(session: Session, { command }: Call, plan: Plan): boolean {
  if (plan.kind === 'take') return !command.isBlocking && command.flags.includes('write');
  if (plan.kind === 'plain write') return session.areGrouped(plan.keys);
  return plan.kind === 'change' && !command.isBlocking;
}

function prepareAndRun(
  session: Session,
  call: Call,
  plan: Plan,
  request: CallRequest,
): Reply | Promise<Reply> {
  const preparing = plan.kind === 'home' ? undefined : call.command.prepare?.(session, call.words);
  // Plan again after `prepare`: a fetched script may turn out to be read-only.
  return (
    preparing?.then(() => follow(session, call, planOf(session, call, request.when), request)) ??
    follow(session, call, plan, request)
  );
}

/**
 * Like `runCall`, for a call that is part of a larger request. It never blocks, and it returns errors as replies instead of throwing them.
 */
export async function runAmongOthers(session: Session, call: Call): Promise<Reply> {
  try {
    return await runCall(session, call, 'at once');
  } catch (error) {
    return replyOfThrown(error);
  }
}

function follow(
  session: Session,
  call: Call,
  plan: Plan,
  { meter, earlier }: CallRequest,
): Reply | Promise<Reply> {
  const { command, words } = call;
  switch (plan.kind) {
    case 'home':
      return (plan.mayWait ? sendCall : sendCallAtOnce)(session, plan.region, call);
    case 'run':
      if (command.flags[0] === 'readonly' && command.run !== undefined)
        return runListing(session, call, meter);
      return command.run?.(session, words) ?? runAlone(session, call);
    case 'wait':
      return takeOrWait(session, plan.keys, plan.wants(words, plan.keys), meter);
    case 'take':
      return takeAtOnce(session, plan.wants(words, plan.keys), meter);
    case 'by key':
      return plan.way
        ? runPlainly(session, call, plan.way, meter)
        : runKeyByKey(call, (one) => runAmongOthers(session, one));
    default: {
      const { keys } = plan;
      // The keys of `MGET` are read on demand, page by page.
      const isLazy = command.byKey === 'list';
      const declared = isLazy && keys.length > 1 ? { ...plan, keys: keys.slice(0, 1) } : plan;
      const work: Repeated = (cell) => runOn(keys.length > 1 && !isLazy ? cell.firstOf(keys) : cell, call);
      const isQuick = words.length <= quickWordsMax && command.flags.includes('fast');
      if (earlier !== undefined)
        return runEarly(earlier, (requireOrder) =>
          runPlanned(session, declared, work, { meter, requireOrder }),
        );
      return runPlanned(session, declared, isQuick ? work : paced(work, meter), { meter });
    }
  }
}

/** A `fast` command with more arguments than this may be slow. */
const quickWordsMax = 64;

/** Makes a read wait for a time slice if the current tick is already long. Many clients may send slow reads at the same moment. */
function paced(work: Repeated, meter: OperationMeter): Repeated {
  return (cell) =>
    meter.isReading && meter.isOfRealClient && isTickLong() ? afterPause(work, cell) : work(cell);
}

function* afterPause(work: Repeated, cell: KeyCell): Parts<Reply> {
  yield;
  const reply = work(cell);
  return isInParts(reply) ? yield* reply : reply;
}

/** Runs a read-only command without keys, such as `KEYS`. Its size is known only afterwards, so a reply without memory is discarded. */
function runListing(session: Session, { command, words }: Call, meter: OperationMeter): Promise<Reply> {
  meter.isReading = true;
  return meter.run(async () => chargedReply((await command.run?.(session, words)) ?? nullReply, meter));
}

/** Runs a call or a transaction as one operation, and again whenever it has been deferred for lack of memory. */
export function runPlanned(
  session: Session,
  plan: OperationPlan,
  work: Repeated,
  {
    meter = new OperationMeter(session),
    requireOrder,
  }: Pick<OperationOfCells, 'meter' | 'requireOrder'> = {},
): Promise<Reply> {
  const metered: Repeated = (cell) => {
    cell.operation.requireOrder = requireOrder;
    return meter.begin(cell, work);
  };
  return meter.run(() => runWithKeys(session, plan, metered, meter));
}

/** If `work` accesses an undeclared key, the operation restarts with that key added. */
function runWithKeys(
  session: Session,
  plan: OperationPlan,
  work: Repeated,
  meter: OperationMeter,
): Promise<Reply> {
  const { kind: way, keys, queue } = plan;
  const { server } = session;
  const isQueued = queue !== undefined && (way === 'change' || isBusy(server, queue));
  meter.isReading = !isQueued && (way === 'read' || way === 'plain read');
  if (isQueued) return changeInQueue(session, queue, { keys, work });
  const running = runOperation(server, [session], {
    way,
    keys,
    work,
    options: meter.isReading ? { memory: meter } : undefined,
  });
  if (way === 'change' && keys.length > 0) return running;
  return running.catch((error: unknown) => {
    if (!(error instanceof KeyWanted)) throw error;
    const wider = operationOn(session, [...keys, error.key], way === 'change' ? way : 'read');
    return runWithKeys(session, wider, work, meter);
  });
}

/** Runs a command, given the working copy (`KeyCell`) of its first key. */
export function runOn(cell: KeyCell, call: Call): MaybeParts<Reply> {
  const { command, words } = call;
  const { onKey, event, elements, script, anywhere, name } = command;
  const { meter } = cell.operation;
  if (onKey !== undefined) {
    if (elements !== undefined) return inElementParts(cell, call, onKey);
    const reply = cell.during(event, onKey, words);
    return isTiny(reply) ? reply : meteredReply(reply, meter);
  }
  const work = script ?? anywhere;
  if (work === undefined) throw new CommandError(`ERR ${name} is not allowed in a transaction or script`);
  return afterParts(work(cell, words), (reply) =>
    meter === undefined || isTiny(reply) ? reply : chargedReply(reply, meter),
  );
}

/** Whether a reply takes less memory than its request did, so that it need not be charged. */
function isTiny(reply: Reply): boolean {
  return reply.kind === 'integer' || reply.kind === 'null' || reply === okReply;
}

/**
 * Runs a keyless command outside any operation. A pub/sub message is published immediately, so that the reply can report the number of
 * receivers on all nodes.
 */
function runAlone(client: Session, { command, words }: Call): Reply | Promise<Reply> {
  const { wallNow, database } = client.server;
  const outbox = new Outbox(client);
  const reply = command.anywhere?.({ nowMs: wallNow(), database: database.index, outbox, client }, words);
  return outbox.send()[0]?.then(integerReply) ?? reply ?? nullReply;
}
