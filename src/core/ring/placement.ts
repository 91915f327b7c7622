/**
 * The placement table lists the owners of each partition (DeCandia et al. 2007, §6.2, strategy 3).
 *
 * Partitions are fixed and of equal size, so only their owners change. The table is a pure function of the previous table and the set of
 * members. It guarantees that:
 *
 * - every member owns its fair share of replicas (placement-shares.ts), and is the first owner of 1/N of the partitions that it owns (N is
 *   the replication factor);
 * - the owners of a partition are distinct members, spread over as many zones as possible;
 * - no other table with the same shares moves fewer replicas, relative to the previous table;
 * - if there are at most N members, every member owns every partition.
 *
 * Shares are rounded down or up. The owners after the first are ordered by a hash of partition and node (rendezvous hashing, Thaler &
 * Ravishankar 1998). The fallbacks (non-owners that stand in for failed owners) are ordered in the same way. As a result, the load of a
 * failed node spreads evenly over the other nodes.
 */

import type { Member, NodeId } from '../config.ts';
import { StoreError } from '../errors.ts';
import { jointOwners, type Holders } from './quorum.ts';
import { firstLevel } from './cluster-level.ts';
import { assignLeads } from './placement-leads.ts';
import { assignOwners } from './placement-owners.ts';
import { machinesOf, spreadOverMachines, type Machines } from './placement-machines.ts';
import { wholeShares, zonesOf } from './placement-shares.ts';
import { murmurHash } from './token.ts';

export interface PlacementTable {
  readonly epoch: number;
  /** The compatibility level in this epoch; see `cluster-level.ts`. */
  readonly level: number;
  readonly partitions: number;
  /** The configured replication factor N, even if there are fewer members. */
  readonly replicas: number;
  /**
   * Returns the partition's N owners in preference order, or all members if there are fewer than N. While the partition is moving, its
   * future owners are listed after the current owners.
   */
  owners(partition: number): readonly NodeId[];
  /** The partitions that are moving; undefined if there are none. */
  readonly moves?: ReadonlyMap<number, PartitionOwners> | undefined;
  /** Returns the members that do not own the partition, in the order in which they stand in for owners. */
  fallbacks(partition: number): readonly NodeId[];
  /** The zone of each member; undefined if all members share one zone, or if every member has its own zone. */
  readonly zones?: ReadonlyMap<NodeId, string> | undefined;
  /** See `Machines`. */
  readonly machines?: Machines | undefined;
}

export interface PartitionOwners extends Holders {
  /** The nodes from which the new owners fetch data: the previous owners (`before`), except those that are permanently lost. */
  readonly sources: readonly NodeId[];
}

/** The nodes that must hold the records of a partition. */
export function holdersIn(placement: PlacementTable, partition: number): PartitionOwners {
  const owners = placement.owners(partition);
  const standing = { owners, before: owners, after: owners, sources: owners, isMoving: false };
  return placement.moves?.get(partition) ?? standing;
}

/** Returns the owners that have all records of a partition. While the partition is moving, these are the owners from before the move. */
export function presentOwners(placement: PlacementTable, partition: number): readonly NodeId[] {
  return holdersIn(placement, partition).before;
}

/** The members that are current owners of any partition. */
export function owningMembers(placement: PlacementTable): readonly NodeId[] {
  const ofPartitions = Array.from({ length: placement.partitions }, (_, at) => presentOwners(placement, at));
  return [...new Set(ofPartitions.flat())];
}

/** Fallback lists are cached only if partitions × members is at most this number, to save memory. */
const fallbacksKeptMax = 1 << 20;
/**
 * A member's rank in a partition is `hash * ranksPerHash + member index`, so ranks are distinct.
 * `ranksPerHash` must exceed every member index.
 */
const ranksPerHash = 1 << 16;

/**
 * Computes the table for these members. `previous` must have the same number of partitions; its number of replicas may differ. Throws
 * `CONFIG_INVALID` if there are no members, a node is listed twice, a weight is not a positive number, or the number of partitions has
 * changed.
 */
