/** Encodes keys for URLs. The client also uses the encoded form to compare keys. */

import type { Key } from './read-result.ts';

const unreserved = /[A-Za-z0-9_~-]/;

/**
 * Percent-encodes every byte except ASCII letters, digits, `_`, `~` and `-`. Dots are encoded because a path segment `.` or `..` would be
 * normalised in transit. Throws for a string with a lone surrogate, which has no UTF-8 encoding.
 */
export function encodeKey(key: Key): string {
  const bytes = toBytes(key);
  let path = '';
  for (const byte of bytes) {
    const character = String.fromCharCode(byte);
    path += unreserved.test(character) ? character : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  }
  return path;
}

/** A key as messages show it. */
export function formatKey(key: Key): string {
  return typeof key === 'string' ? key : encodeKey(key);
}

export function uniqueKeys(keys: Iterable<Key>): Key[] {
  return [...new Map(Array.from(keys, (key) => [encodeKey(key), key])).values()];
}

/** Compares two keys in byte order. */
export function compareKeys(first: Key, second: Key): number {
  const [left, right] = [toBytes(first), toBytes(second)];
  const index = left.findIndex((byte, position) => byte !== right[position]);
  return index < 0 ? left.length - right.length : (left[index] ?? 0) - (right[index] ?? -1);
}

/** Converts a key to bytes. The type is checked because an untyped JavaScript caller may pass anything, such as a numeric row id. */
function toBytes(key: unknown): Uint8Array {
  if (key instanceof Uint8Array) return key;
  if (typeof key !== 'string')
    throw new TypeError(`a key must be a string or a Uint8Array, not ${typeof key}`);
  if (!key.isWellFormed()) throw new TypeError('the key is not valid Unicode: it has a lone surrogate');
  return new TextEncoder().encode(key);
}
