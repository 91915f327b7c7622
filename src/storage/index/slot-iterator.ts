/**
 * Iterates over the slots of the index, and yields to the event loop at intervals. Slots may be added, removed and moved during a pause, so
 * the walk resumes from the token that it had reached, rather than from a slot number.
 */

import { yieldToEventLoop, type Clock } from '../../ports/clock.ts';
import { storageLimits } from '../storage-limits.ts';
import type { PartitionIndex } from './partition-index.ts';

export class SlotIterator {
  readonly #clock: Clock;
  #slotsThisTick = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Charges a record read against the current tick's budget. One read takes as long as visiting many slots. */
  countRead(): void {
    this.#slotsThisTick += storageLimits.sweepSlotsPerRead;
  }

  /**
   * Visits the slots of a table, and stops early if `signal` is aborted. `visit` must return whether it removed the slot. `findNext` must
   * return the first slot in [`from`, `to`) that may need a visit, or `to` if there is none. Skipping is much cheaper than visiting each
   * slot.
   */
  async visit(
    table: PartitionIndex,
    signal: AbortSignal,
    visit: (slot: number) => boolean,
    findNext?: (from: number, to: number) => number,
  ): Promise<void> {
    let slot = table.firstSlot();
    while (slot >= 0 && !signal.aborted) {
      if (this.#slotsThisTick++ >= storageLimits.sweepSlotsPerTick) {
        const token = table.tokenAt(slot);
        this.#slotsThisTick = 0;
        await yieldToEventLoop(this.#clock);
        slot = table.seek(token);
        continue;
      }
      const nextSlot =
        findNext?.(slot, Math.min(table.slotCount, slot + storageLimits.sweepSlotsPerTick)) ?? slot;
      this.#slotsThisTick += nextSlot - slot;
      // Removing a slot shifts the following entries back by one, so the same slot is examined again.
      slot = table.slotAfter(nextSlot > slot || visit(slot) ? nextSlot - 1 : slot);
    }
  }
}
