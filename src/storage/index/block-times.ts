/**
 * Two time bounds for each block of 64 slots of an index table (a zone map): the latest timestamp, and the earliest tombstone floor at
 * which a version can be purged. With them, Merkle hashes up to a time and the purging of tombstones and expired values visit only the
 * blocks that have a recent or a collectable version, instead of the whole index.
 *
 * The bounds are conservative: a slot that leaves a block does not tighten them. A search that finds nothing in a block recomputes them.
 */

import { collectableFromMs, slotWords, wallMsIn } from './index-slot.ts';

export const blockSlots = 64;

/** The methods take the words of the table, and count positions in slots. */
export class BlockTimes {
  /** For each block, the latest timestamp and then the earliest time of collection. */
  readonly #times: Float64Array;

  constructor(words: Uint32Array) {
    const blocks = Math.ceil(words.length / slotWords / blockSlots);
    this.#times = new Float64Array(2 * blocks);
    for (let block = 0; block < blocks; block++) this.#recompute(words, block);
  }

  /** Widens the bounds for a slot that was written. */
  note(words: Uint32Array, slot: number): void {
    const times = this.#times;
    const at = 2 * Math.floor(slot / blockSlots);
    const wallMs = wallMsIn(words, slot * slotWords);
    const collectableMs = collectableFromMs(words, slot * slotWords);
    if (wallMs > (times[at] ?? 0)) times[at] = wallMs;
    if (collectableMs < (times[at + 1] ?? 0)) times[at + 1] = collectableMs;
  }

  /** Widens the bounds after the slots from `first` to `last` have each moved by one place, in either direction. */
  noteMoved(words: Uint32Array, first: number, last: number): void {
    for (let edge = first - (first % blockSlots) + blockSlots; edge <= last; edge += blockSlots) {
      this.note(words, edge - 1);
      this.note(words, edge);
    }
  }

  /** The first slots of the blocks that may have a version later than `afterMs`. */
  blocksAfter(afterMs: number): readonly number[] {
    const times = this.#times;
    const firstSlots: number[] = [];
    for (let at = 0; at < times.length; at += 2) {
      if ((times[at] ?? 0) > afterMs) firstSlots.push((at / 2) * blockSlots);
    }
    return firstSlots;
  }

  /** The first slot from `from` up to `to` that may be collectable at a tombstone floor; `to` if there is none. */
  findCollectable(words: Uint32Array, from: number, to: number, floorMs: number): number {
    for (let block = Math.floor(from / blockSlots); block * blockSlots < to; block++) {
      if ((this.#times[2 * block + 1] ?? 0) > floorMs) continue;
      const end = Math.min(to, (block + 1) * blockSlots);
      for (let slot = Math.max(from, block * blockSlots); slot < end; slot++) {
        if (collectableFromMs(words, slot * slotWords) <= floorMs) return slot;
      }
      this.#recompute(words, block);
    }
    return to;
  }

  #recompute(words: Uint32Array, block: number): void {
    const end = Math.min(words.length, (block + 1) * blockSlots * slotWords);
    let [latestMs, collectableMs] = [0, Infinity];
    for (let at = block * blockSlots * slotWords; at < end; at += slotWords) {
      latestMs = Math.max(latestMs, wallMsIn(words, at));
      collectableMs = Math.min(collectableMs, collectableFromMs(words, at));
    }
    this.#times[2 * block] = latestMs;
    this.#times[2 * block + 1] = collectableMs;
  }
}
