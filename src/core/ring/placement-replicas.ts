/**
 * Assigns partitions to members, given how many slots (partition replicas) each member must own. It moves as few replicas as possible.
 *
 * This is a min-cost flow problem: keeping a previous owner costs nothing, and a new owner costs one move. The algorithm starts from the
 * previous owners. It then gives vacant and surplus slots to members that have too few, each time along the cheapest chain of transfers (A
 * gives a slot to B, B gives one to C, and so on). This is the successive shortest path algorithm, so the result has the fewest possible
 * moves. Nearly all chains are a single transfer, and a few passes over the partitions handle all of those.
 *
 * A solution exists whenever no member has more than `partitions` slots and no zone exceeds its limit. To construct one, sort all slots by
 * zone and member, and deal them out to the partitions round-robin (McNaughton's rule, 1959).
 */

import { findAugmentingPath, type EdgeVisitor } from './augmenting-path.ts';
import { assert, outOfRange } from '../errors.ts';
import type { Zones } from './placement-shares.ts';

export interface ReplicaAssignmentOptions {
  readonly replicationFactor: number;
  /** How many slots each member must own. The total is partitions × replicas. */
  readonly slotCounts: readonly number[];
  readonly zones: Zones;
  /** The previous owners of each partition, excluding nodes that are no longer members. */
  readonly previous: readonly (readonly number[])[];
  /** Tie-breaker that orders the members differently in each partition. */
  readonly rank: (partition: number, member: number) => number;
  /** The order in which partitions are considered for moves. It is shuffled, so that moves are spread evenly over the ring. */
  readonly partitionOrder: readonly number[];
}

/** Returns the owners of each partition, in no particular order. */
export function assignReplicas(options: ReplicaAssignmentOptions): number[][] {
  const assignment = new ReplicaAssignment(options);
  // A previous owner that `keepPrevious` dropped can be swapped back in at no cost. Make these free transfers before any that move data.
  if (assignment.keepPrevious()) assignment.balance(0);
  while (assignment.moveDirectly());
  assignment.balance(Number.POSITIVE_INFINITY);
  return assignment.replicaSets;
}

class ReplicaAssignment {
  readonly replicaSets: number[][];
  readonly #options: ReplicaAssignmentOptions;
  /** How many more slots each member needs; negative if it has too many. The last entry is for the `#vacantMember` pseudo-member. */
  readonly #deficits: number[];
  /** How many more slots each zone needs. */
  readonly #zoneDeficits: number[];
  /** The partitions of each member; the last entry holds the partitions with a vacant slot. */
  readonly #partitionsByMember: readonly Set<number>[];
  /** The index of a pseudo-member that holds all vacant slots, so that a chain can start from a vacant slot. */
  readonly #vacantMember: number;

