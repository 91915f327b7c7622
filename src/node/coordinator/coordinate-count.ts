/**
 * Asks the replicas of some token ranges to count their live keys, and compares the replies (core/merkle/range-count.ts). Like a scan, it
 * needs R authoritative replicas of each partition, and does not wait for a slow one (hedged-calls.ts).
 */

import type { NodeId } from '../../core/config.ts';
import {
  combineCounts,
  type CountQuery,
  type CountVerdict,
  type RangeCount,
} from '../../core/merkle/range-count.ts';
import { currentReplicas } from '../../core/ring/placement.ts';
import { partitionOf, type TokenRange } from '../../core/ring/token.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { RequestOptions, ScanFailure } from '../requests/api/request-outcomes.ts';
import { callReplica, createScanFailure, type LocalResponder } from './coordinate-scan.ts';
import { gatherReplies } from '../quorum/hedged-calls.ts';

export interface RangeCountRequest extends Pick<RequestOptions, 'client' | 'timeline'> {
  readonly query: CountQuery;
  /** At most `limits.merkleRangesPerRequest` ascending ranges, each within one partition. */
  readonly ranges: readonly TokenRange[];
}

/** `verdicts` has one item for each range of the request. */
export type RangeCountOutcome =
  | { readonly kind: 'compared'; readonly verdicts: readonly CountVerdict[] }
  | ScanFailure;

/** One replica's counts of the ranges for which it is authoritative. */
type ReplicaCounts = ReadonlyMap<TokenRange, RangeCount>;

/** Never rejects. */
export async function coordinateCount(
  nodeContext: NodeContext,
  localResponder: LocalResponder,
  { query, ranges, r, timeoutMs }: RangeCountRequest & { readonly r: number; readonly timeoutMs: number },
): Promise<RangeCountOutcome> {
  const { placement, isUp } = nodeContext;
  const findPartition = ({ first }: TokenRange): number => partitionOf(first, placement.partitions);
  const findReplicas = (range: TokenRange): readonly NodeId[] =>
    currentReplicas(placement, findPartition(range));
  const fetchCounts = async (replicaId: NodeId): Promise<ReplicaCounts | undefined> => {
    const owned = ranges.filter((range) => findReplicas(range).includes(replicaId));
    const request = { kind: 'count-keys', timeoutMs, query, ranges: owned } as const;
    const reply = await callReplica(nodeContext, localResponder, replicaId, request);
    if (reply.kind !== 'key-counts' || reply.counts.length !== owned.length) return undefined;
    const counts = new Map<TokenRange, RangeCount>();
    for (const [index, range] of owned.entries()) {
      const count = reply.counts[index];
      if (count?.isAuthoritative === true) counts.set(range, count);
    }
    return counts;
  };
  const findShortRange = (replies: ReadonlyMap<NodeId, ReplicaCounts>): TokenRange | undefined =>
    ranges.find((range) => collectCounts(replies, range).length < r);
  const replies = await gatherReplies(nodeContext, {
    nodeIds: [...new Set(ranges.flatMap(findReplicas))].filter((replicaId) => isUp(replicaId)),
    ask: fetchCounts,
    isEnough: (received) => findShortRange(received) === undefined,
  });
  const shortRange = findShortRange(replies);
  if (shortRange === undefined)
    return {
      kind: 'compared',
      verdicts: ranges.map((range) => combineCounts(collectCounts(replies, range))),
    };
  const answered = collectCounts(replies, shortRange).length;
  return createScanFailure({ partition: findPartition(shortRange), answered, required: r });
}

function collectCounts(
  replies: ReadonlyMap<NodeId, ReplicaCounts>,
  range: TokenRange,
): readonly RangeCount[] {
  return Array.from(replies.values(), (counts) => counts.get(range)).filter((count) => count !== undefined);
}
