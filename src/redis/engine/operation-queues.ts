/**
 * Per-key queues. Updates that arrive while another update of their key is in flight run as the next batch, in order. So a hot key is
 * decoded and written once per batch, and a pipeline does not pay for one Paxos round per command.
 *
 * The proposer has per-key queues too (node/updates/key-queues.ts). They let updates share a Paxos round, but each update there still
 * decodes and encodes the value, and takes a slot of admission control. Only the frontend can run several commands on one decoded value.
 *
 * An update is rejected if it has not started within `limits.queueWaitMsMax`.
 */

import { requestPhases, RequestTimeline } from '../../core/latency/request-timeline.ts';
import { append } from '../../core/append.ts';
import { limits } from '../../core/limits.ts';
import type { Dot } from '../../core/record/dot.ts';
import { mapSliced, type MaybeSliced } from '../../core/async/time-slicing.ts';
import { ShortLivedMap } from '../../core/async/short-lived-map.ts';
import type { Span } from '../../ports/tracing.ts';
import { currentSpan } from './command-span.ts';
import type { KeyHandle } from '../command/key-handle.ts';
import { batchOpenMsMax, batchCpuMsMax } from '../redis-limits.ts';
import { errorReply, type ErrorReply, type Reply } from '../protocol/reply.ts';
import type { DatabaseContext, Session } from '../server/session.ts';
import {
  RedisOperation,
  runInOrder,
  runOperation,
  type OperationListener,
  type OperationRequest,
} from './operation.ts';
import { deadlineReply, droppedReply, errorToReply, isRefusal, toRefusalReply } from './store-replies.ts';
import { findDropCause } from '../../node/requests/admission/departed-clients.ts';

/** One client's request in a batch. */
interface QueuedRequest extends Pick<OperationRequest, 'keys' | 'work' | 'timeline'> {
  readonly session: Session;
  readonly span: Span | undefined;
  readonly resolve: (reply: Reply) => void;
  /** The queue's `ageMs` when the request arrived. */
  readonly queuedAtMs: number;
  readonly arrivedWallMs: number;
  /** It stays set, so that a batch that runs again counts the drop only once. */
  isDropped: boolean;
  /** The current batch's waits in the admission queue that had ended before the request arrived. */
  earlierOverloadMs: number;
}

const noKeys: readonly Buffer[] = [];
/** A shorter wait for admission may be just the wait for pending EOFs after a stall. */
const overloadMsMin = 50;
const overloadIndex = requestPhases.indexOf('overload');

const queueTimeoutReply = errorReply(
  `BUSY waited ${limits.queueWaitMsMax} ms behind other commands on the same keys, and timed out; nothing was changed`,
);
/** The period of the timer that advances a busy queue's `ageMs`. */
const tickMs = 1_000;

/** For each database, its queues by name. */
const queuesByDatabase = new WeakMap<DatabaseContext, ShortLivedMap<string, UpdateQueue>>();

/** Whether a queue has updates in flight. */
export function isQueueBusy(server: DatabaseContext, queueName: string): boolean {
  return queuesByDatabase.get(server)?.has(queueName) === true;
}

/** Queues an update. It runs in a batch with the other updates that are waiting in the same queue. */
export function enqueueUpdate(
  session: Session,
  queueName: string,
  { keys, work, timeline }: Pick<OperationRequest, 'keys' | 'work' | 'timeline'>,
): Promise<Reply> {
  const { server } = session;
  let queues = queuesByDatabase.get(server);
  if (queues === undefined) queuesByDatabase.set(server, (queues = new ShortLivedMap()));
  const queue = queues.get(queueName) ?? new UpdateQueue(server, queues, queueName);
  const span = server.isTraced ? currentSpan() : undefined;
  timeline?.enter('key-queue');
  return new Promise((resolve) =>
    queue.add({
      session,
      keys,
      work,
      timeline,
      resolve,
      span,
      queuedAtMs: queue.ageMs,
      arrivedWallMs: server.wallNow(),
      isDropped: false,
      earlierOverloadMs: queue.overloadMs,
    }),
  );
}

