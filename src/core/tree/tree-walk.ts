/**
 * The Merkle tree walk of anti-entropy: finds the records that a peer holds and this node lacks (DeCandia et al. 2007, §4.7).
 *
 * The walk is a pure state machine, without I/O or timers. It starts at the tree roots of the given partitions and descends where the
 * Merkle hashes (`sums`) differ. In a token range with few record versions, it compares the two replicas' lists of versions. In a range
 * where this node holds almost nothing, it fetches everything. One request is in flight at a time: `next` returns it, and one of the `on…`
 * methods handles the reply.
 *
 * Repair only pulls: the peer runs its own walk to find the records that it lacks. Every reply, even an incorrect one, shrinks the
 * remaining tree, so a walk always terminates.
 */

import { assert } from '../errors.ts';
import { treeChildren, treeRange, treeRoot, type TreeNode } from './hash-tree.ts';
import { limits } from '../limits.ts';
import { compareTokens, type Token, type TokenRange } from '../ring/token.ts';
import { tokensToFetch } from '../record/version-difference.ts';
import { equalSums, type SummedVersion, type VersionSum } from './version-sum.ts';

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
const lookUpRatio = 4;

export type WalkQuestion =
  /** Get the hash of each range from both replicas. In every kind of request, the ranges are disjoint and in ascending order. */
  | { readonly kind: 'sums'; readonly ranges: readonly TokenRange[] }
  /** List the versions on both replicas. If `sparse` is set, this node lists only versions whose tokens are in the peer's list. */
  | { readonly kind: 'versions'; readonly ranges: readonly TokenRange[]; readonly sparse: boolean }
  /** Fetch all of the peer's records in a range. */
  | { readonly kind: 'range'; readonly range: TokenRange }
  /** Fetch the peer's records with these tokens. */
  | { readonly kind: 'tokens'; readonly tokens: readonly Token[] };

export class TreeWalk {
  readonly #partitions: number;
  readonly #upToMs: number;
  /** Tree nodes whose hashes have not been compared yet. */
  readonly #nodes: TreeNode[];
  readonly #ranges: TokenRange[] = [];
  readonly #lists: TokenRange[] = [];
  /** Ranges in which the peer holds almost nothing. */
  readonly #sparseLists: TokenRange[] = [];
  readonly #tokens: Token[] = [];
  #asked: readonly TreeNode[] = [];
  readonly #differentRoots: number[] = [];

  /** `partitions` is the number of partitions in the cluster. Versions later than `upToMs` are ignored. */
  constructor(options: {
    readonly roots: readonly number[];
    readonly partitions: number;
    readonly upToMs: number;
  }) {
    this.#partitions = options.partitions;
    this.#upToMs = options.upToMs;
    this.#nodes = options.roots.map(treeRoot);
  }

  /** The partitions in which the two replicas differ, regardless of which replica is behind. Only versions up to `upToMs` are compared. */
  get differentRoots(): readonly number[] {
    return this.#differentRoots;
  }

