/** Creates and runs N nodes of the real code under virtual time. */

import type { Member, NodeConfig, NodeId, SharedSettings } from '../core/config.ts';
import { errorMessageOf, StoreError } from '../core/errors.ts';
import { latestLevel } from '../core/ring/cluster-level.ts';
import { parseRecord, recordText } from '../core/ring/cluster-record-text.ts';
import { foundingVersion, type ClusterRecord } from '../core/ring/cluster-record.ts';
import { computePlacement, type PlacementTable } from '../core/ring/placement.ts';
import { SimNetwork } from './network/sim-network.ts';
import type { LinkConditions } from './network/link-conditions.ts';
import { SimNode, type CrashManner, type OpenStore } from './sim-node.ts';
import type { SimRandom } from './kernel/sim-random.ts';
import type { World } from './kernel/simulation.ts';
import type { OtherRelease } from './other-release.ts';

/**
 * The settings that all nodes share; each gets its own id. By default the cluster starts at the latest compatibility level (the version of
 * its formats and protocols).
 */
export type SharedConfig = Omit<NodeConfig, 'id' | 'members'>;

export interface ClusterOptions {
  readonly members: readonly Member[];
  readonly config: SharedConfig;
  readonly openStore: OpenStore;
  readonly conditions?: LinkConditions;
  /** The network of another cluster, for clusters that become regions of each other; a new network by default. */
  readonly network?: SimNetwork;
  /**
   * The cluster is founded at the compatibility level of an earlier release. Until `atMicros`, each start of a node picks that release or
   * the current release. Absent if all nodes run the current release.
   */
  readonly upgrade?: { readonly from: OtherRelease; readonly atMicros: number } | undefined;
  /** How far each node's wall clock is ahead at the start, and how many microseconds it gains each second. */
  readonly clockOffsetMs?: (id: NodeId) => number;
  readonly clockDriftPerMillion?: (id: NodeId) => number;
}

/** How often a condition is checked while waiting for it. */
const pollMicros = 10_000;
/**
 * On each start, the only remaining node of an earlier release is upgraded with a probability of one in this many. The compatibility level
 * may then rise, which ends the mixed-version phase early.
 */
const lastUpgradeOneIn = 8;

export class SimCluster {
  readonly network: SimNetwork;
  /** The machines of the current members. */
  nodes: readonly SimNode[] = [];
  /** Nodes that did not start although nothing had crashed them, which violates a guarantee. */
  readonly failedStarts: string[] = [];
  /** The owners of all keys. */
  placement: PlacementTable;
  readonly #world: World;
  #options: ClusterOptions;
  /** All machines that were ever members, with their disks. */
  readonly #machines = new Map<NodeId, SimNode>();
  /** Whether some starts of nodes still pick an earlier release. */
  #isMixed: boolean;

