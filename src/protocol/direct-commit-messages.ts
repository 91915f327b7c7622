/** The messages of direct commits (node/transactions/direct), from compatibility level 8. */

import { flag, listOf, struct, uint16, uint48 } from '../core/bytes/field-codecs.ts';
import type { HlcTime } from '../core/clock/hybrid-logical-clock.ts';
import { limits } from '../core/limits.ts';
import type { StoredRecord } from '../core/record/record.ts';
import { defineCodecs, record, timeoutMs } from './codec-table.ts';

/** Asks the receiver to coordinate no direct commit until it has got the sender's grant in turn. */
export interface GrantRequest {
  readonly kind: 'ask-grant';
  readonly timeoutMs: number;
}

export interface GrantReply {
  readonly kind: 'grant';
  readonly isGranted: boolean;
}

/** Asks the receiver to store all versions of an attempt, or none. The reply is `stored`, and any refusal in it stands for all. */
export interface CommitRequest {
  readonly kind: 'commit';
  readonly timeoutMs: number;
  /** See core/transactions/commit-entry.ts. */
  readonly entry: StoredRecord;
}

/** A Paxos prepare of a commit's changed keys by its coordinator, who needs to know from which direct commits their versions descend. */
export interface InquiryRequest {
  readonly kind: 'inquire';
  readonly timeoutMs: number;
  /** One record per key, without a value. Its dot is the ballot. */
  readonly prepares: readonly StoredRecord[];
}

export interface InquiryReply {
  readonly kind: 'traces';
  /** Whether the replica has read all the keys, and will store no version of them that has a lower ballot. */
  readonly isFenced: boolean;
  /** Whether it has also promised the ballot for every key, rather than a higher one or none. */
  readonly hasPromised: boolean;
  readonly mayLackTraces: boolean;
  /** The `lastDirectCommit` of each version that has one. */
  readonly traces: readonly HlcTime[];
}

export type DirectCommitRequest = GrantRequest | CommitRequest | InquiryRequest;
export type DirectCommitReply = GrantReply | InquiryReply;

const time = struct<HlcTime>({ wallMs: uint48, counter: uint16 });

export const directCommitRequestCodecs = defineCodecs<DirectCommitRequest>({
  'ask-grant': [56, { timeoutMs }],
  commit: [57, { timeoutMs, entry: record }],
  inquire: [58, { timeoutMs, prepares: listOf(record, limits.directCommitRecordsMax) }],
});

export const directCommitReplyCodecs = defineCodecs<DirectCommitReply>({
  grant: [184, { isGranted: flag }],
  traces: [
    186,
    {
      isFenced: flag,
      hasPromised: flag,
      mayLackTraces: flag,
      traces: listOf(time, limits.directCommitRecordsMax),
    },
  ],
});
