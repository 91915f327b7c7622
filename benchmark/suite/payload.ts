/**
 * Generates the text of keys and values. Keys are 16 bytes long, as in `redis-benchmark`. A value is a slice of one random string, and its
 * "salt" is the offset at which the slice starts.
 *
 * The string contains only letters and digits, so it needs no escaping in any protocol. Being random, it compresses poorly.
 */

import { randomBytes } from 'node:crypto';

/** The number of distinct values of each length. */
const saltsMax = 1_024;
/** The number of distinct values that are cached in base64. They take about 20 MiB at most. */
const encodedSaltsMax = 16;
const keyDigits = 12;

/** The text of a key, such as `user000000000042`. */
export function keyText(key: number): string {
  return `user${String(key).padStart(keyDigits, '0')}`;
}

export function drawSalt(): number {
  return Math.floor(Math.random() * saltsMax);
}

export class Payload {
  readonly valueBytes: number;
  readonly #text: string;
  readonly #encoded: string[] = [];

  constructor(valueBytes: number) {
    this.valueBytes = valueBytes;
    const text = randomBytes(valueBytes + saltsMax).toString('base64');
    this.#text = text.replaceAll(/[+/=]/g, 'x');
  }

  /** Returns the value for a salt. The same salt always gives the same value. */
  value(salt: number): string {
    const offset = salt % saltsMax;
    return this.#text.slice(offset, offset + this.valueBytes);
  }

  /** Returns a value in base64, for protocols that need it. Several salts share each encoded value; see `encodeSalt`. */
  encodedValue(salt: number): string {
    const index = encodeSalt(salt);
    return (this.#encoded[index] ??= Buffer.from(this.value(index), 'latin1').toString('base64'));
  }
}

/** The salt of the value that `encodedValue(salt)` actually encodes. */
export function encodeSalt(salt: number): number {
  return salt % encodedSaltsMax;
}
