/**
 * `GET /keys?order=asc`: lists the keys of one key group in byte order, with their values and versions.
 *
 * A page is one snapshot. Its cursor holds the direction and the last listed key, so it is valid on every node and never expires. A key
 * that exists throughout a listing appears exactly once.
 */

import { compareBytes } from '../../core/bytes/bytes.ts';
import { badRequest, errorCodeOf, errorMessageOf, StoreError } from '../../core/errors.ts';
import { formatDot } from '../../core/record/dot.ts';
import { keyBytes, startsWith } from '../../core/record/key-bytes.ts';
import type { RangePage, RangeRequest } from '../../node/requests/api/request-outcomes.ts';
import type { NodeApi } from '../../node/node-api.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import { runMeteredRead, type ReadMeter } from '../../serving/memory/metered-read.ts';
import { TimeSlices } from '../../serving/operations/time-slices.ts';
import { checkKeyLength, encodeBase64, quoteKey, toKeyFields, tryDecodeUtf8 } from '../../values/json-key.ts';
import { toResponseValue } from '../../values/json-value.ts';
import { loadFullValue, type FullRead } from '../kv/load-full-value.ts';
import type { ClientReply } from '../connection/client-reply.ts';
import { defaultContentType, storedTypeHeader } from '../kv/key-replies.ts';
import { parseQueryFields } from '../query-fields.ts';
import { jsonType, type RouteResponse } from '../route.ts';

/** While a value is converted, it is in memory as bytes, as text, as JSON and as a part of the reply. */
const copiesPerValue = 4;
/** JSON needs six bytes for each of these characters, so a value that contains one is sent as base64. */
// oxlint-disable-next-line no-control-regex -- the pattern is about control characters
const controlPattern = /[\0-\x07\x0b\x0e-\x1f]/;

export function isOrderedListing(query: string): boolean {
  return /(?:^|&)order=/.test(query);
}

/** Throws `PERMISSION_DENIED` unless the user may read the whole prefix, `BAD_REQUEST`, and the errors of `readRange`. */
export async function listInOrder(
  node: NodeApi,
  query: string,
  exchange: ClientReply,
): Promise<RouteResponse> {
  const range = parseRange(query);
  if (exchange.user?.mayReadPrefix(range.prefix) === false)
    throw new StoreError(
      'PERMISSION_DENIED',
      'an ordered listing needs read permission for the whole prefix',
    );
  return await runMeteredRead(exchange.reservation, async (meter) => {
    const page = await node.readRange({ ...range, client: exchange, memory: meter });
    return { type: jsonType, body: await encodePage(node, page, range, meter) };
  });
}

async function encodePage(
  node: NodeApi,
  { entries, hasMore }: RangePage,
  range: RangeRequest,
  meter: ReadMeter,
): Promise<Buffer> {
  const slices = new TimeSlices();
  const options = { accept: undefined, nowMs: node.wallNow(), meter };
  const items: Buffer[] = [];
  let bytes = 0;
  let lastKey: Uint8Array | undefined;
  for (const { key, read } of entries) {
    // `readRange` can only estimate the size of a collection.
    if (bytes > range.bytesMax) break;
    const fullRead = await loadFullValue(node, read, options).catch((error: unknown) => {
      throw new StoreError(errorCodeOf(error), `${quoteKey(key)}: ${errorMessageOf(error)}`);
    });
    lastKey = key;
    if (fullRead.kind !== 'found') continue;
    bytes += key.length + (fullRead.version.json ?? fullRead.version.value).length;
    meter.reserveOrThrow(copiesPerValue * bytes, 'growing');
    items.push(Buffer.from((items.length === 0 ? '' : ',') + encodeEntry(key, fullRead)));
    if (slices.isExpired) await slices.next();
  }
  const isLastPage = !hasMore && lastKey === entries.at(-1)?.key;
  const cursor = isLastPage || lastKey === undefined ? null : formatCursor(lastKey, range);
  return Buffer.concat([
    Buffer.from('{"keys":['),
    ...items,
    Buffer.from(`],"cursor":${JSON.stringify(cursor)}}`),
  ]);
}

function encodeEntry(key: Uint8Array, { version }: Extract<FullRead, { readonly kind: 'found' }>): string {
  const { value, contentType, isJson } = toResponseValue(version);
  const text = tryDecodeUtf8(value);
  return JSON.stringify({
    ...toKeyFields(key),
    ...(text === undefined || controlPattern.test(text)
      ? { value_base64: encodeBase64(value) }
      : { value: text }),
    content_type: contentType === '' ? defaultContentType : contentType,
    stored_type: storedTypeHeader(version.contentType, isJson),
    etag: formatDot(version.dot),
    expires_at: version.expiresAtMs === 0 ? undefined : version.expiresAtMs,
  });
}

function parseRange(query: string): RangeRequest {
  const fields = parseQueryFields(query, ['order', 'prefix', 'start', 'end', 'limit', 'cursor']);
  const [order, limit = String(clientLimits.keysPageMax), cursor] = [
    fields.order,
    fields.limit,
    fields.cursor,
  ].map((bytes) => bytes && Buffer.from(bytes).toString());
  if (order !== 'asc' && order !== 'desc') throw badRequest('order must be asc or desc');
  if (!/^[1-9]\d*$/.test(limit) || Number(limit) > clientLimits.keysPageMax)
    throw badRequest(`limit must be an integer from 1 to ${clientLimits.keysPageMax}`);
  const range = {
    prefix: checkKeyLength(fields.prefix ?? new Uint8Array(0)),
    start: fields.start,
    end: fields.end,
    isReverse: order === 'desc',
    limit: Number(limit),
    bytesMax: clientLimits.orderedPageBytesMax,
  };
  return cursor === undefined ? range : resumeAt(cursor, range);
}

function formatCursor(lastKey: Uint8Array, { isReverse }: RangeRequest): string {
  return (isReverse ? 'd' : 'a') + Buffer.from(lastKey).toString('base64url');
}

/** Narrows the range to the keys beyond the cursor. A cursor never widens it. */
function resumeAt(cursor: string, range: RangeRequest): RangeRequest {
  const lastKey = Buffer.from(cursor.slice(1), 'base64url');
  if (formatCursor(lastKey, range) !== cursor || !startsWith(keyBytes(lastKey), range.prefix))
    throw badRequest('the cursor must come from a listing with the same prefix and order');
  const { start, end, isReverse } = range;
  if (isReverse)
    return end !== undefined && compareBytes(end, lastKey) < 0 ? range : { ...range, end: lastKey };
  const successor = Uint8Array.of(...lastKey, 0);
  return start !== undefined && compareBytes(start, successor) > 0 ? range : { ...range, start: successor };
}
