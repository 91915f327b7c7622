/** Converts between keys as users see and type them, and keys as requests name them. */

const base64Prefix = 'base64:';

export interface KeyFields {
  readonly key?: string;
  readonly key_base64?: string;
}

/**
 * A key as text. It is shown as `base64:…` if it is not UTF-8, already has that prefix, or contains a line break. Line breaks need the
 * encoding because an input field drops them, and the console would then read, write or delete a different key.
 */
export function nameOf({ key: text, key_base64: encoded }: KeyFields): string {
  if (text !== undefined && !text.startsWith(base64Prefix) && !/[\r\n]/.test(text)) return text;
  return base64Prefix + (encoded ?? base64Of(new TextEncoder().encode(text)));
}

/** Throws if the text after `base64:` is not valid base64. */
export function bytesOf(name: string): Uint8Array<ArrayBuffer> {
  if (!name.startsWith(base64Prefix)) return new TextEncoder().encode(name);
  try {
    return Uint8Array.from(atob(name.slice(base64Prefix.length)), (character) => character.charCodeAt(0));
  } catch {
    throw new Error(
      `The text after ${base64Prefix} must be base64. For a key with exactly this name, enter ${nameOf({ key: name })}`,
    );
  }
}

/** The fields by which a request in JSON names a key. */
export function fieldsOfKey(name: string): KeyFields {
  return name.startsWith(base64Prefix) ? { key_base64: base64Of(bytesOf(name)) } : { key: name };
}

/** The URL path of a key. */
export function pathOf(name: string): string {
  // Browsers resolve these two names as relative path segments, however they are escaped.
  if (name === '.' || name === '..') throw new Error('Browsers cannot send this key; use mini-dynamo get.');
  return `kv/${escaped(name)}`;
}

/** Every byte of a name, escaped for a path or a query. */
export function escaped(name: string): string {
  return Array.from(bytesOf(name), (byte) => `%${byte.toString(16).padStart(2, '0')}`).join('');
}

export function base64Of(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}
