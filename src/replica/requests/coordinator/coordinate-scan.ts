/**
 * Reads one page of a cluster-wide scan, which lists live keys in token order. Each partition is read from R authoritative replicas. A
 * replica is authoritative (it "vouches") if it has lost no acknowledged write in the partition.
 *
 * 1. Replicas return the Merkle root hashes ("sums") of many partitions in one reply. If R replicas return the same hash as this node, they
 *    hold the same versions, so this node lists the partition from its own store.
 * 2. For the other partitions, all replicas list their versions, and the page ends at the lowest token at which a list was cut off. Up to
 *    that token, every key whose write was acknowledged before the scan is in some list. The exception is a write that still has to reach
 *    the responding replicas through hinted handoff.
 * 3. A key's record is read from one replica if all replicas list the same version, and otherwise from every replica that lists the key.
 *
 * With a filter, the replicas list only the matching tokens, so the other keys are neither read nor sent.
 *
 * A scan transfers the values as well as the keys, so it is meant for operators and migrations, not for serving application requests.
 */

import type { NodeId } from '../../../core/config.ts';
import { equalBytes } from '../../../core/bytes/bytes.ts';
import type { KeyFilter } from '../../../core/keys/key-branch.ts';
import { levelFor } from '../../../core/ring/cluster-level.ts';
import { treeRange, treeRoot } from '../../../core/tree/hash-tree.ts';
import { replicaLimits } from '../../replica-limits.ts';
import { limits } from '../../../core/limits.ts';
import { copyOf } from '../../../core/record/key-bytes.ts';
import { supersedes } from '../../../core/record/merge.ts';
import { verifyRecord, type StoredRecord } from '../../../core/record/record.ts';
import { presentOwners } from '../../../core/ring/placement.ts';
import {
  compareTokens,
  partitionOf,
  tokenAfter,
  type Token,
  type TokenRange,
} from '../../../core/ring/token.ts';
import { emptySum, equalSums, type SummedVersion } from '../../../core/tree/version-sum.ts';
import type { PartitionState } from '../../../protocol/anti-entropy-messages.ts';
import type { NodeContext } from '../../node-context.ts';
import { readIntent } from '../../transactions/ledger-reads.ts';
import type { KeyEntry, ScanOutcome } from '../api/request-outcomes.ts';
import type { CallResult } from '../../peers/rpc/remote-calls.ts';
import type { TreeRequest, TreeResponder } from '../../repair/tree-responder.ts';

export interface ScanPageRequest {
  readonly from: Token;
  /** The maximum number of keys. A page may have fewer even if it is not the last. */
  readonly limit: number;
  readonly filter?: KeyFilter | undefined;
  readonly r: number;
  readonly timeoutMs: number;
}

/** A partition for which at least R authoritative replicas have replied. */
interface AnsweredPartition {
  readonly partition: number;
  /** The authoritative replicas that hold the same versions as this node; undefined if there are fewer than R. */
  readonly equals: readonly NodeId[] | undefined;
}

/** The versions that one replica lists. */
interface Listing {
  readonly owner: NodeId;
  readonly versions: readonly SummedVersion[];
  readonly next: Token | undefined;
}

/** A token for which some replica holds a version. */
interface HeldToken {
  readonly token: Token;
  readonly holders: readonly NodeId[];
  /** True if all holders have the same version. */
  readonly isEqual: boolean;
}

interface HeldTokens {
  readonly tokens: readonly HeldToken[];
  /** The first token that the list does not cover; undefined if it covers all requested ranges. */
  readonly next: Token | undefined;
}

interface ReadRecords {
  readonly records: readonly StoredRecord[];
  readonly next: Token | undefined;
}

type OwnerStates = ReadonlyMap<NodeId, ReadonlyMap<number, PartitionState>>;
/** Serves the scan requests that are addressed to this node, without an RPC. */
export type OwnShare = Pick<TreeResponder, 'answer' | 'listLiving'>;

/** Reads one page of a scan. Never rejects. */
export async function coordinateScan(
  nodeContext: NodeContext,
  own: OwnShare,
  request: ScanPageRequest,
): Promise<ScanOutcome> {
  const scan = new PageScan(nodeContext, own, request);
  const entries: KeyEntry[] = [];
  let from: Token | undefined = request.from;
  // A small page usually needs only a few partitions. If those do not fill the page, later iterations request the maximum number of
  // partitions.
  let partitions = Math.min(
    Math.max(request.limit, replicaLimits.scanPartitionsMin),
    limits.treeRangesPerRequest,
  );
  for (let passes = 0; passes < replicaLimits.scanPassesPerPage; passes++) {
    if (from === undefined || entries.length >= request.limit) break;
    const page: ScanOutcome = await scan.read({ from, partitions, limit: request.limit - entries.length });
    // On failure, return the keys found so far, if any. The next page starts at the failed partition, and reports the failure.
    if (page.kind === 'unavailable')
      return entries.length === 0 ? page : { kind: 'page', entries, next: from };
    entries.push(...page.entries);
    from = page.next;
    partitions = limits.treeRangesPerRequest;
  }
  return { kind: 'page', entries, next: from };
}

