/**
 * Finds the cheapest chain of transfers that moves one unit (such as a partition replica) from a member with a surplus to a member with a
 * deficit. This is the augmenting path of min-cost flow (Ford & Fulkerson 1962), found by a label-correcting search (Bellman-Ford).
 *
 * An edge has a negative cost if it undoes an earlier, costly transfer. The graph must have no negative cycle. Ties in cost go to the
 * shortest chain, so a chain never makes conflicting changes to one partition.
 */

import { outOfRange } from '../errors.ts';

/** One transfer in a chain: member `to` replaces member `from` in `partition`. */
interface ChainStep {
  readonly from: number;
  readonly to: number;
  readonly partition: number;
}

export interface Chain {
  readonly cost: number;
  readonly steps: readonly ChainStep[];
}

/** Callback that receives one outgoing edge of the member being visited. */
export type OfferStep = (to: number, partition: number, cost: number) => void;

/**
 * Edge costs are multiplied by this factor. It exceeds the length of any chain, so chains are ordered by cost, and length only breaks ties.
 */
const costWeight = 1 << 12;

export function cheapestChain(options: {
  /** Number of members; they are numbered from 0. */
  readonly members: number;
  readonly sources: readonly number[];
  readonly isTarget: (member: number) => boolean;
  /** Calls `offer` for each outgoing edge of member `from`. */
  readonly offerSteps: (from: number, offer: OfferStep) => void;
}): Chain | undefined {
  const { members, sources, isTarget, offerSteps } = options;
  const lengths = new Float64Array(members).fill(Number.POSITIVE_INFINITY);
  const previous = new Int32Array(members).fill(-1);
  const partitions = new Int32Array(members).fill(-1);
  for (const source of sources) lengths[source] = 0;
  let queue = [...sources];
  while (queue.length > 0) {
    const improved = new Set<number>();
    for (const from of queue) {
      const length = lengths[from] ?? outOfRange();
      offerSteps(from, (to, partition, cost) => {
        const through = length + cost * costWeight + 1;
        if (through >= (lengths[to] ?? outOfRange())) return;
        lengths[to] = through;
        previous[to] = from;
        partitions[to] = partition;
        improved.add(to);
      });
    }
    queue = [...improved];
  }
  let best = -1;
  for (let member = 0; member < members; member++) {
    const isReached = (lengths[member] ?? outOfRange()) < Number.POSITIVE_INFINITY;
    if (
      isReached &&
      isTarget(member) &&
      (best < 0 || (lengths[member] ?? outOfRange()) < (lengths[best] ?? outOfRange()))
    )
      best = member;
  }
  if (best < 0) return undefined;
  const steps: ChainStep[] = [];
  for (let to = best; (previous[to] ?? -1) >= 0; to = previous[to] ?? -1) {
    steps.unshift({ from: previous[to] ?? -1, to, partition: partitions[to] ?? -1 });
  }
  return { cost: Math.floor((lengths[best] ?? outOfRange()) / costWeight), steps };
}
