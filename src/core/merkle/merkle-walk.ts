/**
 * The Merkle tree walk of anti-entropy: finds the records that a peer holds and this node lacks (DeCandia et al. 2007, §4.7).
 *
 * The walk is a pure state machine, without I/O or timers. It starts at the tree roots of the given partitions and descends where the
 * Merkle hashes differ. In a token range with few record versions, it compares the two replicas' lists of versions. In a range
 * where this node holds almost nothing, it fetches everything. One request is in flight at a time: `next` returns it, and one of the `on…`
 * methods handles the reply.
 *
 * Repair only pulls: the peer runs its own walk to find the records that it lacks. Every reply, even an incorrect one, shrinks the
 * remaining tree, so a walk always terminates.
 */

import { appendAll } from '../append.ts';
import { assert } from '../errors.ts';
import { merkleChildren, merkleRange, merkleRoot, type MerkleNode } from './merkle-tree.ts';
import { limits } from '../limits.ts';
import { compareTokens, type Token, type TokenRange } from '../ring/token.ts';
import { findTokensToFetch } from '../record/version-difference.ts';
import { equalHashes, type HashedVersion, type RangeHash } from './range-hash.ts';

/**
 * If either side has at most this many versions in a range, version lists are compared instead of the children's hashes. A list of 64
 * versions takes 1.3 KB, and the hashes take 0.5 KB.
 */
const listedVersionsMax = 64;
/**
 * If the peer's version count in a range is at least this multiple of the local count, fetching all of the peer's records is cheaper than
 * comparing version lists.
 */
const fetchAllRatio = 8;
/**
 * If the local version count in a range is at least this multiple of the peer's count, looking up the peer's tokens is cheaper than listing
 * all local versions.
 */
const lookupRatio = 4;

export type WalkRequest =
  /** Get the hash of each range from both replicas. In every kind of request, the ranges are disjoint and in ascending order. */
  | { readonly kind: 'hashes'; readonly ranges: readonly TokenRange[] }
  /** List the versions on both replicas. If `sparse` is set, this node lists only versions whose tokens are in the peer's list. */
  | { readonly kind: 'versions'; readonly ranges: readonly TokenRange[]; readonly sparse: boolean }
  /** Fetch all of the peer's records in a range. */
  | { readonly kind: 'range'; readonly range: TokenRange }
  /** Fetch the peer's records with these tokens. */
  | { readonly kind: 'tokens'; readonly tokens: readonly Token[] };

export class MerkleWalk {
  readonly #partitionCount: number;
  readonly #upToMs: number;
  /** Tree nodes whose hashes have not been compared yet. */
  readonly #pendingNodes: MerkleNode[];
  readonly #rangesToFetch: TokenRange[] = [];
  readonly #rangesToList: TokenRange[] = [];
  /** Ranges in which the peer holds almost nothing. */
  readonly #sparseRangesToList: TokenRange[] = [];
  readonly #tokensToFetch: Token[] = [];
  #requestedNodes: readonly MerkleNode[] = [];
  readonly #divergentPartitions: number[] = [];

  /** `partitionCount` is the number of partitions in the cluster. Versions later than `upToMs` are ignored. */
  constructor(options: {
    readonly rootPartitions: readonly number[];
    readonly partitionCount: number;
    readonly upToMs: number;
  }) {
    this.#partitionCount = options.partitionCount;
    this.#upToMs = options.upToMs;
    this.#pendingNodes = options.rootPartitions.map(merkleRoot);
  }

  /** The partitions in which the two replicas differ, regardless of which replica is behind. Only versions up to `upToMs` are compared. */
  get divergentPartitions(): readonly number[] {
    return this.#divergentPartitions;
  }

