/** Builds the status that a node reports to operators: ring, peers, storage, hints, and the number of records left to hand over. */

import { formatDuration } from '../../core/text/format-duration.ts';
import type { NodeConfig, NodeId } from '../../core/config.ts';
import { isLeaving, type ClusterRecord } from '../../core/cluster/cluster-record.ts';
import { currentReplicas, type PlacementTable } from '../../core/ring/placement.ts';
import { partitionOf, formatToken, type Token } from '../../core/ring/token.ts';
import type { NodeStatus } from '../../protocol/messages.ts';
import type { Store, StoreStatus } from '../../storage/store.ts';
import type { Health, HintStatus, KeyPlacement, PeerStatus, RingStatus } from './status-api.ts';
import type { PeerHealth } from '../peers/liveness/peer-health.ts';
import type { PeerSuspicion } from '../peers/liveness/peer-suspicion.ts';
import type { Counters } from '../base/counters.ts';

interface RingConfig {
  readonly config: NodeConfig;
  readonly placement: PlacementTable;
}

export function buildRingStatus({ config, placement }: RingConfig): RingStatus {
  const { epoch, partitions } = placement;
  const partitionCounts = new Map<NodeId, number>(config.members.map((member) => [member.id, 0]));
  const firstOwners: NodeId[] = [];
  for (let partition = 0; partition < partitions; partition++) {
    const replicaIds = currentReplicas(placement, partition);
    for (const replicaId of replicaIds)
      partitionCounts.set(replicaId, (partitionCounts.get(replicaId) ?? 0) + 1);
    firstOwners.push(...replicaIds.slice(0, 1));
  }
  const partitionsPerNode = [...partitionCounts].map(([id, count]) => ({ id, partitions: count }));
  const { quorum, quorumMode } = config;
  return { epoch, partitions, quorum, quorumMode, partitionsPerNode, firstOwners };
}

export function buildKeyPlacement(token: Token, placement: PlacementTable): KeyPlacement {
  const partition = partitionOf(token, placement.partitions);
  return {
    token: formatToken(token),
    partition,
    owners: placement.replicaIds(partition),
    fallbacks: placement.fallbacks(partition),
  };
}

interface PeerStatusSources {
  readonly health: PeerHealth;
  readonly suspicion: PeerSuspicion;
  readonly hints: ReturnType<Store['hints']>;
  readonly nowMs: number;
}

export function buildPeerStatus(
  id: NodeId,
  { health, suspicion, hints, nowMs }: PeerStatusSources,
): Omit<PeerStatus, 'events' | 'wasBusy'> {
  return {
    id,
    up: health.isUp(id, nowMs),
    suspect: suspicion.isSuspect(id),
    latencyMs: suspicion.latencyMs(id),
    incarnation: health.incarnationOf(id),
    silentMs: health.silentMs(id, nowMs),
    hintsPending: hints.find((hint) => hint.target === id)?.count ?? 0,
  };
}

/** The health error to report if the store rejects writes or is slow; otherwise undefined. */
export function checkStorageHealth({ state, reason, slowCommitMs }: StoreStatus): Health | undefined {
  if (state === 'open') {
    if (slowCommitMs === undefined) return undefined;
    const message = `the disk takes ${formatDuration(slowCommitMs, { isRough: true })} for each write: replace it, or check what else is using it`;
    return { ok: false, code: 'DISK_SLOW', message };
  }
  if (state === 'full') return { ok: false, code: 'DISK_FULL', message: reason };
  const code = state === 'read-only' ? 'DISK_WRITE_FAILED' : 'DISK_SYNC_FAILED';
  return { ok: false, code, message: reason };
}

/** The storage-related fields of the status that a node reports in heartbeats. */
export function buildStorageFlags(
  store: Pick<Store, 'status' | 'homes'>,
): Pick<NodeStatus, 'isWritable' | 'hasSlowDisk' | 'isMovingHomes'> {
  const { state, slowCommitMs } = store.status();
  return {
    isWritable: state === 'open',
    ...(slowCommitMs === undefined ? {} : { hasSlowDisk: true }),
    ...(store.homes.hasTransferWork ? { isMovingHomes: true } : {}),
  };
}

export function buildHintStatus(
  store: Pick<Store, 'hints' | 'oldestHints'>,
  counters: Pick<Counters, 'read'>,
  lastError: string,
): HintStatus {
  const targets = store.hints();
  return {
    count: targets.reduce((sum, summary) => sum + summary.count, 0),
    bytes: targets.reduce((sum, summary) => sum + summary.bytes, 0),
    targets,
    oldest: store.oldestHints(),
    written: counters.read('hints.written'),
    delivered: counters.read('hints.delivered'),
    cancelled: counters.read('hints.cancelled'),
    stale: counters.read('hints.stale'),
    refused: counters.read('hints.refused'),
    skipped: counters.read('hints.left-out'),
    full: counters.read('refused.HINTS_FULL'),
    lastError,
  };
}

/** Counts the records and hints that a leaving or removed node must still hand over. Returns 0 for any other node. */
export function countRecordsToHandOver(
  { config, placement }: RingConfig,
  { members, owners: replicaLists }: ClusterRecord,
  store: Pick<Store, 'hints' | 'partitionHash'>,
): number {
  const selfMember = members.find(({ id }) => id === config.id);
  // A removed node is not listed in `members`.
  const isDeparting = selfMember === undefined || isLeaving(selfMember);
  if (!isDeparting || placement.moves !== undefined) return 0;
  const hintCount = store.hints().reduce((sum, { count }) => sum + count, 0);
  return replicaLists.reduce((sum, _, partition) => sum + store.partitionHash(partition).count, hintCount);
}