export function computePlacement(options: {
  readonly members: readonly Member[];
  readonly partitions: number;
  readonly replicas: number;
  readonly epoch: number;
  readonly previous?: PlacementTable;
}): PlacementTable {
  const { partitions, previous, epoch } = options;
  const members = options.members.toSorted((left, right) => (left.id < right.id ? -1 : 1));
  check(members, partitions, previous);
  const replicas = Math.min(options.replicas, members.length);
  const numbers = new Map(members.map((member, index) => [member.id, index]));
  const before = Array.from({ length: partitions }, (_, partition) =>
    (previous?.owners(partition) ?? []).flatMap((owner) => numbers.get(owner) ?? []),
  );
  const held = members.map(() => 0);
  for (const owners of before) for (const owner of owners) held[owner] = (held[owner] ?? 0) + 1;

  const rank = ranking(members);
  const slots = wholeShares({ members, partitions, replicas }, held);
  const zones = zonesOf(members, replicas);
  const order = Array.from({ length: partitions }, (_, partition) => partition);
  order.sort((left, right) => mix(left) - mix(right));
  const assigned = assignOwners({ replicas, slots, zones, previous: before, rank, order });
  const owners = spreadOverMachines(assigned, { members, replicas: options.replicas, previous: before });
  const firsts = before.map((_, partition) => {
    const [first] = previous?.owners(partition) ?? [];
    return (first === undefined ? undefined : numbers.get(first)) ?? -1;
  });
  const leads = assignLeads({ owners, replicas, slots, previous: firsts, rank });
  const preference = owners.map((unordered, partition) => {
    const others = unordered.filter((owner) => owner !== leads[partition]);
    others.sort((left, right) => rank(partition, left) - rank(partition, right));
    return [leads[partition] ?? 0, ...others];
  });
  const ids = members.map((member) => member.id);
  return new MemberTable({
    epoch,
    replicas: options.replicas,
    members,
    owners: preference.map((numbered) => numbered.flatMap((owner) => ids[owner] ?? [])),
  });
}

/** Builds the table for known owners, such as those in the cluster record. */
export function placementOf(parts: {
  readonly epoch: number;
  /** The compatibility level; `firstLevel` by default. */
  readonly level?: number;
  readonly replicas: number;
  readonly members: readonly Member[];
  /** The owners of each partition, in preference order. */
  readonly owners: readonly (readonly NodeId[])[];
  /** The future owners of each partition, while a membership change is in progress. */
  readonly nextOwners?: readonly (readonly NodeId[])[] | undefined;
  /** Members that are permanently lost, along with their data. */
  readonly lost?: ReadonlySet<NodeId> | undefined;
}): PlacementTable {
  const members = parts.members.toSorted((left, right) => (left.id < right.id ? -1 : 1));
  const moves = new Map<number, PartitionOwners>();
  const owners = parts.owners.map((before, partition) => {
    const holders = jointOwners(before, parts.nextOwners?.[partition]);
    const sources = before.filter((owner) => parts.lost?.has(owner) !== true);
    if (holders.isMoving) moves.set(partition, { ...holders, sources });
    return holders.owners;
  });
  return new MemberTable({ ...parts, members, owners, moves: moves.size === 0 ? undefined : moves });
}

/**
 * A 32-bit hash of a table's partition count, replica count, owners and fallbacks, including their order. During a handshake, peers compare
 * this hash as well as the epoch.
 */
export function placementFingerprint(table: PlacementTable): number {
  const hashes = new Map<NodeId, number>();
  const hashOf = (id: NodeId): number => {
    let hash = hashes.get(id);
    if (hash === undefined) hashes.set(id, (hash = hashOfId(id)));
    return hash;
  };
  let fingerprint = mix(table.partitions) ^ table.replicas;
  for (let partition = 0; partition < table.partitions; partition++) {
    const owners = table.owners(partition);
    fingerprint = mix(fingerprint ^ owners.length);
    for (const id of owners) fingerprint = mix(fingerprint ^ hashOf(id));
    for (const id of table.fallbacks(partition)) fingerprint = mix(fingerprint ^ hashOf(id));
  }
  return fingerprint >>> 0;
}

