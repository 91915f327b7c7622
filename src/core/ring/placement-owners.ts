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

import { cheapestChain, type OfferStep } from './cheapest-chain.ts';
import { assert, outOfRange } from '../errors.ts';
import type { Zones } from './placement-shares.ts';

export interface OwnersOptions {
  readonly replicas: number;
  /** How many slots each member must own. The total is partitions × replicas. */
  readonly slots: readonly number[];
  readonly zones: Zones;
  /** The previous owners of each partition, excluding nodes that are no longer members. */
  readonly previous: readonly (readonly number[])[];
  /** Tie-breaker that orders the members differently in each partition. */
  readonly rank: (partition: number, member: number) => number;
  /** The order in which partitions are considered for moves. It is shuffled, so that moves are spread evenly over the ring. */
  readonly order: readonly number[];
}

/** Returns the owners of each partition, in no particular order. */
export function assignOwners(options: OwnersOptions): number[][] {
  const assignment = new OwnerAssignment(options);
  // A previous owner that `keepPrevious` dropped can be swapped back in at no cost. Make these free transfers before any that move data.
  if (assignment.keepPrevious()) assignment.balance(0);
  while (assignment.moveDirectly());
  assignment.balance(Number.POSITIVE_INFINITY);
  return assignment.owners;
}

class OwnerAssignment {
  readonly owners: number[][];
  readonly #options: OwnersOptions;
  /** How many more slots each member needs; negative if it has too many. The last entry is for the `#vacant` pseudo-member. */
  readonly #missing: number[];
  /** How many more slots each zone needs. */
  readonly #zoneMissing: number[];
  /** The partitions of each member; the last entry holds the partitions with a vacant slot. */
  readonly #partitions: readonly Set<number>[];
  /** The index of a pseudo-member that holds all vacant slots, so that a chain can start from a vacant slot. */
  readonly #vacant: number;

