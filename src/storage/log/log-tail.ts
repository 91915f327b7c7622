/**
 * A cache of the log's tail: a copy in memory of the most recently written bytes.
 *
 * Clients often read a record just after its write, and a system call for a small record costs about as much as the rest of the
 * read. One ring buffer serves all segments, at the price of one copy of each batch. Large batches are left out: they would
 * displace thousands of small entries, and for a large value one more call hardly matters.
 *
 * Only reads of single keys use it. Scrubs, compaction, and reads after corruption must see the disk itself.
 */

import { limits } from '../../core/limits.ts';
import { ByteRing, type CopiedBytes } from './byte-ring.ts';
import type { Segment } from './segment.ts';

export class LogTail {
  readonly #ring: ByteRing;

  constructor(capacity: number) {
    this.#ring = new ByteRing(capacity);
  }

  /** Keeps the bytes just written to a segment at `position`: all `chunks` in order. */
  keep(segment: Segment, position: number, chunks: readonly Uint8Array[]): void {
    let bytes = 0;
    for (const chunk of chunks) bytes += chunk.length;
    if (bytes > Math.min(this.#ring.capacity, limits.batchBytesMax)) return;
    const base = this.#ring.end - position;
    if (segment.tailTo !== position || segment.tailBase !== base) {
      segment.tailBase = base;
      segment.tailFrom = position;
    }
    segment.tailTo = position + bytes;
    for (const chunk of chunks) this.#ring.append(chunk);
  }

  /** Copies `length` bytes of a segment from `offset` on; undefined if some of them are not in memory. */
  copy(segment: Segment, offset: number, length: number): CopiedBytes | undefined {
    if (offset < segment.tailFrom || offset + length > segment.tailTo) return undefined;
    return this.#ring.copy(segment.tailBase + offset, length);
  }
}
