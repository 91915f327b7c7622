/**
 * Counts the live keys of a scope in the whole cluster. The result is what a full scan would find, at a fraction of its cost.
 *
 * 1. The replicas count each partition in their indexes (coordinate-count.ts).
 * 2. A range in which they differ is split like a Merkle tree node, and counted again. By then, the write that was in flight has usually
 *    arrived, and new ones affect only a few of the parts.
 * 3. A scan lists the small ranges that still differ, and the tokens that an index cannot decide. It opens key groups, and counts their keys
 *    without listing them (group-count.ts).
 *
 * Each token is counted once, by a read quorum, after the request began. So the count reflects every earlier write that a read would.
 * Like a scan, it is no snapshot.
 */

import { featureLevels } from '../../core/cluster/cluster-level.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import { databasePrefixLength } from '../../core/groups/named-groups.ts';
import { isInScope } from '../../core/keys/key-scope.ts';
import { limits } from '../../core/limits.ts';
import {
  merkleChildren,
  merkleDepthMax,
  merkleRange,
  merkleRoot,
  type MerkleNode,
} from '../../core/merkle/merkle-tree.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import { slotCount, type Partitioner } from '../../core/ring/partitioner.ts';
import type { PlacementTable } from '../../core/ring/placement.ts';
import { allTokens, type TokenRange } from '../../core/ring/token.ts';
import { findDropCause } from '../requests/admission/departed-clients.ts';
import { clientGoneRefusal } from '../requests/api/write-validation.ts';
import type { CountOutcome, CountRequest, ScanPosition } from '../requests/api/request-outcomes.ts';
import type { RangeCountOutcome, RangeCountRequest } from '../coordinator/coordinate-count.ts';
import { GroupCounter, isInSlots, type GroupCounterOptions } from './group-count.ts';
import type { KeyValueApi } from '../requests/api/client-api.ts';

export interface ScanCountOptions extends GroupCounterOptions, Pick<KeyValueApi, 'scan'> {}

export interface KeyCountOptions extends ScanCountOptions {
  readonly groupKeys: GroupKeys;
  readonly partitioner: Partitioner;
  readonly placement: () => PlacementTable;
  readonly countRanges: (request: RangeCountRequest) => Promise<RangeCountOutcome>;
}

/** A client that has closed only its sending side, as `nc` does, looks as if it had left. It is given this long for each reply. */
const halfClosedWaitMs = 5_000;

/** See `NodeApi.countKeys`. */
export async function countKeys(options: KeyCountOptions, request: CountRequest): Promise<CountOutcome> {
  const { groupKeys, partitioner } = options;
  const { scope, slots, client, timeline } = request;
  const { partitions } = options.placement();
  const pending = Array.from({ length: partitions }, (_, partition) => merkleRoot(partition));
  let total = 0;
  while (canUseIndexes(options, request)) {
    if (pending.length === 0) return { kind: 'counted', count: total };
    const nodes = pending.splice(0, limits.merkleRangesPerRequest);
    const ranges = nodes.map((node) => merkleRange(node, partitions));
    const groupTokens = groupKeys.prefixGroupKeys.map((key) => partitioner.tokenOf(key));
    const query = { scope, groupTokens, atMs: Math.floor(options.wallNow()) };
    const outcome = await options.countRanges({ query, ranges, client, timeline });
    if (outcome.kind === 'unavailable') return outcome;
    const parts: MerkleNode[] = [];
    const undecided: TokenRange[] = [];
    for (const [index, node] of nodes.entries()) {
      const verdict = outcome.verdicts[index];
      if (verdict?.kind === 'counted') {
        if (slots?.has((node.partition * slotCount) / partitions) !== false) total += verdict.count;
        undecided.push(...verdict.undecidedTokens.map((token) => ({ first: token, last: token })));
      } else if (verdict?.kind === 'split' && node.depth < merkleDepthMax)
        parts.push(...merkleChildren(node));
      else undecided.push(merkleRange(node, partitions));
    }
    pending.unshift(...parts);
    if (undecided.length === 0) continue;
    const scanned = await countByScan(options, request, undecided);
    if (scanned.kind === 'unavailable') return scanned;
    total += scanned.count;
  }
  return await countByScan(options, request);
}

/** Counts the keys in `ranges`, or all keys, by listing their records. */
export async function countByScan(
  options: ScanCountOptions,
  request: CountRequest,
  ranges?: readonly TokenRange[],
): Promise<CountOutcome> {
  const { scope, slots, client, timeline } = request;
  const counter = new GroupCounter(options, request);
  const scanRequest = {
    // An index filter saves work only in large ranges.
    ...(ranges === undefined
      ? { prefix: scope.prefixes.length === 1 ? scope.prefixes[0] : undefined }
      : { ranges }),
    limit: limits.merkleTokensPerRequest,
    splitsGroups: true,
    summarizesGroupsAbove: 0,
    countGroup: counter.count,
    client,
    timeline,
  };
  const startedAtMs = options.wallNow();
  let count = 0;
  for (let from: ScanPosition | undefined = allTokens.first; ;) {
    const page = await options.scan({ ...scanRequest, from });
    if (page.kind === 'unavailable') return page;
    const nowMs = options.wallNow();
    for (const { key, fingerprint, groupKeyCount } of page.entries) {
      if (groupKeyCount !== undefined) count += groupKeyCount;
      else if (!readsAsDeleted(fingerprint, nowMs) && isInScope(scope, key) && isInSlots(slots, key)) count++;
    }
    from = page.next;
    if (from === undefined) break;
    // A client that has timed out will ask again, and the scans would pile up.
    if (nowMs - startedAtMs > halfClosedWaitMs && findDropCause(client, 'overload') !== undefined)
      return { kind: 'unavailable', ...clientGoneRefusal, answered: 0, required: 0 };
    await options.yieldToEventLoop();
  }
  return { kind: 'counted', count };
}

function canUseIndexes(
  { placement, groupKeys, partitioner }: KeyCountOptions,
  { scope, slots }: CountRequest,
): boolean {
  if (placement().level < featureLevels.keyCounts) return false;
  // During a migration, a key's group decides whether its outside record counts.
  if (!groupKeys.isMigrated) return false;
  if (slots === undefined) return true;
  // An index knows no hash slots. A key's partition tells its slot, unless the key has a database prefix or a hash tag. Keys with hash tags
  // must therefore all be in groups.
  return (
    partitioner.name === 'redis-slots' &&
    scope.prefixes.every((prefix) => databasePrefixLength(keyBytes(prefix)) === 0) &&
    groupKeys.hasTags &&
    !groupKeys.overlapsSiblings(new Uint8Array())
  );
}
