/**
 * An off-heap ring buffer of the most recently appended bytes. New bytes overwrite the oldest.
 *
 * Positions are absolute: they count from the first byte ever appended, and do not wrap around. The buffer starts small and doubles as
 * needed, because idle nodes and most stores in tests never need the full capacity.
 */

import { outOfRange } from '../../core/errors.ts';

const firstBytes = 64 * 1024;
/** Small copies are allocated from shared slabs of this many 32-bit words, as in byte-pool.ts. A larger copy gets its own buffer. */
const pieceWords = 4 * 1024;
const sharedWordsMax = 256;

/** Copied bytes, which begin at offset `start` in `bytes`. The buffer may be shared with other copies. */
export interface CopiedBytes {
  readonly bytes: Uint8Array;
  readonly start: number;
}

export class ByteRing {
  readonly capacity: number;
  #ring = new Uint8Array(0);
  /** A view of `#ring` as 32-bit words. */
  #words = new Int32Array(0);
  /** The slab from which copies are currently allocated. `#taken` is the number of its words in use. */
  #piece = new Int32Array(0);
  #pieceBytes = new Uint8Array(0);
  #taken = 0;
  #end = 0;

  constructor(capacity: number) {
    this.capacity = wholeWords(capacity);
  }

  /** Position of the next byte to be appended. Only the `capacity` bytes before it are still in the buffer. */
  get end(): number {
    return this.#end;
  }

  /** Appends `bytes`, which must not be longer than `capacity`. */
  append(bytes: Uint8Array): void {
    this.#grow(this.#end + bytes.length);
    const at = this.#end % this.capacity;
    const room = this.capacity - at;
    if (bytes.length <= room) {
      this.#ring.set(bytes, at);
    } else {
      this.#ring.set(bytes.subarray(0, room), at);
      this.#ring.set(bytes.subarray(room), 0);
    }
    this.#end += bytes.length;
  }

  /** Copies `length` bytes starting at `position`; undefined if some of them have been overwritten. */
  copy(position: number, length: number): CopiedBytes | undefined {
    if (position < this.#end - this.capacity) return undefined;
    const at = position % this.capacity;
    // Copying whole words needs a quarter of the iterations, and allocates no typed-array views.
    const before = at & 3;
    const count = wholeWords(before + length) / 4;
    const target = this.#take(count);
    const [ring, piece] = [this.#words, this.#piece];
    const from = at >>> 2;
    const room = Math.min(count, this.capacity / 4 - from);
    for (let index = 0; index < room; index++) piece[target + index] = ring[from + index] ?? outOfRange();
    for (let index = room; index < count; index++) piece[target + index] = ring[index - room] ?? outOfRange();
    return { bytes: this.#pieceBytes, start: 4 * target + before };
  }

  /** Reserves `count` words in `#piece`, and returns the index of the first. */
  #take(count: number): number {
    if (this.#taken + count > this.#piece.length || count > sharedWordsMax) {
      this.#piece = new Int32Array(count > sharedWordsMax ? count : pieceWords);
      this.#pieceBytes = new Uint8Array(this.#piece.buffer);
      this.#taken = 0;
    }
    const start = this.#taken;
    this.#taken += count;
    return start;
  }

  /**
   * Grows the buffer to hold `bytes`, up to `capacity`. The buffer reaches its full size before it first wraps around, so a plain copy
   * preserves all positions.
   */
  #grow(bytes: number): void {
    const length = this.#ring.length;
    if (bytes <= length || length === this.capacity) return;
    const grownBytes = Math.min(this.capacity, wholeWords(Math.max(bytes, 2 * length, firstBytes)));
    const grown = new Uint8Array(grownBytes);
    grown.set(this.#ring);
    this.#ring = grown;
    this.#words = new Int32Array(grown.buffer);
  }
}

/** Rounds up to whole words; the result is in bytes. */
function wholeWords(bytes: number): number {
  return 4 * Math.ceil(bytes / 4);
}
