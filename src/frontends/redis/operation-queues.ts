/**
 * Per-key queues. Updates that arrive while another update of their key is in flight run as the next batch, in order. So a hot key is
 * decoded and written once per batch, and a pipeline does not pay for one Paxos round per command.
 *
 * An update is rejected if it has not started within `limits.queueWaitMsMax`.
 */

import { limits } from '../../core/limits.ts';
import { afterParts, type MaybeParts } from '../../core/parts.ts';
import { RenewedMap } from '../../core/renewed-map.ts';
import type { Span } from '../../ports/tracing.ts';
import { currentSpan } from './command-span.ts';
import type { KeyCell } from './key-cell.ts';
import { joinMsMax, batchCpuMsMax } from './redis-limits.ts';
import { errorReply, type Reply } from './reply.ts';
import type { ServerView, Session } from './session.ts';
import { runInOrder, runOperation, type WantedOperation } from './operation.ts';
import { replyOfThrown } from './store-replies.ts';

/** One client's request in a batch. */
interface Part extends Pick<WantedOperation, 'keys' | 'work'> {
  readonly session: Session;
  readonly span: Span | undefined;
  readonly settle: (reply: Reply) => void;
  /** The queue's `ageMs` when the request arrived. */
  readonly queuedAtMs: number;
}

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
  const queues = queuesOf.get(server) ?? new RenewedMap();
  if (queues.size === 0) queuesOf.set(server, queues);
  return new Promise((settle) => {
    const present = queues.get(name);
    const queue = present ?? new Queue(server);
    const span = server.isTraced ? currentSpan() : undefined;
    queue.waiting.push({ session, keys, work, settle, span, queuedAtMs: queue.ageMs });
    if (present === undefined) void queue.run(queues, name);
    else queue.watchWaits();
  });
}

class Queue {
  readonly waiting: Part[] = [];
  /** A coarse clock for queue timeouts. It starts when the first request has to wait, and advances by `tickMs`. */
  ageMs = 0;
  #cancelTick: (() => void) | undefined;
  readonly #server: ServerView;
  /** The clients of the current batch. Their requests are at the head of `waiting`. */
  #sessions: Session[] = [];
  #joinUntilMs = 0;

  constructor(server: ServerView) {
    this.#server = server;
  }

  /**
   * Drains the queue, then removes it from `queues`. The last check for requests and the removal must happen synchronously. A request that
   * arrived between these two steps would never run.
   */
  async run(queues: RenewedMap<string, Queue>, name: string): Promise<void> {
    queues.set(name, this);
    while (this.waiting.length > 0) {
      await this.#next();
      this.#sessions = [];
      if (this.ageMs > 0) this.#refuseLate();
    }
    this.#cancelTick?.();
    queues.delete(name);
  }

  watchWaits(): void {
    this.#cancelTick ??= this.#server.after(tickMs, () => {
      this.ageMs += tickMs;
      this.#cancelTick = undefined;
      this.#refuseLate();
      this.watchWaits();
    });
  }

  /** Rejects requests that have waited too long. Requests in the current batch are exempt, because they may already have run. */
  #refuseLate(): void {
    const from = this.#sessions.length;
    let end = from;
    while (this.#isLate(this.waiting[end])) end++;
    if (end > from) for (const part of this.waiting.splice(from, end - from)) part.settle(this.#timeOut());
  }

  #isLate(part: Part | undefined): boolean {
    return part !== undefined && this.ageMs - part.queuedAtMs >= limits.queueWaitMsMax;
  }

  #timeOut(): Reply {
    this.#server.observer.count('key-queue.timeouts');
    return waitedTooLong;
  }

  async #next(): Promise<void> {
    const { waiting } = this;
    this.#joinUntilMs = this.#server.wallNow() + joinMsMax;
    this.#join();
    let isUnavailable = false;
    const answer = await runOperation(this.#server, this.#sessions, {
      way: 'change',
      keys: waiting.flatMap(({ keys }, at) => (at === 0 ? keys : keys.slice(1))),
      work: (cell) => this.#runAll(cell),
      join: () => this.#join(),
      onUnavailable: () => void (isUnavailable = true),
      // The batch is recorded in the trace of one of its requests.
      span: waiting.find((part) => part.span !== undefined)?.span,
    }).catch(replyOfThrown);
    if (!('kind' in answer)) {
      // Requests that did not fit into the time slice come first in the next batch.
      for (const reply of answer) waiting.shift()?.settle(reply);
      return;
    }
    const failed = waiting.splice(0, this.#sessions.length);
    this.#sessions = [];
    // A single request may have aborted the whole batch: it met an error of the store, exceeded a limit, or used a key that is unavailable.
    // In that case, retry each request separately.
    const mayBeOfOne = failed.length > 1 && !isUnavailable && !answer.text.startsWith('UNKNOWN ');
    for (const part of failed) part.settle(mayBeOfOne ? await this.#runAlone(part) : answer);
  }

  #join(): void {
    const sessions = this.#sessions;
    if (sessions.length > 0 && this.#server.wallNow() > this.#joinUntilMs) return;
    const isBegun = sessions.length > 0;
    for (const { session } of this.waiting.slice(sessions.length)) {
      // After this process has stalled (been frozen), a new batch waits until the node knows which connections closed during the stall. A
      // request must not bypass that check by joining a running batch.
      const { sentAfterStalls } = session;
      if (isBegun && this.#server.node.isLeftBehind({ isGone: true, sentAfterStalls })) return;
      sessions.push(session);
    }
  }

  /** Runs as many requests as fit into the time slice. */
  #runAll(cell: KeyCell): MaybeParts<readonly Reply[]> {
    const parts = this.waiting.slice(0, this.#sessions.length);
    const first = parts[0];
    // If the batch has only one request, an error aborts the whole operation, so that nothing is changed.
    if (first !== undefined && parts.length === 1) return afterParts(first.work(cell), (reply) => [reply]);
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
  #runAlone(part: Part): Promise<Reply> {
    if (this.#isLate(part)) return Promise.resolve(this.#timeOut());
    return runOperation(this.#server, [part.session], { ...part, way: 'change' }).catch(replyOfThrown);
  }
}
