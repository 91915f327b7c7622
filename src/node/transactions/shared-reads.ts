/** Sends the quorum reads of all snapshots of one event-loop tick together, so that they share their messages. */

import { limits } from '../../core/limits.ts';
import type { Partitioner } from '../../core/ring/partitioner.ts';
import { createRead, type ClientRequests, type ReadRequest } from '../requests/api/client-request.ts';
import type { ReadOutcome, RequestOptions } from '../requests/api/request-outcomes.ts';

export interface SharedReadsOptions {
  readonly partitioner: Partitioner;
  readonly records: { readonly requests: Pick<ClientRequests, 'get'> };
  readonly yieldToEventLoop: () => Promise<void>;
}

type SharedRead = ReadRequest & { readonly onThrown: (error: unknown) => void };

export class SharedReads {
  readonly #options: SharedReadsOptions;
  readonly #queued: SharedRead[] = [];

  constructor(options: SharedReadsOptions) {
    this.#options = options;
  }

  /** Resolves to one outcome per key, in order. Keys that fit in one message are not split, so that they can share a `moment`. */
  read(keys: readonly Uint8Array[], options: RequestOptions): Promise<readonly ReadOutcome[]> {
    if (this.#queued.length + keys.length > limits.keysPerMessageMax) this.#send();
    if (this.#queued.length === 0) void this.#sendAtEndOfTick();
    const outcomes = new Array<ReadOutcome>(keys.length);
    let pendingCount = keys.length;
    return new Promise((resolve, onThrown) => {
      for (const [index, key] of keys.entries()) {
        const read = createRead(this.#options.partitioner, { key, ...options }, (outcome) => {
          outcomes[index] = outcome;
          if (--pendingCount === 0) resolve(outcomes);
        });
        this.#queued.push(Object.assign(read, { onThrown }));
      }
    });
  }

  async #sendAtEndOfTick(): Promise<void> {
    await this.#options.yieldToEventLoop();
    this.#send();
  }

  #send(): void {
    const reads = this.#queued.splice(0);
    try {
      if (reads.length > 0) this.#options.records.requests.get(reads);
    } catch (error) {
      for (const { onThrown } of reads) onThrown(error);
    }
  }
}
