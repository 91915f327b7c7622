/**
 * The tally of one quorum write: counts the replies, and decides what the coordinator does next (DeCandia et al. 2007, §4.5 and §4.6). Like
 * Riak's `riak_kv_put_core`, it sends no messages and reads no clock. coordinate-write.ts is the flow around it.
 *
 * A write needs W acknowledgements, from replicas or from nodes that store hints in their place. During a rebalance, it needs W among the
 * former owners and W among the new ones, so each reply has a weight in each of the two sets (core/ring/quorum.ts).
 *
 * W copies may not be enough. A Paxos round that misses them rewrites the older value under a higher ballot, and repair then overwrites
 * the write. So the write must also be *safe* (rule W2 in docs/internals/consensus.md), in one of two ways:
 *
 * - A plain-write quorum of replicas stores it. Such a quorum intersects the prepare quorum of every round.
 * - W machines store hints for it, which are replayed later (repair/replay-writes.ts). Up to W - 1 disks may be lost.
 */

import type { NodeId } from '../../core/config.ts';
import { assert, type ErrorCode } from '../../core/errors.ts';
import type { MachineByMember } from '../../core/ring/placement-machines.ts';
import {
  countJointly,
  includesVotes,
  minCount,
  totalVotes,
  type JointCount,
  type ReplicaSet,
} from '../../core/ring/quorum.ts';

/** What a write must reach. The writes of a batch share these. */
export interface WriteQuorums {
  readonly replicaSet: ReplicaSet;
  readonly w: number;
  readonly plainWriteQuorum: number;
  /** Set if several members are workers of one machine. Their hints count as one. */
  readonly machines: MachineByMember | undefined;
}

/** A node that is asked to store a write. */
export interface WriteTarget {
  readonly nodeId: NodeId;
  /** The replica for which the node stores a hint; undefined if the node stores the write as a replica. */
  readonly hintFor: NodeId | undefined;
  /** What the node's acknowledgement counts toward W. */
  readonly weight: JointCount;
}

export interface WriteRefusal {
  readonly target: WriteTarget;
  readonly code: ErrorCode;
  readonly message: string;
}

export type WriteAction =
  /** Outstanding replies may still decide the write. */
  | 'wait'
  /** The write has W copies, and is safe. */
  | 'acknowledge'
  /** The write has W copies, but is not safe. The next reply will probably make it safe; if that is late, request the safety hints. */
  | 'hint soon'
  /** The same, but no reply is worth waiting for. */
  | 'hint now'
  /** The key is under consensus, so a Paxos round must complete the write (W6). */
  | 'run paxos'
  /** No reply is outstanding, and too few nodes have stored the write. */
  | 'fail';

const none: readonly never[] = [];

export class WriteTally {
  readonly #quorums: WriteQuorums;
  #acknowledged: JointCount = 0;
  #outstanding: JointCount;
  /** The replicas that store the write, in the order of their replies. */
  readonly #replicaIds: NodeId[] = [];
  /** The distinct machines that store a hint. */
  #hintMachines: readonly NodeId[] = none;
  #refusals: readonly WriteRefusal[] = none;
  #hasPlannedSafetyHints = false;

  /** Expects one reply from each replica. */
  constructor(quorums: WriteQuorums) {
    this.#quorums = quorums;
    this.#outstanding = totalVotes(quorums.replicaSet);
  }

