/**
 * Tracks the partitions for which this node "vouches": those in which its "not found" counts toward a read quorum.
 *
 * A node vouches for a partition as long as it holds every write that it may have acknowledged there. Otherwise the partition is "in
 * doubt". There are two causes, and both persist across restarts:
 * - Its disk was empty, lost, corrupt or rolled back. The store remembers that (`StoreStatus.doubt`).
 * - A rebalance has just given it the partition (`gained`). `cluster.json` lists the partitions that it vouches for.
 *
 * The node vouches again once anti-entropy has compared it with enough other replicas. An acknowledged write is on W replicas. This node
 * may have been one of them, so the write is on at least W - 1 others. It is therefore on at least one of any N - W + 1 other replicas that
 * vouch for the partition. Comparing with all other replicas is enough too. If W replicas, and at least two, started on empty disks, the
 * cluster counts as new: any acknowledged write would already have lost W copies. The decision waits while a connected replica has not been
 * compared.
 *
 * If a partition moves to this node while requests are served, this node has acknowledged no write there, so a write may be on any W other
 * replicas. Versions that reads have returned, which are on R replicas, must move too, and so must chosen consensus versions.
 *
 * **An edited nodes file** reassigns partitions at once, while all nodes are stopped. Acknowledged writes may then be on former owners,
 * which hand them over (repair/ownership-hygiene.ts). So if too few replicas vouch, all members but W - 1 must have been compared, or have
 * reported that they hold no record of the partition.
 *
 * **Other regions** (core/ring/regions.ts) have the data that this region has lost. So if too few replicas here vouch for a partition, N -
 * W + 1 replicas of each other region are compared too, and empty disks prove nothing. A new region is filled in the same way.
 *
 * A write that this node acknowledged before its restart may still be in flight to the other replicas, and that acknowledgement still
 * counts. A comparison therefore counts only if it starts at least two request timeouts after this incarnation did.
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
  /** True if the node was removed, and hands over its records. */
  readonly isRemoved: boolean;
  /** The `Vouching` of the previous placement. The node continues to vouch for the partitions that it vouched for there. */
  readonly former?: Pick<Vouching, 'vouchesFor'> | undefined;
  /** The replicas of a partition in each other region; undefined if there is no other region. */
  readonly beyond?: OwnersBeyond | undefined;
  /** Asks a member for the partitions that it holds records of but does not own; undefined without a reply. Never rejects. */
  readonly foreignAt: (member: NodeId) => Promise<readonly number[] | undefined>;
}

/** Returns undefined while some region is unreachable, since its replicas can't be compared then. */
type OwnersBeyond = (partition: number) => readonly (readonly NodeId[])[] | undefined;

interface DoubtedPartition extends Pick<OwnedPartition, 'others' | 'isNew'> {
  /** The number of other replicas that must be compared and must vouch for the partition. Together they hold all acknowledged writes. */
  readonly needed: number;
  /** True if former owners that the placement does not name may still hold records of the partition. */
  readonly isFromFile: boolean;
  readonly compared: Map<NodeId, Vouched>;
}

export class Vouching {
  readonly #options: VouchingOptions;
  readonly #owned: readonly number[];
  /** Why the whole store is in doubt; undefined if it is not. */
  readonly #doubt: DoubtCause | undefined;
  readonly #countsFromMs: number;
  /** 1 for each partition that this node vouches for. A plain array, because every read looks here. */
  readonly #vouched: Uint8Array;
  /** The owned partitions that this node has yet to vouch for. */
  readonly #doubted = new Map<number, DoubtedPartition>();
  /** The number of gained partitions that the vouched list on disk still lacks. */
  #gained = 0;
  /** For each member, the partitions that it held records of but did not own, when it was last asked. */
  readonly #foreign = new Map<NodeId, readonly number[]>();
  readonly #asking = new Set<NodeId>();