class PageScan {
  readonly #nodeContext: NodeContext;
  readonly #own: OwnShare;
  readonly #filter: KeyFilter | undefined;
  readonly #r: number;
  readonly #timeoutMs: number;
  /** Replicas that failed while this page was being read. Their earlier replies are ignored. */
  readonly #failed = new Set<NodeId>();

  constructor(nodeContext: NodeContext, own: OwnShare, request: ScanPageRequest) {
    this.#nodeContext = nodeContext;
    this.#own = own;
    this.#filter = request.filter;
    this.#r = request.r;
    this.#timeoutMs = request.timeoutMs;
  }

  /** Reads up to `limit` tokens from at most `partitions` partitions, starting at the token `from`. */
  async read(wanted: {
    readonly from: Token;
    readonly partitions: number;
    readonly limit: number;
  }): Promise<ScanOutcome> {
    const { from } = wanted;
    const { placement } = this.#nodeContext;
    const first = partitionOf(from, placement.partitions);
    const behind = Math.min(first + wanted.partitions, placement.partitions);
    const limit = Math.min(wanted.limit, limits.treeTokensPerRequest);
    const states = await this.#askStates(first, behind);
    const answered: AnsweredPartition[] = [];
    let next = tokenAfter(this.#rangeOf(behind - 1).last);
    for (let partition = first; partition < behind; partition++) {
      const vouching = this.#vouchingOwners(partition, states);
      if (vouching.length < this.#r) {
        if (partition === first) return this.#unavailable(partition, vouching.length);
        next = this.#rangeOf(partition).first;
        break;
      }
      answered.push({ partition, equals: this.#equalsOf(partition, vouching, states) });
    }
    const failedBefore = this.#failed.size;
    const own = await this.#listOwn(from, answered, limit);
    next = earlier(next, own.next);
    const others = await this.#listOthers(from, answered, next);
    next = earlier(next, others.next);
    let listed = [...own.tokens, ...others.tokens]
      .sort((left, right) => compareTokens(left.token, right.token))
      .filter(({ token }) => next === undefined || compareTokens(token, next) < 0);
    next = listed[limit]?.token ?? next;
    listed = listed.slice(0, limit);
    const read = await this.#readAll(listed);
    if (this.#failed.size > failedBefore) return await this.read(wanted);
    next = earlier(next, read.next);
    const held = await this.#withoutIntents(merged(read.records, next));
    return { kind: 'page', entries: held.map(entryOf), next };
  }

  /**
   * Replaces each write intent (the provisional version of a transaction) with the key's actual value: the new value if the transaction
   * committed, and otherwise the old value.
   */
  async #withoutIntents(records: readonly StoredRecord[]): Promise<readonly StoredRecord[]> {
    if (!records.some(({ isIntent }) => isIntent)) return records;
    const deadlineMs = this.#nodeContext.clock.monotonicNow() + this.#timeoutMs;
    const answered = { kind: 'missing', digest: undefined, answered: this.#r, required: this.#r } as const;
    const shown = await Promise.all(
      records.map(async (record) => {
        if (!record.isIntent) return record;
        const read = await readIntent(this.#nodeContext, answered, record, deadlineMs);
        // A key whose transaction record is unavailable is still listed, because it may exist.
        return read.kind === 'unavailable' ? record : read.record;
      }),
    );
    return shown.flatMap((record) => record ?? []);
  }

  #rangeOf(partition: number): TokenRange {
    return treeRange(treeRoot(partition), this.#nodeContext.placement.partitions);
  }

  /** The token range of a partition, excluding the tokens below `from`. */
  #restOf(partition: number, from: Token): TokenRange {
    const { first, last } = this.#rangeOf(partition);
    return { first: compareTokens(first, from) < 0 ? from : first, last };
  }

  #unavailable(partition: number, answered: number): ScanOutcome {
    return {
      kind: 'unavailable',
      code: 'QUORUM_NOT_MET',
      answered,
      required: this.#r,
      message: `${answered} of the required ${this.#r} replicas of partition ${partition} answered the scan. Try again when more nodes are up.`,
    };
  }

  /** Maps each live replica to the subset of `partitions` that it owns. */
  #shares(partitions: Iterable<number>): ReadonlyMap<NodeId, readonly number[]> {
    const { placement, isUp } = this.#nodeContext;
    const shares = new Map<NodeId, number[]>();
    for (const partition of partitions) {
      for (const owner of presentOwners(placement, partition)) {
        if (!isUp(owner) || this.#failed.has(owner)) continue;
        const share = shares.get(owner);
        if (share === undefined) shares.set(owner, [partition]);
        else share.push(partition);
      }
    }
    return shares;
  }

  /**
   * Requests the Merkle root hashes of the partitions from `first` (inclusive) to `behind` (exclusive). Omits replicas that don't reply.
   */
  async #askStates(first: number, behind: number): Promise<OwnerStates> {
    const timeoutMs = this.#timeoutMs;
    const partitions = Array.from({ length: behind - first }, (_, index) => first + index);
    const states = new Map<NodeId, ReadonlyMap<number, PartitionState>>();
    const ask = async ([owner, share]: readonly [NodeId, readonly number[]]): Promise<void> => {
      const asked = share.map((partition) => ({ partition, floorMs: 0 }));
      const reply = await this.#ask(owner, {
        kind: 'partition-sums',
        timeoutMs,
        upToMs: undefined,
        partitions: asked,
      });
      if (reply.kind !== 'partition-sums' || reply.states.length !== share.length) return;
      states.set(owner, new Map(reply.states.map((state, index) => [share[index] ?? -1, state])));
    };
    await Promise.all([...this.#shares(partitions)].map(ask));
    return states;
  }

  /** The authoritative replicas of a partition: they still hold every write that they acknowledged in it. */
  #vouchingOwners(partition: number, states: OwnerStates): readonly NodeId[] {
    const owners = presentOwners(this.#nodeContext.placement, partition);
    return owners.filter((owner) => states.get(owner)?.get(partition)?.vouched === 'yes');
  }

  #equalsOf(
    partition: number,
    vouching: readonly NodeId[],
    states: OwnerStates,
  ): readonly NodeId[] | undefined {
    const own = states.get(this.#nodeContext.config.id)?.get(partition)?.sum;
    if (own === undefined) return undefined;
    const equals = vouching.filter((owner) =>
      equalSums(states.get(owner)?.get(partition)?.sum ?? emptySum, own),
    );
    return equals.length >= this.#r ? equals : undefined;
  }

  /** Lists this node's tokens in the partitions where R replicas hold the same versions as this node. */
  async #listOwn(from: Token, answered: readonly AnsweredPartition[], limit: number): Promise<HeldTokens> {
    const { placement } = this.#nodeContext;
    const equals = new Map(answered.map(({ partition, equals: owners }) => [partition, owners]));
    const ranges = answered
      .filter(({ equals: owners }) => owners !== undefined)
      .map(({ partition }) => this.#restOf(partition, from));
    const { tokens, next } = await this.#own.listLiving(ranges, limit, this.#filter).catch(() => {
      this.#failed.add(this.#nodeContext.config.id);
      return { tokens: [], next: undefined };
    });
    const held = tokens.map((token) => ({
      token,
      holders: equals.get(partitionOf(token, placement.partitions)) ?? [],
      isEqual: true,
    }));
    return { tokens: held, next };
  }

