/**
 * The server side of anti-entropy: returns Merkle hashes, version lists and records of the partitions that this node owns.
 *
 * These requests change no records. Every reply is limited in size and says where to resume, so a peer can fetch all data page by page, at
 * its own pace.
 */

import type { NodeId } from '../../core/config.ts';
import { badRequest, StoreError } from '../../core/errors.ts';
import { merkleRange, merkleRoot } from '../../core/merkle/merkle-tree.ts';
import { compareTimes, type HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import type { GroupKeys } from '../../core/groups/group-keys.ts';
import type { KeyFilter } from '../../core/keys/key-branch.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { limits } from '../../core/limits.ts';
import type { PlacementTable } from '../../core/ring/placement.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { compareTokens, partitionOf, type Token, type TokenRange } from '../../core/ring/token.ts';
import { RunningHash, type HashedVersion, type RangeHash } from '../../core/merkle/range-hash.ts';
import type {
  AntiEntropyReply,
  AntiEntropyRequest,
  PartitionHashesRequest,
  RecordsReply,
  TokenSummary,
  VersionsReply,
} from '../../protocol/anti-entropy-messages.ts';
import type { Store, VersionPage } from '../../storage/store.ts';
import type { Observer } from '../../ports/observer.ts';
import type { PartitionAuthority } from '../replica/partition-authority.ts';
import { adoptFloors } from './floor-adoption.ts';

/** The requests served here. `compare-now` goes to this node's anti-entropy task, and `trace-key` to the key tracer. */
export type MerkleRequest = Exclude<AntiEntropyRequest, { readonly kind: 'compare-now' | 'trace-key' }>;

/** A cutoff that includes all versions: later than any 48-bit timestamp. */
const unboundedMs = Number.MAX_SAFE_INTEGER;

export class MerkleResponder {
  readonly #selfId: NodeId;
  readonly #store: Store;
  readonly #placement: PlacementTable;
  readonly #authority: Pick<PartitionAuthority, 'stateOf'>;
  readonly #groupKeys: Pick<GroupKeys, 'isGroupRecordKey'>;
  readonly #observer: Observer;
  readonly #hasRegions: boolean;
  readonly #frameBytesMax: number;

  constructor(options: {
    readonly self: NodeId;
    readonly store: Store;
    readonly placement: PlacementTable;
    readonly authority: Pick<PartitionAuthority, 'stateOf'>;
    readonly groupKeys: Pick<GroupKeys, 'isGroupRecordKey'>;
    readonly observer: Observer;
    /** Whether another region replicates this node's partitions. */
    readonly hasRegions?: boolean;
    /** The largest frame that peers accept. Stored values may exceed `valueBytesMax`, if that limit was lowered. */
    readonly frameBytesMax: number;
  }) {
    this.#selfId = options.self;
    this.#store = options.store;
    this.#placement = options.placement;
    this.#authority = options.authority;
    this.#groupKeys = options.groupKeys;
    this.#observer = options.observer;
    this.#hasRegions = options.hasRegions ?? false;
    this.#frameBytesMax = options.frameBytesMax;
  }

  /**
   * Serves a request. Throws `NOT_OWNER` for a partition that this node does not own; may also throw `LIMIT_EXCEEDED` or a storage error.
   */
  async handle(request: MerkleRequest): Promise<AntiEntropyReply> {
    if (!this.#store.commits.heldKeys.isEmpty) await this.#awaitDirectCommits();
    switch (request.kind) {
      case 'partition-sums':
        return await this.#partitionHashes(request);
      case 'range-sums': {
        this.#checkRanges(request.ranges);
        const hashes = await this.#store.hashRanges(request.ranges, request.upToMs ?? unboundedMs);
        return { kind: 'range-sums', hashes };
      }
      case 'list-versions':
        this.#checkRanges(request.ranges);
        return await listVersions(this.#store, request.ranges, replicaLimits.merkleVersionsPerReply);
      case 'list-filtered': {
        this.#checkRanges(request.ranges);
        const { ranges, filter } = request;
        return {
          kind: 'versions',
          ...(await this.#store.listFiltered(ranges, filter, replicaLimits.merkleVersionsPerReply)),
        };
      }
      case 'list-branches':
        return { kind: 'branches', ...this.#store.branches(request.atMs) };
      case 'count-keys':
        return await this.#countKeys(request);
      case 'fetch-range':
        this.#checkRanges([request.range]);
        return this.#toRecordsReply(
          await this.#store.readRange(request.range, replicaLimits.recordBytesPerReply),
        );
      case 'fetch-tokens': {
        this.#checkTokens(request.tokens);
        const { tokens } = request;
        const { records, rest } = await this.#store.readTokens(tokens, replicaLimits.recordBytesPerReply);
        return this.#toRecordsReply({ records, next: rest[0] });
      }
      case 'fetch-keys': {
        this.#checkTokens(request.tokens);
        const { keys, ...page } = await this.#store.readKeys(request.tokens, {
          bytesMax: replicaLimits.recordBytesPerReply,
          needsRecord: (key) => this.#groupKeys.isGroupRecordKey(keyBytes(key)),
        });
        return { ...this.#toRecordsReply(page), kind: 'keys', keys };
      }
      case 'testify': {
        this.#checkTokens(request.tokens);
        const summaries: TokenSummary[] = [];
        for (const token of request.tokens) summaries.push(await this.#summarizeToken(token));
        return { kind: 'testimonies', testimonies: summaries };
      }
    }
  }

  /** Whoever trusted a listing without a commit's versions could keep a part of the transaction (rule D9 in docs/internals/consensus.md). */
  async #awaitDirectCommits(): Promise<void> {
    if (await this.#store.commits.heldKeys.whenReleased()) return;
    throw new StoreError('NOT_READY', `${this.#selfId} is waiting for the outcome of a transaction`, {
      retryable: true,
    });
  }

  /**
   * Lists up to `limit` tokens in `ranges` for which this node holds a version other than a tombstone. Expired values are included. Stops
   * early if there are many tombstones: `next` is then the first token that was not examined. `filter` restricts the list to matching keys.
   */
  async listLiveTokens(
    ranges: readonly TokenRange[],
    limit: number,
    filter?: KeyFilter,
  ): Promise<{ readonly tokens: readonly Token[]; readonly next: Token | undefined }> {
    if (!this.#store.commits.heldKeys.isEmpty) await this.#awaitDirectCommits();
    const tokens: Token[] = [];
    /** Adds the tokens of a page to `tokens`. Returns the first token that does not fit within `limit`, if any. */
    const collect = ({ versions }: VersionPage): Token | undefined => {
      for (const { token, tombstone } of versions) {
        const last = tokens.at(-1);
        if (tombstone || (last !== undefined && compareTokens(last, token) === 0)) continue;
        if (tokens.length >= limit) return token;
        tokens.push(token);
      }
      return undefined;
    };
    if (filter !== undefined) {
      const page = await this.#store.listFiltered(
        ranges,
        filter,
        Math.max(limit, replicaLimits.merkleVersionsPerReply),
      );
      return { tokens, next: collect(page) ?? page.next };
    }
    let examinedCount = 0;
    for (const range of ranges) {
      for (let first: Token | undefined = range.first; first !== undefined;) {
        if (tokens.length >= limit || examinedCount >= limits.merkleSlotsPerSlice)
          return { tokens, next: first };
        const page: VersionPage = await this.#store.listVersions(
          { first, last: range.last },
          Math.max(limit - tokens.length, replicaLimits.merkleVersionsPerReply),
        );
        examinedCount += page.versions.length;
        const next = collect(page);
        if (next !== undefined) return { tokens, next };
        first = page.next;
      }
    }
    return { tokens, next: undefined };
  }

  /**
   * Summarises the versions that this node holds for a token, for corruption-recovery.ts. Checks for corruption before and after listing the
   * versions, since a version may become corrupt or be repaired in between.
   */
  async #summarizeToken(token: Token): Promise<TokenSummary> {
    const range = { first: token, last: token };
    const authorityState = this.#authority.stateOf(partitionOf(token, this.#placement.partitions));
    const corruptVersions = [...(await this.#store.listCorrupt(range, 1))];
    const { versions } = await this.#store.listVersions(range, replicaLimits.merkleVersionsPerReply);
    corruptVersions.push(...(await this.#store.listCorrupt(range, 1)));
    const hash = new RunningHash();
    for (const version of versions) hash.add(version);
    const newest = [...versions, ...corruptVersions].reduce<HlcTime>(maxTime, { wallMs: 0, counter: 0 });
    return {
      isAuthoritative: authorityState === 'yes' && corruptVersions.length === 0,
      newest,
      hash: hash.snapshot(),
    };
  }

  async #countKeys({
    ranges,
    query,
  }: MerkleRequest & { readonly kind: 'count-keys' }): Promise<AntiEntropyReply> {
    this.#checkRanges(ranges);
    // The states come first: a replica whose rebuild ends during the count may have counted too few keys.
    const states = ranges.map(({ first }) =>
      this.#authority.stateOf(partitionOf(first, this.#placement.partitions)),
    );
    const counts = await this.#store.countRanges(ranges, query);
    return {
      kind: 'key-counts',
      counts: counts.map((count, index) => ({ ...count, isAuthoritative: states[index] === 'yes' })),
    };
  }

  async #partitionHashes(request: PartitionHashesRequest): Promise<AntiEntropyReply> {
    const partitions = request.partitions.map(({ partition }) => partition);
    for (const partition of partitions) this.#checkOwnership(partition);
    // Adopt the requester's floors, which are valid for all replicas. If `upToMs` is set, the requester will
    // use this reply to raise the floors. The versions that the reply covers must therefore be durable first.
    await adoptFloors({ store: this.#store, observer: this.#observer }, request.partitions);
    if (request.upToMs !== undefined) await this.#store.sync();
    const corruptBefore = await this.#findCorruptPartitions(partitions, request.upToMs);
    const hashes = await this.#computeHashes(partitions, request.upToMs);
    const corruptPartitions = new Set([
      ...corruptBefore,
      ...(await this.#findCorruptPartitions(partitions, request.upToMs)),
    ]);
    const states = partitions.map((partition, index) => ({
      authority: corruptPartitions.has(partition) ? 'no' : this.#authority.stateOf(partition),
      floorMs: this.#store.partitionFloor(partition),
      hash: hashes[index] ?? { high: 0, low: 0, count: 0 },
    }));
    return { kind: 'partition-sums', states };
  }

  /**
   * The partitions whose tombstone floor must not advance because they contain an unreadable version. Such a version is excluded
   * from the Merkle hashes, and may be the only copy of a write. If it became readable again after the floor had passed its timestamp,
   * the other replicas would never accept it.
   */
  async #findCorruptPartitions(
    partitions: readonly number[],
    upToMs: number | undefined,
  ): Promise<readonly number[]> {
    if (upToMs === undefined) return [];
    const replicatedPartitions = partitions.filter(
      (partition) => this.#hasRegions || this.#placement.replicaIds(partition).length > 1,
    );
    const corruptByPartition = await Promise.all(
      replicatedPartitions.map((partition) =>
        this.#store.listCorrupt(merkleRange(merkleRoot(partition), this.#placement.partitions), 1),
      ),
    );
    return replicatedPartitions.filter((_, index) => corruptByPartition[index]?.length !== 0);
  }

  async #computeHashes(
    partitions: readonly number[],
    upToMs: number | undefined,
  ): Promise<readonly RangeHash[]> {
    if (upToMs === undefined) return partitions.map((partition) => this.#store.partitionHash(partition));
    const ranges = partitions.map((partition) =>
      merkleRange(merkleRoot(partition), this.#placement.partitions),
    );
    return await this.#store.hashRanges(ranges, upToMs);
  }

  #checkRanges(ranges: readonly TokenRange[]): void {
    for (const { first, last } of ranges) {
      const partition = partitionOf(first, this.#placement.partitions);
      this.#checkOwnership(partition);
      if (partitionOf(last, this.#placement.partitions) !== partition) {
        throw badRequest('a token range must lie within one partition');
      }
    }
  }

  #checkTokens(tokens: readonly Token[]): void {
    let checkedPartition = -1;
    for (const token of tokens) {
      const partition = partitionOf(token, this.#placement.partitions);
      if (partition !== checkedPartition) this.#checkOwnership(partition);
      checkedPartition = partition;
    }
  }

  #checkOwnership(partition: number): void {
    if (this.#placement.replicaIds(partition).includes(this.#selfId)) return;
    throw new StoreError('NOT_OWNER', `${this.#selfId} does not own partition ${partition}`);
  }

  /**
   * Builds the reply for a page of records. The records of one token can't be split across replies, so this throws `LIMIT_EXCEEDED` if they
   * do not fit in one frame.
   */
  #toRecordsReply(page: {
    readonly records: readonly StoredRecord[];
    readonly next: Token | undefined;
  }): RecordsReply {
    const bytes = page.records.reduce((sum, record) => sum + record.length, 0);
    if (bytes > this.#frameBytesMax - limits.merkleRangesPerRequest) {
      throw new StoreError(
        'LIMIT_EXCEEDED',
        `the records of one token (${bytes} bytes) exceed the frame size limit`,
      );
    }
    return { kind: 'records', records: page.records, next: page.next };
  }
}

function maxTime(left: HlcTime, { wallMs, counter }: HlcTime): HlcTime {
  return compareTimes(left, { wallMs, counter }) >= 0 ? left : { wallMs, counter };
}

/** Lists the versions in `ranges`, which must be in ascending order. Returns at most about `limit` versions. */
export async function listVersions(
  store: Pick<Store, 'listVersions'>,
  ranges: readonly TokenRange[],
  limit: number,
): Promise<VersionsReply> {
  const versions: HashedVersion[] = [];
  for (const [index, range] of ranges.entries()) {
    const page = await store.listVersions(range, limit - versions.length);
    versions.push(...page.versions);
    if (page.next !== undefined) return { kind: 'versions', versions, next: page.next };
    const nextRange = ranges[index + 1];
    if (versions.length >= limit && nextRange !== undefined) {
      return { kind: 'versions', versions, next: nextRange.first };
    }
  }
  return { kind: 'versions', versions, next: undefined };
}
