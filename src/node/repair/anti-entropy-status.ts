/** The status of anti-entropy for operators: when each peer was last compared, in which partitions, and the result. */

import type { NodeId } from '../../core/config.ts';
import type { UnreadableKey } from './corruption-recovery.ts';
import type { CatchUpDetector, ComparisonSchedule } from './comparison-schedule.ts';
import type { PartitionAuthority } from '../replica/partition-authority.ts';
import type { PartitionResult } from './anti-entropy-session.ts';
import type { MisplacedDataStatus } from './misplaced-data.ts';

/** The state of this node's anti-entropy sessions with one peer. */
export interface PeerSyncState {
  readonly peer: NodeId;
  /** Partitions that both nodes own. */
  readonly partitions: readonly number[];
  readonly results: Map<number, PartitionResult & { readonly atMs: number }>;
  /** True if a session may be needed: a heartbeat showed different Merkle hashes, the peer has just come up, or the last session failed. */
  mayDiffer: boolean;
  /** True if the latest session failed. */
  hasFailed: boolean;
  /** Decides when the peer is compared next. */
  readonly schedule: ComparisonSchedule;
  /** The peer's incarnation number when it last came up. The number changes when the peer restarts. */
  incarnation: number | undefined;
  readonly catchUp: CatchUpDetector;
  /** When a heartbeat last showed equal Merkle hashes. */
  equalAtMs: number | undefined;
  sessionCount: number;
  errorCount: number;
  lastError: string;
  fetchedCount: number;
  refusedCount: number;
  sentBytes: number;
  receivedBytes: number;
}

export interface PeerSyncStatus {
  readonly peer: NodeId;
  readonly partitions: number;
  /** The number of partitions in which the last comparison could not fetch all missing records. */
  readonly unfinished: number;
  /** The number of partitions in which the peer lacks versions that this node holds. */
  readonly ahead: number;
  readonly isEqual: boolean;
  /**
   * True if either node is known to lack versions that the other node has. Merkle hashes may differ merely because of writes in flight. So
   * a hash difference alone sets this flag only if anti-entropy is disabled or its last session failed.
   */
  readonly lacksVersions: boolean;
  /** The time since the last comparison, or since the last heartbeat with equal Merkle hashes; undefined if neither has happened yet. */
  readonly lastComparedMs: number | undefined;
  readonly rounds: number;
  readonly errors: number;
  readonly lastError: string;
  readonly fetched: number;
  readonly refused: number;
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /** Partitions that are not known to be equal. */
  readonly different: readonly {
    readonly partition: number;
    readonly state: 'unfinished' | 'ahead' | 'not-compared';
    readonly lastComparedMs: number | undefined;
  }[];
}

export interface AntiEntropyStatus {
  readonly isEnabled: boolean;
  readonly intervalMs: number;
  readonly authorityGap: PartitionAuthority['authorityGap'];
  readonly lastSession:
    | {
        readonly peer: NodeId;
        readonly atWallMs: number;
        readonly elapsedMs: number;
        /** The number of partitions compared. */
        readonly compared: number;
        readonly fetched: number;
        readonly error: string;
      }
    | undefined;
  readonly peers: readonly PeerSyncStatus[];
  /** The progress of moving records and hints that this node holds for partitions that it does not own (misplaced-data.ts). */
  readonly misplaced: MisplacedDataStatus;
  /** Keys whose local record is corrupt and could not be restored from the other replicas. */
  readonly unreadable: readonly UnreadableKey[];
}

/** The progress of a repair with one peer. */
export interface PeerRepairProgress {
  readonly peer: NodeId;
  readonly partitions: number;
  state: 'running' | 'done' | 'failed' | 'unreachable';
  /** Records that this node fetched from the peer. */
  fetched: number;
  /** Records that the peer fetched from this node. */
  sent: number;
  error: string;
}

export interface RepairReport {
  readonly peers: readonly PeerRepairProgress[];
}

export function buildAntiEntropyStatus(options: {
  readonly peers: readonly PeerSyncState[];
  readonly authorityGap: PartitionAuthority['authorityGap'];
  readonly isEnabled: boolean;
  readonly intervalMs: number;
  readonly nowMs: number;
  readonly lastSession: AntiEntropyStatus['lastSession'];
  readonly misplaced: MisplacedDataStatus;
  readonly unreadable: readonly UnreadableKey[];
}): AntiEntropyStatus {
  const { peers, authorityGap, isEnabled, intervalMs, nowMs, lastSession, misplaced, unreadable } = options;
  return {
    isEnabled,
    intervalMs,
    authorityGap,
    lastSession,
    peers: peers.map((syncState) => buildPeerSyncStatus(syncState, { isEnabled, nowMs })),
    misplaced,
    unreadable,
  };
}

function buildPeerSyncStatus(
  syncState: PeerSyncState,
  { isEnabled, nowMs }: { readonly isEnabled: boolean; readonly nowMs: number },
): PeerSyncStatus {
  const { peer, partitions, errorCount, lastError, fetchedCount, refusedCount, sentBytes, receivedBytes } =
    syncState;
  const divergentPartitions: PeerSyncStatus['different'][number][] = [];
  let comparedAtMs = syncState.equalAtMs;
  for (const partition of partitions) {
    const result = syncState.results.get(partition);
    if (result !== undefined) comparedAtMs = Math.max(comparedAtMs ?? 0, result.atMs);
    // Equal Merkle hashes in a later heartbeat show that every shared partition is in sync.
    if (syncState.equalAtMs !== undefined && syncState.equalAtMs >= (result?.atMs ?? 0)) continue;
    if (result?.kind === 'equal') continue;
    const state = result === undefined ? 'not-compared' : result.kind === 'failed' ? 'unfinished' : 'ahead';
    divergentPartitions.push({
      partition,
      state,
      lastComparedMs: result === undefined ? undefined : nowMs - result.atMs,
    });
  }
  const countInState = (state: string): number =>
    divergentPartitions.filter((row) => row.state === state).length;
  return {
    peer,
    partitions: partitions.length,
    unfinished: countInState('unfinished'),
    ahead: countInState('ahead'),
    isEqual: divergentPartitions.length === 0 && !syncState.mayDiffer,
    lacksVersions:
      divergentPartitions.length > 0 || (syncState.mayDiffer && (syncState.hasFailed || !isEnabled)),
    lastComparedMs: comparedAtMs === undefined ? undefined : nowMs - comparedAtMs,
    rounds: syncState.sessionCount,
    errors: errorCount,
    lastError,
    fetched: fetchedCount,
    refused: refusedCount,
    sentBytes,
    receivedBytes,
    different: divergentPartitions,
  };
}