  constructor(world: World, options: ClusterOptions) {
    this.#world = world;
    const { members, conditions, upgrade, network } = options;
    this.#isMixed = upgrade !== undefined;
    const foundingLevel = upgrade?.from.level ?? latestLevel;
    const config = { foundingLevel, upgrade: 'automatic', ...options.config } as const;
    if (upgrade !== undefined) world.scheduler.at(upgrade.atMicros, () => this.#endUpgrade());
    this.#options = { ...options, config };
    this.network =
      network ??
      new SimNetwork({
        scheduler: world.scheduler,
        random: world.random.fork('network'),
        members: members.map((member) => member.id),
        narrator: world.narrator,
        traceLog: world.traceLog,
        ...(conditions === undefined ? {} : { conditions }),
      });
    this.placement = placementOf(members, config);
    this.nodes = this.#machinesOf(members);
    this.#tellNetwork();
    const { beforeSend } = this.network;
    this.network.beforeSend = (from, frame) => {
      beforeSend?.(from, frame);
      this.#machines.get(from)?.beforePortUse();
    };
  }

  /** Updates the network's member list with this cluster's nodes, keeping the nodes of any other cluster on the same network. */
  #tellNetwork(): void {
    const others = this.network.members.filter((id) => !this.#machines.has(id));
    this.network.members = [...others, ...this.nodes.map(({ id }) => id)];
  }

  /**
   * Gives all nodes another nodes file; all must be down meanwhile. A node that leaves keeps its disk and may
   * return.
   */
  changeMembers(
    members: readonly Member[],
    settings: SharedSettings & Pick<NodeConfig, 'caches'> = {},
  ): void {
    const running = this.nodes.filter((node) => node.isRunning).map(({ id }) => id);
    if (running.length > 0) throw new StoreError('INTERNAL', `${running.join(', ')} must be stopped first`);
    const config = { ...this.#options.config, ...settings };
    this.#options = { ...this.#options, config };
    this.placement = placementOf(members, config);
    this.nodes = this.#machinesOf(members);
    this.#tellNetwork();
  }

  /** Adds a machine that joined while the others run. It is not started. */
  addJoined(member: Member, joined: ClusterRecord): SimNode {
    // The record may come from a member that runs another release, so it is serialized and parsed again.
    const node = this.#newMachine(member.id, this.#options.members, parseRecord(recordText(joined)));
    this.nodes = [...this.nodes, node];
    this.#tellNetwork();
    return node;
  }

  /** Takes out a machine whose node is no longer a member. */
  forget(id: NodeId): void {
    this.nodes = this.nodes.filter((node) => node.id !== id);
    this.#tellNetwork();
  }

  #machinesOf(members: readonly Member[]): SimNode[] {
    return members.map(({ id }) => {
      const known = this.#machines.get(id);
      known?.configure({ ...this.#options.config, id, members });
      return known ?? this.#newMachine(id, members);
    });
  }

  #newMachine(id: NodeId, members: readonly Member[], joined?: ClusterRecord): SimNode {
    const { config, openStore, clockOffsetMs, clockDriftPerMillion } = this.#options;
    const machine = new SimNode({
      world: this.#world,
      network: this.network,
      config: { ...config, id, members },
      joined,
      openStore,
      pickEarlier: (random) => this.#pickEarlier(id, random),
      clockOffsetMs: clockOffsetMs?.(id) ?? 0,
      clockDriftPerMillion: clockDriftPerMillion?.(id) ?? 0,
    });
    this.#machines.set(id, machine);
    return machine;
  }

  #pickEarlier(id: NodeId, random: SimRandom): OtherRelease | undefined {
    if (!this.#isMixed) return undefined;
    const isLast = !this.nodes.some((node) => node.id !== id && node.isEarlier);
    return random.below(isLast ? lastUpgradeOneIn : 2) === 0 ? undefined : this.#options.upgrade?.from;
  }

  /**
   * Waits until all nodes run this release and the compatibility level has risen; resolves to a message for each problem. `startJoined`
   * must start members that have joined but have no machine yet, since the level cannot rise without them.
   */
  async whenUpgraded(withinMicros: number, startJoined?: () => void): Promise<readonly string[]> {
    if (this.#options.upgrade === undefined) return [];
    if (this.#isMixed) this.#endUpgrade();
    const haveRisen = (): boolean => {
      startJoined?.();
      for (const node of this.nodes) this.start(node);
      return this.nodes.every(({ api }) => api?.members.record.level === latestLevel);
    };
    if (await this.waitUntil(haveRisen, withinMicros)) return [];
    const levels = this.nodes.map(({ id, api }) => `${id} at ${api?.members.record.level}`);
    return [`the compatibility level did not rise: ${levels.join(', ')}`];
  }

  /** Restarts the nodes that run an earlier release. */
  #endUpgrade(): void {
    this.#isMixed = false;
    for (const node of this.nodes.filter(({ isEarlier, isRunning }) => isEarlier && isRunning)) {
      node.crash({ kind: 'killed', unsynced: 'lose' });
      this.start(node);
    }
  }

  /** Starts a node that is down, unless it is out of the cluster. A failure is added to `failedStarts`. */
  start(node: SimNode): void {
    if (node.isRunning || !this.nodes.includes(node)) return;
    node.start().catch((error: unknown) => {
      this.failedStarts.push(errorMessageOf(error));
    });
  }

  /** Whether every node serves and sees all others. */
  get isConnected(): boolean {
    return this.nodes.every(({ api }) => api?.peers().every(({ up }) => up) === true);
  }

  /** Starts these nodes, or all, and waits until they serve. Returns false if they don't in time. */
  async startAll(withinMicros: number, nodes?: readonly SimNode[]): Promise<boolean> {
    const allServe = (): boolean => {
      // A node that was still stopping must be started again.
      for (const node of nodes ?? this.nodes) this.start(node);
      return (nodes ?? this.nodes).every((node) => node.isServing);
    };
    return await this.waitUntil(allServe, withinMicros);
  }

  /** All nodes lose power in the same instant. */
  powerLoss(unsynced: CrashManner['unsynced']): void {
    for (const node of this.nodes) {
      if (node.isRunning) node.crash({ kind: 'powerLost', unsynced });
      else node.losePowerWhileDown(unsynced);
    }
  }

  /** Waits for a condition; resolves to false if it doesn't hold in time. A costly condition should be tried less often. */
  async waitUntil(
    condition: () => boolean,
    withinMicros: number,
    everyMicros = pollMicros,
  ): Promise<boolean> {
    const deadline = this.#world.scheduler.nowMicros + withinMicros;
    while (!condition()) {
      if (this.#world.scheduler.nowMicros >= deadline) return false;
      await this.#world.sleep(everyMicros);
    }
    return true;
  }
}

function placementOf(members: readonly Member[], config: SharedConfig): PlacementTable {
  const { partitions, quorum } = config;
  return computePlacement({ members, partitions, replicas: quorum.n, epoch: foundingVersion });
}
