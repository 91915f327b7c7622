/**
 * Lists what a smoke test has left in a cluster that is to become a region. Its tombstones replicate like any write, so
 * `regions add` looks their keys up in the other region.
 */

import { keyBytes } from '../../core/record/key-bytes.ts';
import { readsAsDeleted } from '../../core/record/record.ts';
import { isLedgerKey } from '../../core/transactions/ledger.ts';
import type { ScanCursor, Store } from '../../storage/store.ts';
import { regionLimits } from './region-limits.ts';

export interface DeletedKey {
  readonly key: Uint8Array;
  /** The timestamp of the tombstone or expired version. */
  readonly wallMs: number;
}

/** Resolves to undefined if the store has a live value, or too many tombstones. Ledgers do not count, since each belongs to one node. */
export async function listDeletedKeys(
  store: Pick<Store, 'scan'>,
  nowMs: number,
): Promise<readonly DeletedKey[] | undefined> {
  const deletedKeys: DeletedKey[] = [];
  let after: ScanCursor | undefined;
  do {
    const { entries, next } = await store.scan({ after, limit: regionLimits.deletedKeysPerScan });
    for (const { key, fingerprint } of entries) {
      if (isLedgerKey(keyBytes(key))) continue;
      if (!readsAsDeleted(fingerprint, nowMs) || deletedKeys.length === regionLimits.deletedKeysMax)
        return undefined;
      deletedKeys.push({ key, wallMs: fingerprint.dot.wallMs });
    }
    after = next;
  } while (after !== undefined);
  return deletedKeys;
}
