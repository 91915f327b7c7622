/**
 * Blocking commands, such as `BLPOP`: clients that wait until a key has data for them.
 *
 * Clients wait on the node to which they are connected, in one queue per key (`Queue`). A queue watches its key on the replicas, and reads
 * the key whenever the key's version changes. If the key has data, one atomic update serves as many clients as possible, in order of
 * arrival. So an empty key causes no writes, however many clients wait. If queues on different nodes compete for an element, consensus
 * decides which one gets it.
 *
 * If a client disconnects while an element is being popped for it, the element is put back. When a client's timeout expires, its keys are
 * read again to confirm that they are empty.
 */

import { formatDot } from '../../../core/record/dot.ts';
import type { VersionDigest } from '../../../core/record/record.ts';
import type { Span } from '../../../ports/tracing.ts';
import { clientLimits } from '../../client-limits.ts';
import { storedKeyOf } from '../databases/database.ts';
import type { KeyCell, Repeated } from '../engine/key-cell.ts';
import { batchCpuMsMax } from '../redis-limits.ts';
import { CommandError, errorReply, replyBytesOf, type ErrorReply, type Reply } from '../protocol/reply.ts';
import type { ServerView, Session, SessionWaiter } from '../session.ts';
import { runOperation, type OperationRequest } from '../engine/operation.ts';
import { isTemporary, replyOfThrown } from '../engine/store-replies.ts';
import { nothingTaken, WaitIsOver, type Taken, type Want } from './take-request.ts';
import { newestVersionOf } from '../../../replica/requests/api/request-outcomes.ts';

/**
 * An empty (zero-byte) reply for a client that half-closed its connection while blocked. If the client is still reading, it sees the
 * connection close, and may retry on a new connection.
 */
export const leftWaiting: Reply = { kind: 'several', replies: [] };

const noPermission = errorReply('NOPERM No permissions to access a key');
/** The maximum delay of a timer. */
const timerMsMax = 2 ** 31 - 1;

export class Waiter implements SessionWaiter {
  readonly session: Session;
  readonly want: Want;
  readonly span: Span | undefined;
  /** The queues in which the client waits, each mapped to the index of its key in `want.keys`. */
  readonly queues = new Map<Queue, number>();
  /** Whether a queue has a pop in flight for this client. Other queues skip the client in the meantime. */
  isBusy = false;
  readonly passedOver = new Set<Queue>();
  cancelTimer: () => void = () => undefined;
  readonly #settle: (reply: Reply) => void;
  #isAnswered = false;
  /** A deferred action that unblocks the client. It runs if the in-flight pop finds nothing for the client. */
  #last: (() => void) | undefined;

  constructor(session: Session, want: Want, settle: (reply: Reply) => void) {
    this.session = session;
    this.want = want;
    this.span = session.span;
    this.#settle = settle;
  }

  get isAnswered(): boolean {
    return this.#isAnswered;
  }

  /** Whether an element may be popped for this client. */
  get isOpen(): boolean {
    return !this.#isAnswered && this.#last === undefined && !this.session.isDisconnected;
  }

  answer(reply: Reply): void {
    if (this.#isAnswered) return;
    this.#isAnswered = true;
    this.cancelTimer();
    this.session.waiter = undefined;
    for (const queue of this.queues.keys()) queue.leave(this);
    this.#settle(reply);
  }

  /** Unblocks the client with this reply. If a pop for the client is in flight, the reply is used only if that pop finds nothing. */
  end(reply: Reply): void {
    this.#endBy(() => this.answer(reply));
  }

  /** Called when the client has disconnected. */
  leave(): void {
    this.end(leftWaiting);
  }

  /** Unblocks the client by closing its connection, so that the client retries at another node. */
  hangUp(): void {
    this.#endBy(() => this.session.hangUp('waits_elsewhere'));
  }

  #endBy(end: () => void): void {
    this.#last ??= end;
    if (!this.isBusy) this.#last();
  }

  /** Called when a queue's update has popped nothing for this client. */
  release(): void {
    this.isBusy = false;
    this.#last?.();
    for (const queue of this.passedOver) void queue.lookAnew();
    this.passedOver.clear();
  }
}

/** The result of reading a key on behalf of the clients that are blocked on it. */
interface Found {
  /** The replies that can be sent without modifying the key: errors, and the results of read-only commands. */
  readonly answers: ReadonlyMap<Waiter, Reply>;
  /** The clients that the next update will serve. The list starts with the first client for which the key has an element. */
  readonly batch: readonly Waiter[];
}

