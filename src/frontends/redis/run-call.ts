/** Executes the plan (`plan.ts`) of a command call. The call runs locally or in another region, either as one operation or split by key. */

import type { MaybeParts } from '../../core/parts.ts';
import { runKeyByKey, runPlainly } from './by-key.ts';
import type { Call } from './command.ts';
import { inElementParts } from './element-parts.ts';
import { sendCall, sendCallAtOnce } from './home/sent-calls.ts';
import type { KeyCell, Repeated } from './key-cell.ts';
import { Outbox } from './pubsub/outbox.ts';
import { planOf, operationOn, type Plan, type OperationPlan } from './plan.ts';
import { CommandError, integerReply, nullReply, type Reply } from './reply.ts';
import type { Session } from './session.ts';
import { KeyWanted } from './operation-cells.ts';
import { changeInQueue, isBusy } from './operation-queues.ts';
import { runOperation } from './operation.ts';
import { replyOfThrown } from './store-replies.ts';
import { takeAtOnce, takeOrWait } from './blocking/take-by-key.ts';

/** Plans and runs a call. If `when` is `at once`, a blocking command replies without blocking. Throws `CommandError` and `StoreError`. */
export function runCall(session: Session, call: Call, when?: 'at once'): Reply | Promise<Reply> {
  const plan = planOf(session, call, when);
  const preparing = plan.kind === 'home' ? undefined : call.command.prepare?.(session, call.words);
  // Plan again after `prepare`: a fetched script may turn out to be read-only.
  return (
    preparing?.then(() => follow(session, call, planOf(session, call, when))) ?? follow(session, call, plan)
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

function follow(session: Session, call: Call, plan: Plan): Reply | Promise<Reply> {
  const { command, words } = call;
  switch (plan.kind) {
    case 'home':
      return (plan.mayWait ? sendCall : sendCallAtOnce)(session, plan.region, call);
    case 'run':
      return command.run?.(session, words) ?? runAlone(session, call);
    case 'wait':
      return takeOrWait(session, plan.keys, plan.wants(words, plan.keys));
    case 'take':
      return takeAtOnce(session, plan.wants(words, plan.keys));
    case 'by key':
      return plan.way
        ? runPlainly(session, call, plan.way)
        : runKeyByKey(call, (one) => runAmongOthers(session, one));
    default: {
      const { keys } = plan;
      return runPlanned(session, plan, (cell) => runOn(keys.length > 1 ? cell.firstOf(keys) : cell, call));
    }
  }
}

/** Runs a call or a transaction as one operation. If `work` accesses an undeclared key, the operation restarts with that key added. */
export function runPlanned(session: Session, plan: OperationPlan, work: Repeated): Promise<Reply> {
  const { kind: way, keys, queue } = plan;
  const { server } = session;
  if (queue !== undefined && (way === 'change' || isBusy(server, queue)))
    return changeInQueue(session, queue, { keys, work });
  const running = runOperation(server, [session], { way, keys, work });
  if (way === 'change' && keys.length > 0) return running;
  return running.catch((error: unknown) => {
    if (!(error instanceof KeyWanted)) throw error;
    return runPlanned(
      session,
      operationOn(session, [...keys, error.key], way === 'change' ? way : 'read'),
      work,
    );
  });
}

/** Runs a command, given the working copy (`KeyCell`) of its first key. */
export function runOn(cell: KeyCell, call: Call): MaybeParts<Reply> {
  const { command, words } = call;
  const { onKey, event, elements, script, anywhere, name } = command;
  if (onKey !== undefined)
    return elements ? inElementParts(cell, call, onKey) : cell.during(event, onKey, words);
  const work = script ?? anywhere;
  if (work === undefined) throw new CommandError(`ERR ${name} is not allowed in a transaction or script`);
  return work(cell, words);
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
