/** Redis clients for a simulated cluster. Commands run in a server session, as they do for a real connection, but no sockets are used. */

import { ReplyEncoder } from '../../../src/frontends/redis/protocol/reply-encoder.ts';
import type { Reply } from '../../../src/frontends/redis/protocol/reply.ts';
import type { Session } from '../../../src/frontends/redis/session.ts';
import { runCommand, SimRedis } from '../../../src/sim/clients/sim-redis.ts';
import type { World } from '../../../src/sim/kernel/simulation.ts';
import type { SimNode } from '../../../src/sim/sim-node.ts';
import { parseReply, splitArgs } from './command-keys.ts';

const encoder = new ReplyEncoder();

/** The reply that a client sees when its node has exited. */
export const lost = Symbol('the connection was lost');

export class SimulatedRedis {
  readonly #redis: SimRedis;

  constructor(world: World) {
    this.#redis = new SimRedis(world);
  }

  /** Connects to a node. Returns undefined if the node is not serving. */
  connect(machine: SimNode): SimulatedRedisClient | undefined {
    const { api, scope } = machine;
    if (api === undefined || scope === undefined || !scope.isAlive) return undefined;
    const session = this.#redis.openSession(api, scope);
    (session.server.sessions as Set<Session>).add(session);
    return new SimulatedRedisClient(session, scope);
  }
}

export class SimulatedRedisClient {
  readonly session: Session;
  readonly #scope: NonNullable<SimNode['scope']>;

  constructor(session: Session, scope: NonNullable<SimNode['scope']>) {
    this.session = session;
    this.#scope = scope;
  }

  /** Sends a command. Resolves to the parsed reply, or to `lost` if the node has exited. */
  call(request: string): Promise<unknown> {
    const args = splitArgs(request);
    if (!this.#scope.isAlive) return Promise.resolve(lost);
    return new Promise((resolve) => {
      const unsubscribe = this.#scope.onKilled(() => resolve(lost));
      const settle = (reply: Reply): void => {
        // The code of a dead simulated process may keep running, but its replies reach nobody.
        if (!this.#scope.isAlive) return;
        unsubscribe();
        encoder.encode(reply, 2);
        resolve(parseReply(Buffer.concat(encoder.take()).toString('latin1')));
      };
      this.#scope.enter(() => {
        void runCommand(this.session, args).then(settle);
      });
    });
  }

  /** Closes the connection. The node notices unless it is paused. */
  close(): void {
    this.#scope.enter(() => {
      const { server } = this.session;
      this.session.onDisconnect();
      this.session.subscriptions.clear();
      (server.sessions as Set<Session>).delete(this.session);
      server.clusterClients.onClosed(this.session);
      server.tracking.disable(this.session);
    });
  }
}

/** Returns an array that collects the parsed push messages sent to the client from now on. */
export function collectPushes({ session }: SimulatedRedisClient): unknown[][] {
  const pushed: unknown[][] = [];
  session.push = (reply) => {
    encoder.encode(reply, 2);
    pushed.push(parseReply(Buffer.concat(encoder.take()).toString('latin1')) as unknown[]);
  };
  return pushed;
}
