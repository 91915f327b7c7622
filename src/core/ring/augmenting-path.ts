/**
 * Finds the cheapest chain of transfers that moves one unit (such as a partition replica) from a member with a surplus to a member with a
 * deficit. This is the augmenting path of min-cost flow (Ford & Fulkerson 1962), found by a label-correcting search (Bellman-Ford).
 *
 * An edge has a negative cost if it undoes an earlier, costly transfer. The graph must have no negative cycle. Ties in cost go to the
 * shortest chain, so a chain never makes conflicting changes to one partition.
 */

import { outOfRange } from '../errors.ts';

/** One transfer in a chain: member `to` replaces member `from` in `partition`. */
interface Transfer {
  readonly from: number;
  readonly to: number;
  readonly partition: number;
}

export interface AugmentingPath {
  readonly cost: number;
  readonly transfers: readonly Transfer[];
}

/** Callback that receives one outgoing edge of the member being visited. */
export type EdgeVisitor = (to: number, partition: number, cost: number) => void;

/**
 * Edge costs are multiplied by this factor. It exceeds the length of any chain, so chains are ordered by cost, and length only breaks ties.
 */
const costWeight = 1 << 12;

export function findAugmentingPath(options: {
  /** Number of members; they are numbered from 0. */
  readonly memberCount: number;
  readonly sources: readonly number[];
  readonly isTarget: (member: number) => boolean;
  /** Calls `visit` for each outgoing edge of member `from`. */
  readonly forEachEdge: (from: number, visit: EdgeVisitor) => void;
}): AugmentingPath | undefined {
  const { memberCount, sources, isTarget, forEachEdge } = options;
  const distances = new Float64Array(memberCount).fill(Number.POSITIVE_INFINITY);
  const predecessors = new Int32Array(memberCount).fill(-1);
  const partitions = new Int32Array(memberCount).fill(-1);
  for (const source of sources) distances[source] = 0;
  let queue = [...sources];
  while (queue.length > 0) {
    const improved = new Set<number>();
    for (const from of queue) {
      const distance = distances[from] ?? outOfRange();
      forEachEdge(from, (to, partition, cost) => {
        const newDistance = distance + cost * costWeight + 1;
        if (newDistance >= (distances[to] ?? outOfRange())) return;
        distances[to] = newDistance;
        predecessors[to] = from;
        partitions[to] = partition;
        improved.add(to);
      });
    }
    queue = [...improved];
  }
  let bestTarget = -1;
  for (let member = 0; member < memberCount; member++) {
    const isReached = (distances[member] ?? outOfRange()) < Number.POSITIVE_INFINITY;
    if (
      isReached &&
      isTarget(member) &&
      (bestTarget < 0 || (distances[member] ?? outOfRange()) < (distances[bestTarget] ?? outOfRange()))
    )
      bestTarget = member;
  }
  if (bestTarget < 0) return undefined;
  const transfers: Transfer[] = [];
  for (let to = bestTarget; (predecessors[to] ?? -1) >= 0; to = predecessors[to] ?? -1) {
    transfers.unshift({ from: predecessors[to] ?? -1, to, partition: partitions[to] ?? -1 });
  }
  return { cost: Math.floor((distances[bestTarget] ?? outOfRange()) / costWeight), transfers };
}
