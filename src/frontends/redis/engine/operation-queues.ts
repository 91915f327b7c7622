/**
 * Per-key queues. Updates that arrive while another update of their key is in flight run as the next batch, in order. So a hot key is
 * decoded and written once per batch, and a pipeline does not pay for one Paxos round per command.
 *
 * The proposer has per-key queues too (replica/consensus/key-queues.ts). They let updates share a Paxos round, but each update there still
 * decodes and encodes the value, and takes a slot of admission control. Only the frontend can run several commands on one decoded value.
 *
 * An update is rejected if it has not started within `limits.queueWaitMsMax`.
 */

import { append } from '../../../core/append.ts';
import { limits } from '../../../core/limits.ts';
import { afterParts, type MaybeParts } from '../../../core/async/time-slicing.ts';
import { RenewedMap } from '../../../core/async/short-lived-map.ts';
import type { Span } from '../../../ports/tracing.ts';
import { currentSpan } from '../command/command-span.ts';
import type { KeyCell } from './key-cell.ts';
import { joinMsMax, batchCpuMsMax } from '../redis-limits.ts';
import { errorReply, type ErrorReply, type Reply } from '../protocol/reply.ts';
import type { ServerView, Session } from '../session.ts';
import {
  Operation,
  runInOrder,
  runOperation,
  type OperationListener,
  type WantedOperation,
} from './operation.ts';
import { replyOfThrown } from './store-replies.ts';

/** One client's request in a batch. */
interface QueuedRequest extends Pick<WantedOperation, 'keys' | 'work'> {
  readonly session: Session;
  readonly span: Span | undefined;
  readonly settle: (reply: Reply) => void;
  /** The queue's `ageMs` when the request arrived. */
  readonly queuedAtMs: number;
}

const noKeys: readonly Buffer[] = [];

const leftBehind = errorReply(
  'BUSY the client closed its connection while this node was stalled; nothing was changed',
);

const waitedTooLong = errorReply(
  `BUSY waited ${limits.queueWaitMsMax} ms behind other commands on the same keys, and timed out; nothing was changed`,
);
/** The period of the timer that advances a busy queue's `ageMs`. Using a timer avoids reading the clock for each command. */
const tickMs = 1_000;

/** For each database, its queues by name. */
const queuesOf = new WeakMap<ServerView, RenewedMap<string, Queue>>();

/** Whether a queue has updates in flight. */
export function isBusy(server: ServerView, queue: string): boolean {
  return queuesOf.get(server)?.has(queue) === true;
}

/** Queues an update. It runs in a batch with the other updates that are waiting in the same queue. */
export function changeInQueue(
  session: Session,
  name: string,
  { keys, work }: Pick<WantedOperation, 'keys' | 'work'>,
): Promise<Reply> {
  const { server } = session;
  let queues = queuesOf.get(server);
  if (queues === undefined) queuesOf.set(server, (queues = new RenewedMap()));
  const queue = queues.get(name) ?? new Queue(server, queues, name);
  const span = server.isTraced ? currentSpan() : undefined;
  return new Promise((settle) => queue.add({ session, keys, work, settle, span, queuedAtMs: queue.ageMs }));
}

/** A queue exists while it has requests. It runs one `Operation` at a time, for which it provides the keys and the work. */
class Queue implements WantedOperation<readonly Reply[]>, OperationListener<readonly Reply[]> {
  readonly way = 'change';
  /** The keys that the requests of the current batch declare. */
  keys: readonly Buffer[] = noKeys;
  /** A coarse clock for queue timeouts. It starts when the first request has to wait, and advances by `tickMs`. */
  ageMs = 0;
  readonly #server: ServerView;
  readonly #queues: RenewedMap<string, Queue>;
  readonly #name: string;
  #waiting: QueuedRequest[] = [];
  #isRunning = false;
  #cancelTick: (() => void) | undefined;
  /** The clients of the current batch. Their requests are at the head of `#waiting`. */
  #sessions: Session[] = [];
  #joinUntilMs = 0;
  #isUnavailable = false;

  constructor(server: ServerView, queues: RenewedMap<string, Queue>, name: string) {
    this.#server = server;
    this.#queues = queues;
    this.#name = name;
  }

