/** Reads all keys of a cluster with their values, page by page, within a budget of bytes (`reply-budget.ts`). */

import type * as z from 'zod';

import { StoreError } from '../core/errors.ts';
import { limits } from '../core/limits.ts';
import { formatDot } from '../core/record/dot.ts';
import { siblingsContentType } from '../core/siblings/sibling-codec.ts';
import { parseEntityTags } from '../api/entity-tag.ts';
import { decodeKeyFields } from '../values/json-key.ts';
import { kindByContentType } from '../values/collection-codec.ts';
import { clusterSettingsSchema, keysSchema } from '../api/response-schemas.ts';
import { keyPath } from '../program/api-client/node-client.ts';
import { CommandFailure } from '../program/command-failure.ts';
import {
  formatErrorReply,
  unrecognizedReplyMessage,
  parseReply,
} from '../program/api-client/reply-fields.ts';
import type { LongTask } from './long-task.ts';
import {
  forEachConcurrently,
  KeyRefusedError,
  type HttpReply,
  type RetryingClient,
} from './retrying-client.ts';
import { ExpiredFieldFilter, type ExportedPart } from './expired-field-filter.ts';
import { readOverlongKey } from './overlong-keys.ts';
import { PartSpool } from './part-spool.ts';
import { budgetBytes, ReplyBudget, type ReplyReservation } from './reply-budget.ts';
import type { RedisServer } from './redis-migration/redis-client.ts';
import type { KeyVersion } from './version-writer.ts';

/** The `Accept` header. It requests collections in their stored encoding; other values are always returned as stored. */
export const acceptHeader = [...kindByContentType.keys(), '*/*'].join(', ');
const defaultContentType = 'application/octet-stream';
const itemsRangePattern = /^items \d+-(\d+)\/(\d+)$/;
/** The cursor of the first page. */
export const firstCursor = '0'.repeat(16);

export interface ExportOptions {
  readonly client: RetryingClient;
  /** The same node, for keys that no HTTP request can name. Without it, such keys are refused. */
  readonly redisServer?: RedisServer;
  readonly task: LongTask;
  /** The key prefix, not yet percent-encoded. */
  readonly prefix: string;
  /** Chooses among the keys with the prefix; all by default. It may refuse a key by throwing `StoreError`. */
  readonly selects?: (key: Uint8Array) => boolean;
  /** The cursor to resume from; undefined to start at the first page. */
  readonly from: string | undefined;
  readonly onRefused: (key: Uint8Array, reason: string) => void;
  /** Writes a part to the output. Throws `StoreError` if the output format cannot represent the part. */
  readonly write: (part: ExportedPart) => Promise<void>;
}

export interface ExportResult {
  readonly keyCount: number;
  /** Whether keys may be missing because the user lacks permission to read them. */
  readonly isPartial: boolean;
  /**
   * Whether keys were migrating into key groups during the export. If so, some keys may be
   * missing.
   */
  readonly wasMigrating: boolean;
  /** The cursor to resume from; undefined if the export is complete. Some keys of that page may already have been written. */
  readonly next: string | undefined;
  readonly failure?: CommandFailure;
}

