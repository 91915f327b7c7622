/** Parses Redis streams from the JSON form that the HTTP API and export files use (`StreamJson`). */

import * as z from 'zod';

import { decodeBase64 } from '../frontends/values/json-key.ts';
import type { BinaryText } from '../frontends/values/text-codec.ts';
import { buildStream } from '../frontends/values/streams/stream-content.ts';
import { parseStreamId } from '../frontends/values/streams/stream-id.ts';
import type { Stream } from '../frontends/values/streams/stream.ts';

const base64Prefix = 'base64:';

const text = z.string().transform((input, context) => {
  const binary = decodeBinaryText(input);
  if (binary !== undefined) return binary;
  context.addIssue('expected a well-formed string');
  return z.NEVER;
});
const id = z.string().transform((input, context) => {
  const parsed = parseStreamId(input);
  if (parsed !== undefined) return parsed;
  context.addIssue('expected a stream id');
  return z.NEVER;
});
const countSchema = z.int().nonnegative();

const groupSchema = z
  .object({
    name: text,
    last_id: id,
    entries_read: countSchema.nullable(),
    consumers: z.array(z.tuple([text, countSchema])),
    pending: z.array(z.tuple([id, text, countSchema, countSchema])),
  })
  .transform(({ name, last_id: lastId, entries_read: entriesRead, consumers, pending }) => ({
    name,
    lastId,
    entriesRead: entriesRead ?? undefined,
    consumers: consumers.map(([consumerName, seenMs]) => ({ name: consumerName, seenMs })),
    pending: pending.map(([entry, consumer, deliveredMs, deliveries]) => ({
      id: entry,
      consumer,
      deliveredMs,
      deliveries,
    })),
  }));

const streamSchema = z
  .object({
    entries: z.array(z.tuple([id, z.array(text)])),
    last_id: id,
    max_deleted_id: id,
    entries_added: countSchema,
    groups: z.array(groupSchema),
  })
  .transform(
    ({ entries, last_id: lastId, max_deleted_id: maxDeletedId, entries_added: entriesAdded, groups }) =>
      buildStream({
        entries: entries.map(([entry, fields]) => ({ id: entry, fields })),
        lastId,
        maxDeletedId,
        entriesAdded,
        groups,
      }),
  );

/** Parses a stream; undefined if `json` is not a valid stream. */
export function parseStreamJson(json: unknown): Stream | undefined {
  return streamSchema.safeParse(json).data;
}

/** Decodes a field, member or item to a string with one character per byte; undefined unless `text` is a well-formed string. */
export function decodeBinaryText(text: unknown): BinaryText | undefined {
  if (typeof text !== 'string' || !text.isWellFormed()) return undefined;
  if (!text.startsWith(base64Prefix)) return Buffer.from(text).toString('latin1');
  return Buffer.from(decodeBase64(text.slice(base64Prefix.length), 'a field, member or item')).toString(
    'latin1',
  );
}
