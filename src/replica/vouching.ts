/**
 * Tracks the partitions for which this node "vouches": it is authoritative for them, so its "not found" counts toward a read quorum.
 *
 * A node vouches for a partition as long as it holds every write that it may have acknowledged there. Otherwise the partition is "in
 * doubt". There are two causes, and both persist across restarts:
 * - Its disk was empty, lost, corrupt or rolled back. The store records this cause (`StoreStatus.doubt`).
 * - A rebalance has just assigned the partition to it (`gained`), so it is not yet in the vouched list in `cluster.json`.
 *
 * The node vouches again once anti-entropy has compared it with enough other replicas. An acknowledged write is on W replicas. This node
 * may have been one of them, so the write is on at least W - 1 others. So any N - W + 1 other replicas that vouch for the partition include
 * one that has the write. Comparing with all other replicas is enough too. If at least max(W, 2) replicas started on empty disks, the
 * cluster is treated as new, since any acknowledged write could already have lost all W copies. In every case, the node first waits until
 * it has been compared with all connected replicas.
 *
 * **An online rebalance** moves a partition to this node while requests are served. This node has acknowledged no write there, so a write
 * may be on any W other replicas. The node must also fetch every version that a read has returned (held by R replicas) or that consensus
 * has chosen.
 *
 * **An edited nodes file** reassigns partitions in one go, while all nodes are stopped. Acknowledged writes may then be on former owners,
 * which hand them over (repair/ownership-hygiene.ts). So if too few replicas vouch, this node checks the other members too. A member counts
 * as checked once it has been compared with this node, or has reported that it has no records in the partition. At most W - 1 members may
 * remain unchecked.
 *
 * **Other regions** (core/ring/regions.ts) may have data that this region has lost, so empty disks do not prove that the cluster is new. If
 * too few local replicas vouch for a partition, this node is also compared with N - W + 1 replicas in each other region. A new region is
 * filled in the same way.
 *
 * A write that this node acknowledged before its restart may still be in flight to the other replicas, and that acknowledgement still
 * counts toward the write's quorum. A comparison is therefore valid only if it starts at least two request timeouts after the restart.
 */

import type { NodeConfig, NodeId, Timing } from '../core/config.ts';
import { sourcesNeeded } from '../core/ring/cluster-record.ts';
import { ownedPartitions, type OwnedPartition } from '../core/ring/owned-partitions.ts';
import type { PlacementTable } from '../core/ring/placement.ts';
import type { Observer } from '../ports/observer.ts';
import type { Vouched } from '../protocol/anti-entropy-messages.ts';
import type { ClusterFile } from '../storage/node-files/cluster-file.ts';
import type { DoubtCause, Store } from '../storage/store.ts';

export interface VouchingOptions {
  readonly config: Pick<NodeConfig, 'id' | 'members' | 'quorum' | 'antiEntropy'> & {
    readonly timing: Pick<Timing, 'requestTimeoutMs'>;
  };
  readonly placement: PlacementTable;
  readonly store: Pick<Store, 'status' | 'setVouched' | 'vouchAgain'>;
  readonly clusterFile: Pick<ClusterFile, 'state' | 'update'>;
  readonly observer: Observer;
  /** When this incarnation of the node began, in monotonic time. */
  readonly lifeBeganAtMs: number;
  /** True if this node was removed from the cluster, and is only handing over its records. */
  readonly isRemoved: boolean;
  /** The `Vouching` of the previous placement. The node continues to vouch for the partitions that it already vouched for. */
  readonly former?: Pick<Vouching, 'vouchesFor'> | undefined;
  /** The replicas of a partition in each other region; undefined if there is no other region. */
  readonly beyond?: OwnersBeyond | undefined;
  /**
   * Asks a member for its foreign partitions: those in which it has records but is not an owner. Resolves to undefined if there is no
   * reply. Never rejects.
   */
  readonly foreignAt: (member: NodeId) => Promise<readonly number[] | undefined>;
}

/**
 * Returns a partition's replicas in each other region. Returns undefined while any region is unreachable, since its replicas can't be
 * compared then.
 */
type OwnersBeyond = (partition: number) => readonly (readonly NodeId[])[] | undefined;

interface DoubtedPartition extends Pick<OwnedPartition, 'peers' | 'isNew'> {
  /** The number of vouching replicas that this node must be compared with. Together they hold all acknowledged writes. */
  readonly needed: number;
  /** True if the nodes file may have reassigned the partition, so that unknown former owners may still hold some of its records. */
  readonly isFromFile: boolean;
  readonly compared: Map<NodeId, Vouched>;
}

export class Vouching {
  readonly #options: VouchingOptions;
  readonly #owned: readonly number[];
  /** Why the whole store is in doubt; undefined if it is not. */
  readonly #doubt: DoubtCause | undefined;
  readonly #countsFromMs: number;
  /** One flag per partition: 1 if this node vouches for it. It is a flat array because every read checks it. */
  readonly #vouched: Uint8Array;
  /** The partitions that this node owns but does not vouch for yet. */
  readonly #doubted = new Map<number, DoubtedPartition>();
  /** The number of newly assigned partitions that are not yet in the vouched list on disk. */
  #gained = 0;
  /** The foreign partitions that each member last reported (see `foreignAt`). */
  readonly #foreign = new Map<NodeId, readonly number[]>();
  readonly #asking = new Set<NodeId>();

