/** Reads and writes consecutive big-endian fields of messages, values and files. */

import { outOfRange } from '../errors.ts';
import {
  copyRange,
  readUint16,
  readUint32,
  readUint48,
  writeUint16,
  writeUint32,
  writeUint48,
  type ByteRange,
} from './bytes.ts';
import type { StringInterner } from '../record/string-interner.ts';

/** Creates the error to throw for malformed input. `problem` describes the problem. */
export type ErrorFactory = (problem: string, bytes: Uint8Array) => Error;

/** Reads fields in order, and throws if the input is truncated. */
export class FieldReader {
  readonly #bytes: Uint8Array;
  readonly #createError: ErrorFactory;
  #offset: number;

  constructor(bytes: Uint8Array, offset: number, createError: ErrorFactory) {
    this.#bytes = bytes;
    this.#offset = offset;
    this.#createError = createError;
  }

  get remainingBytes(): number {
    return this.#bytes.length - this.#offset;
  }

  uint8(): number {
    return this.#bytes[this.skip(1)] ?? outOfRange();
  }

  uint16(): number {
    return readUint16(this.#bytes, this.skip(2));
  }

  uint32(): number {
    return readUint32(this.#bytes, this.skip(4));
  }

  uint48(): number {
    return readUint48(this.#bytes, this.skip(6));
  }

  /** Reads `count` signed 32-bit integers. */
  words(count: number): number[] {
    const bytes = this.#bytes;
    const start = this.skip(4 * count);
    const words = new Array<number>(count);
    for (let index = 0; index < count; index++) words[index] = readUint32(bytes, start + 4 * index) | 0;
    return words;
  }

  /** Peeks at the next 32 bits, such as the length prefix of a record. */
  peekUint32(): number {
    const start = this.skip(4);
    this.#offset = start;
    return readUint32(this.#bytes, start);
  }

  /** Reads `length` bytes without copying them. */
  bytes(length: number): Uint8Array {
    const start = this.skip(length);
    return this.#bytes.subarray(start, start + length);
  }

  /** Reads an ASCII string. */
  ascii(length: number): string {
    let text = '';
    for (const byte of this.bytes(length)) text += String.fromCharCode(byte);
    return text;
  }

  /** Reads a string that recurs in many records or messages, and interns it in `interner`. */
  internedText(interner: StringInterner, length: number): string {
    const text = interner.read(this.#bytes, this.skip(length), length);
    if (text === undefined) throw this.error('has a string with invalid characters');
    return text;
  }

  /**
   * Returns the number of fixed-size items in the remaining bytes. Throws if there are more than `max`, or if the last item is truncated.
   */
  countItems(itemBytes: number, max: number): number {
    const count = this.remainingBytes / itemBytes;
    if (!Number.isInteger(count)) throw this.error('ends in the middle of an item');
    if (count > max) {
      throw this.error(`has ${count} items; at most ${max} are allowed`);
    }
    return count;
  }

  /** Skips `length` bytes, and returns the offset at which they start. */
  skip(length: number): number {
    const start = this.#offset;
    if (this.#bytes.length < start + length) throw this.error(`ends after ${this.#bytes.length} bytes`);
    this.#offset += length;
    return start;
  }

  error(problem: string): Error {
    return this.#createError(problem, this.#bytes);
  }
}

/** Writes fields in order into a preallocated array. */
export class FieldWriter {
  readonly output: Uint8Array;
  #offset: number;

  constructor(output: Uint8Array, offset = 0) {
    this.output = output;
    this.#offset = offset;
  }

  uint8(value: number): this {
    this.output[this.#advance(1)] = value;
    return this;
  }

  uint16(value: number): this {
    writeUint16(this.output, this.#advance(2), value);
    return this;
  }

  uint32(value: number): this {
    writeUint32(this.output, this.#advance(4), value);
    return this;
  }

  uint48(value: number): this {
    writeUint48(this.output, this.#advance(6), value);
    return this;
  }

  /** Writes 32-bit integers, signed or unsigned. */
  words(words: readonly number[]): this {
    const { output } = this;
    let offset = this.#advance(4 * words.length);
    for (const word of words) {
      writeUint32(output, offset, word);
      offset += 4;
    }
    return this;
  }

  bytes(bytes: Uint8Array): this {
    this.output.set(bytes, this.#advance(bytes.length));
    return this;
  }

  range(range: ByteRange): this {
    copyRange(range, this.output, this.#advance(range.end - range.start));
    return this;
  }

  /** Writes an ASCII string, without a length prefix. */
  ascii(text: string): this {
    const start = this.#advance(text.length);
    for (let index = 0; index < text.length; index++) this.output[start + index] = text.charCodeAt(index);
    return this;
  }

  #advance(length: number): number {
    const start = this.#offset;
    this.#offset += length;
    return start;
  }
}
