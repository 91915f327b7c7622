/**
 * When keys move to this region from their former home region, tracks how many replicas of that region this node has synced with since they
 * stopped accepting updates. The last versions chosen by Paxos are on a majority of those replicas, but perhaps not on the first replica
 * asked.
 */

import type { NodeId, QuorumSettings } from '../../core/config.ts';
import { quorumSizes } from '../consensus/quorum-sizes.ts';

export class FormerOwners {
  readonly #needed: number;
  readonly #compared: ReadonlyMap<number, Set<NodeId>>;

  /** `partitions` are the partitions that this node owns. */
  constructor(partitions: readonly number[], quorum: QuorumSettings) {
    this.#needed = quorumSizes(quorum).toPrepare;
    this.#compared = new Map(partitions.map((partition) => [partition, new Set()]));
  }

  compared(partition: number, owner: NodeId): void {
    this.#compared.get(partition)?.add(owner);
  }

  /** The next replica to ask about a partition; undefined if enough were asked, or no other replica is up. */
  next(partition: number, up: readonly NodeId[]): NodeId | undefined {
    const compared = this.#compared.get(partition);
    if (compared === undefined || compared.size >= this.#needed) return undefined;
    return up.find((owner) => !compared.has(owner));
  }

  /** Whether this node has all chosen versions. */
  get areEnough(): boolean {
    return [...this.#compared.values()].every(({ size }) => size >= this.#needed);
  }
}
