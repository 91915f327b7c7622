/**
 * Reads one page of a cluster-wide scan, which lists live keys in token order. Each partition is read from R authoritative replicas.
 *
 * 1. Replicas return the Merkle root hashes of many partitions in one reply. If R replicas return the same hash as this node, they
 *    hold the same versions, so this node lists the partition from its own store.
 * 2. For the other partitions, the replicas list their versions, and the page ends at the lowest token at which a list was cut off. Up to
 *    that token, every key whose write was acknowledged before the scan is in some list. The exception is a write that still has to reach
 *    the responding replicas through hinted handoff.
 * 3. A key is fetched from one replica if all replicas list the same version, and otherwise from every replica that lists the key. Only
 *    write intents and key groups are fetched with their values.
 * 4. Replicas confirm the versions of the page's key groups, so that a group needs no quorum read of its own (confirm-versions.ts).
 *
 * No step waits for a slow replica if R other authoritative replicas can take its place (hedged-calls.ts).
 *
 * With a filter, the replicas list only the matching tokens, so the other keys are neither read nor sent.
 */

import { appendAll } from '../../core/append.ts';
import type { NodeId } from '../../core/config.ts';
import { equalBytes } from '../../core/bytes/bytes.ts';
import type { KeyFilter } from '../../core/keys/key-branch.ts';
import { merkleRange, merkleRoot } from '../../core/merkle/merkle-tree.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { limits } from '../../core/limits.ts';
import { copyKey } from '../../core/record/key-bytes.ts';
import { supersedes } from '../../core/record/merge.ts';
import { verifyRecord, type StoredRecord } from '../../core/record/record.ts';
import { currentReplicas } from '../../core/ring/placement.ts';
import { compareTokens, partitionOf, type Token, type TokenRange } from '../../core/ring/token.ts';
import { emptyRangeHash, equalHashes, type HashedVersion } from '../../core/merkle/range-hash.ts';
import type { KeyVersion, PartitionState } from '../../protocol/anti-entropy-messages.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import { readIntent } from '../quorum/ledger-reads.ts';
import type { KeyEntry, ScanFailure, ScanOutcome } from '../requests/api/request-outcomes.ts';
import type { CallResult } from '../peers/rpc/remote-calls.ts';
import type { MerkleRequest, MerkleResponder } from '../repair/merkle-responder.ts';
import { confirmVersions } from './confirm-versions.ts';
import { gatherReplies, hedge } from '../quorum/hedged-calls.ts';

export interface ScanPageRequest {
  readonly from: Token;
  /** The maximum number of keys. A page may have fewer even if it is not the last. */
  readonly limit: number;
  readonly filter?: KeyFilter | undefined;
  /** See `ScanRequest.ranges`. */
  readonly ranges?: readonly TokenRange[] | undefined;
  readonly r: number;
  readonly timeoutMs: number;
}

