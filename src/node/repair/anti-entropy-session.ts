/**
 * One anti-entropy session with one peer. In each shared partition, the session fetches the versions that this node lacks. Only the
 * versions that the peer held at the start of the session are required. If the session can't fetch all of those versions, it reports the
 * partition as unfinished.
 *
 * A session only pulls, so two nodes that repair from each other need no coordination: each walks the Merkle tree itself. An interrupted
 * session starts over, and skips the subtrees that are already equal. Fetched records are validated and merged like any other records.
 *
 * If this node is authoritative for a partition, the session ignores
 * versions younger than `inFlightGraceMs`, since they are most likely still in flight. Otherwise the
 * session compares all versions, because the lost writes may be recent.
 */

import { errorCodeOf, StoreError, type ErrorCode } from '../../core/errors.ts';
import { noFloorMs } from '../../core/floor/tombstone-floor.ts';
import { isGroupRecord } from '../../core/groups/group-record.ts';
import { wallMsMax } from '../../core/clock/hybrid-logical-clock.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { limits } from '../../core/limits.ts';
import { buildRun } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { compareTokens, partitionOf, type Token, type TokenRange } from '../../core/ring/token.ts';
import { splitRanges, MerkleWalk, type WalkRequest } from '../../core/merkle/merkle-walk.ts';
import { equalHashes, type HashedVersion } from '../../core/merkle/range-hash.ts';
import type { PartitionState, AuthorityState } from '../../protocol/anti-entropy-messages.ts';
import type { RefusedRecord } from '../../protocol/messages.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { PartitionAuthority } from '../replica/partition-authority.ts';
import { adoptFloors, dropStrays, listFloorsToShare } from './floor-adoption.ts';
import type { TreeCompleteness } from '../pages/tree-completeness.ts';
import type { AntiEntropyThrottle } from './anti-entropy-throttle.ts';
import type { AntiEntropyClient, RecordPage } from './anti-entropy-client.ts';
import { listVersions } from './merkle-responder.ts';
import { judgeRebuildSource, type RebuildSource } from './rebuild-source.ts';

/** The time that a write normally needs to reach all replicas, including hints and retries. Younger versions may still be in flight. */
export const inFlightGraceMs = 1_000;

/** Errors which show that this node can't store anything at present. The session stops fetching after such an error. */
const localFailureCodes: ReadonlySet<ErrorCode> = new Set([
  'DISK_FULL',
  'DISK_WRITE_FAILED',
  'DISK_SYNC_FAILED',
  'STORE_CLOSED',
  'OVERLOADED',
]);

/** Error codes that affect only some of the peer's records. The session can still fetch the remaining records. */
const partialFailureCodes: ReadonlySet<ErrorCode> = new Set(['LIMIT_EXCEEDED', 'DISK_READ_FAILED']);

/** The result of a session for one partition. */
export interface PartitionResult {
  readonly partition: number;
  readonly kind: 'equal' | 'peer-behind' | 'failed';
  /** Whether the peer was authoritative for the partition. */
  readonly peerAuthority: AuthorityState;
  /**
   * True if the peer lacks versions that this node has. The session infers this when it found nothing to fetch, yet the two nodes differ in
   * versions older than `inFlightGraceMs`.
   */
  readonly isPeerBehind: boolean;
}

export interface SessionProgress {
  onPartition(result: PartitionResult): void;
  onFetched(count: number): void;
  onRefused(count: number): void;
}

export interface SessionDependencies {
  readonly nodeContext: NodeContext;
  readonly store: Store;
  readonly authority: PartitionAuthority;
  readonly throttle: AntiEntropyThrottle;
  readonly treeCompleteness: Pick<TreeCompleteness, 'fillPartition'>;
  /** Whether to fetch every version in which the peer differs, even a recent one, or one that is older than the local version. */
  readonly isExhaustive?: boolean;
  /** Stores fetched records, and resolves to the records that were refused. By default, records are stored on this node only. */
  readonly storeRecords?: (records: readonly StoredRecord[]) => Promise<readonly RefusedRecord[]>;
}

