/**
 * The interface of a node for its frontends (HTTP, Redis) and its operator: client operations with their outcomes as
 * values (`requests/request-outcomes.ts`), inspection of this node's own disk, and status.
 *
 * The stability floor is a partition's tombstone GC watermark. The cluster record is the versioned membership and settings.
 */

import type { BranchList } from '../core/key-branch.ts';
import type { CachesApi } from './caches/caches-api.ts';
import type { NodeId, QuorumSettings, SharedSettings } from '../core/config.ts';
import type { ErrorCode } from '../core/errors.ts';
import type { StoredRecord, VersionDigest } from '../core/record/record.ts';
import type { ClusterMember, ClusterRecord, MemberWish, Plan } from '../core/ring/cluster-record.ts';
import type { TimeBounds } from '../core/time-bounds.ts';
import type { HintSummary, OldestHint, ScanCursor, ScrubReport, StoreStatus } from '../storage/store.ts';
import type { AdmissionStatus, WaitingClient } from './requests/admission-gate.ts';
import type { AntiEntropyStatus, RepairReport } from './repair/anti-entropy-status.ts';
import type { ScrubStatus } from './repair/scrub-loop.ts';
import type { MessagesApi } from './pubsub/message-exchange.ts';
import type { NamingApi } from './naming/node-naming.ts';
import type { KeyTrace } from './operator/key-trace.ts';
import type { TreePages } from './pages/tree-pages.ts';
import type { RegionsApi } from './regions/regions-api.ts';
import type { Readiness } from './operator/readiness.ts';
import type { SpareStatus } from './operator/spare-check.ts';
import type {
  ChangeOutcome,
  ChangeRequest,
  ChangeTogetherRequest,
  HeldKeys,
} from './requests/change-request.ts';
import type { ClientRequests, KeyRequest } from './requests/client-request.ts';
import type {
  KeyEntry,
  PutRequest,
  ReadOutcome,
  RequestOptions,
  ScanOutcome,
  ScanRequest,
  WriteOutcome,
} from './requests/request-outcomes.ts';
import type { Refusal } from './requests/version-check.ts';
import type { SiblingsApi } from './siblings/siblings-api.ts';
import type { RequestDurations } from './requests/request-durations.ts';

/** A consistent snapshot of several keys. Reading their values needs `withPages`. */
export type ReadTogether =
  | {
      readonly kind: 'read';
      readonly held: HeldKeys;
      readonly pages: Pick<TreePages, 'isLacking' | 'load'> | undefined;
      readonly answered: number;
      readonly required: number;
    }
  | Extract<ReadOutcome, { readonly kind: 'unavailable' }>;

/** Inspection of this node's own disk; it never asks another node. */
export interface LocalInspection {
  get(key: Uint8Array): Promise<StoredRecord | undefined>;
  /**
   * Merges a record with the caller's timestamp on this node only, or stores it as a hint for another member. Throws `CLOCK_SKEW` for a
   * timestamp too far ahead, and `UNKNOWN_NODE` for a hint target or writer that is not a member.
   */
  put(record: InspectionRecord, hintFor?: string): Promise<{ readonly changed: boolean }>;
  keys(options: {
    readonly after?: ScanCursor | undefined;
    readonly limit: number;
  }): Promise<{ readonly entries: readonly KeyEntry[]; readonly next: ScanCursor | undefined }>;
}

export interface InspectionRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly wallMs: number;
  readonly counter: number;
  readonly writerId: string;
  readonly deleted: boolean;
  readonly contentType?: string;
  readonly expiresAtMs?: number;
}

export interface PeerStatus {
  readonly id: NodeId;
  readonly up: boolean;
  /** True if the peer answers slowly or not at all, so reads ask others first. */
  readonly suspect: boolean;
  /** Average time of a short reply; undefined before the first. */
  readonly latencyMs: number | undefined;
  readonly incarnation: number | undefined;
  /** Milliseconds since the peer was last heard; undefined when never. */
  readonly silentMs: number | undefined;
  readonly hintsPending: number;
}