  constructor(options: ReplicaAssignmentOptions) {
    this.#options = options;
    this.replicaSets = options.previous.map(() => []);
    this.#vacantMember = options.slotCounts.length;
    this.#deficits = [...options.slotCounts, -options.previous.length * options.replicationFactor];
    this.#zoneDeficits = options.zones.replicasMax.map(() => 0);
    this.#partitionsByMember = this.#deficits.map(() => new Set());
    options.slotCounts.forEach((slots, member) => this.#adjustZoneDeficit(member, slots));
    options.previous.forEach((_, partition) => this.#updateVacancy(partition));
  }

  /**
   * Starts from the previous owners. Returns true if some had to be dropped because a partition exceeded its replica count or a zone limit.
   */
  keepPrevious(): boolean {
    let hasDropped = false;
    this.#options.previous.forEach((previous, partition) => {
      for (const member of previous) this.#add(partition, member);
    });
    this.replicaSets.forEach((replicaSet, partition) => {
      for (;;) {
        const surplus = replicaSet.filter((member) => this.#isOverLimit(replicaSet, member));
        if (surplus.length === 0) break;
        this.#remove(partition, this.#findLowestDeficit(surplus));
        hasDropped = true;
      }
    });
    return hasDropped;
  }

  /**
   * Fills vacant slots, and moves slots away from members with too many, wherever a single transfer is enough. Returns true if it moved one.
   * A pass moves at most one slot per partition. Otherwise members that join together would own the same partitions, and fail together.
   */
  moveDirectly(): boolean {
    let hasMoved = false;
    for (const partition of this.#options.partitionOrder) {
      const replicaSet = this.replicaSets[partition] ?? [];
      while (replicaSet.length < this.#options.replicationFactor) {
        const to = this.#findBestRecipient(partition, this.#vacantMember);
        if (to < 0) break;
        this.#add(partition, to);
      }
      const surplus = replicaSet.filter((member) => this.#deficit(member) < 0);
      for (const from of surplus.sort((left, right) => this.#deficit(left) - this.#deficit(right))) {
        const to = this.#findBestRecipient(partition, from);
        if (to < 0) continue;
        this.#transfer(partition, from, to);
        hasMoved = true;
        break;
      }
    }
    return hasMoved;
  }

  /** Moves slots along chains until every member has its share, or until the cheapest chain costs more than `costMax`. */
  balance(costMax: number): void {
    for (;;) {
      const sources = this.#deficits.flatMap((deficit, member) => (deficit < 0 ? [member] : []));
      if (sources.length === 0) return;
      const path = findAugmentingPath({
        memberCount: this.#deficits.length,
        sources,
        isTarget: (member) => this.#deficit(member) > 0,
        forEachEdge: (from, visit) => this.#forEachEdge(from, visit),
      });
      assert(path !== undefined, 'expected a chain of transfers to a member below its share');
      if (path.cost > costMax) return;
      for (const { partition, from, to } of path.transfers) this.#transfer(partition, from, to);
    }
  }

  #forEachEdge(from: number, visit: EdgeVisitor): void {
    const { previous, slotCounts } = this.#options;
    for (const partition of this.#partitionsByMember[from] ?? []) {
      const replicaSet = this.replicaSets[partition] ?? [];
      const previousReplicas = previous[partition] ?? [];
      const refund = from === this.#vacantMember || previousReplicas.includes(from) ? 0 : 1;
      for (let to = 0; to < slotCounts.length; to++) {
        if (this.#canReplace(replicaSet, from, to))
          visit(to, partition, (previousReplicas.includes(to) ? 0 : 1) - refund);
      }
    }
  }

  /** Whether `to` may replace `from`, or fill a vacant slot, among these owners. */
  #canReplace(replicaSet: readonly number[], from: number, to: number): boolean {
    if (replicaSet.includes(to)) return false;
    const { zoneByMember, replicasMax } = this.#options.zones;
    const zone = zoneByMember[to] ?? outOfRange();
    let zoneReplicaCount = zoneByMember[from] === zone ? 0 : 1;
    for (const replica of replicaSet) if (zoneByMember[replica] === zone) zoneReplicaCount++;
    return zoneReplicaCount <= (replicasMax[zone] ?? outOfRange());
  }

  #isOverLimit(replicaSet: readonly number[], member: number): boolean {
    const { zoneByMember, replicasMax } = this.#options.zones;
    const zone = zoneByMember[member] ?? outOfRange();
    const zoneReplicaCount = replicaSet.filter((replica) => zoneByMember[replica] === zone).length;
    return (
      replicaSet.length > this.#options.replicationFactor ||
      zoneReplicaCount > (replicasMax[zone] ?? outOfRange())
    );
  }

  /** Returns the member that most urgently needs a slot, among those that may replace `from` in this partition; -1 if there is none. */
  #findBestRecipient(partition: number, from: number): number {
    const { slotCounts } = this.#options;
    const replicaSet = this.replicaSets[partition] ?? [];
    let best = -1;
    for (let member = 0; member < slotCounts.length; member++) {
      if (this.#deficit(member) <= 0 || !this.#canReplace(replicaSet, from, member)) continue;
      if (best < 0 || this.#compareDeficits(partition, member, best) > 0) best = member;
    }
    return best;
  }

  /**
   * Positive if `member` needs a slot more urgently than `other`. First compares the slot deficits of their zones, relative to each zone's
   * limit. Then compares the deficits of the two members.
   */
  #compareDeficits(partition: number, member: number, other: number): number {
    const { zones, rank } = this.#options;
    const zone = zones.zoneByMember[member] ?? outOfRange();
    const otherZone = zones.zoneByMember[other] ?? outOfRange();
    return (
      (this.#zoneDeficits[zone] ?? outOfRange()) * (zones.replicasMax[otherZone] ?? outOfRange()) -
        (this.#zoneDeficits[otherZone] ?? outOfRange()) * (zones.replicasMax[zone] ?? outOfRange()) ||
      this.#deficit(member) - this.#deficit(other) ||
      rank(partition, other) - rank(partition, member)
    );
  }

  #findLowestDeficit(members: readonly number[]): number {
    return members.reduce((best, member) => (this.#deficit(member) < this.#deficit(best) ? member : best));
  }

  #deficit(member: number): number {
    return this.#deficits[member] ?? outOfRange();
  }

  #transfer(partition: number, from: number, to: number): void {
    if (from !== this.#vacantMember) this.#remove(partition, from);
    this.#add(partition, to);
  }

  #add(partition: number, member: number): void {
    this.replicaSets[partition]?.push(member);
    this.#partitionsByMember[member]?.add(partition);
    this.#updateVacancy(partition);
    this.#adjustDeficit(member, -1);
  }

  #remove(partition: number, member: number): void {
    const replicaSet = this.replicaSets[partition] ?? [];
    replicaSet.splice(replicaSet.indexOf(member), 1);
    this.#partitionsByMember[member]?.delete(partition);
    this.#updateVacancy(partition);
    this.#adjustDeficit(member, 1);
  }

  #updateVacancy(partition: number): void {
    const isVacant = (this.replicaSets[partition]?.length ?? 0) < this.#options.replicationFactor;
    if (isVacant) this.#partitionsByMember[this.#vacantMember]?.add(partition);
    else this.#partitionsByMember[this.#vacantMember]?.delete(partition);
  }

  #adjustDeficit(member: number, delta: number): void {
    this.#deficits[member] = this.#deficit(member) + delta;
    this.#deficits[this.#vacantMember] = this.#deficit(this.#vacantMember) - delta;
    this.#adjustZoneDeficit(member, delta);
  }

  #adjustZoneDeficit(member: number, delta: number): void {
    const zone = this.#options.zones.zoneByMember[member] ?? outOfRange();
    this.#zoneDeficits[zone] = (this.#zoneDeficits[zone] ?? outOfRange()) + delta;
  }
}
