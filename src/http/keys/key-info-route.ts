/** `POST /keys/about`: the type, version, expiry, size and sibling count of the given keys, without their values. */

import * as z from 'zod';
import { StoreError } from '../../core/errors.ts';
import { formatDot } from '../../core/record/dot.ts';
import { keyBytes } from '../../core/record/key-bytes.ts';
import type { NodeApi } from '../../node/node-api.ts';
import type { ReadMemoryBudget } from '../../node/requests/api/request-outcomes.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import { readSummaries } from '../../serving/memory/metered-read.ts';
import { keyFieldsSchema, toKeyFields, parseKeyFields } from '../../values/json-key.ts';
import { detectKind } from '../../values/redis-value.ts';
import { findKeyExpiryMs, summarizeCollection } from '../../values/collection-summary.ts';
import type { KeyInfoPage, DisplayType } from '../../api/console-schemas.ts';
import { json, routeWithBody, type Route } from '../route.ts';

interface KeyInfo {
  readonly type: DisplayType;
  /** An opaque version id that changes with every write. */
  readonly version: string;
  readonly expiresAtMs: number;
  readonly valueCount: number;
  /** The size of the value in bytes, not counting replication. */
  readonly bytes: number;
  /** The number of elements in a collection; undefined for a string value. */
  readonly elements: number | undefined;
}

const bodySchema = z.strictObject({ keys: z.array(z.strictObject(keyFieldsSchema)).max(200) });

export function keyInfoRoute(node: NodeApi): Route {
  return routeWithBody(
    'POST /keys/about',
    'user',
    bodySchema,
    async ({ body: { keys }, exchange: { user, reservation } }) => {
      const pendingKeys = keys.map((fields) => parseKeyFields(fields));
      const describeKey = async (
        key: Uint8Array,
        memory: ReadMemoryBudget,
      ): Promise<KeyInfoPage['keys'][number]> => {
        const info = user?.mayRead(key) === false ? undefined : await readKeyInfo(node, key, memory);
        if (info === undefined) return { ...toKeyFields(key), type: null };
        const { type, version, expiresAtMs, valueCount, bytes, elements = null } = info;
        const expiresAt = expiresAtMs === 0 ? null : expiresAtMs;
        return {
          ...toKeyFields(key),
          type,
          version,
          values: valueCount,
          bytes,
          elements,
          expires_at: expiresAt,
        };
      };
      const infos: KeyInfoPage['keys'] = [];
      // Read in batches, because each read loads a whole value into memory.
      while (pendingKeys.length > 0)
        infos.push(
          ...(await readSummaries(
            reservation,
            pendingKeys.splice(0, clientLimits.redisKeyConcurrencyMax),
            describeKey,
          )),
        );
      return json({ keys: infos } satisfies KeyInfoPage);
    },
  );
}

/** Reads a key's type, version, expiry and size; undefined if the key does not exist. */
export async function readKeyInfo(
  node: NodeApi,
  key: Uint8Array,
  memory: ReadMemoryBudget,
): Promise<KeyInfo | undefined> {
  if (node.siblings.keys.has(keyBytes(key))) {
    const read = await node.siblings.read({ key, memory });
    if (read.kind === 'unavailable') throw new StoreError(read.code, read.message);
    if (read.kind === 'missing') return undefined;
    const [first] = read.siblings;
    const contentType = first?.contentType ?? '';
    return {
      bytes: read.siblings.reduce((sum, { value }) => sum + value.length, 0),
      elements: undefined,
      type: textDisplayType(contentType),
      version: read.siblings.map(({ dot }) => formatDot(dot)).join(),
      expiresAtMs: first?.expiresAtMs ?? 0,
      valueCount: read.siblings.length,
    };
  }
  const read = await node.get({ key, memory });
  if (read.kind === 'unavailable') throw new StoreError(read.code, read.message);
  if (read.kind === 'missing') return undefined;
  const { version } = read;
  const kind = detectKind(version);
  const type = kind === 'string' ? textDisplayType(version.contentType) : kind;
  const summary =
    kind === 'string' ? undefined : summarizeCollection(version, node.pagesOf(read), node.wallNow());
  const { bytes = version.value.length, elements } = summary ?? {};
  return {
    type,
    version: formatDot(version.dot),
    expiresAtMs: kind === 'hash' ? findKeyExpiryMs(version, node.pagesOf(read)) : version.expiresAtMs,
    valueCount: 1,
    bytes,
    elements,
  };
}

function textDisplayType(contentType: string): DisplayType {
  return /^(?:application\/|[^;]*\+)json\s*(?:;|$)/i.test(contentType) ? 'json' : 'text';
}
