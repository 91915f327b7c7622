/** Converts between the display name of a key, which users see and type, and its encoding in requests. */

const base64Prefix = 'base64:';

export interface KeyFields {
  readonly key?: string;
  readonly key_base64?: string;
}

/**
 * Returns a key's display name. The name has the form `base64:…` if the key is not UTF-8, itself starts with `base64:`, or contains a line
 * break. An input field strips line breaks, so without this encoding the console would read, write or delete a different key.
 */
export function toDisplayName({ key: text, key_base64: encoded }: KeyFields): string {
  if (text !== undefined && !text.startsWith(base64Prefix) && !/[\r\n]/.test(text)) return text;
  return base64Prefix + (encoded ?? toBase64(new TextEncoder().encode(text)));
}

/** Converts a display name to the key's bytes. Throws if the text after `base64:` is not valid base64. */
export function toKeyBytes(name: string): Uint8Array<ArrayBuffer> {
  if (!name.startsWith(base64Prefix)) return new TextEncoder().encode(name);
  try {
    return Uint8Array.from(atob(name.slice(base64Prefix.length)), (character) => character.charCodeAt(0));
  } catch {
    throw new Error(
      `The text after ${base64Prefix} must be base64. For a key with exactly this name, enter ${toDisplayName({ key: name })}`,
    );
  }
}

/** Returns the `key` or `key_base64` field that identifies a key in a JSON request. */
export function toKeyFields(name: string): KeyFields {
  return name.startsWith(base64Prefix) ? { key_base64: toBase64(toKeyBytes(name)) } : { key: name };
}

/** The URL path of a key. */
export function toKeyPath(name: string): string {
  // Browsers resolve these two names as relative path segments, however they are escaped.
  if (name === '.' || name === '..')
    throw new Error('A browser cannot request the keys “.” and “..”. Use mini-dynamo get instead.');
  return `kv/${percentEncode(name)}`;
}

/** The query parameter that identifies a key. */
export function toKeyQuery(name: string): string {
  return `key_base64=${encodeURIComponent(toBase64(toKeyBytes(name)))}`;
}

/** Percent-encodes every byte of a key, for use in a URL path or query. */
export function percentEncode(name: string): string {
  return Array.from(toKeyBytes(name), (byte) => `%${byte.toString(16).padStart(2, '0')}`).join('');
}

export function toBase64(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}