  /** Returns the next request; undefined once the walk is complete. */
  next(): WalkRequest | undefined {
    if (this.#tokensToFetch.length >= limits.merkleTokensPerRequest) return this.#requestTokens();
    const range = this.#rangesToFetch.shift();
    if (range !== undefined) return { kind: 'range', range };
    for (const queue of [this.#rangesToList, this.#sparseRangesToList]) {
      if (queue.length >= limits.merkleRangesPerRequest) return this.#requestVersions(queue);
    }
    if (this.#pendingNodes.length > 0) return this.#requestHashes();
    for (const queue of [this.#rangesToList, this.#sparseRangesToList]) {
      if (queue.length > 0) return this.#requestVersions(queue);
    }
    return this.#tokensToFetch.length > 0 ? this.#requestTokens() : undefined;
  }

  onHashes(local: readonly RangeHash[], remote: readonly RangeHash[]): void {
    const requested = this.#requestedNodes;
    assert(
      local.length === requested.length && remote.length === requested.length,
      'expected one hash for each requested range',
    );
    requested.forEach((node, index) => {
      const [localHash, remoteHash] = [local[index], remote[index]];
      if (localHash !== undefined && remoteHash !== undefined) this.#compare(node, localHash, remoteHash);
    });
  }

  /** Handles the version lists of both replicas. `rest` holds the ranges that the reply did not cover; they are requested again. */
  onVersions(lists: {
    readonly local: readonly HashedVersion[];
    readonly remote: readonly HashedVersion[];
    readonly rest: readonly TokenRange[];
    readonly sparse: boolean;
  }): void {
    (lists.sparse ? this.#sparseRangesToList : this.#rangesToList).push(...lists.rest);
    const tokens = findTokensToFetch({ ...lists, upToMs: this.#upToMs });
    appendAll(this.#tokensToFetch, tokens);
  }

  /** Requeues the range or tokens that a partial fetch did not cover. */
  onFetched(rest: { readonly range?: TokenRange | undefined; readonly tokens?: readonly Token[] }): void {
    if (rest.range !== undefined) this.#rangesToFetch.unshift(rest.range);
    if (rest.tokens !== undefined) appendAll(this.#tokensToFetch, rest.tokens);
  }

  #compare(node: MerkleNode, local: RangeHash, remote: RangeHash): void {
    if (equalHashes(local, remote)) return;
    if (node.depth === 0) this.#divergentPartitions.push(node.partition);
    if (remote.count === 0) return;
    const range = merkleRange(node, this.#partitionCount);
    if (local.count * fetchAllRatio <= remote.count) {
      this.#rangesToFetch.push(range);
      return;
    }
    const children = merkleChildren(node);
    if (Math.min(local.count, remote.count) <= listedVersionsMax || children.length === 0) {
      (remote.count * lookupRatio <= local.count ? this.#sparseRangesToList : this.#rangesToList).push(range);
    } else {
      this.#pendingNodes.push(...children);
    }
  }

  /** Requests the hashes of the most recently found tree nodes. This depth-first order keeps the queue short. */
  #requestHashes(): WalkRequest {
    const requested = this.#pendingNodes
      .splice(-limits.merkleRangesPerRequest)
      .map((node) => ({ node, range: merkleRange(node, this.#partitionCount) }))
      .sort((left, right) => compareTokens(left.range.first, right.range.first));
    this.#requestedNodes = requested.map(({ node }) => node);
    return { kind: 'hashes', ranges: requested.map(({ range }) => range) };
  }

  #requestVersions(queue: TokenRange[]): WalkRequest {
    queue.sort((left, right) => compareTokens(left.first, right.first));
    const ranges = queue.splice(0, limits.merkleRangesPerRequest);
    return { kind: 'versions', ranges, sparse: queue === this.#sparseRangesToList };
  }

  #requestTokens(): WalkRequest {
    this.#tokensToFetch.sort(compareTokens);
    return { kind: 'tokens', tokens: this.#tokensToFetch.splice(0, limits.merkleTokensPerRequest) };
  }
}

/**
 * Splits ranges at `splitToken`: `before` covers the smaller tokens, and `from` covers the rest. If `splitToken` is undefined, all ranges go into
 * `before`.
 */
export function splitRanges(
  ranges: readonly TokenRange[],
  splitToken: Token | undefined,
): { readonly before: readonly TokenRange[]; readonly from: readonly TokenRange[] } {
  if (splitToken === undefined) return { before: ranges, from: [] };
  const before: TokenRange[] = [];
  const from: TokenRange[] = [];
  for (const range of ranges) {
    if (compareTokens(range.last, splitToken) < 0) before.push(range);
    else if (compareTokens(range.first, splitToken) >= 0) from.push(range);
    else {
      before.push({ first: range.first, last: previousToken(splitToken) });
      from.push({ first: splitToken, last: range.last });
    }
  }
  return { before, from };
}

/** Returns the predecessor of `token`, which must not be zero. */
function previousToken(token: Token): Token {
  return token.low > 0
    ? { high: token.high, low: token.low - 1 }
    : { high: token.high - 1, low: 0xffff_ffff };
}
