/**
 * Sends a connection's atomic updates to the worker of this node that is a replica of their record (node/workers/worker-requests.ts).
 *
 * The updates of one tick share one message per worker. The updates of one record keep their order: while some are unanswered, a further
 * one starts only if it joins them, in the same message or on this worker. Otherwise it waits, so a record's route never changes while it
 * has updates in flight.
 */

import type { RequestTimeline } from '../../../core/latency/request-timeline.ts';
import { equalBytes } from '../../../core/bytes/bytes.ts';
import type { NodeId } from '../../../core/config.ts';
import { outOfRange, StoreError } from '../../../core/errors.ts';
import { keyBytes, keyToString } from '../../../core/record/key-bytes.ts';
import type { WorkersApi } from '../../../node/workers/worker-requests.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import { encodeForwarded, decodeForwarded } from '../../../serving/forwarding/forwarded-message.ts';
import type { Call } from '../call.ts';
import { encodeOperations, decodeReplies } from '../home/forward-calls.ts';
import { arrayReply, errorReply, type Reply } from '../../protocol/reply.ts';
import type { Session, WatchedKey } from '../../server/session.ts';
import { writeErrorToReply } from '../store-replies.ts';
import { updatesService, type ResultsHeader, type UpdatesHeader } from './forwarded-update-format.ts';

/** A call or a transaction that needs consensus. */
export interface RoutedUpdate {
  /** The declared and the watched keys. */
  readonly keys: readonly Buffer[];
  readonly calls: readonly Call[];
  /** Present only for a transaction. */
  readonly watched?: readonly WatchedKey[];
  /** Whether the transaction is a merge of pipelined requests (pipeline/run-merge.ts). */
  readonly isMerge?: boolean;
  readonly timeline?: RequestTimeline | undefined;
  /** Runs the update on this worker. */
  readonly runHere: () => Reply | Promise<Reply>;
}

/** Runs an update on the worker that suits it. Throws or rejects only if `runHere` does. */
export function routeUpdate(
  session: Session,
  workers: WorkersApi,
  update: RoutedUpdate,
): Reply | Promise<Reply> {
  const [first] = update.keys;
  if (first === undefined || session.isForwarded) return update.runHere();
  let router = routers.get(session);
  if (router === undefined) routers.set(session, (router = new UpdateRouter(session, workers)));
  return router.run(session.toRecordKey(first), update);
}

const routers = new WeakMap<Session, UpdateRouter>();

const { forwardedBytesMax } = clientLimits;
/** The heap that the receiver needs for each argument, apart from its bytes. */
const argumentHeapBytes = 100;

/** The unanswered updates whose first key is in one record. */
interface Route {
  readonly mapKey: string;
  readonly recordKey: Uint8Array;
  inFlightCount: number;
  /** The message that carries the running updates; undefined if they were started on this worker. */
  message: Message | undefined;
  readonly waiting: QueuedUpdate[];
}

interface QueuedUpdate {
  readonly update: RoutedUpdate;
  readonly route: Route;
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: unknown) => void;
}

interface Message {
  readonly worker: NodeId;
  /** The updates, with calls that need nothing from this process. */
  readonly updates: (Pick<RoutedUpdate, 'calls' | 'watched'> & { readonly entry: QueuedUpdate })[];
  bytes: number;
}

class UpdateRouter {
  readonly #session: Session;
  readonly #workers: WorkersApi;
  /** Tells the other workers that the client may have given up, so that they may skip its queued updates. */
  readonly #disconnectSignal: AbortSignal;
  readonly #routes = new Map<string, Route>();
  /** The messages that still take updates. */
  readonly #openMessages = new Map<NodeId, Message>();

  constructor(session: Session, workers: WorkersApi) {
    this.#session = session;
    this.#workers = workers;
    this.#disconnectSignal = session.watchGiveUp();
  }

