/**
 * A simulated cluster for application tests. It provides clients and fault injection.
 *
 * No fault occurs unless the test injects it. Times are in virtual milliseconds.
 */

import type { NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import type { SimClient } from '../clients/sim-client.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimNode } from '../sim-node.ts';
import type { SimRandom } from '../kernel/sim-random.ts';
import { SimulatedClient } from './simulated-client.ts';
import type { World } from '../kernel/simulation.ts';

/** Startup timeout. A restarted node may wait a second, until its wall clock is past any timestamp issued before the restart. */
const startTimeoutMicros = 30_000_000;
const healthyTimeoutMicros = 30_000_000;

export class SimulatedCluster {
  readonly #world: World;
  readonly #cluster: SimCluster;
  readonly #client: SimClient;
  readonly #random: SimRandom;

  /** @internal */
  constructor(options: { readonly world: World; readonly cluster: SimCluster; readonly client: SimClient }) {
    this.#world = options.world;
    this.#cluster = options.cluster;
    this.#client = options.client;
    this.#random = options.world.random.fork('story');
  }

  /** The names of all nodes: `n1`, `n2`, … */
  get nodes(): readonly string[] {
    return this.#cluster.nodes.map((node) => node.id);
  }

  /** Virtual milliseconds since the simulation began. */
  get nowMs(): number {
    return this.#world.scheduler.nowMicros / 1000;
  }

  /** Returns a number in [0, 1) derived from the seed. Use it instead of `Math.random`. */
  random(): number {
    return this.#random.next() / 2 ** 32;
  }

  /** Resolves after `durationMs` of virtual time. */
  sleep(durationMs: number): Promise<void> {
    return this.#world.sleep(durationMs * 1000);
  }

  /** Returns a client that sends its requests to `node`. If `node` is omitted, each request goes to a random running node. */
  client(node?: string): SimulatedClient {
    const fixedNode = node === undefined ? undefined : this.#getNode(node);
    return new SimulatedClient(this.#client, () => fixedNode ?? this.#pickRunningNode());
  }

  /** Returns the replicas of a key, in preference-list order. */
  ownersOf(key: string): readonly string[] {
    const api = this.#cluster.nodes.find((node) => node.api !== undefined)?.api;
    if (api === undefined)
      throw new StoreError('NOT_READY', 'cannot look up the owners of a key: no node is running');
    return api.placementOf(new TextEncoder().encode(key)).owners;
  }

  isRunning(node: string): boolean {
    return this.#getNode(node).isServing;
  }

  /** Kills a process as SIGKILL does. Its disk keeps all written bytes. */
  crash(node: string): void {
    this.#getNode(node).crash({ kind: 'killed', unsynced: 'lose' });
  }

  /** Cuts the power of `node`. If `node` is omitted, cuts the power of all nodes simultaneously. Unsynced data is lost. */
  losePower(node?: string): void {
    if (node === undefined) this.#cluster.cutPower('lose');
    else this.#getNode(node).crash({ kind: 'powerLost', unsynced: 'lose' });
  }

  /** Starts `node`. If `node` is omitted, starts every node that is down. Resolves once those nodes are serving. */
  async restart(node?: string): Promise<void> {
    const nodes = node === undefined ? this.#cluster.nodes : [this.#getNode(node)];
    if (await this.#cluster.startAll(startTimeoutMicros, nodes)) return;
    const downIds = nodes.filter((candidate) => !candidate.isServing).map((candidate) => candidate.id);
    throw new StoreError(
      'INTERNAL',
      `${downIds.join(', ')} did not start: ${this.#cluster.failedStarts.join('; ')}`,
    );
  }

  /** Pauses the process until `resume`, like a long garbage collection or SIGSTOP. */
  pause(node: string): void {
    this.#getNode(node).scope?.pause();
  }

  resume(node: string): void {
    const { scope } = this.#getNode(node);
    if (scope?.isPaused === true) scope.resume();
  }

  /** Cuts all links between two groups of nodes. `right` defaults to all nodes not in `left`. Clients can still reach all nodes. */
  partition(left: readonly string[], right?: readonly string[]): void {
    const toIds = (names: readonly string[]): NodeId[] => names.map((name) => this.#getNode(name).id);
    const others = this.nodes.filter((name) => !left.includes(name));
    this.#cluster.network.partition(toIds(left), toIds(right ?? others));
  }

  /** Heals all network partitions. Nodes reconnect within seconds: see `untilHealthy`. */
  heal(): void {
    this.#cluster.network.heal();
  }

  /** Waits until every node is running, is connected to all its peers and has no undelivered hints. The replicas are then in sync. */
  async untilHealthy(): Promise<void> {
    const isHealthy = (): boolean =>
      this.#cluster.isConnected && this.#cluster.nodes.every(({ store }) => store?.hints().length === 0);
    if (await this.#cluster.waitUntil(isHealthy, healthyTimeoutMicros)) return;
    throw new StoreError(
      'NOT_READY',
      'the cluster did not become healthy: check for a node that is down, paused or partitioned',
    );
  }

  #getNode(name: string): SimNode {
    const node = this.#cluster.nodes.find(({ id }) => id === name);
    if (node !== undefined) return node;
    throw new StoreError('UNKNOWN_NODE', `there is no node ${name}; the nodes are ${this.nodes.join(', ')}`);
  }

  #pickRunningNode(): SimNode {
    const running = this.#cluster.nodes.filter((node) => node.isServing);
    return this.#random.pick(running.length > 0 ? running : this.#cluster.nodes);
  }
}
