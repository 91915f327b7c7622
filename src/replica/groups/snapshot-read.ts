/**
 * Reads a consistent snapshot of keys that may be stored in any number of records (rule T7 in docs/internals/consensus.md). A request need
 * not declare all its keys in advance. If it accesses a key that has not been read, all records are read again, and the request is rerun.
 */

import { hasSameValueAs } from '../../core/record/history.ts';
import { copyKey, keyBytes, keyToString } from '../../core/record/key-bytes.ts';
import { exactTime } from '../../core/clock/time-bounds.ts';
import type { SnapshotOutcome } from '../node-api.ts';
import { DelegatingPageLoader, type TreePages } from '../pages/tree-pages.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { KeyValues, CurrentValue } from '../requests/api/update-request.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import { KeyView, type RequestRecords } from './key-mapping.ts';
import { extractValue, type RecordRequests } from './key-migration.ts';

type UnavailableOutcome = Extract<ReadOutcome, { readonly kind: 'unavailable' }>;
type SuccessfulRead = Exclude<ReadOutcome, UnavailableOutcome>;

export type KeySnapshot = Extract<SnapshotOutcome, { readonly kind: 'read' }> & {
  /** Returns the B+tree pages of a large collection. The collection must be stored in the first record that was read. */
  readonly pagesOf: (value: CurrentValue) => TreePages | undefined;
};

export interface SnapshotReadOptions {
  readonly records: Pick<RecordRequests, 'wallNow' | 'pagesOf'>;
  /** The keys of the records that the request is known to need. The record that holds the request's first key comes first. */
  readonly knownRecordKeys: readonly Uint8Array[];
  /** Reads one record. If the request may span several records, this function must read from a majority of the replicas. */
  readonly read: (record: Uint8Array) => Promise<ReadOutcome>;
  readonly timeoutMs: number | undefined;
  /** Yields to other requests between the batches of a large read. */
  readonly yieldToEventLoop: (() => Promise<void>) | undefined;
}

const defaultTimeoutMs = 5_000;

const tooManyKeysOutcome: UnavailableOutcome = {
  kind: 'unavailable',
  code: 'LIMIT_EXCEEDED',
  answered: 0,
  required: 0,
  message: `too many keys in an atomic read: the limit is ${replicaLimits.snapshotRecordsMax}, and all keys in the same key group count as one`,
};

export async function readSnapshot(
  request: RequestRecords,
  { records, knownRecordKeys, read, yieldToEventLoop, timeoutMs = defaultTimeoutMs }: SnapshotReadOptions,
): Promise<KeySnapshot | UnavailableOutcome> {
  const deadlineMs = records.wallNow() + timeoutMs;
  const recordKeys = new Map<string, Uint8Array>();
  const addRecord = (recordKey: Uint8Array): undefined =>
    void recordKeys.set(keyToString(keyBytes(recordKey)), copyKey(recordKey));
  const readAll = (): Promise<readonly SuccessfulRead[] | UnavailableOutcome> =>
    readUntilStable(
      [...recordKeys.values()],
      { read, yieldToEventLoop },
      () => records.wallNow() < deadlineMs,
    );
  for (const record of knownRecordKeys) {
    addRecord(record);
    if (recordKeys.size > replicaLimits.snapshotRecordsMax) return tooManyKeysOutcome;
  }
  const firstReads = await readAll();
  if ('kind' in firstReads) return firstReads;
  const nowMs = records.wallNow();
  const createView = (reads: readonly SuccessfulRead[]) => {
    const names = [...recordKeys.keys()];
    const trees = reads.map(({ record }) => records.pagesOf(record));
    const valuesByName = new Map(
      reads.map((item, index) => [names[index], extractValue(item, nowMs, trees[index])]),
    );
    const getRecordValue = (recordKey: Uint8Array): CurrentValue | undefined => {
      const name = keyToString(keyBytes(recordKey));
      return valuesByName.has(name) ? valuesByName.get(name) : addRecord(recordKey);
    };
    const { values } = new KeyView(request, getRecordValue, exactTime(nowMs));
    return { values, trees, pages: DelegatingPageLoader.all(trees.flatMap((item) => item ?? [])) };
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
  const { answered = 0, required = 0 } = firstReads[0] ?? {};
  return {
    kind: 'read',
    stored: values,
    pages: new DelegatingPageLoader(
      () => isOutdated() || view.pages.hasMissing,
      loadPages,
      () => view.pages.bytes,
    ),
    pagesOf: ({ trees }) => trees && view.trees[0]?.within(trees),
    answered,
    required,
  };
}

/**
 * Reads the records repeatedly until two consecutive passes return the same versions. Those versions were all current at the same moment,
 * between the two passes.
 */
async function readUntilStable(
  keys: readonly Uint8Array[],
  { read, yieldToEventLoop }: Pick<SnapshotReadOptions, 'read' | 'yieldToEventLoop'>,
  hasTimeLeft: () => boolean,
): Promise<readonly SuccessfulRead[] | UnavailableOutcome> {
  if (keys.length > replicaLimits.snapshotRecordsMax) return tooManyKeysOutcome;
  const readAll = async (): Promise<readonly ReadOutcome[]> => {
    const outcomes: ReadOutcome[] = [];
    while (outcomes.length < keys.length) {
      if (outcomes.length > 0) await yieldToEventLoop?.();
      const batchKeys = keys.slice(outcomes.length, outcomes.length + replicaLimits.snapshotBatchRecords);
      const batch = await Promise.all(batchKeys.map(read));
      outcomes.push(...batch);
      if (batch.some(({ kind }) => kind === 'unavailable')) break;
    }
    return outcomes;
  };
  let previous = await readAll();
  for (;;) {
    const current = keys.length === 1 ? previous : await readAll();
    const unavailable = [...previous, ...current].find((item) => item.kind === 'unavailable');
    if (unavailable !== undefined) return unavailable;
    if (current.every((item, index) => isUnchanged(previous[index], item)))
      return current.filter((item) => item.kind !== 'unavailable');
    if (!hasTimeLeft()) {
      const message = 'the keys kept changing during the atomic read. Try again later';
      return { kind: 'unavailable', code: 'QUORUM_NOT_MET', answered: 0, required: 0, message };
    }
    previous = current;
  }
}

/** Whether a key is unchanged between two reads. A Paxos round that rewrites the same value does not count as a change. */
function isUnchanged(previous: ReadOutcome | undefined, current: ReadOutcome): boolean {
  if (previous === current) return true;
  if (previous === undefined || previous.kind === 'unavailable' || current.kind === 'unavailable')
    return false;
  if (previous.record === undefined || current.record === undefined)
    return previous.record === current.record;
  return hasSameValueAs(current.record, previous.record.version.dot);
}
