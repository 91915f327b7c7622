/** The status of a node's caches, and the request that sets them. */

import type { CacheLimit, CacheSettings } from '../../core/caches/cache-limits.ts';

export interface CacheStatus extends CacheLimit {
  /** The bytes of keys and values, without replication; undefined until all nodes have reported. */
  readonly usedBytes: number | undefined;
  /** The eviction cutoff: keys last used before this time (wall milliseconds) are evicted. 0 if none are. */
  readonly cutMs: number;
}

export interface CachesStatus {
  readonly caches: readonly CacheStatus[];
  /** The keys evicted since the nodes started, and their bytes on the disk of one replica. */
  readonly goneKeys: number;
  readonly goneBytes: number;
  /** The evicted keys that this node has counted. */
  readonly ownGoneKeys: number;
}

export interface CachesApi {
  readonly settings: CacheSettings;
  status(): CachesStatus;
  /**
   * Sets the caches of the whole cluster. Rejects with `BAD_REQUEST` for invalid limits, or for an unconfirmed limit
   * that would evict nearly all keys of its cache (confirmed-caches.ts).
   */
  set(limits: readonly CacheLimit[], options?: { readonly isConfirmed?: boolean }): Promise<void>;
}
