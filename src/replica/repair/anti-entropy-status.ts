/** The status of anti-entropy for operators: when each peer was last compared, in which partitions, and the result. */

import type { NodeId } from '../../core/config.ts';
import type { UnreadableKey } from './damage-inquiry.ts';
import type { CatchUp, ComparisonPace } from './comparison-pace.ts';
import type { PartitionAuthority } from '../partition-authority.ts';
import type { PartitionResult } from './anti-entropy-session.ts';
import type { HygieneStatus } from './ownership-hygiene.ts';

/** The state of this node's anti-entropy sessions with one peer. */
export interface ComparedOwner {
  readonly peer: NodeId;
  /** Partitions that both nodes own. */
  readonly partitions: readonly number[];
  readonly results: Map<number, PartitionResult & { readonly atMs: number }>;
  /** True if a session may be needed: a heartbeat showed different Merkle hashes, the peer has just come up, or the last session failed. */
  isDifferent: boolean;
  /** True if the latest session failed. */
  hasFailed: boolean;
  /** Decides when the peer is compared next. */
  readonly pace: ComparisonPace;
  /** The peer's incarnation number when it last came up. The number changes when the peer restarts. */
  incarnation: number | undefined;
  readonly catchUp: CatchUp;
  /** When a heartbeat last showed equal Merkle hashes. */
  equalAtMs: number | undefined;
  sessionsDone: number;
  errors: number;
  lastError: string;
  fetched: number;
  refused: number;
  sentBytes: number;
  receivedBytes: number;
}

export interface OwnerStatus {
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
  readonly doubted: PartitionAuthority['nonAuthoritative'];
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
  readonly owners: readonly OwnerStatus[];
  /** The progress of moving records and hints that this node holds for partitions that it does not own (ownership-hygiene.ts). */
  readonly hygiene: HygieneStatus;
  /** Keys whose local record is corrupt and could not be restored from the other replicas. */
  readonly unreadable: readonly UnreadableKey[];
}

/** The progress of a repair with one peer. */
export interface RepairedPeer {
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
  readonly peers: readonly RepairedPeer[];
}

export function statusOf(options: {
  readonly owners: readonly ComparedOwner[];
  readonly doubted: PartitionAuthority['nonAuthoritative'];
  readonly isEnabled: boolean;
  readonly intervalMs: number;
  readonly nowMs: number;
  readonly lastSession: AntiEntropyStatus['lastSession'];
  readonly hygiene: HygieneStatus;
  readonly unreadable: readonly UnreadableKey[];
}): AntiEntropyStatus {
  const { owners, doubted, isEnabled, intervalMs, nowMs, lastSession, hygiene, unreadable } = options;
  return {
    isEnabled,
    intervalMs,
    doubted,
    lastSession,
    owners: owners.map((owner) => ownerStatus(owner, { isEnabled, nowMs })),
    hygiene,
    unreadable,
  };
}

function ownerStatus(
  owner: ComparedOwner,
  { isEnabled, nowMs }: { readonly isEnabled: boolean; readonly nowMs: number },
): OwnerStatus {
  const { peer, partitions, errors, lastError, fetched, refused, sentBytes, receivedBytes } = owner;
  const different: OwnerStatus['different'][number][] = [];
  let comparedAtMs = owner.equalAtMs;
  for (const partition of partitions) {
    const result = owner.results.get(partition);
    if (result !== undefined) comparedAtMs = Math.max(comparedAtMs ?? 0, result.atMs);
    // Equal Merkle hashes in a later heartbeat show that every shared partition is in sync.
    if (owner.equalAtMs !== undefined && owner.equalAtMs >= (result?.atMs ?? 0)) continue;
    if (result?.kind === 'equal') continue;
    const state = result === undefined ? 'not-compared' : result.kind === 'failed' ? 'unfinished' : 'ahead';
    different.push({
      partition,
      state,
      lastComparedMs: result === undefined ? undefined : nowMs - result.atMs,
    });
  }
  const count = (state: string): number => different.filter((row) => row.state === state).length;
  return {
    peer,
    partitions: partitions.length,
    unfinished: count('unfinished'),
    ahead: count('ahead'),
    isEqual: different.length === 0 && !owner.isDifferent,
    lacksVersions: different.length > 0 || (owner.isDifferent && (owner.hasFailed || !isEnabled)),
    lastComparedMs: comparedAtMs === undefined ? undefined : nowMs - comparedAtMs,
    rounds: owner.sessionsDone,
    errors,
    lastError,
    fetched,
    refused,
    sentBytes,
    receivedBytes,
    different,
  };
}
