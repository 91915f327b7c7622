/**
 * The interface that a node offers to its frontends (HTTP, Redis) and to operators: client operations, inspection of the local disk, and
 * status. Client operations return their outcomes as values (`requests/api/request-outcomes.ts`).
 */

import type { BranchList } from '../core/keys/key-branch.ts';
import type { TaskList } from './base/background-task.ts';
import type { BlockingKey } from './replica/blocking-keys.ts';
import type { CachesApi } from './caches/caches-api.ts';
import type { NodeConfig, NodeId, QuorumSettings, SharedSettings } from '../core/config.ts';
import type { ErrorCode } from '../core/errors.ts';
import type { StoredRecord, VersionFingerprint } from '../core/record/record.ts';
import type {
  ClusterMember,
  ClusterRecord,
  StagedChange,
  RebalancePlan,
} from '../core/cluster/cluster-record.ts';
import type { Partitioner } from '../core/ring/partitioner.ts';
import type { TimeBounds } from '../core/clock/time-bounds.ts';
import type { HintSummary, OldestHint, ScanCursor, ScrubReport, StoreStatus } from '../storage/store.ts';
import type { AdmissionStatus } from './requests/admission/admission-gate.ts';
import type { AntiEntropyStatus, RepairReport } from './repair/anti-entropy-status.ts';
import type { ScrubStatus } from './repair/scrub-loop.ts';
import type { MessagesApi } from './pubsub/message-exchange.ts';
import type { MasterApi } from './master/master-tracker.ts';
import type { KeyTrace } from './operator/key-trace.ts';
import type { PageLoader, TreePages } from './pages/tree-pages.ts';
import type { RegionsApi } from './regions/regions-api.ts';
import type { PeerEvents } from './peers/peer-history.ts';
import type { Readiness } from './operator/readiness.ts';
import type { SafeToStopStatus } from './operator/safe-to-stop.ts';
import type {
  UpdateOutcome,
  UpdateRequest,
  MultiKeyUpdateRequest,
  KeyValues,
} from './requests/api/update-request.ts';
import type { ClientRequests, KeyRequest } from './requests/api/client-request.ts';
import type {
  BranchOptions,
  CountOutcome,
  CountRequest,
  KeyEntry,
  ClientWrite,
  DeleteRequest,
  PutRequest,
  RangePage,
  RangeRequest,
  ReadOutcome,
  RequestOptions,
  ScanOutcome,
  ScanRequest,
  WriteOutcome,
} from './requests/api/request-outcomes.ts';
import type { Refusal } from './requests/api/write-validation.ts';
import type { SiblingsApi } from './requests/api/siblings-api.ts';
import type { WorkersApi } from './workers/worker-requests.ts';
import type { RequestDurations } from './coordinator/request-durations.ts';
import type { DropCause, WaitingClient } from './requests/admission/departed-clients.ts';
import type { CoordinatedBackup } from './replica/write-pause.ts';

/** A consistent snapshot of several keys. Use `withPages` to read their values, since large values are loaded on demand. */
export type SnapshotOutcome =
  | {
      readonly kind: 'read';
      readonly stored: KeyValues;
      readonly pages: PageLoader | undefined;
      readonly answered: number;
      readonly required: number;
    }
  | Extract<ReadOutcome, { readonly kind: 'unavailable' }>;

