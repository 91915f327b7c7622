/**
 * Blocking commands, such as `BLPOP`: clients that wait until a key has data for them.
 *
 * Clients wait on the node to which they are connected, in one queue per key. A queue watches its key on the replicas, and reads
 * the key whenever the key's version changes. If the key has data, one atomic update serves as many clients as possible, in order of
 * arrival. So an empty key causes no writes, however many clients wait. If queues on different nodes compete for an element, consensus
 * decides which one gets it.
 *
 * A client's keys are read concurrently, but tried in order: a queue's result is postponed until the earlier keys have turned out empty.
 * They may have been written since, so before each pop from a later key they are read again, once for all clients of the batch. A
 * transaction over all the keys was rejected: the workers of all queues would compete for every one of them.
 *
 * If a client disconnects while an element is being popped for it, the element is put back. When a client's timeout expires, its keys are
 * read again to confirm that they are empty.
 */

import {
  runUnsliced,
  mapSliced,
  toSliced,
  type MaybeSliced,
  type Sliced,
} from '../../../core/async/time-slicing.ts';
import { formatDot } from '../../../core/record/dot.ts';
import type { VersionFingerprint } from '../../../core/record/record.ts';
import type { Span } from '../../../ports/tracing.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { findRemoteHome } from '../../../serving/forwarding/forwarded-message.ts';
import { toStoredKey } from '../../command/database.ts';
import { replaceEmptyKey } from '../empty-key.ts';
import { mapInBatches } from '../key-batches.ts';
import type { KeyHandle, OperationBody } from '../../command/key-handle.ts';
import { batchCpuMsMax } from '../../redis-limits.ts';
import { CommandError, errorReply, measureReply, type ErrorReply, type Reply } from '../../protocol/reply.ts';
import type { DatabaseContext, Session, SessionWaiter } from '../../server/session.ts';
import { runOperation, type OperationRequest } from '../operation.ts';
import { isTemporary, errorToReply } from '../store-replies.ts';
import {
  timeoutReply,
  UnblockingError,
  type TakeResult,
  type TakeRequest,
} from '../../command/take-request.ts';
import { newestVersionOf } from '../../../node/requests/api/request-outcomes.ts';

/**
 * An empty (zero-byte) reply for a blocked client that has half-closed its connection, or whose node is stopping. If the client is still
 * reading, it sees the connection close, and may retry on a new connection.
 */
export const disconnectedReply: Reply = { kind: 'sequence', replies: [] };

const noPermissionReply = errorReply('NOPERM No permissions to access a key');
/** The maximum delay of a timer. */
const timerMsMax = 2 ** 31 - 1;

export class Waiter implements SessionWaiter {
  readonly session: Session;
  readonly request: TakeRequest;
  readonly span: Span | undefined;
  /** The queues in which the client waits, each mapped to the index of its key in `request.keys`. */
  readonly queues = new Map<WaiterQueue, number>();
  /** Whether a queue has a pop in flight for this client. Other queues skip the client in the meantime. */
  isPopping = false;
  isBlocked = false;
  readonly skippedQueues = new Set<WaiterQueue>();
  /** The index of the last key that may serve the client so far. */
  triedKeyIndex = 0;
  /** What the queues of later keys will do for the client when their keys are tried. */
  readonly postponed = new Map<WaiterQueue, () => Promise<void> | void>();
  cancelTimer: () => void = () => undefined;
  readonly #resolve: (reply: Reply) => void;
  #hasReplied = false;
  /** A deferred action that unblocks the client. It runs if the in-flight pop finds nothing for the client. */
  #pendingUnblock: (() => void) | undefined;

  constructor(session: Session, request: TakeRequest, resolve: (reply: Reply) => void) {
    this.session = session;
    this.request = request;
    this.span = session.span;
    this.#resolve = resolve;
  }

  get hasReplied(): boolean {
    return this.#hasReplied;
  }

