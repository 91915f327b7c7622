/**
 * An in-memory cache of the log's tail, the most recently written bytes.
 *
 * Clients often read a record just after writing it, and for a small record the read system call costs about as much as the rest of the
 * read path. All segments share one ring buffer, and each batch is copied into it once. Large batches are not cached: they would evict
 * thousands of small entries, and one more system call hardly matters for a large value.
 *
 * Only single-key reads use the cache. Scrubs, compaction, and rereads of corrupt entries must read from the disk.
 */

import { limits } from '../../core/limits.ts';
import { ByteRing, type CopiedBytes } from './byte-ring.ts';
import type { Segment } from './segment.ts';

export class LogTail {
  readonly #ring: ByteRing;

  constructor(capacity: number) {
    this.#ring = new ByteRing(capacity);
  }

  /** Caches `chunks`, which have just been written consecutively to `segment` at `position`. */
  append(segment: Segment, position: number, chunks: readonly Uint8Array[]): void {
    let length = 0;
    for (const chunk of chunks) length += chunk.length;
    if (length > Math.min(this.#ring.capacity, limits.batchBytesMax)) return;
    const base = this.#ring.end - position;
    if (segment.tailEnd !== position || segment.tailBase !== base) {
      segment.tailBase = base;
      segment.tailStart = position;
    }
    segment.tailEnd = position + length;
    for (const chunk of chunks) this.#ring.append(chunk);
  }

  /** Copies `length` bytes of a segment, starting at `offset`; undefined if some of them are not cached. */
  copy(segment: Segment, offset: number, length: number): CopiedBytes | undefined {
    if (offset < segment.tailStart || offset + length > segment.tailEnd) return undefined;
    return this.#ring.copy(segment.tailBase + offset, length);
  }
}
