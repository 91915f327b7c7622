/**
 * Remembers when this node last wrote each key that keeps siblings. Its next write can then state that the node made no write of the key in
 * between, which keeps causal contexts short (`core/siblings/seen.ts`).
 *
 * Keys share slots by hash, and a slot holds the time of the latest write to any of its keys. That time is never earlier than the key's own
 * last write, so no write is missed. If it is later, the only cost is one more time range in the causal context. This happens about once in
 * `siblingWriteSlots` writes of the node, however many keys there are. The slots are cleared by a restart, and by plain writes, which are
 * not recorded.
 */

import { readUint16, readUint48, writeUint16, writeUint48 } from '../../core/bytes.ts';
import type { HlcTime } from '../../core/hybrid-logical-clock.ts';
import { tokenOf } from '../../core/ring/token.ts';
import { replicaLimits } from '../replica-limits.ts';

const slotBytes = 8;

export class LastWrites {
  readonly #slots: number;
  /** A u48 of wall milliseconds and a u16 counter for each slot; allocated on the first write. */
  #times: Uint8Array | undefined;

  /** `slots` must be a power of two. */
  constructor(slots: number = replicaLimits.siblingWriteSlots) {
    this.#slots = slots;
  }

  forget(): void {
    this.#times = undefined;
  }

  /**
   * Records a write. Returns a time such that this node has not written the key between that time and this write; undefined if no such time
   * is known. Times must increase from call to call.
   */
  note(key: Uint8Array, { wallMs, counter }: HlcTime): HlcTime | undefined {
    const times = (this.#times ??= new Uint8Array(this.#slots * slotBytes));
    const at = (tokenOf(key).low & (this.#slots - 1)) * slotBytes;
    const before = { wallMs: readUint48(times, at), counter: readUint16(times, at + 6) };
    writeUint48(times, at, wallMs);
    writeUint16(times, at + 6, counter);
    return before.wallMs === 0 ? undefined : before;
  }
}
