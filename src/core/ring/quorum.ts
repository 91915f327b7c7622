/**
 * Quorum arithmetic: decides when enough replicas of a key have replied.
 *
 * A key has two sets of replicas. `before` holds the owners before the key's partition moves, and `after` holds the owners after
 * the move. Every quorum must be met in both sets (joint consensus: Ongaro and Ousterhout 2014, §6). If the partition is not moving, the
 * two sets are equal, so callers need no special case.
 *
 * A fallback is a node that stands in for an unreachable owner in a sloppy quorum.
 */

import type { NodeId } from '../config.ts';
import { assert } from '../errors.ts';

/** The nodes that must store a key or partition. */
export interface ReplicaSet {
  /** The union of `before` and `after`. */
  readonly replicaIds: readonly NodeId[];
  readonly before: readonly NodeId[];
  readonly after: readonly NodeId[];
  /** Whether `before` and `after` differ. */
  readonly isMoving: boolean;
}

/** Combines the owners `before` and `after` a partition move. Omit `after` if the partition is not moving. */
export function jointReplicaSet(before: readonly NodeId[], after = before): ReplicaSet {
  const newReplicas = after.filter((replica) => !before.includes(replica));
  const isMoving = newReplicas.length > 0 || after.length < before.length;
  return { replicaIds: [...before, ...newReplicas], before, after, isMoving };
}

/**
 * Two node counts packed into one number: the count for `before` in the low 16 bits, and the count for `after` in the high 16. Adding or
 * subtracting such numbers updates both counts without allocating. This matters because replies are counted for every write.
 */
export type JointCount = number;

export const [oldSetVote, newSetVote, jointVote] = [1, 0x1_0000, 0x1_0001];

/** The count for `before`. */
export function oldSetCount(votes: JointCount): number {
  return votes & 0xffff;
}

/** The smaller of the two counts. If it reaches the quorum, both sets have a quorum. */
export function minCount(votes: JointCount): number {
  return Math.min(votes & 0xffff, votes >>> 16);
}

/** Whether both counts of `total` are at least those of `votes`. */
export function includesVotes(total: JointCount, votes: JointCount): boolean {
  return total >= votes && oldSetCount(total) >= oldSetCount(votes);
}

/** The sum of the weights of all owners. */
export function totalVotes({ before, after }: ReplicaSet): JointCount {
  return before.length * oldSetVote + after.length * newSetVote;
}

/** A node's contribution to the counts: 1 for each set that contains it. If `isStrictQuorum` is false, a fallback counts in both sets. */
export function voteWeight(
  { replicaIds, before, after }: ReplicaSet,
  nodeId: NodeId,
  isStrictQuorum = true,
): JointCount {
  if (!isStrictQuorum && !replicaIds.includes(nodeId)) return jointVote;
  return (before.includes(nodeId) ? oldSetVote : 0) + (after.includes(nodeId) ? newSetVote : 0);
}

/** Counts the owners that satisfy a predicate in each set, and returns the smaller count. */
export function countJointly({ before, after }: ReplicaSet, predicate: (replica: NodeId) => boolean): number {
  const beforeCount = before.filter(predicate).length;
  return after === before ? beforeCount : Math.min(beforeCount, after.filter(predicate).length);
}

/** Counts the replies to a batch of requests that are sent to the same owners. `index` is a request's position in the batch. */
export class AckTallies {
  readonly #required: number;
  /**
   * Acknowledgements per request. This is a plain array because allocating a typed array costs more than tallying a typical small batch.
   */
  readonly #acks: JointCount[];
  /** Outstanding replies per request. */
  readonly #pending: JointCount[];

  /** Assumes that each request is sent to all owners. A quorum is `required` acknowledgements from each set. */
  constructor(replicaSet: ReplicaSet, required: number, requestCount = 1) {
    this.#required = required;
    this.#acks = new Array<number>(requestCount).fill(0);
    this.#pending = new Array<number>(requestCount).fill(totalVotes(replicaSet));
  }

  /** The number of acknowledgements from `before` or from `after`, whichever is smaller. */
  acks(index = 0): number {
    return minCount(this.#acks[index] ?? 0);
  }

  /** Records a node's reply, or that the node will never reply. `votes` is the node's result from `voteWeight`. */
  add(votes: JointCount, isAck: boolean, index = 0): void {
    const [pending = -1, acks = 0] = [this.#pending[index], this.#acks[index]];
    assert(includesVotes(pending, votes), 'a reply must belong to an outstanding request');
    this.#pending[index] = pending - votes;
    if (isAck) this.#acks[index] = acks + votes;
  }

  isMet(index = 0): boolean {
    return this.acks(index) >= this.#required;
  }

  /** Whether the missing replies could still complete the quorum. */
  canBeMet(index = 0): boolean {
    return minCount((this.#acks[index] ?? 0) + (this.#pending[index] ?? 0)) >= this.#required;
  }

  /** Whether the outcome is decided: the quorum has been met, or can no longer be met. */
  isDecided(index = 0): boolean {
    return this.isMet(index) || !this.canBeMet(index);
  }
}
