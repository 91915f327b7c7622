/**
 * Makes a Paxos write wait until the earlier plain (non-Paxos) writes to its key have finished (rule W6 in docs/internals/consensus.md). If
 * replicas refuse an earlier write, it is retried as a Paxos round, which could otherwise overwrite the later write. The delay ensures that
 * the last of a client's pipelined writes to a key wins.
 *
 * Replicas may also refuse two plain writes in the opposite order, since they answer a batch only once its other writes are durable. The
 * earlier write then starts its Paxos round first, without waiting for its own refusals.
 *
 * Keys are tracked in a fixed-size table, indexed by the low bits of their tokens. A collision only delays a write.
 */

import type { ReplicaSet } from '../../../core/ring/quorum.ts';
import type { Token } from '../../../core/ring/token.ts';

/** The size of the table. It is far larger than the number of concurrent requests that admission control allows. */
const slotCount = 1 << 15;

/** A batch of plain writes, of which some are unanswered. */
export interface OpenBatch {
  readonly replicaSet: ReplicaSet;
  /** Passes the batch's unanswered writes of a key to Paxos, in order. */
  completeWritesOf(token: Token): void;
}

export class WriteOrder {
  /** The open batches, oldest first. */
  readonly #batches: OpenBatch[] = [];
  readonly #inFlightCounts = new Uint16Array(slotCount);
  readonly #waitersBySlot = new Map<number, (() => void)[]>();

  /** Registers a plain write as in flight, until `end` is called. */
  begin(token: Token): void {
    const slot = slotOf(token);
    this.#inFlightCounts[slot] = (this.#inFlightCounts[slot] ?? 0) + 1;
  }

  end(token: Token): void {
    const slot = slotOf(token);
    const remaining = (this.#inFlightCounts[slot] ?? 1) - 1;
    this.#inFlightCounts[slot] = remaining;
    if (remaining > 0 || this.#waitersBySlot.size === 0) return;
    const waiters = this.#waitersBySlot.get(slot) ?? [];
    this.#waitersBySlot.delete(slot);
    for (const send of waiters) send();
  }

  openBatch(batch: OpenBatch): void {
    this.#batches.push(batch);
  }

  closeBatch(batch: OpenBatch): void {
    this.#batches.splice(this.#batches.indexOf(batch), 1);
  }

  /** Passes to Paxos the unanswered writes of a key that were sent before `batch`, which must be open. */
  completeEarlierWrites(batch: OpenBatch, token: Token): void {
    if (this.#inFlightCounts[slotOf(token)] === 1) return;
    for (const earlier of this.#batches.slice(0, this.#batches.indexOf(batch)))
      if (earlier.replicaSet === batch.replicaSet) earlier.completeWritesOf(token);
  }

  /** Calls `send` once no plain write to the key is in flight, which is usually immediately. */
  whenIdle(token: Token, send: () => void): void {
    const slot = slotOf(token);
    if (this.#inFlightCounts[slot] === 0) send();
    else if (this.#waitersBySlot.get(slot)?.push(send) === undefined) this.#waitersBySlot.set(slot, [send]);
  }
}

function slotOf({ low }: Token): number {
  return low & (slotCount - 1);
}
