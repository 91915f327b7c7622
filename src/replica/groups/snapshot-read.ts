/**
 * Reads a consistent snapshot of keys that may be stored in any number of records (rule T7 in docs/internals/consensus.md). A request need
 * not declare all its keys in advance. If it accesses a key that has not been read, all records are read again, and the request is rerun.
 */

import { hasValueOf } from '../../core/record/history.ts';
import { copyOf, keyBytes, keyText } from '../../core/record/key-bytes.ts';
import { exactTime } from '../../core/clock/time-bounds.ts';
import type { SnapshotOutcome } from '../node-api.ts';
import { DelegatingPageLoader, type TreePages } from '../pages/tree-pages.ts';
import { replicaLimits } from '../replica-limits.ts';
import type { KeyValues, CurrentValue } from '../requests/api/update-request.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import { KeysInRecords, type RecordsOfRequest } from './keys-in-records.ts';
import { valueRead, type RecordRequests } from './outside-keys.ts';

type Unavailable = Extract<ReadOutcome, { readonly kind: 'unavailable' }>;
type Found = Exclude<ReadOutcome, Unavailable>;

export type KeysRead = Extract<SnapshotOutcome, { readonly kind: 'read' }> & {
  /** Returns the B+tree pages of a large collection. The collection must be stored in the first record that was read. */
  readonly pagesOf: (held: CurrentValue) => TreePages | undefined;
};

export interface ReadingOptions {
  readonly records: Pick<RecordRequests, 'wallNow' | 'pagesOf'>;
  /** The keys of the records that the request is known to need. The record that holds the request's first key comes first. */
  readonly known: readonly Uint8Array[];
  /** Reads one record. If the request may span several records, this function must read from a majority of the replicas. */
  readonly read: (record: Uint8Array) => Promise<ReadOutcome>;
  readonly timeoutMs: number | undefined;
  /** Yields to other requests between the batches of a large read. */
  readonly pause: (() => Promise<void>) | undefined;
}

const readMsMax = 5_000;

const tooMany: Unavailable = {
  kind: 'unavailable',
  code: 'LIMIT_EXCEEDED',
  answered: 0,
  required: 0,
  message: `too many keys in an atomic read: the limit is ${replicaLimits.snapshotRecordsMax}, and all keys in the same key group count as one`,
};

export async function readTogether(
  request: RecordsOfRequest,
  { records, known, read, pause, timeoutMs = readMsMax }: ReadingOptions,
): Promise<KeysRead | Unavailable> {
  const untilMs = records.wallNow() + timeoutMs;
  const wanted = new Map<string, Uint8Array>();
  const want = (record: Uint8Array): undefined => void wanted.set(keyText(keyBytes(record)), copyOf(record));
  const look = (): Promise<readonly Found[] | Unavailable> =>
    lookTwice([...wanted.values()], { read, pause }, () => records.wallNow() < untilMs);
  for (const record of known) {
    want(record);
    if (wanted.size > replicaLimits.snapshotRecordsMax) return tooMany;
  }
  const first = await look();
  if ('kind' in first) return first;
  const nowMs = records.wallNow();
  const viewOf = (found: readonly Found[]) => {
    const names = [...wanted.keys()];
    const trees = found.map(({ record }) => records.pagesOf(record));
    const values = new Map(found.map((each, at) => [names[at], valueRead(each, nowMs, trees[at])]));
    const valueOf = (record: Uint8Array): CurrentValue | undefined => {
      const name = keyText(keyBytes(record));
      return values.has(name) ? values.get(name) : want(record);
    };
    const { held } = new KeysInRecords(request, valueOf, exactTime(nowMs));
    return { held, trees, pages: DelegatingPageLoader.all(trees.flatMap((each) => each ?? [])) };
  };
  let view = viewOf(first);
  let hasFailed = false;
  const isOutdated = (): boolean => wanted.size > view.trees.length || request.isInDoubt;
  const load = async (): Promise<boolean> => {
    if (!isOutdated()) {
      if (await view.pages.load()) return true;
      // Loading pages can fail during a membership change, or because the pages belong to an outdated version and have been deleted. So
      // read the records again, but only once.
      if (hasFailed) return false;
      hasFailed = true;
    }
    if ((await request.takeIn()) !== undefined) return false;
    // Read the records again: the request may now need more records, and `takeIn` may have migrated keys into their key groups.
    const next = await look();
    if ('kind' in next) return false;
    view = viewOf(next);
    return true;
  };
  const keysAfter: KeyValues['keysAfter'] = (after, limit) => view.held.keysAfter?.(after, limit) ?? [];
  const held = Object.assign((key: Uint8Array) => view.held(key), { keysAfter });
  const { answered = 0, required = 0 } = first[0] ?? {};
  return {
    kind: 'read',
    stored: held,
    pages: new DelegatingPageLoader(
      () => isOutdated() || view.pages.hasMissing,
      load,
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
async function lookTwice(
  keys: readonly Uint8Array[],
  { read, pause }: Pick<ReadingOptions, 'read' | 'pause'>,
  hasTime: () => boolean,
): Promise<readonly Found[] | Unavailable> {
  if (keys.length > replicaLimits.snapshotRecordsMax) return tooMany;
  const look = async (): Promise<readonly ReadOutcome[]> => {
    const outcomes: ReadOutcome[] = [];
    while (outcomes.length < keys.length) {
      if (outcomes.length > 0) await pause?.();
      const next = keys.slice(outcomes.length, outcomes.length + replicaLimits.snapshotBatchRecords);
      const part = await Promise.all(next.map(read));
      outcomes.push(...part);
      if (part.some(({ kind }) => kind === 'unavailable')) break;
    }
    return outcomes;
  };
  let before = await look();
  for (;;) {
    const now = keys.length === 1 ? before : await look();
    const unavailable = [...before, ...now].find((each) => each.kind === 'unavailable');
    if (unavailable !== undefined) return unavailable;
    if (now.every((each, at) => isSame(before[at], each)))
      return now.filter((each) => each.kind !== 'unavailable');
    if (!hasTime()) {
      const message = 'the keys kept changing during the atomic read. Try again later';
      return { kind: 'unavailable', code: 'QUORUM_NOT_MET', answered: 0, required: 0, message };
    }
    before = now;
  }
}

/** Whether a key is unchanged between two reads. A Paxos round that rewrites the same value does not count as a change. */
function isSame(before: ReadOutcome | undefined, now: ReadOutcome): boolean {
  if (before === now) return true;
  if (before === undefined || before.kind === 'unavailable' || now.kind === 'unavailable') return false;
  if (before.record === undefined || now.record === undefined) return before.record === now.record;
  return hasValueOf(now.record, before.record.version.dot);
}
