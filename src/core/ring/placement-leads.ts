/**
 * Chooses the lead of each partition: its first owner, and the preferred target of client requests. Each member leads 1/N of the partitions
 * that it owns, rounded down or up, where N is `replicas`.
 *
 * Such an assignment always exists. Splitting each partition's lead role evenly among its owners gives a fractional solution. This is a
 * flow problem with integer bounds, so it then also has an integer solution.
 *
 * Lead roles are passed along chains of co-owners until each member has its share. Changing the lead of a partition moves no data.
 */

import { cheapestChain, type OfferStep } from './cheapest-chain.ts';
import { assert, outOfRange } from '../errors.ts';

export interface LeadsOptions {
  /** The owners of each partition. All partitions have the same number of owners. */
  readonly owners: readonly (readonly number[])[];
  readonly replicas: number;
  /** Number of partition replicas that each member owns. */
  readonly slots: readonly number[];
  /** The previous lead of each partition, or -1 if there is none. */
  readonly previous: readonly number[];
  readonly rank: (partition: number, member: number) => number;
}

/** Returns the lead (first owner) of each partition. */
export function assignLeads(options: LeadsOptions): number[] {
  const assignment = new LeadAssignment(options);
  assignment.keepPrevious();
  assignment.fill();
  assignment.passOnDirectly();
  assignment.balance();
  return assignment.leads;
}

class LeadAssignment {
  readonly leads: number[];
  readonly #options: LeadsOptions;
  /** The partitions that each member leads. */
  readonly #led: readonly Set<number>[];

  constructor(options: LeadsOptions) {
    this.#options = options;
    this.leads = options.owners.map(() => -1);
    this.#led = options.slots.map(() => new Set());
  }

  keepPrevious(): void {
    this.#options.owners.forEach((owners, partition) => {
      const before = this.#options.previous[partition] ?? -1;
      if (owners.includes(before)) this.#lead(partition, before);
    });
  }

  /** Assigns each partition that has no lead to the owner that is furthest below its share. */
  fill(): void {
    const { owners, rank } = this.#options;
    owners.forEach((candidates, partition) => {
      if ((this.leads[partition] ?? -1) >= 0) return;
      const [first] = [...candidates].sort(
        (left, right) =>
          this.#missingOf(right) - this.#missingOf(left) || rank(partition, left) - rank(partition, right),
      );
      if (first !== undefined) this.#lead(partition, first);
    });
  }

  /**
   * Passes lead roles directly from members above their share to co-owners below their share. This single pass does most of the balancing.
   */
  passOnDirectly(): void {
    this.#options.owners.forEach((owners, partition) => {
      const lead = this.leads[partition] ?? -1;
      if (this.#missingOf(lead) > -1) return;
      const to = owners.find((owner) => this.#missingOf(owner) > 0);
      if (to !== undefined) this.#passOn(partition, lead, to);
    });
  }

  /** Passes lead roles along chains of co-owners until every member has its share, rounded down or up. */
  balance(): void {
    const members = this.#led.map((_, member) => member);
    const isOver = (member: number): boolean => this.#missingOf(member) <= -1;
    const isUnder = (member: number): boolean => this.#missingOf(member) >= 1;
    for (;;) {
      const over = members.filter(isOver);
      const takers = over.length > 0 ? (member: number) => this.#missingOf(member) > 0 : isUnder;
      const givers = over.length > 0 ? over : members.filter((member) => this.#missingOf(member) < 0);
      if (over.length === 0 && !members.some(isUnder)) return;
      const chain = cheapestChain({
        members: members.length,
        sources: givers,
        isTarget: takers,
        offerSteps: (from, offer) => this.#offerSteps(from, offer),
      });
      assert(chain !== undefined, 'expected a chain of transfers that balances the partition leads');
      for (const { partition, from, to } of chain.steps) this.#passOn(partition, from, to);
    }
  }

  #offerSteps(from: number, offer: OfferStep): void {
    for (const partition of this.#led[from] ?? []) {
      for (const to of this.#options.owners[partition] ?? []) if (to !== from) offer(to, partition, 1);
    }
  }

  /** How many more partitions the member should lead; negative if it leads too many. */
  #missingOf(member: number): number {
    return (
      (this.#options.slots[member] ?? outOfRange()) / this.#options.replicas - (this.#led[member]?.size ?? 0)
    );
  }

  #passOn(partition: number, from: number, to: number): void {
    this.#led[from]?.delete(partition);
    this.#lead(partition, to);
  }

  #lead(partition: number, member: number): void {
    this.leads[partition] = member;
    this.#led[member]?.add(partition);
  }
}
