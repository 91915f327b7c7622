/**
 * The types of clients' reads, writes and scans, and of their outcomes.
 *
 * A write that missed its quorum is `unknown`, because some replicas may have it. A write is `refused` only if it is certain that no
 * replica applied it.
 */

import type { RequestTimeline } from '../../../core/latency/request-timeline.ts';
import type { BTree, KeyRange } from '../../../core/btree/btree.ts';
import type { NodeConfig, NodeId } from '../../../core/config.ts';
import type { ErrorCode } from '../../../core/errors.ts';
import type { KeyFilter } from '../../../core/keys/key-branch.ts';
import type { KeyScope } from '../../../core/keys/key-scope.ts';
import type { Dot } from '../../../core/record/dot.ts';
import type { StoredRecord, Version, VersionFingerprint } from '../../../core/record/record.ts';
import type { PlainWriteTimes } from '../../../core/record/tagged-fields.ts';
import type { Token, TokenRange } from '../../../core/ring/token.ts';
import type { TreePages } from '../../pages/tree-pages.ts';
import type { WaitingClient } from '../admission/departed-clients.ts';

/** Decides whether a client's read may bring something large into memory. */
export interface ReadMemoryBudget {
  /** Whether the client's connection has closed, which returns all that it had reserved. A half-closed connection keeps its memory. */
  readonly isRevoked?: boolean;
  /**
   * Reserves `bytes` for a record, or for the B+tree pages that the request has loaded. A second call for the same `subject` replaces the
   * first. Returns the reason if there is no memory; the read then ends as `unavailable`. Must not throw.
   */
  admit(
    subject: Token | 'pages',
    bytes: number,
  ): { readonly code: ErrorCode; readonly message: string } | undefined;
}

/** Per-request overrides of the cluster's settings. `r` and `w` must be between 1 and N. */
export interface RequestOptions {
  readonly r?: number | undefined;
  readonly w?: number;
  /** With `strict`, only replicas count toward the quorum. With `sloppy`, nodes that store a hint count too. */
  readonly quorumMode?: NodeConfig['quorumMode'];
  readonly timeoutMs?: number | undefined;
  /** The id of the newest version of this key that the client has seen. The write gets a later timestamp than that version. */
  readonly context?: Dot | undefined;
  /**
   * For imported data: the version id of the original write, in this or another cluster. The new write is backdated by a few seconds, so it
   * loses to all later writes (core/record/imported-dot.ts). If `originalVersion` is set, `context` is the version that the new write replaces.
   */
  readonly originalVersion?: Dot | undefined;
  /** For an expiry update of an active-active key: the times that order it against other writes. */
  readonly writeTimes?: PlainWriteTimes | undefined;
  /** Called with the dot of a write before its value is encoded, so the callback may still modify the value. */
  readonly onDotAssigned?: (dot: Dot) => void;
  /** The client that is waiting for the result. If it gives up while its request is queued, the request is dropped. */
  readonly client?: WaitingClient | undefined;
  /** Records where the request's time goes. By default the client's timeline. */
  readonly timeline?: RequestTimeline | undefined;
  /** If set, reads the record stored under this exact key, even if the key's value has moved into a key group. */
  readonly isRawRecord?: true;
  /** Set for a read that is part of a command that admission control has admitted as a whole. */
  readonly isAdmitted?: true;
  /** A snapshot of several records is refused once the values that it has read exceed this size in total. */
  readonly readBytesMax?: number | undefined;
  /** Asks for the `moment` of a read's outcome. */
  readonly needsMoment?: true;
  /** Lets a snapshot of keys that keep changing miss the order between separate writes. It still shows no transaction in part. */
  readonly isolation?: 'read atomic' | undefined;
  /** Asked before a large record is fetched. If it is absent, every record is fetched. */
  readonly memory?: ReadMemoryBudget | undefined;
}

/** Every write names its client, so that no layer can lose it by omission. It is undefined only for the node's own writes. */
export interface ClientWrite {
  readonly client: WaitingClient | undefined;
}

export interface DeleteRequest extends Omit<RequestOptions, 'client'>, ClientWrite {
  readonly key: Uint8Array;
}

