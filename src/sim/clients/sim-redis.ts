/** The Redis frontends of simulated nodes. Commands and Lua scripts run as they would for a real connection, but without sockets. */

import { Access } from '../../frontends/access/access.ts';
import { extractKeys } from '../../frontends/redis/command/command.ts';
import { lookupCommand } from '../../frontends/redis/command/command-table.ts';
import { ClientPause } from '../../frontends/redis/connection/client-pause.ts';
import { serveForwardedCalls } from '../../frontends/redis/home/serve-forwarded-calls.ts';
import { replyToJson } from '../../frontends/redis/protocol/reply-json.ts';
import { createServerStats, createDatabaseContext } from '../../frontends/redis/redis-server.ts';
import type { Reply } from '../../frontends/redis/protocol/reply.ts';
import { runCall } from '../../frontends/redis/engine/run-call.ts';
import { Session, type DatabaseContext } from '../../frontends/redis/session.ts';
import { SiblingResolver } from '../../frontends/redis/engine/sibling-resolver.ts';
import { errorToReply } from '../../frontends/redis/engine/store-replies.ts';
import { toTrackedCall } from '../../frontends/redis/tracking/tracking-commands.ts';
import { serveWorkerUpdates } from '../../frontends/redis/workers/served-updates.ts';
import { createEventLoop } from '../../frontends/operations/event-loop.ts';
import { RequestBatcher } from '../../frontends/operations/request-batcher.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import type { ProcessScope } from '../kernel/process-scope.ts';
import type { World } from '../kernel/simulation.ts';
import type { SimNode } from '../sim-node.ts';
import type { StoreErrorInjector } from './store-error-injector.ts';

const observer = { log: () => {}, count: () => {} };

export class SimRedis {
  readonly #world: World;
  /** The frontend of each running node. A restarted node gets a new frontend. */
  readonly #frontends = new WeakMap<NodeApi, DatabaseContext>();
  readonly #storeErrors: StoreErrorInjector | undefined;

  constructor(world: World, storeErrors?: StoreErrorInjector) {
    this.#world = world;
    this.#storeErrors = storeErrors;
  }

  /** Opens a session on `node`. `scope` is the node's simulated process. */
  openSession(node: NodeApi, scope: ProcessScope): Session {
    return new Session({
      id: 1,
      server: this.#frontendOf(node, scope),
      address: 'client:1',
      localAddress: 'node:1',
    });
  }

  /** Starts the frontend of each serving node, as a real node does. A worker needs it to run the updates that others forward. */
  startAll(nodes: readonly SimNode[]): void {
    for (const { api, scope, isServing } of nodes) {
      if (isServing && api !== undefined && scope !== undefined && !this.#frontends.has(api))
        scope.enter(() => void this.#frontendOf(api, scope));
    }
  }

  #frontendOf(node: NodeApi, scope: ProcessScope): DatabaseContext {
    const server =
      this.#frontends.get(node) ?? this.#createFrontend(this.#storeErrors?.wrap(node) ?? node, scope);
    this.#frontends.set(node, server);
    return server;
  }

  #createFrontend(node: NodeApi, scope: ProcessScope): DatabaseContext {
    const { scheduler, random } = this.#world;
    const wallNow = (): number => node.wallNow();
    const after = (delayMs: number, callback: () => void): (() => void) =>
      scheduler.after(Math.ceil(delayMs * 1_000), () => scope.enter(callback));
    const eventLoop = createEventLoop({
      monotonicNow: () => 0,
      startTimer: after,
      setImmediate: (callback) => void after(0, callback),
    });
    const batcher = new RequestBatcher(new SiblingResolver(node), node.partitioner, (send) => after(0, send));
    const config = {
      version: '',
      valueBytesMax: 1 << 20,
      access: new Access({ observer, now: () => 0 }),
      get members() {
        const ids = [node.id, ...node.peers().map(({ id }) => id)].toSorted();
        return ids.map((id) => ({ ids: [id], host: id, port: 1 }));
      },
    };
    const server = createDatabaseContext({ ...eventLoop, node, batcher, wallNow }, config, {
      observer,
      random: random.fork('redis'),
      sessions: new Set(),
      stats: createServerStats(),
      pause: new ClientPause({ after, wallNow }, () => {}),
    });
    void server.keyspaceEvents.watchSetting();
    serveForwardedCalls(server);
    serveWorkerUpdates(server);
    return server;
  }
}

/** Runs one command, or queues it in the session's transaction. Never rejects. */
export async function runCommand(session: Session, args: readonly Buffer[]): Promise<Reply> {
  try {
    const { server } = session;
    const call = { command: lookupCommand(args), args };
    const { command } = call;
    const transaction = command.bypassesMulti === true ? undefined : session.transaction;
    if (transaction !== undefined) return transaction.add(call, { bytes: 0, bytesMax: 0 });
    const [key] = extractKeys(command, args);
    if (key !== undefined) server.clusterClients.sampleKey(session, key);
    return await server.tracking.run(session, toTrackedCall(call), () => runCall(session, call));
  } catch (error) {
    return errorToReply(error);
  }
}

/** Runs commands sequentially and resolves to the last reply, converted by `replyToJson`. */
export async function runCommands(
  session: Session,
  commands: readonly (readonly string[])[],
): Promise<unknown> {
  let reply: Reply | undefined;
  for (const command of commands) {
    const args = command.map((arg) => Buffer.from(arg));
    reply = await runCommand(session, args);
  }
  return reply && replyToJson(reply);
}
