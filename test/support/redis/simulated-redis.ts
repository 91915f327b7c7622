/** Redis clients of a simulated cluster: their commands run as they do behind a connection, without sockets. */

import { Access } from '../../../src/frontends/access/access.ts';
import { keysOf } from '../../../src/frontends/redis/command.ts';
import { commandOf } from '../../../src/frontends/redis/command-table.ts';
import { runCall } from '../../../src/frontends/redis/run-call.ts';
import { RequestGathering } from '../../../src/frontends/request-gathering.ts';
import { serveDistantCalls } from '../../../src/frontends/redis/home/served-calls.ts';
import { ReplyEncoder } from '../../../src/frontends/redis/protocol/reply-encoder.ts';
import type { Reply } from '../../../src/frontends/redis/reply.ts';
import { figuresFromZero, serverOf } from '../../../src/frontends/redis/redis-server.ts';
import { ClientPause } from '../../../src/frontends/redis/connection/client-pause.ts';
import { Session, type ServerView } from '../../../src/frontends/redis/session.ts';
import { SingleValues } from '../../../src/frontends/redis/siblings-for-redis.ts';
import { replyOfThrown } from '../../../src/frontends/redis/store-replies.ts';
import { trackedCallOf } from '../../../src/frontends/redis/tracking/tracking-commands.ts';
import type { NodeApi } from '../../../src/replica/node-api.ts';
import type { World } from '../../../src/sim/kernel/simulation.ts';
import type { SimNode } from '../../../src/sim/sim-node.ts';
import { valueOfReply, wordsOf } from './command-keys.ts';

const encoder = new ReplyEncoder();
const observer = { log: () => {}, count: () => {} };

/** What a client sees whose node has ended. */
export const lost = Symbol('the connection was lost');

export class SimulatedRedis {
  readonly #world: World;
  /** The frontend of each node, for as long as the node lives. */
  readonly #servers = new WeakMap<NodeApi, ServerView>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Connects to a node; undefined if it does not serve. */
  connect(machine: SimNode): SimulatedRedisClient | undefined {
    const { api, scope } = machine;
    if (api === undefined || scope === undefined || !scope.isAlive) return undefined;
    const server = this.#servers.get(api) ?? this.#serverOf(api, scope);
    this.#servers.set(api, server);
    const session = new Session({ id: 1, server, address: 'client:1', localAddress: 'node:1' });
    (server.sessions as Set<Session>).add(session);
    return new SimulatedRedisClient(session, scope);
  }

  #serverOf(node: NodeApi, scope: NonNullable<SimNode['scope']>): ServerView {
    const { scheduler, random } = this.#world;
    const wallNow = (): number => node.wallNow();
    const after = (delayMs: number, callback: () => void): (() => void) =>
      scheduler.after(Math.ceil(delayMs * 1_000), () => scope.enter(callback));
    const gathering = new RequestGathering(new SingleValues(node), (send) => after(0, send));
    const config = {
      version: '',
      valueBytesMax: 1 << 20,
      access: new Access({ observer, now: () => 0 }),
      get members() {
        const ids = [node.id, ...node.peers().map(({ id }) => id)].toSorted();
        return ids.map((id) => ({ ids: [id], host: id, port: 1 }));
      },
    };
    const server = serverOf({ node, gathering, wallNow, after }, config, {
      observer,
      random: random.fork('redis'),
      sessions: new Set(),
      figures: figuresFromZero(),
      pause: new ClientPause({ after, wallNow }, () => {}),
    });
    void server.keyEvents.follow();
    serveDistantCalls(server);
    return server;
  }
}

export class SimulatedRedisClient {
  readonly session: Session;
  readonly #scope: NonNullable<SimNode['scope']>;

  constructor(session: Session, scope: NonNullable<SimNode['scope']>) {
    this.session = session;
    this.#scope = scope;
  }

  /** Sends a command, and resolves to the reply as a value, or to `lost`. */
  ask(request: string): Promise<unknown> {
    const words = wordsOf(request);
    if (!this.#scope.isAlive) return Promise.resolve(lost);
    return new Promise((resolve) => {
      const forget = this.#scope.onKilled(() => resolve(lost));
      const settle = (reply: Reply): void => {
        // The code of a dead process may go on, and nobody hears of it.
        if (!this.#scope.isAlive) return;
        forget();
        encoder.encode(reply, 2);
        resolve(valueOfReply(Buffer.concat(encoder.take()).toString('latin1')));
      };
      this.#scope.enter(() => {
        void this.#run(words).catch(replyOfThrown).then(settle);
      });
    });
  }

  async #run(words: readonly Buffer[]): Promise<Reply> {
    const { server } = this.session;
    const call = { command: commandOf(words), words };
    const { command } = call;
    const transaction = command.runsInTransaction === true ? undefined : this.session.transaction;
    if (transaction !== undefined) return transaction.add(call, { bytes: 0, bytesMax: 0 });
    const [key] = keysOf(command, words);
    if (key !== undefined) server.clusterClients.noteKey(this.session, key);
    return await server.tracking.run(this.session, trackedCallOf(call), () => runCall(this.session, call));
  }

  /** Closes the connection. The node hears of it unless it stands still. */
  close(): void {
    this.#scope.enter(() => {
      const { server } = this.session;
      this.session.leave();
      this.session.subscriptions.clear();
      (server.sessions as Set<Session>).delete(this.session);
      server.clusterClients.onClosed(this.session);
      server.tracking.end(this.session);
    });
  }
}

/** The messages that a client gets from now on, as values. */
export function pushedTo({ session }: SimulatedRedisClient): unknown[][] {
  const pushed: unknown[][] = [];
  session.push = (reply) => {
    encoder.encode(reply, 2);
    pushed.push(valueOfReply(Buffer.concat(encoder.take()).toString('latin1')) as unknown[]);
  };
  return pushed;
}
