/**
 * Lists what a smoke test has left in a cluster that is to become a region. Its tombstones replicate like any write, so
 * `regions add` looks their keys up in the other region.
 */

import { keyBytes } from '../../core/record/key-bytes.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import { isLedgerKey } from '../../core/transactions/ledger.ts';
import type { ScanCursor, Store } from '../../storage/store.ts';
import { regionLimits } from '../base/region-limits.ts';

interface DeletedKey {
  readonly key: Uint8Array;
  /** The timestamp of the tombstone or expired version. */
  readonly wallMs: number;
}

export interface DeletedKeysPage {
  readonly keys: readonly DeletedKey[];
  /** The cursor for the next page; undefined on the last page. */
  readonly next: ScanCursor | undefined;
}

/** Resolves to undefined if the page has a live value. Ledgers do not count, since each belongs to one node. */
export async function listDeletedKeys(
  store: Pick<Store, 'scan'>,
  nowMs: number,
  after: ScanCursor | undefined,
): Promise<DeletedKeysPage | undefined> {
  const { entries, next } = await store.scan({ after, limit: regionLimits.deletedKeysPerScan });
  const keys: DeletedKey[] = [];
  for (const { key, fingerprint } of entries) {
    if (isLedgerKey(keyBytes(key))) continue;
    if (!readsAsDeleted(fingerprint, nowMs)) return undefined;
    keys.push({ key, wallMs: fingerprint.dot.wallMs });
  }
  return { keys, next };
}