export type Health =
  | { readonly ok: true }
  | { readonly ok: false; readonly code: ErrorCode | 'DISK_SLOW'; readonly message: string };

export interface RingStatus {
  readonly epoch: number;
  readonly partitions: number;
  readonly quorum: QuorumSettings;
  readonly partitionsPerNode: readonly { readonly id: NodeId; readonly partitions: number }[];
  /** The first owner of each partition, in the order of the ring. */
  readonly firstOwners: readonly NodeId[];
}

export interface KeyPlacement {
  /** 16 hexadecimal digits. */
  readonly token: string;
  readonly partition: number;
  readonly owners: readonly NodeId[];
  readonly fallbacks: readonly NodeId[];
}

/** Stability floors of the partitions that a node owns; times in wall ms. */
export interface FloorStatus {
  /** The closed timestamp: the node refuses new writes and hints with timestamps up to this time. */
  readonly promiseMs: number;
  readonly partitions: readonly {
    readonly partition: number;
    /** 0 for none. */
    readonly floorMs: number;
    readonly leader: NodeId | undefined;
    /** Why the floor was blocked at the last attempt, if this node leads the partition, or that its leader is down. Otherwise empty. */
    readonly reason: string;
  }[];
  /** Obsolete versions from below a floor that were refused on arrival, or dropped while this node recovered from a data loss. */
  readonly straysRefused: number;
  readonly straysDropped: number;
  /** New writes and hints that were refused because they were not above the closed timestamp. */
  readonly lateWritesRefused: number;
  /** Keys purged since the start, and the bytes that they still occupy on disk. */
  readonly collectedKeys: number;
  readonly collectedBytes: number;
}

export interface HintStatus {
  /** Hints that this node keeps for others now. */
  readonly count: number;
  readonly bytes: number;
  readonly targets: readonly HintSummary[];
  /** The earliest timestamp among the hints for each target. */
  readonly oldest: readonly OldestHint[];
  readonly written: number;
  readonly delivered: number;
  /** Hints dropped because their target had acknowledged the write after all. */
  readonly cancelled: number;
  /** Hints dropped because their target refused them as older than the stability floor. */
  readonly stale: number;
  /** Hints that no node could store, and hints skipped because their target is up but overloaded. */
  readonly refused: number;
  readonly leftOut: number;
  /** Hints refused here because the size limit was reached. Anti-entropy repairs those writes. */
  readonly full: number;
  readonly lastError: string;
}

/** Operator actions: explain a key, check whether the node may be stopped, and maintain stored data. */
export interface OperatorApi {
  /** Tells whether the cluster can do without this node now. Asks every other member; never rejects. */
  spare(): Promise<SpareStatus>;
  /** Shows every member's versions and hints of a key, and how each arrived. Never rejects. */
  why(key: Uint8Array): Promise<KeyTrace>;
  /**
   * Syncs now with every live peer that shares partitions, in both directions, even if the Merkle hashes in heartbeats are equal or
   * anti-entropy is switched off. `partitions` limits the repair to some partitions. Resolves when all peers are done; never rejects.
   */
  repair(options: {
    readonly partitions?: readonly number[] | undefined;
    readonly onProgress?: (report: RepairReport) => void;
  }): Promise<RepairReport>;
  /** Re-reads all stored data now, at high speed. Rejects with `OVERLOADED` while a scrub is running. */
  scrub(onProgress?: (report: ScrubReport) => void): Promise<ScrubReport>;
  /** The state of this node's scrubs, automatic and requested. */
  scrubbing(): ScrubStatus;
  /** Frees the disk space of superseded and purged versions. */
  compact(): Promise<void>;
  /** Makes a consistent copy of the store in a new folder of the data directory, by hard links. */
  backup(path: string): Promise<void>;
}

