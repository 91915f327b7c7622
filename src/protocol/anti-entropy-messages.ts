/**
 * The anti-entropy RPCs, which replicas use to find and fetch versions that differ.
 *
 * The node being repaired sends all the requests. It compares Merkle hashes of token ranges, lists the versions in ranges
 * that differ, and fetches the missing versions. The only request that changes the peer's data is `compare-now`, which asks the peer to
 * repair itself. The codecs below enforce the `limits.merkle…` size limits on requests and replies.
 */

import { wallMsMax, type HlcTime } from '../core/clock/hybrid-logical-clock.ts';
import type { BranchCount, BranchList, KeyFilter } from '../core/keys/key-branch.ts';
import type { KeyScope } from '../core/keys/key-scope.ts';
import { limits } from '../core/limits.ts';
import { compareTokens, type Token, type TokenRange } from '../core/ring/token.ts';
import type { CountQuery, RangeCount } from '../core/merkle/range-count.ts';
import type { HashedVersion, RangeHash } from '../core/merkle/range-hash.ts';
import type { Dot } from '../core/record/dot.ts';
import type { StoredRecord, VersionFingerprint } from '../core/record/record.ts';
import type { KeyTraceReply, TraceKeyRequest } from './key-trace-messages.ts';
import { defineCodecs, record, rangeHashField, timeoutMs, token, type StructCodec } from './codec-table.ts';
import { invalidFrame } from './message-frame.ts';
import {
  encodedLength,
  flag,
  struct,
  listOf,
  oneOf,
  shortBytes,
  shortText,
  uint16,
  uint32,
  uint48,
  uint8,
  type Field,
} from '../core/bytes/field-codecs.ts';

/**
 * Whether a replica is authoritative for a partition.
 * - `yes`: it still has every write that it acknowledged.
 * - `fresh`: it is a new node: it started on an empty disk, and its peers had never seen it before.
 * - `no`: it is still fetching missing data.
 */
export type AuthorityState = 'yes' | 'fresh' | 'no';

/** A partition and the sender's floor for it; 0 if there is no floor. */
export interface PartitionFloor {
  readonly partition: number;
  readonly floorMs: number;
}

/** The state of one partition at one replica. */
export interface PartitionState {
  readonly authority: AuthorityState;
  readonly floorMs: number;
  readonly hash: RangeHash;
}

export interface PartitionHashesRequest {
  readonly kind: 'partition-sums';
  readonly timeoutMs: number;
  /** Only versions with timestamps up to this time are hashed. If undefined, all versions are hashed, which is cheaper for the receiver. */
  readonly upToMs: number | undefined;
  readonly partitions: readonly PartitionFloor[];
}

export type AntiEntropyRequest =
  | PartitionHashesRequest
  | {
      readonly kind: 'range-sums';
      readonly timeoutMs: number;
      readonly upToMs: number | undefined;
      /** The ranges must be disjoint and ascending. */
      readonly ranges: readonly TokenRange[];
    }
  | {
      readonly kind: 'list-versions';
      readonly timeoutMs: number;
      /** The ranges must be disjoint and ascending. */
      readonly ranges: readonly TokenRange[];
    }
  /** Like `list-versions`, but lists only versions that match `filter`, such as those with a key prefix. */
  | {
      readonly kind: 'list-filtered';
      readonly timeoutMs: number;
      readonly filter: KeyFilter;
      /** The ranges must be disjoint and ascending. */
      readonly ranges: readonly TokenRange[];
    }
  /** Lists the top-level key prefixes (branches), such as `cart/`, that have unexpired keys at wall-clock time `atMs`. */
  | { readonly kind: 'list-branches'; readonly timeoutMs: number; readonly atMs: number }
  /** Counts the live keys of each range in the receiver's index. */
  | {
      readonly kind: 'count-keys';
      readonly timeoutMs: number;
      readonly query: CountQuery;
      /** The ranges must be disjoint and ascending. */
      readonly ranges: readonly TokenRange[];
    }
  | { readonly kind: 'fetch-range'; readonly timeoutMs: number; readonly range: TokenRange }
  | {
      /** `fetch-keys` leaves out the values, except those that a scan needs: of write intents and key groups. */
      readonly kind: 'fetch-tokens' | 'fetch-keys';
      readonly timeoutMs: number;
      /** The tokens must be distinct and ascending. */
      readonly tokens: readonly Token[];
    }
  /**
   * Asks the receiver to repair itself from the sender now. Repeating the request with the same `sessionId` polls its progress.
   */
  | {
      readonly kind: 'compare-now';
      readonly timeoutMs: number;
      readonly sessionId: number;
      /** The partitions to repair. An empty list means all partitions that both nodes own. */
      readonly partitions: readonly number[];
    }
  | {
      /**
       * Asks the receiver which versions it holds for these tokens. A node sends this request when it cannot read its own records for the
       * tokens.
       */
      readonly kind: 'testify';
      readonly timeoutMs: number;
      /** The tokens must be distinct and ascending. */
      readonly tokens: readonly Token[];
    }
  | TraceKeyRequest;

