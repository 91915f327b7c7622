/**
 * Serves peers' anti-entropy requests, and tells the peer which partitions of a reply may be incomplete.
 *
 * Merkle hashes and listings leave out unreadable versions. That is harmless between replicas, which fetch such a version once it is
 * readable again. But a *transfer* trusts a finished comparison: a new or rebuilt replica then replies "not found", this node's copy may be
 * deleted or overwritten by a new home region, and a failover counts the transactions up to that comparison as replicated.
 *
 * So a transfer treats this node as down in a partition with an unreadable version. It finishes if enough other replicas can be compared.
 * Otherwise it waits until the version is readable, repaired, overwritten, or declared lost (corruption-recovery.ts).
 */

import { merkleRange, merkleRoot } from '../../core/merkle/merkle-tree.ts';
import type { PlacementTable } from '../../core/ring/placement.ts';
import { allTokens, partitionOf, type TokenRange } from '../../core/ring/token.ts';
import type { AntiEntropyReply } from '../../protocol/anti-entropy-messages.ts';
import type { MerkleRequest, MerkleResponder } from './merkle-responder.ts';

export interface TransferResponderOptions {
  readonly merkle: Pick<MerkleResponder, 'handle'>;
  readonly placement: PlacementTable;
  /** Whether the range has an unreadable version that has not been declared lost. */
  readonly hasRecoverableVersion: (range: TokenRange) => Promise<boolean>;
}

export class TransferResponder {
  readonly #options: TransferResponderOptions;

  constructor(options: TransferResponderOptions) {
    this.#options = options;
  }

  /** Throws whatever `MerkleResponder` throws. */
  async handle(request: MerkleRequest): Promise<AntiEntropyReply> {
    const { merkle } = this.#options;
    // A version may become unreadable, or be repaired, while the request runs.
    const incompleteBefore = await this.#findIncomplete(request);
    const reply = await merkle.handle(request);
    const partitions = new Set([...incompleteBefore, ...(await this.#findIncomplete(request))]);
    return partitions.size === 0 ? reply : { ...reply, incompletePartitions: [...partitions] };
  }

  async #findIncomplete(request: MerkleRequest): Promise<readonly number[]> {
    const { placement, hasRecoverableVersion } = this.#options;
    if (!(await hasRecoverableVersion(allTokens))) return [];
    const partitions: number[] = [];
    for (const partition of new Set(listedPartitions(request, placement.partitions))) {
      const range = merkleRange(merkleRoot(partition), placement.partitions);
      if (await hasRecoverableVersion(range)) partitions.push(partition);
    }
    return partitions;
  }
}

/** The partitions in which a comparison would not notice that the reply leaves out a version. */
function listedPartitions(request: MerkleRequest, partitionCount: number): readonly number[] {
  switch (request.kind) {
    case 'partition-sums':
      return request.partitions.map(({ partition }) => partition).filter((each) => each < partitionCount);
    case 'range-sums':
    case 'list-versions':
      return request.ranges.map(({ first }) => partitionOf(first, partitionCount));
    case 'fetch-range':
      return [partitionOf(request.range.first, partitionCount)];
    // The first two requests name their tokens, and only scans and counts send the others.
    case 'fetch-tokens':
    case 'testify':
    case 'fetch-keys':
    case 'list-filtered':
    case 'list-branches':
    case 'count-keys':
      return [];
  }
}