  constructor(options: VouchingOptions) {
    // Drop the reference to `former`, or the chain of references would keep every earlier instance in memory.
    this.#options = { ...options, former: undefined };
    const { config, placement, store, clusterFile, lifeBeganAtMs, former, beyond } = options;
    const { quorum } = config;
    const owned = ownedPartitions(placement, config.id);
    this.#owned = owned.map(({ partition }) => partition);
    this.#vouched = new Uint8Array(placement.partitions);
    const { doubt } = store.status();
    // If anti-entropy is disabled, a node vouches immediately on its first start, but a node that has lost data stays in doubt.
    const isStart = doubt === 'fresh' && config.antiEntropy === false;
    this.#doubt = doubt === false || isStart ? undefined : doubt;
    // Writes that this node acknowledged before a restart may still be in flight. A request may last for two timeouts: one for its prepare
    // and one for its accept. A node that started on an empty disk does not wait.
    const formerRequestMs = this.#doubt === 'fresh' ? 0 : 2 * config.timing.requestTimeoutMs;
    this.#countsFromMs = lifeBeganAtMs + formerRequestMs;
    const saved = clusterFile.state?.vouched;
    for (const { partition, peers, replicaCount, isNew } of owned) {
      const isGained = saved?.has(partition) !== true;
      if (isGained) this.#gained++;
      const isKept = this.#doubt === undefined || former?.vouchesFor(partition) === true;
      // A partition gained in an online rebalance must be fetched, even if anti-entropy is disabled.
      const mustFetch = isNew || beyond !== undefined || config.antiEntropy !== false;
      if (isKept && !(isGained && mustFetch)) {
        this.#vouched[partition] = 1;
        continue;
      }
      const needed = isNew ? sourcesNeeded(replicaCount, quorum) : quorum.n - quorum.w + 1;
      const isFromFile = !isNew && (isGained || this.#doubt === 'fresh');
      this.#doubted.set(partition, { peers, isNew, needed, isFromFile, compared: new Map() });
    }
  }

  /** True if this node's "not found" is authoritative for the partition. False for partitions that it does not own. */
  vouchesFor(partition: number): boolean {
    return this.#vouched[partition] === 1;
  }

  /** Reports to other replicas whether this node vouches for the partition, and if not, whether its disk started empty. */
  answerFor(partition: number): Vouched {
    if (this.vouchesFor(partition)) return 'yes';
    return this.#doubt === 'fresh' ? 'fresh' : 'no';
  }

  /**
   * True if this node vouches for all its partitions, ignoring partitions that are still moving to it. Always false for a removed node that
   * has lost data. Such a node is no longer compared with other replicas, so it can't tell which records are missing.
   */
  get vouchesForAll(): boolean {
    if (this.#options.isRemoved && this.#doubt !== undefined && this.#doubt !== 'fresh') return false;
    return [...this.#doubted.values()].every(({ isNew }) => isNew);
  }

  /** The number of partitions in doubt, and the cause; undefined if this node vouches for all its partitions. */
  get doubted(): { readonly cause: DoubtCause | 'gained'; readonly partitions: number } | undefined {
    if (this.#doubted.size === 0) return undefined;
    return { cause: this.#doubt ?? 'gained', partitions: this.#doubted.size };
  }

  /** The number of partitions that this node still has to fetch. */
  get toFetch(): number {
    return this.#doubted.size || this.#gained;
  }

  /**
   * True if this node had all data of the partition whenever it made a Paxos promise there, and has lost nothing since. This holds if the
   * node started on an empty disk, and is in doubt only because it restarted before it could vouch for all of its partitions.
   */
  wasCompleteAtPromises(partition: number): boolean {
    return this.#doubt === 'fresh' && this.#doubted.get(partition)?.isNew === false;
  }

  /** True if a comparison with this peer would help this node to vouch for the partition. */
  needs(partition: number, peer: NodeId): boolean {
    const doubted = this.#doubted.get(partition);
    return doubted !== undefined && doubted.compared.get(peer) !== 'yes';
  }

  /** Records a finished comparison. This node now has every record of the partition that the peer had when the comparison started. */
  compared(
    partition: number,
    comparison: { readonly peer: NodeId; readonly theirs: Vouched; readonly startedAtMs: number },
  ): void {
    const doubted = this.#doubted.get(partition);
    if (doubted === undefined || comparison.startedAtMs < this.#countsFromMs) return;
    const { beyond } = this.#options;
    const isOwner =
      doubted.peers.includes(comparison.peer) ||
      beyond?.(partition)?.some((replicaIds) => replicaIds.includes(comparison.peer)) === true;
    if (isOwner) doubted.compared.set(comparison.peer, comparison.theirs);
  }

  /** Tells the store which partitions this node vouches for. Must run before any record is written to the store. */
  start(): void {
    for (const partition of this.#owned) {
      this.#options.store.setVouched(partition, this.vouchesFor(partition));
    }
  }

  /**
   * Starts vouching for the partitions that have been compared with enough replicas. Once the node vouches for all its partitions, that
   * state is saved to disk. `isUp` reports which other replicas could still be compared. Rejects if the save fails; the next call retries.
   */
  async settle(isUp: (node: NodeId) => boolean): Promise<void> {
    const { store, clusterFile, observer } = this.#options;
    let settled = 0;
    for (const [partition, doubted] of this.#doubted) {
      if (!this.#suffices(partition, doubted, isUp)) continue;
      this.#doubted.delete(partition);
      this.#vouched[partition] = 1;
      store.setVouched(partition, true);
      settled++;
    }
    if (settled > 0) observer.count('evidence.partitions-restored', settled);
    if (this.#doubted.size === 0 && this.#gained > 0) {
      await clusterFile.update((state) => ({ ...state, vouched: new Set(this.#owned) }));
      this.#gained = 0;
    }
    if (!this.vouchesForAll || store.status().doubt === false) return;
    await store.vouchAgain();
    observer.count('evidence.restored');
    observer.log(
      'info',
      'evidence.restored',
      'this node is in sync with the other replicas; its "not found" replies now count toward read quorums',
    );
  }

  #suffices(partition: number, doubted: DoubtedPartition, isUp: (node: NodeId) => boolean): boolean {
    const { peers, needed, compared, isFromFile } = doubted;
    if (peers.some((replicaId) => !compared.has(replicaId) && isUp(replicaId))) return false;
    const vouchingAmong = (replicaIds: readonly NodeId[]): number =>
      replicaIds.filter((replicaId) => compared.get(replicaId) === 'yes').length;
    const vouching = vouchingAmong(peers);
    const { beyond } = this.#options;
    if (beyond !== undefined) {
      const isEnough = (replicaIds: readonly NodeId[]): boolean =>
        vouchingAmong(replicaIds) >= Math.min(needed, replicaIds.length);
      // A replica that is down may have the only copy of a write that is still in flight to the other regions.
      const areAllHeard = peers.every((replicaId) => compared.has(replicaId));
      return vouching >= needed || (areAllHeard && beyond(partition)?.every(isEnough) === true);
    }
    const answers = [...compared.values()];
    const fresh = answers.filter((answer) => answer === 'fresh').length + (this.#doubt === 'fresh' ? 1 : 0);
    // One empty disk does not prove that the cluster is new: it may belong to a new member whose data is still on other nodes.
    const isNewCluster = fresh >= Math.max(this.#options.config.quorum.w, 2);
    if (vouching >= needed) return true;
    if (!isNewCluster && compared.size < peers.length) return false;
    return !isFromFile || this.#isHandedOver(partition, doubted, isUp);
  }

  /**
   * True once former owners have handed over the writes that they acknowledged. Also queries the members that have not yet confirmed their
   * handover.
   */
  #isHandedOver(
    partition: number,
    { peers, compared }: DoubtedPartition,
    isUp: (node: NodeId) => boolean,
  ): boolean {
    const { config } = this.#options;
    const silent = config.members.filter(
      ({ id }) =>
        id !== config.id && !compared.has(id) && this.#foreign.get(id)?.includes(partition) !== false,
    );
    const asked = silent.filter(({ id }) => isUp(id));
    for (const { id } of asked) void this.#ask(id);
    if (asked.length > 0) return false;
    // If all unconfirmed members are current owners, read quorums will find their writes.
    return silent.length < config.quorum.w || silent.every(({ id }) => peers.includes(id));
  }

  /** Asks a member for its foreign partitions (see `foreignAt`). The next `settle` uses the reply. */
  async #ask(member: NodeId): Promise<void> {
    if (this.#asking.has(member)) return;
    this.#asking.add(member);
    const foreign = await this.#options.foreignAt(member);
    this.#asking.delete(member);
    if (foreign !== undefined) this.#foreign.set(member, foreign);
  }
}

/**
 * Returns the partitions that a node vouches for at start-up. With a new data directory, these are all its partitions, except any that are
 * still moving to it.
 */
export function vouchedAtStart(
  vouched: ReadonlySet<number> | undefined,
  placement: PlacementTable,
  self: NodeId,
): ReadonlySet<number> {
  const owned = ownedPartitions(placement, self).filter(({ partition, isNew }) =>
    vouched === undefined ? !isNew : vouched.has(partition),
  );
  return new Set(owned.map(({ partition }) => partition));
}

/**
 * Returns the partitions that a node still vouches for under a new placement. Partitions that are moving to it are excluded, since they
 * must be fetched first.
 */
export function keptVouched(
  vouched: ReadonlySet<number>,
  placement: PlacementTable,
  self: NodeId,
): ReadonlySet<number> {
  const kept = ownedPartitions(placement, self).filter(
    ({ partition, isNew }) => !isNew && vouched.has(partition),
  );
  return new Set(kept.map(({ partition }) => partition));
}
