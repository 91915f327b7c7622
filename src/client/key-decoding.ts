/** The form in which a client returns keys: unchanged, or always as strings if it was created with `keysAs: 'text'`. */

import type { KeyOutcome } from './bulk.ts';
import type { Key } from './read-result.ts';
import { StoreError } from './store-error.ts';
import { isUtf8 } from './value-encoding.ts';

export type KeyDecoder<K extends Key> = (key: Key) => K;

/** Returns the decoder for the option `keysAs`, which a JavaScript caller may have set to anything. */
export function chooseKeyDecoder(keysAs: unknown): KeyDecoder<Key> {
  if (keysAs === undefined) return (key) => key;
  if (keysAs === 'text') return decodeKeyAsText;
  throw new TypeError(`keysAs must be 'text' or undefined, not ${JSON.stringify(keysAs)}`);
}

/** Throws `KEY_NOT_TEXT` for a key that is not UTF-8. With replacement characters, the string would name a different key. */
export function decodeKeyAsText(key: Key): string {
  if (typeof key === 'string') return key;
  if (isUtf8(key)) return new TextDecoder('utf-8', { ignoreBOM: true }).decode(key);
  const message = "this key is not UTF-8 text: use a client without keysAs: 'text' for it";
  throw new StoreError('KEY_NOT_TEXT', message, { key });
}

/** Decodes the key of an outcome. If that fails, returns the error as the outcome of `fallbackKey`. */
export function decodeOutcomeKey<K extends Key, Result>(
  outcome: KeyOutcome<Key, Result>,
  decodeKey: KeyDecoder<K>,
  fallbackKey: string,
): KeyOutcome<K, Result> {
  try {
    return { ...outcome, key: decodeKey(outcome.key) };
  } catch (error) {
    if (error instanceof StoreError) return { key: decodeKey(fallbackKey), error };
    throw error;
  }
}