  run(recordKey: Uint8Array, update: RoutedUpdate): Promise<Reply> {
    const mapKey = keyToString(keyBytes(recordKey));
    const route = this.#routes.get(mapKey) ?? {
      mapKey,
      recordKey,
      inFlightCount: 0,
      message: undefined,
      waiting: [],
    };
    this.#routes.set(mapKey, route);
    if (route.inFlightCount > 0) update.timeline?.enter('key-queue');
    return new Promise((resolve, reject) => {
      if (route.waiting.push({ update, route, resolve, reject }) === 1) this.#startWaiting(route);
    });
  }

  #startWaiting(route: Route): void {
    const targetWorker = this.#mayForward() ? this.#workers.workerFor(route.recordKey) : undefined;
    for (let entry = route.waiting[0]; entry !== undefined; entry = route.waiting[0]) {
      const forwardable = targetWorker === undefined ? undefined : this.#toForwardable(entry);
      const worker = forwardable && targetWorker;
      const canJoin =
        worker === undefined
          ? route.message === undefined
          : route.message !== undefined && route.message === this.#openMessages.get(worker);
      if (route.inFlightCount > 0 && !canJoin) return;
      route.waiting.shift();
      route.inFlightCount++;
      route.message = worker === undefined ? undefined : this.#openMessage(worker);
      if (route.message === undefined || forwardable === undefined) void this.#runHere(entry);
      else this.#add(route.message, entry, forwardable);
    }
  }

  /**
   * A tracking client must get the invalidations for its own writes before their replies, or with `NOLOOP` not at all. Only the local path
   * knows what to do with a client that has left, makes a request wait for reply memory, and reports the watched keys that it sees.
   */
  #mayForward(): boolean {
    const { server, isDisconnected, missingKeys } = this.#session;
    if (missingKeys !== undefined) return false;
    const isTracking = server.tracking.size > 0 && server.tracking.getState(this.#session) !== undefined;
    return !isTracking && !isDisconnected && !server.replyBudget.isOverdrawn;
  }

  /** Returns the calls in a form that another worker can run, and their size. Returns undefined if the update must run here. */
  #toForwardable({
    update: { calls, keys },
    route,
  }: QueuedUpdate): { readonly calls: readonly Call[]; readonly bytes: number } | undefined {
    if (!keys.every((key) => equalBytes(this.#session.toRecordKey(key), route.recordKey))) return undefined;
    const forwardable: Call[] = [];
    let bytes = 0;
    for (const { command, args: commandArgs } of calls) {
      // Such a command is about this connection or process, or replies with the number of this process's subscribers.
      if (command.run !== undefined || command.publishes === true) return undefined;
      // `MONITOR` shows the commands that a script runs.
      if (command.script !== undefined && this.#session.server.monitors.size > 0) return undefined;
      const args = command.withSource === undefined ? commandArgs : command.withSource(commandArgs);
      if (args === undefined) return undefined;
      for (const { length } of args) bytes += length + argumentHeapBytes;
      forwardable.push({ command, args });
    }
    return bytes > forwardedBytesMax ? undefined : { calls: forwardable, bytes };
  }

  #openMessage(worker: NodeId): Message {
    let message = this.#openMessages.get(worker);
    if (message === undefined) {
      this.#openMessages.set(worker, (message = { worker, updates: [], bytes: 0 }));
      void this.#send(message);
    }
    return message;
  }

  #add(
    message: Message,
    entry: QueuedUpdate,
    { calls, bytes }: { readonly calls: readonly Call[]; readonly bytes: number },
  ): void {
    const { watched, timeline } = entry.update;
    timeline?.enter('forwarding');
    message.updates.push({ entry, calls, ...(watched && { watched }) });
    message.bytes += bytes;
    if (message.bytes > forwardedBytesMax) this.#openMessages.delete(message.worker);
  }

  /** Never rejects. */
  async #send(message: Message): Promise<void> {
    // Yield once, so that the rest of a pipeline joins the message.
    await Promise.resolve();
    if (this.#openMessages.get(message.worker) === message) this.#openMessages.delete(message.worker);
    const entries = message.updates.map(({ entry }) => entry);
    const results = await this.#exchange(message).catch((error: unknown) =>
      entries.map(() => writeErrorToReply(error)),
    );
    for (const [index, entry] of entries.entries()) {
      const result = results[index] ?? 'declined';
      if (result === 'declined') void this.#runHere(entry);
      else {
        entry.resolve(result);
        this.#finish(entry.route);
      }
    }
  }

  /** Resolves to one result for each update, or to none if the whole message was declined. */
  async #exchange({ worker, updates }: Message): Promise<readonly (Reply | 'declined')[]> {
    const session = this.#session;
    const { keyspaceEvents } = session.server;
    const { header, parts } = encodeOperations(session, updates);
    const merges = updates.flatMap(({ entry }, index) => (entry.update.isMerge === true ? [index] : []));
    const events = keyspaceEvents.isEnabled ? keyspaceEvents.flags : '';
    const content = encodeForwarded<UpdatesHeader>({ header: { ...header, events, merges }, parts });
    const response = await this.#workers.send(worker, {
      service: updatesService,
      content,
      updateCount: updates.length,
      client: session,
      signal: this.#disconnectSignal,
    });
    if (response.kind === 'declined') return [];
    if (response.kind === 'unknown')
      return updates.map(() => errorReply(`UNKNOWN outcome unknown: ${response.message}`));
    const { header: resultsHeader, parts: responseParts } = decodeForwarded<ResultsHeader>(response.content);
    const { acknowledged, results, hasDroppedWrite, sharded, timelines = [] } = resultsHeader;
    if (results.length !== updates.length)
      throw new StoreError('FRAME_INVALID', `the response of ${worker} is incomplete`);
    for (const [index, totals] of timelines.entries()) updates[index]?.entry.update.timeline?.include(totals);
    // The other worker also drops writes if it loses contact with this one, and a connected client must stay usable.
    if (hasDroppedWrite === true && session.isDisconnected) session.presence.onDrop();
    if (acknowledged !== undefined) session.recordAckCount(acknowledged);
    const declinedCount = results.filter((result) => result === 'declined').length;
    if (declinedCount > 0) session.server.observer.count('redis.updates_handed_back', declinedCount);
    const replies = decodeReplies(
      responseParts.slice(0, responseParts.length - 2 * sharded.length),
      resultsHeader,
    );
    this.#publish(responseParts.slice(replies.length), sharded);
    let partIndex = 0;
    return results.map((result) => {
      if (result === 'reply') return replies[partIndex++] ?? outOfRange();
      return typeof result === 'number'
        ? arrayReply(replies.slice(partIndex, (partIndex += result)))
        : result;
    });
  }

  /** Sends the messages that the forwarded scripts have published. The parts are copied, since a subscriber may keep them for long. */
  #publish(parts: readonly Uint8Array[], sharded: ResultsHeader['sharded']): void {
    const copyPart = (index: number): Buffer => Buffer.from(parts[index] ?? []);
    for (const [index, isSharded] of sharded.entries()) {
      const message = { channel: copyPart(2 * index), content: copyPart(2 * index + 1), isSharded };
      void this.#session.node.messages.publish(message);
    }
  }

  async #runHere({ update, route, resolve, reject }: QueuedUpdate): Promise<void> {
    update.timeline?.enter('replicas');
    try {
      // Await even a synchronous error, since `#finish` must not run inside `#startWaiting`.
      resolve(await (async () => await update.runHere())());
    } catch (error) {
      reject(error);
    }
    this.#finish(route);
  }

  #finish(route: Route): void {
    if (--route.inFlightCount > 0) return;
    if (route.waiting.length > 0) this.#startWaiting(route);
    else this.#routes.delete(route.mapKey);
  }
}