  /** Returns the next request; undefined once the walk is complete. */
  next(): WalkQuestion | undefined {
    if (this.#tokens.length >= limits.treeTokensPerRequest) return this.#askTokens();
    const range = this.#ranges.shift();
    if (range !== undefined) return { kind: 'range', range };
    for (const lists of [this.#lists, this.#sparseLists]) {
      if (lists.length >= limits.treeRangesPerRequest) return this.#askVersions(lists);
    }
    if (this.#nodes.length > 0) return this.#askSums();
    for (const lists of [this.#lists, this.#sparseLists]) {
      if (lists.length > 0) return this.#askVersions(lists);
    }
    return this.#tokens.length > 0 ? this.#askTokens() : undefined;
  }

  onSums(own: readonly VersionSum[], theirs: readonly VersionSum[]): void {
    const asked = this.#asked;
    assert(
      own.length === asked.length && theirs.length === asked.length,
      'expected one hash for each requested range',
    );
    asked.forEach((node, index) => {
      const [ownSum, theirSum] = [own[index], theirs[index]];
      if (ownSum !== undefined && theirSum !== undefined) this.#compare(node, ownSum, theirSum);
    });
  }

  /** Handles the version lists of both replicas. `rest` holds the ranges that the reply did not cover; they are requested again. */
  onVersions(lists: {
    readonly own: readonly SummedVersion[];
    readonly theirs: readonly SummedVersion[];
    readonly rest: readonly TokenRange[];
    readonly sparse: boolean;
  }): void {
    (lists.sparse ? this.#sparseLists : this.#lists).push(...lists.rest);
    const tokens = tokensToFetch({ ...lists, upToMs: this.#upToMs });
    this.#tokens.push(...tokens);
  }

  /** Requeues the range or tokens that a partial fetch did not cover. */
  onFetched(rest: { readonly range?: TokenRange | undefined; readonly tokens?: readonly Token[] }): void {
    if (rest.range !== undefined) this.#ranges.unshift(rest.range);
    if (rest.tokens !== undefined) this.#tokens.push(...rest.tokens);
  }

  #compare(node: TreeNode, own: VersionSum, theirs: VersionSum): void {
    if (equalSums(own, theirs)) return;
    if (node.depth === 0) this.#differentRoots.push(node.partition);
    if (theirs.count === 0) return;
    const range = treeRange(node, this.#partitions);
    if (own.count * fetchAllRatio <= theirs.count) {
      this.#ranges.push(range);
      return;
    }
    const children = treeChildren(node);
    if (Math.min(own.count, theirs.count) <= listedVersionsMax || children.length === 0) {
      (theirs.count * lookUpRatio <= own.count ? this.#sparseLists : this.#lists).push(range);
    } else {
      this.#nodes.push(...children);
    }
  }

  /** Requests the hashes of the most recently found tree nodes. This depth-first order keeps the queue short. */
  #askSums(): WalkQuestion {
    const asked = this.#nodes
      .splice(-limits.treeRangesPerRequest)
      .map((node) => ({ node, range: treeRange(node, this.#partitions) }))
      .sort((left, right) => compareTokens(left.range.first, right.range.first));
    this.#asked = asked.map(({ node }) => node);
    return { kind: 'sums', ranges: asked.map(({ range }) => range) };
  }

  #askVersions(lists: TokenRange[]): WalkQuestion {
    lists.sort((left, right) => compareTokens(left.first, right.first));
    const ranges = lists.splice(0, limits.treeRangesPerRequest);
    return { kind: 'versions', ranges, sparse: lists === this.#sparseLists };
  }

  #askTokens(): WalkQuestion {
    this.#tokens.sort(compareTokens);
    return { kind: 'tokens', tokens: this.#tokens.splice(0, limits.treeTokensPerRequest) };
  }
}

/**
 * Splits ranges at the token `at`: `before` covers the smaller tokens, and `from` covers the rest. If `at` is undefined, all ranges go into
 * `before`.
 */
export function splitRanges(
  ranges: readonly TokenRange[],
  at: Token | undefined,
): { readonly before: readonly TokenRange[]; readonly from: readonly TokenRange[] } {
  if (at === undefined) return { before: ranges, from: [] };
  const before: TokenRange[] = [];
  const from: TokenRange[] = [];
  for (const range of ranges) {
    if (compareTokens(range.last, at) < 0) before.push(range);
    else if (compareTokens(range.first, at) >= 0) from.push(range);
    else {
      before.push({ first: range.first, last: tokenBefore(at) });
      from.push({ first: at, last: range.last });
    }
  }
  return { before, from };
}

/** Returns the predecessor of `token`, which must not be zero. */
function tokenBefore(token: Token): Token {
  return token.low > 0
    ? { high: token.high, low: token.low - 1 }
    : { high: token.high - 1, low: 0xffff_ffff };
}
