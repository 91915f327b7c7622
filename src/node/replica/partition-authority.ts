/**
 * Tracks the partitions for which this node is authoritative, so its "not found" counts toward a read quorum.
 *
 * A node is authoritative for a partition as long as it holds every write that it may have acknowledged there. Otherwise the partition is "in
 * doubt". There are two causes, and both persist across restarts:
 * - Its disk was empty, lost, corrupt or rolled back. The store records this cause (`StoreStatus.lossReason`).
 * - A rebalance has just assigned the partition to it (`gained`), so it is not yet in the vouched list in `cluster.json`.
 *
 * The node is authoritative again once anti-entropy has compared it with enough other replicas. An acknowledged write is on W replicas. This node
 * may have been one of them, so the write is on at least W - 1 others. So any N - W + 1 other replicas that are authoritative for the partition include
 * one that has the write. Comparing with all other replicas is enough too, which is what a new cluster does. In every case, the node first
 * waits until it has been compared with all connected replicas. A replica that has an unreadable version in the partition counts as down.
 *
 * **An online rebalance** moves a partition to this node while requests are served. This node has acknowledged no write there, so a write
 * may be on any W other replicas. The node must also fetch every version that a read has returned (held by R replicas) or that consensus
 * has chosen.
 *
 * **An edited nodes file** can reassign partitions at once until the members are stored. Acknowledged writes may then be on former owners, which hand
 * them over (repair/misplaced-data.ts). So if too few replicas are authoritative, this node checks all other members too. A member counts as
 * checked once it has been compared with this node, or has reported that it has no records in the partition.
 *
 * **Other regions** (core/cluster/regions.ts) may have data that this region has lost, so empty disks do not prove that the cluster is new. If
 * too few local replicas are authoritative for a partition, this node is also compared with N - W + 1 authoritative replicas, or all
 * replicas, in each other region. A new region is filled in the same way. A node on an old disk also waits for one remote replica, if any is
 * up: the other local disks may be just as old, and only the other region can tell their nodes so.
 *
 * A write that this node acknowledged before its restart may still be in flight to the other replicas, and that acknowledgement still
 * counts toward the write's quorum. A comparison is therefore valid only if it starts at least two request timeouts after the restart.
 */

import type { NodeConfig, NodeId, Timing } from '../../core/config.ts';
import { requiredSourceCount } from '../../core/cluster/cluster-record.ts';
import { ownedPartitions, type OwnedPartition } from '../../core/ring/owned-partitions.ts';
import type { PlacementTable } from '../../core/ring/placement.ts';
import type { Observer } from '../../ports/observer.ts';
import type { AuthorityState } from '../../protocol/anti-entropy-messages.ts';
import type { ClusterFile } from '../../storage/node-files/cluster-file.ts';
import type { LossReason, Store } from '../../storage/store.ts';

export interface PartitionAuthorityOptions {
  readonly config: Pick<NodeConfig, 'id' | 'members' | 'quorum' | 'antiEntropy'> & {
    readonly timing: Pick<Timing, 'requestTimeoutMs'>;
  };
  readonly placement: PlacementTable;
  readonly store: Pick<Store, 'status' | 'setAuthoritative' | 'clearLoss' | 'history'>;
  readonly clusterFile: Pick<ClusterFile, 'state' | 'update'>;
  readonly observer: Observer;
  /** When this incarnation of the node began, in monotonic time. */
  readonly incarnationStartMs: number;
  /** True if this node was removed from the cluster, and is only handing over its records. */
  readonly isRemoved: boolean;
  /** The `PartitionAuthority` of the previous placement. The node stays authoritative for its partitions. */
  readonly previous?: Pick<PartitionAuthority, 'isAuthoritative'> | undefined;
  /** The replicas of a partition in each other region; undefined if there is no other region. */
  readonly remoteReplicas?: RemoteReplicas | undefined;
  /** The nodes of other regions that are up. */
  readonly liveRemoteNodes: () => readonly NodeId[];
  /**
   * Asks a member for its foreign partitions: those in which it has records but is not an owner. Resolves to undefined if there is no
   * reply. Never rejects.
   */
  readonly fetchForeignPartitions: (member: NodeId) => Promise<readonly number[] | undefined>;
}

/**
 * Returns a partition's replicas in each other region. Returns undefined while any region is unreachable, since its replicas can't be
 * compared then.
 */
type RemoteReplicas = (partition: number) => readonly (readonly NodeId[])[] | undefined;

interface SyncingPartition extends Pick<OwnedPartition, 'peers' | 'isNewReplica'> {
  /** The number of authoritative replicas that this node must be compared with. Together they hold all acknowledged writes. */
  readonly sourcesRequired: number;
  /** True if the nodes file may have reassigned the partition, so that unknown former owners may still hold some of its records. */
  readonly mayHaveFormerOwners: boolean;
  readonly comparisons: Map<NodeId, AuthorityState>;
  /** The replicas whose comparison may have missed a version that they cannot read. */
  readonly incompletePeers: Set<NodeId>;
}

