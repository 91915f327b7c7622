/**
 * Serves peers' anti-entropy requests, and guards those of a *transfer*: a new replica in a rebalance, or another region, copies this data.
 *
 * Merkle hashes and listings leave out unreadable versions. That is harmless between replicas, which fetch such a version once it is
 * readable again. But a transfer trusts a finished comparison: this node's copy may then be deleted, or overwritten by a new home region, and
 * a failover counts the transactions up to that comparison as replicated. So a transfer waits while this node has an unreadable version.
 */

import type { NodeId } from '../../core/config.ts';
import { StoreError } from '../../core/errors.ts';
import { newReplicas } from '../../core/ring/owned-partitions.ts';
import type { PlacementTable } from '../../core/ring/placement.ts';
import { allTokens } from '../../core/ring/token.ts';
import type { Clock } from '../../ports/clock.ts';
import type { AntiEntropyReply } from '../../protocol/anti-entropy-messages.ts';
import type { Store } from '../../storage/store.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { MerkleRequest, MerkleResponder } from './merkle-responder.ts';

export interface TransferResponderOptions {
  readonly merkle: Pick<MerkleResponder, 'handle'>;
  readonly store: Pick<Store, 'listCorrupt'>;
  readonly clock: Pick<Clock, 'monotonicNow'>;
  readonly placement: PlacementTable;
}

export class TransferResponder {
  readonly #options: TransferResponderOptions;
  readonly #newReplicas: ReadonlySet<NodeId>;
  /** When the current series of read errors began, and when it was last seen, in monotonic time. */
  readonly #corruption = { firstSeenMs: -Infinity, lastSeenMs: -Infinity };

  constructor(options: TransferResponderOptions) {
    this.#options = options;
    this.#newReplicas = newReplicas(options.placement);
  }

  /** Serves a member of this region. */
  handleLocal(from: NodeId, request: MerkleRequest): Promise<AntiEntropyReply> {
    return this.#newReplicas.has(from) ? this.handleTransfer(request) : this.#options.merkle.handle(request);
  }

  /** Throws `RECORD_CORRUPT` while this node waits for an unreadable version to be repaired, and whatever `MerkleResponder` throws. */
  async handleTransfer(request: MerkleRequest): Promise<AntiEntropyReply> {
    const { merkle } = this.#options;
    // These requests name their tokens, so the peer notices a missing version. It also needs them to repair its own corrupt versions.
    if (request.kind === 'fetch-tokens' || request.kind === 'testify') return await merkle.handle(request);
    // A version may become unreadable, or be repaired, while the request runs.
    await this.#requireReadable();
    const reply = await merkle.handle(request);
    await this.#requireReadable();
    return reply;
  }

  async #requireReadable(): Promise<void> {
    const { store, clock } = this.#options;
    if ((await store.listCorrupt(allTokens, 1)).length === 0) return;
    const nowMs = clock.monotonicNow();
    const { transferRepairWaitMs } = replicaLimits;
    if (nowMs - this.#corruption.lastSeenMs > transferRepairWaitMs) this.#corruption.firstSeenMs = nowMs;
    this.#corruption.lastSeenMs = nowMs;
    if (nowMs - this.#corruption.firstSeenMs >= transferRepairWaitMs) return;
    throw new StoreError(
      'RECORD_CORRUPT',
      `this node has an unreadable record, so the transfer waits up to ${transferRepairWaitMs / 1_000} s for its repair; check the node's disk`,
    );
  }
}