  /** Whether an element may be popped for this client. */
  get isWaiting(): boolean {
    return !this.#hasReplied && this.#pendingUnblock === undefined && !this.session.isDisconnected;
  }

  /** Postpones `action` if an earlier key of the client has yet to be tried. Returns false if the queue may act now. */
  postpone(queue: WaiterQueue, action: () => Promise<void> | void): boolean {
    const isEarly = (this.queues.get(queue) ?? 0) > this.triedKeyIndex;
    if (isEarly) this.postponed.set(queue, action);
    return isEarly;
  }

  /** The queues of the keys that take priority over the key of `queue`. Only pops have priorities. */
  listEarlierQueues(queue: WaiterQueue): readonly WaiterQueue[] {
    if (this.request.poppedKind === undefined) return [];
    const queues = [...this.queues.keys()];
    return queues.slice(0, queues.indexOf(queue));
  }

  sendReply(reply: Reply): void {
    if (this.#hasReplied) return;
    this.#hasReplied = true;
    this.cancelTimer();
    this.session.waiter = undefined;
    for (const queue of this.queues.keys()) queue.remove(this);
    this.#resolve(reply);
  }

  /** Unblocks the client with this reply. If a pop for the client is in flight, the reply is used only if that pop finds nothing. */
  unblock(reply: Reply): void {
    this.#pendingUnblock ??= () => this.sendReply(reply);
    if (!this.isPopping) this.#pendingUnblock();
  }

  onDisconnect(): void {
    this.unblock(disconnectedReply);
  }

  /** Called when a queue's update has popped nothing for this client. */
  onEmptyPop(): void {
    this.isPopping = false;
    this.#pendingUnblock?.();
    for (const queue of this.skippedQueues) void queue.recheckAll();
    this.skippedQueues.clear();
  }
}

/** The result of reading a key on behalf of the clients that are blocked on it. */
interface CheckResult {
  /** The replies that can be sent without modifying the key: errors, and the results of read-only commands. */
  readonly replies: ReadonlyMap<Waiter, Reply>;
  /** The clients that the next update will serve. The list starts with the first client for which the key has an element. */
  readonly batch: readonly Waiter[];
}

/** The elements that one attempt of an update has popped, and the key's expiry before the update. */
interface PopResult {
  readonly taken: ReadonlyMap<Waiter, TakeResult>;
  readonly expiresAtMs: number;
}

const emptyPopResult: PopResult = { taken: new Map(), expiresAtMs: 0 };

/** The queue of clients that are blocked on one key. */
class WaiterQueue {
  readonly key: Buffer;
  /** The error of the last failed read or update; cleared by a successful read. */
  failure: Reply | undefined;
  readonly #server: DatabaseContext;
  readonly #onEmpty: () => void;
  readonly #waiters = new Set<Waiter>();
  /** The version that the last read returned. If the next read returns the same version, only new clients need to be checked. */
  #lastVersion: string | undefined;
  /**
   * Clients that arrived after the last read started. They need a new read, because the last one may have missed a write that was
   * acknowledged before they arrived.
   */
  readonly #newWaiters = new Set<Waiter>();
  /** The clients that are being checked for the first time in the current read. Only they get `WRONGTYPE` if the key has the wrong type. */
  readonly #firstCheckWaiters = new Set<Waiter>();
  /** The current or most recent read, and the read that is queued after it. */
  #currentCheck = Promise.resolve();
  #nextCheck: Promise<void> | undefined;
  #unwatch: (() => void) | undefined;
  #cancelRetry: (() => void) | undefined;

  constructor(server: DatabaseContext, key: Buffer, onEmpty: () => void) {
    this.#server = server;
    this.key = key;
    this.#onEmpty = onEmpty;
  }

  /** Adds a client to the queue, and reads the key on its behalf. */
  add(waiter: Waiter, keyIndex: number): Promise<void> {
    this.#waiters.add(waiter);
    this.#newWaiters.add(waiter);
    waiter.queues.set(this, keyIndex);
    return this.check();
  }

