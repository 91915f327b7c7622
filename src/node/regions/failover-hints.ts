/**
 * Holds back changes of home regions, siblings and key groups until the hints from the time of a forced failover are delivered.
 *
 * Such a hint is reconciled by the failover's rules only while its key stays an ordinary key of the new home region. After such a change it
 * would be ordered by its timestamp, and a write of the former home region could replace one that the new home region has acknowledged.
 */

import type { NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { knownRegions, type ClusterRecord } from '../../core/cluster/cluster-record.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { callUntilAborted } from '../peers/rpc/remote-calls.ts';
import { regionLimits } from '../base/region-limits.ts';
import type { RegionPeers } from './region-peers.ts';

export interface FailoverHintsOptions {
  readonly nodeContext: NodeContext;
  readonly store: Pick<Store, 'oldestHint' | 'partitionFloor'>;
  readonly regions: Pick<RegionPeers, 'regionsIfAllActive' | 'isUp'>;
}

/** Throws a retryable `BAD_REQUEST` unless all hints from the time of the record's last forced failover are known to be delivered. */
export type HintGuard = (record: ClusterRecord) => void;

/** An upper bound on the timestamps that either region has issued, given this node's latest timestamp. */
export function computeTimestampBound(
  localMs: number,
  { clockAheadMs }: Pick<RegionPeers, 'clockAheadMs'>,
): number {
  return Math.ceil(localMs + Math.max(0, clockAheadMs) + regionLimits.clockOffsetMsMin);
}

/** Asks the nodes for their hints, if `record` requires that. The guard is applied later, to the record that is being changed. */
export async function createHintGuard(
  options: FailoverHintsOptions,
  record: ClusterRecord,
): Promise<HintGuard> {
  const endMsOf = (candidate: ClusterRecord): number => knownRegions(candidate)?.failoverEndMs ?? 0;
  const reason = await findUndeliveredHint(options, record, endMsOf(record));
  return (current) => {
    if (reason === undefined && endMsOf(current) <= endMsOf(record)) return;
    const message = `wait until all hints from the time of the last failover are delivered: ${reason ?? 'it has only just ended'}`;
    throw new StoreError('BAD_REQUEST', message, { retryable: true });
  };
}

/** Resolves to the reason why a hint with a timestamp up to `upToMs` may be undelivered; undefined if there is no such hint. */
async function findUndeliveredHint(
  { nodeContext, store, regions }: FailoverHintsOptions,
  record: ClusterRecord,
  upToMs: number,
): Promise<string | undefined> {
  const { config, placement, rpc, isUp } = nodeContext;
  // Every tombstone floor is below the oldest hint of both regions.
  for (let partition = 0; partition < placement.partitions; partition++)
    if (store.partitionFloor(partition) >= upToMs) return undefined;
  const [region] = regions.regionsIfAllActive ?? [];
  if (region === undefined && record.regions !== undefined)
    return 'replication with the other region is stopped, so its nodes cannot be asked. `mini-dynamo regions` shows why';
  const remoteIds = region?.nodes ?? [];
  const localIds = config.members.map(({ id }) => id);
  const downIds = [...localIds.filter((id) => !isUp(id)), ...remoteIds.filter((id) => !regions.isUp(id))];
  if (downIds.length > 0) return `${downIds.join(', ')} can't be reached`;
  const request = { kind: 'floor-report', timeoutMs: config.timing.requestTimeoutMs } as const;
  const { signal } = new AbortController();
  const checkNode = async (id: NodeId): Promise<string | undefined> => {
    const reply =
      id === config.id
        ? { kind: request.kind, oldestHint: await store.oldestHint() }
        : await callUntilAborted(region?.nodes.includes(id) === true ? region.rpc : rpc, id, request, signal);
    if (reply.kind !== 'floor-report') return `${id} did not reply`;
    const { oldestHint } = reply;
    if (oldestHint === undefined || oldestHint.wallMs > upToMs) return undefined;
    return `a hint on ${id} for ${oldestHint.target} is undelivered`;
  };
  const reasons = await Promise.all([...localIds, ...remoteIds].map(checkNode));
  return reasons.find((reason) => reason !== undefined);
}
