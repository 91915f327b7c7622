/** The roles of a node that serve clients. Their operations return outcomes as values (request-outcomes.ts). */

import type { BranchList } from '../../../core/keys/key-branch.ts';
import type { VersionFingerprint } from '../../../core/record/record.ts';
import type { Partitioner } from '../../../core/ring/partitioner.ts';
import type { TimeBounds } from '../../../core/clock/time-bounds.ts';
import type { AdmissionStatus } from '../admission/admission-gate.ts';
import type { TreePages, PageLoader } from '../../pages/tree-pages.ts';
import type { KeyValues, MultiKeyUpdateRequest, UpdateRequest, UpdateOutcome } from './update-request.ts';
import type { KeyRequest, ClientRequests } from './client-request.ts';
import type {
  WriteOutcome,
  ScanRequest,
  ScanOutcome,
  RequestOptions,
  ReadOutcome,
  RangeRequest,
  RangePage,
  PutRequest,
  DeleteRequest,
  ClientWrite,
  CountRequest,
  CountOutcome,
  BranchOptions,
} from './request-outcomes.ts';
import type { Refusal } from './write-validation.ts';
import type { SiblingsApi } from './siblings-api.ts';
import type { WaitingClient, DropCause } from '../admission/departed-clients.ts';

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

/** A write of a caller that has no connection, such as a background task or a test. */
export type DirectRequest<Request extends ClientWrite> = Omit<Request, 'client'> & Partial<ClientWrite>;
