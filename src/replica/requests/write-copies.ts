/**
 * Which nodes hold the plain writes of one batch, and whether these copies are safe from consensus.
 *
 * A round that misses a write puts the older value under a higher ballot, and repair then overwrites the write. So a write is safe
 * only at a quorum of replicas, which every round meets, or in hints, whose holders replay it (healing/replay-writes.ts). It takes
 * W hints, since fewer than W disks may be lost.
 */

import type { NodeId } from '../../core/config.ts';
import { fewestOwners, type Holders } from '../../core/quorum.ts';

export class WriteCopies {
  readonly #holders: Holders;
  readonly #w: number;
  readonly #quorum: number;
  /** The replicas that have answered, and for each the positions of the writes that it refused. */
  readonly #replicas: NodeId[] = [];
  readonly #refused: (Pick<ReadonlySet<number>, 'has'> | undefined)[] = [];
  /** By the position of a write. */
  #hintHolders: Map<number, Set<NodeId>> | undefined;

  /** `quorum` replicas meet every prepare quorum. */
  constructor(holders: Holders, { w, quorum }: { readonly w: number; readonly quorum: number }) {
    this.#holders = holders;
    this.#w = w;
    this.#quorum = quorum;
  }

  /** A replica has stored all writes but those that it refused. */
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

  /** For a write that W nodes hold. */
  isSafe(index: number): boolean {
    const hints = this.#hintHolders?.get(index)?.size ?? 0;
    // Without hints, these W nodes are replicas.
    return (hints === 0 && this.#w >= this.#quorum) || hints >= this.#w || this.hasQuorum(index);
  }

  /**
   * The further hints that make a write safe which W nodes hold. The coordinator is the first holder, since that takes no round
   * trip. Each hint is for a replica that has the write: that one is up, so the hint is replayed as soon as a quorum is.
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
