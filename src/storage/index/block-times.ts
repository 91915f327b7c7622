/**
 * A zone map for an index table. For each block of 64 slots, it stores two bounds: the latest timestamp, and the lowest floor
 * at which any version in the block can be purged.
 *
 * The first bound speeds up Merkle hashes that exclude versions after a given time: only the blocks with such versions are visited. The
 * second bound lets tombstone GC visit only the blocks with purgeable tombstones or expired values.
 *
 * The bounds are conservative: removing an entry from a block does not tighten them. They are recomputed when a search of the block finds
 * nothing.
 */

import { outOfRange } from '../../core/errors.ts';
import { minPurgeFloorMs, slotWords, readWallMs } from './index-slot.ts';

export const slotsPerBlock = 64;

/**
 * The bounds for one index table. In all methods, `words` is the table's array of 32-bit words, and positions are slot numbers rather than
 * word offsets.
 */
export class BlockTimes {
  /** Two numbers per block: the latest timestamp, and the lowest floor at which a version can be purged. */
  readonly #bounds: Float64Array;

  constructor(words: Uint32Array) {
    const blockCount = Math.ceil(words.length / slotWords / slotsPerBlock);
    this.#bounds = new Float64Array(2 * blockCount);
    for (let block = 0; block < blockCount; block++) this.#recompute(words, block);
  }

  /** Widens a block's bounds to cover a slot that was just written. */
  widen(words: Uint32Array, slot: number): void {
    const bounds = this.#bounds;
    const index = 2 * Math.floor(slot / slotsPerBlock);
    const wallMs = readWallMs(words, slot * slotWords);
    const purgeFloorMs = minPurgeFloorMs(words, slot * slotWords);
    if (wallMs > (bounds[index] ?? outOfRange())) bounds[index] = wallMs;
    if (purgeFloorMs < (bounds[index + 1] ?? outOfRange())) bounds[index + 1] = purgeFloorMs;
  }

  /** Widens the bounds after the slots from `first` to `last` have each moved by one place, in either direction. */
  widenAfterShift(words: Uint32Array, first: number, last: number): void {
    for (
      let boundary = first - (first % slotsPerBlock) + slotsPerBlock;
      boundary <= last;
      boundary += slotsPerBlock
    ) {
      this.widen(words, boundary - 1);
      this.widen(words, boundary);
    }
  }

  /** Returns the first slot number of each block that may contain a version later than `afterMs`. */
  blocksAfter(afterMs: number): readonly number[] {
    const bounds = this.#bounds;
    const firstSlots: number[] = [];
    for (let index = 0; index < bounds.length; index += 2) {
      if ((bounds[index] ?? outOfRange()) > afterMs) firstSlots.push((index / 2) * slotsPerBlock);
    }
    return firstSlots;
  }

  /** The first slot in [`from`, `to`) whose version may be purgeable at the floor `floorMs`; `to` if there is none. */
  findCollectable(words: Uint32Array, from: number, to: number, floorMs: number): number {
    for (let block = Math.floor(from / slotsPerBlock); block * slotsPerBlock < to; block++) {
      if ((this.#bounds[2 * block + 1] ?? outOfRange()) > floorMs) continue;
      const end = Math.min(to, (block + 1) * slotsPerBlock);
      for (let slot = Math.max(from, block * slotsPerBlock); slot < end; slot++) {
        if (minPurgeFloorMs(words, slot * slotWords) <= floorMs) return slot;
      }
      this.#recompute(words, block);
    }
    return to;
  }

  #recompute(words: Uint32Array, block: number): void {
    const end = Math.min(words.length, (block + 1) * slotsPerBlock * slotWords);
    let [latestMs, purgeFloorMs] = [0, Infinity];
    for (let slotStart = block * slotsPerBlock * slotWords; slotStart < end; slotStart += slotWords) {
      latestMs = Math.max(latestMs, readWallMs(words, slotStart));
      purgeFloorMs = Math.min(purgeFloorMs, minPurgeFloorMs(words, slotStart));
    }
    this.#bounds[2 * block] = latestMs;
    this.#bounds[2 * block + 1] = purgeFloorMs;
  }
}
