/**
 * Wraps a store to report its merges, hints and reads. The narrator, which writes a readable history of one key, gets the events for that
 * key. The trace log gets the events for all keys.
 */

import type { NodeId } from '../core/config.ts';
import type { MaybePromise } from '../core/async/maybe-promise.ts';
import type { StoredRecord, Version } from '../core/record/record.ts';
import type { MergeResult, Store } from '../storage/store.ts';
import { keyText, valueText, type TraceLog } from './kernel/trace-log.ts';
import { describeVersion, type Narrator } from './narrator.ts';
import { storeWith } from './store-with.ts';

interface Listeners {
  readonly narrator: Narrator | undefined;
  readonly traceLog: TraceLog | undefined;
}

export function narratedStore(node: NodeId, store: Store, { narrator, traceLog }: Listeners): Store {
  const tell = (key: Uint8Array, what: string, version?: Version): void => {
    if (narrator?.concerns(key) === true) narrator.tell(`${node} ${what}`);
    if (traceLog === undefined) return;
    const value = version === undefined || version.tombstone ? undefined : valueText(version.value);
    traceLog.add('store', node, { key: keyText(key), text: what, value });
  };
  const tellMerged = ({ key, version }: StoredRecord, result: MergeResult): void => {
    const held = result.changed ? 'kept' : `superseded by ${describeVersion(result.stored)}`;
    tell(key, `${describeVersion(version)} merged and durable: ${held}`, version);
  };
  return storeWith(store, {
    merge: (record) => told(store.merge(record), (result) => tellMerged(record, result)),
    mergeRun: (run, path) =>
      told(store.mergeRun(run, path), (results) => {
        for (const [index, record] of run.records.entries()) {
          const result = results[index];
          if (result === undefined) continue;
          if ('changed' in result) tellMerged(record, result);
          else tell(record.key, `${describeVersion(record.version)} ${result.code}`);
        }
      }),
    prepare: (prepares) =>
      told(store.prepare(prepares), (results) => {
        for (const [index, { key, version }] of prepares.entries()) {
          const result = results[index];
          const outcome = result === undefined || 'changed' in result ? 'granted' : result.code;
          tell(key, `claim ${describeVersion(version)} ${outcome}`);
        }
      }),
    putHint: (target, record) =>
      told(store.putHint(target, record), () =>
        tell(record.key, `hint ${describeVersion(record.version)} for ${target} durable`, record.version),
      ),
    removeHint: (target, record) =>
      told(store.removeHint(target, record), () =>
        tell(record.key, `hint ${describeVersion(record.version)} for ${target} removed`),
      ),
    get: (key, token) =>
      told(store.get(key, token), (record) =>
        tell(key, `reads ${record === undefined ? 'nothing' : describeVersion(record.version)}`),
      ),
    fingerprint: (key, token) =>
      told(store.fingerprint(key, token), (digest) =>
        tell(key, `reads digest ${digest === undefined ? 'nothing' : describeVersion(digest)}`),
      ),
    removeRecord: (record) =>
      told(store.removeRecord(record), () =>
        tell(record.key, `${describeVersion(record.version)} removed: this node is not a replica`),
      ),
    replaceCorrupt: (damaged, records) =>
      told(store.replaceCorrupt(damaged, records), (isReplaced) => {
        for (const { key, version } of isReplaced ? records : []) {
          tell(key, `${describeVersion(version)} replaced a corrupt version from ${damaged.wallMs}`);
        }
      }),
  });
}

/**
 * Passes a result to `tell`, and returns the original promise rather than a chained one. So reporting adds no microtasks to the caller's
 * path, and does not change the order of events in the run.
 */
function told<Result extends MaybePromise<unknown>>(
  result: Result,
  tell: (value: Awaited<Result>) => void,
): Result {
  if (result instanceof Promise) void result.then(tell, () => undefined);
  else tell(result as Awaited<Result>);
  return result;
}