/** A queue exists while it has requests. It runs one `RedisOperation` at a time, for which it provides the keys and the work. */
class UpdateQueue implements OperationRequest<readonly Reply[]>, OperationListener<readonly Reply[]> {
  readonly mode = 'update';
  /** The keys that the requests of the current batch declare. */
  keys: readonly Buffer[] = noKeys;
  /** The timeline of the current batch. Each request includes it in its own when the batch ends. */
  timeline: RequestTimeline | undefined = undefined;
  /** A coarse clock for queue timeouts. It starts when the first request has to wait, and advances by `tickMs`. */
  ageMs = 0;
  readonly #server: DatabaseContext;
  readonly #queues: ShortLivedMap<string, UpdateQueue>;
  readonly #name: string;
  #requests: QueuedRequest[] = [];
  #isRunning = false;
  #cancelTick: (() => void) | undefined;
  /** The clients of the current batch. Their requests are at the head of `#requests`. */
  #sessions: Session[] = [];
  #batchOpenUntilMs = 0;
  #isUnavailable = false;

  constructor(server: DatabaseContext, queues: ShortLivedMap<string, UpdateQueue>, name: string) {
    this.#server = server;
    this.#queues = queues;
    this.#name = name;
  }

  /** The current batch's completed waits in the admission queue. */
  get overloadMs(): number {
    return this.timeline?.durationsMs[overloadIndex] ?? 0;
  }

