/** Compares a key in the cluster with what it was at an earlier time. */

import { parseLatestEntityTag } from '../../../api/entity-tag.ts';
import { originalWriteTime } from '../../../core/record/imported-dot.ts';
import { siblingsContentType } from '../../../core/siblings/sibling-codec.ts';
import type { KeyContent } from '../../../node/groups/group-contents.ts';
import { currentTimeMs, exportKey } from '../../export-keys.ts';
import type { HttpReply, RetryingClient } from '../../retrying-client.ts';
import { readCollectionParts } from '../backup-folders.ts';
import { readHeaders } from '../restore-if-unchanged.ts';
import { digestContent } from './content-digest.ts';

export interface KeyComparison {
  /** What a recovery must do to the key. */
  readonly effect: 'created' | 'replaced' | 'deleted' | 'unchanged' | 'expired';
  /** When a client last wrote or deleted the key; 0 if the cluster cannot tell. */
  readonly writtenMs: number;
  readonly hasSiblings: boolean;
  readonly reply: HttpReply;
}

/**
 * `past` is undefined if the key had no value. A past value or field that expires within `toleranceMs` matches anything, since it may expire
 * during the comparison. Throws `KeyRefusedError` if the key cannot be read.
 */
export async function compareKey(
  client: RetryingClient,
  { key, past }: { readonly key: Uint8Array; readonly past: KeyContent | undefined },
  toleranceMs: number,
): Promise<KeyComparison> {
  const reply = await readHeaders(client, key);
  const { headers, status } = reply;
  const version = parseLatestEntityTag(String(headers['x-original-version'] ?? headers.etag ?? ''));
  const facts = {
    reply,
    writtenMs: version === undefined ? 0 : originalWriteTime(version).wallMs,
    hasSiblings:
      past?.version.contentType === siblingsContentType || (status !== 404 && 'x-causal-context' in headers),
  };
  const nowMs = currentTimeMs(reply);
  const expiresAtMs = past?.version.expiresAtMs ?? 0;
  const expiresBy = (timeMs: number): boolean => expiresAtMs !== 0 && expiresAtMs <= timeMs;
  if (past === undefined || expiresBy(nowMs))
    return { ...facts, effect: status !== 404 ? 'deleted' : past === undefined ? 'unchanged' : 'expired' };
  if (expiresBy(nowMs + toleranceMs)) return { ...facts, effect: 'unchanged' };
  if (status === 404) return { ...facts, effect: 'created' };
  const isEqual =
    !facts.hasSiblings &&
    Number(headers['x-expires-at'] ?? 0) === expiresAtMs &&
    (await hasContent(client, past, nowMs + toleranceMs));
  return { ...facts, effect: isEqual ? 'unchanged' : 'replaced' };
}

async function hasContent(client: RetryingClient, past: KeyContent, cutoffMs: number): Promise<boolean> {
  let digest: string | undefined;
  await exportKey(client, past.key, async (parts) => void (digest = await digestContent(parts, cutoffMs)));
  return digest === (await digestContent(readCollectionParts(past) ?? [past.version], cutoffMs));
}
