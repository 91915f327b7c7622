/** The frontends' interface for an operator's actions on one node. */

import type { StoredRecord } from '../../core/record/record.ts';
import type { ScrubReport, ScanCursor } from '../../storage/store.ts';
import type { RepairReport } from '../repair/anti-entropy-status.ts';
import type { ScrubStatus } from '../repair/scrub-loop.ts';
import type { KeyTrace } from './key-trace.ts';
import type { SafeToStopStatus } from './safe-to-stop.ts';
import type { KeyEntry } from '../requests/api/request-outcomes.ts';
import type { CoordinatedBackup } from '../replica/write-pause.ts';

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

export interface PastRequest {
  readonly asOfMs: number;
  /** Prefixes of stored keys. One without the prefix of a database is in database 0. */
  readonly prefixes: readonly Uint8Array[];
}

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
