/**
 * Makes a Paxos write wait until the earlier plain (non-Paxos) writes to its key have finished (rule W6 in docs/internals/consensus.md). If
 * replicas refuse an earlier write, it is retried as a Paxos round, which could otherwise overwrite the later write. The delay ensures that
 * the last of a client's pipelined writes to a key wins.
 *
 * Keys are tracked in a fixed-size table, indexed by the low bits of their tokens. A collision only delays a write.
 */

import type { Token } from '../../../core/ring/token.ts';

/** The size of the table. It is far larger than the number of concurrent requests that admission control allows. */
const slotCount = 1 << 15;

export class WriteOrder {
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
