/** The Redis frontends of simulated nodes. Clients reach them over in-memory sockets, so all of the connection code runs. */

import { computeReplyLimits, ReplyBudget } from '../../serving/memory/reply-budget.ts';
import { createEventLoop } from '../../serving/operations/event-loop.ts';
import { heldBudget } from '../../redis/memory/held-memory.ts';
import { computeRedisLimits, type RedisLimits } from '../../redis/redis-limits.ts';
import { createRedisFrontend, type RedisFrontend } from '../../redis/server/redis-server.ts';
import type { Clock } from '../../ports/clock.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { regionLimits } from '../../node/base/region-limits.ts';
import { checkMemoryIsReleased, type MemorySample } from '../checkers/memory-is-released.ts';
import type { Violation } from '../checkers/violation.ts';
import type { World } from '../kernel/simulation.ts';
import type { SimNode } from '../sim-node.ts';
import { ScarceReplyBudget } from './memory-pressure.ts';
import { SimRedisClient } from './sim-redis-client.ts';
import type { StoreErrorInjector } from './store-error-injector.ts';

/** Fixed, so that a run does not depend on the memory of the real machine. */
const memory = { heapBytes: 2 ** 32, totalBytes: 2 ** 33 };
const budgetLimits = computeReplyLimits(memory);
export const valueBytesMax = 1 << 20;
/** The longest wait is that of a request whose forwarding to another worker was lost. Later requests of its connection run afterwards. */
const releaseTimeoutMicros = 1_000 * regionLimits.forwardTimeoutMs + 30_000_000;
const releasePollMicros = 100_000;

export interface SimRedisOptions {
  /** Returns the one-way delay between a client and its node; none by default. */
  readonly drawDelayMicros?: () => number;
  readonly storeErrors?: StoreErrorInjector | undefined;
  /** Whether requests often have to wait for memory. */
  readonly isMemoryScarce?: boolean | undefined;
  /** The setting `redisUnordered`. */
  readonly unorderedPrefixes?: readonly string[];
  readonly isClusterModeDefault?: boolean;
  readonly limits?: Partial<RedisLimits>;
}

interface SimFrontend {
  readonly frontend: RedisFrontend;
  readonly replyBudget: ReplyBudget;
  readonly argumentBudget: ReplyBudget;
}

export class SimRedis {
  readonly #world: World;
  readonly #options: SimRedisOptions;
  /** The frontend of each running node. A restarted node gets a new frontend. */
  readonly #frontends = new WeakMap<NodeApi, SimFrontend>();
  #frontendCount = 0;
  #clients: SimRedisClient[] = [];
  /** All simulated nodes share this budget, also with earlier runs. */
  readonly #heldBudgetAtStart = { ...heldBudget };

  constructor(world: World, options: SimRedisOptions = {}) {
    this.#world = world;
    this.#options = options;
  }

  /** Connects to a node. Returns undefined if the node is not serving. */
  connect({ api, scope, clock }: SimNode): SimRedisClient | undefined {
    if (api === undefined || scope === undefined || clock === undefined) return undefined;
    const { scheduler } = this.#world;
    const { drawDelayMicros = () => 0 } = this.#options;
    const client = new SimRedisClient(this.#ensureFrontend(api, clock), {
      scheduler,
      scope,
      clock,
      drawDelayMicros,
    });
    this.#clients = [...this.#clients.filter(({ isClosed }) => !isClosed), client];
    return client;
  }

  /** Closes all clients, and reports the memory budgets of the running nodes that do not return to zero. */
  async closeAndCheckMemory(nodes: readonly SimNode[]): Promise<Violation[]> {
    for (const client of this.#clients.splice(0)) client.close();
    for (let waitedMicros = 0; ; waitedMicros += releasePollMicros) {
      await this.#world.sleep(releasePollMicros);
      const violations = checkMemoryIsReleased(this.sampleMemory(nodes));
      if (violations.length === 0 || waitedMicros >= releaseTimeoutMicros) return violations;
    }
  }

  sampleMemory(nodes: readonly SimNode[]): MemorySample[] {
    const samples = nodes.flatMap(({ id, api }): MemorySample[] => {
      const running = api && this.#frontends.get(api);
      if (running === undefined) return [];
      const { frontend, replyBudget, argumentBudget } = running;
      const budgets = {
        'bytes of requests': frontend.stats.requestBytes,
        'bytes of held input': frontend.stats.heldInputBytes,
        'bytes of unsent replies': frontend.stats.replyBytes,
        'bytes of the reply budget': replyBudget.reservedBytes,
        'waiters for the reply budget': replyBudget.waiterCount,
        'bytes of the argument budget': argumentBudget.reservedBytes,
        'waiters for the argument budget': argumentBudget.waiterCount,
      };
      return [{ owner: id, budgets }];
    });
    // A crashed node never returns its part of the shared budget.
    if (samples.length < this.#frontendCount) return samples;
    const budgets = {
      'bytes of running operations': heldBudget.reservedBytes - this.#heldBudgetAtStart.reservedBytes,
      'bytes of queued commands': heldBudget.queuedBytes - this.#heldBudgetAtStart.queuedBytes,
    };
    return [...samples, { owner: 'the cluster', budgets }];
  }

  /** Starts the frontend of each serving node, as a real node does. A worker needs it to run the updates that others forward. */
  startAll(nodes: readonly SimNode[]): void {
    for (const { api, scope, clock, isServing } of nodes) {
      if (isServing && api !== undefined && clock !== undefined && !this.#frontends.has(api))
        scope?.enter(() => void this.#ensureFrontend(api, clock));
    }
  }

  #ensureFrontend(node: NodeApi, clock: Clock): RedisFrontend {
    const running = this.#frontends.get(node) ?? this.#createFrontend(node, clock);
    this.#frontends.set(node, running);
    return running.frontend;
  }

  #createFrontend(node: NodeApi, clock: Clock): SimFrontend {
    this.#frontendCount++;
    const { coverage, scheduler } = this.#world;
    const { storeErrors, isMemoryScarce = false, unorderedPrefixes = [], limits } = this.#options;
    const random = this.#world.random.fork(`redis ${node.id} ${scheduler.nowMicros}`);
    const eventLoop = createEventLoop(clock);
    const replyBudget = isMemoryScarce
      ? new ScarceReplyBudget(budgetLimits, { eventLoop, coverage, random: random.fork('memory') })
      : new ReplyBudget(budgetLimits, eventLoop);
    const argumentBudget = new ReplyBudget(budgetLimits, eventLoop);
    const frontend = createRedisFrontend({
      node: storeErrors?.wrap(node) ?? node,
      observer: { log: () => {}, count: (name, amount) => coverage.count(name, amount) },
      random,
      eventLoop,
      config: {
        version: '',
        valueBytesMax,
        limits: { ...computeRedisLimits(valueBytesMax, memory), ...limits },
        unorderedPrefixes,
        isClusterModeDefault: this.#options.isClusterModeDefault === true,
        replyBudget,
        argumentBudget,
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
    return { frontend, replyBudget, argumentBudget };
  }
}
