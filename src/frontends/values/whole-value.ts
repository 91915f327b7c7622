/** Assembles large collections into one value, for HTTP reads and exports. */

import { setImmediate as nextTurn } from 'node:timers/promises';

import { StoreError } from '../../core/errors.ts';
import type { Version } from '../../core/record/record.ts';
import { sizeText } from '../../core/size-text.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import type { ReadOutcome } from '../../replica/requests/request-outcomes.ts';
import { restIsAway, withPages, type TreePages } from '../../replica/pages/tree-pages.ts';
import { clientLimits } from '../client-limits.ts';
import { decodeCollection, encodeCollection, kinds } from './collection-codec.ts';
import { partFrom } from './collection-parts.ts';
import { expiringHashOf } from './field-expiry.ts';
import { jsonOf, shownFormOf, type ReadValue } from './json-value.ts';
import { longValueOf } from './key-value.ts';

const { clientOutputBytesMax: bytesMax } = clientLimits;

/**
 * Returns a stored version's whole value, serialised as a single buffer. Throws `VALUE_TOO_LARGE` if the value exceeds the client output
 * limit, and `QUORUM_NOT_MET` if a page of a large collection cannot be fetched.
 */
async function wholeValueOf(
  { version: { value, contentType } }: { readonly version: Pick<Version, 'value' | 'contentType'> },
  pages: TreePages | undefined,
): Promise<Uint8Array> {
  if (pages === undefined) return value;
  const { trees } = pages;
  // Use the page count to refuse an oversized value before its pages are loaded.
  const pagesIn = trees.reduce((sum, tree) => sum + tree.pages, 0);
  if (pagesIn * pageBytesMin > bytesMax) throw tooLong();
  const read = await withPages(pages, () => {
    const whole = longValueOf({ trees, contentType });
    return whole.kind === 'string' ? value : encodeCollection(whole, bytesMax).value;
  });
  if (read !== undefined) return read.result;
  throw outOfReach();
}

/** The result of a read, with a value that is complete and can be sent to a client. */
export type ShownRead =
  | Exclude<ReadOutcome, { readonly kind: 'found' }>
  | (Extract<ReadOutcome, { readonly kind: 'found' }> & { readonly version: Pick<ReadValue, 'json'> });

/**
 * If a read found a large collection, loads it in full, in the format that the `Accept` header requests. The JSON format omits hash fields
 * that have expired by `nowMs`. Throws like `wholeValueOf`.
 */
export async function withWholeValue(
  node: Pick<NodeApi, 'pagesOf'>,
  outcome: ReadOutcome,
  accept: string | undefined,
  nowMs = 0,
): Promise<ShownRead> {
  if (outcome.kind !== 'found') return outcome;
  const { dot, tombstone, contentType, expiresAtMs, checksum, value } = outcome.version;
  const shown = { dot, tombstone, contentType, expiresAtMs, checksum };
  if (outcome.version.isTree !== true) {
    const hash = shownFormOf(contentType, accept).isJson ? expiringHashOf(outcome.version) : undefined;
    if (hash === undefined) return outcome;
    return { ...outcome, version: { ...shown, value, json: Buffer.from(jsonOf(hash.hideExpired(nowMs))) } };
  }
  const pages = node.pagesOf(outcome);
  // A stream's JSON is a nested object, so it cannot be concatenated from parts.
  const isList = shownFormOf(contentType, accept).isJson && kinds.get(contentType) !== 'stream';
  if (pages === undefined || !isList) {
    return { ...outcome, version: { ...shown, value: await wholeValueOf(outcome, pages) } };
  }
  return { ...outcome, version: { ...shown, value, json: await jsonInParts(pages, contentType, nowMs) } };
}

/**
 * Builds a large collection's JSON a few thousand elements at a time. Yields to the event loop between batches, because converting the
 * whole collection can take seconds.
 */
async function jsonInParts(pages: TreePages, contentType: string, nowMs: number): Promise<Uint8Array> {
  const texts: string[] = [];
  let bytes = 0;
  for (let start = 0; ; await nextTurn()) {
    const read = await withPages(pages, () => {
      const value = longValueOf({ trees: pages.trees, contentType });
      return value.kind === 'string' ? undefined : { ...partFrom(value, start), size: value.size };
    });
    if (read?.result === undefined) throw outOfReach();
    const { result: part } = read;
    bytes += part.value.length;
    if (bytes > bytesMax) throw tooLong();
    const collection = decodeCollection(part);
    if (collection?.kind === 'hash') collection.hideExpired(nowMs);
    const text = collection === undefined ? '[]' : jsonOf(collection);
    if (text.length > 2) texts.push(text.slice(1, -1));
    start = part.end;
    if (start >= part.size) return Buffer.from(`${text.charAt(0)}${texts.join()}${text.slice(-1)}`);
  }
}

/** Lower bound on the bytes of element data in a page, used to estimate a collection's size. */
const pageBytesMin = 256;

/** Creates the retryable error for a page that cannot be fetched. */
export function outOfReach(): StoreError {
  return new StoreError(restIsAway.code, restIsAway.message, { retryable: true });
}

function tooLong(): StoreError {
  return new StoreError(
    'VALUE_TOO_LARGE',
    `this collection exceeds the reply size limit of ${sizeText(bytesMax)}; read it in parts, for example with HSCAN or LRANGE`,
  );
}
