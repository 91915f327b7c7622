/**
 * Reads a consistent snapshot of keys that may be stored in any number of records (rule T7 in docs/internals/consensus.md). A request need
 * not declare all its keys in advance. If it accesses a key that has not been read, all records are read again, and the request is rerun.
 */

import { copyKey, keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import type { Dot } from '../../core/record/dot.ts';
import { exactTime, type TimeBounds } from '../../core/clock/time-bounds.ts';
import type { SnapshotOutcome } from '../requests/api/client-api.ts';
import { DelegatingPageLoader, TreePages } from '../pages/tree-pages.ts';
import { replicaLimits } from '../base/replica-limits.ts';
import { newestVersionOf } from '../requests/api/request-outcomes.ts';
import type { KeyValues, CurrentValue } from '../requests/api/update-request.ts';
import type { Refusal } from '../requests/api/write-validation.ts';
import {
  collectAtomically,
  type CollectedRecord,
  type CollectOptions,
  type UnavailableOutcome,
} from './atomic-collect.ts';
import { extractValue, type RecordRequests } from './record-requests.ts';

export type KeySnapshot = Extract<SnapshotOutcome, { readonly kind: 'read' }> & {
  /** Returns the B+tree pages of a large collection. The collection must be stored in the first record that was read. */
  readonly pagesOf: (value: CurrentValue) => TreePages | undefined;
  /** Returns the version of the first record that was read, even if that is a tombstone. */
  readonly recordDot: () => Dot | undefined;
};

/** Maps the keys of a request to the records that store them (groups/key-mapping.ts). */
export interface KeyMapping {
  /** Returns the values of keys, given those of whole records. */
  openKeys(getRecordValue: KeyValues, time: TimeBounds): KeyValues;
  /** Whether some accessed keys must move to other records first. If so, the request must call `migrate` and run again. */
  readonly needsMigration: boolean;
  migrate(): Promise<Refusal | undefined>;
}

export interface SnapshotReadOptions extends CollectOptions {
  readonly records: CollectOptions['records'] & Pick<RecordRequests, 'pagesOf'>;
  /** The keys of the records that the request is known to need. The record that holds the request's first key comes first. */
  readonly knownRecordKeys: readonly Uint8Array[];
}

const tooManyKeysOutcome: UnavailableOutcome = {
  kind: 'unavailable',
  code: 'LIMIT_EXCEEDED',
  answered: 0,
  required: 0,
  message: `too many keys in an atomic read: the limit is ${replicaLimits.snapshotRecordsMax}, and all keys in the same key group count as one. Split the read into commands of fewer keys`,
};

export async function readSnapshot(
  request: KeyMapping,
  options: SnapshotReadOptions,
): Promise<KeySnapshot | UnavailableOutcome> {
  const { records, knownRecordKeys } = options;
  const recordKeys = new Map<string, Uint8Array>();
  const addRecord = (recordKey: Uint8Array): undefined =>
    void recordKeys.set(keyToString(keyBytes(recordKey)), copyKey(recordKey));
  const readAll = (): ReturnType<typeof collectAtomically> =>
    recordKeys.size > replicaLimits.snapshotRecordsMax
      ? Promise.resolve(tooManyKeysOutcome)
      : collectAtomically([...recordKeys.values()], options);
  for (const record of knownRecordKeys) {
    addRecord(record);
    if (recordKeys.size > replicaLimits.snapshotRecordsMax) return tooManyKeysOutcome;
  }
  const firstReads = await readAll();
  if ('kind' in firstReads) return firstReads;
  const nowMs = records.wallNow();
  const createView = (reads: readonly CollectedRecord[]) => {
    const names = [...recordKeys.keys()];
    const opened = reads.map((item) => openRecord(item, records, nowMs));
    const trees = opened.map(({ pages }) => pages);
    const valuesByName = new Map(opened.map(({ value }, index) => [names[index], value]));
    const getRecordValue = (recordKey: Uint8Array): CurrentValue | undefined => {
      const name = keyToString(keyBytes(recordKey));
      return valuesByName.has(name) ? valuesByName.get(name) : addRecord(recordKey);
    };
    const values = request.openKeys(getRecordValue, exactTime(nowMs));
    return { values, trees, firstRead: reads[0], pages: DelegatingPageLoader.all(trees.flat()) };
  };
  let view = createView(firstReads);
  let hasRetried = false;
  const isOutdated = (): boolean => recordKeys.size > view.trees.length || request.needsMigration;
  const loadPages = async (): Promise<boolean> => {
    if (!isOutdated()) {
      if (await view.pages.load()) return true;
      // Loading pages can fail during a membership change, or because the pages belong to an outdated version and have been deleted. So
      // read the records again, but only once.
      if (hasRetried) return false;
      hasRetried = true;
    }
    if ((await request.migrate()) !== undefined) return false;
    // Read the records again: the request may now need more records, and `migrate` may have migrated keys into their key groups.
    const newReads = await readAll();
    if ('kind' in newReads) return false;
    view = createView(newReads);
    return true;
  };
  const keysAfter: KeyValues['keysAfter'] = (after, limit) => view.values.keysAfter?.(after, limit) ?? [];
  const values = Object.assign((key: Uint8Array) => view.values(key), { keysAfter });
  const { answered = 0, required = 0 } = firstReads.find((item) => item.kind !== 'chosen') ?? {};
  return {
    kind: 'read',
    stored: values,
    pages: new DelegatingPageLoader(
      () => isOutdated() || view.pages.hasMissing,
      loadPages,
      () => view.pages.bytes,
    ),
    pagesOf: ({ trees }) => trees && view.trees[0]?.[0]?.within(trees),
    recordDot: () => view.firstRead && findRecordDot(view.firstRead),
    answered,
    required,
  };
}

function findRecordDot(collected: CollectedRecord): Dot | undefined {
  return (collected.kind === 'chosen' ? collected.value : newestVersionOf(collected))?.dot;
}

/** Returns a record's value at `nowMs`, and the loaders of its B+tree pages. */
function openRecord(
  collected: CollectedRecord,
  records: Pick<RecordRequests, 'pagesOf'>,
  nowMs: number,
): { readonly value: CurrentValue | undefined; readonly pages: readonly TreePages[] } {
  if (collected.kind !== 'chosen') {
    const pages = records.pagesOf(collected.record);
    return { value: extractValue(collected, nowMs, pages), pages: pages === undefined ? [] : [pages] };
  }
  const { value } = collected;
  if (value === undefined || (value.expiresAtMs !== 0 && value.expiresAtMs <= nowMs))
    return { value: undefined, pages: [] };
  // An earlier update of the round may have created this value, so no stored record need correspond to it.
  const sources = new Set(value.trees?.map(({ source }) => source));
  return { value, pages: [...sources].filter((source) => source instanceof TreePages) };
}
