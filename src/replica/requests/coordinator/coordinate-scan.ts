/**
 * Reads one page of a cluster-wide scan, which lists live keys in token order. Each partition is read from R authoritative replicas.
 *
 * 1. Replicas return the Merkle root hashes of many partitions in one reply. If R replicas return the same hash as this node, they
 *    hold the same versions, so this node lists the partition from its own store.
 * 2. For the other partitions, all replicas list their versions, and the page ends at the lowest token at which a list was cut off. Up to
 *    that token, every key whose write was acknowledged before the scan is in some list. The exception is a write that still has to reach
 *    the responding replicas through hinted handoff.
 * 3. A key's record is read from one replica if all replicas list the same version, and otherwise from every replica that lists the key.
 * 4. Replicas confirm the versions of the page's key groups, so that a group needs no quorum read of its own (confirm-versions.ts).
 *
 * With a filter, the replicas list only the matching tokens, so the other keys are neither read nor sent.
 *
 * A scan transfers the values as well as the keys, so it is meant for operators and migrations, not for serving application requests.
 */

import { appendAll } from '../../../core/append.ts';
import type { NodeId } from '../../../core/config.ts';
import { equalBytes } from '../../../core/bytes/bytes.ts';
import type { KeyFilter } from '../../../core/keys/key-branch.ts';
import { featureLevels } from '../../../core/ring/cluster-level.ts';
import { merkleRange, merkleRoot } from '../../../core/merkle/merkle-tree.ts';
import { replicaLimits } from '../../replica-limits.ts';
import { limits } from '../../../core/limits.ts';
import { copyKey } from '../../../core/record/key-bytes.ts';
import { supersedes } from '../../../core/record/merge.ts';
import { verifyRecord, type StoredRecord } from '../../../core/record/record.ts';
import { currentReplicas } from '../../../core/ring/placement.ts';
import {
  compareTokens,
  partitionOf,
  nextToken,
  type Token,
  type TokenRange,
} from '../../../core/ring/token.ts';
import { emptyRangeHash, equalHashes, type HashedVersion } from '../../../core/merkle/range-hash.ts';
import type { PartitionState } from '../../../protocol/anti-entropy-messages.ts';
import type { NodeContext } from '../../node-context.ts';
import { readIntent } from '../../transactions/ledger-reads.ts';
import type { KeyEntry, ScanOutcome } from '../api/request-outcomes.ts';
import type { CallResult } from '../../peers/rpc/remote-calls.ts';
import type { MerkleRequest, MerkleResponder } from '../../repair/merkle-responder.ts';
import { confirmVersions } from './confirm-versions.ts';

export interface ScanPageRequest {
  readonly from: Token;
  /** The maximum number of keys. A page may have fewer even if it is not the last. */
  readonly limit: number;
  readonly filter?: KeyFilter | undefined;
  readonly r: number;
  readonly timeoutMs: number;
}

/** A partition for which at least R authoritative replicas have replied. */
interface QuoratePartition {
  readonly partition: number;
  /** The authoritative replicas that hold the same versions as this node; undefined if there are fewer than R. */
  readonly inSyncReplicas: readonly NodeId[] | undefined;
}

/** The versions that one replica lists. */
interface ReplicaListing {
  readonly replicaId: NodeId;
  readonly versions: readonly HashedVersion[];
  readonly next: Token | undefined;
}

/** A token for which some replica holds a version. */
interface ListedToken {
  readonly token: Token;
  readonly replicaIds: readonly NodeId[];
  /** True if all these replicas have the same version. */
  readonly hasSameVersion: boolean;
}

interface TokenPage {
  readonly tokens: readonly ListedToken[];
  /** The first token that the list does not cover; undefined if it covers all requested ranges. */
  readonly next: Token | undefined;
}

interface FetchedRecords {
  readonly records: readonly StoredRecord[];
  readonly next: Token | undefined;
}

type ReplicaStates = ReadonlyMap<NodeId, ReadonlyMap<number, PartitionState>>;
/** Serves the scan requests that are addressed to this node, without an RPC. */
export type LocalResponder = Pick<MerkleResponder, 'handle' | 'listLiveTokens'>;

