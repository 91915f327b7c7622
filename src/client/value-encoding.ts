/** Values as bodies: text as `text/plain`, bytes as they are, and everything else as JSON. */

import { StoreError } from './store-error.ts';

/** The form in which a value is read. */
export type Reading = 'json' | 'text' | 'bytes';

export interface EncodedValue {
  readonly body: string | Uint8Array;
  readonly contentType: string;
}

/** JSON has no text for these, or an empty one. */
type Lost =
  | undefined
  | void
  | bigint
  | symbol
  | ((...parameters: never[]) => unknown)
  | ReadonlyMap<unknown, unknown>
  | ReadonlySet<unknown>
  | PromiseLike<unknown>;
type IsLost<Value> = [0] extends [1 & Value]
  ? false
  : Value extends { toJSON(): unknown }
    ? false
    : Value extends Lost
      ? true
      : false;

/** `Value` itself, or `never` if it can't be stored. An open type, such as `unknown` or a type parameter, is allowed. */
export type Storable<Value> = true extends IsLost<Value> ? never : Value;

/** Throws a `TypeError` for what JSON has no text for, or an empty one: a function, a `Map`, `NaN`, a promise. */
export function encodeValue(value: unknown): EncodedValue {
  if (typeof value === 'string') return { body: value, contentType: 'text/plain; charset=utf-8' };
  if (value instanceof Uint8Array) return { body: value, contentType: 'application/octet-stream' };
  if (value instanceof ArrayBuffer) return encodeValue(new Uint8Array(value));
  if (ArrayBuffer.isView(value)) {
    return encodeValue(new Uint8Array(value.buffer, value.byteOffset, value.byteLength));
  }
  const text = JSON.stringify(value) as string | undefined;
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1);
  const isLost = (text === 'null' && value !== null) || (text === '{}' && kind !== 'Object');
  if (text === undefined || isLost) throw new TypeError(`JSON can't hold this value of the type ${kind}`);
  return { body: text, contentType: 'application/json' };
}

/** The inverse, by the content type unless told. Throws `VALUE_INVALID` when the bytes are not what is asked for. */
export function decodeValue(
  { contentType, body }: { readonly contentType: string; readonly body: Uint8Array },
  as: Reading = readingOf(contentType, body),
): unknown {
  if (as === 'bytes') return body;
  try {
    // A byte-order mark belongs to a text, and is no part of JSON.
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: as === 'text' }).decode(body);
    return as === 'text' ? text : JSON.parse(text);
  } catch (cause) {
    throw new StoreError('VALUE_INVALID', `the value is not ${as === 'json' ? 'JSON' : 'UTF-8 text'}`, {
      cause,
    });
  }
}

/** The form in which a value of this type is read unless told. */
export function readingOf(contentType: string, body: string | Uint8Array): Reading {
  const type = contentType.split(';', 1)[0]?.trim().toLowerCase() ?? '';
  if (type === 'application/json' || type.endsWith('+json')) return 'json';
  // The type that curl and wget give to any body without one, be it text or a picture.
  if (type === 'application/x-www-form-urlencoded')
    return typeof body === 'string' || isText(body) ? 'text' : 'bytes';
  return type.startsWith('text/') ? 'text' : 'bytes';
}

export function isText(body: Uint8Array): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(body);
    return true;
  } catch {
    return false;
  }
}
