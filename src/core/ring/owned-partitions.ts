/** Finds the partitions that a node owns, and the other owners of those partitions. */

import type { NodeId } from '../config.ts';
import { holdersIn, type PlacementTable } from './placement.ts';

export interface OwnedPartition {
  readonly partition: number;
  /**
   * The other owners, which may have records that this node lacks. While the partition is moving, these are the owners from before the
   * move.
   */
  readonly others: readonly NodeId[];
  /** The number of owners. While the partition is moving, this counts the owners from before the move. */
  readonly owners: number;
  readonly isMoving: boolean;
  /** True if the node becomes an owner through the current move. */
  readonly isNew: boolean;
}

/** Returns the partitions that `self` owns, in ascending order, each with its other owners. */
export function ownedPartitions(placement: PlacementTable, self: NodeId): OwnedPartition[] {
  const owned: OwnedPartition[] = [];
  for (let partition = 0; partition < placement.partitions; partition++) {
    const { owners, before, sources, isMoving } = holdersIn(placement, partition);
    if (!owners.includes(self)) continue;
    owned.push({
      partition,
      others: sources.filter((owner) => owner !== self),
      owners: before.length,
      isMoving,
      isNew: !before.includes(self),
    });
  }
  return owned;
}

/**
 * Maps each peer to the partitions that both it and `self` own, as current or pending owners. Peers are sorted by id, and partitions by
 * number.
 */
export function sharedPartitions(placement: PlacementTable, self: NodeId): Map<NodeId, number[]> {
  const shared = new Map<NodeId, number[]>();
  for (const { partition } of ownedPartitions(placement, self)) {
    for (const owner of placement.owners(partition)) {
      if (owner === self) continue;
      const partitions = shared.get(owner);
      if (partitions === undefined) shared.set(owner, [partition]);
      else partitions.push(partition);
    }
  }
  return new Map([...shared].sort(([left], [right]) => (left < right ? -1 : 1)));
}
