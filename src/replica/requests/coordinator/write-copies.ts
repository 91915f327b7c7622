/**
 * Tracks which nodes hold the plain (non-Paxos) writes of one batch, and whether a Paxos round could still overwrite those writes with an
 * older value (rule W2 in docs/internals/consensus.md).
 *
 * A Paxos round that misses a write rewrites the older value under a higher ballot, and repair then overwrites the write. So a write is
 * safe in only two cases:
 *
 * - It is stored on a plain-write quorum: a set of replicas that intersects the prepare quorum of every round.
 * - It is stored in hints, which are replayed later (repair/replay-writes.ts). This requires W hints, since up to W - 1 disks may be lost.
 */

import type { NodeId } from '../../../core/config.ts';
import { countJointly, type ReplicaSet } from '../../../core/ring/quorum.ts';
import type { MachineByMember } from '../../../core/ring/placement-machines.ts';

export class WriteCopies {
  readonly #replicaSet: ReplicaSet;
  readonly #w: number;
  readonly #plainWriteQuorum: number;
  readonly #machines: MachineByMember | undefined;
  /** The replicas that have replied and, for each replica, the batch indexes of the writes that it refused. */
  readonly #replicaIds: NodeId[] = [];
  readonly #refusedIndexes: (Pick<ReadonlySet<number>, 'has'> | undefined)[] = [];
  /** The machines that store a hint for each write, keyed by the write's index in the batch. */
  #hintMachines: Map<number, Set<NodeId>> | undefined;

  /** `quorum` is the size of a plain-write quorum. */
  constructor(
    replicaSet: ReplicaSet,
    {
      w,
      quorum,
      machines,
    }: { readonly w: number; readonly quorum: number; readonly machines?: MachineByMember | undefined },
  ) {
    this.#replicaSet = replicaSet;
    this.#w = w;
    this.#plainWriteQuorum = quorum;
    this.#machines = machines;
  }

  #machineOf(node: NodeId): NodeId {
    return this.#machines?.get(node) ?? node;
  }

  /** Records that a replica has stored all writes except those in `refusedIndexes`. */
  addReplica(replicaId: NodeId, refusedIndexes: Pick<ReadonlySet<number>, 'has'> | undefined): void {
    this.#replicaIds.push(replicaId);
    this.#refusedIndexes.push(refusedIndexes);
  }

  addHint(index: number, nodeId: NodeId): void {
    this.#hintMachines ??= new Map();
    this.#hintMachines.set(
      index,
      (this.#hintMachines.get(index) ?? new Set<NodeId>()).add(this.#machineOf(nodeId)),
    );
  }

  isStoredOn(index: number, replicaId: NodeId): boolean {
    const position = this.#replicaIds.indexOf(replicaId);
    return position >= 0 && this.#refusedIndexes[position]?.has(index) !== true;
  }

  hasQuorum(index: number): boolean {
    return (
      countJointly(this.#replicaSet, (replicaId) => this.isStoredOn(index, replicaId)) >=
      this.#plainWriteQuorum
    );
  }

  dependsOnHints(index: number): boolean {
    return this.#hintMachines?.has(index) === true && !this.hasQuorum(index);
  }

  /** Whether the write would survive a Paxos round that misses it. Call this only after W nodes have stored the write. */
  isSafe(index: number): boolean {
    const hintCount = this.#hintMachines?.get(index)?.size ?? 0;
    // If there are no hints, all W nodes that hold the write are replicas.
    return (
      (hintCount === 0 && this.#w >= this.#plainWriteQuorum) || hintCount >= this.#w || this.hasQuorum(index)
    );
  }

  /**
   * Returns the additional hints that would make a write safe. W nodes must already hold the write. The coordinator is the first choice to
   * store a hint, since that needs no round trip. Each hint is addressed to a replica that already has the write. Because that replica is
   * up, the hint is replayed as soon as a quorum is reachable.
   */
  missingHints(
    index: number,
    coordinatorId: NodeId,
  ): readonly { readonly nodeId: NodeId; readonly hintFor: NodeId }[] {
    const hintMachines = this.#hintMachines?.get(index);
    const replicaIds = this.#replicaIds.filter((replicaId) => this.isStoredOn(index, replicaId));
    const [firstReplicaId] = replicaIds;
    if (firstReplicaId === undefined) return [];
    const candidates = [coordinatorId, ...replicaIds];
    const machines = candidates.map((nodeId) => this.#machineOf(nodeId));
    return candidates
      .filter((nodeId, position) => machines.indexOf(this.#machineOf(nodeId)) === position)
      .filter((nodeId) => hintMachines?.has(this.#machineOf(nodeId)) !== true)
      .slice(0, this.#w - (hintMachines?.size ?? 0))
      .map((nodeId) => ({ nodeId, hintFor: replicaIds.includes(nodeId) ? nodeId : firstReplicaId }));
  }
}
