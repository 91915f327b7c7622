/**
 * Estimates the number of keys for `INFO`. Clients send `INFO` whenever they connect, so the estimate takes constant time and queries no
 * peer.
 *
 * The store knows how many records it holds. Tokens are key hashes, so the first records in token order are a random sample. The sample
 * shows what fraction of the keys is in each database, is deleted, or has an expiry.
 */

import type { BTree } from '../../../core/btree/btree.ts';
import { equalBytes, prefixEnd } from '../../../core/bytes/bytes.ts';
import { DelegatingPageLoader, withPages } from '../../../node/pages/tree-pages.ts';
import type { KeyEntry } from '../../../node/requests/api/request-outcomes.ts';
import type { NodeAccess } from '../../../serving/operations/execute-operation.ts';
import { reservedPrefixes } from '../../command/database.ts';
import { getDatabaseCounts, splitByDatabase, type KeyCounts } from '../keyspace/key-counts.ts';

/** The number of records in a sample. Each record costs one small read. */
const sampleSize = 64;
/**
 * How long a sample is cached, since the mix of keys changes slowly. A sample that covers the whole store is not cached, so that its counts
 * stay exact.
 */
const sampleTtlMs = 1_000;
/**
 * At most this many keys of a sampled group are extrapolated to the whole store. A larger
 * group is an outlier, so its excess keys are added to the estimate without scaling.
 */
const typicalGroupKeysMax = 100;
/** What all of `reservedPrefixes` start with. */
const reservedStart = Buffer.from('@db');

interface Sample {
  readonly entries: readonly KeyEntry[];
  /** Whether the sample contains every record on this node. */
  readonly isComplete: boolean;
}

export class KeySampler {
  readonly #store: Pick<NodeAccess, 'node' | 'wallNow'>;
  #cachedSample: { readonly sample: Sample; readonly atMs: number } | undefined;

  constructor(store: Pick<NodeAccess, 'node' | 'wallNow'>) {
    this.#store = store;
  }

  /**
   * Estimates the number of keys in each database, counting only keys that pass `isVisible`. If `scope` is `'share'`, only this node's share of
   * the keys is counted, because cluster-mode clients add up the counts of all nodes. The result is exact if the sample covers the whole
   * store and every node holds all keys.
   */
  async estimate(
    scope: 'cluster' | 'share',
    isVisible: (storedKey: Uint8Array) => boolean,
  ): Promise<ReadonlyMap<number, KeyCounts>> {
    const { node, wallNow } = this.#store;
    const { entries, isComplete } = await this.#takeSample();
    const { partitionsPerNode, quorum } = node.ring();
    const ownedCount = partitionsPerNode.find(({ id }) => id === node.id)?.partitions ?? 0;
    const totalReplicas = partitionsPerNode.reduce((sum, member) => sum + member.partitions, 0);
    const localShare = ownedCount === 0 ? 1 : Math.min(1, (quorum.n * ownedCount) / totalReplicas);
    const scaleFactor =
      (isComplete ? 1 : node.storage().keys / entries.length) / (scope === 'share' ? quorum.n : localShare);
    const counts = new Map<number, KeyCounts>();
    const nowMs = wallNow();
    for (const entry of entries.flatMap(splitByDatabase).filter(({ key }) => isVisible(key))) {
      const { groupKeyCount = 1 } = entry;
      const unscaledCount = Math.max(0, groupKeyCount - typicalGroupKeysMax);
      getDatabaseCounts(counts, entry.key)?.add(
        { ...entry, groupKeyCount: groupKeyCount - unscaledCount + unscaledCount / scaleFactor },
        nowMs,
        scaleFactor,
      );
    }
    return counts;
  }

  async #takeSample(): Promise<Sample> {
    const { node, wallNow } = this.#store;
    const atMs = wallNow();
    if (this.#cachedSample !== undefined && Math.abs(atMs - this.#cachedSample.atMs) < sampleTtlMs)
      return this.#cachedSample.sample;
    const page = await node.local.keys({ limit: sampleSize });
    const entries = await Promise.all(page.entries.map((entry) => this.#withGroupKeyCount(entry)));
    const sample = { entries, isComplete: page.next === undefined };
    this.#cachedSample = sample.isComplete ? undefined : { sample, atMs };
    return sample;
  }

  /** Returns the entry with `groupKeyCount` set to the number of keys in its record: the size of the key group, or 1 for an ordinary key. */
  async #withGroupKeyCount(entry: KeyEntry): Promise<KeyEntry> {
    const { node } = this.#store;
    const group = node.groupOf(entry.key);
    const record =
      group !== undefined && equalBytes(group, entry.key) ? await node.local.get(group) : undefined;
    const pages =
      record && node.pagesOf({ kind: 'found', record, version: record.version, answered: 1, required: 1 });
    const tree = pages?.trees[0];
    if (pages === undefined || tree === undefined) return { ...entry, groupKeyCount: 1 };
    // Loading a missing page could query a peer.
    const loader = new DelegatingPageLoader(
      () => pages.hasMissing,
      () => Promise.resolve(false),
    );
    const prefixKeyCounts = (await withPages(loader, () => countReservedKeys(tree)))?.result;
    return { ...entry, groupKeyCount: tree.length, ...(prefixKeyCounts && { prefixKeyCounts }) };
  }
}

/** Counts a group's keys under each of `reservedPrefixes`; undefined if all keys are in database 0, which takes only two lookups. */
function countReservedKeys(tree: BTree): readonly number[] | undefined {
  const count = (prefix: Uint8Array): number => tree.rank(prefixEnd(prefix) ?? prefix) - tree.rank(prefix);
  return count(reservedStart) === 0 ? undefined : reservedPrefixes.map(count);
}
