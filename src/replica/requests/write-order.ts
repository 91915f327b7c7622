/**
 * Delays a write that goes straight to consensus until the earlier plain writes of its key have finished (W6). Replicas may refuse those
 * plain writes, which would then be retried as consensus rounds, and overwrite the later write. With the delay, the last of a client's
 * pipelined writes to a key still wins.
 *
 * Keys are tracked in a fixed table, indexed by the low bits of their tokens. A collision delays a write, and does no other harm.
 */

import type { Token } from '../../core/ring/token.ts';

/** Far more than the requests that admission control lets in at once. */
const slots = 1 << 15;

export class WriteOrder {
  readonly #inFlight = new Uint16Array(slots);
  readonly #waiting = new Map<number, (() => void)[]>();

  /** Counts a plain write until `end` is called. */
  begin(token: Token): void {
    const slot = slotOf(token);
    this.#inFlight[slot] = (this.#inFlight[slot] ?? 0) + 1;
  }

  end(token: Token): void {
    const slot = slotOf(token);
    const left = (this.#inFlight[slot] ?? 1) - 1;
    this.#inFlight[slot] = left;
    if (left > 0 || this.#waiting.size === 0) return;
    const waiting = this.#waiting.get(slot) ?? [];
    this.#waiting.delete(slot);
    for (const send of waiting) send();
  }

  /** Calls `send` once no plain write of the key is in flight, which is usually at once. */
  after(token: Token, send: () => void): void {
    const slot = slotOf(token);
    if (this.#inFlight[slot] === 0) send();
    else if (this.#waiting.get(slot)?.push(send) === undefined) this.#waiting.set(slot, [send]);
  }
}

function slotOf({ low }: Token): number {
  return low & (slots - 1);
}
