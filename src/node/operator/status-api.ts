/** The frontends' interface for a node's status. */

import type { QuorumSettings, NodeId, NodeConfig } from '../../core/config.ts';
import type { ErrorCode } from '../../core/errors.ts';
import type { StoreStatus, OldestHint, HintSummary } from '../../storage/store.ts';
import type { AntiEntropyStatus } from '../repair/anti-entropy-status.ts';
import type { PeerEvents } from '../peers/peer-history.ts';
import type { Readiness } from './readiness.ts';
import type { RequestDurations } from '../coordinator/request-durations.ts';
import type { FloorStatus } from '../floor/floor-status.ts';

/** The node's status, for monitoring and diagnosis. It never contacts another node. */
export interface StatusApi {
  health(): Health;
  readiness(): Readiness;
  ring(): RingStatus;
  placementOf(key: Uint8Array): KeyPlacement;
  hints(): HintStatus;
  /** The status of tombstone GC: each partition's tombstone floor, and the reason if it is blocked. */
  floor(): FloorStatus;
  antiEntropy(): AntiEntropyStatus;
  peers(): readonly PeerStatus[];
  storage(): StoreStatus;
  /** The latencies of client requests since this node started. */
  readonly durations: Pick<RequestDurations, 'read' | 'write' | 'change'>;
  /** The values of all counters since this node started, by name. */
  counters(): Readonly<Record<string, number>>;
}

export interface PeerStatus {
  readonly id: NodeId;
  readonly up: boolean;
  /** True if the peer replies slowly or not at all, so reads prefer other replicas. */
  readonly suspect: boolean;
  /** The peer's average latency, measured on small replies; undefined until it has replied. */
  readonly latencyMs: number | undefined;
  readonly incarnation: number | undefined;
  /** Milliseconds since the last message from the peer; undefined if there has been none. */
  readonly silentMs: number | undefined;
  readonly hintsPending: number;
  /** The peer's recent restarts and outages. */
  readonly events: PeerEvents;
  /** Whether the peer's recent heartbeats have reported a busy CPU. */
  readonly wasBusy: boolean;
}

export type Health =
  | { readonly ok: true }
  | { readonly ok: false; readonly code: ErrorCode | 'DISK_SLOW'; readonly message: string };

export interface RingStatus {
  readonly epoch: number;
  readonly partitions: number;
  readonly quorum: QuorumSettings;
  readonly quorumMode: NodeConfig['quorumMode'];
  readonly partitionsPerNode: readonly { readonly id: NodeId; readonly partitions: number }[];
  /** The first owner of each partition, in ring order. */
  readonly firstOwners: readonly NodeId[];
}

export interface KeyPlacement {
  /** The key's token, as 16 hexadecimal digits. */
  readonly token: string;
  readonly partition: number;
  readonly owners: readonly NodeId[];
  readonly fallbacks: readonly NodeId[];
}

export interface HintStatus {
  /** The number of hints that this node currently stores for other nodes. */
  readonly count: number;
  readonly bytes: number;
  readonly targets: readonly HintSummary[];
  /** The earliest timestamp among the hints for each target. */
  readonly oldest: readonly OldestHint[];
  readonly written: number;
  readonly delivered: number;
  /** Hints dropped because their target had acknowledged the write after all. */
  readonly cancelled: number;
  /** Hints dropped because their target refused them as older than the tombstone floor. */
  readonly stale: number;
  /** `refused` counts hints that no node could store. `skipped` counts hints skipped because their target was up but overloaded. */
  readonly refused: number;
  readonly skipped: number;
  /** Hints refused here because the size limit was reached. Anti-entropy repairs those writes. */
  readonly full: number;
  readonly lastError: string;
}