/** Reads one page of a scan. Never rejects. */
export async function coordinateScan(
  nodeContext: NodeContext,
  localResponder: LocalResponder,
  request: ScanPageRequest,
): Promise<ScanOutcome> {
  const scan = new PageScan(nodeContext, localResponder, request);
  const entries: KeyEntry[] = [];
  let from: Token | undefined = request.from;
  // A small page usually needs only a few partitions. If those do not fill the page, later iterations request the maximum number of
  // partitions.
  let partitionCount = Math.min(
    Math.max(request.limit, replicaLimits.scanPartitionsMin),
    limits.merkleRangesPerRequest,
  );
  for (let passCount = 0; passCount < replicaLimits.scanPassesPerPage; passCount++) {
    if (from === undefined || entries.length >= request.limit) break;
    const page: ScanOutcome = await scan.read({
      from,
      partitionCount,
      limit: request.limit - entries.length,
    });
    // On failure, return the keys found so far, if any. The next page starts at the failed partition, and reports the failure.
    if (page.kind === 'unavailable')
      return entries.length === 0 ? page : { kind: 'page', entries, next: from };
    appendAll(entries, page.entries);
    from = page.next;
    partitionCount = limits.merkleRangesPerRequest;
  }
  return { kind: 'page', entries, next: from };
}

class PageScan {
  readonly #nodeContext: NodeContext;
  readonly #localResponder: LocalResponder;
  readonly #filter: KeyFilter | undefined;
  readonly #r: number;
  readonly #timeoutMs: number;
  /** Replicas that failed while this page was being read. Their earlier replies are ignored. */
  readonly #failedReplicas = new Set<NodeId>();

  constructor(nodeContext: NodeContext, localResponder: LocalResponder, request: ScanPageRequest) {
    this.#nodeContext = nodeContext;
    this.#localResponder = localResponder;
    this.#filter = request.filter;
    this.#r = request.r;
    this.#timeoutMs = request.timeoutMs;
  }

  /** Reads up to `limit` tokens from at most `partitionCount` partitions, starting at the token `from`. */
  async read(request: {
    readonly from: Token;
    readonly partitionCount: number;
    readonly limit: number;
  }): Promise<ScanOutcome> {
    const { from } = request;
    const { placement, groupKeys } = this.#nodeContext;
    const firstPartition = partitionOf(from, placement.partitions);
    const endPartition = Math.min(firstPartition + request.partitionCount, placement.partitions);
    const limit = Math.min(request.limit, limits.merkleTokensPerRequest);
    const states = await this.#fetchPartitionStates(firstPartition, endPartition);
    const quoratePartitions: QuoratePartition[] = [];
    let next = nextToken(this.#rangeOf(endPartition - 1).last);
    for (let partition = firstPartition; partition < endPartition; partition++) {
      const authoritativeReplicas = this.#authoritativeReplicas(partition, states);
      if (authoritativeReplicas.length < this.#r) {
        if (partition === firstPartition)
          return this.#unavailableOutcome(partition, authoritativeReplicas.length);
        next = this.#rangeOf(partition).first;
        break;
      }
      quoratePartitions.push({
        partition,
        inSyncReplicas: this.#findInSyncReplicas(partition, authoritativeReplicas, states),
      });
    }
    const previousFailedCount = this.#failedReplicas.size;
    const local = await this.#listLocal(from, quoratePartitions, limit);
    next = minToken(next, local.next);
    const remote = await this.#listDivergent(from, quoratePartitions, next);
    next = minToken(next, remote.next);
    let listedTokens = [...local.tokens, ...remote.tokens]
      .sort((left, right) => compareTokens(left.token, right.token))
      .filter(({ token }) => next === undefined || compareTokens(token, next) < 0);
    next = listedTokens[limit]?.token ?? next;
    listedTokens = listedTokens.slice(0, limit);
    const fetched = await this.#fetchRecords(listedTokens);
    if (this.#failedReplicas.size > previousFailedCount) return await this.read(request);
    next = minToken(next, fetched.next);
    const newest = newestPerKey(fetched.records, next);
    const groups = newest.filter((record) => groupKeys.isGroupRecordKey(record));
    const confirmed = await confirmVersions(this.#nodeContext, groups, {
      nodeIds: [...states.keys()],
      timeoutMs: this.#timeoutMs,
    });
    const entries = (await this.#resolveIntents(newest)).map((record) =>
      confirmed.has(record) ? { ...toKeyEntry(record), confirmedGroup: record } : toKeyEntry(record),
    );
    return { kind: 'page', entries, next };
  }

  /**
   * Replaces each write intent with the key's actual value: the new value if the transaction
   * committed, and otherwise the old value.
   */
  async #resolveIntents(records: readonly StoredRecord[]): Promise<readonly StoredRecord[]> {
    if (!records.some(({ isIntent }) => isIntent)) return records;
    const deadlineMs = this.#nodeContext.clock.monotonicNow() + this.#timeoutMs;
    const baseOutcome = {
      kind: 'missing',
      fingerprint: undefined,
      answered: this.#r,
      required: this.#r,
    } as const;
    const resolved = await Promise.all(
      records.map(async (record) => {
        if (!record.isIntent) return record;
        const outcome = await readIntent(this.#nodeContext, baseOutcome, record, deadlineMs);
        // A key whose transaction record is unavailable is still listed, because it may exist.
        return outcome.kind === 'unavailable' ? record : outcome.record;
      }),
    );
    return resolved.flatMap((record) => record ?? []);
  }

  #rangeOf(partition: number): TokenRange {
    return merkleRange(merkleRoot(partition), this.#nodeContext.placement.partitions);
  }

  /** The token range of a partition, excluding the tokens below `from`. */
  #remainingRange(partition: number, from: Token): TokenRange {
    const { first, last } = this.#rangeOf(partition);
    return { first: compareTokens(first, from) < 0 ? from : first, last };
  }