/** A replica's report on the versions that it holds for one token, in reply to `testify`. */
export interface TokenSummary {
  /** True if the replica has lost no acknowledged write in the token's partition, and all its versions of the token are readable. */
  readonly isAuthoritative: boolean;
  /** The timestamp of the newest version that the replica has for the token, readable or not; zero if it has no version. */
  readonly newest: HlcTime;
  /** The hash of the replica's readable versions of the token. */
  readonly hash: RangeHash;
}

export interface VersionsReply {
  readonly kind: 'versions';
  /** The versions, sorted by token. */
  readonly versions: readonly HashedVersion[];
  /** The token at which the next page starts; undefined on the last page. */
  readonly next: Token | undefined;
}

export interface RecordsReply {
  readonly kind: 'records';
  readonly records: readonly StoredRecord[];
  /** The token at which the next page starts; undefined on the last page. */
  readonly next: Token | undefined;
}

/** A version without its value. */
export interface KeyVersion {
  readonly key: Uint8Array;
  readonly token: Token;
  readonly fingerprint: VersionFingerprint;
}

/** Each version is either in `keys` or in `records`. */
export interface KeysReply extends Omit<RecordsReply, 'kind'> {
  readonly kind: 'keys';
  readonly keys: readonly KeyVersion[];
}

export interface ReportedCount extends RangeCount {
  /** Whether the replica had lost no acknowledged write in the range's partition when it began to count. */
  readonly isAuthoritative: boolean;
}

export interface CompareProgress {
  readonly kind: 'compare-progress';
  readonly state: 'running' | 'done' | 'failed';
  readonly compared: number;
  readonly fetched: number;
}

/** The replies that leave out unreadable versions without notice, unless they have `incompletePartitions`. */
type ListingReply =
  /** One state per requested partition, in request order. */
  | { readonly kind: 'partition-sums'; readonly states: readonly PartitionState[] }
  | { readonly kind: 'range-sums'; readonly hashes: readonly RangeHash[] }
  | VersionsReply
  | RecordsReply;

export type AntiEntropyReply = PlainReply & {
  /**
   * The requested partitions in which the sender has an unreadable version that may yet be recovered; absent if there are none. Only a
   * `ListingReply` has this field.
   */
  readonly incompletePartitions?: readonly number[];
};

type PlainReply =
  | ListingReply
  | KeysReply
  | ({ readonly kind: 'branches' } & BranchList)
  /** One count per requested range, in request order. */
  | { readonly kind: 'key-counts'; readonly counts: readonly ReportedCount[] }
  /** One report per requested token, in request order. */
  | { readonly kind: 'testimonies'; readonly testimonies: readonly TokenSummary[] }
  | CompareProgress
  | KeyTraceReply;

