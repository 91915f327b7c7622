/**
 * Finds the cheapest chain of transfers that moves one unit from a member with too many to a member with too few: the
 * augmenting path of min-cost flow (Ford & Fulkerson 1962), found by label correction.
 *
 * An edge may have a negative cost, if it undoes a more expensive edge, but there must be no negative cycle. Among equally
 * cheap chains the shortest wins, so a chain never makes conflicting changes to one partition.
 */

/** In `partition`, `to` replaces `from`. */
interface ChainStep {
  readonly from: number;
  readonly to: number;
  readonly partition: number;
}

export interface Chain {
  readonly cost: number;
  readonly steps: readonly ChainStep[];
}

/** Receives one outgoing edge of the member under consideration. */
export type OfferStep = (to: number, partition: number, cost: number) => void;

/** Greater than any number of edges, so that a lower cost wins over a shorter chain. */
const costWeight = 1 << 12;

export function cheapestChain(options: {
  /** Number of members; they are numbered from 0. */
  readonly members: number;
  readonly sources: readonly number[];
  readonly isTarget: (member: number) => boolean;
  /** Offers each outgoing edge of the member. */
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
      const length = lengths[from] ?? 0;
      offerSteps(from, (to, partition, cost) => {
        const through = length + cost * costWeight + 1;
        if (through >= (lengths[to] ?? 0)) return;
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
    const isReached = (lengths[member] ?? 0) < Number.POSITIVE_INFINITY;
    if (isReached && isTarget(member) && (best < 0 || (lengths[member] ?? 0) < (lengths[best] ?? 0)))
      best = member;
  }
  if (best < 0) return undefined;
  const steps: ChainStep[] = [];
  for (let to = best; (previous[to] ?? -1) >= 0; to = previous[to] ?? -1) {
    steps.unshift({ from: previous[to] ?? -1, to, partition: partitions[to] ?? -1 });
  }
  return { cost: Math.floor((lengths[best] ?? 0) / costWeight), steps };
}
