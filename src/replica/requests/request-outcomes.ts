/**
 * The types of clients' reads, writes and scans, and of their outcomes.
 *
 * A write that missed its quorum is `unknown`, because some replicas may have it. `refused` means that it was certainly applied nowhere.
 */

import type { NodeConfig, NodeId } from '../../core/config.ts';
import type { ErrorCode } from '../../core/errors.ts';
import type { KeyFilter } from '../../core/key-branch.ts';
import type { Dot } from '../../core/record/dot.ts';
import type { StoredRecord, Version, VersionDigest } from '../../core/record/record.ts';
import type { Token } from '../../core/ring/token.ts';
import type { TreePages } from '../pages/tree-pages.ts';
import type { WaitingClient } from './admission-gate.ts';

/** Per-request overrides of the configured quorum; `r` and `w` between 1 and N. */
export interface RequestOptions {
  readonly r?: number | undefined;
  readonly w?: number;
  /** Under `strict` only replicas count; under `sloppy` nodes that store a hint count too. */
  readonly quorumMode?: NodeConfig['quorumMode'];
  readonly timeoutMs?: number | undefined;
  /** The newest version of this key that the client has seen. The write gets a later timestamp. */
  readonly context?: Dot | undefined;
  /**
   * The version under which this content was originally written, here or in another cluster. The write gets a timestamp some seconds in the
   * past, and loses to all later writes (core/record/former-dot.ts). `context` is the version that it replaces.
   */
  readonly writtenAs?: Dot | undefined;
  /** Called with the dot (version id) of a write before its value is encoded, so the callback may still modify the value. */
  readonly onStamped?: (dot: Dot) => void;
  /** The waiting client. If it disconnects while its request is queued, the request is dropped. */
  readonly client?: WaitingClient | undefined;
  /** Reads the record with this name, even if the key's value is stored in the record of its key group. */
  readonly ofRecord?: true;
}

export interface PutRequest extends RequestOptions {
  readonly key: Uint8Array;
  /** Must not change after the call. */
  readonly value: Uint8Array;
  readonly contentType?: string | undefined;
  /** Wall milliseconds from which the version counts as deleted. */
  readonly expiresAtMs?: number | undefined;
}

/** Why a write missed its quorum. */
export interface Silence {
  /** False if the write failed before its timeout, because too few replicas were left to ask. */
  readonly isTimeout: boolean;
  /** The replicas that did not answer. */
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
      /** Some replicas may have the write, and it may win later. */
      readonly kind: 'unknown';
      readonly code: 'QUORUM_NOT_MET' | 'DISK_FULL';
      readonly dot: Dot;
      readonly acknowledged: number;
      readonly required: number;
      readonly message: string;
      readonly silence?: Silence | undefined;
    }
  | {
      /** The write was applied nowhere. */
      readonly kind: 'refused';
      readonly code: ErrorCode;
      readonly message: string;
    };

export type ReadOutcome =
  | {
      readonly kind: 'found';
      readonly version: Version;
      /** The record of the version, if available. A key in a key group has none. */
      readonly record?: StoredRecord;
      /** The trees of a large collection in a key group; see `NodeApi.pagesOf`. */
      readonly pages?: TreePages | undefined;
      /** The number of replies on which this outcome is based. */
      readonly answered: number;
      readonly required: number;
    }
  | {
      /** R replicas answered that they hold nothing, a tombstone, or an expired version. */
      readonly kind: 'missing';
      /** The tombstone or expired version, where there is one. */
      readonly digest: VersionDigest | undefined;
      /** The record of that version, if available. */
      readonly record?: StoredRecord | undefined;
      readonly answered: number;
      readonly required: number;
    }
  | {
      readonly kind: 'unavailable';
      readonly code: ErrorCode;
      readonly answered: number;
      readonly required: number;
      readonly message: string;
    };

/** The newest version that a read found, even if it is a tombstone or has expired. */
export function newestOf(read: ReadOutcome): VersionDigest | undefined {
  return read.kind === 'found' ? read.version : read.kind === 'missing' ? read.digest : undefined;
}

export interface KeyEntry {
  readonly key: Uint8Array;
  /** The digest of the record that has the key. All keys of a group share one version. */
  readonly digest: VersionDigest;
  /** The token at which a scan lists a key of a group, which is the group's token. Any other key is listed at its own token. */
  readonly place?: Token;
  /** Set if the entry stands for a whole group: the number of its keys, expired ones included. */
  readonly keysOfGroup?: number;
}

/** The position at which a page of a scan begins. */
export interface ScanPlace extends Token {
  /** The page starts after this key, within the key group at this token. */
  readonly behind?: Uint8Array;
}

export interface ScanRequest extends Pick<RequestOptions, 'r' | 'timeoutMs' | 'client'> {
  readonly from: ScanPlace;
  readonly limit: number;
  /**
   * Only keys with this prefix are wanted. The page may have others too, and the caller must ignore them: not all replicas have
   * listed them, so they may be outdated.
   */
  readonly prefix?: Uint8Array | undefined;
  /** Like `prefix`, but for records. The layer that implements key groups derives it from `prefix`. */
  readonly filter?: KeyFilter | undefined;
  /** True if a page may end within a group; its `next` then has `behind`. Otherwise groups are listed whole. */
  readonly cutsGroups?: boolean;
  /** A group with more keys than this is returned as one entry with its key count. */
  readonly countsGroupsAbove?: number;
  /** Returns the position at which to begin in a group with this number of keys; the first by default. */
  readonly startInGroup?: (keys: number) => number;
}

/** One page of a scan over the whole cluster. */
export type ScanOutcome =
  | {
      readonly kind: 'page';
      /** In token order, tombstones and expired versions included. */
      readonly entries: readonly KeyEntry[];
      /** The position at which the next page begins; undefined at the end. */
      readonly next: ScanPlace | undefined;
    }
  | Extract<ReadOutcome, { readonly kind: 'unavailable' }>;