/** The elements that one attempt of an update has popped, and the key's expiry before the update. */
interface Given {
  readonly taken: ReadonlyMap<Waiter, Taken>;
  readonly expiresAtMs: number;
}

const nothingGiven: Given = { taken: new Map(), expiresAtMs: 0 };

/** The queue of clients that are blocked on one key. */
class Queue {
  readonly key: Buffer;
  /** The error of the last failed read or update; cleared by a successful read. */
  problem: Reply | undefined;
  readonly #server: ServerView;
  readonly #onEmpty: () => void;
  readonly #waiters = new Set<Waiter>();
  /** The version that the last read returned. If the next read returns the same version, only new clients need to be checked. */
  #seen: string | undefined;
  /**
   * Clients that arrived after the last read started. They need a new read, because the last one may have missed a write that was
   * acknowledged before they arrived.
   */
  readonly #arrived = new Set<Waiter>();
  /** The clients that are being checked for the first time in the current read. Only they get `WRONGTYPE` if the key has the wrong type. */
  readonly #entering = new Set<Waiter>();
  /** The current or most recent read, and the read that is queued after it. */
  #current = Promise.resolve();
  #next: Promise<void> | undefined;
  #endWatch: (() => void) | undefined;
  #cancelRetry: (() => void) | undefined;

  constructor(server: ServerView, key: Buffer, onEmpty: () => void) {
    this.#server = server;
    this.key = key;
    this.#onEmpty = onEmpty;
  }

  /** Adds a client to the queue, and reads the key on its behalf. */
  join(waiter: Waiter, at: number): Promise<void> {
    this.#waiters.add(waiter);
    this.#arrived.add(waiter);
    waiter.queues.set(this, at);
    return this.look();
  }

