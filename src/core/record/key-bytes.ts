/** A key as a range of a larger array, to read it without a copy. */

import { equalRanges } from '../bytes.ts';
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

/** A key that spans a whole array. */
export function keyBytes(key: Uint8Array): KeyBytes {
  return { source: key, keyStart: 0, keyLength: key.length };
}

/** Whether a key begins with a prefix, once its first `skippedBytes` are left out. */
export function beginsWith(key: KeyBytes, prefix: Uint8Array, skippedBytes = 0): boolean {
  return (
    skippedBytes + prefix.length <= key.keyLength &&
    equalRanges(key.source, key.keyStart + skippedBytes, prefix, 0, prefix.length)
  );
}

/** A key as text with one character for each byte. Distinct keys have distinct texts. */
export function keyText({ source, keyStart, keyLength }: KeyBytes): string {
  let text = '';
  for (let at = keyStart; at < keyStart + keyLength; at++) text += String.fromCharCode(source[at] ?? 0);
  return text;
}

/** A key as an array of its own. */
export function keyOf({ source, keyStart, keyLength }: KeyBytes): Uint8Array {
  return keyLength === source.length ? source : source.subarray(keyStart, keyStart + keyLength);
}

/** Copies a key for long-term use. `slice` would share memory if the array is a `Buffer`. */
export function copyOf(key: Uint8Array): Uint8Array {
  return new Uint8Array(key);
}
