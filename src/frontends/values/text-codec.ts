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

export function bytesOf(text: BinaryText): Uint8Array {
  return Buffer.from(text, 'latin1');
}

export function textOf(bytes: Uint8Array): BinaryText {
  return textFrom(bytes, 0);
}

/** Like `textOf`, but starts at byte offset `start`. */
export function textFrom({ buffer, byteOffset, length }: Uint8Array, start: number): BinaryText {
  return Buffer.from(buffer, byteOffset + start, length - start).toString('latin1');
}

export function withLength(text: BinaryText): BinaryText {
  return numberText(text.length) + text;
}

/** Encodes a number up to 2^53. */
export function numberText(value: number): BinaryText {
  if (value < 0x80) return String.fromCharCode(value);
  return String.fromCharCode((value % 0x80) + 0x80) + numberText(Math.floor(value / 0x80));
}

/** A decoder. After the first invalid or truncated field, `isSound` is false and all reads return empty values. */
export class TextReader {
  readonly #source: Buffer;
  /** The source as a string, which is cheaper to slice. */
  readonly #text: BinaryText;
  #at: number;
  isSound = true;

  constructor({ buffer, byteOffset, length }: Uint8Array, start = 0) {
    this.#source = Buffer.from(buffer, byteOffset, length);
    this.#text = this.#source.toString('latin1');
    this.#at = start;
  }

  get isAtEnd(): boolean {
    return this.isSound && this.#at === this.#text.length;
  }

  /** Reads a count or length. A value greater than the number of remaining bytes is invalid. */
  count(): number {
    const value = this.number();
    return this.#fits(value) ? value : 0;
  }

  number(): number {
    let value = 0;
    for (let unit = 1; unit < 2 ** 53; unit *= 0x80) {
      const byte = this.#source[this.#at++] ?? 0;
      value += (byte & 0x7f) * unit;
      if (byte < 0x80) return this.#fits(0) ? value : 0;
    }
    return this.#fits(Infinity) ? value : 0;
  }

  text(): BinaryText {
    return this.take(this.count());
  }

  /** The next `length` bytes. */
  take(length: number): BinaryText {
    if (!this.#fits(length)) return '';
    this.#at += length;
    return this.#text.slice(this.#at - length, this.#at);
  }

  score(): number {
    if (!this.#fits(scoreBytes)) return 0;
    const score = this.#source.readDoubleBE(this.#at);
    this.#at += scoreBytes;
    this.isSound = !Number.isNaN(score);
    return score;
  }

  #fits(bytes: number): boolean {
    this.isSound &&= bytes <= this.#text.length - this.#at;
    return this.isSound;
  }
}
