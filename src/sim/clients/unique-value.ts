/**
 * Generates values that identify the operation that wrote them. No two operations write the same bytes, and a torn or mixed value is
 * recognised.
 *
 *   "<operation id>/<length>/" followed by pseudo-random bytes seeded by the id
 *
 * The id is hashed before it is used as the seed. If each byte were simply id + position, ids that differ by a multiple of 256 would
 * produce the same payload. One corrupted digit in the header could then yield another operation's valid value.
 */

/** Minimum length of a value: enough for its id and length. */
export const uniqueValueBytesMin = 20;

/** The value that operation `id` writes, `length` bytes long (at least `uniqueValueBytesMin`). */
export function uniqueValue(id: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  const header = `${id}/${length}/`;
  for (let index = 0; index < header.length; index++) bytes[index] = header.charCodeAt(index);
  let state = mix32(id);
  for (let index = header.length; index < length; index++) {
    // The linear congruential generator from Numerical Recipes. Use the top byte, since the low bits are less random.
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    bytes[index] = state >>> 24;
  }
  return bytes;
}

/** The finalizer of murmur3: a bijection of 32 bits in which every input bit affects every output bit. */
function mix32(id: number): number {
  let bits = Math.imul(id ^ (id >>> 16), 0x85eb_ca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2_ae35);
  return (bits ^ (bits >>> 16)) >>> 0;
}

/** Returns the id of the operation whose value is exactly `bytes`; undefined if `bytes` is not a valid generated value. */
export function parseWriterId(bytes: Uint8Array): number | undefined {
  const header = String.fromCharCode(...bytes.subarray(0, uniqueValueBytesMin));
  const match = /^(\d+)\/(\d+)\//.exec(header);
  if (match === null) return undefined;
  const id = Number(match[1]);
  if (Number(match[2]) !== bytes.length) return undefined;
  const expected = uniqueValue(id, bytes.length);
  return expected.every((byte, index) => byte === bytes[index]) ? id : undefined;
}