  /** Decides from the replies so far. `mustBeSafe` is false for a write that no Paxos round can overwrite, such as a sibling. */
  next({ mustBeSafe }: { readonly mustBeSafe: boolean }): WriteAction {
    const { w, plainWriteQuorum } = this.#quorums;
    const isWaiting = this.#outstanding !== 0;
    if (this.hasW && (this.#isSafe || !mustBeSafe)) return 'acknowledge';
    if (this.#isUnderConsensus && (this.hasW || !this.#canReachW)) return 'run paxos';
    // A client whose W is below the quorum has chosen not to wait for further replicas.
    if (this.hasW && !this.#hasPlannedSafetyHints)
      return isWaiting && w >= plainWriteQuorum ? 'hint soon' : 'hint now';
    // Wait even if W is out of reach: the client is told how many copies exist, and the next refusal may call for Paxos.
    return isWaiting ? 'wait' : 'fail';
  }

  /** Expects a reply from one more node, which is being asked to store a hint. */
  expect({ weight }: WriteTarget): void {
    this.#outstanding += weight;
  }

  /** Counts a node that has stored the write durably. */
  addAck(target: WriteTarget): void {
    const { nodeId, hintFor, weight } = target;
    this.#settle(target);
    if (hintFor === undefined) this.#replicaIds.push(nodeId);
    else this.#hintMachines = [...new Set([...this.#hintMachines, this.#machineOf(nodeId)])];
    // For a key under consensus, hints do not count, because a Paxos round gives the stronger guarantee.
    if (hintFor === undefined || !this.#isUnderConsensus) this.#acknowledged += weight;
  }

  /** Counts a node that has refused the write or has not replied. First `expect` the node that replaces it, if there is one. */
  addFailure(target: WriteTarget): void {
    this.#settle(target);
  }

  /** Notes why a node has refused the write. Its reply stays outstanding until `addFailure`. */
  noteRefusal(refusal: WriteRefusal): void {
    this.#refusals = [...this.#refusals, refusal];
  }

  /** Notes that a replica has stored the write after its RPC timed out. A hint may have taken its place, so it does not count toward W. */
  noteLateCopy(replicaId: NodeId): void {
    this.#replicaIds.push(replicaId);
  }

  /**
   * Returns the hints that would make a write with W copies safe; `next` does not ask for them again. The coordinator is the first choice
   * to store one, since that needs no round trip. Each hint is addressed to a replica that already has the write. That replica is up, so
   * the hint is replayed as soon as a quorum is reachable.
   */
  planSafetyHints(coordinatorId: NodeId): readonly Omit<WriteTarget, 'weight'>[] {
    assert(
      this.hasW && !this.#hasPlannedSafetyHints,
      'safety hints are planned once, for a write with W copies',
    );
    this.#hasPlannedSafetyHints = true;
    const [firstReplicaId] = this.#replicaIds;
    if (firstReplicaId === undefined) return none;
    const machines = new Set(this.#hintMachines);
    return [coordinatorId, ...this.#replicaIds].flatMap((nodeId) => {
      if (machines.size >= this.#quorums.w || machines.has(this.#machineOf(nodeId))) return none;
      machines.add(this.#machineOf(nodeId));
      return { nodeId, hintFor: this.isStoredOn(nodeId) ? nodeId : firstReplicaId };
    });
  }

  /** The acknowledgements that count toward W. During a rebalance, those of the set that has fewer. */
  get ackCount(): number {
    return minCount(this.#acknowledged);
  }

  get hasW(): boolean {
    return this.ackCount >= this.#quorums.w;
  }

  get hasPlainWriteQuorum(): boolean {
    const { replicaSet, plainWriteQuorum } = this.#quorums;
    return countJointly(replicaSet, (replicaId) => this.isStoredOn(replicaId)) >= plainWriteQuorum;
  }

  get dependsOnHints(): boolean {
    return this.#hintMachines.length > 0 && !this.hasPlainWriteQuorum;
  }

  get refusals(): readonly WriteRefusal[] {
    return this.#refusals;
  }

  isStoredOn(replicaId: NodeId): boolean {
    return this.#replicaIds.includes(replicaId);
  }

  /** Rule W2, for a write that has W copies. */
  get #isSafe(): boolean {
    const { w, plainWriteQuorum } = this.#quorums;
    const hintCount = this.#hintMachines.length;
    // The usual case needs no counting: without hints, all W copies are on replicas.
    if (hintCount === 0 && w >= plainWriteQuorum) return true;
    return hintCount >= w || this.hasPlainWriteQuorum;
  }

  get #canReachW(): boolean {
    return minCount(this.#acknowledged + this.#outstanding) >= this.#quorums.w;
  }

  get #isUnderConsensus(): boolean {
    return this.#refusals.some(({ code }) => code === 'AGREED');
  }

  #settle({ weight }: WriteTarget): void {
    assert(includesVotes(this.#outstanding, weight), 'a reply must belong to an outstanding request');
    this.#outstanding -= weight;
  }

  #machineOf(nodeId: NodeId): NodeId {
    return this.#quorums.machines?.get(nodeId) ?? nodeId;
  }
}
