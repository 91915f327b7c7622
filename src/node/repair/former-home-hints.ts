/**
 * Hints of plain writes whose keys have since moved to another home region, or been failed over to it.
 *
 * The new home region fetches only from replicas, so it misses a write that is still a hint. Delivering the hint to its target is not
 * enough either: the write would be merged by timestamp, and lose to a Paxos round that rewrote an older value unchanged. So the hint is
 * kept until the home region has compared the write with the key's value in a consensus round (region-receiver.ts). This extends rule W3
 * (repair/replay-writes.ts) across regions.
 */

import { chooseHintRoute } from '../../core/consensus/key-mode.ts';
import type { NodeId } from '../../core/config.ts';
import type { ErrorCode } from '../../core/errors.ts';
import { buildRun } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { callUntilAborted } from '../peers/rpc/remote-calls.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { canDeleteCopy } from '../repair/hand-over.ts';
import type { RemoteRegions } from '../peers/remote-regions.ts';

export interface HomeOfferOptions {
  readonly nodeContext: NodeContext;
  readonly regions: RemoteRegions;
  readonly signal: AbortSignal;
}

/**
 * Offers delivered hints to their home region where that is needed. `refusals` are the target's replies. Returns them with `HOME_AWAY` for
 * each hint that must be kept because its home region has not settled it. Never rejects.
 */
export async function offerHintsToHome(
  options: HomeOfferOptions,
  hints: readonly StoredRecord[],
  refusals: readonly (ErrorCode | undefined)[],
): Promise<readonly (ErrorCode | undefined)[]> {
  const { nodeContext } = options;
  const writes = hints.filter(
    (hint, index) => refusals[index] === undefined && chooseHintRoute(nodeContext, hint) === 'home region',
  );
  if (writes.length === 0) return refusals;
  const settledWrites = await offerWrites(options, writes);
  const keptHints = new Set(writes.filter((write) => !settledWrites.has(write)));
  return hints.map((hint, index) => (keptHints.has(hint) ? 'HOME_AWAY' : refusals[index]));
}

/** Sends each write to one of its replicas in the home region. Resolves to the writes that the region has settled. */
async function offerWrites(
  { nodeContext, regions, signal }: HomeOfferOptions,
  writes: readonly StoredRecord[],
): Promise<ReadonlySet<StoredRecord>> {
  const { homes, placement, checksum, config, random } = nodeContext;
  const timeoutMs = config.timing.requestTimeoutMs;
  const settledWrites = new Set<StoredRecord>();
  // There is at most one other region (`regionsMax`).
  const [region] = regions.activeRegions;
  if (region === undefined) return settledWrites;
  const batches = new Map<NodeId, StoredRecord[]>();
  for (const write of writes.filter((record) => homes?.getHome(record).kind === 'remote')) {
    const replicaIds = region.replicasOf(partitionOf(write.token, placement.partitions));
    const liveReplicas = replicaIds.filter((replicaId) => regions.isUp(replicaId));
    if (liveReplicas.length === 0) continue;
    // A replica may be up but cut off from its own region, so retries must not always choose the same one.
    const replicaId = liveReplicas[random.below(liveReplicas.length)];
    if (replicaId !== undefined) batches.set(replicaId, [...(batches.get(replicaId) ?? []), write]);
  }
  const offer = async ([replicaId, batch]: readonly [NodeId, readonly StoredRecord[]]): Promise<void> => {
    const run = buildRun(batch, checksum);
    const request = { kind: 'put', hintFor: undefined, path: 'handoff', ageMsMax: undefined, run } as const;
    const reply = await callUntilAborted(region.rpc, replicaId, { ...request, timeoutMs }, signal);
    if (reply.kind !== 'stored' || reply.count !== batch.length) return;
    const codes = new Map(reply.refusals.map(({ index, code }) => [index, code]));
    for (const [index, write] of batch.entries())
      if (canDeleteCopy(codes.get(index))) settledWrites.add(write);
  };
  await Promise.all([...batches].map(offer));
  return settledWrites;
}