  remove(waiter: Waiter): void {
    this.#newWaiters.delete(waiter);
    this.#firstCheckWaiters.delete(waiter);
    if (!this.#waiters.delete(waiter) || this.#waiters.size > 0) return;
    this.#unwatch?.();
    this.#cancelRetry?.();
    this.#onEmpty();
  }

  /** Reads the key and checks all clients, even if the version is unchanged. */
  recheckAll(): Promise<void> {
    this.#lastVersion = undefined;
    return this.check();
  }

  /** Like `recheckAll`, but if the last read has failed, all clients get its error. */
  recheckOrFail(): void {
    if (this.failure === undefined) void this.recheckAll();
    else this.#retryOrFail(this.failure, false);
  }

  /**
   * Reads the key and serves every client for which the key has data. Resolves once a read that started after this call has been fully
   * processed.
   */
  check(): Promise<void> {
    this.#nextCheck ??= this.#currentCheck.then(() => {
      this.#nextCheck = undefined;
      this.#currentCheck = this.#checkOnce().catch((error: unknown) =>
        this.#retryOrFail(errorToReply(error), false),
      );
      return this.#currentCheck;
    });
    return this.#nextCheck;
  }

  async #checkOnce(): Promise<void> {
    if (this.#waiters.size === 0) return;
    this.#cancelRetry?.();
    this.#cancelRetry = undefined;
    const server = this.#server;
    for (const waiter of this.#newWaiters) this.#firstCheckWaiters.add(waiter);
    this.#newWaiters.clear();
    let newestVersion: VersionFingerprint | undefined;
    let candidates = this.#firstCheckWaiters;
    let foundKey: Uint8Array | undefined;
    const result = await runOperation(server, [], {
      mode: 'dry run',
      keys: [this.key],
      options: { quorumMode: 'strict' },
      onRead: (read) => {
        newestVersion = newestVersionOf(read);
        if (read.kind === 'found') foundKey = toStoredKey(server.database, this.key);
        const version = `${read.kind} ${newestVersion === undefined ? '' : formatDot(newestVersion.dot)}`;
        if (version !== this.#lastVersion) candidates = this.#waiters;
        this.#lastVersion = version;
        return read;
      },
      work: (handle) =>
        this.#findReadyWaiters(
          handle,
          [...candidates].filter(
            (waiter) => !this.#newWaiters.has(waiter) && this.#isAvailableOrDefer(waiter),
          ),
        ),
    });
    if ('kind' in result) return this.#retryOrFail(result, isTemporary(result));
    this.failure = undefined;
    for (const [waiter, reply] of result.replies) {
      if (foundKey !== undefined) waiter.session.missingKeys?.markSeen(foundKey);
      this.#unblock(waiter, reply);
    }
    // By now, the queue of another key may have served some of these clients, or have a pop in flight for them.
    const batch = result.batch.filter(
      (waiter) =>
        this.#isAvailableOrDefer(waiter) && !waiter.postpone(this, () => this.#serveAvailable([waiter])),
    );
    if (batch.length > 0) await this.#serveAvailable(batch);
    // The key has data, which may be for the clients behind the batch.
    else if (result.batch.length > 0 && [...this.#waiters].some((waiter) => !result.batch.includes(waiter)))
      void this.recheckAll();
    this.#firstCheckWaiters.clear();
    if (this.#waiters.size === 0) return;
    this.#unwatch ??= server.node.watch(
      replaceEmptyKey(toStoredKey(server.database, this.key)),
      newestVersion,
      () => void this.check(),
    );
  }

  #unblock(waiter: Waiter, reply: Reply): void {
    if (!waiter.postpone(this, () => waiter.unblock(reply))) waiter.unblock(reply);
  }

  #isAvailableOrDefer(waiter: Waiter): boolean {
    const isBusy = waiter.isPopping || waiter.postponed.has(this);
    if (isBusy) waiter.skippedQueues.add(this);
    return waiter.isWaiting && !isBusy;
  }

  /** Serves the clients that are not busy, and whose earlier keys are still empty. Call it only after this key was seen to have data. */
  async #serveAvailable(waiters: readonly Waiter[]): Promise<void> {
    const diverted = await this.#divertToEarlierKeys(waiters.filter(({ isWaiting }) => isWaiting));
    const available = waiters.filter((waiter) => !diverted.has(waiter) && this.#isAvailableOrDefer(waiter));
    if (available.length > 0) await this.#serve(available);
    // The key has data, which may be for other clients.
    else if (diverted.size === 0) void this.recheckAll();
  }

  /** Returns the clients for which an earlier key has data, and leaves them to that key's queue. A key that cannot be read is skipped. */
  async #divertToEarlierKeys(waiters: readonly Waiter[]): Promise<ReadonlySet<Waiter>> {
    const earlier = Map.groupBy(
      waiters.flatMap((waiter) => waiter.listEarlierQueues(this).map((queue) => ({ waiter, queue }))),
      ({ queue }) => queue,
    );
    const diverted = new Set<Waiter>();
    const readyQueues: WaiterQueue[] = [];
    await mapInBatches([...earlier], async ([queue, entries]) => {
      const ready = await queue.#findServable(entries.map(({ waiter }) => waiter));
      for (const waiter of ready) diverted.add(waiter);
      if (ready.length > 0) readyQueues.push(queue);
    });
    // Another client may get that data, so this key is checked again afterwards. To wait here could deadlock with a client that names the
    // keys in the opposite order.
    for (const queue of readyQueues) void queue.recheckAll().then(() => this.recheckAll());
    return diverted;
  }

  /** Reads the key, and returns the clients that it could serve. */
  async #findServable(waiters: readonly Waiter[]): Promise<readonly Waiter[]> {
    if (this.failure !== undefined) return [];
    const result = await runOperation(this.#server, [], {
      mode: 'dry run',
      keys: [this.key],
      sharesValues: true,
      options: { quorumMode: 'strict' },
      work: (handle) => waiters.filter(({ request }) => request.poppedKind === handle.value?.kind),
    }).catch(errorToReply);
    if (!('kind' in result)) return result;
    this.#retryOrFail(result, isTemporary(result));
    return [];
  }

  /** Finds the clients that would get an element or an error. */
  *#findReadyWaiters(handle: KeyHandle, candidates: readonly Waiter[]): Sliced<CheckResult> {
    const replies = new Map<Waiter, Reply>();
    /** Caches one result per class of clients that would get the same result (`TakeRequest.cacheKey`). */
    const resultCache = new Map<string, TakeResult | undefined>();
    const tryTake = (waiter: Waiter): MaybeSliced<TakeResult | undefined> => {
      const cacheKey = waiter.request.cacheKey(waiter.queues.get(this) ?? 0);
      // New clients bypass the cache, because only they get an error if the key has the wrong type.
      if (this.#firstCheckWaiters.has(waiter) || cacheKey === undefined) return this.#take(waiter, handle);
      if (resultCache.has(cacheKey)) return resultCache.get(cacheKey);
      return mapSliced(this.#take(waiter, handle), (takeResult) => {
        // An error may apply to this client alone, such as a lack of memory.
        if (takeResult?.reply.kind !== 'error') resultCache.set(cacheKey, takeResult);
        return takeResult;
      });
    };
    for (const waiter of candidates.filter(({ request }) => request.isReadOnly === true)) {
      const takeResult = yield* runWhileWaiting(waiter, tryTake);
      if (takeResult !== undefined)
        replies.set(waiter, waiter.session.mayRead(this.key) ? takeResult.reply : noPermissionReply);
    }
    const poppingWaiters = candidates.filter(({ request }) => request.isReadOnly !== true);
    const firstIndex = poppingWaiters.findIndex((waiter) => {
      const reply = waiter.hasReplied ? undefined : runUnsliced(tryTake(waiter))?.reply;
      if (reply?.kind === 'error') replies.set(waiter, reply);
      return reply !== undefined && reply.kind !== 'error';
    });
    const nextWaiters =
      firstIndex < 0 ? [] : poppingWaiters.slice(firstIndex, firstIndex + clientLimits.redisWaitersPerUpdate);
    const permittedWaiters = nextWaiters.filter(({ session }) =>
      session.isPermitted((user) => user.mayWrite(session.toStoredKey(this.key))),
    );
    for (const waiter of nextWaiters)
      if (!permittedWaiters.includes(waiter)) replies.set(waiter, noPermissionReply);
    return { replies, batch: this.#limitToFirstUser(permittedWaiters) };
  }

  /**
   * Returns the longest prefix of `waiters` that belongs to one user. A batch is limited to one user, because each of its clients needs
   * permission for all keys that the batch writes.
   */
  #limitToFirstUser(waiters: readonly Waiter[]): readonly Waiter[] {
    const { users } = this.#server.access;
    if (users === undefined) return waiters;
    const [firstUser] = waiters.map(({ session }) => session.resolveUser(users));
    const end = waiters.findIndex(({ session }) => session.resolveUser(users) !== firstUser);
    return end < 0 ? waiters : waiters.slice(0, end);
  }

  *#take(waiter: Waiter, handle: KeyHandle): Sliced<TakeResult | undefined> {
    const isNew = this.#firstCheckWaiters.has(waiter);
    try {
      return yield* toSliced(
        waiter.request.take(handle, waiter.queues.get(this) ?? 0, isNew ? 'first' : 'retry'),
      );
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      // A client that is already blocked keeps waiting until the key has the right type.
      return isNew || error instanceof UnblockingError ? { reply: error.reply } : undefined;
    }
  }

  /** In one atomic update, pops elements for the clients of the batch, in order, until the key is empty or the time slice ends. */
  async #serve(batch: readonly Waiter[]): Promise<void> {
    for (const waiter of batch) waiter.isPopping = true;
    /**
     * The clients for which any attempt of the update has popped an element. If the update's outcome is unknown, they get an `UNKNOWN`
     * error.
     */
    const attemptedWaiters = new Set<Waiter>();
    const popForBatch: OperationBody<PopResult> = (handle) =>
      this.#popForBatch(handle, batch, attemptedWaiters);
    const sessions = batch.map(({ session }) => session);
    const span = batch.find((waiter) => waiter.span !== undefined)?.span;
    let isKeyUnavailable = false;
    const onUnavailable = (): void => void (isKeyUnavailable = true);
    const outcome = await this.#update(sessions, { work: popForBatch, span, onUnavailable }).catch(
      errorToReply,
    );
    const { taken: results, expiresAtMs } = 'kind' in outcome ? emptyPopResult : outcome;
    const failure = 'kind' in outcome ? outcome : undefined;
    const isOutcomeUnknown = failure?.text.startsWith('UNKNOWN') === true;
    const undelivered: TakeResult[] = [];
    for (const waiter of batch) {
      const popped = results.get(waiter);
      if (isOutcomeUnknown && attemptedWaiters.has(waiter)) waiter.sendReply(failure);
      else if (popped === undefined) waiter.onEmptyPop();
      else if (waiter.session.isDisconnected) {
        undelivered.push(popped);
        waiter.sendReply(disconnectedReply);
      } else waiter.sendReply(popped.reply);
    }
    if (undelivered.length > 0) await this.#restore(undelivered, expiresAtMs);
    if (failure === undefined) {
      // Read the key again, since it may still have elements for other clients.
      if (results.size > 0 || batch.every(({ hasReplied }) => hasReplied)) void this.recheckAll();
    } else if (isOutcomeUnknown || isKeyUnavailable) this.#retryOrFail(failure, true);
    else await this.#isolateFailure(batch, failure);
  }

  *#popForBatch(
    handle: KeyHandle,
    batch: readonly Waiter[],
    attemptedWaiters: Set<Waiter>,
  ): Sliced<PopResult> {
    const server = this.#server;
    const { expiresAtMs } = handle;
    const deadlineMs = server.wallNow() + batchCpuMsMax;
    const results = new Map<Waiter, TakeResult>();
    let bytes = 0;
    for (const waiter of batch) {
      const popped = waiter.isWaiting ? yield* this.#take(waiter, handle) : undefined;
      if (popped !== undefined) results.set(waiter, popped);
      // Only the first client of the batch has reserved memory for a large reply.
      bytes += popped === undefined ? 0 : measureReply(popped.reply);
      if (
        !handle.exists ||
        server.wallNow() > deadlineMs ||
        bytes > clientLimits.replySmallBytesPerConnection
      )
        break;
    }
    for (const waiter of results.keys()) attemptedWaiters.add(waiter);
    return { taken: results, expiresAtMs };
  }

  /** Handles a refused update that a single client may have caused, such as a `BLMOVE` whose destination is too large or has no quorum. */
  async #isolateFailure(batch: readonly Waiter[], failure: ErrorReply): Promise<void> {
    const [waiter] = batch;
    if (waiter === undefined || batch.length > 1) {
      const half = Math.ceil(batch.length / 2);
      for (const part of [batch.slice(0, half), batch.slice(half)]) await this.#serveAvailable(part);
    } else if (isTemporary(failure) && !this.#hasMovedAway(waiter)) {
      // The client goes to the back of the queue, since a batch may not reach the clients behind it.
      if (this.#waiters.delete(waiter)) this.#waiters.add(waiter);
      this.#retryOrFail(failure, true);
    } else {
      waiter.unblock(failure);
      void this.recheckAll();
    }
  }

  /** Whether a key of the pop now has its home in another region. No retry here can succeed, but the client's next request is forwarded. */
  #hasMovedAway({ session, request: { destination = this.key } }: Waiter): boolean {
    return [this.key, destination].some(
      (key) => findRemoteHome(session.node, [session.toStoredKey(key)]) !== undefined,
    );
  }

  /**
   * Runs an atomic update. If the outcome is unknown, the node spends up to `graceMs` finding out whether the pop took effect. Without this
   * wait, a connected client could lose an element that was popped for it.
   */
  #update<Result>(
    sessions: readonly Session[],
    operation: Pick<OperationRequest<Result>, 'work' | 'span' | 'onUnavailable'>,
  ): Promise<Result | ErrorReply> {
    const graceMs = clientLimits.redisPopGraceMs;
    return runOperation(this.#server, sessions, { ...operation, mode: 'update', keys: [this.key], graceMs });
  }

  /**
   * Puts back the elements that were popped for disconnected clients, in reverse order. If the pop deleted the key, the key's old expiry is
   * restored too.
   */
  async #restore(undelivered: readonly TakeResult[], expiresAtMs: number): Promise<void> {
    const outcome = await this.#update([], {
      work: (handle) => restoreAll(handle, undelivered, expiresAtMs),
    });
    if (outcome.kind !== 'error' || !isTemporary(outcome)) return;
    this.#server.after(clientLimits.redisWaitRetryMs, () => void this.#restore(undelivered, expiresAtMs));
  }

  /** Retries the read later if the error is temporary. Otherwise all blocked clients get the error. */
  #retryOrFail(failure: Reply, isRetryable: boolean): void {
    this.failure = failure;
    this.#lastVersion = undefined;
    if (!isRetryable) for (const waiter of [...this.#waiters]) this.#unblock(waiter, failure);
    else if (this.#waiters.size > 0) {
      this.#cancelRetry ??= this.#server.after(clientLimits.redisWaitRetryMs, () => void this.check());
    }
  }
}

