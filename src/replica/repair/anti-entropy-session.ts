/**
 * One anti-entropy session with one peer. In each shared partition, the session fetches the versions that this node lacks. Only the
 * versions that the peer held at the start of the session are required. If the session can't fetch all of those versions, it reports the
 * partition as unfinished.
 *
 * A session only pulls, so two nodes that repair from each other need no coordination: each walks the Merkle tree itself. An interrupted
 * session starts over, and skips the subtrees that are already equal. Fetched records are validated and merged like any other records.
 *
 * A node "vouches" for a partition if the node has lost no acknowledged write there, so that its copy is authoritative. If this node
 * vouches for a partition, the session ignores versions younger than `settleMs`, since they are most likely still in flight. Otherwise the
 * session compares all versions, because the lost writes may be recent.
 */

import { errorCodeOf, StoreError, type ErrorCode } from '../../core/errors.ts';
import { holdsGroup } from '../../core/groups/group-record.ts';
import { wallMsMax } from '../../core/clock/hybrid-logical-clock.ts';
import { replicaLimits } from '../replica-limits.ts';
import { limits } from '../../core/limits.ts';
import { runOf } from '../../core/record/entry-run.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { compareTokens, partitionOf, type Token, type TokenRange } from '../../core/ring/token.ts';
import { splitRanges, TreeWalk, type WalkQuestion } from '../../core/tree/tree-walk.ts';
import { equalSums, type SummedVersion } from '../../core/tree/version-sum.ts';
import type { PartitionState, Vouched } from '../../protocol/anti-entropy-messages.ts';
import type { RefusedRecord } from '../../protocol/messages.ts';
import type { Store } from '../../storage/store.ts';
import type { NodeContext } from '../node-context.ts';
import type { PartitionAuthority } from '../partition-authority.ts';
import { adoptFloors } from '../floor/floor-adoption.ts';
import type { WholeTrees } from '../pages/whole-trees.ts';
import type { AntiEntropyPace } from './anti-entropy-pace.ts';
import type { OwnerExchange, Records } from './owner-exchange.ts';
import { listVersions } from './tree-responder.ts';
import { dropStrays } from '../floor/floor-adoption.ts';

/** The time that a write normally needs to reach all replicas, including hints and retries. Younger versions may still be in flight. */
export const settleMs = 1_000;

/** Errors which show that this node can't store anything at present. The session stops fetching after such an error. */
const ownTroubles: ReadonlySet<ErrorCode> = new Set([
  'DISK_FULL',
  'DISK_WRITE_FAILED',
  'DISK_SYNC_FAILED',
  'STORE_CLOSED',
  'OVERLOADED',
]);

/** Error codes that affect only some of the peer's records. The session can still fetch the remaining records. */
const lackingRecords: ReadonlySet<ErrorCode> = new Set(['LIMIT_EXCEEDED', 'DISK_READ_FAILED']);

/** The result of a session for one partition. */
export interface PartitionResult {
  readonly partition: number;
  readonly kind: 'equal' | 'pulled' | 'failed';
  /** Whether the peer vouched for the partition. */
  readonly theirs: Vouched;
  /**
   * True if the peer lacks versions that this node has. The session infers this when it found nothing to fetch, yet the two nodes differ in
   * versions older than `settleMs`.
   */
  readonly isOwnerBehind: boolean;
}

export interface SessionProgress {
  onPartition(result: PartitionResult): void;
  onFetched(records: number): void;
  onRefused(records: number): void;
}

export interface SessionParts {
  readonly nodeContext: NodeContext;
  readonly store: Store;
  readonly vouching: PartitionAuthority;
  readonly pace: AntiEntropyPace;
  readonly wholeTrees: Pick<WholeTrees, 'fillPartition'>;
  /** Whether to fetch every version in which the peer differs, even a recent one, or one that is older than the local version. */
  readonly isExhaustive?: boolean;
  /** Stores fetched records, and resolves to the records that were refused. By default, records are stored on this node only. */
  readonly keep?: (records: readonly StoredRecord[]) => Promise<readonly RefusedRecord[]>;
}

