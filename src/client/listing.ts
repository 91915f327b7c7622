/** The two listings of `GET /keys`: all keys in no particular order, and the keys of one key group in order, with their values. */

import type { ClientSession } from './failover.ts';
import type { KeyDecoder } from './key-decoding.ts';
import { compareKeys, encodeKey } from './key-path.ts';
import { markSeen } from './missing-reads.ts';
import type { EntriesOptions, ListOptions, RequestOptions } from './options.ts';
import type { Found, Key } from './read-result.ts';
import { namingKey } from './store-error.ts';
import { parseValueEntry, type ValueEntry } from './stored-siblings.ts';
import { decodeValue, parseKeyFields, type KeyFields } from './value-encoding.ts';
import { warnOnce } from './warnings.ts';

/** A key with its value and version. A key that is not UTF-8 is returned as bytes, unless `K` is `string`. */
export interface ListEntry<Value, K extends Key = Key> extends Omit<Found<Value>, 'context'> {
  readonly key: K;
}

/** One page of `list`. All its entries are from one moment. */
export interface ListPage<Value, K extends Key = Key> {
  readonly entries: ListEntry<Value, K>[];
  /** Pass it to `list`, with the same other options, for the next page. Undefined on the last page. */
  readonly cursor: string | undefined;
}

interface KeysPage<Entry> {
  readonly keys: readonly Entry[];
  readonly cursor: string | null;
}

/** The largest `limit` that a node accepts for one page. */
const pageEntriesMax = 1_000;

/** Implements `Client.keys`. */
export async function* scanKeys(
  session: ClientSession,
  { prefix, signal, timeoutMs }: RequestOptions & { readonly prefix?: Key },
): AsyncGenerator<Key, void> {
  const prefixQuery = prefix === undefined ? '' : `prefix=${encodeKey(prefix)}`;
  let cursor: string | null = '0000000000000000';
  while (cursor !== null) {
    const path = `/keys?cursor=${cursor}&${prefixQuery}`;
    const response = await session.send({ method: 'GET', path, signal, timeoutMs });
    const page = decodeValue(response, 'json') as KeysPage<KeyFields>;
    const keys = page.keys.map((fields) => parseKeyFields(fields) ?? '');
    for (const key of keys) markSeen(session, key);
    yield* keys;
    cursor = page.cursor;
  }
}

/** Implements `Client.list`. */
export async function listPage<Value, K extends Key>(
  session: ClientSession,
  options: ListOptions,
  decodeKey: KeyDecoder<K>,
): Promise<ListPage<Value, K>> {
  const { prefix, start, end, reverse, limit, cursor, as, signal, timeoutMs } =
    options as Partial<ListOptions>;
  if (prefix === undefined) throw new TypeError("list needs a prefix, as in list({ prefix: '{ada}order/' })");
  warnOfBounds(options);
  const order = reverse === true ? 'desc' : 'asc';
  const fields = {
    order,
    prefix,
    start,
    end,
    limit: limit?.toString(),
    cursor: cursor === '' ? undefined : cursor,
  };
  const query = Object.entries(fields).flatMap(([name, value]) =>
    value === undefined || value === null ? [] : [`${name}=${encodeKey(value)}`],
  );
  const response = await session.send({
    method: 'GET',
    path: `/keys?${query.join('&')}`,
    key: prefix,
    signal,
    timeoutMs,
  });
  const page = decodeValue(response, 'json') as KeysPage<KeyFields & ValueEntry>;
  const entries = page.keys.map((entry) => {
    const key = decodeKey(parseKeyFields(entry) ?? '');
    markSeen(session, key);
    const { version, expiresAtMs, ...stored } = parseValueEntry(entry);
    const value = namingKey(key, () => decodeValue(stored, as)) as Value;
    return { key, value, version, ...(expiresAtMs === undefined ? {} : { expiresAtMs }) };
  });
  return { entries, cursor: page.cursor ?? undefined };
}

/** Implements `Client.entries`. A page is requested only once the caller has consumed the previous one. */
export async function* listEntries<Value, K extends Key>(
  session: ClientSession,
  options: EntriesOptions,
  decodeKey: KeyDecoder<K>,
): AsyncGenerator<ListEntry<Value, K>, void> {
  let { cursor } = options;
  let remaining = options.limit ?? Infinity;
  if (remaining !== Infinity && !(Number.isInteger(remaining) && remaining >= 0))
    throw new RangeError(`limit must be a non-negative integer, not ${String(remaining)}`);
  while (remaining > 0) {
    const limit = Math.min(remaining, pageEntriesMax);
    const page = await listPage<Value, K>(session, { ...options, limit, cursor }, decodeKey);
    yield* page.entries;
    if (page.cursor === undefined) return;
    cursor = page.cursor;
    remaining -= page.entries.length;
  }
}

/** Warns of bounds that select all keys or none. */
function warnOfBounds({ prefix, start, end }: ListOptions): void {
  for (const [name, bound] of Object.entries({ start, end })) {
    if (bound && !encodeKey(bound).startsWith(encodeKey(prefix)))
      warnOnce(
        `list selects all keys or none if "${name}" is outside the prefix`,
        'pass a whole key, with the prefix',
      );
  }
  if (start && end && compareKeys(start, end) > 0)
    warnOnce('list selects no keys if "start" is above "end"', 'start is the lower bound, also with reverse');
}
