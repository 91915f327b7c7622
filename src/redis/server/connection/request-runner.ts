/**
 * Runs the parsed requests of one connection. A request is *accepted* in the order of arrival: it is authorized, shown to `MONITOR`, or queued
 * for `EXEC`. It then runs when the scheduler (pipeline/scheduler.ts) allows, singly or as a member of a merge.
 */

import type { RequestExplanation } from '../../../core/latency/request-timeline.ts';
import { findDropCause, unattendedWaitMsMax } from '../../../node/requests/admission/departed-clients.ts';
import type { Tracing } from '../../../ports/tracing.ts';
import { formatCall } from '../admin/monitors.ts';
import { authorizeCall } from '../../engine/authorize-call.ts';
import type { Command } from '../../engine/call.ts';
import { beginSpan, endSpan, withinSpan } from '../../engine/command-span.ts';
import { findForwardingRegion } from '../../engine/plan.ts';
import { runCall } from '../../engine/run-call.ts';
import { writeErrorToReply } from '../../engine/store-replies.ts';
import { SessionMergePolicy } from '../../engine/pipeline/merge-policy.ts';
import { requestKinds } from '../../engine/pipeline/order-rules.ts';
import { runMerge } from '../../engine/pipeline/run-merge.ts';
import { Scheduler } from '../../engine/pipeline/scheduler.ts';
import type { Merge } from '../../engine/pipeline/select-merge.ts';
import { SerialWaitMeter } from '../../engine/pipeline/wait-meters.ts';
import { errorReply, measureReply, nullReply, type Reply } from '../../protocol/reply.ts';
import type { RedisLimits } from '../../redis-limits.ts';
import type { Session } from '../session.ts';
import { Transaction } from '../../engine/transactions/transaction.ts';
import { toTrackedCall } from '../tracking/tracking-commands.ts';
import { recordCall, recordRejection } from './call-diagnostics.ts';
import type { ExecutedTransaction } from './key-uses.ts';
import { refuseAfterDrop, toCall, type PendingRequest, type Requester } from './pending-request.ts';

export interface RunnerContext {
  readonly limits: RedisLimits;
  readonly tracing: Tracing | undefined;
}

export class RequestRunner {
  readonly #session: Session;
  readonly #requester: Requester;
  readonly #context: RunnerContext;
  readonly #policy: SessionMergePolicy;
  readonly #scheduler: Scheduler<PendingRequest>;
  /** The transaction of an `EXEC` that takes it from the session. Such an `EXEC` is a barrier, so only one runs at a time. */
  #barrierTransaction: ExecutedTransaction | undefined;
  #acceptedCount = 0;
  #serialWaits: SerialWaitMeter | undefined;
  /** When the latest blocking command finished. The wait behind such a command is intended, and does not make a request slow. */
  #unblockedAtMs = 0;
  /** When the latest barrier finished. The wait behind one is no delay: a flush decides by itself what becomes of the later commands. */
  #barrierEndedAtMs = 0;
  /** When the latest request finished that was slow only because it had waited for its start. */
  #slowWaitEndedAtMs = 0;
  /** Whether requests are being started. A request that finishes meanwhile must not start later ones ahead of them. */
  #isStarting = false;
  #isClosed = false;

  constructor(requester: Requester, context: RunnerContext) {
    this.#session = requester.session;
    this.#requester = requester;
    this.#context = context;
    this.#policy = new SessionMergePolicy(requester.session);
    this.#scheduler = new Scheduler(this.#policy);
  }

