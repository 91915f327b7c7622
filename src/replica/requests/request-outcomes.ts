/**
 * Clients' requests for their keys, and the outcomes that they get.
 *
 * Outcomes never lie: a write that missed its quorum is `unknown`, because some replicas may have it;
 * `refused` means that it was certainly applied nowhere.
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
  /** Under `strict` only owners count; under `sloppy` also nodes that keep a hint for one. */
  readonly quorumMode?: NodeConfig['quorumMode'];
  readonly timeoutMs?: number | undefined;
  /** The newest version of this key that the client has seen: its write is stamped later. */
  readonly context?: Dot | undefined;
  /**
   * The version under which this content was written before, here or in another cluster. The write is stamped as of some
   * seconds ago, and loses against all later writes (core/record/former-dot.ts). `context` is the version that it replaces.
   */
  readonly writtenAs?: Dot | undefined;
  /** Called with the dot of a write before its value is encoded, which may still be changed then. */
  readonly onStamped?: (dot: Dot) => void;
  /** The client that waits for the answer. If it leaves while its request waits, the request is dropped. */
  readonly client?: WaitingClient | undefined;
  /** Reads the record under this name, even if the key's value lies in the record of its group. */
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
  /** False if it was given up earlier, because too few replicas were left to ask. */
  readonly isTimeout: boolean;
  /** The replicas that did not answer. */
  readonly replicas: readonly NodeId[];
}

export type WriteOutcome =
  | {
      readonly kind: 'stored';
      readonly dot: Dot;
      /** Durable holders that had answered when the quorum was met. */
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
      /** The record of the version, where it is at hand. A key of a group has none. */
      readonly record?: StoredRecord;
      /** The trees of a long collection in a group; see `NodeApi.pagesOf`. */
      readonly pages?: TreePages | undefined;
      /** The number of replicas whose answers this outcome rests on. */
      readonly answered: number;
      readonly required: number;
    }
  | {
      /** R replicas answered that they hold nothing, a tombstone, or an expired version. */
      readonly kind: 'missing';
      /** The tombstone or expired version, where there is one. */
      readonly digest: VersionDigest | undefined;
      /** The record of that version, if it is at hand. */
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

/** The newest version that a read has met, even a tombstone or an expired one. */
export function newestOf(read: ReadOutcome): VersionDigest | undefined {
  return read.kind === 'found' ? read.version : read.kind === 'missing' ? read.digest : undefined;
}

export interface KeyEntry {
  readonly key: Uint8Array;
  /** The digest of the record that has the key. All keys of a group share one version. */
  readonly digest: VersionDigest;
  /** The place at which a key of a group is listed. Any other key is listed at its own token. */
  readonly place?: Token;
  /** Given if the entry stands for a whole group: the number of its keys, expired ones included. */
  readonly keysOfGroup?: number;
}

/** The place at which a page of a scan begins. */
export interface ScanPlace extends Token {
  /** The page begins behind this key, within the group at this place. */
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
  /** The same for records, below the layer of groups, which derives it from `prefix`. */
  readonly filter?: KeyFilter | undefined;
  /** True if a page may end within a group; its `next` then has `behind`. Otherwise groups are listed whole. */
  readonly cutsGroups?: boolean;
  /** A group of more keys than this is one entry, which tells their number. */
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
      /** The place at which the next page begins; undefined at the end. */
      readonly next: ScanPlace | undefined;
    }
  | Extract<ReadOutcome, { readonly kind: 'unavailable' }>;
