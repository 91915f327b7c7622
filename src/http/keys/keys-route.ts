/**
 * `GET /keys`: lists the keys of the cluster, a page at a time, in hash order. With `order`, see `ordered-listing.ts`.
 *
 * Like a read, a page needs R replicas of each partition that it covers. Its `cursor` is the token at which the next page
 * begins. The keys of a key group share a token, so if a page ends inside a group, the cursor also holds the last listed key. A cursor
 * needs no server state, so it is valid on every node and never expires.
 *
 * A key that exists throughout the scan is listed exactly once. When filtering by prefix, many pages may be empty. If the user may read
 * only some keys, each page ends at a key that the user may read; see `scan-readable.ts`.
 */

import { formatDot } from '../../core/record/dot.ts';
import { equalBytes } from '../../core/bytes/bytes.ts';
import { badRequest, StoreError } from '../../core/errors.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import { scanReadable } from '../../serving/access/scan-readable.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import { formatToken } from '../../core/ring/token.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { KeyEntry, ScanPosition } from '../../node/requests/api/request-outcomes.ts';
import { toKeyFields } from '../../values/json-key.ts';
import { percentDecode } from '../kv/key-path.ts';
import { json, route, type Route } from '../route.ts';
import { isOrderedListing, listInOrder } from './ordered-listing.ts';

interface KeysQuery {
  readonly from: ScanPosition;
  readonly limit: number;
  readonly prefix: Uint8Array;
  readonly hasVersions: boolean;
}

export function keysRoute(node: NodeApi): Route {
  return route('GET /keys', 'user', async ({ query, exchange }) => {
    if (isOrderedListing(query)) return await listInOrder(node, query, exchange);
    const { user, timeline } = exchange;
    const { from, limit, prefix, hasVersions } = parseKeysQuery(query);
    const nowMs = node.wallNow();
    const isVisible = ({ key, fingerprint }: KeyEntry): boolean =>
      !readsAsDeleted(fingerprint, nowMs) &&
      equalBytes(key.subarray(0, prefix.length), prefix) &&
      user?.mayRead(key) !== false;
    const page =
      user?.mayReadAll === false
        ? await scanReadable(node, { from, limit, prefix, timeline, isVisible })
        : await node.scan({ from, limit, prefix, timeline, splitsGroups: true });
    if (page.kind !== 'page') throw new StoreError(page.code, page.message);
    return json({
      keys: page.entries.filter(isVisible).map(({ key, fingerprint }) =>
        hasVersions
          ? {
              ...toKeyFields(key),
              record_version: formatDot(fingerprint.dot),
              ...(fingerprint.expiresAtMs > 0 && { expires_at: fingerprint.expiresAtMs }),
            }
          : toKeyFields(key),
      ),
      cursor: page.next === undefined ? null : formatCursor(page.next),
      // `partial` warns that the user's permissions may hide some keys. Otherwise a tool that copies keys would assume that it had seen
      // them all.
      ...(user?.mayReadPrefix(prefix) === false ? { partial: true } : {}),
    });
  });
}

export function formatCursor(position: ScanPosition): string {
  const { afterKey } = position;
  return formatToken(position) + (afterKey === undefined ? '' : `.${Buffer.from(afterKey).toString('hex')}`);
}

/** Parses a cursor into a scan position; undefined if the cursor is invalid. */
export function parseCursor(cursor: string): ScanPosition | undefined {
  if (!/^[0-9a-f]{16}(?:\.(?:[0-9a-f]{2})+)?$/i.test(cursor)) return undefined;
  const [token = '', key] = cursor.split('.');
  const position = { high: Number.parseInt(token.slice(0, 8), 16), low: Number.parseInt(token.slice(8), 16) };
  return key === undefined ? position : { ...position, afterKey: Buffer.from(key, 'hex') };
}

/** Parses the raw query string, because a prefix may be binary. Throws `BAD_REQUEST` with the invalid parameter in the message. */
function parseKeysQuery(query: string): KeysQuery {
  let from: ScanPosition = { high: 0, low: 0 };
  let limit: number = clientLimits.keysPageMax;
  let prefix: Uint8Array = new Uint8Array(0);
  let hasVersions = false;
  for (const part of query.split('&')) {
    if (part === '') continue;
    const [name = '', ...rest] = part.split('=');
    const value = rest.join('=');
    const position = name === 'cursor' ? parseCursor(value) : undefined;
    if (position !== undefined) {
      from = position;
    } else if (
      name === 'limit' &&
      /^[1-9]\d{0,5}$/.test(value) &&
      Number(value) <= clientLimits.keysPageMax
    ) {
      limit = Number(value);
    } else if (part === 'versions=true') {
      hasVersions = true;
    } else if (name === 'prefix') {
      // HTML forms and most libraries encode a space as `+`.
      prefix = percentDecode(value.replaceAll('+', ' '));
    } else {
      throw badRequest(
        `invalid query parameter "${part.slice(0, 64)}"; ` +
          `the valid parameters are prefix, limit (1 to ${clientLimits.keysPageMax}) and cursor (from the previous page); start and end need order=asc or order=desc`,
      );
    }
  }
  return { from, limit, prefix, hasVersions };
}