export class AntiEntropySession {
  readonly #dependencies: SessionDependencies;
  readonly #client: AntiEntropyClient;
  readonly #progress: SessionProgress;
  readonly #signal: AbortSignal;
  /** Partitions that are unfinished, because some of their records could not be fetched or stored. */
  readonly #failedPartitions = new Set<number>();
  /** The compared partitions for which the peer is authoritative, each with the peer's floor. */
  readonly #peerAuthoritativePartitions = new Map<number, number>();

  constructor(options: {
    readonly dependencies: SessionDependencies;
    readonly client: AntiEntropyClient;
    readonly progress: SessionProgress;
    readonly signal: AbortSignal;
  }) {
    this.#dependencies = options.dependencies;
    this.#client = options.client;
    this.#progress = options.progress;
    this.#signal = options.signal;
  }

  /**
   * Compares the partitions with the peer. Throws if the peer is unreachable or sends an invalid reply. Partitions that were finished
   * before the error remain finished.
   */
  async run(partitions: readonly number[]): Promise<void> {
    for (let start = 0; start < partitions.length; start += replicaLimits.merklePartitionsPerRequest) {
      if (this.#signal.aborted) return;
      await this.#compare(partitions.slice(start, start + replicaLimits.merklePartitionsPerRequest));
    }
  }

  async #compare(partitions: readonly number[]): Promise<void> {
    const startedAtMs = this.#dependencies.nodeContext.clock.monotonicNow();
    const { store } = this.#dependencies;
    const states = await this.#fetchStates(partitions);
    await this.#adoptFloors(partitions, states);
    const divergentPartitions: number[] = [];
    const equalPartitions: ({ readonly partition: number } & PartitionState)[] = [];
    const authorityByPartition = new Map<number, AuthorityState>();
    partitions.forEach((partition, index) => {
      const state = states[index];
      if (state === undefined) return;
      authorityByPartition.set(partition, state.authority);
      if (state.authority === 'yes') this.#peerAuthoritativePartitions.set(partition, state.floorMs);
      if (!equalHashes(store.partitionHash(partition), state.hash)) divergentPartitions.push(partition);
      else equalPartitions.push({ partition, ...state });
    });
    for (const { partition, authority: peerAuthority, hash } of equalPartitions) {
      if (this.#canRaiseFetchedFloor(partition)) {
        await this.#raiseFetchedFloor(partition);
        // A stray may have arrived since the hashes were compared.
        if (!equalHashes(store.partitionHash(partition), hash)) await this.#dropStrays(partition);
      }
      await this.#finishPartition(partition, { peerAuthority, startedAtMs, isPeerBehind: false });
    }
    for (let start = 0; start < divergentPartitions.length; start += replicaLimits.merklePartitionsPerWalk) {
      if (this.#signal.aborted) return;
      const batch = divergentPartitions.slice(start, start + replicaLimits.merklePartitionsPerWalk);
      const peerLaggingPartitions = await this.#walk(batch);
      if (peerLaggingPartitions === undefined) return;
      for (const partition of batch) {
        const peerAuthority = authorityByPartition.get(partition) ?? 'no';
        if (this.#canRaiseFetchedFloor(partition)) await this.#raiseFetchedFloor(partition);
        await this.#dropStrays(partition);
        await this.#finishPartition(partition, {
          peerAuthority,
          startedAtMs,
          isPeerBehind: peerLaggingPartitions.includes(partition),
        });
      }
    }
  }

