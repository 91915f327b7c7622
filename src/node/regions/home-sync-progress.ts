/**
 * Tracks this node's progress while keys move to this region from their former home region.
 *
 * For each partition, it records which of that region's replicas this node has synced with. Only syncs after the region stopped accepting
 * updates count. One replica is not enough: the last versions chosen by Paxos are only guaranteed to be on a majority of the replicas.
 * During a membership change in that region, this takes a majority of the old owners and one of the new owners (core/ring/quorum.ts).
 */

import type { NodeId, QuorumSettings } from '../../core/config.ts';
import { countJointly, type ReplicaSet } from '../../core/ring/quorum.ts';
import { quorumSizes } from '../quorum/quorum-sizes.ts';

export class HomeSyncProgress {
  readonly #quorumSize: number;
  readonly #syncedReplicas: ReadonlyMap<number, Set<NodeId>>;
  #passCount = 0;

  constructor(ownedPartitions: readonly number[], quorum: QuorumSettings) {
    this.#quorumSize = quorumSizes(quorum).prepare;
    this.#syncedReplicas = new Map(ownedPartitions.map((partition) => [partition, new Set()]));
  }

  /** Makes `nextReplica` choose other replicas, so that one that keeps failing does not hold up the move. */
  rotate(): void {
    this.#passCount++;
  }

  markSynced(partition: number, replicaId: NodeId): void {
    this.#syncedReplicas.get(partition)?.add(replicaId);
  }

  /** The next replica to sync a partition with; undefined if enough replicas have been synced, or if no further replica is up. */
  nextReplica(
    partition: number,
    replicaSet: ReplicaSet,
    liveReplicas: readonly NodeId[],
  ): NodeId | undefined {
    const synced = this.#syncedReplicas.get(partition);
    if (synced === undefined || this.#isQuorum(synced, replicaSet)) return undefined;
    const candidates = liveReplicas.filter((replicaId) => !synced.has(replicaId));
    return candidates[this.#passCount % candidates.length];
  }

  /** Whether every partition has been synced with a prepare quorum, so that this node has all versions chosen by Paxos. */
  isComplete(replicaSetOf: (partition: number) => ReplicaSet): boolean {
    return [...this.#syncedReplicas].every(([partition, synced]) =>
      this.#isQuorum(synced, replicaSetOf(partition)),
    );
  }

  #isQuorum(synced: ReadonlySet<NodeId>, replicaSet: ReplicaSet): boolean {
    return countJointly(replicaSet, (replicaId) => synced.has(replicaId)) >= this.#quorumSize;
  }
}