/** A partition for which at least R authoritative replicas have replied. */
interface QuoratePartition {
  readonly partition: number;
  /** The parts of the partition that the pass reads. */
  readonly ranges: readonly TokenRange[];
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

interface FetchedKey extends KeyVersion {
  /** Present if the replica has sent the whole record. */
  readonly record?: StoredRecord;
}

interface FetchedKeys {
  readonly keys: readonly FetchedKey[];
  readonly next: Token | undefined;
}

type PartitionStates = ReadonlyMap<number, PartitionState>;
type ReplicaStates = ReadonlyMap<NodeId, PartitionStates>;

/** The replicas of the partitions that one pass reads. */
interface PassReplicas {
  /** The replicas that were live when the pass began. */
  readonly replicaIds: readonly NodeId[];
  /** Requests a replica's states, once in a pass. Resolves to undefined if the replica does not reply. */
  readonly fetchStates: (replicaId: NodeId) => Promise<PartitionStates | undefined>;
}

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

/** Sends a request to a replica, which may be this node. A failing store is treated like a replica that does not reply. */
export function callReplica(
  { rpc, config }: NodeContext,
  localResponder: LocalResponder,
  replicaId: NodeId,
  request: MerkleRequest,
): Promise<CallResult> {
  if (replicaId !== config.id) return rpc.callOne(replicaId, request, request.timeoutMs);
  return localResponder.handle(request).catch(() => ({ kind: 'unreachable' }) as const);
}

/** The outcome for a partition of which too few authoritative replicas have replied. */
export function createScanFailure({
  partition,
  answered,
  required,
}: Pick<ScanFailure, 'answered' | 'required'> & { readonly partition: number }): ScanFailure {
  const message = `${answered} of the required ${required} replicas of partition ${partition} answered the scan. Try again when more nodes are up.`;
  return { kind: 'unavailable', code: 'QUORUM_NOT_MET', answered, required, message };
}

class PageScan {
  readonly #nodeContext: NodeContext;
  readonly #localResponder: LocalResponder;
  readonly #filter: KeyFilter | undefined;
  readonly #ranges: readonly TokenRange[] | undefined;
  readonly #r: number;
  readonly #timeoutMs: number;
  /** Replicas that failed while this page was being read. Later passes leave them out. */
  readonly #failedReplicas = new Set<NodeId>();
  /** Replicas that were late while this page was being read. Later steps ask them only if the others are not enough. */
  readonly #lateReplicas = new Set<NodeId>();

  constructor(nodeContext: NodeContext, localResponder: LocalResponder, request: ScanPageRequest) {
    this.#nodeContext = nodeContext;
    this.#localResponder = localResponder;
    this.#filter = request.filter;
    this.#ranges = request.ranges;
    this.#r = request.r;
    this.#timeoutMs = request.timeoutMs;
  }