/** A member as this node and the other members see it. */
export interface MemberStatus {
  readonly member: ClusterMember;
  readonly owns: number;
  readonly isUp: boolean;
  /** Milliseconds since this node's last contact with the member; undefined if there was none. */
  readonly silentMs: number | undefined;
  /** The other members that reach this member. */
  readonly heardBy: readonly NodeId[];
  /** The partitions that the member still has to fetch; undefined if it has not reported that. */
  readonly toFetch: number | undefined;
  /** Its program version; undefined if it does not report one. */
  readonly program: string | undefined;
  /** The highest compatibility level that both the member and this node support; undefined while the member is down. */
  readonly speaks: number | undefined;
}

/** A removed member. If it comes back, it hands over the records that only it has. */
export interface RemovedMember {
  readonly member: ClusterMember;
  readonly isUp: boolean;
  readonly silentMs: number | undefined;
  /** The records and hints that the member still has to hand over; undefined while it is down. */
  readonly toHandOver: number | undefined;
}

/**
 * Shows and changes the members and the partition owners. A change resolves once this node uses the new cluster record. A change that is
 * not allowed rejects with a `StoreError` that gives the reason.
 */
export interface MembersApi {
  readonly record: ClusterRecord;
  readonly regions: RegionsApi;
  /** The version of this node's program. */
  readonly program: string | undefined;
  /** Asks every other member which members it reaches. */
  status(): Promise<readonly MemberStatus[]>;
  /** Former members that may come back. */
  removed(): readonly RemovedMember[];
  plan(): Plan;
  /** Adds members that own nothing yet. Resolves to the record with which they can start. */
  join(members: readonly ClusterMember[]): Promise<ClusterRecord>;
  wish(wishes: ReadonlyMap<NodeId, MemberWish>): Promise<ClusterRecord>;
  /** Starts the rebalance that `plan` shows for this version of the record. */
  apply(options: { readonly version: number; readonly acceptLoss: boolean }): Promise<ClusterRecord>;
  cancel(): Promise<ClusterRecord>;
  /** The shared settings in force. `record.settings` has only the settings that `set` has changed. */
  readonly settings: Required<SharedSettings>;
  /**
   * Changes cluster-wide settings; omitted settings keep their values. A changed setting overrides the nodes files. With `from`, this is a
   * compare-and-set: it has an effect only if the current settings are still those of `from`.
   */
  set(settings: SharedSettings, from?: Pick<ClusterRecord, 'settings'>): Promise<ClusterRecord>;
  /** Raises the compatibility level to the highest that all members support; see `core/ring/cluster-level.ts`. */
  upgrade(): Promise<ClusterRecord>;
  /**
   * Removes members that are permanently lost, even if the remaining members are no majority. Records that only the lost members had are
   * lost. If such a member is running after all, the remaining members refuse it.
   */
  giveUp(lost: readonly NodeId[]): Promise<ClusterRecord>;
}

export interface NodeApi {
  readonly members: MembersApi;
  readonly id: NodeId;
  readonly incarnation: number;
  /** The cluster time in wall milliseconds. Expiries are checked against it. */
  wallNow(): number;
  /** The bounds of the current time, which atomic updates use to set and check expiries. */
  timeBounds(): TimeBounds;
  /** The current time of the hybrid logical clock. It is later than `wallNow` if all clocks ran ahead and were then set back. */
  timestampNow(): number;
  /** Takes client requests in batches: all requests of one tick in one call. */
  readonly requests: ClientRequests;
  /** `put`, `get` and `delete` send a single request and return a `Promise`. */
  put(request: PutRequest): Promise<WriteOutcome>;
  get(request: RequestOptions & { readonly key: Uint8Array }): Promise<ReadOutcome>;
  delete(request: RequestOptions & { readonly key: Uint8Array }): Promise<WriteOutcome>;

  /** Reads and writes of keys that keep siblings. */
  readonly siblings: SiblingsApi;

  /** Pub/sub. */
  readonly messages: MessagesApi;

  /** The node that the cluster advertises to clients that want a single address. */
  readonly naming: NamingApi;

  /** Set by `serveCaches`. */
  caches: CachesApi | undefined;

