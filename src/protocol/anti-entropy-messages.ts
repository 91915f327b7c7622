/**
 * The anti-entropy RPCs, by which replicas find and fetch differing versions.
 *
 * The node under repair sends all the requests. It compares sums (Merkle hashes of token ranges), lists the versions in ranges that
 * differ, and fetches the missing versions. The peer's data stays unchanged, except after `compare-now`, which asks the peer to
 * repair itself. The limits whose names begin with `tree` bound requests and replies, and the codecs below enforce them.
 */

import { wallMsMax, type HlcTime } from '../core/hybrid-logical-clock.ts';
import type { BranchCount, BranchList, KeyFilter } from '../core/key-branch.ts';
import { limits } from '../core/limits.ts';
import { compareTokens, type Token, type TokenRange } from '../core/ring/token.ts';
import type { SummedVersion, VersionSum } from '../core/tree/version-sum.ts';
import type { StoredRecord } from '../core/record/record.ts';
import type { KeyTraceReply, TraceKeyRequest } from './key-trace-messages.ts';
import { formsOf, record, sum, timeoutMs, token } from './message-form.ts';
import { invalidFrame } from './message-frame.ts';
import {
  flag,
  group,
  items,
  oneOf,
  shortBytes,
  uint16,
  uint32,
  uint48,
  uint8,
  type Field,
} from '../core/fields.ts';

/**
 * Whether a replica is authoritative for ("vouches for") a partition.
 * - `yes`: it holds everything that it ever acknowledged.
 * - `fresh`: it started on an empty disk, and no peer had known it before.
 * - `no`: it lacks data, and is fetching it.
 */
export type Vouched = 'yes' | 'fresh' | 'no';

/** A partition and the sender's tombstone floor (GC watermark) for it; 0 means none. */
export interface PartitionFloor {
  readonly partition: number;
  readonly floorMs: number;
}

/** The state of one partition at one replica. */
export interface PartitionState {
  readonly vouched: Vouched;
  readonly floorMs: number;
  readonly sum: VersionSum;
}

export interface PartitionSumsRequest {
  readonly kind: 'partition-sums';
  readonly timeoutMs: number;
  /** Counts only versions with timestamps up to this time. Undefined counts all, which costs the receiver nothing. */
  readonly upToMs: number | undefined;
  readonly partitions: readonly PartitionFloor[];
}

export type HealingRequest =
  | PartitionSumsRequest
  | {
      readonly kind: 'range-sums';
      readonly timeoutMs: number;
      readonly upToMs: number | undefined;
      /** Disjoint and ascending. */
      readonly ranges: readonly TokenRange[];
    }
  | {
      readonly kind: 'list-versions';
      readonly timeoutMs: number;
      /** Disjoint and ascending. */
      readonly ranges: readonly TokenRange[];
    }
  /** Like `list-versions`, for a listing by prefix. This request and `list-branches` need compatibility level `levelFor.keyFilters`. */
  | {
      readonly kind: 'list-filtered';
      readonly timeoutMs: number;
      readonly filter: KeyFilter;
      /** Disjoint and ascending. */
      readonly ranges: readonly TokenRange[];
    }
  /** Asks for the first key segments (branches) that have unexpired keys at wall time `atMs`. */
  | { readonly kind: 'list-branches'; readonly timeoutMs: number; readonly atMs: number }
  | { readonly kind: 'fetch-range'; readonly timeoutMs: number; readonly range: TokenRange }
  | {
      readonly kind: 'fetch-tokens';
      readonly timeoutMs: number;
      /** Distinct and ascending. */
      readonly tokens: readonly Token[];
    }
  /**
   * Asks the receiver to repair itself from the sender now. Repeating the request with the same `session` polls its progress.
   */
  | {
      readonly kind: 'compare-now';
      readonly timeoutMs: number;
      readonly session: number;
      /** Empty for all partitions that both nodes own. */
      readonly partitions: readonly number[];
    }
  | {
      /** Asks what the receiver holds for tokens whose version is unreadable on the sender. */
      readonly kind: 'testify';
      readonly timeoutMs: number;
      /** Distinct and ascending. */
      readonly tokens: readonly Token[];
    }
  | TraceKeyRequest;

/** A replica's report on one token. */
export interface Testimony {
  /**
   * Whether the replica still has every write that it acknowledged in the partition, and can read all its
   * versions of the token.
   */
  readonly vouches: boolean;
  /** The time of its newest version of the token, readable or not; zeros if it has none. */
  readonly newest: HlcTime;
  /** The sum of its readable versions of the token. */
  readonly sum: VersionSum;
}

export interface VersionsReply {
  readonly kind: 'versions';
  /** In token order. */
  readonly versions: readonly SummedVersion[];
  /** The list is complete below this token; undefined if it covers all ranges. */
  readonly next: Token | undefined;
}

export interface RecordsReply {
  readonly kind: 'records';
  readonly records: readonly StoredRecord[];
  /** The first token that was not reached; undefined if all were. */
  readonly next: Token | undefined;
}

export interface CompareProgress {
  readonly kind: 'compare-progress';
  readonly state: 'running' | 'done' | 'failed';
  readonly compared: number;
  readonly fetched: number;
}

