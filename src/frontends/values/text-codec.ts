/**
 * Encodes and decodes a sequence of byte strings and whole numbers. The output is built as a latin1 string first, since one long
 * string is faster to build than many short arrays.
 *
 * A byte string is encoded as its length, followed by its bytes. Numbers are unsigned LEB128 varints: 7 bits per byte, lowest first, with
 * the top bit set if another byte follows.
 */

/** Bytes as a `latin1` string: usable as a map key, and cheap for many short values. */
export type BinaryText = string;

const scoreBytes = 8;

export function toBytes(text: BinaryText): Uint8Array {
  return Buffer.from(text, 'latin1');
}

export function toBinaryText(bytes: Uint8Array): BinaryText {
  return toBinaryTextFrom(bytes, 0);
}

/** Like `toBinaryText`, but starts at byte offset `start`. */
export function toBinaryTextFrom({ buffer, byteOffset, length }: Uint8Array, start: number): BinaryText {
  return Buffer.from(buffer, byteOffset + start, length - start).toString('latin1');
}

export function encodeWithLength(text: BinaryText): BinaryText {
  return encodeVarint(text.length) + text;
}

/** Encodes a number up to 2^53. */
export function encodeVarint(value: number): BinaryText {
  if (value < 0x80) return String.fromCharCode(value);
  return String.fromCharCode((value % 0x80) + 0x80) + encodeVarint(Math.floor(value / 0x80));
}

/** A decoder. After the first invalid or truncated field, `isValid` is false and all reads return empty values. */
export class TextReader {
  readonly #source: Buffer;
  /** The source as a string, which is cheaper to slice. */
  readonly #text: BinaryText;
  #offset: number;
  isValid = true;

  constructor({ buffer, byteOffset, length }: Uint8Array, start = 0) {
    this.#source = Buffer.from(buffer, byteOffset, length);
    this.#text = this.#source.toString('latin1');
    this.#offset = start;
  }

  get isAtEnd(): boolean {
    return this.isValid && this.#offset === this.#text.length;
  }

  /** Reads a count or length. A value greater than the number of remaining bytes is invalid. */
  count(): number {
    const value = this.number();
    return this.#checkRemaining(value) ? value : 0;
  }

  number(): number {
    let value = 0;
    for (let unit = 1; unit < 2 ** 53; unit *= 0x80) {
      const byte = this.#source[this.#offset++] ?? 0;
      value += (byte & 0x7f) * unit;
      if (byte < 0x80) return this.#checkRemaining(0) ? value : 0;
    }
    return this.#checkRemaining(Infinity) ? value : 0;
  }

  text(): BinaryText {
    return this.take(this.count());
  }

  /** The next `length` bytes. */
  take(length: number): BinaryText {
    if (!this.#checkRemaining(length)) return '';
    this.#offset += length;
    return this.#text.slice(this.#offset - length, this.#offset);
  }

  score(): number {
    if (!this.#checkRemaining(scoreBytes)) return 0;
    const score = this.#source.readDoubleBE(this.#offset);
    this.#offset += scoreBytes;
    this.isValid = !Number.isNaN(score);
    return score;
  }

  #checkRemaining(bytes: number): boolean {
    this.isValid &&= bytes <= this.#text.length - this.#offset;
    return this.isValid;
  }
}
