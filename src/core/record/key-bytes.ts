/** A key represented as a range of a larger array, so that it can be read without copying. */

import { outOfRange } from '../errors.ts';
import { equalRanges } from '../bytes/bytes.ts';
import type { Token } from '../ring/token.ts';

export interface KeyBytes {
  readonly source: Uint8Array;
  readonly keyStart: number;
  readonly keyLength: number;
}

/** A key and its token. */
export interface TokenKey extends KeyBytes {
  readonly token: Token;
}

/** Wraps a whole array as `KeyBytes`. */
export function keyBytes(key: Uint8Array): KeyBytes {
  return { source: key, keyStart: 0, keyLength: key.length };
}

/** Whether a key begins with a prefix, ignoring the key's first `skippedBytes` bytes. */
export function startsWith(key: KeyBytes, prefix: Uint8Array, skippedBytes = 0): boolean {
  return (
    skippedBytes + prefix.length <= key.keyLength &&
    equalRanges(key.source, key.keyStart + skippedBytes, prefix, 0, prefix.length)
  );
}

/** Converts a key to a string with one character per byte. Distinct keys give distinct strings. */
export function keyToString({ source, keyStart, keyLength }: KeyBytes): string {
  // Appending single characters would build a rope, which the next `Map` lookup has to flatten.
  let text = '';
  for (let chunkStart = 0; chunkStart < keyLength; chunkStart += charactersPerCall) {
    const length = Math.min(charactersPerCall, keyLength - chunkStart);
    const codes = (codesByLength[length] ??= new Array<number>(length).fill(0));
    for (let index = 0; index < length; index++)
      codes[index] = source[keyStart + chunkStart + index] ?? outOfRange();
    text += String.fromCharCode(...codes);
  }
  return text;
}

const charactersPerCall = 128;
/** Scratch space for the arguments of `String.fromCharCode`. */
const codesByLength = new Array<number[] | undefined>(charactersPerCall + 1).fill(undefined);

/** Returns the key as a `Uint8Array`, without copying it. */
export function keyView({ source, keyStart, keyLength }: KeyBytes): Uint8Array {
  return keyLength === source.length ? source : source.subarray(keyStart, keyStart + keyLength);
}

/** Copies a key for long-term use. `slice` is avoided because it does not copy a `Buffer`. */
export function copyKey(key: Uint8Array): Uint8Array {
  return new Uint8Array(key);
}