export class AntiEntropySession {
  readonly #parts: SessionParts;
  readonly #exchange: OwnerExchange;
  readonly #progress: SessionProgress;
  readonly #signal: AbortSignal;
  /** Partitions that are unfinished, because some of their records could not be fetched or stored. */
  readonly #failed = new Set<number>();
  /** The compared partitions for which the peer vouches. */
  readonly #vouchedByPeer = new Set<number>();

  constructor(options: {
    readonly parts: SessionParts;
    readonly exchange: OwnerExchange;
    readonly progress: SessionProgress;
    readonly signal: AbortSignal;
  }) {
    this.#parts = options.parts;
    this.#exchange = options.exchange;
    this.#progress = options.progress;
    this.#signal = options.signal;
  }

  /**
   * Compares the partitions with the peer. Throws if the peer is unreachable or sends an invalid reply. Partitions that were finished
   * before the error remain finished.
   */
  async run(partitions: readonly number[]): Promise<void> {
    for (let from = 0; from < partitions.length; from += replicaLimits.merklePartitionsPerRequest) {
      if (this.#signal.aborted) return;
      await this.#compare(partitions.slice(from, from + replicaLimits.merklePartitionsPerRequest));
    }
  }

  async #compare(partitions: readonly number[]): Promise<void> {
    const startedAtMs = this.#parts.nodeContext.clock.monotonicNow();
    const { store } = this.#parts;
    const asked = partitions.map((partition) => ({ partition, floorMs: store.floorOf(partition) }));
    const states = await this.#exchange.partitionSums(asked, undefined);
    await this.#adoptFloors(partitions, states);
    const different: number[] = [];
    const equal: { readonly partition: number; readonly theirs: Vouched }[] = [];
    const vouched = new Map<number, Vouched>();
    partitions.forEach((partition, index) => {
      const state = states[index];
      if (state === undefined) return;
      vouched.set(partition, state.vouched);
      if (state.vouched === 'yes') this.#vouchedByPeer.add(partition);
      if (!equalSums(store.partitionSum(partition), state.sum)) different.push(partition);
      else equal.push({ partition, theirs: state.vouched });
    });
    for (const { partition, theirs } of equal) {
      await this.#finish(partition, { theirs, startedAtMs, isOwnerBehind: false });
    }
    for (let from = 0; from < different.length; from += replicaLimits.merklePartitionsPerWalk) {
      if (this.#signal.aborted) return;
      const group = different.slice(from, from + replicaLimits.merklePartitionsPerWalk);
      const behind = await this.#walk(group);
      if (behind === undefined) return;
      for (const partition of group) {
        const theirs = vouched.get(partition) ?? 'no';
        await this.#dropStrays(partition, theirs);
        await this.#finish(partition, { theirs, startedAtMs, isOwnerBehind: behind.includes(partition) });
      }
    }
  }

  /** Adopts the peer's tombstone GC watermarks ("floors"), so that the comparison ignores versions that the peer has purged. */
  async #adoptFloors(partitions: readonly number[], states: readonly PartitionState[]): Promise<void> {
    const { store, nodeContext } = this.#parts;
    const floors = partitions.map((partition, index) => ({
      partition,
      floorMs: states[index]?.floorMs ?? 0,
    }));
    await adoptFloors({ store, observer: nodeContext.observer }, floors);
  }