export async function exportKeys(options: ExportOptions): Promise<ExportResult> {
  const { client, redisServer, task, prefix, onRefused } = options;
  const write = keepPartsTogether(options);
  const budget = new ReplyBudget();
  let keyCount = 0;
  let isPartial = false;
  let wasMigrating = await isMigratingKeys(client);
  let next = options.from ?? firstCursor;
  for (;;) {
    try {
      const page = await fetchKeysPage(client, prefix, next);
      isPartial ||= page.partial === true;
      await forEachConcurrently(page.keys, async (fields) => {
        const key = decodeKeyFields(fields);
        using reservation = budget.open();
        try {
          if (options.selects?.(key) === false) return;
          const isExported =
            key.length > limits.keyBytesMax && redisServer !== undefined
              ? await exportOverlongKey(redisServer, key, write, reservation)
              : await exportKey(client, key, write, reservation);
          if (isExported) keyCount++;
        } catch (error) {
          if (error instanceof KeyRefusedError || error instanceof StoreError)
            return onRefused(key, error.message);
          if (error instanceof Error) budget.abort(error);
          throw error;
        }
      });
      if (page.cursor === null) {
        wasMigrating ||= await isMigratingKeys(client);
        return { keyCount, isPartial, wasMigrating, next: undefined };
      }
      next = page.cursor;
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      return { keyCount, isPartial, wasMigrating, next, failure: error };
    }
    task.progress(Number.parseInt(next.slice(0, 8), 16) / 2 ** 32, () => `${keyCount} keys`);
    if (task.isInterrupted) return { keyCount, isPartial, wasMigrating, next };
  }
}

/** Takes all parts of one key. `isSplit` says whether there are several. */
type WriteParts = (
  parts: AsyncGenerator<ExportedPart>,
  options: { readonly isSplit: boolean },
) => Promise<void>;

/** Writes no other key between the parts of a collection, or after one that could not be finished. */
function keepPartsTogether({ write }: ExportOptions): WriteParts {
  let largeWrite: Promise<void> | undefined;
  const writeLarge = async (parts: AsyncIterable<ExportedPart>): Promise<void> => {
    for await (const part of parts) await write(part);
    largeWrite = undefined;
  };
  return async (parts, { isSplit }) => {
    // A collection is read back from its spool only when its turn has come, since its reservation does not cover the spooled parts.
    const only = isSplit ? undefined : await parts.next();
    if (only?.done === true) return;
    for (let other = largeWrite; other !== undefined; other = largeWrite) await other;
    await (only === undefined ? (largeWrite = writeLarge(parts)) : write(only.value));
  };
}

async function isMigratingKeys(client: RetryingClient): Promise<boolean> {
  const { status, body } = await client.send({ method: 'GET', path: '/cluster' }, { mayNeedLogin: true });
  // An anonymous client gets 401 instead of 403. A listing tells that from wrong credentials, for which it throws.
  if (status === 401) await client.send({ method: 'GET', path: '/keys?limit=1' });
  // A user with permission to read keys may lack permission to read the cluster settings.
  const settings = status === 200 ? parseReply(body, clusterSettingsSchema) : undefined;
  return settings !== undefined && settings.groups_taking_in.length > 0;
}

export interface KeyNamesPage {
  readonly names: readonly Uint8Array[];
  /** The cursor of the next page; null on the last page. */
  readonly next: string | null;
}

/** Fetches one page of key names, starting at `cursor`. */
export async function fetchKeyNames(client: RetryingClient, cursor: string): Promise<KeyNamesPage> {
  const page = await fetchKeysPage(client, '', cursor);
  return { names: page.keys.map((fields) => decodeKeyFields(fields)), next: page.cursor };
}

type KeysPage = z.infer<typeof keysSchema>;

export async function fetchKeysPage(
  client: RetryingClient,
  prefix: string,
  cursor: string,
  { withVersions = false } = {},
): Promise<KeysPage> {
  const path = `/keys?cursor=${cursor}&prefix=${encodeURIComponent(prefix)}${withVersions ? '&versions=true' : ''}`;
  const reply = await client.send({ method: 'GET', path });
  if (reply.status !== 200) throw new CommandFailure(formatErrorReply(reply.status, reply.body));
  const page = parseReply(reply.body, keysSchema);
  if (page === undefined) throw new CommandFailure(unrecognizedReplyMessage);
  return page;
}

/** Maximum attempts to read a large collection. If it changes during every attempt, it is skipped. */
const attemptsMax = 5;

/**
 * Exports a key as one line, or a large collection as several. Returns false if the key no longer exists. If a collection changes between
 * two parts and the node can no longer read its version, the read restarts. Nothing is written before all parts of one version have been read.
 */