/** Reads for a client, and gives up once it has been unblocked: its request can no longer be charged for memory. */
function* runWhileWaiting(
  waiter: Waiter,
  read: (waiter: Waiter) => MaybeSliced<TakeResult | undefined>,
): Sliced<TakeResult | undefined> {
  const work = toSliced(read(waiter));
  while (!waiter.hasReplied) {
    const step = work.next();
    if (step.done === true) return step.value;
    yield;
  }
  return undefined;
}

function* restoreAll(
  handle: KeyHandle,
  undelivered: readonly TakeResult[],
  expiresAtMs: number,
): Sliced<Reply> {
  const { exists } = handle;
  for (const { restore } of undelivered.toReversed()) yield* toSliced(restore?.(handle));
  if (!exists) handle.expireAt(expiresAtMs);
  return timeoutReply;
}

export class BlockedClients {
  /** The queues by key. */
  readonly #queues = new Map<string, WaiterQueue>();

  /** Blocks the client. Resolves to the reply once one of the keys has data for the client, or the timeout expires. */
  take(session: Session, request: TakeRequest): Promise<Reply> {
    return new Promise((resolve) => {
      const waiter = new Waiter(session, request, resolve);
      session.waiter = waiter;
      // The client may have disconnected while an earlier command was in flight.
      if (session.isDisconnected) waiter.onDisconnect();
      else void this.#wait(waiter);
    });
  }