  leave(waiter: Waiter): void {
    this.#arrived.delete(waiter);
    this.#entering.delete(waiter);
    if (!this.#waiters.delete(waiter) || this.#waiters.size > 0) return;
    this.#endWatch?.();
    this.#cancelRetry?.();
    this.#onEmpty();
  }

  /** Reads the key and checks all clients, even if the version is unchanged. */
  lookAnew(): Promise<void> {
    this.#seen = undefined;
    return this.look();
  }

  /**
   * Reads the key and serves every client for which the key has data. Resolves once a read that started after this call has been fully
   * processed.
   */
  look(): Promise<void> {
    this.#next ??= this.#current.then(() => {
      this.#next = undefined;
      this.#current = this.#lookOnce().catch((error: unknown) => this.#fail(replyOfThrown(error), false));
      return this.#current;
    });
    return this.#next;
  }

  async #lookOnce(): Promise<void> {
    if (this.#waiters.size === 0) return;
    this.#cancelRetry?.();
    this.#cancelRetry = undefined;
    const server = this.#server;
    for (const waiter of this.#arrived) this.#entering.add(waiter);
    this.#arrived.clear();
    let known: VersionDigest | undefined;
    let asking = this.#entering;
    const found = await runOperation(server, [], {
      mode: 'dry run',
      keys: [this.key],
      options: { quorumMode: 'strict' },
      onRead: (read) => {
        known = newestVersionOf(read);
        const version = `${read.kind} ${known === undefined ? '' : formatDot(known.dot)}`;
        if (version !== this.#seen) asking = this.#waiters;
        this.#seen = version;
        return read;
      },
      work: (cell) =>
        this.#findIn(
          cell,
          [...asking].filter((waiter) => !this.#arrived.has(waiter) && this.#isFree(waiter)),
        ),
    });
    if ('kind' in found) return this.#fail(found, isTemporary(found));
    this.problem = undefined;
    for (const [waiter, reply] of found.answers) waiter.end(reply);
    // By now, the queue of another key may have served some of these clients, or have a pop in flight for them.
    const batch = found.batch.filter((waiter) => this.#isFree(waiter));
    if (batch.length > 0) await this.#give(batch);
    this.#entering.clear();
    if (this.#waiters.size === 0) return;
    this.#endWatch ??= server.node.watch(
      storedKeyOf(server.database, this.key),
      known,
      () => void this.look(),
    );
  }

  #isFree(waiter: Waiter): boolean {
    if (waiter.isBusy) waiter.passedOver.add(this);
    return waiter.isOpen && !waiter.isBusy;
  }

  /** Finds the clients that would get an element or an error. */
  #findIn(cell: KeyCell, asking: readonly Waiter[]): Found {
    const answers = new Map<Waiter, Reply>();
    /** Caches one result per class of clients that would get the same result (`Want.alike`). */
    const known = new Map<string, Taken | undefined>();
    const tryFor = (waiter: Waiter): Taken | undefined => {
      const name = waiter.want.alike(waiter.queues.get(this) ?? 0);
      // New clients bypass the cache, because only they get an error if the key has the wrong type.
      if (this.#entering.has(waiter) || name === undefined) return this.#takeFor(waiter, cell);
      if (known.has(name)) return known.get(name);
      const taken = this.#takeFor(waiter, cell);
      // An error may apply to this client alone, such as a lack of memory.
      if (taken?.reply.kind !== 'error') known.set(name, taken);
      return taken;
    };
    for (const waiter of asking.filter(({ want }) => want.isReading === true)) {
      const taken = tryFor(waiter);
      if (taken !== undefined)
        answers.set(waiter, waiter.session.mayRead(this.key) ? taken.reply : noPermission);
    }
    const taking = asking.filter(({ want }) => want.isReading !== true);
    const first = taking.findIndex((waiter) => {
      const reply = tryFor(waiter)?.reply;
      if (reply?.kind === 'error') answers.set(waiter, reply);
      return reply !== undefined && reply.kind !== 'error';
    });
    const next = first < 0 ? [] : taking.slice(first, first + clientLimits.redisWaitersPerChange);
    const allowed = next.filter(({ session }) =>
      session.isPermitted((user) => user.mayWrite(session.toStoredKey(this.key))),
    );
    for (const waiter of next) if (!allowed.includes(waiter)) answers.set(waiter, noPermission);
    return { answers, batch: this.#ofOneUser(allowed) };
  }

  /**
   * Returns the longest prefix of `waiters` that belongs to one user. A batch is limited to one user, because each of its clients needs
   * permission for all keys that the batch writes.
   */
  #ofOneUser(waiters: readonly Waiter[]): readonly Waiter[] {
    const { users } = this.#server.access;
    if (users === undefined) return waiters;
    const [first] = waiters.map(({ session }) => session.userOf(users));
    const end = waiters.findIndex(({ session }) => session.userOf(users) !== first);
    return end < 0 ? waiters : waiters.slice(0, end);
  }

  #takeFor(waiter: Waiter, cell: KeyCell): Taken | undefined {
    const isNew = this.#entering.has(waiter);
    try {
      return waiter.want.take(cell, waiter.queues.get(this) ?? 0, isNew ? 'first' : 'later');
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      // A client that is already blocked keeps waiting until the key has the right type.
      return isNew || error instanceof WaitIsOver ? { reply: error.reply } : undefined;
    }
  }

  /** In one atomic update, pops elements for the clients of the batch, in order, until the key is empty or the time slice ends. */
  async #give(batch: readonly Waiter[]): Promise<void> {
    const server = this.#server;
    for (const waiter of batch) waiter.isBusy = true;
    /**
     * The clients for which any attempt of the update has popped an element. If the update's outcome is unknown, they get an `UNKNOWN`
     * error.
     */
    const tried = new Set<Waiter>();
    const give: Repeated<Given> = (cell) => {
      const { expiresAtMs } = cell;
      const endMs = server.wallNow() + batchCpuMsMax;
      const taken = new Map<Waiter, Taken>();
      let bytes = 0;
      for (const waiter of batch) {
        const given = waiter.isOpen ? this.#takeFor(waiter, cell) : undefined;
        if (given !== undefined) taken.set(waiter, given);
        // Only the first client of the batch has reserved memory for a large reply.
        bytes += given === undefined ? 0 : replyBytesOf(given.reply);
        if (!cell.isThere || server.wallNow() > endMs || bytes > clientLimits.replySmallBytesPerConnection)
          break;
      }
      for (const waiter of taken.keys()) tried.add(waiter);
      return { taken, expiresAtMs };
    };
    const sessions = batch.map(({ session }) => session);
    const span = batch.find((waiter) => waiter.span !== undefined)?.span;
    const outcome = await this.#change(sessions, { work: give, span }).catch(replyOfThrown);
    const { taken, expiresAtMs } = 'kind' in outcome ? nothingGiven : outcome;
    const problem = 'kind' in outcome ? outcome : undefined;
    const isUnknown = problem?.text.startsWith('UNKNOWN') === true;
    const lost: Taken[] = [];
    for (const waiter of batch) {
      const given = taken.get(waiter);
      if (isUnknown && tried.has(waiter)) waiter.answer(problem);
      else if (given === undefined) waiter.release();
      else if (waiter.session.isDisconnected) {
        lost.push(given);
        waiter.answer(leftWaiting);
      } else waiter.answer(given.reply);
    }
    if (lost.length > 0) await this.#putBack(lost, expiresAtMs);
    if (problem !== undefined) this.#fail(problem, isUnknown || isTemporary(problem));
    // Read the key again, since it may still have elements for other clients.
    else if (taken.size > 0 || batch.every(({ isAnswered }) => isAnswered)) void this.lookAnew();
  }

  /**
   * Runs an atomic update. If the outcome is unknown, the node spends up to `graceMs` finding out whether the pop took effect. Without this
   * wait, a connected client could lose an element that was popped for it.
   */
  #change<Answer>(
    sessions: readonly Session[],
    wanted: Pick<OperationRequest<Answer>, 'work' | 'span'>,
  ): Promise<Answer | ErrorReply> {
    const graceMs = clientLimits.redisTakenGraceMs;
    return runOperation(this.#server, sessions, { ...wanted, mode: 'update', keys: [this.key], graceMs });
  }

  /**
   * Puts back the elements that were popped for disconnected clients, in reverse order. If the pop deleted the key, the key's old expiry is
   * restored too.
   */
  async #putBack(lost: readonly Taken[], expiresAtMs: number): Promise<void> {
    const work = (cell: KeyCell): Reply => {
      const { isThere } = cell;
      for (const { putBack } of lost.toReversed()) putBack?.(cell);
      if (!isThere) cell.expireAt(expiresAtMs);
      return nothingTaken;
    };
    const outcome = await this.#change([], { work });
    if (outcome.kind !== 'error' || !isTemporary(outcome)) return;
    this.#server.after(clientLimits.redisWaitRetryMs, () => void this.#putBack(lost, expiresAtMs));
  }

  /** Retries the read later if the error is temporary. Otherwise all blocked clients get the error. */
  #fail(problem: Reply, mayPass: boolean): void {
    this.problem = problem;
    this.#seen = undefined;
    if (!mayPass) for (const waiter of [...this.#waiters]) waiter.end(problem);
    else if (this.#waiters.size > 0) {
      this.#cancelRetry ??= this.#server.after(clientLimits.redisWaitRetryMs, () => void this.look());
    }
  }
}