  /**
   * Exchanges floors and hashes with the peer. A node that has yet to learn of its own rollback still claims to be authoritative, and only
   * its low floor gives it away. So floors never pass from a replica in doubt to an authoritative one.
   */
  async #fetchStates(partitions: readonly number[]): Promise<readonly PartitionState[]> {
    const { store, authority } = this.#dependencies;
    const floors = listFloorsToShare({ store, authority }, partitions);
    const states = await this.#client.fetchPartitionHashes(floors, undefined);
    return states.map((state, index) =>
      state.authority !== 'yes' && authority.isAuthoritative(partitions[index] ?? 0)
        ? { ...state, floorMs: noFloorMs }
        : state,
    );
  }

  #judgePeer(partition: number): RebuildSource {
    const { store, authority } = this.#dependencies;
    return judgeRebuildSource({
      isAuthoritative: authority.isAuthoritative(partition),
      cause: authority.authorityGap?.cause,
      floorMs: store.partitionFloor(partition),
      trustedFloorMs: this.#peerAuthoritativePartitions.get(partition),
    });
  }

  /** Adopts the peer's floors, so that the comparison ignores versions that the peer has purged. */
  async #adoptFloors(partitions: readonly number[], states: readonly PartitionState[]): Promise<void> {
    const { store, nodeContext } = this.#dependencies;
    const floors = partitions.map((partition, index) => ({
      partition,
      floorMs: states[index]?.floorMs ?? 0,
    }));
    await adoptFloors({ store, observer: nodeContext.observer }, floors);
  }

  /** Whether this node is rebuilding the partition, and has just fetched all of it from an authoritative peer. */
  #canRaiseFetchedFloor(partition: number): boolean {
    const { authority, store } = this.#dependencies;
    return (
      !authority.isAuthoritative(partition) &&
      this.#trustedFloor(partition) > store.fetchedFloor(partition) &&
      !this.#failedPartitions.has(partition) &&
      !this.#client.incompletePartitions.has(partition) &&
      !this.#signal.aborted
    );
  }

  /** Keeps further strays out. Must precede the dropping of strays. */
  #raiseFetchedFloor(partition: number): Promise<void> {
    return this.#dependencies.store.setFetchedFloor(partition, this.#trustedFloor(partition));
  }

  /** The peer's floor, if the peer is authoritative. */
  #trustedFloor(partition: number): number {
    return this.#peerAuthoritativePartitions.get(partition) ?? noFloorMs;
  }

  /**
   * Drops "strays": local versions that are older than the tombstone floor, and that the peer does not have. Their keys were deleted
   * long ago, and the versions survived only because this node's disk was out of date. Strays must be dropped before this node is authoritative for
   * the partition again.
   */
  async #dropStrays(partition: number): Promise<void> {
    const { nodeContext, store } = this.#dependencies;
    const source = this.#judgePeer(partition);
    if (source === 'not-needed' || source === 'in-doubt') return;
    const isPeerOutdated = source === 'outdated';
    // An outdated peer may have tombstones below this node's floor, which the store refuses until their strays are gone.
    if (this.#failedPartitions.has(partition) && !isPeerOutdated) return;
    const trustedUpToMs = isPeerOutdated ? this.#trustedFloor(partition) : Infinity;
    const { partitions: partitionCount } = nodeContext.placement;
    const droppedCount = await dropStrays({
      store,
      client: this.#client,
      partition,
      partitionCount,
      trustedUpToMs,
    });
    if (droppedCount > 0) nodeContext.observer.count('floor.strays-dropped', droppedCount);
  }

  /** Replicas that are rebuilt together would otherwise fetch from each other the strays that they have just dropped. */
  #mayBeStray({ token, wallMs }: StoredRecord): boolean {
    const { store, nodeContext } = this.#dependencies;
    const partition = partitionOf(token, nodeContext.placement.partitions);
    const floorMs = store.fetchedFloor(partition);
    return wallMs <= floorMs && this.#trustedFloor(partition) < floorMs;
  }

  async #finishPartition(
    partition: number,
    comparison: {
      readonly peerAuthority: AuthorityState;
      readonly startedAtMs: number;
      readonly isPeerBehind: boolean | undefined;
    },
  ): Promise<void> {
    const { startedAtMs, isPeerBehind = false } = comparison;
    const peerAuthority = this.#judgePeer(partition) === 'outdated' ? 'no' : comparison.peerAuthority;
    const { authority, treeCompleteness, nodeContext } = this.#dependencies;
    const flushTrees = (): Promise<void> => nodeContext.replica.flushIncomingTrees();
    // Large values are stored as B+tree pages. A node may be authoritative for a partition only if it has every page of every value in that partition.
    const isComplete =
      authority.isAuthoritative(partition) ||
      (await treeCompleteness.fillPartition(partition, this.#signal, flushTrees));
    if (!isComplete) this.#failedPartitions.add(partition);
    if (this.#client.incompletePartitions.has(partition)) {
      authority.recordIncomplete(partition, { peer: this.#client.peer, startedAtMs });
      this.#failedPartitions.add(partition);
    }
    if (this.#failedPartitions.has(partition)) {
      this.#progress.onPartition({ partition, kind: 'failed', peerAuthority, isPeerBehind: false });
      return;
    }
    authority.recordComparison(partition, { peer: this.#client.peer, peerAuthority, startedAtMs });
    const kind = isPeerBehind ? 'peer-behind' : 'equal';
    this.#progress.onPartition({ partition, kind, peerAuthority, isPeerBehind });
  }

  /**
   * Walks the partitions' Merkle trees down to individual versions, and fetches the versions that this node lacks. Returns the partitions
   * in which the peer lacks versions; undefined if the walk was aborted.
   */
  async #walk(rootPartitions: readonly number[]): Promise<readonly number[] | undefined> {
    const { nodeContext, authority, throttle } = this.#dependencies;
    const isUrgent = rootPartitions.some((partition) => !authority.isAuthoritative(partition));
    const upToMs = isUrgent || this.#dependencies.isExhaustive === true ? undefined : this.#compareUpToMs();
    const { partitions: partitionCount } = nodeContext.placement;
    const walk = new MerkleWalk({ rootPartitions, partitionCount, upToMs: upToMs ?? wallMsMax });
    const fetchedPartitions = new Set<number>();
    for (let query = walk.next(); query !== undefined; query = walk.next()) {
      const startMs = nodeContext.clock.monotonicNow();
      const bytesBefore = this.#client.receivedBytes;
      await this.#runQuery(walk, query, { upToMs, fetchedPartitions });
      if (this.#signal.aborted) return undefined;
      const workMs = nodeContext.clock.monotonicNow() - startMs;
      const bytes = this.#client.receivedBytes - bytesBefore;
      const isComparison = query.kind === 'hashes' || query.kind === 'versions';
      await throttle.pauseAfter({ workMs, bytes, isUrgent, isComparison }, this.#signal);
      if (this.#signal.aborted) return undefined;
    }
    return walk.divergentPartitions.filter((partition) => !fetchedPartitions.has(partition));
  }

  /** The cutoff timestamp for a comparison: versions up to this time should have reached all replicas by now. */
  #compareUpToMs(): number {
    const { clock, nodeClock } = this.#dependencies.nodeContext;
    return Math.max(0, Math.max(clock.wallNow(), nodeClock.last.wallMs) - inFlightGraceMs);
  }

  async #runQuery(
    walk: MerkleWalk,
    query: WalkRequest,
    scope: { readonly upToMs: number | undefined; readonly fetchedPartitions: Set<number> },
  ): Promise<void> {
    const { store, throttle } = this.#dependencies;
    switch (query.kind) {
      case 'hashes': {
        const { ranges } = query;
        const [remoteHashes, local] = await Promise.all([
          this.#client.fetchRangeHashes(ranges, scope.upToMs),
          store.hashRanges(ranges, scope.upToMs ?? wallMsMax),
        ]);
        walk.onHashes(local, remoteHashes);
        return;
      }
      case 'versions': {
        const { versions, next } = await this.#client.listVersions(query.ranges);
        const { before: listedRanges, from: remainingRanges } = splitRanges(query.ranges, next);
        const { sparse } = query;
        const yieldTick = (): Promise<void> => throttle.yieldTick();
        const tokens = versions.map(({ token }) => token);
        const local = await (sparse
          ? listLocalVersionsByToken(store, tokens, yieldTick)
          : listLocalVersions(store, listedRanges, yieldTick));
        // During a rebuild, also fetch versions that are older than the local ones. An older version may be a key group that a later plain
        // write has hidden on this node (see `#conflictsWithGroup`).
        const { isExhaustive = false, nodeContext } = this.#dependencies;
        const includesOlder =
          isExhaustive || (scope.upToMs === undefined && !nodeContext.groupKeys.isMigrated);
        walk.onVersions({
          local: includesOlder ? [] : local,
          remote: versions,
          rest: remainingRanges,
          sparse,
        });
        return;
      }
      case 'range': {
        const { range } = query;
        const partition = partitionOf(range.first, this.#dependencies.nodeContext.placement.partitions);
        const page = await this.#fetch([range.first], () => this.#client.fetchRange(range));
        if (page === undefined) return;
        await this.#merge(page.records, scope.fetchedPartitions);
        scope.fetchedPartitions.add(partition);
        walk.onFetched({
          range: page.next === undefined ? undefined : { first: page.next, last: range.last },
        });
        return;
      }
      case 'tokens': {
        const page = await this.#fetch(query.tokens, () => this.#client.fetchTokens(query.tokens));
        if (page === undefined) return;
        await this.#merge(page.records, scope.fetchedPartitions);
        const { next } = page;
        const isBeforeCursor = (token: Token): boolean =>
          next === undefined || compareTokens(token, next) < 0;
        this.#failMissingTokens(query.tokens.filter(isBeforeCursor), page.records);
        walk.onFetched({ tokens: query.tokens.filter((token) => !isBeforeCursor(token)) });
        return;
      }
    }
  }

  /** Fetches records. If the peer can't serve them, marks their partitions as unfinished and returns undefined. */
  async #fetch(tokens: readonly Token[], fetch: () => Promise<RecordPage>): Promise<RecordPage | undefined> {
    try {
      return await fetch();
    } catch (error) {
      if (!partialFailureCodes.has(errorCodeOf(error))) throw error;
      for (const token of tokens) this.#markPartitionFailed(token);
      return undefined;
    }
  }

  /** Marks a partition as unfinished if the peer listed one of the partition's records but did not return it. */
  #failMissingTokens(tokens: readonly Token[], records: readonly StoredRecord[]): void {
    const receivedIds = new Set(records.map(({ token }) => `${token.high}.${token.low}`));
    for (const token of tokens) {
      if (!receivedIds.has(`${token.high}.${token.low}`)) this.#markPartitionFailed(token);
    }
  }

  /**
   * Stores a batch of fetched records in slices, yielding to the event loop between slices. It waits for the writes only at the end, so
   * that the slices share one or a few disk commits.
   */
  async #merge(records: readonly StoredRecord[], fetchedPartitions: Set<number>): Promise<void> {
    const { replica, checksum, placement, blockingKeys } = this.#dependencies.nodeContext;
    const transfer = { kind: 'repair', peer: this.#client.peer } as const;
    const { authority } = this.#dependencies;
    const origin = replica.arrivals.encodeOrigin('anti-entropy', this.#client.peer);
    const merges: Promise<void>[] = [];
    let fetchedCount = 0;
    let refusedCount = 0;
    let localError: StoreError | undefined;
    const mergeSlice = async (slice: readonly StoredRecord[]): Promise<void> => {
      const {
        storeRecords = (records: readonly StoredRecord[]) =>
          replica.put(buildRun(records, checksum), { origin }),
      } = this.#dependencies;
      const refusals = await storeRecords(slice);
      const refusalsByIndex = new Map(refusals.map((refusal) => [refusal.index, refusal]));
      for (const [index, record] of slice.entries()) {
        const { token } = record;
        const refusal = refusalsByIndex.get(index);
        const partition = partitionOf(token, placement.partitions);
        if (!authority.isAuthoritative(partition) && this.#conflictsWithGroup(record, refusal)) {
          this.#resolveByConsensus(record, partition);
          continue;
        }
        if (refusal === undefined) {
          fetchedPartitions.add(partition);
          blockingKeys?.onSettled(transfer, record);
          continue;
        }
        if (refusal.code !== 'CLAIMED') blockingKeys?.onRefused(transfer, record, refusal.code);
        // A pending Paxos promise blocks this record. Marking the partition as unfinished could deadlock, because the round that would
        // clear the promise may need this node to be authoritative for the partition first.
        if (refusal.code === 'CLAIMED' && authority.hasIntactPromises(partition)) continue;
        this.#markPartitionFailed(token);
        if (!localFailureCodes.has(refusal.code)) continue;
        localError = new StoreError(
          refusal.code,
          `the fetched records could not be stored: ${refusal.message}`,
        );
      }
      fetchedCount += slice.length - refusals.length;
      refusedCount += refusals.length;
    };
    for (let start = 0; start < records.length; start += replicaLimits.antiEntropyMergesPerTick) {
      if (start > 0) await this.#dependencies.throttle.yieldTick();
      if (this.#signal.aborted) break;
      const slice = records
        .slice(start, start + replicaLimits.antiEntropyMergesPerTick)
        .filter((record) => !this.#mayBeStray(record));
      if (slice.length > 0) merges.push(mergeSlice(slice));
    }
    await Promise.all(merges);
    this.#progress.onFetched(fetchedCount);
    if (refusedCount > 0) this.#progress.onRefused(refusedCount);
    if (localError !== undefined) throw localError;
  }

  /**
   * Detects a conflict between the fetched record and the local version. They conflict if one is a key group,
   * and the other is a later plain write to a key with the same name.
   *
   * A replica that missed the creation of the group may hold such a write. If this node kept the write and then became authoritative for the partition,
   * a Paxos quorum could miss the group and lose all its keys.
   */
  #conflictsWithGroup(record: StoredRecord, refusal: RefusedRecord | undefined): boolean {
    const { replica, groupKeys } = this.#dependencies.nodeContext;
    if (!groupKeys.isGroupRecordKey(record)) return false;
    if (!record.isConsensus) return refusal?.code === 'NOT_READY';
    return refusal === undefined && isGroupRecord(record) && !replica.hasConsensusVersion(record.token);
  }

  /**
   * Leaves the partition unfinished, and starts a Paxos round so that the other replicas resolve the conflict. Does nothing if the peer is
   * also being rebuilt, because the round would have no quorum and both nodes would wait forever.
   */
  #resolveByConsensus(record: StoredRecord, partition: number): void {
    if (!this.#peerAuthoritativePartitions.has(partition)) return;
    const { consensus, config } = this.#dependencies.nodeContext;
    this.#markPartitionFailed(record.token);
    void consensus.settle(record, config.timing.requestTimeoutMs);
  }

  #markPartitionFailed(token: Token): void {
    this.#failedPartitions.add(partitionOf(token, this.#dependencies.nodeContext.placement.partitions));
  }
}

type YieldTick = () => Promise<void>;

/**
 * Lists this node's versions in the given ranges, in token order. The ranges must be disjoint and ascending.
 *
 * A Merkle tree walk may request tens of thousands of versions. To avoid blocking clients, this function lists them in slices, and yields
 * to the event loop between slices. The result is therefore not a snapshot. At worst, a version that is written during the listing is
 * fetched needlessly.
 */
export async function listLocalVersions(
  store: Pick<Store, 'listVersions'>,
  ranges: readonly TokenRange[],
  yieldTick: YieldTick,
): Promise<readonly HashedVersion[]> {
  const localVersions: HashedVersion[] = [];
  let remaining = ranges;
  for (;;) {
    const { versions, next } = await listVersions(store, remaining, replicaLimits.merkleVersionsPerTick);
    localVersions.push(...versions);
    if (next === undefined) return localVersions;
    remaining = splitRanges(remaining, next).from;
    await yieldTick();
  }
}

/** Like `listLocalVersions`, but lists this node's versions for the given tokens. The tokens must be in ascending order, and may repeat. */
export async function listLocalVersionsByToken(
  store: Pick<Store, 'listVersions'>,
  tokens: readonly Token[],
  yieldTick: YieldTick,
): Promise<readonly HashedVersion[]> {
  const localVersions: HashedVersion[] = [];
  let previous: Token | undefined;
  let lookupCount = 0;
  for (const token of tokens) {
    if (previous !== undefined && compareTokens(previous, token) === 0) continue;
    previous = token;
    if (lookupCount++ === replicaLimits.merkleLookupsPerTick) {
      await yieldTick();
      lookupCount = 1;
    }
    const { versions } = await store.listVersions({ first: token, last: token }, limits.merkleVersionsMax);
    localVersions.push(...versions);
  }
  return localVersions;
}
