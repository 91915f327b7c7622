/**
 * Quorum arithmetic: decides when enough replicas of a key have replied.
 *
 * A key has two sets of replicas. `before` holds the owners before the key's partition moves, and `after` holds the owners after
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
import type { VersionFingerprint } from '../record/record.ts';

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

function oldSetCount(votes: JointCount): number {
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
  return Math.min(before.filter(predicate).length, after.filter(predicate).length);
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

/** One node's reply to a read. `fingerprint` is undefined if the node has no version of the key. */
export interface ReadReply {
  readonly from: NodeId;
  readonly isAuthoritative: boolean;
  readonly fingerprint: VersionFingerprint | undefined;
}

/**
 * Tally of one read. It counts authoritative replies towards R, and tracks the newest version and the stale replicas.
 *
 * Only the owners in `before` are authoritative for earlier writes. But R of the owners in `after` must also hold the version that a read
 * returns. Otherwise a later read might not find that version.
 */
export class ReadTally {
  readonly required: number;
  readonly #replicaSet: ReplicaSet;
  readonly #isStrictQuorum: boolean;
  readonly #replies = new Map<NodeId, ReadReply>();
  #newest: VersionFingerprint | undefined;

  /** If `isStrictQuorum` is true, replies from fallbacks do not count. */
  constructor(required: number, replicaSet: ReplicaSet, isStrictQuorum: boolean) {
    this.required = required;
    this.#replicaSet = replicaSet;
    this.#isStrictQuorum = isStrictQuorum;
  }

  /** Number of authoritative replies. */
  get authoritativeCount(): number {
    return oldSetCount(this.#sumVotes([...this.#replies.values()]));
  }

  get newest(): VersionFingerprint | undefined {
    return this.#newest;
  }

  /** Adds a reply, replacing any earlier reply from the same node. Returns whether the reply counts as authoritative. */
  add(reply: ReadReply): boolean {
    this.#replies.set(reply.from, reply);
    if (reply.fingerprint !== undefined) this.observe(reply.fingerprint);
    return oldSetCount(this.#sumVotes([reply])) > 0;
  }

  /**
   * Records a version as the newest if it is newer than all seen so far. The version may be the result of merging several replies, so it is
   * possible that no node stores it yet.
   */
  observe(version: VersionFingerprint): void {
    if (this.#newest === undefined || compareVersions(version, this.#newest) > 0) this.#newest = version;
  }

  /**
   * Records that a replica has acknowledged a version. The replica now counts as holding that version, unless it had reported a newer one.
   */
  recordAck(from: NodeId, version: VersionFingerprint): void {
    const reportedVersion = this.#replies.get(from)?.fingerprint;
    const isNewer = reportedVersion !== undefined && compareVersions(reportedVersion, version) > 0;
    this.add({ from, isAuthoritative: true, fingerprint: isNewer ? reportedVersion : version });
  }

  /** Counts a node's reply as the newest version, because it has the same content under another dot. */
  markUpToDate(from: NodeId): void {
    const reply = this.#replies.get(from);
    if (reply !== undefined) this.#replies.set(from, { ...reply, fingerprint: this.#newest });
  }

  /**
   * Forgets a version that a replica refused because the version is older than the tombstone floor. Replies with that version are
   * then treated as empty and non-authoritative.
   */
  discard(version: VersionFingerprint): void {
    this.#newest = undefined;
    for (const reply of this.#replies.values()) {
      const isDiscarded =
        reply.fingerprint !== undefined && compareVersions(reply.fingerprint, version) === 0;
      this.add(isDiscarded ? { from: reply.from, isAuthoritative: false, fingerprint: undefined } : reply);
    }
  }

  get hasQuorum(): boolean {
    return this.authoritativeCount >= this.required;
  }

  /** Number of authoritative replies with the newest version. If no node holds a version, all authoritative replies count. */
  get upToDateCount(): number {
    if (this.#newest === undefined) return this.authoritativeCount;
    return minCount(this.#sumVotes([...this.#replies.values()].filter((reply) => this.#isNewest(reply))));
  }

  /** Nodes that replied with an older version, or with none. */
  staleReplicas(): NodeId[] {
    return [...this.#replies.values()].filter((reply) => !this.#isNewest(reply)).map(({ from }) => from);
  }

  /** Counts replies per set. A non-authoritative reply still counts in `after`, because it shows which version the node holds. */
  #sumVotes(replies: readonly ReadReply[]): JointCount {
    let sum = 0;
    for (const { from, isAuthoritative } of replies) {
      const votes = voteWeight(this.#replicaSet, from, this.#isStrictQuorum);
      sum += isAuthoritative ? votes : votes & newSetVote;
    }
    return sum;
  }

  #isNewest(reply: ReadReply): boolean {
    if (this.#newest === undefined) return true;
    return reply.fingerprint !== undefined && compareVersions(reply.fingerprint, this.#newest) === 0;
  }
}
