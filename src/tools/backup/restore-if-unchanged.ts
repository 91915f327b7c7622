/**
 * Sets a key back to a backup's value by one compare-and-set, so that no write or delete made after the listed version is undone.
 *
 * A value that one conditional request cannot write is left: clients could change a collection between its parts, and keys with siblings
 * take no conditions. A request that may have taken effect is never resent, since a client may have deleted the restored key meanwhile.
 */

import { compareDots, type Dot } from '../../core/record/dot.ts';
import { compareWriteTimes } from '../../core/record/imported-dot.ts';
import { siblingsContentType } from '../../core/siblings/sibling-codec.ts';
import { parseLatestEntityTag } from '../../api/entity-tag.ts';
import { appendChunk } from '../../values/collection-chunks.ts';
import {
  decodeCollection,
  encodeCollection,
  type Collection,
  type StoredValue,
} from '../../values/collection-codec.ts';
import { keyPath } from '../../program/api-client/node-client.ts';
import { formatErrorReply } from '../../program/api-client/reply-fields.ts';
import type { KeyContent } from '../../node/groups/group-contents.ts';
import { acceptHeader, currentTimeMs } from '../export-keys.ts';
import { KeyRefusedError, type HttpReply, type RetryingClient } from '../retrying-client.ts';
import { readCollectionParts } from './backup-folders.ts';
import type { ListedKeyOutcome } from './merge-report.ts';
import { valueLimits } from '../../values/value-limits.ts';

/**
 * Replaces the key while it has one of `versions`. Without versions, creates it while it is missing. Throws `KeyRefusedError` if the
 * cluster rejects the key, or does not confirm the write.
 */
export async function restoreIfUnchanged(
  client: RetryingClient,
  content: KeyContent,
  { versions, isDryRun }: { readonly versions: readonly Dot[]; readonly isDryRun: boolean },
): Promise<ListedKeyOutcome> {
  const { key, version, originalVersion } = content;
  const current = await readHeaders(client, key);
  const [exists, mustExist] = [current.status !== 404, versions.length > 0];
  if (exists !== mustExist) return exists ? 'exists' : 'deleted';
  if (version.contentType === siblingsContentType || 'x-causal-context' in current.headers) return 'siblings';
  if (exists && !versions.some((listed) => hasVersion(current, listed))) return 'changed';
  if (exists && hasVersion(current, originalVersion)) return 'same_in_backup';
  if (version.expiresAtMs !== 0 && version.expiresAtMs <= currentTimeMs(current)) return 'expired';
  const whole = await readWholeValue(content);
  if (whole === undefined) return 'too_large';
  const success = exists ? 'replaced' : 'created';
  if (isDryRun) return success;

  const condition = exists ? { 'if-match': String(current.headers.etag) } : { 'if-none-match': '*' };
  const request = {
    // A proxy may resend a PUT, but not a POST.
    method: 'POST',
    path: `${keyPath(key)}?method=PUT${version.expiresAtMs === 0 ? '' : `&expires_at=${version.expiresAtMs}`}`,
    headers: {
      accept: 'application/json',
      ...condition,
      ...(whole.contentType !== '' && { 'content-type': whole.contentType }),
    },
    body: whole.value,
  };
  const { status, headers, body } = await client.send(request, { isAtMostOnce: true });
  if (status === 204) return success;
  if (status !== 412) throw new KeyRefusedError(formatErrorReply(status, body));
  if (headers.etag !== undefined) return exists ? 'changed' : 'exists';
  // An expiry in the past is refused before any replica is asked.
  return 'x-replicas-answered' in headers ? 'deleted' : 'expired';
}

/** Throws `KeyRefusedError` if the key cannot be read. */
export async function readHeaders(client: RetryingClient, key: Uint8Array): Promise<HttpReply> {
  // With a range, the node reports the original version, as it does to an export.
  const request = { path: keyPath(key), headers: { accept: acceptHeader, range: 'items=0-' } };
  const isAnswer = ({ status }: HttpReply): boolean => status <= 300 || status === 404;
  const head = await client.send({ method: 'HEAD', ...request });
  // Only GET returns the reason for an error.
  const reply = isAnswer(head) ? head : await client.send({ method: 'GET', ...request });
  if (!isAnswer(reply)) throw new KeyRefusedError(formatErrorReply(reply.status, reply.body));
  return reply;
}

/** A rewrite, as by a failed `SET NX` or a cache's renewal, keeps only the write time of a version id. */
export function hasVersion({ headers }: HttpReply, version: Dot): boolean {
  const original = parseLatestEntityTag(String(headers['x-original-version'] ?? ''));
  if (original !== undefined) return compareWriteTimes(original, version) === 0;
  const dot = parseLatestEntityTag(headers.etag ?? '');
  return dot !== undefined && compareDots(dot, version) === 0;
}

/** Joins the parts of a large collection; undefined if they exceed what a node stores as one value. */
async function readWholeValue(content: KeyContent): Promise<StoredValue | undefined> {
  let whole: Collection | undefined;
  let bytes = 0;
  for await (const part of readCollectionParts(content) ?? []) {
    bytes += part.value.length;
    if (bytes > valueLimits.collectionBytesMax) return undefined;
    const chunk = decodeCollection(part);
    if (chunk === undefined) throw new KeyRefusedError('a part of this collection is corrupt in the backup');
    whole = whole === undefined ? chunk : appendChunk(whole, chunk);
  }
  return whole === undefined ? content.version : encodeCollection(whole, Infinity);
}