  constructor(options: VouchingOptions) {
    // Drops `former`: a chain of former instances would keep the vouching of all earlier owners in memory.
    this.#options = { ...options, former: undefined };
    const { config, placement, store, clusterFile, lifeBeganAtMs, former, beyond } = options;
    const { quorum } = config;
    const owned = ownedPartitions(placement, config.id);
    this.#owned = owned.map(({ partition }) => partition);
    this.#vouched = new Uint8Array(placement.partitions);
    const { doubt } = store.status();
    // Without anti-entropy, a first start vouches at once, but a node that has lost data stays in doubt.
    const isStart = doubt === 'fresh' && config.antiEntropy === false;
    this.#doubt = doubt === false || isStart ? undefined : doubt;
    // Only a restarted node may have acknowledged writes that are still in flight. A request may take two timeouts: a prepare and then an
    // accept.
    const formerRequestMs = this.#doubt === 'fresh' ? 0 : 2 * config.timing.requestTimeoutMs;
    this.#countsFromMs = lifeBeganAtMs + formerRequestMs;
    const saved = clusterFile.state?.vouched;
    for (const { partition, others, owners, isNew } of owned) {
      const isGained = saved?.has(partition) !== true;
      if (isGained) this.#gained++;
      const isKept = this.#doubt === undefined || former?.vouchesFor(partition) === true;
      // A partition that moves here while clients write must be fetched, even with anti-entropy switched off.
      const mustFetch = isNew || beyond !== undefined || config.antiEntropy !== false;
      if (isKept && !(isGained && mustFetch)) {
        this.#vouched[partition] = 1;
        continue;
      }
      const needed = isNew ? sourcesNeeded(owners, quorum) : quorum.n - quorum.w + 1;
      const isFromFile = !isNew && (isGained || this.#doubt === 'fresh');
      this.#doubted.set(partition, { others, isNew, needed, isFromFile, compared: new Map() });
    }
  }

  /** True if this node's "not found" counts in the partition; false for partitions that it does not own. */
  vouchesFor(partition: number): boolean {
    return this.#vouched[partition] === 1;
  }

  /** Reports to other replicas whether this node vouches for the partition, and if not, whether its disk started empty. */
  answerFor(partition: number): Vouched {
    if (this.vouchesFor(partition)) return 'yes';
    return this.#doubt === 'fresh' ? 'fresh' : 'no';
  }

  /**
   * True if this node vouches for all its partitions, except partitions that are just moving to it. Always
   * false for a removed node whose disk lost data, since no comparison shows it which records are missing.
   */
  get vouchesForAll(): boolean {
    if (this.#options.isRemoved && this.#doubt !== undefined && this.#doubt !== 'fresh') return false;
    return [...this.#doubted.values()].every(({ isNew }) => isNew);
  }

  /** Why the node does not vouch for some partitions, and for how many; undefined when it does for all. */
  get doubted(): { readonly cause: DoubtCause | 'gained'; readonly partitions: number } | undefined {
    if (this.#doubted.size === 0) return undefined;
    return { cause: this.#doubt ?? 'gained', partitions: this.#doubted.size };
  }

  /** How many partitions this node has still to fetch. */
  get toFetch(): number {
    return this.#doubted.size || this.#gained;
  }

  /**
   * True if this node had all data of the partition whenever it made a Paxos promise there, and has lost nothing since. This is the case if
   * it began on an empty disk, and is in doubt only because it was restarted before it vouched for all of its partitions.
   */
  wasCompleteAtPromises(partition: number): boolean {
    return this.#doubt === 'fresh' && this.#doubted.get(partition)?.isNew === false;
  }

  /** True if a comparison with this peer would help this node to vouch for the partition. */
  needs(partition: number, peer: NodeId): boolean {
    const doubted = this.#doubted.get(partition);
    return doubted !== undefined && doubted.compared.get(peer) !== 'yes';
  }

  /** Notes a finished comparison: this node now holds every record of the partition that the peer held at the start of the comparison. */
  compared(
    partition: number,
    comparison: { readonly peer: NodeId; readonly theirs: Vouched; readonly beganAtMs: number },
  ): void {
    const doubted = this.#doubted.get(partition);
    if (doubted === undefined || comparison.beganAtMs < this.#countsFromMs) return;
    const { beyond } = this.#options;
    const isOwner =
      doubted.others.includes(comparison.peer) ||
      beyond?.(partition)?.some((owners) => owners.includes(comparison.peer)) === true;
    if (isOwner) doubted.compared.set(comparison.peer, comparison.theirs);
  }

  /** Tells the store which partitions this node vouches for. Must run before any merge. */
  start(): void {
    for (const partition of this.#owned) {
      this.#options.store.setVouched(partition, this.vouchesFor(partition));
    }
  }

  /**
   * Vouches for the partitions that were compared with enough replicas. Once it vouches for all, it saves that on disk. `isUp` shows which
   * other replicas could still be compared. Rejects if the save fails; the next call retries.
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
      'in sync with the other replicas; a "not found" from this node now counts toward read quorums',
    );
  }

  #suffices(partition: number, doubted: DoubtedPartition, isUp: (node: NodeId) => boolean): boolean {
    const { others, needed, compared, isFromFile } = doubted;
    if (others.some((owner) => !compared.has(owner) && isUp(owner))) return false;
    const vouchingAmong = (owners: readonly NodeId[]): number =>
      owners.filter((owner) => compared.get(owner) === 'yes').length;
    const vouching = vouchingAmong(others);
    const { beyond } = this.#options;
    if (beyond !== undefined) {
      const isEnough = (owners: readonly NodeId[]): boolean =>
        vouchingAmong(owners) >= Math.min(needed, owners.length);
      // A replica that is down may have the only copy of a write that is still in flight to the other regions.
      const areAllHeard = others.every((owner) => compared.has(owner));
      return vouching >= needed || (areAllHeard && beyond(partition)?.every(isEnough) === true);
    }
    const answers = [...compared.values()];
    const fresh = answers.filter((answer) => answer === 'fresh').length + (this.#doubt === 'fresh' ? 1 : 0);
    // A single fresh disk may belong to a new member, while other nodes hold data of its partitions.
    const isNewCluster = fresh >= Math.max(this.#options.config.quorum.w, 2);
    if (vouching >= needed) return true;
    if (!isNewCluster && compared.size < others.length) return false;
    return !isFromFile || this.#isHandedOver(partition, doubted, isUp);
  }

  /** True once former owners have handed over the writes that they acknowledged. Asks the members that have not confirmed that yet. */
  #isHandedOver(
    partition: number,
    { others, compared }: DoubtedPartition,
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
    // If all silent members are current owners, read quorums will find their writes.
    return silent.length < config.quorum.w || silent.every(({ id }) => others.includes(id));
  }

  /** Asks a member for the partitions that it holds records of but does not own. The next `settle` uses the reply. */
  async #ask(member: NodeId): Promise<void> {
    if (this.#asking.has(member)) return;
    this.#asking.add(member);
    const foreign = await this.#options.foreignAt(member);
    this.#asking.delete(member);
    if (foreign !== undefined) this.#foreign.set(member, foreign);
  }
}

/**
 * The partitions that a starting node vouches for already. With a new data directory, it vouches for all
 * partitions that it owns.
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

/** The vouched partitions that a node keeps under a new placement. A partition that moves to it must be fetched first. */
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