  /**
   * Calls `onNews` once a replica of the key holds a version other than `known`, and after each further version. Some calls are spurious. A
   * caller that reads the key first, and again at each call, misses no change. Returns the function that cancels the watch.
   */
  watch(key: Uint8Array, known: VersionDigest | undefined, onNews: () => void): () => void;

  /** The number of watched keys. A key counts until its replicas have replied, which is some time after its last watch was cancelled. */
  watchedKeys(): number;

  /** Gives access to the pages of a large collection that was read; undefined for any other value. */
  pagesOf(outcome: ReadOutcome): TreePages | undefined;
  /** Collections larger than this are stored as B+trees of pages. Infinity while some member can't read that format. */
  readonly treesFromBytes: number;
  /** True once every member can read hashes with per-field expiries. */
  readonly storesFieldExpiries: boolean;
  /** True if this node acknowledges a write only after its fsync. */
  readonly acknowledgesSynced: boolean;

  /** An atomic read-modify-write of one key, by consensus among its replicas. */
  change<Answer>(request: ChangeRequest<Answer>): Promise<ChangeOutcome<Answer>>;
  /** An atomic update of several keys. */
  changeTogether<Answer>(request: ChangeTogetherRequest<Answer>): Promise<ChangeOutcome<Answer>>;
  /** Reads a consistent snapshot of several keys. `key` is any of them, and `keys` lists the rest as far as they are known. */
  readTogether(request: KeyRequest & Pick<ChangeTogetherRequest<unknown>, 'keys'>): Promise<ReadTogether>;
  /** True if every member supports transactions, so that `changeTogether` and `readTogether` take keys without a common key group. */
  readonly supportsTransactions: boolean;
  /** The name of the group of a key; undefined for a key that is in none. */
  groupOf(key: Uint8Array): Uint8Array | undefined;

  /** True for an active-active key, which every region writes independently. `change` refuses such a key. */
  isFree(key: Uint8Array): boolean;
  /** True if this node is a replica of the key and all writes of the key need consensus. An atomic update is then as fast as a write. */
  isUnderConsensus(key: Uint8Array): boolean;
  /**
   * Resolves once W replicas in another region hold the current version of a key, or a later one. Resolves to a refusal if that can't be
   * confirmed in time.
   */
  reachRegion(
    request: Pick<RequestOptions, 'timeoutMs'> & { readonly key: Uint8Array },
  ): Promise<Refusal | undefined>;

  /**
   * Lists keys from a token on, reading each partition from R of its replicas. A page stops once it has `limit` keys. It may have many
   * more, or none even though a next page exists.
   */
  scan(request: ScanRequest): Promise<ScanOutcome>;
  /** The first segments (prefixes) of the cluster's keys, with estimated counts. Only the records of key groups are read from disk. */
  branches(): Promise<BranchList>;

  readonly local: LocalInspection;
  readonly operator: OperatorApi;
  health(): Health;
  readiness(): Readiness;
  ring(): RingStatus;
  placementOf(key: Uint8Array): KeyPlacement;
  hints(): HintStatus;
  /** The stability floors, up to which tombstones are purged, and why a floor is blocked. */
  floor(): FloorStatus;
  antiEntropy(): AntiEntropyStatus;
  peers(): readonly PeerStatus[];
  storage(): StoreStatus;
  /** The client requests in flight and queued, and the concurrency limit. */
  admission(): AdmissionStatus;
  /** True if so many requests are queued that frontends should stop reading from connections with a pending request. */
  readonly isCrowded: boolean;
  /** Calls `listener` with the number of stalls of this process so far: now, and after each further one. */
  followStalls(listener: (stalls: number) => void): void;
  /**
   * True if the client has disconnected, and may have sent its request before the end of a recent stall of this process. Such a request
   * must not run.
   */
  isLeftBehind(client: WaitingClient): boolean;
  /** The latencies of client requests since the start. */
  readonly durations: Pick<RequestDurations, 'read' | 'write' | 'change'>;
  /** Counters since the start, by name. */
  counters(): Readonly<Record<string, number>>;
}