/**
 * What the other replicas in this region have contributed to the rebuild of a partition:
 * - `pending`: this node has yet to be compared with some of them.
 * - `intact`: it has been compared with all of them, and at least one was authoritative.
 * - `lost`: it has been compared with all of them, and none was authoritative.
 */
export type LocalSources = 'pending' | 'intact' | 'lost';

export class PartitionAuthority {
  readonly #options: PartitionAuthorityOptions;
  readonly #ownedPartitions: readonly number[];
  /** Why the whole store is in doubt; undefined if it is not. */
  readonly #lossReason: LossReason | undefined;
  readonly #comparisonsValidFromMs: number;
  /** One flag per partition: 1 if this node is authoritative for it. It is a flat array because every read checks it. */
  readonly #authorityFlags: Uint8Array;
  /** The partitions that this node owns but is not authoritative for yet. */
  readonly #syncingPartitions = new Map<number, SyncingPartition>();
  /** The number of newly assigned partitions that are not yet in the vouched list on disk. */
  #gainedCount = 0;
  /** The foreign partitions that each member last reported (see `fetchForeignPartitions`). */
  readonly #foreignPartitionsByMember = new Map<NodeId, readonly number[]>();
  readonly #queriesInFlight = new Set<NodeId>();

  constructor(options: PartitionAuthorityOptions) {
    // Drop the reference to `previous`, or the chain of references would keep every earlier instance in memory.
    this.#options = { ...options, previous: undefined };
    const { config, placement, store, clusterFile, incarnationStartMs, previous, remoteReplicas } = options;
    const { quorum } = config;
    const owned = ownedPartitions(placement, config.id);
    this.#ownedPartitions = owned.map(({ partition }) => partition);
    this.#authorityFlags = new Uint8Array(placement.partitions);
    const { lossReason } = store.status();
    // If anti-entropy is disabled, a node is authoritative immediately on its first start, but a node that has lost data stays in doubt.
    const isFirstStart = lossReason === 'fresh' && config.antiEntropy === false;
    this.#lossReason = lossReason === false || isFirstStart ? undefined : lossReason;
    // Writes that this node acknowledged before a restart may still be in flight. A request may last for two timeouts: one for its prepare
    // and one for its accept. A node that started on an empty disk does not wait.
    const inFlightMsMax = this.#lossReason === 'fresh' ? 0 : 2 * config.timing.requestTimeoutMs;
    this.#comparisonsValidFromMs = incarnationStartMs + inFlightMsMax;
    const savedPartitions = clusterFile.state?.vouched;
    for (const { partition, peers, replicaCount, isNewReplica } of owned) {
      const isGained = savedPartitions?.has(partition) !== true;
      if (isGained) this.#gainedCount++;
      const isIntact = this.#lossReason === undefined || previous?.isAuthoritative(partition) === true;
      // A partition gained in an online rebalance must be fetched even if anti-entropy is disabled.
      const mustFetch = isNewReplica || remoteReplicas !== undefined || config.antiEntropy !== false;
      if (isIntact && !(isGained && mustFetch)) {
        this.#authorityFlags[partition] = 1;
        continue;
      }
      const sourcesRequired = isNewReplica
        ? requiredSourceCount(replicaCount, quorum)
        : quorum.n - quorum.w + 1;
      const mayHaveFormerOwners = !isNewReplica && (isGained || this.#lossReason === 'fresh');
      this.#syncingPartitions.set(partition, {
        peers,
        isNewReplica,
        sourcesRequired,
        mayHaveFormerOwners,
        comparisons: new Map(),
        incompletePeers: new Set(),
      });
    }
  }

  /** True if this node's "not found" is authoritative for the partition. False for partitions that it does not own. */
  isAuthoritative(partition: number): boolean {
    return this.#authorityFlags[partition] === 1;
  }

  /** Reports to other replicas whether this node is authoritative for the partition, and if not, whether its disk started empty. */
  stateOf(partition: number): AuthorityState {
    if (this.isAuthoritative(partition)) return 'yes';
    return this.#lossReason === 'fresh' ? 'fresh' : 'no';
  }

  /**
   * True if this node is authoritative for all its partitions, ignoring partitions that are still moving to it. Always false for a removed node that
   * has lost data. Such a node is no longer compared with other replicas, so it can't tell which records are missing.
   */
  get isFullyAuthoritative(): boolean {
    if (this.#options.isRemoved && this.#lossReason !== undefined && this.#lossReason !== 'fresh')
      return false;
    return [...this.#syncingPartitions.values()].every(({ isNewReplica }) => isNewReplica);
  }

  /** The number of partitions in doubt, and the cause; undefined if this node is authoritative for all its partitions. */
  get authorityGap(): { readonly cause: LossReason | 'gained'; readonly partitions: number } | undefined {
    if (this.#syncingPartitions.size === 0) return undefined;
    return { cause: this.#lossReason ?? 'gained', partitions: this.#syncingPartitions.size };
  }

  /** The number of partitions that this node still has to fetch. */
  get partitionsToFetch(): number {
    return this.#syncingPartitions.size || this.#gainedCount;
  }

  /**
   * True if this node had all data of the partition whenever it made a Paxos promise there, and has lost nothing since. This holds if the
   * node started on an empty disk, and is in doubt only because it restarted before it could become authoritative for all of its partitions.
   */
  hasIntactPromises(partition: number): boolean {
    return this.#lossReason === 'fresh' && this.#syncingPartitions.get(partition)?.isNewReplica === false;
  }

  /** True if a comparison with this peer would help this node to become authoritative for the partition. */
  needsComparison(partition: number, peer: NodeId): boolean {
    const syncingPartition = this.#syncingPartitions.get(partition);
    return syncingPartition !== undefined && syncingPartition.comparisons.get(peer) !== 'yes';
  }

  /** True if this node is rebuilding the partition, and has not been compared with this peer at all. */
  lacksComparison(partition: number, peer: NodeId): boolean {
    return this.#syncingPartitions.get(partition)?.comparisons.has(peer) === false;
  }

  /** Undefined unless this node is rebuilding the partition. */
  localSourcesOf(partition: number): LocalSources | undefined {
    const syncingPartition = this.#syncingPartitions.get(partition);
    if (syncingPartition === undefined) return undefined;
    const states = syncingPartition.peers.map((peer) => syncingPartition.comparisons.get(peer));
    if (states.includes(undefined)) return 'pending';
    return states.includes('yes') ? 'intact' : 'lost';
  }

  /** Records a finished comparison. This node now has every record of the partition that the peer had when the comparison started. */
  recordComparison(
    partition: number,
    comparison: {
      readonly peer: NodeId;
      readonly peerAuthority: AuthorityState;
      readonly startedAtMs: number;
    },
  ): void {
    const syncingPartition = this.#syncingPartitions.get(partition);
    if (syncingPartition === undefined || comparison.startedAtMs < this.#comparisonsValidFromMs) return;
    const { remoteReplicas } = this.#options;
    const isReplica =
      syncingPartition.peers.includes(comparison.peer) ||
      remoteReplicas?.(partition)?.some((replicaIds) => replicaIds.includes(comparison.peer)) === true;
    if (!isReplica) return;
    syncingPartition.comparisons.set(comparison.peer, comparison.peerAuthority);
  }

  /** Records a comparison that may have missed a version that the peer cannot read. */
  recordIncomplete(
    partition: number,
    { peer, startedAtMs }: { readonly peer: NodeId; readonly startedAtMs: number },
  ): void {
    if (startedAtMs < this.#comparisonsValidFromMs) return;
    this.#syncingPartitions.get(partition)?.incompletePeers.add(peer);
  }

  /** Tells the store which partitions this node is authoritative for. Must run before any record is written to the store. */
  start(): void {
    for (const partition of this.#ownedPartitions) {
      this.#options.store.setAuthoritative(partition, this.isAuthoritative(partition));
    }
  }

  /**
   * Becomes authoritative for the partitions that have been compared with enough replicas. Once the node is authoritative for all its partitions, that
   * state is saved to disk. `isUp` reports which other replicas could still be compared. Rejects if the save fails; the next call retries.
   */
  async promoteSynced(isUp: (node: NodeId) => boolean): Promise<void> {
    const { store, clusterFile, observer } = this.#options;
    let promotedCount = 0;
    for (const [partition, syncingPartition] of this.#syncingPartitions) {
      if (!this.#hasEnoughComparisons(partition, syncingPartition, isUp)) continue;
      this.#syncingPartitions.delete(partition);
      this.#authorityFlags[partition] = 1;
      store.setAuthoritative(partition, true);
      promotedCount++;
    }
    if (promotedCount > 0) observer.count('evidence.partitions-restored', promotedCount);
    if (this.#syncingPartitions.size === 0 && this.#gainedCount > 0) {
      // The history lacks the earlier versions of the gained partitions.
      await store.history.end();
      await clusterFile.update((state) => ({ ...state, vouched: new Set(this.#ownedPartitions) }));
      this.#gainedCount = 0;
    }
    if (!this.isFullyAuthoritative || store.status().lossReason === false) return;
    await store.clearLoss();
    observer.count('evidence.restored');
    observer.log(
      'info',
      'evidence.restored',
      'this node is in sync with the other replicas; its "not found" replies now count toward read quorums',
    );
  }

  #hasEnoughComparisons(
    partition: number,
    syncingPartition: SyncingPartition,
    isUp: (node: NodeId) => boolean,
  ): boolean {
    const { peers, sourcesRequired, comparisons, mayHaveFormerOwners } = syncingPartition;
    const isAwaited = (replicaId: NodeId): boolean =>
      isUp(replicaId) && !syncingPartition.incompletePeers.has(replicaId);
    if (peers.some((replicaId) => !comparisons.has(replicaId) && isAwaited(replicaId))) return false;
    const countAuthoritative = (replicaIds: readonly NodeId[]): number =>
      replicaIds.filter((replicaId) => comparisons.get(replicaId) === 'yes').length;
    const authoritativeCount = countAuthoritative(peers);
    const { remoteReplicas } = this.#options;
    if (remoteReplicas !== undefined) {
      if (this.#awaitsRemoteReplica(partition, syncingPartition)) return false;
      // If no region is authoritative, each would wait for the other. Comparing with all replicas finds whatever is left.
      const isEnough = (replicaIds: readonly NodeId[]): boolean =>
        countAuthoritative(replicaIds) >= sourcesRequired ||
        replicaIds.every((replicaId) => comparisons.has(replicaId));
      // A replica that is down may have the only copy of a write that is still in flight to the other regions.
      const areAllCompared = peers.every((replicaId) => comparisons.has(replicaId));
      return (
        authoritativeCount >= sourcesRequired ||
        (areAllCompared && remoteReplicas(partition)?.every(isEnough) === true)
      );
    }
    if (authoritativeCount >= sourcesRequired) return true;
    if (comparisons.size < peers.length) return false;
    return !mayHaveFormerOwners || this.#isHandedOver(partition, syncingPartition, isUp);
  }

  #awaitsRemoteReplica(partition: number, { comparisons, incompletePeers }: SyncingPartition): boolean {
    if (this.#lossReason !== 'rolled-back') return false;
    const liveIds = this.#options.liveRemoteNodes();
    // The replicas are unknown while either region changes its cluster record.
    const replicaIds = this.#options.remoteReplicas?.(partition)?.flat() ?? liveIds;
    return (
      !replicaIds.some((id) => comparisons.get(id) === 'yes') &&
      replicaIds.some((id) => !comparisons.has(id) && !incompletePeers.has(id) && liveIds.includes(id))
    );
  }

  /**
   * True once former owners have handed over the writes that they acknowledged. Also queries the members that have not yet confirmed their
   * handover.
   */
  #isHandedOver(
    partition: number,
    { comparisons }: SyncingPartition,
    isUp: (node: NodeId) => boolean,
  ): boolean {
    const { config } = this.#options;
    const unconfirmedMembers = config.members.filter(
      ({ id }) =>
        id !== config.id &&
        !comparisons.has(id) &&
        this.#foreignPartitionsByMember.get(id)?.includes(partition) !== false,
    );
    const reachableMembers = unconfirmedMembers.filter(({ id }) => isUp(id));
    for (const { id } of reachableMembers) void this.#refreshForeignPartitions(id);
    if (reachableMembers.length > 0) return false;
    return unconfirmedMembers.length === 0;
  }

  /** Asks a member for its foreign partitions (see `fetchForeignPartitions`). The next `promoteSynced` uses the reply. */
  async #refreshForeignPartitions(member: NodeId): Promise<void> {
    if (this.#queriesInFlight.has(member)) return;
    this.#queriesInFlight.add(member);
    const foreignPartitions = await this.#options.fetchForeignPartitions(member);
    this.#queriesInFlight.delete(member);
    if (foreignPartitions !== undefined) this.#foreignPartitionsByMember.set(member, foreignPartitions);
  }
}

/**
 * Returns the partitions that a node is authoritative for at start-up. With a new data directory, these are all its partitions, except any that are
 * still moving to it.
 */
export function initialAuthority(
  authoritativePartitions: ReadonlySet<number> | undefined,
  placement: PlacementTable,
  selfId: NodeId,
): ReadonlySet<number> {
  const owned = ownedPartitions(placement, selfId).filter(({ partition, isNewReplica }) =>
    authoritativePartitions === undefined ? !isNewReplica : authoritativePartitions.has(partition),
  );
  return new Set(owned.map(({ partition }) => partition));
}

/**
 * Returns the partitions that a node is still authoritative for under a new placement. Partitions that are moving to it are excluded, since they
 * must be fetched first.
 */
export function retainAuthority(
  authoritativePartitions: ReadonlySet<number>,
  placement: PlacementTable,
  selfId: NodeId,
): ReadonlySet<number> {
  const retained = ownedPartitions(placement, selfId).filter(
    ({ partition, isNewReplica }) => !isNewReplica && authoritativePartitions.has(partition),
  );
  return new Set(retained.map(({ partition }) => partition));
}
