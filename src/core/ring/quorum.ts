/**
 * Quorum arithmetic: decides when enough replicas of a key have replied.
 *
 * A key has two sets of owners (replicas). `before` holds the owners before the key's partition moves, and `after` holds the owners after
 * the move. Every quorum must be met in both sets (joint consensus: Ongaro and Ousterhout 2014, §6). If the partition is not moving, the
 * two sets are equal, so callers need no special case.
 *
 * Like Riak's `riak_kv_get_core`, these classes only count replies. They send no messages and set no timers; their callers decide which
 * node to contact next.
 *
 * A replica's reply is authoritative if the replica has lost no acknowledged write in the partition. Only then can its "not found" be
 * trusted. A fallback is a node that stands in for an unreachable owner in a sloppy quorum.
 */

import type { NodeId } from '../config.ts';
import { assert } from '../errors.ts';
import { compareVersions } from '../record/merge.ts';
import type { VersionDigest } from '../record/record.ts';

/** The nodes that must store a key or partition. */
export interface Holders {
  /** The union of `before` and `after`. */
  readonly owners: readonly NodeId[];
  readonly before: readonly NodeId[];
  readonly after: readonly NodeId[];
  /** Whether `before` and `after` differ. */
  readonly isMoving: boolean;
}

/** Combines the owners `before` and `after` a partition move. Omit `after` if the partition is not moving. */
export function jointOwners(before: readonly NodeId[], after = before): Holders {
  const added = after.filter((owner) => !before.includes(owner));
  const isMoving = added.length > 0 || after.length < before.length;
  return { owners: [...before, ...added], before, after, isMoving };
}

/**
 * Two node counts packed into one number: the count for `before` in the low 16 bits, and the count for `after` in the high 16. Adding or
 * subtracting such numbers updates both counts without allocating. This matters because replies are counted for every write.
 */
export type BothCounts = number;

export const [inBefore, inAfter, inBoth] = [1, 0x1_0000, 0x1_0001];

function countBefore(counts: BothCounts): number {
  return counts & 0xffff;
}

/** The smaller of the two counts. If it reaches the quorum, both sets have a quorum. */
function fewest(counts: BothCounts): number {
  return Math.min(counts & 0xffff, counts >>> 16);
}

/** A node's contribution to the counts: 1 for each set that contains it. If `strict` is false, a fallback counts in both sets. */
export function countsOf({ owners, before, after }: Holders, node: NodeId, strict = true): BothCounts {
  if (!strict && !owners.includes(node)) return inBoth;
  return (before.includes(node) ? inBefore : 0) + (after.includes(node) ? inAfter : 0);
}

/** Counts the owners that satisfy a predicate in each set, and returns the smaller count. */
export function fewestOwners({ before, after }: Holders, areSo: (owner: NodeId) => boolean): number {
  return Math.min(before.filter(areSo).length, after.filter(areSo).length);
}

/** Counts the replies to a batch of requests that are sent to the same owners. `index` is a request's position in the batch. */
export class OwnerTallies {
  readonly #required: number;
  /**
   * Acknowledgements per request. This is a plain array because allocating a typed array costs more than tallying a typical small batch.
   */
  readonly #agreed: BothCounts[];
  /** Outstanding replies per request. */
  readonly #open: BothCounts[];

  /** Assumes that each request is sent to all owners. A quorum is `required` acknowledgements from each set. */
  constructor({ before, after }: Holders, required: number, requests = 1) {
    this.#required = required;
    this.#agreed = new Array<number>(requests).fill(0);
    this.#open = new Array<number>(requests).fill(before.length * inBefore + after.length * inAfter);
  }

