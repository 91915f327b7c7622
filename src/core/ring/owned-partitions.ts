/** Finds the partitions that a node owns, and the other owners of those partitions. */

import type { NodeId } from '../config.ts';
import { getReplicaSet, type PlacementTable } from './placement.ts';

export interface OwnedPartition {
  readonly partition: number;
  /**
   * The other owners, which may have records that this node lacks. While the partition is moving, these are the owners from before the
   * move.
   */
  readonly peers: readonly NodeId[];
  /** The number of owners. While the partition is moving, this counts the owners from before the move. */
  readonly replicaCount: number;
  readonly isMoving: boolean;
  /** True if the node becomes an owner through the current move. */
  readonly isNewReplica: boolean;
}

/** Returns the partitions that `self` owns, in ascending order, each with its other owners. */
export function ownedPartitions(placement: PlacementTable, self: NodeId): OwnedPartition[] {
  const owned: OwnedPartition[] = [];
  for (let partition = 0; partition < placement.partitions; partition++) {
    const { replicaIds, before, sources, isMoving } = getReplicaSet(placement, partition);
    if (!replicaIds.includes(self)) continue;
    owned.push({
      partition,
      peers: sources.filter((replicaId) => replicaId !== self),
      replicaCount: before.length,
      isMoving,
      isNewReplica: !before.includes(self),
    });
  }
  return owned;
}

/**
 * Maps each peer to the partitions that both it and `self` own, as current or pending owners. Peers are sorted by id, and partitions by
 * number.
 */
export function sharedPartitions(placement: PlacementTable, self: NodeId): Map<NodeId, number[]> {
  const partitionsByPeer = new Map<NodeId, number[]>();
  for (const { partition } of ownedPartitions(placement, self)) {
    for (const replicaId of placement.replicaIds(partition)) {
      if (replicaId === self) continue;
      const partitions = partitionsByPeer.get(replicaId);
      if (partitions === undefined) partitionsByPeer.set(replicaId, [partition]);
      else partitions.push(partition);
    }
  }
  return new Map([...partitionsByPeer].sort(([left], [right]) => (left < right ? -1 : 1)));
}
