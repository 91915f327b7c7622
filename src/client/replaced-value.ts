/**
 * A value that a function turns into a new one, which keeps its type, its expiry and the digits of its numbers.
 *
 * The function must get the value as its writer meant it. Redis clients write texts without a type, which are read as
 * bytes unless told, and arithmetic or `{ ...cart }` on these would store nonsense. Their hashes, sets and lists are
 * shown as JSON, which would take the place of the collection.
 */

import type { ExactNumbers } from './exact-numbers.ts';
import type { Sent } from './failover.ts';
import { StoreError } from './store-error.ts';
import { decodeValue, encodeValue, isText, readingOf, type Reading } from './value-encoding.ts';

export interface StoredValue {
  readonly body: Uint8Array;
  readonly contentType: string;
  /**
   * The type in the store where `contentType` doesn't tell it: `none`, or that of a collection. Nodes of the first
   * releases leave it out.
   */
  readonly storedType?: string | undefined;
  /** Milliseconds since 1970; undefined for a value that stays. */
  readonly expiresAtMs?: number | undefined;
}

export interface NewValue {
  readonly body: string | Uint8Array;
  readonly contentType: string;
  readonly ttlMs?: number | undefined;
  readonly expiresAtMs?: number | undefined;
}

export interface NewValueOptions {
  /** How the replaced value was read. */
  readonly as?: Reading | undefined;
  readonly contentType?: string | undefined;
  readonly ttlMs?: number | undefined;
}

const collectionType = /^application\/vnd\.mini-dynamo\.(.+)$/;

export function storedValueOf({ headers, contentType, body }: Sent): StoredValue {
  const expiresAt = headers.get('x-expires-at');
  return {
    body,
    contentType,
    storedType: headers.get('x-stored-type') ?? undefined,
    expiresAtMs: expiresAt === null ? undefined : Number(expiresAt),
  };
}

/** Throws `VALUE_INVALID` for a value of which a new one would be something else. */
export function refuseCollection({ storedType = '' }: StoredValue): void {
  const [, collection] = collectionType.exec(storedType) ?? [];
  if (collection === undefined) return;
  const message = `this is a ${collection} of Redis clients, and would become JSON: change it with their commands`;
  throw new StoreError('VALUE_INVALID', message, { outcome: 'not-applied' });
}

/** The argument of the function. Throws `VALUE_INVALID` for a value that it could only destroy. */
export function decodeToReplace(
  stored: StoredValue,
  as: Reading | undefined,
  numbers: ExactNumbers,
): unknown {
  refuseCollection(stored);
  const { storedType, body } = stored;
  if (as === undefined && storedType === 'none' && isText(body)) {
    const message =
      "this text was written without a type, as Redis clients do: say how to read it, such as { as: 'json' }";
    throw new StoreError('VALUE_INVALID', message, { outcome: 'not-applied' });
  }
  const value = decodeValue(stored, as);
  if ((as ?? readingOf(stored.contentType, body)) === 'json')
    numbers.note(stored, new TextDecoder().decode(body), value);
  return value;
}

/** The new value as it is sent. `isOneOfSeveral` says that it is made of siblings, of which `replaced` is one. */
export function encodeOver(
  value: unknown,
  replaced: StoredValue | undefined,
  options: NewValueOptions,
  { numbers, isOneOfSeveral = false }: { readonly numbers: ExactNumbers; readonly isOneOfSeveral?: boolean },
): NewValue {
  const { as, ttlMs } = options;
  const { body, contentType } = encodeValue(value);
  const expiresAtMs = ttlMs === undefined ? replaced?.expiresAtMs : undefined;
  const kept = replaced?.storedType === undefined ? replaced : undefined;
  const isAlike =
    kept !== undefined && readingOf(contentType, body) === (as ?? readingOf(kept.contentType, kept.body));
  const isJson = typeof body === 'string' && typeof value !== 'string';
  return {
    body: isJson ? numbers.restore(value, body, isOneOfSeveral ? undefined : replaced) : body,
    contentType: options.contentType ?? (isAlike ? kept.contentType : contentType),
    ttlMs,
    expiresAtMs,
  };
}

/** The value that stays longest. */
export function longestLived<Value extends StoredValue>(values: readonly Value[]): Value | undefined {
  const [first, ...others] = values;
  const endOf = ({ expiresAtMs = Infinity }: Value): number => expiresAtMs;
  return first && others.reduce((longest, each) => (endOf(each) > endOf(longest) ? each : longest), first);
}

/** The parameter `ttl`; without it the value stays. */
export function ttlOf(ttlMs: number | undefined): number | undefined {
  return ttlMs === Infinity ? undefined : ttlMs;
}