  /** Checks all keys again, and unblocks the clients whose keys cannot be read. */
  recheckOrFail(): void {
    for (const queue of this.#queues.values()) queue.recheckOrFail();
  }

  async #wait(waiter: Waiter): Promise<void> {
    const { keys, timeoutMs = 0 } = waiter.request;
    const { server } = waiter.session;
    const { wallNow } = server;
    const startedAtMs = wallNow();
    for (let start = 0; start < keys.length; start += clientLimits.redisKeyConcurrencyMax) {
      const checks = keys.slice(start, start + clientLimits.redisKeyConcurrencyMax).flatMap((key, offset) => {
        const [queue, keyIndex] = [this.#getOrCreateQueue(key, server), start + offset];
        return waiter.queues.has(queue) ? [] : [{ queue, keyIndex, check: queue.add(waiter, keyIndex) }];
      });
      for (const { queue, keyIndex, check } of checks) {
        waiter.triedKeyIndex = keyIndex;
        await check;
        const action = waiter.postponed.get(queue);
        waiter.postponed.delete(queue);
        await action?.();
        if (waiter.hasReplied) return;
      }
    }
    waiter.isBlocked = true;
    waiter.session.onBlocked();
    if (timeoutMs === 0) return;
    const elapsedMs = Math.max(0, wallNow() - startedAtMs);
    this.#scheduleTimeout(waiter, Math.max(0, timeoutMs - elapsedMs));
  }

  #scheduleTimeout(waiter: Waiter, remainingMs: number): void {
    const { after } = waiter.session.server;
    waiter.cancelTimer =
      remainingMs > timerMsMax
        ? after(timerMsMax, () => this.#scheduleTimeout(waiter, remainingMs - timerMsMax))
        : after(remainingMs, () => void this.#timeOut(waiter));
  }

  async #timeOut(waiter: Waiter): Promise<void> {
    const queues = [...waiter.queues.keys()];
    await mapInBatches(queues, (queue) => queue.check());
    const failedQueue = queues.find((queue) => queue.failure !== undefined);
    waiter.unblock(failedQueue?.failure ?? timeoutReply);
  }

  #getOrCreateQueue(key: Buffer, server: DatabaseContext): WaiterQueue {
    const name = key.toString('latin1');
    const existing = this.#queues.get(name);
    if (existing !== undefined) return existing;
    // Copy the key: it is a view into a larger request, which would otherwise stay in memory.
    const queue: WaiterQueue = new WaiterQueue(server, Buffer.from(key), () => this.#queues.delete(name));
    this.#queues.set(name, queue);
    return queue;
  }
}