  /** Reads up to `limit` tokens from at most `partitionCount` partitions or ranges, starting at the token `from`. */
  async read(request: {
    readonly from: Token;
    readonly partitionCount: number;
    readonly limit: number;
  }): Promise<ScanOutcome> {
    const { groupKeys } = this.#nodeContext;
    const limit = Math.min(request.limit, limits.merkleTokensPerRequest);
    const { rangesByPartition, end } = this.#planPass(request.from, request.partitionCount);
    const partitions = [...rangesByPartition.keys()];
    const replicas = this.#beginPass(partitions);
    const states = await gatherReplies(this.#nodeContext, {
      nodeIds: replicas.replicaIds,
      ask: replicas.fetchStates,
      isEnough: (replies) => this.#hasQuorums(partitions, replies),
      isComplete: (replies) =>
        partitions.every((each) => this.#findInSyncReplicas(each, replies) !== undefined),
      lateNodes: this.#lateReplicas,
    });
    const quoratePartitions: QuoratePartition[] = [];
    let next = end;
    for (const [partition, ranges] of rangesByPartition) {
      const authoritativeReplicas = this.#authoritativeReplicas(partition, states);
      if (authoritativeReplicas.length < this.#r) {
        if (quoratePartitions.length === 0)
          return createScanFailure({ partition, answered: authoritativeReplicas.length, required: this.#r });
        next = ranges[0]?.first;
        break;
      }
      quoratePartitions.push({
        partition,
        ranges,
        inSyncReplicas: this.#findInSyncReplicas(partition, states),
      });
    }
    // A step fails only if a replica has failed, so each retry of the pass has fewer replicas.
    const local = await this.#listLocal(quoratePartitions, limit);
    if (local === undefined) return await this.read(request);
    next = minToken(next, local.next);
    const remote = await this.#listDivergent(replicas, quoratePartitions, next);
    if (remote === undefined) return await this.read(request);
    next = minToken(next, remote.next);
    let listedTokens = [...local.tokens, ...remote.tokens]
      .sort((left, right) => compareTokens(left.token, right.token))
      .filter(({ token }) => next === undefined || compareTokens(token, next) < 0);
    next = listedTokens[limit]?.token ?? next;
    listedTokens = listedTokens.slice(0, limit);
    const fetched = await this.#fetchKeys(replicas, listedTokens);
    if (fetched === undefined) return await this.read(request);
    next = minToken(next, fetched.next);
    const newest = newestPerKey(fetched.keys, next);
    const groups = newest
      .map(({ record }) => record)
      .filter((record) => record !== undefined)
      .filter((record) => groupKeys.isGroupRecordKey(record));
    const confirmed = await confirmVersions(this.#nodeContext, groups, {
      nodeIds: replicas.replicaIds,
      lateNodes: this.#lateReplicas,
      timeoutMs: this.#timeoutMs,
    });
    const entries = (await this.#resolveIntents(newest)).map(({ key, fingerprint, record }) =>
      record !== undefined && confirmed.has(record)
        ? { key, fingerprint, confirmedGroup: record }
        : { key, fingerprint },
    );
    return { kind: 'page', entries, next };
  }

  /**
   * Replaces each write intent with the key's actual value: the new value if the transaction
   * committed, and otherwise the old value.
   */
  async #resolveIntents(keys: readonly FetchedKey[]): Promise<readonly FetchedKey[]> {
    if (!keys.some(({ record }) => record?.isIntent === true)) return keys;
    const deadlineMs = this.#nodeContext.clock.monotonicNow() + this.#timeoutMs;
    const baseOutcome = {
      kind: 'missing',
      fingerprint: undefined,
      answered: this.#r,
      required: this.#r,
    } as const;
    const resolved = await Promise.all(
      keys.map(async (fetched) => {
        const { record } = fetched;
        if (record?.isIntent !== true) return fetched;
        const outcome = await readIntent(this.#nodeContext, baseOutcome, record, deadlineMs);
        // A key whose transaction record is unavailable is still listed, because it may exist.
        return outcome.kind === 'unavailable' ? fetched : outcome.record && toFetchedKey(outcome.record);
      }),
    );
    return resolved.filter((fetched) => fetched !== undefined);
  }

  /** The token ranges that one pass reads, and the token at which the next pass starts. */
  #planPass(
    from: Token,
    partitionCount: number,
  ): {
    readonly rangesByPartition: ReadonlyMap<number, readonly TokenRange[]>;
    readonly end: Token | undefined;
  } {
    const { partitions } = this.#nodeContext.placement;
    const firstPartition = partitionOf(from, partitions);
    const remaining =
      this.#ranges?.filter(({ last }) => compareTokens(last, from) >= 0) ??
      Array.from({ length: Math.min(partitionCount + 1, partitions - firstPartition) }, (_, offset) =>
        merkleRange(merkleRoot(firstPartition + offset), partitions),
      );
    const ranges = remaining
      .slice(0, partitionCount)
      .map(({ first, last }) => ({ first: compareTokens(first, from) < 0 ? from : first, last }));
    return {
      rangesByPartition: Map.groupBy(ranges, ({ first }) => partitionOf(first, partitions)),
      end: remaining[partitionCount]?.first,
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

  #beginPass(partitions: readonly number[]): PassReplicas {
    const partitionsByReplica = this.#groupByReplica(partitions);
    const requests = new Map<NodeId, Promise<PartitionStates | undefined>>();
    const fetchStates = (replicaId: NodeId): Promise<PartitionStates | undefined> => {
      const states =
        requests.get(replicaId) ??
        this.#fetchPartitionStates(replicaId, partitionsByReplica.get(replicaId) ?? []);
      requests.set(replicaId, states);
      return states;
    };
    return { replicaIds: [...partitionsByReplica.keys()], fetchStates };
  }

  /** Requests the Merkle root hashes of a replica's partitions, and whether it is authoritative for them. */
  async #fetchPartitionStates(
    replicaId: NodeId,
    partitions: readonly number[],
  ): Promise<PartitionStates | undefined> {
    const reply = await this.#call(replicaId, {
      kind: 'partition-sums',
      timeoutMs: this.#timeoutMs,
      upToMs: undefined,
      partitions: partitions.map((partition) => ({ partition, floorMs: 0 })),
    });
    if (reply.kind !== 'partition-sums' || reply.states.length !== partitions.length) return undefined;
    return new Map(reply.states.map((state, index) => [partitions[index] ?? -1, state]));
  }

  /**
   * Queries the replicas of `partitions`, each about those that it owns. Resolves to the replies in order of arrival, or to undefined unless
   * R authoritative replicas of every partition have replied.
   */
  async #queryQuorums<Reply>(
    { replicaIds, fetchStates }: PassReplicas,
    partitions: readonly number[],
    query: (replicaId: NodeId, ownedPartitions: readonly number[]) => Promise<Reply | undefined>,
  ): Promise<readonly Reply[] | undefined> {
    const { placement } = this.#nodeContext;
    const ownedBy = (replicaId: NodeId): readonly number[] =>
      partitions.filter((partition) => currentReplicas(placement, partition).includes(replicaId));
    const owners = new Set(partitions.flatMap((partition) => currentReplicas(placement, partition)));
    type StatesAndReply = readonly [PartitionStates, Reply];
    const isEnough = (replies: ReadonlyMap<NodeId, StatesAndReply>): boolean =>
      this.#hasQuorums(partitions, new Map(Array.from(replies, ([id, [states]]) => [id, states])));
    const replies = await gatherReplies<StatesAndReply>(this.#nodeContext, {
      nodeIds: replicaIds.filter((replicaId) => owners.has(replicaId)),
      ask: async (replicaId) => {
        // The states come first: a reply counts only if the replica was already authoritative when it gave it.
        const states = await fetchStates(replicaId);
        const reply = states && (await query(replicaId, ownedBy(replicaId)));
        if (states !== undefined && reply !== undefined) return [states, reply];
        this.#failedReplicas.add(replicaId);
        return undefined;
      },
      isEnough,
      lateNodes: this.#lateReplicas,
    });
    return isEnough(replies) ? Array.from(replies.values(), ([, reply]) => reply) : undefined;
  }

  #hasQuorums(partitions: readonly number[], states: ReplicaStates): boolean {
    return partitions.every((partition) => this.#authoritativeReplicas(partition, states).length >= this.#r);
  }

  #authoritativeReplicas(partition: number, states: ReplicaStates): readonly NodeId[] {
    const replicaIds = currentReplicas(this.#nodeContext.placement, partition);
    return replicaIds.filter((replicaId) => states.get(replicaId)?.get(partition)?.authority === 'yes');
  }

  #findInSyncReplicas(partition: number, states: ReplicaStates): readonly NodeId[] | undefined {
    const localHash = states.get(this.#nodeContext.config.id)?.get(partition)?.hash;
    if (localHash === undefined) return undefined;
    const inSyncReplicas = this.#authoritativeReplicas(partition, states).filter((replicaId) =>
      equalHashes(states.get(replicaId)?.get(partition)?.hash ?? emptyRangeHash, localHash),
    );
    return inSyncReplicas.length >= this.#r ? inSyncReplicas : undefined;
  }

  /** Lists this node's tokens in the partitions where R replicas hold the same versions as this node; undefined if its store fails. */
  async #listLocal(
    quoratePartitions: readonly QuoratePartition[],
    limit: number,
  ): Promise<TokenPage | undefined> {
    const { placement } = this.#nodeContext;
    const inSyncReplicas = new Map(
      quoratePartitions.map(({ partition, inSyncReplicas: replicaIds }) => [partition, replicaIds]),
    );
    const ranges = quoratePartitions
      .filter(({ inSyncReplicas: replicaIds }) => replicaIds !== undefined)
      .flatMap((quorate) => quorate.ranges);
    // A store that has failed is not asked again, or the pass would be retried for ever.
    if (ranges.length === 0) return { tokens: [], next: undefined };
    const page = await this.#localResponder
      .listLiveTokens(ranges, limit, this.#filter)
      .catch(() => undefined);
    if (page === undefined) {
      this.#failedReplicas.add(this.#nodeContext.config.id);
      return undefined;
    }
    const { tokens, next } = page;
    const listedTokens = tokens.map((token) => ({
      token,
      replicaIds: inSyncReplicas.get(partitionOf(token, placement.partitions)) ?? [],
      hasSameVersion: true,
    }));
    return { tokens: listedTokens, next };
  }

  /** Lists the tokens below `endToken` in the partitions whose replicas differ; undefined if too few replicas reply. */
  async #listDivergent(
    replicas: PassReplicas,
    quoratePartitions: readonly QuoratePartition[],
    endToken: Token | undefined,
  ): Promise<TokenPage | undefined> {
    const divergent = quoratePartitions.filter(
      ({ inSyncReplicas, ranges }) =>
        inSyncReplicas === undefined &&
        ranges.some(({ first }) => endToken === undefined || compareTokens(first, endToken) < 0),
    );
    const partitions = divergent.map(({ partition }) => partition);
    if (partitions.length === 0) return { tokens: [], next: undefined };
    const timeoutMs = this.#timeoutMs;
    const filter = this.#filter;
    const listVersions = async (
      replicaId: NodeId,
      ownedPartitions: readonly number[],
    ): Promise<ReplicaListing | undefined> => {
      const ranges = divergent.flatMap((each) =>
        ownedPartitions.includes(each.partition) ? each.ranges : [],
      );
      const reply = await this.#call(
        replicaId,
        filter === undefined
          ? { kind: 'list-versions', timeoutMs, ranges }
          : { kind: 'list-filtered', timeoutMs, filter, ranges },
      );
      return reply.kind === 'versions'
        ? { replicaId, versions: reply.versions, next: reply.next }
        : undefined;
    };
    const listings = await this.#queryQuorums(replicas, partitions, listVersions);
    if (listings === undefined) return undefined;
    const next = listings.map((listing) => listing.next).reduce(minToken, undefined);
    return { tokens: [...mergeListings(listings)], next };
  }

  /** Fetches the keys of the listed tokens; undefined if too few replicas reply. */
  async #fetchKeys(
    replicas: PassReplicas,
    listedTokens: readonly ListedToken[],
  ): Promise<FetchedKeys | undefined> {
    const selfId = this.#nodeContext.config.id;
    const firstPass = await this.#readFrom(replicas, listedTokens, ({ replicaIds, hasSameVersion }) => {
      if (!hasSameVersion) return replicaIds;
      return replicaIds.includes(selfId) ? [selfId] : replicaIds.slice(0, 1);
    });
    if (firstPass === undefined) return undefined;
    // If no key was returned for a token, ask every replica that listed the token. The first replica may have failed to read its copy.
    const foundTokens = firstPass.keys.map(({ token }) => token).sort(compareTokens);
    let position = 0;
    const missingTokens = listedTokens.filter(({ token }) => {
      if (firstPass.next !== undefined && compareTokens(token, firstPass.next) >= 0) return false;
      while (compareTokens(foundTokens[position] ?? token, token) < 0) position++;
      const isFound =
        position < foundTokens.length && compareTokens(foundTokens[position] ?? token, token) === 0;
      return !isFound;
    });
    if (missingTokens.length === 0) return firstPass;
    const secondPass = await this.#readFrom(replicas, missingTokens, ({ replicaIds }) => replicaIds);
    return secondPass && joinFetched([firstPass, secondPass]);
  }

  async #readFrom(
    replicas: PassReplicas,
    listedTokens: readonly ListedToken[],
    chooseReplicas: (token: ListedToken) => readonly NodeId[],
  ): Promise<FetchedKeys | undefined> {
    const tokensByReplica = new Map<NodeId, Token[]>();
    for (const token of listedTokens) {
      for (const replicaId of chooseReplicas(token)) {
        const tokens = tokensByReplica.get(replicaId);
        if (tokens === undefined) tokensByReplica.set(replicaId, [token.token]);
        else tokens.push(token.token);
      }
    }
    const replies = await Promise.all(
      Array.from(tokensByReplica, ([replicaId, tokens]) => {
        const fetchListed = (): Promise<FetchedKeys | undefined> => this.#fetchTokens(replicaId, tokens);
        if (replicaId === this.#nodeContext.config.id) return fetchListed();
        return hedge(this.#nodeContext, [fetchListed, () => this.#fetchWithout(replicaId, replicas, tokens)]);
      }),
    );
    return replies.every((reply) => reply !== undefined) ? joinFetched(replies) : undefined;
  }

  /** Fetches tokens from R other replicas. One would not do: the late replica may be the only one that listed the newest version. */
  async #fetchWithout(
    lateId: NodeId,
    replicas: PassReplicas,
    tokens: readonly Token[],
  ): Promise<FetchedKeys | undefined> {
    this.#lateReplicas.add(lateId);
    const partitionOfToken = (token: Token): number =>
      partitionOf(token, this.#nodeContext.placement.partitions);
    const others = {
      ...replicas,
      replicaIds: replicas.replicaIds.filter((replicaId) => replicaId !== lateId),
    };
    const replies = await this.#queryQuorums(
      others,
      [...new Set(tokens.map(partitionOfToken))],
      (replicaId, owned) =>
        this.#fetchTokens(
          replicaId,
          tokens.filter((token) => owned.includes(partitionOfToken(token))),
        ),
    );
    return replies && joinFetched(replies);
  }

  async #fetchTokens(replicaId: NodeId, tokens: readonly Token[]): Promise<FetchedKeys | undefined> {
    const { checksum } = this.#nodeContext;
    const reply = await this.#call(replicaId, { kind: 'fetch-keys', timeoutMs: this.#timeoutMs, tokens });
    if (reply.kind !== 'keys') {
      this.#failedReplicas.add(replicaId);
      return undefined;
    }
    const keys = reply.records.filter((record) => verifyRecord(record, checksum)).map(toFetchedKey);
    return { keys: [...reply.keys, ...keys], next: reply.next };
  }

  #call(replicaId: NodeId, request: MerkleRequest): Promise<CallResult> {
    return callReplica(this.#nodeContext, this.#localResponder, replicaId, request);
  }
}