  /** Whether the connection's next request may be accepted now. */
  mayAccept(next: PendingRequest): boolean {
    if (this.#isStarting) return false;
    if (next.reply !== undefined) return true;
    next.needsForwarding =
      this.#session.node.members.regions.home.hasRemoteHomes && this.#needsForwarding(next);
    this.#policy.classify(next);
    return this.#scheduler.canAdd(next);
  }

  /**
   * Whether a request will be forwarded to another region. Also true for `MULTI` and the commands queued after it, since their transaction
   * may be forwarded.
   */
  #needsForwarding(next: PendingRequest): boolean {
    const call = toCall(next);
    const { transaction } = this.#session;
    try {
      if (transaction !== undefined)
        return call.command.name === 'exec'
          ? transaction.needsForwarding(this.#session)
          : next.kind === requestKinds.queuing;
      return call.command.name === 'multi' || findForwardingRegion(this.#session, [call]) !== undefined;
    } catch {
      // The same error will be reported when the request runs.
      return false;
    }
  }

  /** Accepts a request that `mayAccept` allows. */
  accept(pending: PendingRequest): void {
    const { limits } = this.#context;
    const { stats, monitors } = this.#session.server;
    const { replySuppression, subscriptions, transaction } = this.#session;
    pending.isSilent = replySuppression !== undefined && this.#session.advanceReplySuppression();
    const { name, command } = pending;
    if (name === undefined) {
      if (isHttp(pending.args)) return this.#session.hangUp('http_on_redis');
      if (transaction !== undefined) transaction.isAborted = true;
      return this.#requester.settle(pending, pending.reply ?? nullReply);
    }
    if (subscriptions.total > 0 && this.#session.isInSubscriberMode && !isAllowedForSubscriber(command)) {
      return this.#requester.settle(pending, subscriberModeReply(name));
    }
    if (!this.#session.server.access.isAuthDisabled) {
      const refusal = authorizeCall(this.#session, toCall(pending));
      if (refusal !== undefined) {
        if (transaction !== undefined) transaction.isAborted = true;
        return this.#requester.settle(pending, refusal);
      }
    }
    stats.commandsProcessed++;
    if (monitors.size > 0) monitors.broadcast(this.#session, formatCall(toCall(pending)));
    if (transaction !== undefined && command?.bypassesMulti !== true) {
      const size = { bytes: pending.requestBytes, bytesMax: limits.requestBytesMax };
      this.#session.server.tracking.recordQueued(this.#session, toTrackedCall(toCall(pending)));
      return this.#requester.settle(pending, transaction.add(toCall(pending), size));
    }
    this.#session.lastCommand = name;
    if (pending.transaction !== undefined) this.#session.transaction = undefined;
    else if (name === 'exec' && transaction instanceof Transaction)
      this.#barrierTransaction = { calls: transaction.calls, watched: this.#session.watched };
    pending.order = this.#acceptedCount++;
    if (this.#scheduler.add(pending)) this.#start(pending);
    else pending.markQueued();
  }

  /** Starts the requests that have become ready. */
  startReady(): void {
    if (this.#isStarting) return;
    this.#isStarting = true;
    while (this.#scheduler.mayHaveReady && !this.#isClosed) {
      for (const start of this.#scheduler.takeReady()) {
        if ('members' in start) void this.#startMerge(start);
        else this.#start(start);
      }
    }
    this.#isStarting = false;
  }

  /** Called when a request starts to wait for reply memory. */
  onMemoryWait(pending: PendingRequest): void {
    this.#scheduler.onWaitForEarlier(pending);
  }

  /** Called when a request has its reply. */
  finish(pending: PendingRequest, reply: Reply, replyBytes = measureReply(reply)): void {
    if (pending.span !== undefined)
      endSpan(pending.span, reply, pending.command?.isBlocking === true ? undefined : this.#explain(pending));
    pending.span = undefined;
    this.#recordStats(pending, reply, replyBytes);
    if (!this.#isClosed) this.#scheduler.finish(pending);
  }

  /**
   * Whether a request, or the merge that it begins, must not start. A client that has given up on a delayed write may since have written a
   * newer value.
   */
  #isDropped({ isWrite, queuedAtMs }: PendingRequest): boolean {
    const { presence, node, server, isDisconnected } = this.#session;
    if (presence.hasDroppedWrite || !isDisconnected || !isWrite || queuedAtMs === 0)
      return presence.hasDroppedWrite;
    const isDelayed =
      server.monotonicNow() - Math.max(queuedAtMs, this.#barrierEndedAtMs) > unattendedWaitMsMax;
    const cause = findDropCause(this.#session, isDelayed ? 'pipeline' : undefined);
    if (cause === undefined) return false;
    presence.onDrop();
    node.recordDrop(cause);
    return true;
  }

  /** Drops the requests that have not started. Their client may already be sending newer writes on another connection. */
  close(): void {
    this.#isClosed = true;
  }

  #start(pending: PendingRequest): void {
    if (this.#isDropped(pending)) return this.#requester.settle(pending, refuseAfterDrop(pending));
    this.#recordStart(pending);
    this.run(pending);
  }

  /** Never rejects. */
  async #startMerge(merge: Merge<PendingRequest>): Promise<void> {
    const { members } = merge;
    if (members.slice(0, 1).some((first) => this.#isDropped(first))) {
      for (const member of members) this.#requester.settle(member, refuseAfterDrop(member));
      return;
    }
    const { observer } = this.#session.server;
    for (const member of members) this.#recordStart(member);
    const timeline = members[0]?.timeline;
    const run = (): ReturnType<typeof runMerge> => runMerge(this.#session, merge);
    const replies = await (
      this.#context.tracing === undefined ? run() : withinSpan(members[0]?.span, run)
    ).catch((error: unknown) => members.map(() => writeErrorToReply(error)));
    for (const member of members) member.existingTimeline = timeline;
    if (replies === 'refused') {
      observer.count('redis.merges_refused');
      for (const member of members) requeue(member);
      this.#scheduler.onMergeRefused(merge);
      return this.startReady();
    }
    observer.count('redis.merges');
    for (const [index, member] of members.entries())
      this.#requester.settle(member, replies[index] ?? nullReply);
  }

  #recordStart(pending: PendingRequest): void {
    const { tracing } = this.#context;
    const { server } = this.#session;
    pending.startedAtMs = server.monotonicNow();
    if (tracing !== undefined) pending.span ??= beginSpan(tracing, pending.name ?? '', server.database.index);
  }

  /** Runs a request that has started, or runs it again once it has memory. */
  run(pending: PendingRequest): void {
    // Only an operation can answer for the empty key (engine/empty-key.ts), or report a watched key that it sees.
    const isPlain =
      pending.plainAccess !== undefined && pending.keyLength > 0 && this.#session.missingKeys === undefined;
    const { tracking, batcher } = this.#session.server;
    const isTracked = tracking.size > 0 && tracking.getState(this.#session) !== undefined;
    // A batched read that found no memory runs again as an operation, which can wait.
    pending.isBatched =
      isPlain &&
      !isTracked &&
      !pending.needsForwarding &&
      !pending.isBatched &&
      !this.#mayRouteToWorker(pending);
    if (pending.isBatched) {
      if (pending.plainAccess === 'read') batcher.read(pending);
      else batcher.write(pending);
    } else {
      try {
        const { replySuppression } = this.#session;
        const call = toCall(pending);
        const run = (): Reply | Promise<Reply> =>
          pending.transaction?.runAndRecord(this.#session, pending) ?? runCall(this.#session, call, pending);
        const runTracked = isTracked ? () => tracking.run(this.#session, toTrackedCall(call), run) : run;
        const reply =
          this.#context.tracing === undefined ? runTracked() : withinSpan(pending.span, runTracked);
        // If the command (`CLIENT REPLY` or `RESET`) changed the reply mode, the new mode applies to its own reply.
        if (this.#session.replySuppression !== replySuppression)
          pending.isSilent = this.#session.replySuppression !== undefined;
        if (!(reply instanceof Promise)) {
          pending.isImmediate = true;
          return this.#requester.settle(pending, reply);
        }
        reply.then(
          (result) => this.#requester.settle(pending, result),
          (error: unknown) => pending.onThrown(error),
        );
      } catch (error) {
        pending.onThrown(error);
      }
    }
  }

  /** Whether a plain write may go to another worker: a write to a key group is an atomic update. */
  #mayRouteToWorker({ plainAccess, source }: PendingRequest): boolean {
    const { node } = this.#session;
    if (node.workers === undefined || plainAccess !== 'write') return false;
    return node.groupOf(source) !== undefined;
  }

  /** Updates the command statistics, and records a slow or failed command. */
  #recordStats(pending: PendingRequest, reply: Reply, replyBytes: number): void {
    const { name, kind, command, startedAtMs, token, requestBytes } = pending;
    if (name === undefined || startedAtMs === 0) {
      // The command has not run: it was queued for `EXEC`, or refused.
      if (reply.kind === 'error') recordRejection(this.#session, name, reply);
      return;
    }
    let transaction: ExecutedTransaction | undefined = pending.transaction;
    if (name === 'exec' && transaction === undefined) {
      transaction = this.#barrierTransaction;
      this.#barrierTransaction = undefined;
    }
    const isWrite = command?.flags.includes('write') === true;
    const nowMs = this.#session.server.monotonicNow();
    const isBlocking = command?.isBlocking === true;
    if (isBlocking) this.#unblockedAtMs = nowMs;
    if (kind === requestKinds.barrier) this.#barrierEndedAtMs = nowMs;
    if (pending.queuedAtMs !== 0) {
      this.#serialWaits ??= new SerialWaitMeter(this.#session);
      this.#serialWaits.record(pending, this.#measureQueuedMs(pending), nowMs);
    }
    recordCall(this.#session, {
      name,
      reply,
      tookMs: isBlocking ? undefined : nowMs - startedAtMs,
      queuedMs: pending.queuedAtMs === 0 ? 0 : this.#reportQueuedMs(pending, nowMs),
      request: pending,
      requestBytes,
      replyBytes,
      transaction,
      token: kind.isWrite && kind.holds === 'none' ? token : undefined,
      isWrite,
      getCall: () => toCall(pending),
    });
  }

  #explain(pending: PendingRequest): RequestExplanation {
    return pending.explain(this.#measureQueuedMs(pending));
  }

  #measureQueuedMs({ queuedAtMs, startedAtMs }: PendingRequest): number {
    return queuedAtMs === 0 ? 0 : Math.max(0, startedAtMs - Math.max(queuedAtMs, this.#unblockedAtMs));
  }

  /**
   * The wait that counts for the slow log. If several requests are slow only because they waited together, it counts for the first.
   * Otherwise a pipeline would push the request that delayed it out of the log, and a bulk load would pay for recording every request.
   */
  #reportQueuedMs(pending: PendingRequest, nowMs: number): number {
    const { slowerThanMs } = this.#session.server.history.recent;
    const [queuedMs, tookMs] = [this.#measureQueuedMs(pending), nowMs - pending.startedAtMs];
    if (tookMs > slowerThanMs || queuedMs + tookMs <= slowerThanMs) return queuedMs;
    if (pending.queuedAtMs < this.#slowWaitEndedAtMs) return 0;
    this.#slowWaitEndedAtMs = nowMs;
    return queuedMs;
  }
}

/** The member of a refused merge waits to start again. The merge's time counts as part of that wait. */
function requeue(member: PendingRequest): void {
  member.queuedAtMs ||= member.startedAtMs;
  member.existingTimeline = undefined;
}

function isAllowedForSubscriber(command: Command | undefined): boolean {
  return command?.changesSubscriptions === true || command?.extraFlags.includes('while_listening') === true;
}

function subscriberModeReply(name: string): Reply {
  const allowedCommands = '(P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET';
  return errorReply(`ERR Can't execute '${name}': only ${allowedCommands} are allowed in this context`);
}

/** Whether a request looks like a line of HTTP. A malicious web page can make a browser send HTTP to this port. */
function isHttp(args: readonly Buffer[]): boolean {
  return /^(?:post|host:)$/i.test(args[0]?.toString('latin1', 0, 8) ?? '');
}