export interface PutRequest extends DeleteRequest {
  /** The value. Its bytes must not be modified after the request is submitted. */
  readonly value: Uint8Array;
  readonly contentType?: string | undefined;
  /** The expiry time, in wall-clock milliseconds. */
  readonly expiresAtMs?: number | undefined;
}

/** Why a write missed its quorum. */
export interface QuorumFailure {
  /** True if the write timed out. False if it failed earlier, because too few replicas were left to try. */
  readonly isTimeout: boolean;
  /** The replicas that did not reply. */
  readonly replicas: readonly NodeId[];
}

export type WriteOutcome =
  | {
      readonly kind: 'stored';
      readonly dot: Dot;
      /** The number of durable copies when the quorum was met. */
      readonly acknowledged: number;
      readonly required: number;
    }
  | {
      /** Some replicas may have stored the write, so it may still take effect. */
      readonly kind: 'unknown';
      readonly code: 'QUORUM_NOT_MET' | 'DISK_FULL';
      readonly dot: Dot;
      readonly acknowledged: number;
      readonly required: number;
      readonly message: string;
      readonly silence?: QuorumFailure | undefined;
    }
  | {
      /** No replica applied the write. */
      readonly kind: 'refused';
      readonly code: ErrorCode;
      readonly message: string;
      readonly silence?: QuorumFailure | undefined;
    };

export type ReadOutcome =
  | {
      readonly kind: 'found';
      readonly version: Version;
      /** The stored record that contains the version, if available. Absent for a key in a key group. */
      readonly record?: StoredRecord;
      /** The B+tree pages of the value, if it is a large collection in a key group; see `NodeApi.pagesOf`. */
      readonly pages?: TreePages | undefined;
      /** Outcomes with the same `moment` were all current at one instant. */
      readonly moment?: symbol | undefined;
      /** The number of replies on which this outcome is based. */
      readonly answered: number;
      readonly required: number;
    }
  | {
      /** The R replicas that replied have no version of the key, or their newest version is a tombstone or has expired. */
      readonly kind: 'missing';
      /** The fingerprint of the tombstone or expired version, if there is one. */
      readonly fingerprint: VersionFingerprint | undefined;
      /** For a key in a key group, which leaves no tombstone: the version of the group's record, if there is one. */
      readonly groupDot?: Dot | undefined;
      /** The stored record of the tombstone or expired version, if available. */
      readonly record?: StoredRecord | undefined;
      readonly moment?: symbol | undefined;
      readonly answered: number;
      readonly required: number;
    }
  | {
      readonly kind: 'unavailable';
      readonly code: ErrorCode;
      readonly answered: number;
      readonly required: number;
      readonly message: string;
      /** True if the read ran out of time, so that it may succeed if it is repeated. */
      readonly isTimeout?: boolean;
    };

/** The newest version that a read found, even if it is a tombstone or has expired. */
export function newestVersionOf(read: ReadOutcome): VersionFingerprint | undefined {
  return read.kind === 'found' ? read.version : read.kind === 'missing' ? read.fingerprint : undefined;
}

export interface KeyEntry {
  readonly key: Uint8Array;
  /** The version fingerprint of the record that contains the key. All keys of a key group share one version. */
  readonly fingerprint: VersionFingerprint;
  /**
   * For a key in a key group: the group's token, which determines the key's position in a scan. Absent for other keys, which are
   * ordered by their own tokens.
   */
  readonly groupToken?: Token;
  /** The number of keys in the key group; without `countGroup`, expired keys too. Present only if the entry stands for a whole group. */
  readonly groupKeyCount?: number;
  /** For such an entry, the number of keys with each of the scan's `countedPrefixes`. */
  readonly prefixKeyCounts?: readonly number[];
  /** The record of a key group, if a majority of its replicas has reported this version. Only the key group layer sees this field. */
  readonly confirmedGroup?: StoredRecord;
}

/** The position at which a page of a scan begins. */
export interface ScanPosition extends Token {
  /** Set if the page starts in the middle of the key group at this token. The page then starts after this key. */
  readonly afterKey?: Uint8Array;
}