export async function exportKey(
  client: RetryingClient,
  key: Uint8Array,
  write: WriteParts,
  reservation?: ReplyReservation,
): Promise<boolean> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    let etag: string | undefined;
    const filter = new ExpiredFieldFilter();
    await using spool = new PartSpool<ExportedPart>();
    for (let firstIndex = 0; ;) {
      const reply = await readPart(client, key, { firstIndex, etag, reservation });
      if (reply.status === 404 && firstIndex === 0) return false;
      // The key was modified or deleted after the previous part was read.
      if (firstIndex > 0 && reply.status !== 206) break;
      if (reply.status !== 200 && reply.status !== 206)
        throw new KeyRefusedError(formatErrorReply(reply.status, reply.body));
      const [, lastIndex, size] = itemsRangePattern.exec(reply.headers['content-range'] ?? '') ?? [];
      const isLast = lastIndex === undefined || Number(lastIndex) + 1 === Number(size);
      for (const part of filter.push(
        { ...toKeyVersion(key, reply), firstIndex, isLast },
        currentTimeMs(reply),
      ))
        await spool.add(part);
      if (isLast) {
        await write(spool.parts(), spool);
        return filter.hasContent;
      }
      firstIndex = Number(lastIndex) + 1;
      etag = reply.headers.etag;
    }
  }
  throw new KeyRefusedError('the collection kept changing while it was being read in parts');
}

/** Returns false if the key no longer exists. */
async function exportOverlongKey(
  node: RedisServer,
  key: Uint8Array,
  write: WriteParts,
  reservation: ReplyReservation,
): Promise<boolean> {
  // A script's reply cannot be dropped by its size, so such keys are read one at a time.
  await reservation.reserve(budgetBytes);
  const whole = await readOverlongKey(node, key);
  if (whole === undefined) return false;
  await using spool = new PartSpool<ExportedPart>();
  await spool.add(whole);
  await write(spool.parts(), spool);
  return true;
}

/**
 * The current time, for deciding what has expired. It is capped by the node's `Date` header, which has whole seconds, so that
 * a fast clock on this machine cannot remove live data.
 */
export function currentTimeMs({ headers }: HttpReply): number {
  const nodeMs = Date.parse(headers.date ?? '');
  return Number.isNaN(nodeMs) ? Date.now() : Math.min(Date.now(), nodeMs + 1_000);
}

/** Reads the whole value, or the part of a large collection that starts at element `firstIndex`. */
async function readPart(
  client: RetryingClient,
  key: Uint8Array,
  {
    firstIndex,
    etag,
    reservation,
  }: {
    readonly firstIndex: number;
    readonly etag: string | undefined;
    readonly reservation: ReplyReservation | undefined;
  },
): Promise<HttpReply> {
  const headers = { range: `items=${firstIndex}-`, ...(etag === undefined ? {} : { 'if-match': etag }) };
  const read = (accept: string): Promise<HttpReply> =>
    client.send({ method: 'GET', path: keyPath(key), headers: { accept, ...headers } }, { reservation });
  const reply = await read(acceptHeader);
  // Status 300 means that the key has siblings. They are exported as one line, with the metadata that replicas need to merge them.
  return reply.status === 300 ? await read(siblingsContentType) : reply;
}

function toKeyVersion(
  key: Uint8Array,
  { headers, body }: HttpReply,
): KeyVersion & { readonly value: Uint8Array } {
  const contentType = headers['content-type'] ?? defaultContentType;
  const [version] = parseEntityTags(String(headers['x-original-version'] ?? headers.etag ?? '')) ?? [];
  return {
    key,
    value: body,
    contentType: contentType === defaultContentType ? '' : contentType,
    expiresAtMs: Number(headers['x-expires-at'] ?? 0),
    ...(version === undefined ? {} : { version: formatDot(version) }),
  };
}
