/**
 * Converts between bytes, such as a key or an element, and the string that stands for them in the console.
 *
 * UTF-8 becomes its text. In other data, each byte above 0x7f becomes one of the lone surrogates U+DC80 to U+DCFF, as in Python's
 * `surrogateescape`. Nobody can type those, so typed text always stands for itself. escapes.ts shows them as `\xfe`.
 */

export interface KeyFields {
  readonly key?: string | undefined;
  readonly key_base64?: string | undefined;
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const surrogateOffset = 0xdc00;

/** The string for any bytes; the inverse of `toBytes`. */
export function fromBytes(bytes: Uint8Array): string {
  try {
    return utf8.decode(bytes);
  } catch {
    return Array.from(bytes, (byte) => String.fromCharCode(byte < 0x80 ? byte : surrogateOffset + byte)).join(
      '',
    );
  }
}

export function toBytes(text: string): Uint8Array<ArrayBuffer> {
  const encoder = new TextEncoder();
  if (!isBinary(text)) return encoder.encode(text);
  const parts = text.split(/([\udc80-\udcff])/u);
  return Uint8Array.from(
    parts.flatMap((part, at) =>
      at % 2 === 0 ? [...encoder.encode(part)] : part.charCodeAt(0) - surrogateOffset,
    ),
  );
}

/** Whether the string stands for bytes that are not UTF-8. */
export function isBinary(text: string): boolean {
  return !text.isWellFormed();
}

export function fromBase64(encoded: string): string {
  return fromBytes(Uint8Array.from(atob(encoded), (character) => character.charCodeAt(0)));
}

export function toBase64(text: string): string {
  return btoa(Array.from(toBytes(text), (byte) => String.fromCharCode(byte)).join(''));
}

/** The name of the key in a JSON reply. */
export function toName({ key, key_base64: encoded = '' }: KeyFields): string {
  return key ?? fromBase64(encoded);
}

/** Returns the `key` or `key_base64` field that identifies a key in a JSON request. */
export function toKeyFields(name: string): KeyFields {
  return isBinary(name) ? { key_base64: toBase64(name) } : { key: name };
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
  return `key_base64=${encodeURIComponent(toBase64(name))}`;
}

/** Encodes a name for any part of a URL. */
export function percentEncode(name: string): string {
  if (!isBinary(name)) return encodeURIComponent(name);
  return Array.from(toBytes(name), (byte) => `%${byte.toString(16).padStart(2, '0')}`).join('');
}

/** The inverse of `percentEncode`. A `%` that starts no escape stands for itself. */
export function percentDecode(text: string): string {
  const parts = text.split(/%([\da-f]{2})/i);
  return fromBytes(
    Uint8Array.from(
      parts.flatMap((part, at) => (at % 2 === 0 ? [...toBytes(part)] : Number.parseInt(part, 16))),
    ),
  );
}