type Ranking = (partition: number, member: number) => number;

class MemberTable implements PlacementTable {
  readonly epoch: number;
  readonly level: number;
  readonly partitions: number;
  readonly replicas: number;
  readonly zones: ReadonlyMap<NodeId, string> | undefined;
  readonly machines: Machines | undefined;
  readonly moves: ReadonlyMap<number, PartitionOwners> | undefined;
  readonly #ids: readonly NodeId[];
  readonly #owners: readonly (readonly NodeId[])[];
  readonly #fallbacks = new Map<number, readonly NodeId[]>();
  readonly #rank: Ranking;

  /** `members` must be sorted by id. */
  constructor(parts: {
    readonly epoch: number;
    readonly level?: number;
    readonly replicas: number;
    readonly members: readonly Member[];
    readonly owners: readonly (readonly NodeId[])[];
    readonly moves?: ReadonlyMap<number, PartitionOwners> | undefined;
  }) {
    this.epoch = parts.epoch;
    this.level = parts.level ?? firstLevel;
    this.partitions = parts.owners.length;
    this.replicas = parts.replicas;
    const zones = new Set(parts.members.map((member) => member.zone)).size;
    const isTold = zones > 1 && zones < parts.members.length;
    this.zones = isTold ? new Map(parts.members.map(({ id, zone }) => [id, zone])) : undefined;
    this.machines = machinesOf(parts.members, parts.replicas);
    this.moves = parts.moves;
    this.#ids = parts.members.map((member) => member.id);
    this.#rank = ranking(parts.members);
    this.#owners = parts.owners;
  }

  owners(partition: number): readonly NodeId[] {
    return this.#owners[partition] ?? [];
  }

  fallbacks(partition: number): readonly NodeId[] {
    const kept = this.#fallbacks.get(partition);
    if (kept !== undefined) return kept;
    const owners = this.owners(partition);
    const ranks: number[] = [];
    this.#ids.forEach((id, member) => {
      if (!owners.includes(id)) ranks.push(this.#rank(partition, member));
    });
    const fallbacks = [...Float64Array.from(ranks).sort()].flatMap((rank) => this.#ids[memberOf(rank)] ?? []);
    if (this.partitions * this.#ids.length <= fallbacksKeptMax) this.#fallbacks.set(partition, fallbacks);
    return fallbacks;
  }
}

function check(members: readonly Member[], partitions: number, previous: PlacementTable | undefined): void {
  const refuse = (what: string): never => {
    throw new StoreError('CONFIG_INVALID', `cannot place partitions: ${what}`);
  };
  if (members.length === 0) refuse('the cluster has no members');
  members.forEach(({ id, weight }, index) => {
    if (id === members[index + 1]?.id) refuse(`node ${id} is listed twice`);
    if (!(weight > 0 && weight < Number.POSITIVE_INFINITY))
      refuse(`the weight of ${id} must be a positive number, got ${weight}`);
  });
  if (previous !== undefined && previous.partitions !== partitions) {
    refuse(`the number of partitions is ${previous.partitions}, and cannot be changed to ${partitions}`);
  }
}

/** Gives the members a random but reproducible order in each partition. */
function ranking(members: readonly Member[]): Ranking {
  const hashes = members.map((member) => hashOfId(member.id));
  return (partition, member) => mix((hashes[member] ?? 0) ^ mix(partition)) * ranksPerHash + member;
}

/** Extracts the member index from a rank. */
function memberOf(rank: number): number {
  return rank % ranksPerHash;
}

function hashOfId(id: NodeId): number {
  return murmurHash(Uint8Array.from(id, (character) => character.charCodeAt(0))).high;
}

/** MurmurHash3's finalizer: a permutation of the 32-bit integers that maps adjacent inputs far apart. The result is unsigned. */
function mix(value: number): number {
  value = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  value = Math.imul(value ^ (value >>> 13), 0xc2b2ae35);
  return (value ^ (value >>> 16)) >>> 0;
}
