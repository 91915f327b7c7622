/**
 * Tracks this node's progress while keys move to this region from their former home region (the region that executed their writes).
 *
 * For each partition, it records which of that region's replicas this node has synced with. Only syncs after the region stopped accepting
 * updates count. One replica is not enough: the last versions chosen by Paxos are only guaranteed to be on a majority of the replicas.
 */

import type { NodeId, QuorumSettings } from '../../core/config.ts';
import { quorumSizes } from '../consensus/quorum-sizes.ts';

export class FormerOwners {
  readonly #needed: number;
  readonly #compared: ReadonlyMap<number, Set<NodeId>>;

  /** `partitions` are the partitions that this node owns. */
  constructor(partitions: readonly number[], quorum: QuorumSettings) {
    this.#needed = quorumSizes(quorum).prepare;
    this.#compared = new Map(partitions.map((partition) => [partition, new Set()]));
  }

  compared(partition: number, replicaId: NodeId): void {
    this.#compared.get(partition)?.add(replicaId);
  }

  /** The next replica to sync a partition with; undefined if enough replicas have been synced, or if no further replica is up. */
  next(partition: number, up: readonly NodeId[]): NodeId | undefined {
    const compared = this.#compared.get(partition);
    if (compared === undefined || compared.size >= this.#needed) return undefined;
    return up.find((replicaId) => !compared.has(replicaId));
  }

  /** Whether every partition has been synced with a prepare quorum, so that this node has all versions chosen by Paxos. */
  get areEnough(): boolean {
    return [...this.#compared.values()].every(({ size }) => size >= this.#needed);
  }
}
