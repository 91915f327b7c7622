/**
 * An off-heap ring buffer of the most recently appended bytes. New bytes overwrite the oldest.
 *
 * Positions are absolute: they count from the first byte ever appended, and do not wrap around. The buffer starts small and doubles as
 * needed, because idle nodes and most stores in tests never need the full capacity.
 */

import { outOfRange } from '../../core/errors.ts';

const initialBytes = 64 * 1024;
/** Small copies are allocated from shared slabs of this many 32-bit words, as in byte-pool.ts. A larger copy gets its own buffer. */
const slabWords = 4 * 1024;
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
  /** The slab from which copies are currently allocated. `#slabUsedWords` is the number of its words in use. */
  #slab = new Int32Array(0);
  #slabBytes = new Uint8Array(0);
  #slabUsedWords = 0;
  #end = 0;

  constructor(capacity: number) {
    this.capacity = alignToWord(capacity);
  }

  /** Position of the next byte to be appended. Only the `capacity` bytes before it are still in the buffer. */
  get end(): number {
    return this.#end;
  }

  /** Appends `bytes`, which must not be longer than `capacity`. */
  append(bytes: Uint8Array): void {
    this.#grow(this.#end + bytes.length);
    const offset = this.#end % this.capacity;
    const lengthBeforeWrap = this.capacity - offset;
    if (bytes.length <= lengthBeforeWrap) {
      this.#ring.set(bytes, offset);
    } else {
      this.#ring.set(bytes.subarray(0, lengthBeforeWrap), offset);
      this.#ring.set(bytes.subarray(lengthBeforeWrap), 0);
    }
    this.#end += bytes.length;
  }

  /** Copies `length` bytes starting at `position`; undefined if some of them have been overwritten. */
  copy(position: number, length: number): CopiedBytes | undefined {
    if (position < this.#end - this.capacity) return undefined;
    const offset = position % this.capacity;
    // Copying whole words needs a quarter of the iterations, and allocates no typed-array views.
    const misalignment = offset & 3;
    const wordCount = alignToWord(misalignment + length) / 4;
    const slabStart = this.#allocate(wordCount);
    const [ring, slab] = [this.#words, this.#slab];
    const firstWord = offset >>> 2;
    const lengthBeforeWrap = Math.min(wordCount, this.capacity / 4 - firstWord);
    for (let index = 0; index < lengthBeforeWrap; index++)
      slab[slabStart + index] = ring[firstWord + index] ?? outOfRange();
    for (let index = lengthBeforeWrap; index < wordCount; index++)
      slab[slabStart + index] = ring[index - lengthBeforeWrap] ?? outOfRange();
    return { bytes: this.#slabBytes, start: 4 * slabStart + misalignment };
  }

  /** Reserves `count` words in `#slab`, and returns the index of the first. */
  #allocate(count: number): number {
    if (this.#slabUsedWords + count > this.#slab.length || count > sharedWordsMax) {
      this.#slab = new Int32Array(count > sharedWordsMax ? count : slabWords);
      this.#slabBytes = new Uint8Array(this.#slab.buffer);
      this.#slabUsedWords = 0;
    }
    const start = this.#slabUsedWords;
    this.#slabUsedWords += count;
    return start;
  }

  /**
   * Grows the buffer to hold `bytes`, up to `capacity`. The buffer reaches its full size before it first wraps around, so a plain copy
   * preserves all positions.
   */
  #grow(bytes: number): void {
    const length = this.#ring.length;
    if (bytes <= length || length === this.capacity) return;
    const newCapacity = Math.min(this.capacity, alignToWord(Math.max(bytes, 2 * length, initialBytes)));
    const newRing = new Uint8Array(newCapacity);
    newRing.set(this.#ring);
    this.#ring = newRing;
    this.#words = new Int32Array(newRing.buffer);
  }
}

/** Rounds up to whole words; the result is in bytes. */
function alignToWord(bytes: number): number {
  return 4 * Math.ceil(bytes / 4);
}