/** Joins several replies. Together they are complete only up to where the shortest ends. */
function joinFetched(replies: readonly FetchedKeys[]): FetchedKeys {
  const keys: FetchedKey[] = [];
  for (const reply of replies) appendAll(keys, reply.keys);
  return { keys, next: replies.map(({ next }) => next).reduce(minToken, undefined) };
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
function newestPerKey(keys: readonly FetchedKey[], next: Token | undefined): readonly FetchedKey[] {
  const newest: FetchedKey[] = [];
  for (const fetched of keys.toSorted((left, right) => compareTokens(left.token, right.token))) {
    const { key, token, fingerprint } = fetched;
    if (next !== undefined && compareTokens(token, next) >= 0) break;
    // Look for the key among those with the same token; token collisions are very rare.
    let index = newest.length - 1;
    while (index >= 0 && hasToken(newest[index], token) && !hasKey(newest[index], key)) index--;
    if (!hasToken(newest[index], token)) newest.push(fetched);
    else if (supersedes(fingerprint, newest[index]?.fingerprint)) newest[index] = fetched;
  }
  return newest;
}

/** Copies the key and the fingerprint, so that a listing does not keep the values in memory. */
function toFetchedKey(record: StoredRecord): FetchedKey {
  const { key, token, version } = record;
  const { dot, tombstone, expiresAtMs, checksum } = version;
  return { key: copyKey(key), token, fingerprint: { dot, tombstone, expiresAtMs, checksum }, record };
}

function hasToken(fetched: FetchedKey | undefined, token: Token): boolean {
  return fetched !== undefined && compareTokens(fetched.token, token) === 0;
}

function hasKey(fetched: FetchedKey | undefined, key: Uint8Array): boolean {
  return fetched !== undefined && equalBytes(fetched.key, key);
}

function minToken(left: Token | undefined, right: Token | undefined): Token | undefined {
  if (left === undefined || right === undefined) return left ?? right;
  return compareTokens(left, right) <= 0 ? left : right;
}
