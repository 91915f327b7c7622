/**
 * Tracks which nodes hold the plain writes of one batch, and whether a consensus round could still lose them (W2 in
 * docs/internals/consensus.md).
 *
 * A round that misses a write rewrites the older value under a higher ballot, and repair then overwrites the write. So a write is safe in
 * only two cases. Either it is on a plain-write quorum, a set of replicas that every round intersects. Or it is in hints, whose holders
 * replay it later (repair/replay-writes.ts); that takes W hints, since up to W - 1 disks may be lost.
 */

import type { NodeId } from '../../core/config.ts';
import { fewestOwners, type Holders } from '../../core/quorum.ts';

export class WriteCopies {
  readonly #holders: Holders;
  readonly #w: number;
  readonly #quorum: number;
  /** The replicas that have replied, and for each the positions of the writes that it refused. */
  readonly #replicas: NodeId[] = [];
  readonly #refused: (Pick<ReadonlySet<number>, 'has'> | undefined)[] = [];
  /** The nodes that store a hint of each write, by the write's position in the batch. */
  #hintHolders: Map<number, Set<NodeId>> | undefined;

  /** `quorum` is the plain-write quorum, which intersects every prepare quorum. */
  constructor(holders: Holders, { w, quorum }: { readonly w: number; readonly quorum: number }) {
    this.#holders = holders;
    this.#w = w;
    this.#quorum = quorum;
  }

  /** Records that a replica has stored all writes except those in `refused`. */
  addReplica(replica: NodeId, refused: Pick<ReadonlySet<number>, 'has'> | undefined): void {
    this.#replicas.push(replica);
    this.#refused.push(refused);
  }

  addHint(index: number, holder: NodeId): void {
    this.#hintHolders ??= new Map();
    this.#hintHolders.set(index, (this.#hintHolders.get(index) ?? new Set<NodeId>()).add(holder));
  }

  isAt(index: number, replica: NodeId): boolean {
    const at = this.#replicas.indexOf(replica);
    return at >= 0 && this.#refused[at]?.has(index) !== true;
  }

  hasQuorum(index: number): boolean {
    return fewestOwners(this.#holders, (owner) => this.isAt(index, owner)) >= this.#quorum;
  }

  /** Whether no consensus round can lose the write. Call it only for a write that W nodes hold. */
  isSafe(index: number): boolean {
    const hints = this.#hintHolders?.get(index)?.size ?? 0;
    // Without hints, these W nodes are replicas.
    return (hints === 0 && this.#w >= this.#quorum) || hints >= this.#w || this.hasQuorum(index);
  }

  /**
   * The additional hints that make a write safe once W nodes hold it. The coordinator is the first holder, since that needs no round trip.
   * Each hint is addressed to a replica that has the write: that replica is up, so the hint is replayed as soon as a quorum is reachable.
   */
  missingHints(
    index: number,
    coordinator: NodeId,
  ): readonly { readonly holder: NodeId; readonly hintFor: NodeId }[] {
    const hinted = this.#hintHolders?.get(index);
    const replicas = this.#replicas.filter((replica) => this.isAt(index, replica));
    const [first] = replicas;
    if (first === undefined) return [];
    return [...new Set([coordinator, ...replicas])]
      .filter((holder) => hinted?.has(holder) !== true)
      .slice(0, this.#w - (hinted?.size ?? 0))
      .map((holder) => ({ holder, hintFor: replicas.includes(holder) ? holder : first }));
  }
}
