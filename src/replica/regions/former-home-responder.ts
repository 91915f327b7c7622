/**
 * Serves the other region's anti-entropy requests, and refuses them if they could miss one of this region's last writes.
 *
 * Merkle hashes and listings leave out unreadable versions. That is harmless for ordinary replication, which fetches such a version once it
 * is readable again. But a new home region fetches the last writes of the former home region only once, and then overwrites the keys.
 */

import { StoreError } from '../../core/errors.ts';
import type { HomeRegions } from '../../core/ring/home-regions.ts';
import { allTokens } from '../../core/ring/token.ts';
import type { Clock } from '../../ports/clock.ts';
import type { AntiEntropyReply } from '../../protocol/anti-entropy-messages.ts';
import type { Store } from '../../storage/store.ts';
import type { MerkleRequest, MerkleResponder } from '../repair/merkle-responder.ts';
import { regionLimits } from './region-limits.ts';

export interface FormerHomeResponderOptions {
  readonly merkle: Pick<MerkleResponder, 'handle'>;
  readonly store: Pick<Store, 'listCorrupt'>;
  readonly clock: Pick<Clock, 'monotonicNow'>;
  readonly homes?: Pick<HomeRegions, 'isBeingFetched'>;
}

export class FormerHomeResponder {
  readonly #options: FormerHomeResponderOptions;
  /** The monotonic time since which every check has found an unreadable version. */
  #corruptSinceMs: number | undefined;

  constructor(options: FormerHomeResponderOptions) {
    this.#options = options;
  }

  /** Throws `RECORD_CORRUPT` while this node waits for an unreadable version to be repaired, and whatever `MerkleResponder` throws. */
  async handle(request: MerkleRequest): Promise<AntiEntropyReply> {
    const { merkle, homes } = this.#options;
    if (homes?.isBeingFetched !== true) return await merkle.handle(request);
    // A version may become unreadable, or be repaired, while the request runs.
    await this.#requireReadable();
    const reply = await merkle.handle(request);
    await this.#requireReadable();
    return reply;
  }

  async #requireReadable(): Promise<void> {
    const { store, clock } = this.#options;
    if ((await store.listCorrupt(allTokens, 1)).length === 0) {
      this.#corruptSinceMs = undefined;
      return;
    }
    const nowMs = clock.monotonicNow();
    this.#corruptSinceMs ??= nowMs;
    if (nowMs - this.#corruptSinceMs >= regionLimits.repairWaitMsMax) return;
    throw new StoreError(
      'RECORD_CORRUPT',
      'this node has an unreadable record, which may be one of the last writes of the former home region',
    );
  }
}