  #unavailableOutcome(partition: number, answered: number): ScanOutcome {
    return {
      kind: 'unavailable',
      code: 'QUORUM_NOT_MET',
      answered,
      required: this.#r,
      message: `${answered} of the required ${this.#r} replicas of partition ${partition} answered the scan. Try again when more nodes are up.`,
    };
  }

  /** Maps each live replica to the subset of `partitions` that it owns. */
  #groupByReplica(partitions: Iterable<number>): ReadonlyMap<NodeId, readonly number[]> {
    const { placement, isUp } = this.#nodeContext;
    const partitionsByReplica = new Map<NodeId, number[]>();
    for (const partition of partitions) {
      for (const replicaId of currentReplicas(placement, partition)) {
        if (!isUp(replicaId) || this.#failedReplicas.has(replicaId)) continue;
        const ownedPartitions = partitionsByReplica.get(replicaId);
        if (ownedPartitions === undefined) partitionsByReplica.set(replicaId, [partition]);
        else ownedPartitions.push(partition);
      }
    }
    return partitionsByReplica;
  }

  /**
   * Requests the Merkle root hashes of the partitions from `first` (inclusive) to `end` (exclusive). Omits replicas that don't reply.
   */
  async #fetchPartitionStates(first: number, end: number): Promise<ReplicaStates> {
    const timeoutMs = this.#timeoutMs;
    const partitions = Array.from({ length: end - first }, (_, index) => first + index);
    const states = new Map<NodeId, ReadonlyMap<number, PartitionState>>();
    const queryReplica = async ([replicaId, ownedPartitions]: readonly [
      NodeId,
      readonly number[],
    ]): Promise<void> => {
      const floors = ownedPartitions.map((partition) => ({ partition, floorMs: 0 }));
      const reply = await this.#call(replicaId, {
        kind: 'partition-sums',
        timeoutMs,
        upToMs: undefined,
        partitions: floors,
      });
      if (reply.kind !== 'partition-sums' || reply.states.length !== ownedPartitions.length) return;
      states.set(
        replicaId,
        new Map(reply.states.map((state, index) => [ownedPartitions[index] ?? -1, state])),
      );
    };
    await Promise.all([...this.#groupByReplica(partitions)].map(queryReplica));
    return states;
  }

  #authoritativeReplicas(partition: number, states: ReplicaStates): readonly NodeId[] {
    const replicaIds = currentReplicas(this.#nodeContext.placement, partition);
    return replicaIds.filter((replicaId) => states.get(replicaId)?.get(partition)?.authority === 'yes');
  }

  #findInSyncReplicas(
    partition: number,
    authoritativeReplicas: readonly NodeId[],
    states: ReplicaStates,
  ): readonly NodeId[] | undefined {
    const localHash = states.get(this.#nodeContext.config.id)?.get(partition)?.hash;
    if (localHash === undefined) return undefined;
    const inSyncReplicas = authoritativeReplicas.filter((replicaId) =>
      equalHashes(states.get(replicaId)?.get(partition)?.hash ?? emptyRangeHash, localHash),
    );
    return inSyncReplicas.length >= this.#r ? inSyncReplicas : undefined;
  }

  /** Lists this node's tokens in the partitions where R replicas hold the same versions as this node. */
  async #listLocal(
    from: Token,
    quoratePartitions: readonly QuoratePartition[],
    limit: number,
  ): Promise<TokenPage> {
    const { placement } = this.#nodeContext;
    const inSyncReplicas = new Map(
      quoratePartitions.map(({ partition, inSyncReplicas: replicaIds }) => [partition, replicaIds]),
    );
    const ranges = quoratePartitions
      .filter(({ inSyncReplicas: replicaIds }) => replicaIds !== undefined)
      .map(({ partition }) => this.#remainingRange(partition, from));
    const { tokens, next } = await this.#localResponder
      .listLiveTokens(ranges, limit, this.#filter)
      .catch(() => {
        this.#failedReplicas.add(this.#nodeContext.config.id);
        return { tokens: [], next: undefined };
      });
    const listedTokens = tokens.map((token) => ({
      token,
      replicaIds: inSyncReplicas.get(partitionOf(token, placement.partitions)) ?? [],
      hasSameVersion: true,
    }));
    return { tokens: listedTokens, next };
  }

  /** Lists the tokens below `endToken` in the partitions whose replicas differ, by querying every live replica. */
  async #listDivergent(
    from: Token,
    quoratePartitions: readonly QuoratePartition[],
    endToken: Token | undefined,
  ): Promise<TokenPage> {
    const partitions = quoratePartitions
      .filter(({ inSyncReplicas }) => inSyncReplicas === undefined)
      .map(({ partition }) => partition)
      .filter(
        (partition) =>
          endToken === undefined || compareTokens(this.#remainingRange(partition, from).first, endToken) < 0,
      );
    const timeoutMs = this.#timeoutMs;
    const filter = this.#nodeContext.placement.level >= featureLevels.keyFilters ? this.#filter : undefined;
    const queryReplica = async ([replicaId, ownedPartitions]: readonly [
      NodeId,
      readonly number[],
    ]): Promise<ReplicaListing> => {
      const ranges = ownedPartitions.map((partition) => this.#remainingRange(partition, from));
      const reply = await this.#call(
        replicaId,
        filter === undefined
          ? { kind: 'list-versions', timeoutMs, ranges }
          : { kind: 'list-filtered', timeoutMs, filter, ranges },
      );
      if (reply.kind === 'versions') return { replicaId, versions: reply.versions, next: reply.next };
      this.#failedReplicas.add(replicaId);
      return { replicaId, versions: [], next: undefined };
    };
    const listings = await Promise.all([...this.#groupByReplica(partitions)].map(queryReplica));
    const next = listings.map((listing) => listing.next).reduce(minToken, undefined);
    return { tokens: [...mergeListings(listings)], next };
  }

  /** Fetches the records for the listed tokens. */
  async #fetchRecords(listedTokens: readonly ListedToken[]): Promise<FetchedRecords> {
    const selfId = this.#nodeContext.config.id;
    const firstPass = await this.#readFrom(listedTokens, ({ replicaIds, hasSameVersion }) => {
      if (!hasSameVersion) return replicaIds;
      return replicaIds.includes(selfId) ? [selfId] : replicaIds.slice(0, 1);
    });
    // If no record was returned for a token, ask every replica that listed the token. The first replica may have failed to read its copy.
    const foundTokens = firstPass.records.map(({ token }) => token).sort(compareTokens);
    let position = 0;
    const missingTokens = listedTokens.filter(({ token }) => {
      if (firstPass.next !== undefined && compareTokens(token, firstPass.next) >= 0) return false;
      while (compareTokens(foundTokens[position] ?? token, token) < 0) position++;
      const isFound =
        position < foundTokens.length && compareTokens(foundTokens[position] ?? token, token) === 0;
      return !isFound;
    });
    if (missingTokens.length === 0) return firstPass;
    const secondPass = await this.#readFrom(missingTokens, ({ replicaIds }) => replicaIds);
    return {
      records: [...firstPass.records, ...secondPass.records],
      next: minToken(firstPass.next, secondPass.next),
    };
  }

  async #readFrom(
    listedTokens: readonly ListedToken[],
    chooseReplicas: (token: ListedToken) => readonly NodeId[],
  ): Promise<FetchedRecords> {
    const tokensByReplica = new Map<NodeId, Token[]>();
    for (const token of listedTokens) {
      for (const replicaId of chooseReplicas(token)) {
        const tokens = tokensByReplica.get(replicaId);
        if (tokens === undefined) tokensByReplica.set(replicaId, [token.token]);
        else tokens.push(token.token);
      }
    }
    const records: StoredRecord[] = [];
    let next: Token | undefined;
    const timeoutMs = this.#timeoutMs;
    const queryReplica = async ([replicaId, tokens]: readonly [NodeId, readonly Token[]]): Promise<void> => {
      const reply = await this.#call(replicaId, { kind: 'fetch-tokens', timeoutMs, tokens });
      if (reply.kind !== 'records') {
        this.#failedReplicas.add(replicaId);
        return;
      }
      next = minToken(next, reply.next);
      for (const record of reply.records) {
        if (verifyRecord(record, this.#nodeContext.checksum)) records.push(record);
      }
    };
    await Promise.all([...tokensByReplica].map(queryReplica));
    return { records, next };
  }

  #call(replicaId: NodeId, request: MerkleRequest): Promise<CallResult> {
    const { rpc, config } = this.#nodeContext;
    if (replicaId === config.id) {
      // A scan treats a failing store like a replica that does not reply.
      return this.#localResponder.handle(request).catch(() => ({ kind: 'unreachable' }) as const);
    }
    return rpc.callOne(replicaId, request, request.timeoutMs);
  }
}

