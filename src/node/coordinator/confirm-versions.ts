/**
 * Asks replicas which versions they hold of the records that a scan has fetched. They answer from their indexes. If a majority of
 * authoritative replicas holds the fetched version, a majority read would have returned it too, so the scan needs no such read.
 */

import type { NodeId } from '../../core/config.ts';
import { limits } from '../../core/limits.ts';
import { Fingerprints, packTokens } from '../../core/record/fingerprint.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { getReplicaSet } from '../../core/ring/placement.ts';
import { countJointly } from '../../core/ring/quorum.ts';
import { partitionOf } from '../../core/ring/token.ts';
import { majorityRead } from '../quorum/quorum-sizes.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { gatherReplies } from '../quorum/hedged-calls.ts';

/** Resolves to the confirmed records. Only `nodeIds` are asked. A write intent is never confirmed, since its value is undecided. */
export async function confirmVersions(
  nodeContext: NodeContext,
  records: readonly StoredRecord[],
  {
    nodeIds,
    lateNodes,
    timeoutMs,
  }: { readonly nodeIds: readonly NodeId[]; readonly lateNodes: Set<NodeId>; readonly timeoutMs: number },
): Promise<ReadonlySet<StoredRecord>> {
  const { config, placement, replica, rpc } = nodeContext;
  const checks = records
    .filter(({ isIntent }) => !isIntent)
    .map((record) => ({
      record,
      replicaSet: getReplicaSet(placement, partitionOf(record.token, placement.partitions)),
      holders: new Array<NodeId>(),
    }));
  if (checks.length === 0) return new Set();
  const fetchFingerprints = async (
    nodeId: NodeId,
    tokens: readonly number[],
  ): Promise<Fingerprints | undefined> => {
    if (nodeId === config.id) return await replica.reads.fingerprints(tokens);
    const reply = await rpc.callOne(nodeId, { kind: 'get-fingerprints', timeoutMs, tokens }, timeoutMs);
    return reply.kind === 'fingerprints' ? reply.fingerprints : undefined;
  };
  const checkBatch = async (nodeId: NodeId, batch: typeof checks): Promise<void> => {
    const held = await fetchFingerprints(nodeId, packTokens(batch.map(({ record }) => record)));
    if (held?.count !== batch.length) return;
    const fetched = Fingerprints.withCapacity(batch.length);
    for (const [index, { record, holders }] of batch.entries()) {
      fetched.addVersion(record, record.checksum);
      if (held.isAuthoritative(index) && held.equalsAt(index, fetched)) holders.push(nodeId);
    }
  };
  const checkNode = async (nodeId: NodeId): Promise<true> => {
    const owned = checks.filter(({ replicaSet }) => replicaSet.replicaIds.includes(nodeId));
    const batches: Promise<void>[] = [];
    while (owned.length > 0) batches.push(checkBatch(nodeId, owned.splice(0, limits.keysPerMessageMax)));
    await Promise.all(batches);
    return true;
  };
  const { replicaCount } = majorityRead(config);
  await gatherReplies(nodeContext, {
    nodeIds,
    ask: checkNode,
    isEnough: (replies) =>
      checks.every(({ replicaSet }) => countJointly(replicaSet, (id) => replies.has(id)) >= replicaCount),
    lateNodes,
  });
  const confirmed = checks.filter(
    ({ replicaSet, holders }) => countJointly(replicaSet, (id) => holders.includes(id)) >= replicaCount,
  );
  return new Set(confirmed.map(({ record }) => record));
}
