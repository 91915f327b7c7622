/** The types of keys and read results, and the decoding of read responses. */

import type { KeyOutcome } from './bulk.ts';
import type { ClientResponse } from './failover.ts';
import { StoreError, withKey } from './store-error.ts';
import { parseEtag } from './stored-siblings.ts';
import { decodeValue, type Decoding } from './value-encoding.ts';

/** A key: a string, or bytes for a key that is not UTF-8. */
export type Key = string | Uint8Array;

/** A value and its version. */
export interface Found<Value> {
  readonly value: Value;
  /** The version id. Pass it as `ifVersion` for a compare-and-set, or as `after` to order a later write after this version. */
  readonly version: string;
  /** When the value expires, as Unix time in milliseconds, according to the nodes' clocks. Absent if it has no TTL. */
  readonly expiresAtMs?: number;
  /** The causal context, present only for keys that keep siblings. To replace this value, pass it as `context` to the next write. */
  readonly context?: string;
}

/** The outcome for one key of `getMany`: either `result`, as `get` returns it, or `error`. */
export type ReadOutcome<Value, K extends Key = Key> = KeyOutcome<K, Found<Value> | undefined>;

/** The result of `add`. */
export interface Sum<Value> extends Found<Value> {
  /**
   * True if the response was lost and the request was retried. The addition was applied exactly once, but `value` may include later
   * additions, so another client may have received the same number.
   */
  readonly mayBeLater?: true;
}

/** Decodes the response to a read; undefined if the key does not exist. */
export function parseReadResponse(
  response: ClientResponse,
  as: Decoding | undefined,
): Found<unknown> | undefined {
  if (isMissing(response)) return undefined;
  const expiresAt = response.headers.get('x-expires-at');
  return {
    value: decodeValue(response, as),
    ...parseVersion(response),
    ...(expiresAt === null ? {} : { expiresAtMs: Number(expiresAt) }),
  };
}

/** Decodes the response for one watched key. A decoding error is returned in the outcome, so that it does not affect other keys. */
export function toReadOutcome<Value>(
  key: Key,
  response: ClientResponse,
  as: Decoding | undefined,
): ReadOutcome<Value> {
  try {
    return { key, result: parseReadResponse(response, as) as Found<Value> | undefined };
  } catch (error) {
    if (error instanceof StoreError) return { key, error: withKey(error, key) };
    throw error;
  }
}

/** Whether a read found no value. Throws `SIBLINGS` if it found several. */
export function isMissing({ status }: ClientResponse): boolean {
  if (status !== 300) return status === 404;
  const message =
    'this key has several concurrent values: combine them with merge(), or read them all with siblings()';
  throw new StoreError('SIBLINGS', message);
}

export function parseVersion({ headers }: ClientResponse): {
  readonly version: string;
  readonly context?: string;
} {
  const context = headers.get('x-causal-context');
  return { version: parseEtag(headers.get('etag')), ...(context === null ? {} : { context }) };
}
