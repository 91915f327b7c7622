/**
 * Carries a founder's stored scripts into the older lineage that it joins.
 *
 * Many clients send `SCRIPT LOAD` when they connect, so that must not keep founders apart. But all scripts are one value, and the founders'
 * version would replace the older side's. So a founder moves its version from the store to `cluster.json` before it joins. The Redis frontend
 * then loads these scripts again (`frontends/redis/scripts/founder-scripts.ts`). At any crash, they are in at least one of the two places.
 */

import { equalBytes } from '../../../core/bytes/bytes.ts';
import type { NodeId } from '../../../core/config.ts';
import { StoreError } from '../../../core/errors.ts';
import { keyBytes, keyToString } from '../../../core/record/key-bytes.ts';
import type { StoredRecord } from '../../../core/record/record.ts';
import type { Token } from '../../../core/ring/token.ts';
import type { ClusterFile, SavedValue } from '../../../storage/node-files/cluster-file.ts';
import { storageLimits } from '../../../storage/storage-limits.ts';
import type { Store } from '../../../storage/store.ts';
import { OfflinePages } from '../../pages/offline-pages.ts';
import { withPages } from '../../pages/tree-pages.ts';

export const scriptsKey: Uint8Array = new TextEncoder().encode('@db0/scripts');

/** A character takes up to two bytes in `cluster.json`, which also needs room for the cluster record. */
const savedCharactersMax = storageLimits.clusterFileBytesMax / 4;

interface Dependencies {
  readonly store: Store;
  readonly clusterFile: Pick<ClusterFile, 'state' | 'update'>;
}

export class UnmergedScripts {
  readonly #dependencies: Dependencies;

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies;
  }

  /** Each value is a small hash of scripts, or one script of a large hash. */
  get saved(): readonly SavedValue[] {
    return this.#dependencies.clusterFile.state?.scripts ?? [];
  }

  /** Call this once the cluster has all saved scripts. Rejects with a disk error. */
  forget(): Promise<void> {
    return this.#dependencies.clusterFile.update((state) => ({ ...state, scripts: undefined }));
  }

  /** The token of the scripts, if `setAside` can save all that this node has under it. Otherwise they count as any other write. */
  async findExemptToken(): Promise<Token | undefined> {
    const { token, records, hints } = await this.#read();
    // An unreadable record is not listed.
    if (records.length === 0 && this.#dependencies.store.recordBytes(token) > 0) return undefined;
    const isScripts = ({ key, isConsensus }: StoredRecord): boolean =>
      isConsensus && equalBytes(key, scriptsKey);
    const isAlone = records.every(isScripts) && hints.every(({ hint }) => isScripts(hint));
    return isAlone && (await this.#listValues(records)) !== undefined ? token : undefined;
  }

  /** Saves the scripts, and removes them from the store. Must run while no node does. Rejects with a disk error. */
  async setAside(): Promise<void> {
    const { store, clusterFile } = this.#dependencies;
    if ((await this.findExemptToken()) === undefined) return;
    const { records, hints } = await this.#read();
    const scripts = await this.#listValues(records);
    if (scripts === undefined) throw new StoreError('RECORD_CORRUPT', 'the stored scripts are unreadable');
    if (scripts.length > 0) await clusterFile.update((state) => ({ ...state, scripts }));
    // A hint of an atomic update only repeats what a quorum of replicas has.
    for (const { target, hint } of hints) await store.removeHint(target, hint);
    for (const record of records) await store.removeRecord(record);
  }

  async #read(): Promise<{
    readonly token: Token;
    readonly records: readonly StoredRecord[];
    readonly hints: readonly { readonly target: NodeId; readonly hint: StoredRecord }[];
  }> {
    const { store } = this.#dependencies;
    const token = store.partitioner.tokenOf(scriptsKey);
    const range = { first: token, last: token };
    const { records } = await store.readRange(range, Infinity);
    const hints = await Promise.all(
      store
        .hints()
        .map(async ({ target }) =>
          (await store.readHints(target, 2, range)).map((hint) => ({ target, hint })),
        ),
    );
    return { token, records, hints: hints.flat() };
  }

  /** The values of the record, along with those saved before; undefined if they are unreadable or too large. */
  async #listValues([record]: readonly StoredRecord[]): Promise<readonly SavedValue[] | undefined> {
    if (record === undefined || record.version.tombstone) return this.saved;
    const pages = new OfflinePages([this.#dependencies.store.pages]).pagesOf(record);
    const outcome = await withPages(pages, () => {
      const tree = pages?.trees[0];
      return tree?.readValues(tree.slice(0, tree.length)) ?? [record.version.value];
    });
    if (outcome === undefined) return undefined;
    const contentType = pages === undefined ? record.version.contentType : '';
    const savedTexts = new Set(this.saved.map(({ text }) => text));
    const added = outcome.result
      .map((value) => ({ contentType, text: keyToString(keyBytes(value)) }))
      .filter(({ text }) => !savedTexts.has(text));
    const values = [...this.saved, ...added];
    return JSON.stringify(values).length <= savedCharactersMax ? values : undefined;
  }
}