/** Inspection of this node's own disk. It never contacts another node. */
export interface LocalInspection {
  get(key: Uint8Array): Promise<StoredRecord | undefined>;
  /**
   * Merges a record into this node's store only, using the caller's timestamp. With `hintFor`, stores it as a hint for that member instead.
   * Throws `CLOCK_SKEW` if the timestamp is too far ahead, and `UNKNOWN_NODE` if the hint target or the writer is not a member.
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
  /** True if the peer replies slowly or not at all, so reads prefer other replicas. */
  readonly suspect: boolean;
  /** The peer's average latency, measured on small replies; undefined until it has replied. */
  readonly latencyMs: number | undefined;
  readonly incarnation: number | undefined;
  /** Milliseconds since the last message from the peer; undefined if there has been none. */
  readonly silentMs: number | undefined;
  readonly hintsPending: number;
  /** The peer's recent restarts and outages. */
  readonly events?: PeerEvents;
  /** Whether the peer's recent heartbeats have reported a busy CPU. */
  readonly wasBusy?: boolean;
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

/** The tombstone floors of the partitions that a node owns. Times are wall-clock milliseconds. */
export interface FloorStatus {
  /** The closed timestamp: the node refuses new writes and hints with timestamps up to this time. */
  readonly closedTimestampMs: number;
  readonly partitions: readonly {
    readonly partition: number;
    /** The partition's floor; 0 if it has none yet. */
    readonly floorMs: number;
    readonly leader: NodeId | undefined;
    /**
     * Why the floor is not advancing; empty if no reason is known. The partition's leader reports what blocked its last attempt. Other
     * nodes report only that the leader is down.
     */
    readonly reason: string;
  }[];
  readonly blockingKeys: readonly BlockingKey[];
  /**
   * Strays are obsolete versions from below a floor. These fields count the strays refused on arrival, and the strays dropped while this
   * node recovered from data loss.
   */
  readonly straysRefused: number;
  readonly straysDropped: number;
  /** The number of new writes and hints refused because their timestamps were at or below the closed timestamp. */
  readonly lateWritesRefused: number;
  /** The number of keys purged since this node started, and the bytes that they still occupy on disk. */
  readonly collectedKeys: number;
  readonly collectedBytes: number;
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

export interface PastRequest {
  readonly asOfMs: number;
  /** Prefixes of stored keys. One without the prefix of a database is in database 0. */
  readonly prefixes: readonly Uint8Array[];
}

/** Operator actions: explain a key, check whether the node may be stopped, and maintain stored data. */
export interface OperatorApi extends CoordinatedBackup {
  /** Reports whether this node can safely be stopped now. Queries every other member. Never rejects. */
  checkSafeToStop(): Promise<SafeToStopStatus>;
  /** Shows every member's versions and hints of a key, and how each arrived. Never rejects. */
  traceKey(key: Uint8Array): Promise<KeyTrace>;
  /**
   * Runs a two-way repair with every live peer that shares partitions with this node. It runs even if anti-entropy is disabled, or if the
   * Merkle hashes in heartbeats match. `partitions` limits the repair to those partitions. Resolves when all peers are done. Never rejects.
   */
  repair(options: {
    readonly partitions?: readonly number[] | undefined;
    readonly onProgress?: (report: RepairReport) => void;
  }): Promise<RepairReport>;
  /** Reads and verifies all stored data now, faster than an automatic scrub. Rejects with `OVERLOADED` if a scrub is already running. */
  scrub(onProgress?: (report: ScrubReport) => void): Promise<ScrubReport>;
  /** The state of this node's scrubs, automatic and requested. */
  scrubStatus(): ScrubStatus;
  /** Frees the disk space of superseded and purged versions. */
  compact(): Promise<void>;
  /** Like `backup`, but copies only some keys, as they were at an earlier time. Rejects if the history does not reach back that far. */
  copyPast(path: string, request: PastRequest): Promise<void>;
}

/** A member as this node and the other members see it. */
export interface MemberStatus {
  readonly member: ClusterMember;
  readonly partitionCount: number;
  readonly isUp: boolean;
  /** Milliseconds since this node's last contact with the member; undefined if there was none. */
  readonly silentMs: number | undefined;
  /** The other members that can reach this member. */
  readonly reachableBy: readonly NodeId[];
  /** The number of partitions that the member still has to fetch; undefined if it has not reported the number. */
  readonly partitionsToFetch: number | undefined;
  /** The member's software version; undefined if it has not reported a version. */
  readonly softwareVersion: string | undefined;
  /** The highest compatibility level that both the member and this node support; undefined while the member is down. */
  readonly maxLevel: number | undefined;
}

/** A member that was removed from the cluster. If it comes back, it hands over the records that no other node has. */
export interface RemovedMember {
  readonly member: ClusterMember;
  readonly isUp: boolean;
  readonly silentMs: number | undefined;
  /** The number of records and hints that the member still has to hand over; undefined while it is down. */
  readonly recordsToHandOver: number | undefined;
}

/**
 * Shows and changes the members and the partition owners. A change resolves once this node uses the new cluster record. A change that is
 * not allowed rejects with a `StoreError` that gives the reason.
 */
export interface MembersApi {
  readonly record: ClusterRecord;
  readonly regions: RegionsApi;
  /** This node's software version. */
  readonly softwareVersion: string | undefined;
  /** Returns the status of each member. Asks every other member which members it can reach. */
  status(): Promise<readonly MemberStatus[]>;
  /** Former members that may come back. */
  removed(): readonly RemovedMember[];
  plan(): RebalancePlan;
  /** Adds members, which initially own no partitions. Resolves to the cluster record that they need to start. */
  join(members: readonly ClusterMember[]): Promise<ClusterRecord>;
  wish(changes: ReadonlyMap<NodeId, StagedChange>): Promise<ClusterRecord>;
  /** Starts the rebalance that `plan` shows for the given version of the cluster record. */
  apply(options: { readonly version: number; readonly acceptLoss: boolean }): Promise<ClusterRecord>;
  cancel(): Promise<ClusterRecord>;
  /** The cluster-wide settings in effect. By contrast, `record.settings` contains only the settings that were changed with `set`. */
  readonly settings: Required<SharedSettings>;
  /**
   * Changes cluster-wide settings; omitted settings keep their values. A changed setting overrides the value in each node's configuration
   * file. With `expected`, this is a compare-and-set: it takes effect only if the current settings still equal `expected.settings`.
   */
  set(settings: SharedSettings, expected?: Pick<ClusterRecord, 'settings'>): Promise<ClusterRecord>;
  /** Raises the compatibility level to the highest that all members support; see `core/cluster/cluster-level.ts`. */
  upgrade(): Promise<ClusterRecord>;
  /**
   * Removes members that are permanently lost, even if the remaining members do not form a majority. Records that existed only on those
   * members are lost. If such a member turns out to be running, the remaining members reject it.
   */
  forceRemove(lostIds: readonly NodeId[]): Promise<ClusterRecord>;
}

/** The node's clocks. */
export interface ClockApi {
  /**
   * The cluster time in milliseconds: the latest time that a majority of the members' clocks have reached. Expiry times are compared with
   * it.
   */
  wallNow(): number;
  /** The lower and upper bounds on the current time, which atomic updates use to set and check expiry times. */
  timeBounds(): TimeBounds;
  /** The current time of the hybrid logical clock. It is later than `wallNow` if all clocks ran ahead and were then set back. */
  timestampNow(): number;
  /** How far an import may backdate a write (core/record/imported-dot.ts). */
  readonly importedAgeMsMax: number;
}

/** Reads, plain writes, watches and scans. */
export interface KeyValueApi {
  readonly partitioner: Partitioner;
  /** The batch interface for client requests: all requests of one event-loop tick are submitted in one call. */
  readonly requests: ClientRequests;
  /** `put`, `get` and `delete` send a single request and return a `Promise`. */
  put(request: DirectRequest<PutRequest>): Promise<WriteOutcome>;
  get(request: RequestOptions & { readonly key: Uint8Array }): Promise<ReadOutcome>;
  delete(request: DirectRequest<DeleteRequest>): Promise<WriteOutcome>;

