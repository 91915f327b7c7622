/**
 * A ring buffer of the most recently appended bytes, outside the heap. New bytes overwrite the oldest.
 *
 * A byte keeps its position, counted from the first byte ever, until it is overwritten. The memory begins small and doubles: most
 * test stores, and idle nodes, never need all of it.
 */

const firstBytes = 64 * 1024;
/** Short copies are allocated from shared buffers of this size, as in byte-pool.ts. A longer copy gets a buffer of its own. */
const pieceWords = 4 * 1024;
const sharedWordsMax = 256;

/** A copy, which starts at `start` of memory that it shares with others. */
export interface CopiedBytes {
  readonly bytes: Uint8Array;
  readonly start: number;
}

export class ByteRing {
  readonly capacity: number;
  #ring = new Uint8Array(0);
  /** The ring's memory as words. */
  #words = new Int32Array(0);
  /** The piece that takes the next copies, and the number of its words in use. */
  #piece = new Int32Array(0);
  #pieceBytes = new Uint8Array(0);
  #taken = 0;
  #end = 0;

  constructor(capacity: number) {
    this.capacity = wholeWords(capacity);
  }

  /** Position of the next byte. Only the last `capacity` bytes before it are still here. */
  get end(): number {
    return this.#end;
  }

  /** Adds bytes at `end`; no more than `capacity`. */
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

  /** Copies `length` bytes from a position on; undefined if some of them are already overwritten. */
  copy(position: number, length: number): CopiedBytes | undefined {
    if (position < this.#end - this.capacity) return undefined;
    const at = position % this.capacity;
    // Copying whole words takes a quarter of the steps, and needs no views.
    const before = at & 3;
    const count = wholeWords(before + length) / 4;
    const target = this.#take(count);
    const [ring, piece] = [this.#words, this.#piece];
    const from = at >>> 2;
    const room = Math.min(count, this.capacity / 4 - from);
    for (let index = 0; index < room; index++) piece[target + index] = ring[from + index] ?? 0;
    for (let index = room; index < count; index++) piece[target + index] = ring[index - room] ?? 0;
    return { bytes: this.#pieceBytes, start: 4 * target + before };
  }

  /** Reserves `count` words in `#piece`; returns the first. */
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

  /** The ring grows only before its first overwrite, while all bytes are still in order from its start. */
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