  /**
   * Drops "strays": local versions that are older than the tombstone GC watermark, and that the peer does not have. Their keys were deleted
   * long ago, and the versions survived only because this node's disk was out of date. Strays must be dropped before this node vouches for
   * the partition again.
   */
  async #dropStrays(partition: number, theirs: Vouched): Promise<void> {
    const { nodeContext, vouching, store } = this.#parts;
    if (vouching.isAuthoritative(partition) || theirs !== 'yes' || this.#failed.has(partition)) return;
    const { partitions } = nodeContext.placement;
    const dropped = await dropStrays({ store, client: this.#exchange, partition, partitions });
    if (dropped > 0) nodeContext.observer.count('floor.strays-dropped', dropped);
  }

  async #finish(
    partition: number,
    comparison: {
      readonly theirs: Vouched;
      readonly startedAtMs: number;
      readonly isOwnerBehind: boolean | undefined;
    },
  ): Promise<void> {
    const { theirs, startedAtMs, isOwnerBehind = false } = comparison;
    const { vouching, wholeTrees, nodeContext } = this.#parts;
    const arrived = (): Promise<void> => nodeContext.replica.flushIncomingTrees();
    // Large values are stored as B+tree pages. A node may vouch for a partition only if it has every page of every value in that partition.
    const isWhole =
      vouching.isAuthoritative(partition) ||
      (await wholeTrees.fillPartition(partition, this.#signal, arrived));
    if (!isWhole) this.#failed.add(partition);
    if (this.#failed.has(partition)) {
      this.#progress.onPartition({ partition, kind: 'failed', theirs, isOwnerBehind: false });
      return;
    }
    vouching.recordComparison(partition, { peer: this.#exchange.peer, peerAuthority: theirs, startedAtMs });
    const kind = isOwnerBehind ? 'pulled' : 'equal';
    this.#progress.onPartition({ partition, kind, theirs, isOwnerBehind });
  }

  /**
   * Walks the partitions' Merkle trees down to individual versions, and fetches the versions that this node lacks. Returns the partitions
   * in which the peer lacks versions; undefined if the walk was aborted.
   */
  async #walk(roots: readonly number[]): Promise<readonly number[] | undefined> {
    const { nodeContext, vouching, pace } = this.#parts;
    const urgent = roots.some((partition) => !vouching.isAuthoritative(partition));
    const upToMs = urgent || this.#parts.isExhaustive === true ? undefined : this.#cutoffMs();
    const { partitions } = nodeContext.placement;
    const walk = new TreeWalk({ roots, partitions, upToMs: upToMs ?? wallMsMax });
    const fetchedIn = new Set<number>();
    for (let question = walk.next(); question !== undefined; question = walk.next()) {
      const startMs = nodeContext.clock.monotonicNow();
      const bytesBefore = this.#exchange.receivedBytes;
      await this.#answer(walk, question, { upToMs, fetchedIn });
      if (this.#signal.aborted) return undefined;
      const workMs = nodeContext.clock.monotonicNow() - startMs;
      const bytes = this.#exchange.receivedBytes - bytesBefore;
      const isComparison = question.kind === 'sums' || question.kind === 'versions';
      await pace.rest({ workMs, bytes, urgent, isComparison }, this.#signal);
      if (this.#signal.aborted) return undefined;
    }
    return walk.differentRoots.filter((partition) => !fetchedIn.has(partition));
  }

  /** The cutoff timestamp for a comparison: versions up to this time should have reached all replicas by now. */
  #cutoffMs(): number {
    const { clock, nodeClock } = this.#parts.nodeContext;
    return Math.max(0, Math.max(clock.wallNow(), nodeClock.last.wallMs) - settleMs);
  }

  async #answer(
    walk: TreeWalk,
    question: WalkQuestion,
    scope: { readonly upToMs: number | undefined; readonly fetchedIn: Set<number> },
  ): Promise<void> {
    const { store, pace } = this.#parts;
    switch (question.kind) {
      case 'sums': {
        const { ranges } = question;
        const [theirs, own] = await Promise.all([
          this.#exchange.rangeSums(ranges, scope.upToMs),
          store.sumRanges(ranges, scope.upToMs ?? wallMsMax),
        ]);
        walk.onSums(own, theirs);
        return;
      }
      case 'versions': {
        const { versions, next } = await this.#exchange.versions(question.ranges);
        const { before, from } = splitRanges(question.ranges, next);
        const { sparse } = question;
        const giveWay = (): Promise<void> => pace.turn();
        const tokens = versions.map(({ token }) => token);
        const own = await (sparse
          ? heldUnderTokens(store, tokens, giveWay)
          : heldInRanges(store, before, giveWay));
        // During a rebuild, also fetch versions that are older than the local ones. An older version may be a key group that a later blind
        // write has hidden on this node (see `#conflictsWithGroup`).
        const { isExhaustive = false, nodeContext } = this.#parts;
        const wantsOlder = isExhaustive || (scope.upToMs === undefined && !nodeContext.groupKeys.isWhole);
        walk.onVersions({ own: wantsOlder ? [] : own, theirs: versions, rest: from, sparse });
        return;
      }
      case 'range': {
        const { range } = question;
        const partition = partitionOf(range.first, this.#parts.nodeContext.placement.partitions);
        const fetched = await this.#fetch([range.first], () => this.#exchange.range(range));
        if (fetched === undefined) return;
        await this.#merge(fetched.records, scope.fetchedIn);
        scope.fetchedIn.add(partition);
        walk.onFetched({
          range: fetched.next === undefined ? undefined : { first: fetched.next, last: range.last },
        });
        return;
      }
      case 'tokens': {
        const fetched = await this.#fetch(question.tokens, () => this.#exchange.tokens(question.tokens));
        if (fetched === undefined) return;
        await this.#merge(fetched.records, scope.fetchedIn);
        const { next } = fetched;
        const isReached = (token: Token): boolean => next === undefined || compareTokens(token, next) < 0;
        this.#noteMissing(question.tokens.filter(isReached), fetched.records);
        walk.onFetched({ tokens: question.tokens.filter((token) => !isReached(token)) });
        return;
      }
    }
  }

  /** Fetches records. If the peer can't serve them, marks their partitions as unfinished and returns undefined. */
  async #fetch(tokens: readonly Token[], fetch: () => Promise<Records>): Promise<Records | undefined> {
    try {
      return await fetch();
    } catch (error) {
      if (!lackingRecords.has(errorCodeOf(error))) throw error;
      for (const token of tokens) this.#fail(token);
      return undefined;
    }
  }

  /** Marks a partition as unfinished if the peer listed one of the partition's records but did not return it. */
  #noteMissing(tokens: readonly Token[], records: readonly StoredRecord[]): void {
    const arrived = new Set(records.map(({ token }) => `${token.high}.${token.low}`));
    for (const token of tokens) {
      if (!arrived.has(`${token.high}.${token.low}`)) this.#fail(token);
    }
  }

  /**
   * Stores a batch of fetched records in slices, yielding to the event loop between slices. It waits for the writes only at the end, so
   * that the slices share one or a few disk commits.
   */
  async #merge(records: readonly StoredRecord[], fetchedIn: Set<number>): Promise<void> {
    const { replica, checksum, placement, blockingKeys } = this.#parts.nodeContext;
    const transfer = { kind: 'repair', peer: this.#exchange.peer } as const;
    const { vouching } = this.#parts;
    const origin = replica.arrivals.encodeOrigin('anti-entropy', this.#exchange.peer);
    const merges: Promise<void>[] = [];
    let fetched = 0;
    let refused = 0;
    let trouble: StoreError | undefined;
    const merge = async (slice: readonly StoredRecord[]): Promise<void> => {
      const { keep = (records) => replica.put(runOf(records, checksum), { origin }) } = this.#parts;
      const refusals = await keep(slice);
      const codes = new Map(refusals.map((refusal) => [refusal.index, refusal]));
      for (const [index, record] of slice.entries()) {
        const { token } = record;
        const refusal = codes.get(index);
        const partition = partitionOf(token, placement.partitions);
        if (!vouching.isAuthoritative(partition) && this.#conflictsWithGroup(record, refusal)) {
          this.#awaitRound(record, partition);
          continue;
        }
        if (refusal === undefined) {
          fetchedIn.add(partition);
          blockingKeys?.onSettled(transfer, record);
          continue;
        }
        if (refusal.code !== 'CLAIMED') blockingKeys?.onRefused(transfer, record, refusal.code);
        // A pending Paxos promise blocks this record. Marking the partition as unfinished could deadlock, because the round that would
        // clear the promise may need this node to vouch for the partition first.
        if (refusal.code === 'CLAIMED' && vouching.wasCompleteAtPromises(partition)) continue;
        this.#fail(token);
        if (!ownTroubles.has(refusal.code)) continue;
        trouble = new StoreError(refusal.code, `the fetched records could not be stored: ${refusal.message}`);
      }
      fetched += slice.length - refusals.length;
      refused += refusals.length;
    };
    for (let from = 0; from < records.length; from += replicaLimits.antiEntropyMergesPerTick) {
      if (from > 0) await this.#parts.pace.turn();
      if (this.#signal.aborted) break;
      merges.push(merge(records.slice(from, from + replicaLimits.antiEntropyMergesPerTick)));
    }
    await Promise.all(merges);
    this.#progress.onFetched(fetched);
    if (refused > 0) this.#progress.onRefused(refused);
    if (trouble !== undefined) throw trouble;
  }

  /**
   * Detects a conflict between the fetched record and the local version. They conflict if one is a key group (a set of keys stored in one
   * record), and the other is a later blind write to a key with the same name.
   *
   * A replica that missed the creation of the group may hold such a write. If this node kept the write and then vouched for the partition,
   * a Paxos quorum could miss the group and lose all its keys.
   */
  #conflictsWithGroup(fetched: StoredRecord, refusal: RefusedRecord | undefined): boolean {
    const { replica, groupKeys } = this.#parts.nodeContext;
    if (!groupKeys.isGroupName(fetched)) return false;
    if (!fetched.agreed) return refusal?.code === 'NOT_READY';
    return refusal === undefined && holdsGroup(fetched) && !replica.hasConsensusVersion(fetched.token);
  }

  /**
   * Leaves the partition unfinished, and starts a Paxos round so that the other replicas resolve the conflict. Does nothing if the peer is
   * also being rebuilt, because the round would have no quorum and both nodes would wait forever.
   */
  #awaitRound(key: StoredRecord, partition: number): void {
    if (!this.#vouchedByPeer.has(partition)) return;
    const { consensus, config } = this.#parts.nodeContext;
    this.#fail(key.token);
    void consensus.settle(key, config.timing.requestTimeoutMs);
  }

  #fail(token: Token): void {
    this.#failed.add(partitionOf(token, this.#parts.nodeContext.placement.partitions));
  }
}

/** Yields to the event loop. */
type GiveWay = () => Promise<void>;

/**
 * Lists this node's versions in the given ranges, in token order. The ranges must be disjoint and ascending.
 *
 * A Merkle tree walk may request tens of thousands of versions. To avoid blocking clients, this function lists them in slices, and yields
 * to the event loop between slices. The result is therefore not a snapshot. At worst, a version that is written during the listing is
 * fetched needlessly.
 */
export async function heldInRanges(
  store: Pick<Store, 'listVersions'>,
  ranges: readonly TokenRange[],
  giveWay: GiveWay,
): Promise<readonly SummedVersion[]> {
  const held: SummedVersion[] = [];
  let left = ranges;
  for (;;) {
    const { versions, next } = await listVersions(store, left, replicaLimits.merkleVersionsPerTick);
    held.push(...versions);
    if (next === undefined) return held;
    left = splitRanges(left, next).from;
    await giveWay();
  }
}

/** Like `heldInRanges`, but lists this node's versions for the given tokens. The tokens must be in ascending order, and may repeat. */
export async function heldUnderTokens(
  store: Pick<Store, 'listVersions'>,
  tokens: readonly Token[],
  giveWay: GiveWay,
): Promise<readonly SummedVersion[]> {
  const held: SummedVersion[] = [];
  let before: Token | undefined;
  let lookedUp = 0;
  for (const token of tokens) {
    if (before !== undefined && compareTokens(before, token) === 0) continue;
    before = token;
    if (lookedUp++ === replicaLimits.merkleLookupsPerTick) {
      await giveWay();
      lookedUp = 1;
    }
    const { versions } = await store.listVersions({ first: token, last: token }, limits.treeVersionsMax);
    held.push(...versions);
  }
  return held;
}