export class WaitingClients {
  /** The queues by key. */
  readonly #queues = new Map<string, Queue>();

  /** Blocks the client. Resolves to the reply once one of the keys has data for the client, or the timeout expires. */
  take(session: Session, want: Want): Promise<Reply> {
    return new Promise((settle) => {
      const waiter = new Waiter(session, want, settle);
      session.waiter = waiter;
      // The client may have disconnected while an earlier command was in flight.
      if (session.isDisconnected) waiter.leave();
      else void this.#wait(waiter);
    });
  }

  async #wait(waiter: Waiter): Promise<void> {
    const { keys, timeoutMs = 0 } = waiter.want;
    const { server } = waiter.session;
    const { wallNow } = server;
    const beganAtMs = wallNow();
    for (const [at, key] of keys.entries()) {
      const queue = this.#queueOf(key, server);
      if (!waiter.queues.has(queue)) await queue.join(waiter, at);
      if (waiter.isAnswered) return;
    }
    if (timeoutMs === 0) return;
    const passedMs = Math.max(0, wallNow() - beganAtMs);
    this.#endAfter(waiter, Math.max(0, timeoutMs - passedMs));
  }

  #endAfter(waiter: Waiter, leftMs: number): void {
    const { after } = waiter.session.server;
    waiter.cancelTimer =
      leftMs > timerMsMax
        ? after(timerMsMax, () => this.#endAfter(waiter, leftMs - timerMsMax))
        : after(leftMs, () => void this.#timeOut(waiter));
  }

  async #timeOut(waiter: Waiter): Promise<void> {
    const queues = [...waiter.queues.keys()];
    for (const queue of queues) await queue.look();
    const failed = queues.find((queue) => queue.problem !== undefined);
    waiter.end(failed?.problem ?? nothingTaken);
  }

  #queueOf(key: Buffer, server: ServerView): Queue {
    const name = key.toString('latin1');
    const known = this.#queues.get(name);
    if (known !== undefined) return known;
    // Copy the key: it is a view into a larger request, which would otherwise stay in memory.
    const queue: Queue = new Queue(server, Buffer.from(key), () => this.#queues.delete(name));
    this.#queues.set(name, queue);
    return queue;
  }
}