  /** Reads and writes of keys that keep siblings. */
  readonly siblings: SiblingsApi<Partial<ClientWrite>>;

  /**
   * Calls `onChange` as soon as a replica of the key holds a version other than `knownVersion`, and again after each later version. Some calls are
   * spurious. To miss no change, read the key before watching it, and again whenever `onChange` is called. Returns a function that cancels
   * the watch.
   */
  watch(key: Uint8Array, knownVersion: VersionFingerprint | undefined, onChange: () => void): () => void;

  /**
   * The number of watched keys. A watch long-polls the key's replicas, so after a key's last watch is cancelled, the key is counted until
   * those polls return.
   */
  watchedKeyCount(): number;

  /** If the read returned a large collection, gives access to its B+tree pages. Returns undefined for any other value. */
  pagesOf(outcome: ReadOutcome): TreePages | undefined;
  /** True if this node acknowledges a write only after its fsync. */
  readonly syncsBeforeAck: boolean;

  /**
   * Resolves to undefined once W replicas in another region hold the key's current version or a later version. Resolves to a refusal if
   * this can't be confirmed before the timeout.
   */
  waitForRemoteRegion(
    request: Pick<RequestOptions, 'timeoutMs'> & { readonly key: Uint8Array },
  ): Promise<Refusal | undefined>;

  /**
   * Lists keys starting at a token, reading each partition from R of its replicas. `limit` is a soft limit: a page may contain many more
   * keys, and may be empty even though another page follows.
   */
  scan(request: ScanRequest): Promise<ScanOutcome>;
  /** Counts the live keys that a scan to the end would list. It needs the same replicas, but mostly reads only their indexes. */
  countKeys(request: CountRequest): Promise<CountOutcome>;
  /** Reads a range of one key group in key order, as one snapshot. Rejects with a `StoreError` (groups/group-range.ts). */
  readRange(request: RangeRequest): Promise<RangePage>;
  /**
   * Lists the top-level key prefixes in the cluster, with estimated key counts. The counts come from in-memory indexes, except for keys in
   * key groups, whose records are read from disk. With `tagGroups: 'skip'`, the keys in hash-tag groups are left out.
   */
  branches(options?: BranchOptions): Promise<BranchList>;
}

/** Atomic updates and snapshot reads, and what the frontends must know to plan them. */
export interface UpdateApi {
  /** An atomic read-modify-write of one key, by consensus among its replicas. */
  update<Result>(request: DirectRequest<UpdateRequest<Result>>): Promise<UpdateOutcome<Result>>;
  /** An atomic update of several keys. */
  updateKeys<Result>(request: DirectRequest<MultiKeyUpdateRequest<Result>>): Promise<UpdateOutcome<Result>>;
  /** Reads a consistent snapshot of several keys. `key` is any one of them, and `keys` lists the others that are known in advance. */
  readSnapshot(request: KeyRequest & Pick<MultiKeyUpdateRequest<unknown>, 'keys'>): Promise<SnapshotOutcome>;
  /** The name of the key group that contains the key; undefined if the key is not in a group. */
  groupOf(key: Uint8Array): Uint8Array | undefined;

