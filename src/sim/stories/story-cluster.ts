/**
 * The cluster of a story. The first command creates it, and later commands refer to its nodes by name. A
 * second region may be added as its follower (core/cluster/regions.ts).
 */

import { choosePartitionCount, type NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { toPlacement } from '../../core/cluster/cluster-record.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { createDefaultCluster } from '../default-cluster.ts';
import { createMember } from '../plans/planned-cluster.ts';
import { addWanLatency, linkRegions } from '../region-clusters.ts';
import type { SimCluster, SharedConfig } from '../sim-cluster.ts';
import type { DiskSnapshot } from '../disk/sim-disk.ts';
import type { SimNode } from '../sim-node.ts';
import type { World } from '../kernel/simulation.ts';
import type { Interception } from './interception.ts';

const second = 1_000_000;
/** Maximum startup time of a node. After startup, the nodes get `connectWaitMicros` to connect to each other. */
const startMicrosMax = 10 * second;
const connectWaitMicros = 2 * second;
const partitionsPerNodeMin = 4;
/** One-way latency between the regions. */
export const regionLatencyMs = 40;
/** Timeout for the initial replication to a new region. */
const replicationTimeoutMicros = 30 * second;

/** The name of the first region, in stories with two regions. */
export const firstRegion = 'eu';

export interface StoryClusterOptions {
  readonly nodes: number;
  readonly n: number;
  readonly r: number;
  readonly w: number;
  readonly quorumMode: 'sloppy' | 'strict';
}

export class StoryCluster {
  readonly world: World;
  /** The disk snapshots taken by the `snapshot-disk` command. */
  readonly diskSnapshots = new Map<NodeId, DiskSnapshot>();
  /** Set between the commands `intercept` and `release`. */
  interception: Interception | undefined;
  #cluster: SimCluster | undefined;
  #config: Partial<SharedConfig> = {};
  /** The second region, which replicates from the first. */
  #follower: SimCluster | undefined;
  #followerName = '';

  constructor(world: World) {
    this.world = world;
  }

  /** Creates the nodes n1, n2, … and starts them. */
  async create(options: StoryClusterOptions): Promise<void> {
    if (this.isCreated) throw new StoreError('BAD_REQUEST', 'there is a cluster already');
    const { nodes: nodeCount, quorumMode, ...quorum } = options;
    const partitions = choosePartitionCount(nodeCount, partitionsPerNodeMin);
    this.#config = { clusterName: 'story', partitions, quorum, quorumMode };
    this.#cluster = createDefaultCluster(this.world, { nodeCount, config: this.#config });
    await this.startAll();
  }

  /** Creates a distant follower region with as many nodes as the first region. If `name` is `us`, the new nodes are called us1, us2, … */
  async addRegion(name: string): Promise<void> {
    const home = this.firstCluster;
    if (this.#follower !== undefined)
      throw new StoreError('BAD_REQUEST', 'a story can have at most two regions');
    const { network, nodes } = home;
    const names = nodes.map((_, index) => `${name}${index + 1}`);
    const follower = createDefaultCluster(this.world, { names, network, config: this.#config });
    const [homeIds, followerIds] = [home, follower].map((cluster) => cluster.nodes.map(({ id }) => id));
    addWanLatency(network, homeIds ?? [], followerIds ?? [], {
      minMs: regionLatencyMs,
      maxMs: regionLatencyMs,
    });
    this.#follower = follower;
    this.#followerName = name;
    await this.start(follower.nodes);
    await linkRegions(home, follower, [firstRegion, name]);
    // Wait for the initial replication. Until it finishes, the new region cannot tell an absent key from a key that has not arrived yet.
    const isReplicated = (): boolean =>
      follower.nodes.every(
        ({ api }) => api?.antiEntropy().authorityGap === undefined && api?.readiness().ready,
      );
    if (!(await home.waitUntil(isReplicated, replicationTimeoutMicros)))
      throw new StoreError('INTERNAL', `the initial replication to region ${name} timed out`);
  }

  /** Adds a member to the running cluster, and starts its node. */
  async join(name: string): Promise<void> {
    if (this.#follower !== undefined)
      throw new StoreError('BAD_REQUEST', 'a node can join only while there is one region');
    if (this.nodes.some(({ id }) => id === name))
      throw new StoreError('BAD_REQUEST', `there is a node ${name} already`);
    const member = createMember(name);
    const record = await this.anyApi().members.join([{ ...member, address: '', clients: '', disk: '' }]);
    await this.start([this.firstCluster.addJoinedMember(member, record)]);
  }

  /** Starts the planned partition moves, and does not wait for them. */
  async applyPlan(): Promise<void> {
    const api = this.anyApi();
    const { version, owners } = api.members.plan();
    await api.members.apply({ version, acceptLoss: false });
    const { next: _, ...record } = api.members.record;
    // The playground draws its ring from this placement.
    this.firstCluster.placement = toPlacement({ ...record, owners }, api.ring().quorum.n);
  }

  /** The first node of the first region that can answer. */
  anyApi(): NodeApi {
    const node = this.firstCluster.nodes.find(
      ({ isServing, scope }) => isServing && scope?.isPaused !== true,
    );
    if (node === undefined) throw new StoreError('BAD_REQUEST', 'no node is running');
    return this.api(node.id);
  }

  get isCreated(): boolean {
    return this.#cluster !== undefined;
  }

  get firstCluster(): SimCluster {
    if (this.#cluster === undefined)
      throw new StoreError('BAD_REQUEST', 'a story must start with the "cluster" command');
    return this.#cluster;
  }

  /** The name and cluster of each region. */
  get regions(): readonly (readonly [name: string, cluster: SimCluster])[] {
    const home = [firstRegion, this.firstCluster] as const;
    return this.#follower === undefined ? [home] : [home, [this.#followerName, this.#follower]];
  }

  get nodes(): readonly SimNode[] {
    return [...this.firstCluster.nodes, ...(this.#follower?.nodes ?? [])];
  }

  node(id: string | undefined): SimNode {
    const node = this.nodes.find((candidate) => candidate.id === id);
    if (node === undefined) throw new StoreError('BAD_REQUEST', `there is no node ${id ?? ''}`);
    return node;
  }

  /** The nodes with these ids. The single id `all` selects every node. */
  selectNodes(ids: readonly string[]): readonly SimNode[] {
    return ids.length === 1 && ids[0] === 'all' ? this.nodes : ids.map((id) => this.node(id));
  }

  api(id: string | undefined): NodeApi {
    const { api } = this.node(id);
    if (api === undefined) throw new StoreError('BAD_REQUEST', `${id ?? ''} is down`);
    return api;
  }

  /** Starts any of the given nodes that are down, and then gives all nodes time to connect to each other. */
  async start(nodes: readonly SimNode[]): Promise<void> {
    for (const node of nodes) this.#clusterOf(node).start(node);
    const areServing = (): boolean => nodes.every((node) => node.isServing);
    if (!(await this.firstCluster.waitUntil(areServing, startMicrosMax))) {
      const errors = nodes.flatMap((node) => this.#clusterOf(node).failedStarts);
      throw new StoreError('INTERNAL', `the nodes did not start: ${errors.join('; ')}`);
    }
    await this.world.sleep(connectWaitMicros);
  }

  cutPower(unsynced: 'lose' | 'tear'): void {
    this.firstCluster.cutPower(unsynced);
    this.#follower?.cutPower(unsynced);
  }

  #clusterOf(node: SimNode): SimCluster {
    return this.#follower?.nodes.includes(node) === true ? this.#follower : this.firstCluster;
  }

  startAll(): Promise<void> {
    return this.start(this.nodes);
  }
}
