/**
 * Wraps a store to report its merges, hints and reads. The narrator, which writes a readable history of one key, gets the events for that
 * key. The trace log gets the events for all keys.
 */

import type { NodeId } from '../core/config.ts';
import type { StoredRecord } from '../core/record/record.ts';
import type { MergeResult, Store } from '../storage/store.ts';
import { formatKey, formatValue, type TraceLog } from './kernel/trace-log.ts';
import { describeVersion, type Narrator } from './narrator.ts';
import { tap, withOverrides } from './with-overrides.ts';

interface Listeners {
  readonly narrator: Narrator | undefined;
  readonly traceLog: TraceLog | undefined;
}

interface DurableWrite {
  readonly what: 'kept' | 'superseded' | 'hint';
  readonly record: StoredRecord;
  readonly hintFor?: NodeId;
}

export function withNarration(node: NodeId, store: Store, { narrator, traceLog }: Listeners): Store {
  const report = (key: Uint8Array, text: string, write?: DurableWrite): void => {
    if (narrator?.isTracked(key) === true) narrator.log(`${node} ${text}`);
    if (traceLog === undefined) return;
    const { what, record, hintFor } = write ?? {};
    const { wallMs, counter } = record?.version.dot ?? {};
    const value = record && formatStoredValue(record);
    traceLog.add('store', node, { key: formatKey(key), text, value, what, wallMs, counter, hintFor });
  };
  const reportMerge = (record: StoredRecord, result: MergeResult): void => {
    const outcome = result.changed ? 'kept' : `superseded by ${describeVersion(result.stored)}`;
    report(record.key, `${describeVersion(record.version)} merged and durable: ${outcome}`, {
      what: result.changed ? 'kept' : 'superseded',
      record,
    });
  };
  const reportRun = (
    records: readonly StoredRecord[],
    results: Awaited<ReturnType<Store['mergeRun']>>,
  ): void => {
    for (const [index, record] of records.entries()) {
      const result = results[index];
      if (result === undefined) continue;
      if ('changed' in result) reportMerge(record, result);
      else report(record.key, `${describeVersion(record.version)} ${result.code}`);
    }
  };
  return withOverrides(store, {
    merge: (record) => tap(store.merge(record), (result) => reportMerge(record, result)),
    mergeRun: (run, path) => tap(store.mergeRun(run, path), (results) => reportRun(run.records, results)),
    mergeWhole: (run, path, whole) =>
      tap(store.mergeWhole(run, path, whole), (results) => reportRun(run.records, results)),
    prepare: (prepares) =>
      tap(store.prepare(prepares), (results) => {
        for (const [index, { key, version }] of prepares.entries()) {
          const result = results[index];
          const outcome = result === undefined || 'changed' in result ? 'granted' : result.code;
          report(key, `claim ${describeVersion(version)} ${outcome}`);
        }
      }),
    putHint: (target, record) =>
      tap(store.putHint(target, record), () =>
        report(record.key, `hint ${describeVersion(record.version)} for ${target} durable`, {
          what: 'hint',
          record,
          hintFor: target,
        }),
      ),
    removeHint: (target, record) =>
      tap(store.removeHint(target, record), () =>
        report(record.key, `hint ${describeVersion(record.version)} for ${target} removed`),
      ),
    get: (key, token) =>
      tap(store.get(key, token), (record) =>
        report(key, `reads ${record === undefined ? 'nothing' : describeVersion(record.version)}`),
      ),
    fingerprint: (key, token) =>
      tap(store.fingerprint(key, token), (fingerprint) =>
        report(key, `reads digest ${fingerprint === undefined ? 'nothing' : describeVersion(fingerprint)}`),
      ),
    removeRecord: (record) =>
      tap(store.removeRecord(record), () =>
        report(record.key, `${describeVersion(record.version)} removed: this node is not a replica`),
      ),
    replaceCorrupt: (corruptDot, records) =>
      tap(store.replaceCorrupt(corruptDot, records), (isReplaced) => {
        for (const { key, version } of isReplaced ? records : []) {
          report(key, `${describeVersion(version)} replaced a corrupt version from ${corruptDot.wallMs}`);
        }
      }),
  });
}

/** Undefined for a tombstone. The value of an intent is binary, so it is only named. */
function formatStoredValue({ isIntent, version }: StoredRecord): string | undefined {
  if (isIntent) return 'intent';
  return version.tombstone ? undefined : formatValue(version.value);
}
