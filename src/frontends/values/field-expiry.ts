/** Helpers for hashes with expiring fields (collections/hash.ts), for code that has a stored value or the outcome of a read. */

import { StoreError } from '../../core/errors.ts';
import { levelFor } from '../../core/ring/cluster-level.ts';
import type { NodeApi } from '../../replica/node-api.ts';
import { withPages } from '../../replica/pages/tree-pages.ts';
import type { ReadOutcome } from '../../replica/requests/request-outcomes.ts';
import {
  decodeCollection,
  encodeCollection,
  isExpiringHash,
  kinds,
  type StoredValue,
} from './collection-codec.ts';
import { Hash } from './collections/hash.ts';

/** Throws `NOT_SUPPORTED` while some node may still run an older release, which would drop field expiries. */
export function checkFieldExpiry({ storesFieldExpiries }: Pick<NodeApi, 'storesFieldExpiries'>): void {
  if (storesFieldExpiries) return;
  throw new StoreError(
    'NOT_SUPPORTED',
    `hash fields that expire need compatibility level ${levelFor.fieldExpiries}, which the cluster reaches once all nodes run this release (mini-dynamo members)`,
  );
}

/** Decodes a stored value if it is a small Redis hash with expiring fields; otherwise undefined. */
export function expiringHashOf(stored: StoredValue): Hash | undefined {
  const hash = isExpiringHash(stored) ? decodeCollection(stored, Infinity) : undefined;
  return hash?.kind === 'hash' ? hash : undefined;
}

/**
 * Prepares a value for writing: a hash's record must expire with its last field. For a part of a hash, pass the whole hash's
 * `lastMs`.
 */
export function endingWithFields(
  key: StoredValue & { readonly expiresAtMs: number },
  lastMs?: number,
): StoredValue & { readonly expiresAtMs: number } {
  const hash = expiringHashOf(key);
  if (hash === undefined) return key;
  const expiresAtMs = hash.endWith(key.expiresAtMs, lastMs);
  return { ...encodeCollection(hash, Infinity), expiresAtMs };
}

/** When the next field of a hash expires after `afterMs`; 0 if none does. Returns `afterMs` if the pages cannot be read. */
export async function nextFieldExpiryMs(
  node: Pick<NodeApi, 'pagesOf'>,
  read: ReadOutcome,
  afterMs: number,
): Promise<number> {
  if (read.kind !== 'found' || kinds.get(read.version.contentType) !== 'hash') return 0;
  const pages = node.pagesOf(read);
  const next = await withPages(pages, () => {
    const hash = pages === undefined ? expiringHashOf(read.version) : new Hash(pages.trees);
    return hash?.hideExpired(afterMs).nextExpiryMs ?? 0;
  });
  return next?.result ?? afterMs;
}
