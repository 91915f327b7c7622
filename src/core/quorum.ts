/**
 * Quorum arithmetic: decides when enough replicas of a key have replied.
 *
 * A key has two sets of owners (replicas): those `before` its partition moves, and those `after`. Every quorum must be met in both
 * sets
 * (joint consensus: Ongaro and Ousterhout 2014, §6). While nothing moves the two sets are equal, so callers need no other case.
 *
 * These are pure tallies, without messages and timers, like Riak's `riak_kv_get_core`. Their callers decide which node to ask next.
 *
 * A replica vouches for a partition if it has lost no acknowledged write there, so that its "not found" can be trusted. A fallback is
 * a node that stands in for an unreachable owner in a sloppy quorum.
 */

import type { NodeId } from './config.ts';
import { compareVersions } from './record/merge.ts';
import type { VersionDigest } from './record/record.ts';

/** The nodes that must hold some records. */
export interface Holders {
  /** The owners of both sets. */
  readonly owners: readonly NodeId[];
  readonly before: readonly NodeId[];
  readonly after: readonly NodeId[];
  /** Whether the sets differ. */
  readonly isMoving: boolean;
}

/** The owners `before` and `after` a move; without `after`, nothing moves. */
export function jointOwners(before: readonly NodeId[], after = before): Holders {
  const added = after.filter((owner) => !before.includes(owner));
  const isMoving = added.length > 0 || after.length < before.length;
  return { owners: [...before, ...added], before, after, isMoving };
}

/**
 * Two node counts packed into one number: the set `before` in the low 16 bits, and `after` in the high 16. Adding or subtracting
 * such numbers updates both counts without allocating, which matters because every write counts its replies.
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

/** The sets in which a node counts. Unless `strict`, a fallback counts in both sets. */
export function countsOf({ owners, before, after }: Holders, node: NodeId, strict = true): BothCounts {
  if (!strict && !owners.includes(node)) return inBoth;
  return (before.includes(node) ? inBefore : 0) + (after.includes(node) ? inAfter : 0);
}

/** The number of owners that meet a condition, in the set where fewer owners meet it. */
export function fewestOwners({ before, after }: Holders, areSo: (owner: NodeId) => boolean): number {
  return Math.min(before.filter(areSo).length, after.filter(areSo).length);
}

/** Tallies of requests that are sent to the same owners together. `index` is the position of a request. */
export class OwnerTallies {
  readonly #required: number;
  /** Plain lists, since making a typed array costs more than counting a usual, short batch. */
  readonly #agreed: BothCounts[];
  /** Nodes that have not replied yet. */
  readonly #open: BothCounts[];

  /** All owners are asked, and `required` of each set must acknowledge. */
  constructor({ before, after }: Holders, required: number, requests = 1) {
    this.#required = required;
    this.#agreed = new Array<number>(requests).fill(0);
    this.#open = new Array<number>(requests).fill(before.length * inBefore + after.length * inAfter);
  }

  /** The number of acknowledgements, in the set that has fewer. */
  agreed(index = 0): number {
    return fewest(this.#agreed[index] ?? 0);
  }

  /** Adds a further node that was asked; `counts` are its sets. */
  ask(counts: BothCounts, index = 0): void {
    this.#open[index] = (this.#open[index] ?? 0) + counts;
  }

  /** Adds a node's reply, or notes that it will never reply; `counts` are its sets. */
  add(counts: BothCounts, isYes: boolean, index = 0): void {
    this.#open[index] = (this.#open[index] ?? 0) - counts;
    if (isYes) this.#agreed[index] = (this.#agreed[index] ?? 0) + counts;
  }

  isMet(index = 0): boolean {
    return this.agreed(index) >= this.#required;
  }

  /** Whether the missing replies could still complete the quorum. */
  canBeMet(index = 0): boolean {
    return fewest((this.#agreed[index] ?? 0) + (this.#open[index] ?? 0)) >= this.#required;
  }

  /** Whether `isMet` is final. */
  isSettled(index = 0): boolean {
    return this.isMet(index) || !this.canBeMet(index);
  }

  /** Whether all nodes have replied, so that `agreed` is final too. */
  isOver(index = 0): boolean {
    return this.#open[index] === 0;
  }
}

/** One node's reply to a read. `isSure`: the node vouches for it. `digest` is undefined if the node holds nothing. */
export interface ReadAnswer {
  readonly from: NodeId;
  readonly isSure: boolean;
  readonly digest: VersionDigest | undefined;
}

/**
 * Tally of one read: R vouched replies, the newest version among them, and the nodes that lag.
 *
 * Only the owners `before` can vouch for earlier writes. But R of the owners `after` must also hold the version that a read returns,
 * or a later read might not find it.
 */
export class ReadTally {
  readonly required: number;
  readonly #holders: Holders;
  readonly #strict: boolean;
  readonly #answers = new Map<NodeId, ReadAnswer>();
  #newest: VersionDigest | undefined;

  /** `strict`: only owners count. */
  constructor(required: number, holders: Holders, strict: boolean) {
    this.required = required;
    this.#holders = holders;
    this.#strict = strict;
  }

  /** Number of vouched replies. */
  get answered(): number {
    return countBefore(this.#count([...this.#answers.values()]));
  }

  get newest(): VersionDigest | undefined {
    return this.#newest;
  }

  /** Adds a reply, replacing any earlier reply of this node. Returns whether it counts as vouched. */
  add(answer: ReadAnswer): boolean {
    this.#answers.set(answer.from, answer);
    if (answer.digest !== undefined) this.expect(answer.digest);
    return countBefore(this.#count([answer])) > 0;
  }

  /** Notes a version that was merged from several replies, and that may not be stored on any node yet. */
  expect(joined: VersionDigest): void {
    if (this.#newest === undefined || compareVersions(joined, this.#newest) > 0) this.#newest = joined;
  }

  /** Notes that a replica has acknowledged a version. It now holds this version, unless it had reported a newer version. */
  confirm(from: NodeId, version: VersionDigest): void {
    const held = this.#answers.get(from)?.digest;
    const isNewer = held !== undefined && compareVersions(held, version) > 0;
    this.add({ from, isSure: true, digest: isNewer ? held : version });
  }

  /**
   * Forgets a version that a replica refused as older than its tombstone GC watermark. The replies with that version become empty and
   * unvouched.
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

  /** Number of vouched replies with the newest version. If no node holds a version, all vouched replies count. */
  get agreeing(): number {
    if (this.#newest === undefined) return this.answered;
    return fewest(this.#count([...this.#answers.values()].filter((answer) => this.#isNewest(answer))));
  }

  /** Nodes that replied with an older version, or with none. */
  laggards(): NodeId[] {
    return [...this.#answers.values()].filter((answer) => !this.#isNewest(answer)).map(({ from }) => from);
  }

  /** An unvouched reply still counts in the set `after`, for the version that it holds. */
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