  /** True for an active-active key, which every region writes independently. `update` refuses such a key. */
  isActiveActive(key: Uint8Array): boolean;
  /** True if this node is a replica of the key and all writes of the key need consensus. An atomic update is then as fast as a write. */
  isUnderConsensus(key: Uint8Array): boolean;
  /** The size of this node's copy of the key, or 0 if it has none. Undefined if the node is not a replica, or the key is in a key group. */
  localRecordBytes(key: Uint8Array): number | undefined;
  /** Whether this node has recently seen other clients update a record, so that an optional transaction should leave it out. */
  isContended(recordKey: Uint8Array): boolean;

  /** The size above which a collection is stored as a B+tree of pages. */
  readonly treeThresholdBytes: number;
}

/** Admission control, as the frontends' connections see it. */
export interface AdmissionApi {
  /** The client requests in flight and queued, and the concurrency limit. */
  admission(): AdmissionStatus;
  /** Returns a refusal if the queue for updates of this many records is full. It costs much less than an update that is refused. */
  refuseWideUpdate(recordCount: number): Refusal | undefined;
  /** True if so many requests are queued that frontends should stop reading from connections with a pending request. */
  readonly isSaturated: boolean;
  /** Calls `listener` with the number of stalls (process pauses and long waits for the disk): once immediately, and again after each stall. */
  watchStalls(listener: (stallCount: number) => void): void;
  /** How long ago the process began to pause after stall number `stallCount`; 0 if it has not. A stall of the disk is no pause. */
  measurePauseAgeMs(stallCount: number): number;
  /**
   * True if the client may have given up during a recent stall (requests/admission/departed-clients.ts). Its request must not be executed,
   * because the client may since have written a newer value through another node.
   */
  isAbandoned(client: WaitingClient): boolean;
  /** Like `isAbandoned`, and records the drop. If it returns true, the caller must refuse the write. */
  dropIfAbandoned(client: WaitingClient): boolean;
  /** Counts and logs a write that a frontend has not started. */
  recordDrop(cause: DropCause): void;
}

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

/** All roles of a node. A caller that needs only one role depends on that role's interface. */
export interface NodeApi extends ClockApi, KeyValueApi, UpdateApi, AdmissionApi, StatusApi {
  /** The background tasks of this node's process. */
  readonly tasks: TaskList;
  readonly id: NodeId;
  readonly incarnation: number;
  readonly members: MembersApi;
  /** False while this node lacks the data of a partition, other than one that an online rebalance is moving to it. */
  readonly isFullyAuthoritative: boolean;
  readonly local: LocalInspection;
  readonly operator: OperatorApi;

  /** Pub/sub. */
  readonly messages: MessagesApi;

  /** Selects the master for Sentinel clients. */
  readonly master: MasterApi;

  /** Forwarding of updates among the workers of this node; undefined if the node has only one worker. */
  readonly workers?: WorkersApi | undefined;

  /** Cache eviction; undefined until `startCaches` sets it. */
  caches: CachesApi | undefined;
}

/** A write of a caller that has no connection, such as a background task or a test. */
export type DirectRequest<Request extends ClientWrite> = Omit<Request, 'client'> & Partial<ClientWrite>;

/** The node as the frontends see it: a write that does not name its client does not compile. */
export interface FrontendNodeApi extends NodeApi {
  readonly siblings: SiblingsApi;
  put(request: PutRequest): Promise<WriteOutcome>;
  delete(request: DeleteRequest): Promise<WriteOutcome>;
  update<Result>(request: UpdateRequest<Result>): Promise<UpdateOutcome<Result>>;
  updateKeys<Result>(request: MultiKeyUpdateRequest<Result>): Promise<UpdateOutcome<Result>>;
}