  add(request: QueuedRequest): void {
    this.#waiting = append(this.#waiting, request);
    if (this.#isRunning) return this.#watchWaits();
    this.#isRunning = true;
    this.#queues.set(this.#name, this);
    this.#startBatch();
  }

  #startBatch(): void {
    this.#joinUntilMs = this.#server.wallNow() + joinMsMax;
    this.#isUnavailable = false;
    const waiting = this.#waiting;
    const only = waiting.length === 1 ? waiting[0] : undefined;
    this.keys = only?.keys ?? waiting.flatMap(({ keys }, at) => (at === 0 ? keys : keys.slice(1)));
    this.#sessions = waiting.map(sessionOf);
    new Operation(this.#server, this.#sessions, this).start(this);
  }

  /**
   * Starts the next batch, or else removes the queue. The check for requests and the removal must happen synchronously. A request that
   * arrived between these two steps would never run.
   */
  #endBatch(): void {
    this.#sessions = [];
    if (this.ageMs > 0) this.#refuseLate();
    if (this.#waiting.length > 0) return this.#startBatch();
    this.#cancelTick?.();
    this.#queues.delete(this.#name);
  }

  /** The batch is recorded in the trace of one of its requests. */
  get span(): Span | undefined {
    return this.#waiting.find(({ span }) => span !== undefined)?.span;
  }

  onUnavailable(): void {
    this.#isUnavailable = true;
  }

  resolve(answer: readonly Reply[] | ErrorReply): void {
    if ('kind' in answer) return void this.#failBatch(answer);
    // Requests that did not fit into the time slice come first in the next batch.
    for (const reply of answer) this.#waiting.shift()?.settle(reply);
    this.#endBatch();
  }

  reject(error: unknown): void {
    this.resolve(replyOfThrown(error));
  }

  async #failBatch(answer: ErrorReply): Promise<void> {
    const failed = this.#waiting.splice(0, this.#sessions.length);
    this.#sessions = [];
    // A single request may have aborted the whole batch: it met an error of the store, exceeded a limit, or used a key that is unavailable.
    // In that case, retry each request separately.
    const mayBeOfOne = failed.length > 1 && !this.#isUnavailable && !answer.text.startsWith('UNKNOWN ');
    for (const part of failed) part.settle(mayBeOfOne ? await this.#runAlone(part) : answer);
    this.#endBatch();
  }

  #watchWaits(): void {
    this.#cancelTick ??= this.#server.after(tickMs, () => {
      this.ageMs += tickMs;
      this.#cancelTick = undefined;
      this.#refuseLate();
      this.#watchWaits();
    });
  }

  /** Rejects requests that have waited too long. Requests in the current batch are exempt, because they may already have run. */
  #refuseLate(): void {
    const from = this.#sessions.length;
    let end = from;
    while (this.#isLate(this.#waiting[end])) end++;
    if (end > from) for (const part of this.#waiting.splice(from, end - from)) part.settle(this.#timeOut());
  }

  #isLate(part: QueuedRequest | undefined): boolean {
    return part !== undefined && this.ageMs - part.queuedAtMs >= limits.queueWaitMsMax;
  }

  #timeOut(): Reply {
    this.#server.observer.count('key-queue.timeouts');
    return waitedTooLong;
  }

  join(): void {
    const sessions = this.#sessions;
    const isOpen = sessions.length > 0 && sessions.length < this.#waiting.length;
    if (!isOpen || this.#server.wallNow() > this.#joinUntilMs) return;
    for (const { session } of this.#waiting.slice(sessions.length)) {
      // After this process has stalled (been frozen), a new batch waits until the node knows which connections closed during the stall. A
      // request must not bypass that check by joining a running batch.
      const { sentAfterStalls } = session;
      if (this.#server.node.isLeftBehind({ isGone: true, sentAfterStalls })) return;
      sessions.push(session);
    }
  }

  work(cell: KeyCell): MaybeParts<readonly Reply[]> {
    const only = this.#sessions.length === 1 ? this.#waiting[0] : undefined;
    // If the batch has only one request, an error aborts the whole operation, so that nothing is changed.
    return only === undefined ? this.#runAll(cell) : afterParts(only.work(cell), asList);
  }

  /** Runs as many requests as fit into the time slice. */
  #runAll(cell: KeyCell): MaybeParts<readonly Reply[]> {
    const parts = this.#waiting.slice(0, this.#sessions.length);
    const { wallNow, node } = this.#server;
    const endMs = wallNow() + batchCpuMsMax;
    return runInOrder(
      parts,
      // Check each client here, because the node drops a batch only if all of its clients have disconnected.
      (part) => (node.isLeftBehind(part.session) ? leftBehind : part.work(cell)),
      () => (wallNow() > endMs ? 'stop' : 'continue'),
    );
  }

  /** Runs a request from a failed batch on its own, since another request may have caused the failure. */
  #runAlone(part: QueuedRequest): Promise<Reply> {
    if (this.#isLate(part)) return Promise.resolve(this.#timeOut());
    return runOperation(this.#server, [part.session], { ...part, way: 'change' }).catch(replyOfThrown);
  }
}

function sessionOf({ session }: QueuedRequest): Session {
  return session;
}

function asList(reply: Reply): readonly Reply[] {
  return [reply];
}