  add(request: QueuedRequest): void {
    this.#requests = append(this.#requests, request);
    if (this.#isRunning) return this.#startTimeoutTimer();
    this.#isRunning = true;
    this.#queues.set(this.#name, this);
    this.#startBatch();
  }

  #startBatch(): void {
    this.#batchOpenUntilMs = this.#server.wallNow() + batchOpenMsMax;
    this.#isUnavailable = false;
    const requests = this.#requests;
    const soleRequest = requests.length === 1 ? requests[0] : undefined;
    this.keys =
      soleRequest?.keys ?? requests.flatMap(({ keys }, index) => (index === 0 ? keys : keys.slice(1)));
    this.#sessions = requests.map(sessionOf);
    for (const request of requests) request.earlierOverloadMs = 0;
    this.timeline = new RequestTimeline(this.#server.monotonicNow, 'key-queue');
    new RedisOperation(this.#server, this.#sessions, this).start(this);
  }

  /**
   * Starts the next batch, or else removes the queue. The check for requests and the removal must happen synchronously. A request that
   * arrived between these two steps would never run.
   */
  #endBatch(): void {
    this.#sessions = [];
    if (this.ageMs > 0) this.#rejectTimedOut();
    if (this.#requests.some(isDisconnected)) this.#dropBehindBatch();
    if (this.#requests.length > 0) return this.#startBatch();
    this.#cancelTick?.();
    this.#queues.delete(this.#name);
  }

  /** The batch is recorded in the trace of one of its requests. */
  get span(): Span | undefined {
    return this.#requests.find(({ span }) => span !== undefined)?.span;
  }

  onUnavailable(): void {
    this.#isUnavailable = true;
  }

  resolve(result: readonly Reply[] | ErrorReply): void {
    this.#shareTimeline('kind' in result ? this.#sessions.length : result.length);
    if ('kind' in result) return void this.#failBatch(result);
    // Requests that did not fit into the time slice come first in the next batch.
    for (const reply of result) this.#requests.shift()?.resolve(reply);
    this.#endBatch();
  }

  #shareTimeline(requestCount: number): void {
    const { timeline } = this;
    if (timeline === undefined) return;
    const nowMs = timeline.update();
    for (let index = 0; index < requestCount; index++)
      this.#requests[index]?.timeline?.include(timeline, nowMs);
  }

  reject(error: unknown): void {
    this.resolve(toRefusalReply(errorToReply(error)));
  }

  async #failBatch(result: ErrorReply): Promise<void> {
    const failedRequests = this.#requests.splice(0, this.#sessions.length);
    this.#sessions = [];
    // A single request may have aborted the whole batch: it met an error of the store, exceeded a limit, or used a key that is unavailable.
    // In that case, retry each request separately.
    const shouldRetryIndividually = failedRequests.length > 1 && !this.#isUnavailable && isRefusal(result);
    for (const request of failedRequests)
      request.resolve(shouldRetryIndividually ? await this.#runIndividually(request) : result);
    this.#endBatch();
  }

  #startTimeoutTimer(): void {
    this.#cancelTick ??= this.#server.after(tickMs, () => {
      this.ageMs += tickMs;
      this.#cancelTick = undefined;
      this.#rejectTimedOut();
      this.#startTimeoutTimer();
    });
  }

  /** Rejects requests that have waited too long. Requests in the current batch are exempt, because they may already have run. */
  #rejectTimedOut(): void {
    const start = this.#sessions.length;
    let end = start;
    while (this.#hasTimedOut(this.#requests[end])) end++;
    if (end > start)
      for (const request of this.#requests.splice(start, end - start)) request.resolve(this.#recordTimeout());
  }

  #hasTimedOut(request: QueuedRequest | undefined): boolean {
    return request !== undefined && this.ageMs - request.queuedAtMs >= limits.queueWaitMsMax;
  }

  #recordTimeout(): Reply {
    this.#server.observer.count('key-queue.timeouts');
    return queueTimeoutReply;
  }

  beforeRun({ wallMs }: Dot): void {
    const sessions = this.#sessions;
    const hasLateArrivals = sessions.length > 0 && sessions.length < this.#requests.length;
    if (!hasLateArrivals || this.#server.wallNow() > this.#batchOpenUntilMs) return;
    for (const { session, arrivedWallMs } of this.#requests.slice(sessions.length)) {
      if (arrivedWallMs > wallMs + limits.lateJoinMsMax) return;
      // After a stall, such as a pause of this process, a new batch waits until the node knows which connections closed during the stall. A
      // request must not bypass that check by joining a running batch.
      if (this.#server.node.isAbandoned({ isDisconnected: true, presence: session.presence })) return;
      sessions.push(session);
    }
  }

  work(handle: KeyHandle): MaybeSliced<readonly Reply[]> {
    const soleRequest = this.#sessions.length === 1 ? this.#requests[0] : undefined;
    // If the batch has only one request, an error aborts the whole operation, so that nothing is changed.
    return soleRequest === undefined
      ? this.#runAll(handle)
      : mapSliced(soleRequest.work(handle), toReplyArray);
  }

  /** Runs as many requests as fit into the time slice. */
  #runAll(handle: KeyHandle): MaybeSliced<readonly Reply[]> {
    const requests = this.#requests.slice(0, this.#sessions.length);
    const { wallNow } = this.#server;
    const deadlineMs = wallNow() + batchCpuMsMax;
    return runInOrder(
      requests,
      (request) => this.#findRefusal(request) ?? request.work(handle),
      () => (wallNow() > deadlineMs ? 'stop' : 'continue'),
    );
  }

  /** Checks one client of a batch. The node itself refuses a batch only if all of its clients have given up. */
  #findRefusal(request: QueuedRequest): Reply | undefined {
    const { node } = this.#server;
    const { clientDeadlineMs } = request.session;
    if (clientDeadlineMs !== undefined && node.timestampNow() > clientDeadlineMs) return deadlineReply;
    return this.#dropIfAbandoned(request) ? droppedReply : undefined;
  }

  #dropIfAbandoned(request: QueuedRequest): boolean {
    const { node } = this.#server;
    request.isDropped ||= node.dropIfAbandoned(request.session) || this.#dropAfterOverload(request);
    return request.isDropped;
  }

  /** Drops the request of a client that has given up, if the batch has stayed in the admission queue for the sake of its other clients. */
  #dropAfterOverload({ session, earlierOverloadMs }: QueuedRequest): boolean {
    const cause = findDropCause(session, 'overload');
    if (cause === undefined || this.overloadMs - earlierOverloadMs < overloadMsMin) return false;
    session.presence.onDrop();
    session.node.recordDrop(cause);
    return true;
  }

  /** The requests behind a batch may have shared its wait in the admission queue, so the same rule applies to them. */
  #dropBehindBatch(): void {
    for (const request of this.#requests.splice(0)) {
      if (this.#dropIfAbandoned(request)) request.resolve(droppedReply);
      else this.#requests.push(request);
    }
  }

  /** Runs a request from a failed batch on its own, since another request may have caused the failure. */
  #runIndividually(request: QueuedRequest): Promise<Reply> {
    if (this.#hasTimedOut(request)) return Promise.resolve(this.#recordTimeout());
    return runOperation(this.#server, [request.session], { ...request, mode: 'update' }).catch(errorToReply);
  }
}

function sessionOf({ session }: QueuedRequest): Session {
  return session;
}

function isDisconnected({ session }: QueuedRequest): boolean {
  return session.isDisconnected;
}

function toReplyArray(reply: Reply): readonly Reply[] {
  return [reply];
}
