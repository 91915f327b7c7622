/**
 * Likely values of the keys that an update function uses without having declared them, and that cannot join its round (joined-records.ts).
 *
 * Such a key is not in the round, so the run is discarded, and the next round includes the key. If the key appeared to be absent, a script
 * would usually fail at that point, and need a round for each key. With a preview it continues, so one run finds all its keys. A preview may
 * be stale, or belong to a transaction that aborts: it only affects which keys the next round includes.
 */

import { limits } from '../../core/limits.ts';
import type { StoredRecord } from '../../core/record/record.ts';
import { decodeIntent } from '../../core/record/write-intent.ts';
import type { NodeContext } from '../quorum/node-context.ts';
import type { ReadOutcome } from '../requests/api/request-outcomes.ts';
import type { CurrentValue } from '../requests/api/update-request.ts';
import { toCurrentValue } from './key-state.ts';
import type { NamedKey } from './pending-update.ts';

export interface PreviewSources {
  readonly nodeContext: Pick<NodeContext, 'clock' | 'replica' | 'pages'>;
  /** Reads a record from a majority of its replicas. */
  readonly read: (key: NamedKey) => Promise<ReadOutcome>;
}

export class KeyPreviews {
  /** The number of calls of `fetch`. Each makes the earlier runs of an update function obsolete. */
  fetchCount = 0;
  readonly #sources: PreviewSources;
  #values: Map<string, CurrentValue | undefined> | undefined;
  #keysToFetch: NamedKey[] | undefined;

  constructor(sources: PreviewSources) {
    this.#sources = sources;
  }

  /** Whether a key has appeared to be absent only because this node cannot read it without waiting. */
  get needsFetch(): boolean {
    return this.#keysToFetch !== undefined;
  }

  get(key: NamedKey): CurrentValue | undefined {
    const values = (this.#values ??= new Map<string, CurrentValue | undefined>());
    if (!values.has(key.name)) values.set(key.name, this.#toValue(this.#readLocally(key)));
    return values.get(key.name);
  }

  /** Reads the keys that `get` could not. Resolves to false after `timeoutMs`: a read may be waiting for the round that needs it. */
  fetch(timeoutMs: number): Promise<boolean> {
    const { nodeContext, read } = this.#sources;
    const reads = (this.#keysToFetch ?? []).map(async (key) => {
      const outcome = await read(key);
      if (outcome.kind === 'found') this.#values?.set(key.name, this.#toValue(outcome.record));
    });
    this.#keysToFetch = undefined;
    this.fetchCount++;
    return new Promise((resolve) => {
      const cancel = nodeContext.clock.startTimer(timeoutMs, () => resolve(false));
      void Promise.allSettled(reads)
        .then(() => resolve(true))
        .finally(cancel);
    });
  }

  #readLocally(key: NamedKey): StoredRecord | undefined {
    if (key.keyLength === 0 || key.keyLength > limits.keyBytesMax) return undefined;
    const { replica } = this.#sources.nodeContext;
    const localRead = replica.owns(key.token)
      ? replica.reads.storedRecords([key], { omitsLargeValues: true })
      : undefined;
    if (localRead === undefined || localRead instanceof Promise || localRead.nonAuthoritativeIndexes.has(0)) {
      (this.#keysToFetch ??= []).push(key);
      return undefined;
    }
    const copy = replica.promises.stagedRecord(key) ?? localRead.records[0];
    return copy?.isIntent === true ? decodeIntent(copy).after : copy;
  }

  #toValue(record: StoredRecord | undefined): CurrentValue | undefined {
    const { clock, pages } = this.#sources.nodeContext;
    return toCurrentValue(record, clock.wallNow(), pages.pagesOf(record));
  }
}
