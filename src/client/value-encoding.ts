/** Encodes values as HTTP bodies: strings as `text/plain`, bytes unchanged, and everything else as JSON. */

import { StoreError } from './store-error.ts';
import { isNodeStream, refuseLostContent } from './lost-content.ts';

export type Decoding = 'json' | 'text' | 'bytes';

export interface EncodedValue {
  readonly body: string | Uint8Array;
  readonly contentType: string;
}

/** Types that `JSON.stringify` drops, rejects or turns into `{}`. */
export type Unserializable =
  | undefined
  | void
  | bigint
  | symbol
  | ((...parameters: never[]) => unknown)
  | ReadonlyMap<unknown, unknown>
  | ReadonlySet<unknown>
  | PromiseLike<unknown>;
// Only `any` passes the first check. The usual check, `0 extends 1 & Value`, would reject a type parameter that extends `object`.
export type IsUnserializable<Value> = [Value] extends [{ readonly isAny: never }]
  ? false
  : Value extends { toJSON(): unknown }
    ? false
    : Value extends Unserializable
      ? true
      : false;

/** `Value` itself, or `never` if it can't be stored. `any`, `unknown` and type parameters are allowed. */
export type Storable<Value> = true extends IsUnserializable<Value> ? never : Value;

/**
 * Encodes a value, and chooses its content type. Throws a `TypeError` for a value that JSON cannot represent, such as a function, a `Map`,
 * `NaN`, a stream or a `Promise`. The same holds for such a value if it is nested.
 */
export function encodeValue(value: unknown): EncodedValue {
  if (typeof value === 'string') return { body: value, contentType: 'text/plain; charset=utf-8' };
  // The bytes are copied, because the caller may reuse its buffer while the request waits.
  if (value instanceof Uint8Array)
    return { body: new Uint8Array(value), contentType: 'application/octet-stream' };
  if (value instanceof ArrayBuffer) return encodeValue(new Uint8Array(value));
  if (ArrayBuffer.isView(value)) {
    return encodeValue(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
  }
  if (isNodeStream(value))
    throw new TypeError('a stream cannot be stored: read it into a string or bytes first');
  const text = JSON.stringify(value) as string | undefined;
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1);
  const isUnserializable = (text === 'null' && value !== null) || (text === '{}' && kind !== 'Object');
  if (text === undefined || isUnserializable)
    throw new TypeError(`this value of type ${kind} cannot be stored as JSON`);
  refuseLostContent(value, text);
  return { body: text, contentType: 'application/json' };
}

/** Decodes a body, by default according to its content type. Throws `VALUE_INVALID` for invalid UTF-8 text or invalid JSON. */
export function decodeValue(
  { contentType, body }: { readonly contentType: string; readonly body: Uint8Array },
  as: Decoding = chooseDecoding(contentType, body),
): unknown {
  if (as === 'bytes') return body;
  try {
    // A byte-order mark is kept in text, and ignored in JSON.
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: as === 'text' }).decode(body);
    return as === 'text' ? text : JSON.parse(text);
  } catch (cause) {
    throw new StoreError('VALUE_INVALID', `the value is not ${as === 'json' ? 'JSON' : 'UTF-8 text'}`, {
      cause,
    });
  }
}

/** The default decoding for a content type. */
export function chooseDecoding(contentType: string, body: string | Uint8Array): Decoding {
  const type = contentType.split(';', 1)[0]?.trim().toLowerCase() ?? '';
  if (type === 'application/json' || type.endsWith('+json')) return 'json';
  // curl and wget send this content type by default, for both text and binary bodies, so inspect the body.
  if (type === 'application/x-www-form-urlencoded')
    return typeof body === 'string' || isUtf8(body) ? 'text' : 'bytes';
  return type.startsWith('text/') ? 'text' : 'bytes';
}

export function isUtf8(body: Uint8Array): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(body);
    return true;
  } catch {
    return false;
  }
}

/** The JSON fields that identify a key in a response. */
export interface KeyFields {
  readonly key?: string | undefined;
  readonly key_base64?: string | undefined;
}

export function parseKeyFields({ key, key_base64: encoded }: KeyFields): string | Uint8Array | undefined {
  return encoded === undefined ? key : decodeBase64(encoded);
}

export function decodeBase64(text: string): Uint8Array {
  const characters = atob(text);
  const bytes = new Uint8Array(characters.length);
  for (let index = 0; index < bytes.length; index++) bytes[index] = characters.charCodeAt(index);
  return bytes;
}

/** A multiple of 3, so that only the last chunk is padded. A string that grows byte by byte would take 32 bytes of heap for each. */
const base64ChunkBytes = 3 * 2_048;

export function encodeBase64(bytes: Uint8Array): string {
  const parts: string[] = [];
  for (let start = 0; start < bytes.length; start += base64ChunkBytes)
    parts.push(btoa(String.fromCharCode(...bytes.subarray(start, start + base64ChunkBytes))));
  return parts.join('');
}
