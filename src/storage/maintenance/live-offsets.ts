/**
 * Finds the live entries of log segments that are mostly dead. One scan of the index costs much less than looking up every entry of these
 * segments.
 */

import { storageLimits } from '../storage-limits.ts';
import type { Token } from '../../core/ring/token.ts';
import { yieldToEventLoop, type Clock } from '../../ports/clock.ts';
import type { LogIndex } from '../index/log-index.ts';
import type { PartitionIndex } from '../index/partition-index.ts';
import type { Segment } from '../log/segment.ts';
import type { CpuThrottle } from './cpu-throttle.ts';

/**
 * Returns the offsets of the live entries in each given segment, in ascending order. An offset may appear twice. The segments are sealed,
 * so no entry becomes live during the scan. An entry that is superseded during the scan may or may not be included.
 */
export async function findLiveOffsets(
  index: LogIndex,
  segments: readonly Segment[],
  { throttle, clock }: { readonly throttle: CpuThrottle; readonly clock: Pick<Clock, 'setImmediate'> },
): Promise<ReadonlyMap<Segment, Uint32Array>> {
  const collector = new OffsetCollector(segments);
  if (segments.length === 0) return collector.toSortedOffsets();
  for (const space of index.spaces()) {
    for (const table of space.tables) {
      // Slots move as keys are added and removed, so the scan resumes from a token instead of a slot number.
      let cursor: Token | undefined = { high: 0, low: 0 };
      while (cursor !== undefined) {
        const start: Token = cursor;
        await throttle.runSlice(() => {
          cursor = collector.scan(table, start);
        });
        if (collector.visitedThisTick < storageLimits.compactionScanSlotsPerTick) continue;
        collector.visitedThisTick = 0;
        await yieldToEventLoop(clock);
      }
    }
  }
  return collector.toSortedOffsets();
}

class OffsetCollector {
  /** Slots visited since the last event-loop tick. */
  visitedThisTick = 0;
  readonly #segments: readonly Segment[];
  /** The offsets found so far, indexed by segment ordinal. */
  readonly #offsets: (OffsetList | undefined)[] = [];

  constructor(segments: readonly Segment[]) {
    this.#segments = segments;
    for (const segment of segments) this.#offsets[segment.ordinal] = new OffsetList();
  }

  /**
   * Scans slots, starting at token `from`, up to the limit for one tick. Returns the token to resume at, or undefined at the end of the
   * table.
   */
  scan(table: PartitionIndex, from: Token): Token | undefined {
    let slot = table.seek(from);
    for (; slot >= 0; slot = table.slotAfter(slot)) {
      // Don't stop at the starting token, or the scan may never advance.
      if (this.visitedThisTick >= storageLimits.compactionScanSlotsPerTick && !table.isTokenAt(slot, from))
        break;
      this.visitedThisTick++;
      this.#offsets[table.segmentAt(slot)]?.add(table.offsetAt(slot));
    }
    return slot < 0 ? undefined : table.tokenAt(slot);
  }

  toSortedOffsets(): ReadonlyMap<Segment, Uint32Array> {
    const sorted = new Map<Segment, Uint32Array>();
    for (const segment of this.#segments) {
      const offsets = this.#offsets[segment.ordinal];
      if (offsets !== undefined) sorted.set(segment, offsets.toSorted());
    }
    return sorted;
  }
}

class OffsetList {
  #words = new Uint32Array(1_024);
  #count = 0;

  add(offset: number): void {
    if (this.#count === this.#words.length) {
      const newWords = new Uint32Array(this.#words.length * 2);
      newWords.set(this.#words);
      this.#words = newWords;
    }
    this.#words[this.#count++] = offset;
  }

  toSorted(): Uint32Array {
    return this.#words.subarray(0, this.#count).sort();
  }
}