  /** Lists the tokens below `before` in the partitions whose replicas differ, by querying every live replica. */
  async #listOthers(
    from: Token,
    answered: readonly AnsweredPartition[],
    before: Token | undefined,
  ): Promise<HeldTokens> {
    const partitions = answered
      .filter(({ equals }) => equals === undefined)
      .map(({ partition }) => partition)
      .filter(
        (partition) => before === undefined || compareTokens(this.#restOf(partition, from).first, before) < 0,
      );
    const timeoutMs = this.#timeoutMs;
    const filter = this.#nodeContext.placement.level >= levelFor.keyFilters ? this.#filter : undefined;
    const ask = async ([owner, share]: readonly [NodeId, readonly number[]]): Promise<Listing> => {
      const ranges = share.map((partition) => this.#restOf(partition, from));
      const reply = await this.#ask(
        owner,
        filter === undefined
          ? { kind: 'list-versions', timeoutMs, ranges }
          : { kind: 'list-filtered', timeoutMs, filter, ranges },
      );
      if (reply.kind === 'versions') return { owner, versions: reply.versions, next: reply.next };
      this.#failed.add(owner);
      return { owner, versions: [], next: undefined };
    };
    const listings = await Promise.all([...this.#shares(partitions)].map(ask));
    const next = listings.map((listing) => listing.next).reduce(earlier, undefined);
    return { tokens: [...heldTokens(listings)], next };
  }

  /** Fetches the records for the listed tokens. */
  async #readAll(held: readonly HeldToken[]): Promise<ReadRecords> {
    const self = this.#nodeContext.config.id;
    const once = await this.#readFrom(held, ({ holders, isEqual }) => {
      if (!isEqual) return holders;
      return holders.includes(self) ? [self] : holders.slice(0, 1);
    });
    // If no record was returned for a token, ask every replica that listed the token. The first replica may have failed to read its copy.
    const found = once.records.map(({ token }) => token).sort(compareTokens);
    let position = 0;
    const missing = held.filter(({ token }) => {
      if (once.next !== undefined && compareTokens(token, once.next) >= 0) return false;
      while (compareTokens(found[position] ?? token, token) < 0) position++;
      const isFound = position < found.length && compareTokens(found[position] ?? token, token) === 0;
      return !isFound;
    });
    if (missing.length === 0) return once;
    const again = await this.#readFrom(missing, ({ holders }) => holders);
    return { records: [...once.records, ...again.records], next: earlier(once.next, again.next) };
  }

  async #readFrom(
    held: readonly HeldToken[],
    askedOf: (token: HeldToken) => readonly NodeId[],
  ): Promise<ReadRecords> {
    const wanted = new Map<NodeId, Token[]>();
    for (const token of held) {
      for (const owner of askedOf(token)) {
        const tokens = wanted.get(owner);
        if (tokens === undefined) wanted.set(owner, [token.token]);
        else tokens.push(token.token);
      }
    }
    const records: StoredRecord[] = [];
    let next: Token | undefined;
    const timeoutMs = this.#timeoutMs;
    const ask = async ([owner, tokens]: readonly [NodeId, readonly Token[]]): Promise<void> => {
      const reply = await this.#ask(owner, { kind: 'fetch-tokens', timeoutMs, tokens });
      if (reply.kind !== 'records') {
        this.#failed.add(owner);
        return;
      }
      next = earlier(next, reply.next);
      for (const record of reply.records) {
        if (verifyRecord(record, this.#nodeContext.checksum)) records.push(record);
      }
    };
    await Promise.all([...wanted].map(ask));
    return { records, next };
  }

  #ask(owner: NodeId, request: TreeRequest): Promise<CallResult> {
    const { calls, config } = this.#nodeContext;
    if (owner === config.id) {
      // A scan treats a failing store like a replica that does not reply.
      return this.#own.answer(request).catch(() => ({ kind: 'unreachable' }) as const);
    }
    return calls.askOne(owner, request, request.timeoutMs);
  }
}