/** Merges the replicas' version lists into one sequence of tokens, in token order. */
function* mergeListings(listings: readonly ReplicaListing[]): Generator<ListedToken> {
  const positions = listings.map(() => 0);
  for (;;) {
    const heads = listings.map(({ versions }, index) => versions[positions[index] ?? 0]?.token);
    const token = heads.reduce(minToken, undefined);
    if (token === undefined) return;
    const replicaIds: NodeId[] = [];
    const signatures = new Set<string>();
    for (const [index, { replicaId, versions }] of listings.entries()) {
      let position = positions[index] ?? 0;
      let signature = '';
      for (; ; position++) {
        const version = versions[position];
        if (version === undefined || compareTokens(version.token, token) !== 0) break;
        signature += `${version.wallMs} ${version.counter} ${version.checksum} `;
      }
      positions[index] = position;
      if (signature === '') continue;
      replicaIds.push(replicaId);
      signatures.add(signature);
    }
    yield { token, replicaIds, hasSameVersion: signatures.size === 1 };
  }
}

/** The newest version of each key whose token is below `next`. */
function newestPerKey(records: readonly StoredRecord[], next: Token | undefined): readonly StoredRecord[] {
  const newest: StoredRecord[] = [];
  for (const record of records.toSorted((left, right) => compareTokens(left.token, right.token))) {
    if (next !== undefined && compareTokens(record.token, next) >= 0) break;
    // Look for the key among records with the same token; token collisions are very rare.
    let index = newest.length - 1;
    while (index >= 0 && hasToken(newest[index], record.token) && !hasKey(newest[index], record.key)) index--;
    if (!hasToken(newest[index], record.token)) newest.push(record);
    else if (supersedes(record.version, newest[index]?.version)) newest[index] = record;
  }
  return newest;
}

/** Copies the key and the fingerprint, so that a listing does not keep the values in memory. */
function toKeyEntry({ key, version: { dot, tombstone, expiresAtMs, checksum } }: StoredRecord): KeyEntry {
  return { key: copyKey(key), fingerprint: { dot, tombstone, expiresAtMs, checksum } };
}

function hasToken(record: StoredRecord | undefined, token: Token): boolean {
  return record !== undefined && compareTokens(record.token, token) === 0;
}

function hasKey(record: StoredRecord | undefined, key: Uint8Array): boolean {
  return record !== undefined && equalBytes(record.key, key);
}

function minToken(left: Token | undefined, right: Token | undefined): Token | undefined {
  if (left === undefined || right === undefined) return left ?? right;
  return compareTokens(left, right) <= 0 ? left : right;
}