export interface ScanRequest extends Pick<RequestOptions, 'r' | 'timeoutMs' | 'client' | 'timeline'> {
  readonly from: ScanPosition;
  readonly limit: number;
  /**
   * Restricts the scan to keys with this prefix. The page may still contain other keys, which the caller must ignore. They may be stale,
   * because not all replicas listed them.
   */
  readonly prefix?: Uint8Array | undefined;
  /**
   * An alternative to `prefix`: restricts the scan to keys that have an expiry and were written at or after this timestamp. The page may
   * still contain other keys, and a listed expiry may already have been removed.
   */
  readonly expiringFromMs?: number | undefined;
  /** Restricts the scan to matching stored records, as `prefix` does for keys. The key group layer derives this filter from `prefix`. */
  readonly filter?: KeyFilter | undefined;
  /** Restricts the scan to these ascending token ranges, each of which lies within one partition. */
  readonly ranges?: readonly TokenRange[] | undefined;
  /** If set, the records outside key groups are selected by these prefixes instead of `prefix`. An empty list selects only key groups. */
  readonly recordPrefixes?: readonly Uint8Array[] | undefined;
  /** True if a page may end inside a key group; `next.afterKey` then says where to resume. Otherwise each group is listed in full. */
  readonly splitsGroups?: boolean;
  /** A key group with more keys than this is returned as one entry with its key count. Only keys with `prefix` count. */
  readonly summarizesGroupsAbove?: number;
  /** Keys with these prefixes do not count either. The prefixes must extend `prefix`, and not each other. */
  readonly uncountedPrefixes?: readonly Uint8Array[];
  /** Counts a group's keys, in place of the count by `prefix` and `uncountedPrefixes`. If it resolves to undefined, the keys are listed. */
  readonly countGroup?: (group: OpenGroup) => Promise<number | undefined>;
  /** See `KeyEntry.prefixKeyCounts`. */
  readonly countedPrefixes?: readonly Uint8Array[];
  /**
   * Whether to list only the keys in hash-tag groups, or only the other keys. By default both are listed. With `only`, an empty group is
   * summarised too, so that the caller can limit the number of groups that it reads.
   */
  readonly tagGroups?: 'only' | 'skip' | undefined;
  /** Given the number of keys in a key group, returns the index of the key at which to start listing. The default is the first key. */
  readonly startInGroup?: (keyCount: number) => number;
}

/** A key group that a scan has read. `key` is the key of its record. */
export interface OpenGroup {
  readonly key: Uint8Array;
  readonly tree: BTree;
  readonly pages: TreePages | undefined;
}

/** See `NodeApi.countKeys`. */
export interface CountRequest extends Pick<RequestOptions, 'client' | 'timeline'> {
  readonly scope: KeyScope;
  /**
   * Restricts the count to the keys in these Redis Cluster hash slots. The scope must then lie within one Redis database. With the
   * partitioner `redis-slots`, the slots must make up whole partitions.
   */
  readonly slots?: { has(slot: number): boolean } | undefined;
}

export type CountOutcome = { readonly kind: 'counted'; readonly count: number } | ScanFailure;

export type ScanFailure = Extract<ReadOutcome, { readonly kind: 'unavailable' }>;

/** See `NodeApi.branches`. */
export interface BranchOptions {
  readonly tagGroups?: 'skip';
}

/** One page of a scan over the whole cluster. */
export type ScanOutcome =
  | {
      readonly kind: 'page';
      /** The entries in token order, including tombstones and expired versions. */
      readonly entries: readonly KeyEntry[];
      /** The position at which the next page begins; undefined at the end. */
      readonly next: ScanPosition | undefined;
    }
  | ScanFailure;

/** Selects the keys that have the prefix and are within the range. */
export interface RangeRequest extends KeyRange, Pick<RequestOptions, 'client' | 'memory'> {
  readonly prefix: Uint8Array;
  /** The page ends before its values exceed about this size. Its first entry may have any size. */
  readonly bytesMax: number;
}

export interface RangePage {
  readonly entries: readonly { readonly key: Uint8Array; readonly read: ReadOutcome }[];
  readonly hasMore: boolean;
}