/** Merges the replicas' version lists into one sequence of tokens, in token order. */
function* heldTokens(listings: readonly Listing[]): Generator<HeldToken> {
  const positions = listings.map(() => 0);
  for (;;) {
    const heads = listings.map(({ versions }, index) => versions[positions[index] ?? 0]?.token);
    const token = heads.reduce(earlier, undefined);
    if (token === undefined) return;
    const holders: NodeId[] = [];
    const lists = new Set<string>();
    for (const [index, { owner, versions }] of listings.entries()) {
      let position = positions[index] ?? 0;
      let list = '';
      for (; ; position++) {
        const version = versions[position];
        if (version === undefined || compareTokens(version.token, token) !== 0) break;
        list += `${version.wallMs} ${version.counter} ${version.checksum} `;
      }
      positions[index] = position;
      if (list === '') continue;
      holders.push(owner);
      lists.add(list);
    }
    yield { token, holders, isEqual: lists.size === 1 };
  }
}

/** The newest version of each key whose token is below `next`. */
function merged(records: readonly StoredRecord[], next: Token | undefined): readonly StoredRecord[] {
  const newest: StoredRecord[] = [];
  for (const record of records.toSorted((left, right) => compareTokens(left.token, right.token))) {
    if (next !== undefined && compareTokens(record.token, next) >= 0) break;
    // Look for the key among records with the same token; token collisions are very rare.
    let same = newest.length - 1;
    while (same >= 0 && isOfToken(newest[same], record.token) && !isOfKey(newest[same], record.key)) same--;
    if (!isOfToken(newest[same], record.token)) newest.push(record);
    else if (supersedes(record.version, newest[same]?.version)) newest[same] = record;
  }
  return newest;
}

/** Copies the key and the digest, so that a listing does not keep the values in memory. */
function entryOf({ key, version: { dot, tombstone, expiresAtMs, checksum } }: StoredRecord): KeyEntry {
  return { key: copyOf(key), digest: { dot, tombstone, expiresAtMs, checksum } };
}

function isOfToken(record: StoredRecord | undefined, token: Token): boolean {
  return record !== undefined && compareTokens(record.token, token) === 0;
}

function isOfKey(record: StoredRecord | undefined, key: Uint8Array): boolean {
  return record !== undefined && equalBytes(record.key, key);
}

function earlier(left: Token | undefined, right: Token | undefined): Token | undefined {
  if (left === undefined || right === undefined) return left ?? right;
  return compareTokens(left, right) <= 0 ? left : right;
}
