/**
 * The idempotency record of `once`. It holds the result of a transaction. The transaction itself writes the record, with the call's id as
 * the key.
 *
 *   {"result":{"at":"2026-01-01T00:00:00.000Z"},"result_types":{"members":{"at":{"type":"Date"}}}}
 *
 * `result_types` is present only if JSON alone would lose a type. Older client versions neither write nor read this field.
 */

import type { ClientSession } from './failover.ts';
import type { Key } from './read-result.ts';
import { formatKey } from './key-path.ts';
import type { OnceOptions } from './options.ts';
import type { StoredValue } from './stored-value.ts';
import { namingKey, StoreError, withUnknownOutcome } from './store-error.ts';
import type { BufferedTransaction, Transaction } from './transaction.ts';
import { decodeBase64, decodeValue, encodeBase64 } from './value-encoding.ts';

/** Type annotations for a value and its members. They cover only types that JSON cannot express. */
interface TypeAnnotations {
  readonly type?: keyof typeof revivers | undefined;
  readonly members?: Readonly<Record<string, TypeAnnotations>>;
}

interface OnceRecord {
  readonly result?: unknown;
  readonly result_types?: TypeAnnotations | undefined;
}

const recordContentType = 'application/json';
/** Maximum backoff before retrying an attempt whose outcome is unknown. */
const backoffMsMax = 250;

/** Node's `Buffer` class; undefined in browsers. */
const { Buffer } = globalThis as {
  readonly Buffer?: { from(bytes: Uint8Array): Uint8Array; isBuffer(value: unknown): boolean };
};

const revivers = {
  undefined: () => undefined,
  number: Number,
  bigint: (text: unknown) => BigInt(text as string),
  Date: (text: unknown) => new Date((text as string | null) ?? NaN),
  Uint8Array: (text: unknown) => decodeBase64(text as string),
  Buffer: (text: unknown) => Buffer?.from(decodeBase64(text as string)) ?? decodeBase64(text as string),
  Map: (entries: unknown) => new Map(entries as [unknown, unknown][]),
  Set: (members: unknown) => new Set(members as unknown[]),
};

/**
 * Runs `change` and stores its result under the key `id`. If that key already holds an idempotency record, returns the stored result
 * instead. Throws `VALUE_INVALID` if the key holds any other value, and a `TypeError` if `change` writes the key.
 */
export async function runOnce<Result>(
  transaction: BufferedTransaction,
  { id, ttlMs }: { readonly id: Key; readonly ttlMs: number },
  change: (transaction: Transaction) => Result | Promise<Result>,
): Promise<Result> {
  const advice = `pass once() an id that is not one of your data keys, such as once/${formatKey(id)}`;
  const stored = transaction.getStoredValue(id);
  if (stored !== undefined) {
    const record = namingKey(id, () => parseOnceRecord(stored, ttlMs));
    if (record !== undefined) return decodeResult(record) as Result;
    throw new StoreError('VALUE_INVALID', `the id is a key that already holds other data: ${advice}`, {
      outcome: 'not-applied',
      key: id,
    });
  }
  const result = await change(transaction);
  if (transaction.hasWrite(id))
    throw new TypeError(`the transaction must not write its id key, where the result is stored: ${advice}`);
  if (!transaction.isChanged) return result;
  const { json, types } = toTypedJson(result);
  const text = JSON.stringify({ result: json, result_types: types } satisfies OnceRecord);
  transaction.set(id, text, { ttlMs, contentType: recordContentType });
  // Round-trip the result through the record, so that the first call returns exactly the same result as a repeated call.
  return decodeResult(JSON.parse(text) as OnceRecord) as Result;
}

/**
 * Retries `attempt` until its outcome is known or the call times out. This is safe because a retry either finds the idempotency record or
 * applies the transaction for the first time.
 */
export async function retryWhileUnknown<Result>(
  session: ClientSession,
  { signal, timeoutMs }: OnceOptions,
  attempt: (remainingMs: number) => Promise<Result>,
): Promise<Result> {
  const deadline = session.deadlineAfter(timeoutMs);
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await attempt(Math.max(1, session.remainingMs(deadline)));
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      const isFinal = error.outcome !== 'unknown' || session.remainingMs(deadline) <= 0;
      if (isFinal) throw isFirst ? error : withUnknownOutcome(error);
      await session.sleepWithJitter(backoffMsMax, signal);
    }
  }
}

/** Parses a stored value as an idempotency record. Returns undefined if `once` did not write the value. */
function parseOnceRecord(stored: StoredValue, ttlMs: number): OnceRecord | undefined {
  if (stored.contentType !== recordContentType || stored.storedType !== undefined) return undefined;
  const value = decodeValue(stored, 'json');
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined;
  const names = Object.keys(value);
  // `{}` is the record of a call without a result, but could also be application data. A record has a TTL unless `ttlMs` is `Infinity`, so
  // `{}` without a TTL counts as application data.
  if (names.length === 0 && stored.expiresAtMs === undefined && ttlMs !== Infinity) return undefined;
  return names.every((name) => name === 'result' || name === 'result_types') ? value : undefined;
}

function decodeResult({ result, result_types: types }: OnceRecord): unknown {
  return fromTypedJson(result, types);
}

/** Splits a value into its JSON form and the types needed to restore it. */
function toTypedJson(value: unknown): {
  readonly json: unknown;
  readonly types?: TypeAnnotations | undefined;
} {
  if (value === undefined) return { json: undefined, types: { type: 'undefined' } };
  if (typeof value === 'bigint') return { json: String(value), types: { type: 'bigint' } };
  if (typeof value === 'number' && !Number.isFinite(value))
    return { json: String(value), types: { type: 'number' } };
  if (typeof value !== 'object' || value === null) return { json: value };
  // `instanceof` would fail under Jest, where values may come from another JavaScript realm.
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (type === 'Date') return { json: (value as Date).toJSON(), types: { type } };
  if (type === 'Uint8Array') {
    const types = { type: Buffer?.isBuffer(value) === true ? 'Buffer' : type } as const;
    return { json: encodeBase64(value as Uint8Array), types };
  }
  if (type === 'Map' || type === 'Set') {
    const { json, types } = toTypedJson([...(value as Iterable<unknown>)]);
    return { json, types: { ...types, type } };
  }
  const { toJSON } = value as { readonly toJSON?: unknown };
  if (typeof toJSON === 'function') return { json: value };
  const entries = Object.entries(Array.isArray(value) ? Array.from<unknown>(value) : value).map(
    ([name, member]) => ({ name, ...toTypedJson(member) }),
  );
  const members = entries.flatMap(({ name, types }) => (types === undefined ? [] : [[name, types] as const]));
  return {
    json: Array.isArray(value)
      ? entries.map(({ json }) => json)
      : Object.fromEntries(entries.map(({ name, json }) => [name, json])),
    types: members.length === 0 ? undefined : { members: Object.fromEntries(members) },
  };
}

function fromTypedJson(json: unknown, { type, members = {} }: TypeAnnotations = {}): unknown {
  for (const [name, types] of Object.entries(members)) {
    const parent = json as Record<string, unknown>;
    const value = fromTypedJson(Object.hasOwn(parent, name) ? parent[name] : undefined, types);
    // Use `defineProperty`, because assigning to a member named `__proto__` would change the prototype.
    Object.defineProperty(parent, name, { value, enumerable: true, writable: true, configurable: true });
  }
  return type === undefined ? json : revivers[type](json);
}