/** Encodes an optional timestamp. Undefined is encoded as 2^48 - 1. */
const upToMs: Field<number | undefined> = {
  bytes: 6,
  write: (writer, value) => writer.uint48(value ?? wallMsMax),
  read: (reader) => {
    const value = reader.uint48();
    return value === wallMsMax ? undefined : value;
  },
};
const range = struct<TokenRange>({ first: token, last: token });
/** Encodes the cursor of a paged reply: a flag for whether more pages follow, then the token at which the next page starts. */
const nextTokenField: Field<Token | undefined> = {
  bytes: 9,
  write: (writer, value) =>
    token.write(writer.uint8(value === undefined ? 0 : 1), value ?? { high: 0, low: 0 }),
  read: (reader) => {
    const hasMore = reader.uint8() === 1;
    const value = token.read(reader);
    return hasMore ? value : undefined;
  },
};
/** This codec is written by hand instead of with `struct()`, for speed: replies contain many versions. */
const versionField: Field<HashedVersion> = {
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
export const partitionFloorField = struct<PartitionFloor>({ partition: uint32, floorMs: uint48 });
const partitionStateField = struct<PartitionState>({
  authority: oneOf(['yes', 'fresh', 'no']),
  floorMs: uint48,
  hash: rangeHashField,
});
const tokenSummaryField = struct<TokenSummary>({
  isAuthoritative: flag,
  newest: struct<HlcTime>({ wallMs: uint48, counter: uint16 }),
  hash: rangeHashField,
});
const keyBytesField: Field<Uint8Array> = {
  bytes: ({ length }) => 2 + length,
  write: (writer, bytes) => writer.uint16(bytes.length).bytes(bytes),
  read: (reader) => new Uint8Array(reader.bytes(reader.uint16())),
};
const filter = struct<KeyFilter>({
  prefixes: countedList(uint8, keyBytesField),
  hasTags: flag,
  tokens: countedList(uint8, token),
  expiringFromMs: upToMs,
});
const countQueryField = struct<CountQuery>({
  scope: struct<KeyScope>({
    prefixes: countedList(uint16, keyBytesField),
    excludedPrefixes: countedList(uint16, keyBytesField),
  }),
  groupTokens: countedList(uint8, token),
  atMs: uint48,
});
const reportedCountField = struct<ReportedCount>({
  isAuthoritative: flag,
  isComplete: flag,
  live: rangeHashField,
  decidedCount: uint32,
  undecidedTokens: countedList(uint8, token),
});
const keyVersionField = struct<KeyVersion>({
  key: keyBytesField,
  token,
  fingerprint: struct<Omit<VersionFingerprint, 'isStub'>>({
    dot: struct<Dot>({ wallMs: uint48, counter: uint16, actor: shortText }),
    tombstone: flag,
    expiresAtMs: uint48,
    checksum: uint32,
  }),
});
const branchField = struct<BranchCount>({ name: shortBytes, keys: uint32 });
const ranges = listOf(range, limits.merkleRangesPerRequest, assertDisjoint);
const tokens = listOf(token, limits.merkleTokensPerRequest, (list) =>
  assertDisjoint(list.map((element) => ({ first: element, last: element }))),
);

export const antiEntropyRequestCodecs = defineCodecs<Exclude<AntiEntropyRequest, TraceKeyRequest>>({
  'count-keys': [9, { timeoutMs, query: countQueryField, ranges }],
  'partition-sums': [
    16,
    { timeoutMs, upToMs, partitions: listOf(partitionFloorField, limits.partitionsMax) },
  ],
  'range-sums': [17, { timeoutMs, upToMs, ranges }],
  'list-versions': [18, { timeoutMs, ranges }],
  'fetch-range': [19, { timeoutMs, range }],
  'fetch-tokens': [20, { timeoutMs, tokens }],
  'compare-now': [21, { timeoutMs, sessionId: uint32, partitions: listOf(uint32, limits.partitionsMax) }],
  testify: [23, { timeoutMs, tokens }],
  'list-filtered': [28, { timeoutMs, filter, ranges }],
  'list-branches': [29, { timeoutMs, atMs: uint48 }],
  'fetch-keys': [30, { timeoutMs, tokens }],
});

const listingFields = {
  partitionSums: { states: listOf(partitionStateField, limits.partitionsMax) },
  rangeSums: { hashes: listOf(rangeHashField, limits.merkleRangesPerRequest) },
  versions: { next: nextTokenField, versions: listOf(versionField, limits.merkleVersionsPerReply) },
  records: { next: nextTokenField, records: listOf(record, Infinity) },
};

const plainReplyCodecs = defineCodecs<Exclude<PlainReply, KeyTraceReply>>({
  'key-counts': [137, { counts: listOf(reportedCountField, limits.merkleRangesPerRequest) }],
  'partition-sums': [144, listingFields.partitionSums],
  'range-sums': [145, listingFields.rangeSums],
  versions: [146, listingFields.versions],
  records: [147, listingFields.records],
  'compare-progress': [
    148,
    { state: oneOf(['running', 'done', 'failed']), compared: uint32, fetched: uint32 },
  ],
  testimonies: [150, { testimonies: listOf(tokenSummaryField, limits.merkleTokensPerRequest) }],
  branches: [157, { isComplete: flag, branches: listOf(branchField, limits.branchesMax) }],
  keys: [158, { keys: countedList(uint16, keyVersionField), ...listingFields.records }],
});

const incompletePartitions: Field<readonly number[]> = {
  bytes: ({ length }) => 4 + 4 * length,
  write: (writer, partitions) => {
    for (const value of [partitions.length, ...partitions]) writer.uint32(value);
  },
  read: (reader) => {
    const length = reader.uint32();
    if (length > limits.partitionsMax) throw invalidFrame('the reply names too many incomplete partitions');
    return Array.from({ length }, () => reader.uint32());
  },
};

/** A reply with `incompletePartitions` has a kind number of its own, so that other replies keep the format of earlier releases. */
const incompleteReplyCodecs: readonly StructCodec<AntiEntropyReply>[] = defineCodecs<
  ListingReply & { readonly incompletePartitions: readonly number[] }
>({
  'partition-sums': [140, { incompletePartitions, ...listingFields.partitionSums }],
  'range-sums': [141, { incompletePartitions, ...listingFields.rangeSums }],
  versions: [142, { incompletePartitions, ...listingFields.versions }],
  records: [143, { incompletePartitions, ...listingFields.records }],
});

export const antiEntropyReplyCodecs = plainReplyCodecs.flatMap((plain: StructCodec<AntiEntropyReply>) => {
  const incomplete = incompleteReplyCodecs.find(({ kind }) => kind === plain.kind);
  if (incomplete === undefined) return [plain];
  const choose = (reply: AntiEntropyReply): StructCodec<AntiEntropyReply> =>
    reply.incompletePartitions === undefined ? plain : incomplete;
  return [plain, incomplete].map((codec): StructCodec<AntiEntropyReply> => ({
    ...codec,
    frameBytes: (reply) => choose(reply).frameBytes(reply),
    encode: (header, reply) => choose(reply).encode(header, reply),
  }));
});

/** A codec for a list that is prefixed with its length, so that other fields can follow it. */
function countedList<Item>(count: Field<number>, item: Field<Item>): Field<readonly Item[]> {
  return {
    bytes: (list) =>
      list.reduce(
        (bytes, element) => bytes + encodedLength(item, element),
        encodedLength(count, list.length),
      ),
    write: (writer, list) => {
      count.write(writer, list.length);
      for (const element of list) item.write(writer, element);
    },
    read: (reader) => Array.from({ length: count.read(reader) }, () => item.read(reader)),
  };
}

/** Rejects overlapping or unsorted ranges, which could make the receiver count versions twice or never finish. */
function assertDisjoint(list: readonly TokenRange[]): void {
  list.forEach(({ first, last }, index) => {
    const previousLast = list[index - 1]?.last;
    if (
      compareTokens(first, last) > 0 ||
      (previousLast !== undefined && compareTokens(previousLast, first) >= 0)
    ) {
      throw invalidFrame('tokens and token ranges must be ascending and disjoint');
    }
  });
}
