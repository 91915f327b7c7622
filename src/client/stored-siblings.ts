/** Parses a node's response for a key that keeps siblings (docs/reference/http-api.md). */

import type { ClientResponse } from './failover.ts';
import { parseStoredValue, type NewValue, type StoredValue } from './stored-value.ts';
import { StoreError } from './store-error.ts';
import { decodeBase64, decodeValue } from './value-encoding.ts';

export interface StoredSibling extends StoredValue {
  readonly version: string;
}

export interface StoredSiblings {
  /** Oldest first. */
  readonly siblings: readonly StoredSibling[];
  /** The causal context: a write with it replaces exactly these siblings. Empty if there are none. */
  readonly context: string;
}

/** Extracts the siblings from the response to a read. Throws `NO_SIBLINGS` if siblings are not enabled for the key. */
export function parseSiblings(response: ClientResponse): StoredSiblings {
  const { status, headers, contentType, body } = response;
  if (status === 404) return { siblings: [], context: '' };
  const context = headers.get('x-causal-context');
  if (context === null) throw createNoSiblingsError();
  if (status !== 300) {
    return {
      siblings: [{ ...parseStoredValue(response), version: parseEtag(headers.get('etag')) }],
      context,
    };
  }
  const { siblings } = decodeValue({ contentType, body }, 'json') as MultipleChoicesBody;
  return { siblings: siblings.map(parseValueEntry), context };
}

/**
 * Chooses the error to report when the read of a `merge` returned 404 and the write then failed.
 *
 * Siblings may not be enabled for the key, which a 404 does not reveal. A node then rejects an empty causal context with `BAD_REQUEST`, but
 * a write can get that code for other reasons too. To tell the cases apart, `readWithEmptyContext` sends a read with the empty context. If
 * that read is also rejected, the error is `NO_SIBLINGS`. This works with nodes of every release.
 */
export async function diagnoseMergeFailure(
  error: unknown,
  readWithEmptyContext: () => Promise<unknown>,
): Promise<unknown> {
  if (!isBadRequest(error)) return error;
  const areSiblingsDisabled = await readWithEmptyContext().then(() => false, isBadRequest);
  return areSiblingsDisabled ? createNoSiblingsError(error) : error;
}

function isBadRequest(error: unknown): error is StoreError {
  return error instanceof StoreError && error.code === 'BAD_REQUEST';
}

function createNoSiblingsError(cause?: StoreError): StoreError {
  const message =
    "siblings are not enabled for this key: use update(), or enable them for the key's prefix in the cluster's settings";
  return new StoreError('NO_SIBLINGS', message, { outcome: cause?.outcome, key: cause?.key, cause });
}

/** The body of a `300 Multiple Choices`. */
interface MultipleChoicesBody {
  readonly siblings: readonly ValueEntry[];
}

/** A value in a JSON response: a sibling, or an entry of an ordered listing. */
export interface ValueEntry {
  readonly value?: string;
  readonly value_base64?: string;
  readonly content_type: string;
  readonly stored_type?: string;
  readonly expires_at?: number;
  readonly etag: string;
}

export function parseValueEntry(entry: ValueEntry): StoredSibling {
  const { value, value_base64: encoded = '', content_type: contentType, etag } = entry;
  const body = value === undefined ? decodeBase64(encoded) : new TextEncoder().encode(value);
  const { stored_type: storedType, expires_at: expiresAtMs } = entry;
  return { body, contentType, storedType, expiresAtMs, version: parseEtag(etag) };
}

/** Whether `value` equals the stored value, so that writing it would change nothing. */
export function equalsStored(value: NewValue, { body, contentType }: StoredSibling): boolean {
  const isText = typeof value.body === 'string' && value.contentType === contentType;
  return isText && value.body === new TextDecoder('utf-8', { ignoreBOM: true }).decode(body);
}

/** The timestamp at the start of a version string, as Unix time in milliseconds. */
export function parseVersionTimestampMs(version: string): number {
  return Number.parseInt(version, 10);
}

/** Extracts the version from an `ETag`, ignoring the weak prefix (`W/`) that a proxy may add. */
export function parseEtag(etag: string | null): string {
  return (etag ?? '').replace(/^W\//, '').replaceAll('"', '');
}
