/** Reads all keys of a cluster with their values, page by page. */

import type * as z from 'zod';

import { StoreError } from '../core/errors.ts';
import { formatDot } from '../core/record/dot.ts';
import { siblingsType } from '../core/siblings/sibling-bytes.ts';
import { dotsOfEntityTags } from '../frontends/http/kv/entity-tag.ts';
import { keyOfFields } from '../frontends/values/json-key.ts';
import { kinds } from '../frontends/values/collection-codec.ts';
import { clusterSettingsSchema, keysSchema } from '../frontends/http/openapi/response-schemas.ts';
import { keyPath } from '../program/api-client/node-client.ts';
import { CommandFailure } from '../program/command-failure.ts';
import { describeRefusal, foreignReply, parseReply } from '../program/api-client/reply-fields.ts';
import type { LongTask } from './long-task.ts';
import { forEachAtOnce, KeyRefused, type Answer, type RetryingClient } from './retrying-client.ts';
import type { KeyVersion } from './version-writer.ts';

/** Requests collections in their stored encoding; other values are always returned as stored. */
const accept = [...kinds.keys(), '*/*'].join(', ');
const unnamedType = 'application/octet-stream';
const itemsRange = /^items \d+-(\d+)\/(\d+)$/;
/** Where the first page begins. */
export const firstCursor = '0'.repeat(16);

/** A key with its value, or a part of a large collection. */
export interface ExportedPart extends KeyVersion {
  readonly value: Uint8Array;
  /** Whether it is the last part of its key. */
  readonly isLast: boolean;
}

export interface ExportOptions {
  readonly client: RetryingClient;
  readonly task: LongTask;
  /** The key prefix as text; the request has it percent-encoded. */
  readonly prefix: string;
  /** The cursor of the page to begin with. */
  readonly from: string | undefined;
  readonly onRefused: (key: Uint8Array, reason: string) => void;
  /** Resolves once the part is written. Throws `StoreError` for a part that the output can't represent. */
  readonly write: (part: ExportedPart) => Promise<void>;
}

export interface ExportResult {
  readonly keys: number;
  /** There may be keys that this user may not read. */
  readonly isPartial: boolean;
  /** Keys were migrating into key groups, and some may be missing. */
  readonly wereMoving: boolean;
  /** The cursor to resume from; some keys of its page may already be written. Undefined at the end. */
  readonly next: string | undefined;
  readonly failure?: CommandFailure;
}

export async function exportKeys(options: ExportOptions): Promise<ExportResult> {
  const { client, task, prefix, onRefused, write } = options;
  let keys = 0;
  let isPartial = false;
  let wereMoving = await areKeysMoving(client);
  let next = options.from ?? firstCursor;
  for (;;) {
    try {
      const page = await keysFrom(client, prefix, next);
      isPartial ||= page.partial === true;
      await forEachAtOnce(page.keys, async (fields) => {
        const key = keyOfFields(fields);
        try {
          if (await writeKey(client, key, write)) keys++;
        } catch (error) {
          if (!(error instanceof KeyRefused) && !(error instanceof StoreError)) throw error;
          onRefused(key, error.message);
        }
      });
      if (page.cursor === null) {
        wereMoving ||= await areKeysMoving(client);
        return { keys, isPartial, wereMoving, next: undefined };
      }
      next = page.cursor;
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      return { keys, isPartial, wereMoving, next, failure: error };
    }
    task.progress(Number.parseInt(next.slice(0, 8), 16) / 2 ** 32, () => `${keys} keys`);
    if (task.isInterrupted) return { keys, isPartial, wereMoving, next };
  }
}

async function areKeysMoving(client: RetryingClient): Promise<boolean> {
  const { status, body } = await client.send({ method: 'GET', path: '/cluster' });
  // Some users may read keys, but not the settings.
  const page = status === 200 ? parseReply(body, clusterSettingsSchema) : undefined;
  return page !== undefined && page.groups_taking_in.length > 0;
}

export interface NamesPage {
  readonly names: readonly Uint8Array[];
  /** The cursor of the next page; null at the end. */
  readonly next: string | null;
}

/** The names of all keys, page by page. */
export async function namesFrom(client: RetryingClient, cursor: string): Promise<NamesPage> {
  const page = await keysFrom(client, '', cursor);
  return { names: page.keys.map((fields) => keyOfFields(fields)), next: page.cursor };
}

type Page = z.infer<typeof keysSchema>;

async function keysFrom(client: RetryingClient, prefix: string, cursor: string): Promise<Page> {
  const path = `/keys?cursor=${cursor}&prefix=${encodeURIComponent(prefix)}`;
  const reply = await client.send({ method: 'GET', path });
  if (reply.status !== 200) throw new CommandFailure(describeRefusal(reply.status, reply.body));
  const page = parseReply(reply.body, keysSchema);
  if (page === undefined) throw new CommandFailure(foreignReply);
  return page;
}

/** A large collection that changed this many times while it was read is left out. */
const triesMax = 5;

/**
 * Writes the line of a key, or the lines of a large collection; false if the key has disappeared since its page was read. If the key
 * changes between two parts, this starts again with the new version, whose lines replace the earlier ones in an import.
 */
async function writeKey(
  client: RetryingClient,
  key: Uint8Array,
  write: ExportOptions['write'],
): Promise<boolean> {
  for (let tries = 0; tries < triesMax; tries++) {
    let tag: string | undefined;
    for (let first = 0; ;) {
      const read = await readPart(client, key, { first, tag });
      if (read.status === 404 && first === 0) return false;
      // The key has another version now, or none.
      if (first > 0 && read.status !== 206) break;
      if (read.status !== 200 && read.status !== 206)
        throw new KeyRefused(describeRefusal(read.status, read.body));
      const [, last, size] = itemsRange.exec(read.headers['content-range'] ?? '') ?? [];
      const isLast = last === undefined || Number(last) + 1 === Number(size);
      await write({ ...partOf(key, read), first, isLast });
      if (isLast) return true;
      first = Number(last) + 1;
      tag = read.headers.etag;
    }
  }
  throw new KeyRefused('it changes too quickly to be read in parts');
}

/** The whole value, or a part of a large collection. */
async function readPart(
  client: RetryingClient,
  key: Uint8Array,
  { first, tag }: { readonly first: number; readonly tag: string | undefined },
): Promise<Answer> {
  const headers = { range: `items=${first}-`, ...(tag === undefined ? {} : { 'if-match': tag }) };
  const read = (type: string): Promise<Answer> =>
    client.send({ method: 'GET', path: keyPath(key), headers: { accept: type, ...headers } });
  const shown = await read(accept);
  // Siblings go into one line, with the metadata that replicas need to merge them.
  return shown.status === 300 ? await read(siblingsType) : shown;
}

function partOf(key: Uint8Array, { headers, body }: Answer): KeyVersion & { readonly value: Uint8Array } {
  const contentType = headers['content-type'] ?? unnamedType;
  const [version] = dotsOfEntityTags(headers.etag ?? '') ?? [];
  return {
    key,
    value: body,
    contentType: contentType === unnamedType ? '' : contentType,
    expiresAtMs: Number(headers['x-expires-at'] ?? 0),
    ...(version === undefined ? {} : { version: formatDot(version) }),
  };
}
