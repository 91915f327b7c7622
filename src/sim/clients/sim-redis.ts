/** The Redis frontends of simulated nodes. Clients reach them over in-memory sockets, so all of the connection code runs. */

import { computeReplyLimits, ReplyBudget } from '../../frontends/memory/reply-budget.ts';
import { createEventLoop } from '../../frontends/operations/event-loop.ts';
import { computeRedisLimits } from '../../frontends/redis/redis-limits.ts';
import { createRedisFrontend, type RedisFrontend } from '../../frontends/redis/redis-server.ts';
import type { Clock } from '../../ports/clock.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import type { World } from '../kernel/simulation.ts';
import type { SimNode } from '../sim-node.ts';
import { ScarceReplyBudget } from './memory-pressure.ts';
import { SimRedisClient } from './sim-redis-client.ts';
import type { StoreErrorInjector } from './store-error-injector.ts';

/** Fixed, so that a run does not depend on the memory of the real machine. */
const memory = { heapBytes: 2 ** 32, totalBytes: 2 ** 33 };
const budgetLimits = computeReplyLimits(memory);
const valueBytesMax = 1 << 20;

export interface SimRedisOptions {
  /** Returns the one-way delay between a client and its node; none by default. */
  readonly drawDelayMicros?: () => number;
  readonly storeErrors?: StoreErrorInjector | undefined;
  /** Whether requests often have to wait for memory. */
  readonly isMemoryScarce?: boolean | undefined;
  /** The setting `redisUnordered`. */
  readonly unorderedPrefixes?: readonly string[];
}

export class SimRedis {
  readonly #world: World;
  readonly #options: SimRedisOptions;
  /** The frontend of each running node. A restarted node gets a new frontend. */
  readonly #frontends = new WeakMap<NodeApi, RedisFrontend>();

  constructor(world: World, options: SimRedisOptions = {}) {
    this.#world = world;
    this.#options = options;
  }

  /** Connects to a node. Returns undefined if the node is not serving. */
  connect({ api, scope, clock }: SimNode): SimRedisClient | undefined {
    if (api === undefined || scope === undefined || clock === undefined) return undefined;
    const { scheduler } = this.#world;
    const { drawDelayMicros = () => 0 } = this.#options;
    return new SimRedisClient(this.#ensureFrontend(api, clock), { scheduler, scope, clock, drawDelayMicros });
  }

  /** Starts the frontend of each serving node, as a real node does. A worker needs it to run the updates that others forward. */
  startAll(nodes: readonly SimNode[]): void {
    for (const { api, scope, clock, isServing } of nodes) {
      if (isServing && api !== undefined && clock !== undefined && !this.#frontends.has(api))
        scope?.enter(() => void this.#ensureFrontend(api, clock));
    }
  }

  #ensureFrontend(node: NodeApi, clock: Clock): RedisFrontend {
    const frontend = this.#frontends.get(node) ?? this.#createFrontend(node, clock);
    this.#frontends.set(node, frontend);
    return frontend;
  }

  #createFrontend(node: NodeApi, clock: Clock): RedisFrontend {
    const { coverage, scheduler } = this.#world;
    const { storeErrors, isMemoryScarce = false, unorderedPrefixes = [] } = this.#options;
    const random = this.#world.random.fork(`redis ${node.id} ${scheduler.nowMicros}`);
    const eventLoop = createEventLoop(clock);
    return createRedisFrontend({
      node: storeErrors?.wrap(node) ?? node,
      observer: { log: () => {}, count: (name, amount) => coverage.count(name, amount) },
      random,
      eventLoop,
      config: {
        version: '',
        valueBytesMax,
        limits: computeRedisLimits(valueBytesMax, memory),
        unorderedPrefixes,
        replyBudget: isMemoryScarce
          ? new ScarceReplyBudget(budgetLimits, { eventLoop, coverage, random: random.fork('memory') })
          : new ReplyBudget(budgetLimits, eventLoop),
        argumentBudget: new ReplyBudget(budgetLimits, eventLoop),
        get members() {
          const ids = [node.id, ...node.peers().map(({ id }) => id)].toSorted();
          const { members } = node.members.record;
          const hosts = ids.map((id) => members.find((member) => member.id === id)?.node ?? id);
          return [...new Set(hosts)].map((host) => ({
            ids: ids.filter((_, index) => hosts[index] === host),
            host,
            port: 1,
          }));
        },
      },
    });
  }
}
