/**
 * A slab allocator for small byte arrays.
 *
 * An array of more than 64 bytes lives outside the heap, and allocating and freeing it costs a microsecond or more. A piece of a
 * slab costs about 50 ns. Each piece is zeroed and belongs to its caller. A slab is freed with its last piece, so long-lived
 * arrays must not come from here: a single key would keep a whole slab alive.
 */

const slabBytes = 16 * 1024;
/** For a larger array the allocation cost is negligible, and pooling would waste the end of a slab. */
const pieceBytesMax = 1024;

let slab = new ArrayBuffer(slabBytes);
let taken = 0;

/** Returns `length` zero bytes in a shared buffer: mind `byteOffset`. */
export function takeBytes(length: number): Uint8Array {
  if (length > pieceBytesMax) return new Uint8Array(length);
  if (taken + length > slabBytes) {
    slab = new ArrayBuffer(slabBytes);
    taken = 0;
  }
  const piece = new Uint8Array(slab, taken, length);
  // Pieces begin at multiples of eight, like arrays with a buffer of their own.
  taken += (length + 7) & ~7;
  return piece;
}

/** Below this size, freeing an array early costs more than it saves. */
const givenBackBytesMin = 32 * 1024;

/**
 * Frees the memory of a large array at once, if it has a buffer to itself; all views of that buffer become empty. Without this, a
 * few large values a second would keep the garbage collector busy.
 */
export function giveBack(bytes: Uint8Array | Uint32Array): void {
  const { buffer, byteLength } = bytes;
  if (byteLength < givenBackBytesMin || byteLength !== buffer.byteLength) return;
  // Node 20 lacks `transfer`, and leaves the buffer to the collector.
  if (buffer instanceof ArrayBuffer && 'transfer' in buffer) buffer.transfer(0);
}
