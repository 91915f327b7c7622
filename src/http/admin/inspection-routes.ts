/**
 * `POST /internal/get`, `/internal/put` and `/internal/keys`: the records on this node's own disk, as JSON.
 *
 * These routes never contact another node, so an operator can see which replica holds which record. A put uses the caller's timestamp and
 * is merged like any other write, so it cannot replace a newer version. A timestamp too far ahead of the clock is refused, since it would
 * hide later writes. To store the record as a hint for another member (hinted handoff), set `hint_for` to that member's id.
 */

import * as z from 'zod';
import { badRequest, StoreError } from '../../core/errors.ts';
import { clientLimits } from '../../serving/client-limits.ts';
import type { InspectionRecord, LocalInspection } from '../../node/operator/operator-api.ts';
import type { ScanCursor } from '../../storage/store.ts';
import { integerSchema } from '../../api/integer-schema.ts';
import { versionMetadataJson, recordJson } from './inspection-json.ts';
import { decodeBase64, keyFieldsSchema, toPropertyName, parseKeyFields } from '../../values/json-key.ts';
import { json, routeWithBody, type Route } from '../route.ts';

const wallMsSchema = integerSchema(0, 2 ** 48 - 1);
const recordSchema = z.strictObject({
  ...keyFieldsSchema,
  // Clients may send null as the value of a deleted key.
  value: z.string().nullable().exactOptional(),
  ts: wallMsSchema,
  counter: integerSchema(0, 0xffff).exactOptional(),
  writer_id: z.string(),
  deleted: z.boolean().exactOptional(),
  content_type: z
    .string()
    .max(255)
    .regex(/^[\x20-\x7e]*$/)
    .exactOptional(),
  expires_at_ms: wallMsSchema.exactOptional(),
});
const putSchema = z.strictObject({ record: recordSchema, hint_for: z.string().exactOptional() });
const keysSchema = z
  .strictObject({
    after: z.string().exactOptional(),
    limit: integerSchema(1, clientLimits.keysPageMax).exactOptional(),
  })
  .nullable();

export interface InspectionOptions {
  readonly local: LocalInspection;
  readonly valueBytesMax: number;
}

export function inspectionRoutes({ local, valueBytesMax }: InspectionOptions): readonly Route[] {
  // Base64 encodes three bytes as four.
  const putBytesMax = Math.ceil((valueBytesMax * 4) / 3) + clientLimits.inspectionBodyBytesMax;
  return [
    routeWithBody('POST /internal/get', 'admin', z.strictObject(keyFieldsSchema), async ({ body }) => {
      const record = await local.get(parseKeyFields(body));
      return json(record === undefined ? { found: false } : { found: true, record: recordJson(record) });
    }),
    routeWithBody(
      'POST /internal/put',
      'admin',
      putSchema,
      async ({ body }) => {
        const { changed } = await local.put(toInspectionRecord(body.record, valueBytesMax), body.hint_for);
        return json({ ok: true, changed });
      },
      putBytesMax,
    ),
    routeWithBody('POST /internal/keys', 'admin', keysSchema, async ({ body }) => {
      const { after, limit = clientLimits.keysPageMax } = body ?? {};
      const page = await local.keys({ after: after === undefined ? undefined : toCursor(after), limit });
      // An object without a prototype treats `__proto__` as a key like any other.
      const keys = Object.create(null) as Record<string, unknown>;
      for (const entry of page.entries)
        keys[toPropertyName(entry.key)] = versionMetadataJson(entry.fingerprint);
      return json({ keys, next: page.next ?? null });
    }),
  ];
}

function toInspectionRecord(fields: z.infer<typeof recordSchema>, valueBytesMax: number): InspectionRecord {
  const { ts, counter = 0, writer_id, deleted = false, content_type, expires_at_ms } = fields;
  const value = decodeBase64(fields.value ?? '', 'record.value');
  if (value.length > valueBytesMax) {
    throw new StoreError(
      'VALUE_TOO_LARGE',
      `record.value has ${value.length} bytes; at most ${valueBytesMax} are allowed`,
    );
  }
  if (deleted && value.length > 0) {
    throw badRequest('record.value must be empty in a deleted record');
  }
  return {
    key: parseKeyFields(fields, 'record.'),
    value,
    wallMs: ts,
    counter,
    writerId: writer_id,
    deleted,
    ...(content_type === undefined ? {} : { contentType: content_type }),
    ...(expires_at_ms === undefined ? {} : { expiresAtMs: expires_at_ms }),
  };
}

/** The opaque cursor of the previous page; the store validates it. */
function toCursor(text: string): ScanCursor {
  return text as ScanCursor;
}
