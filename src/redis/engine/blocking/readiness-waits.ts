/**
 * Blocking commands over HTTP: a client waits until its command would find data, and then sends the command itself. The wait changes
 * nothing, so an abort, a lost connection or a dead node cannot lose an element.
 *
 * The commands of a key's waiters run in order of arrival on one discarded copy of its value, so one element wakes one client. A woken
 * client may never send its command, so the keys are also rechecked at every heartbeat.
 */

import { runUnsliced } from '../../../core/async/time-slicing.ts';
import { badRequest, StoreError } from '../../../core/errors.ts';
import { clientLimits } from '../../../serving/client-limits.ts';
import type { CommandWait, WaitListener, WaitRequest } from '../../../serving/operations/redis-gateway.ts';
import { authorizeCall } from '../authorize-call.ts';
import { lookupCommand } from '../../server/table/command-table.ts';
import { extractKeys } from '../../command/command.ts';
import type { KeyHandle } from '../../command/key-handle.ts';
import { CommandError, okReply } from '../../protocol/reply.ts';
import type { Session, DatabaseContext } from '../../server/session.ts';
import { BlockedClients, disconnectedReply } from './blocked-clients.ts';
import type { TakeRequest } from '../../command/take-request.ts';

export class ReadinessWaits {
  readonly #server: DatabaseContext;
  /** Separate from the queues of Redis connections, whose clients must not miss an element that was only offered to an HTTP client. */
  readonly #blockedClients = new BlockedClients();
  readonly #listeners = new Set<WaitListener>();
  /** For each read of a stream, the consumer groups of which a client has been woken. */
  readonly #wokenGroups = new WeakMap<KeyHandle, Set<string | undefined>>();
  #cancelHeartbeat: (() => void) | undefined;

  constructor(server: DatabaseContext) {
    this.#server = server;
  }

  /** Implements `RedisGateway.prepareWait`. */
  prepare({ args, ...sender }: WaitRequest): CommandWait {
    const session = this.#server.httpSessions.open(this.#server, sender);
    const request = this.#toDryRun(parseBlockingCall(session, args));
    return { keys: request.keys, start: (listener) => this.#start(session, request, listener) };
  }

  #start(session: Session, request: TakeRequest, listener: WaitListener): () => void {
    if (this.#listeners.add(listener).size === 1) this.#scheduleHeartbeat();
    void this.#blockedClients.take(session, request).then((reply) => {
      this.#listeners.delete(listener);
      if (this.#listeners.size === 0) this.#cancelHeartbeat?.();
      // An error wakes the client too. Its command then reports the error, or fails over to another node.
      if (reply !== disconnectedReply) listener.onReady();
    });
    return () => session.onDisconnect();
  }

  #scheduleHeartbeat(): void {
    this.#cancelHeartbeat = this.#server.after(clientLimits.commandWaitHeartbeatMs, () => {
      this.#scheduleHeartbeat();
      for (const listener of this.#listeners) listener.onHeartbeat();
      this.#blockedClients.recheckOrFail();
    });
  }

  #toDryRun({ keys, take, cacheKey, isReadOnly }: TakeRequest): TakeRequest {
    return {
      keys,
      timeoutMs: 0,
      isReadOnly: true,
      cacheKey: isReadOnly === true ? cacheKey : () => undefined,
      take: (handle, keyIndex) => {
        const result = runUnsliced(take(handle, keyIndex, 'retry'));
        // The dry run of `XREADGROUP` consumes nothing. Wake one client of the group: its read changes the stream, which wakes the next.
        if (isReadOnly !== true && result?.reply === okReply) {
          const groups = this.#wokenGroups.get(handle) ?? new Set();
          if (groups.has(cacheKey(keyIndex))) return undefined;
          this.#wokenGroups.set(handle, groups.add(cacheKey(keyIndex)));
        }
        return result && { reply: okReply };
      },
    };
  }
}

function parseBlockingCall(session: Session, args: readonly Buffer[]): TakeRequest {
  try {
    const command = lookupCommand(args);
    if (!command.isBlocking || command.blocking === undefined)
      throw badRequest(`${command.name.toUpperCase()} is not a blocking command`);
    const refusal = authorizeCall(session, { command, args });
    if (refusal !== undefined) throw new StoreError('PERMISSION_DENIED', refusal.text);
    session.lastCommand = command.name;
    return command.blocking(args, extractKeys(command, args));
  } catch (error) {
    throw error instanceof CommandError ? badRequest(error.message) : error;
  }
}