export type HealingReply =
  /** In the order of the request. */
  | { readonly kind: 'partition-sums'; readonly states: readonly PartitionState[] }
  | { readonly kind: 'range-sums'; readonly sums: readonly VersionSum[] }
  | VersionsReply
  | ({ readonly kind: 'branches' } & BranchList)
  | RecordsReply
  /** In the order of the request. */
  | { readonly kind: 'testimonies'; readonly testimonies: readonly Testimony[] }
  | CompareProgress
  | KeyTraceReply;

/** 2^48 - 1 if all versions count. */
const upToMs: Field<number | undefined> = {
  bytes: 6,
  write: (writer, value) => writer.uint48(value ?? wallMsMax),
  read: (reader) => {
    const value = reader.uint48();
    return value === wallMsMax ? undefined : value;
  },
};
const range = group<TokenRange>({ first: token, last: token });
/** Whether a paged reply continues, and if so the token at which it does. */
const next: Field<Token | undefined> = {
  bytes: 9,
  write: (writer, value) =>
    token.write(writer.uint8(value === undefined ? 0 : 1), value ?? { high: 0, low: 0 }),
  read: (reader) => {
    const isMore = reader.uint8() === 1;
    const value = token.read(reader);
    return isMore ? value : undefined;
  },
};
/** Written without `group`, since there are very many versions. */
const version: Field<SummedVersion> = {
  bytes: 20,
  write: (writer, { token: { high, low }, wallMs, counter, checksum }) =>
    writer.uint32(high).uint32(low).uint48(wallMs).uint16(counter).uint32(checksum),
  read: (reader) => ({
    token: { high: reader.uint32(), low: reader.uint32() },
    wallMs: reader.uint48(),
    counter: reader.uint16(),
    checksum: reader.uint32(),
  }),
};
export const partitionFloor = group<PartitionFloor>({ partition: uint32, floorMs: uint48 });
const state = group<PartitionState>({ vouched: oneOf(['yes', 'fresh', 'no']), floorMs: uint48, sum });
const testimony = group<Testimony>({
  vouches: flag,
  newest: group<HlcTime>({ wallMs: uint48, counter: uint16 }),
  sum,
});
const filter = group<KeyFilter>({
  prefix: {
    bytes: (prefix) => 2 + (prefix?.length ?? 0),
    write: (writer, prefix = new Uint8Array(0)) => writer.uint16(prefix.length).bytes(prefix),
    read: (reader) => {
      const prefix = reader.bytes(reader.uint16());
      return prefix.length === 0 ? undefined : new Uint8Array(prefix);
    },
  },
  hasTags: flag,
  tokens: {
    bytes: ({ length }) => 1 + 8 * length,
    write: (writer, list) => {
      uint8.write(writer, list.length);
      for (const each of list) token.write(writer, each);
    },
    read: (reader) => Array.from({ length: reader.uint8() }, () => token.read(reader)),
  },
});
const branch = group<BranchCount>({ name: shortBytes, keys: uint32 });
const ranges = items(range, limits.treeRangesPerRequest, assertDisjoint);
const tokens = items(token, limits.treeTokensPerRequest, (list) =>
  assertDisjoint(list.map((each) => ({ first: each, last: each }))),
);

export const healingRequests = formsOf<Exclude<HealingRequest, TraceKeyRequest>>({
  'partition-sums': [16, { timeoutMs, upToMs, partitions: items(partitionFloor, limits.partitionsMax) }],
  'range-sums': [17, { timeoutMs, upToMs, ranges }],
  'list-versions': [18, { timeoutMs, ranges }],
  'fetch-range': [19, { timeoutMs, range }],
  'fetch-tokens': [20, { timeoutMs, tokens }],
  'compare-now': [21, { timeoutMs, session: uint32, partitions: items(uint32, limits.partitionsMax) }],
  testify: [23, { timeoutMs, tokens }],
  'list-filtered': [28, { timeoutMs, filter, ranges }],
  'list-branches': [29, { timeoutMs, atMs: uint48 }],
});

export const healingReplies = formsOf<Exclude<HealingReply, KeyTraceReply>>({
  'partition-sums': [144, { states: items(state, limits.partitionsMax) }],
  'range-sums': [145, { sums: items(sum, limits.treeRangesPerRequest) }],
  versions: [146, { next, versions: items(version, limits.treeVersionsPerReply) }],
  records: [147, { next, records: items(record, Infinity) }],
  'compare-progress': [
    148,
    { state: oneOf(['running', 'done', 'failed']), compared: uint32, fetched: uint32 },
  ],
  testimonies: [150, { testimonies: items(testimony, limits.treeTokensPerRequest) }],
  branches: [157, { isComplete: flag, branches: items(branch, limits.branchesMax) }],
});

/** Refuses ranges that overlap or descend: the receiver might count versions twice, or never finish. */
function assertDisjoint(list: readonly TokenRange[]): void {
  list.forEach(({ first, last }, index) => {
    const before = list[index - 1]?.last;
    if (compareTokens(first, last) > 0 || (before !== undefined && compareTokens(before, first) >= 0)) {
      throw invalidFrame('tokens and their ranges must be ascending and disjoint');
    }
  });
}
