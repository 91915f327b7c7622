/** Redis clients that share keys while one node is faulty. Each follows the sentinels or stays with one node, and its requests are timed. */

import type { Routing, TimedRequest } from '../checkers/clients-make-progress.ts';
import type { World } from '../kernel/simulation.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import { findErrorText, type RedisCommand, type SimRedisClient } from './sim-redis-client.ts';
import { SimRedis } from './sim-redis.ts';

/** One command of each path. `checkCounter` depends on the first. */
export const sharedKeyCommands: readonly RedisCommand[] = [
  ['INCR', 'counter'],
  ['GET', 'counter'],
  ['SET', 'plain', 'x'],
  ['GET', 'plain'],
  ['MSET', 'left', 'x', 'right', 'y'],
  ['MGET', 'left', 'right'],
  ['DEL', 'left'],
  ['SET', 'lock', 'x', 'NX', 'PX', '500'],
  ['RPUSH', '{jobs}waiting', 'x'.repeat(200)],
  ['LMOVE', '{jobs}waiting', 'done', 'LEFT', 'RIGHT'],
  ['LRANGE', '{jobs}waiting', '0', '-1'],
];

export interface RoutedClientOptions {
  readonly commands: readonly RedisCommand[];
  /** The longest pause between two commands of a client. */
  readonly pauseMicrosMax: number;
  /** When the fault begins. All times are counted from then. */
  readonly onsetMicros: number;
}

export class RoutedClients {
  readonly requests: TimedRequest[] = [];
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #options: RoutedClientOptions;
  readonly #redis: SimRedis;
  #isStopped = false;

  constructor(world: World, cluster: SimCluster, options: RoutedClientOptions) {
    this.#world = world;
    this.#cluster = cluster;
    this.#options = options;
    this.#redis = new SimRedis(world);
    this.#redis.startAll(cluster.nodes);
  }

  /** The time since the start of the fault. */
  get nowMs(): number {
    return Math.round((this.#world.scheduler.nowMicros - this.#options.onsetMicros) / 1_000);
  }

  /** Sends one command after another. Without `fixedNode`, asks for the master, and like most libraries only after a disconnect. */
  async run(route: TimedRequest['route'], fixedNode?: SimNode): Promise<void> {
    const { commands, pauseMicrosMax } = this.#options;
    const random = this.#world.random.fork(`${route} ${fixedNode?.id ?? ''}`);
    let client: SimRedisClient | undefined;
    for (; !this.#isStopped; await this.#world.sleep(random.between(1, pauseMicrosMax))) {
      if (client?.isClosed !== false) {
        const node = fixedNode ?? (await this.findMaster());
        client = node && this.#redis.connect(node);
      }
      const [command, startMs] = [random.pick(commands), this.nowMs];
      const error = client === undefined ? 'no master' : findErrorText(await client.call(command));
      this.requests.push({ route, name: command.slice(0, 2).join(' '), startMs, endMs: this.nowMs, error });
    }
    client?.close();
  }

  connect(node: SimNode): SimRedisClient | undefined {
    return this.#redis.connect(node);
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Asks one sentinel after another, until one names a master. */
  async findMaster(sentinels = this.#cluster.nodes): Promise<SimNode | undefined> {
    for (const sentinel of sentinels) {
      const reply = await this.#callOnce(sentinel, ['SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'mymaster']);
      if (Array.isArray(reply)) return this.#cluster.nodes.find(({ id }) => reply[0] === id);
    }
    return undefined;
  }

  /** Where `informants` send their clients, and which of all nodes are ready. */
  async readRouting(informants = this.#cluster.nodes): Promise<Routing> {
    const atMs = this.nowMs;
    const listIds = (isListed: (node: SimNode) => boolean): string[] =>
      this.#cluster.nodes.filter(isListed).map(({ id }) => id);
    const masters = await Promise.all(informants.map((node) => this.findMaster([node])));
    const slotMaps = await Promise.all(informants.map((node) => this.#callOnce(node, ['CLUSTER', 'SLOTS'])));
    const hosts = new Set(slotMaps.flat(3));
    return {
      atMs,
      masters: listIds((node) => masters.includes(node)),
      slotOwners: listIds(({ id }) => hosts.has(id)),
      readyNodes: listIds(({ api }) => api?.master.unhealthyReason() === undefined),
    };
  }

  /** Checks that the counter holds every acknowledged increment, and no refused one. */
  async checkCounter(node: SimNode): Promise<string[]> {
    const increments = this.requests.filter(({ name }) => name === 'INCR counter');
    const countMin = increments.filter(({ error }) => error === undefined).length;
    const countMax = countMin + increments.filter(({ error }) => error?.startsWith('UNKNOWN')).length;
    const count = Number(await this.#callOnce(node, ['INCRBY', 'counter', '0']));
    return count >= countMin && count <= countMax
      ? []
      : [`the counter is ${count}, not ${countMin} to ${countMax}`];
  }

  async #callOnce(node: SimNode, command: RedisCommand): Promise<unknown> {
    const client = this.#redis.connect(node);
    if (command[0] === 'CLUSTER') void client?.call(['CLIENT', 'SETNAME', 'cluster-mode']);
    const reply = await client?.call(command);
    client?.close();
    return reply;
  }
}
