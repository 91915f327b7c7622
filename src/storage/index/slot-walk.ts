/**
 * Iterates over the slots of the index, and yields to the event loop at intervals. Slots may be added, removed and moved during a
 * pause, so the walk resumes at the token that it has reached.
 */

import { nextTurn, type Clock } from '../../ports/clock.ts';
import { storageLimits } from '../storage-limits.ts';
import type { PartitionIndex } from './partition-index.ts';

export class SlotWalk {
  readonly #clock: Clock;
  #slotsThisTurn = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts the read of a record, which takes as long as visiting many slots. */
  countRead(): void {
    this.#slotsThisTurn += storageLimits.sweptSlotsPerRead;
  }

  /**
   * Visits the slots of a table; the signal stops it early. `visit` returns whether it has removed the slot. `skip` returns the
   * first slot between `from` and `to` that may need a visit, or else `to`, and is much cheaper than visiting each slot.
   */
  async visit(
    table: PartitionIndex,
    signal: AbortSignal,
    visit: (slot: number) => boolean,
    skip?: (from: number, to: number) => number,
  ): Promise<void> {
    let slot = table.firstSlot();
    while (slot >= 0 && !signal.aborted) {
      if (this.#slotsThisTurn++ >= storageLimits.sweptSlotsPerTurn) {
        const token = table.tokenAt(slot);
        this.#slotsThisTurn = 0;
        await nextTurn(this.#clock);
        slot = table.seek(token);
        continue;
      }
      const next = skip?.(slot, Math.min(table.slotCount, slot + storageLimits.sweptSlotsPerTurn)) ?? slot;
      this.#slotsThisTurn += next - slot;
      // The entries after a removed slot have moved up.
      slot = table.slotAfter(next > slot || visit(slot) ? next - 1 : slot);
    }
  }
}