  constructor(options: OwnersOptions) {
    this.#options = options;
    this.owners = options.previous.map(() => []);
    this.#vacant = options.slots.length;
    this.#missing = [...options.slots, -options.previous.length * options.replicas];
    this.#zoneMissing = options.zones.replicasMax.map(() => 0);
    this.#partitions = this.#missing.map(() => new Set());
    options.slots.forEach((slots, member) => this.#noteZone(member, slots));
    options.previous.forEach((_, partition) => this.#noteVacancy(partition));
  }

  /**
   * Starts from the previous owners. Returns true if some had to be dropped because a partition exceeded its replica count or a zone limit.
   */
  keepPrevious(): boolean {
    let isCrowded = false;
    this.#options.previous.forEach((previous, partition) => {
      for (const member of previous) this.#add(partition, member);
    });
    this.owners.forEach((owners, partition) => {
      for (;;) {
        const surplus = owners.filter((member) => this.#isOverLimit(owners, member));
        if (surplus.length === 0) break;
        this.#remove(partition, this.#leastMissing(surplus));
        isCrowded = true;
      }
    });
    return isCrowded;
  }

  /**
   * Fills vacant slots, and moves slots away from members with too many, wherever a single transfer is enough. Returns true if it moved one.
   * A pass moves at most one slot per partition. Otherwise members that join together would own the same partitions, and fail together.
   */
  moveDirectly(): boolean {
    let hasMoved = false;
    for (const partition of this.#options.order) {
      const owners = this.owners[partition] ?? [];
      while (owners.length < this.#options.replicas) {
        const to = this.#mostMissing(partition, this.#vacant);
        if (to < 0) break;
        this.#add(partition, to);
      }
      const surplus = owners.filter((member) => this.#missingOf(member) < 0);
      for (const from of surplus.sort((left, right) => this.#missingOf(left) - this.#missingOf(right))) {
        const to = this.#mostMissing(partition, from);
        if (to < 0) continue;
        this.#exchange(partition, from, to);
        hasMoved = true;
        break;
      }
    }
    return hasMoved;
  }

  /** Moves slots along chains until every member has its share, or until the cheapest chain costs more than `costMax`. */
  balance(costMax: number): void {
    for (;;) {
      const sources = this.#missing.flatMap((missing, member) => (missing < 0 ? [member] : []));
      if (sources.length === 0) return;
      const chain = cheapestChain({
        members: this.#missing.length,
        sources,
        isTarget: (member) => this.#missingOf(member) > 0,
        offerSteps: (from, offer) => this.#offerSteps(from, offer),
      });
      assert(chain !== undefined, 'expected a chain of transfers to a member below its share');
      if (chain.cost > costMax) return;
      for (const { partition, from, to } of chain.steps) this.#exchange(partition, from, to);
    }
  }

  #offerSteps(from: number, offer: OfferStep): void {
    const { previous, slots } = this.#options;
    for (const partition of this.#partitions[from] ?? []) {
      const owners = this.owners[partition] ?? [];
      const before = previous[partition] ?? [];
      const refund = from === this.#vacant || before.includes(from) ? 0 : 1;
      for (let to = 0; to < slots.length; to++) {
        if (this.#maySucceed(owners, from, to)) offer(to, partition, (before.includes(to) ? 0 : 1) - refund);
      }
    }
  }

  /** Whether `to` may replace `from`, or fill a vacant slot, among these owners. */
  #maySucceed(owners: readonly number[], from: number, to: number): boolean {
    if (owners.includes(to)) return false;
    const { of, replicasMax } = this.#options.zones;
    const zone = of[to] ?? outOfRange();
    let inZone = of[from] === zone ? 0 : 1;
    for (const owner of owners) if (of[owner] === zone) inZone++;
    return inZone <= (replicasMax[zone] ?? outOfRange());
  }

  #isOverLimit(owners: readonly number[], member: number): boolean {
    const { of, replicasMax } = this.#options.zones;
    const zone = of[member] ?? outOfRange();
    const inZone = owners.filter((owner) => of[owner] === zone).length;
    return owners.length > this.#options.replicas || inZone > (replicasMax[zone] ?? outOfRange());
  }

  /** Returns the member that most urgently needs a slot, among those that may replace `from` in this partition; -1 if there is none. */
  #mostMissing(partition: number, from: number): number {
    const { slots } = this.#options;
    const owners = this.owners[partition] ?? [];
    let best = -1;
    for (let member = 0; member < slots.length; member++) {
      if (this.#missingOf(member) <= 0 || !this.#maySucceed(owners, from, member)) continue;
      if (best < 0 || this.#urgency(partition, member, best) > 0) best = member;
    }
    return best;
  }

  /**
   * Positive if `member` needs a slot more urgently than `other`. First compares the slot deficits of their zones, relative to each zone's
   * limit. Then compares the deficits of the two members.
   */
  #urgency(partition: number, member: number, other: number): number {
    const { zones, rank } = this.#options;
    const zone = zones.of[member] ?? outOfRange();
    const otherZone = zones.of[other] ?? outOfRange();
    return (
      (this.#zoneMissing[zone] ?? outOfRange()) * (zones.replicasMax[otherZone] ?? outOfRange()) -
        (this.#zoneMissing[otherZone] ?? outOfRange()) * (zones.replicasMax[zone] ?? outOfRange()) ||
      this.#missingOf(member) - this.#missingOf(other) ||
      rank(partition, other) - rank(partition, member)
    );
  }

  #leastMissing(members: readonly number[]): number {
    return members.reduce((least, member) =>
      this.#missingOf(member) < this.#missingOf(least) ? member : least,
    );
  }

  #missingOf(member: number): number {
    return this.#missing[member] ?? outOfRange();
  }

  #exchange(partition: number, from: number, to: number): void {
    if (from !== this.#vacant) this.#remove(partition, from);
    this.#add(partition, to);
  }

  #add(partition: number, member: number): void {
    this.owners[partition]?.push(member);
    this.#partitions[member]?.add(partition);
    this.#noteVacancy(partition);
    this.#count(member, -1);
  }

  #remove(partition: number, member: number): void {
    const owners = this.owners[partition] ?? [];
    owners.splice(owners.indexOf(member), 1);
    this.#partitions[member]?.delete(partition);
    this.#noteVacancy(partition);
    this.#count(member, 1);
  }

  #noteVacancy(partition: number): void {
    const isVacant = (this.owners[partition]?.length ?? 0) < this.#options.replicas;
    if (isVacant) this.#partitions[this.#vacant]?.add(partition);
    else this.#partitions[this.#vacant]?.delete(partition);
  }

  #count(member: number, change: number): void {
    this.#missing[member] = this.#missingOf(member) + change;
    this.#missing[this.#vacant] = this.#missingOf(this.#vacant) - change;
    this.#noteZone(member, change);
  }

  #noteZone(member: number, change: number): void {
    const zone = this.#options.zones.of[member] ?? outOfRange();
    this.#zoneMissing[zone] = (this.#zoneMissing[zone] ?? outOfRange()) + change;
  }
}
