/**
 * Remembers when this node last wrote each key that keeps siblings. The node's next write to the key can then declare
 * that the node did not write the key in between, which keeps causal contexts small (core/siblings/causal-context.ts).
 *
 * Keys are hashed into shared slots, and a slot holds the time of the latest write to any of its keys. A slot's time is never earlier than
 * the last write to one of its keys, so no write is missed. If the slot's time is later, the only cost is one more time range in the causal
 * context. This affects about one in `siblingWriteSlots` of the node's writes, regardless of the number of keys. The slots are cleared by a
 * restart. They are also cleared when a key that keeps siblings gets an ordinary last-write-wins write, since those writes are not recorded
 * here.
 */

import { readUint16, readUint48, writeUint16, writeUint48 } from '../../core/bytes/bytes.ts';
import type { HlcTime } from '../../core/clock/hybrid-logical-clock.ts';
import { murmurHash } from '../../core/ring/token.ts';
import { replicaLimits } from '../base/replica-limits.ts';

const slotBytes = 8;

export class LastWrites {
  readonly #slotCount: number;
  /** The time in each slot: wall-clock milliseconds (u48) and a counter (u16). Allocated on the first write. */
  #times: Uint8Array | undefined;

  /** `slotCount` must be a power of two. */
  constructor(slotCount: number = replicaLimits.siblingWriteSlots) {
    this.#slotCount = slotCount;
  }

  clear(): void {
    this.#times = undefined;
  }

  /**
   * Records a write. Returns a time since which this node has made no other write to the key, or undefined if no such time is known. The
   * timestamps of successive calls must increase.
   */
  record(key: Uint8Array, { wallMs, counter }: HlcTime): HlcTime | undefined {
    const times = (this.#times ??= new Uint8Array(this.#slotCount * slotBytes));
    const offset = (murmurHash(key).low & (this.#slotCount - 1)) * slotBytes;
    const previous = { wallMs: readUint48(times, offset), counter: readUint16(times, offset + 6) };
    writeUint48(times, offset, wallMs);
    writeUint16(times, offset + 6, counter);
    return previous.wallMs === 0 ? undefined : previous;
  }
}