  /** The number of acknowledgements from `before` or from `after`, whichever is smaller. */
  agreed(index = 0): number {
    return fewest(this.#agreed[index] ?? 0);
  }

  /** Records that the request was sent to an additional node. `counts` is the node's result from `countsOf`. */
  ask(counts: BothCounts, index = 0): void {
    this.#open[index] = (this.#open[index] ?? 0) + counts;
  }

  /** Records a node's reply, or that the node will never reply. `counts` is the node's result from `countsOf`. */
  add(counts: BothCounts, isYes: boolean, index = 0): void {
    const [open = -1, agreed = 0] = [this.#open[index], this.#agreed[index]];
    assert(
      open >= counts && countBefore(open) >= countBefore(counts),
      'a reply must belong to an outstanding request',
    );
    this.#open[index] = open - counts;
    if (isYes) this.#agreed[index] = agreed + counts;
  }

  isMet(index = 0): boolean {
    return this.agreed(index) >= this.#required;
  }

  /** Whether the missing replies could still complete the quorum. */
  canBeMet(index = 0): boolean {
    return fewest((this.#agreed[index] ?? 0) + (this.#open[index] ?? 0)) >= this.#required;
  }

  /** Whether the outcome is decided: the quorum has been met, or can no longer be met. */
  isSettled(index = 0): boolean {
    return this.isMet(index) || !this.canBeMet(index);
  }

  /** Whether no replies are outstanding, so that `agreed` can no longer change. */
  isOver(index = 0): boolean {
    return this.#open[index] === 0;
  }
}

/**
 * One node's reply to a read. `isSure` is true if the reply is authoritative. `digest` is undefined if the node has no version of the key.
 */
export interface ReadAnswer {
  readonly from: NodeId;
  readonly isSure: boolean;
  readonly digest: VersionDigest | undefined;
}

/**
 * Tally of one read. It counts authoritative replies towards R, and tracks the newest version and the stale replicas.
 *
 * Only the owners in `before` are authoritative for earlier writes. But R of the owners in `after` must also hold the version that a read
 * returns. Otherwise a later read might not find that version.
 */
export class ReadTally {
  readonly required: number;
  readonly #holders: Holders;
  readonly #strict: boolean;
  readonly #answers = new Map<NodeId, ReadAnswer>();
  #newest: VersionDigest | undefined;

  /** If `strict` is true, replies from fallbacks do not count. */
  constructor(required: number, holders: Holders, strict: boolean) {
    this.required = required;
    this.#holders = holders;
    this.#strict = strict;
  }

  /** Number of authoritative replies. */
  get answered(): number {
    return countBefore(this.#count([...this.#answers.values()]));
  }

  get newest(): VersionDigest | undefined {
    return this.#newest;
  }

  /** Adds a reply, replacing any earlier reply from the same node. Returns whether the reply counts as authoritative. */
  add(answer: ReadAnswer): boolean {
    this.#answers.set(answer.from, answer);
    if (answer.digest !== undefined) this.expect(answer.digest);
    return countBefore(this.#count([answer])) > 0;
  }

  /**
   * Records a version as the newest if it is newer than all seen so far. The version may be the result of merging several replies, so it is
   * possible that no node stores it yet.
   */
  expect(joined: VersionDigest): void {
    if (this.#newest === undefined || compareVersions(joined, this.#newest) > 0) this.#newest = joined;
  }

  /**
   * Records that a replica has acknowledged a version. The replica now counts as holding that version, unless it had reported a newer one.
   */
  confirm(from: NodeId, version: VersionDigest): void {
    const held = this.#answers.get(from)?.digest;
    const isNewer = held !== undefined && compareVersions(held, version) > 0;
    this.add({ from, isSure: true, digest: isNewer ? held : version });
  }

  /**
   * Forgets a version that a replica refused because the version is older than the tombstone GC watermark. Replies with that version are
   * then treated as empty and non-authoritative.
   */
  discard(version: VersionDigest): void {
    this.#newest = undefined;
    for (const answer of this.#answers.values()) {
      const isPast = answer.digest !== undefined && compareVersions(answer.digest, version) === 0;
      this.add(isPast ? { from: answer.from, isSure: false, digest: undefined } : answer);
    }
  }

  get enough(): boolean {
    return this.answered >= this.required;
  }

  /** Number of authoritative replies with the newest version. If no node holds a version, all authoritative replies count. */
  get agreeing(): number {
    if (this.#newest === undefined) return this.answered;
    return fewest(this.#count([...this.#answers.values()].filter((answer) => this.#isNewest(answer))));
  }

  /** Nodes that replied with an older version, or with none. */
  laggards(): NodeId[] {
    return [...this.#answers.values()].filter((answer) => !this.#isNewest(answer)).map(({ from }) => from);
  }

  /** Counts replies per set. A non-authoritative reply still counts in `after`, because it shows which version the node holds. */
  #count(answers: readonly ReadAnswer[]): BothCounts {
    let sum = 0;
    for (const { from, isSure } of answers) {
      const counts = countsOf(this.#holders, from, this.#strict);
      sum += isSure ? counts : counts & inAfter;
    }
    return sum;
  }

  #isNewest(answer: ReadAnswer): boolean {
    if (this.#newest === undefined) return true;
    return answer.digest !== undefined && compareVersions(answer.digest, this.#newest) === 0;
  }
}
