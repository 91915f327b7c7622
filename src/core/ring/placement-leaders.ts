/**
 * Chooses the lead of each partition: its first owner, and the preferred target of client requests. Each member leads 1/N of the partitions
 * that it owns, rounded down or up, where N is `replicationFactor`.
 *
 * Such an assignment always exists. Splitting each partition's lead role evenly among its owners gives a fractional solution. This is a
 * flow problem with integer bounds, so it then also has an integer solution.
 *
 * Lead roles are passed along chains of co-owners until each member has its share. Changing the lead of a partition moves no data.
 */

import { findAugmentingPath, type EdgeVisitor } from './augmenting-path.ts';
import { assert, outOfRange } from '../errors.ts';

export interface LeaderOptions {
  /** The owners of each partition. All partitions have the same number of owners. */
  readonly replicaSets: readonly (readonly number[])[];
  readonly replicationFactor: number;
  /** Number of partition replicas that each member owns. */
  readonly replicaCounts: readonly number[];
  /** The previous lead of each partition, or -1 if there is none. */
  readonly previousLeaders: readonly number[];
  readonly rank: (partition: number, member: number) => number;
}

/** Returns the lead (first owner) of each partition. */
export function assignLeaders(options: LeaderOptions): number[] {
  const assignment = new LeaderAssignment(options);
  assignment.keepPrevious();
  assignment.assignVacant();
  assignment.transferDirectly();
  assignment.balance();
  return assignment.leaders;
}

class LeaderAssignment {
  readonly leaders: number[];
  readonly #options: LeaderOptions;
  /** The partitions that each member leads. */
  readonly #ledPartitions: readonly Set<number>[];

  constructor(options: LeaderOptions) {
    this.#options = options;
    this.leaders = options.replicaSets.map(() => -1);
    this.#ledPartitions = options.replicaCounts.map(() => new Set());
  }

  keepPrevious(): void {
    this.#options.replicaSets.forEach((replicaSet, partition) => {
      const previousLeader = this.#options.previousLeaders[partition] ?? -1;
      if (replicaSet.includes(previousLeader)) this.#setLeader(partition, previousLeader);
    });
  }

  /** Assigns each partition that has no lead to the owner that is furthest below its share. */
  assignVacant(): void {
    const { replicaSets, rank } = this.#options;
    replicaSets.forEach((candidates, partition) => {
      if ((this.leaders[partition] ?? -1) >= 0) return;
      const [neediest] = [...candidates].sort(
        (left, right) =>
          this.#deficit(right) - this.#deficit(left) || rank(partition, left) - rank(partition, right),
      );
      if (neediest !== undefined) this.#setLeader(partition, neediest);
    });
  }

  /**
   * Passes lead roles directly from members above their share to co-owners below their share. This single pass does most of the balancing.
   */
  transferDirectly(): void {
    this.#options.replicaSets.forEach((replicaSet, partition) => {
      const leader = this.leaders[partition] ?? -1;
      if (this.#deficit(leader) > -1) return;
      const to = replicaSet.find((replica) => this.#deficit(replica) > 0);
      if (to !== undefined) this.#transfer(partition, leader, to);
    });
  }

  /** Passes lead roles along chains of co-owners until every member has its share, rounded down or up. */
  balance(): void {
    const members = this.#ledPartitions.map((_, member) => member);
    const isOverloaded = (member: number): boolean => this.#deficit(member) <= -1;
    const isUnderloaded = (member: number): boolean => this.#deficit(member) >= 1;
    for (;;) {
      const overloaded = members.filter(isOverloaded);
      const isRecipient =
        overloaded.length > 0 ? (member: number) => this.#deficit(member) > 0 : isUnderloaded;
      const donors =
        overloaded.length > 0 ? overloaded : members.filter((member) => this.#deficit(member) < 0);
      if (overloaded.length === 0 && !members.some(isUnderloaded)) return;
      const path = findAugmentingPath({
        memberCount: members.length,
        sources: donors,
        isTarget: isRecipient,
        forEachEdge: (from, visit) => this.#forEachEdge(from, visit),
      });
      assert(path !== undefined, 'expected a chain of transfers that balances the partition leads');
      for (const { partition, from, to } of path.transfers) this.#transfer(partition, from, to);
    }
  }

  #forEachEdge(from: number, visit: EdgeVisitor): void {
    for (const partition of this.#ledPartitions[from] ?? []) {
      for (const to of this.#options.replicaSets[partition] ?? []) if (to !== from) visit(to, partition, 1);
    }
  }

  /** How many more partitions the member should lead; negative if it leads too many. */
  #deficit(member: number): number {
    return (
      (this.#options.replicaCounts[member] ?? outOfRange()) / this.#options.replicationFactor -
      (this.#ledPartitions[member]?.size ?? 0)
    );
  }

  #transfer(partition: number, from: number, to: number): void {
    this.#ledPartitions[from]?.delete(partition);
    this.#setLeader(partition, to);
  }

  #setLeader(partition: number, member: number): void {
    this.leaders[partition] = member;
    this.#ledPartitions[member]?.add(partition);
  }
}
