import type { CacheLimit, CacheSettings } from '../../core/caches/cache-limits.ts';
import type { NodeId } from '../../core/config.ts';
import type { TaskList } from '../base/background-task.ts';
import type { MembersApi } from '../operator/members-api.ts';
import type { StatusApi } from '../operator/status-api.ts';
import type { MessagesApi } from '../pubsub/message-exchange.ts';
import type { AdmissionApi, ClockApi, KeyValueApi, UpdateApi } from '../requests/api/client-api.ts';

export interface CacheStatus extends CacheLimit {
  /** The total size of the cache's keys and values, counting one replica of each; undefined until all nodes have reported. */
  readonly usedBytes: number | undefined;
  /** The eviction cutoff, in wall-clock milliseconds: keys last used before this time are evicted. 0 if there is no cutoff yet. */
  readonly cutoffMs: number;
  /** Why the size limit does not bound the cache. Only one member knows whether a cache has keys with a hash tag. */
  readonly warning?: string | undefined;
}

export interface CachesStatus {
  readonly caches: readonly CacheStatus[];
  /** The number of keys evicted since the nodes started, and the disk space that they took on one replica. */
  readonly goneKeys: number;
  readonly evictedBytes: number;
  /** This node's contribution to `goneKeys`. */
  readonly localEvictedKeys: number;
}

export interface CachesApi {
  readonly settings: CacheSettings;
  status(): CachesStatus;
  /**
   * Replaces the cluster-wide cache settings. Rejects with `BAD_REQUEST` if a limit is invalid, if its cache can evict nothing, or if it would evict nearly all keys of its
   * cache and has not been confirmed (cache-limit-guard.ts).
   */
  set(limits: readonly CacheLimit[], options?: { readonly isConfirmed?: boolean }): Promise<void>;
}

/** The node as eviction sees it. Eviction reads and writes keys as a client does. */
export interface CacheHost extends ClockApi, KeyValueApi, UpdateApi, AdmissionApi, StatusApi {
  readonly id: NodeId;
  readonly tasks: TaskList;
  readonly members: MembersApi;
  readonly messages: MessagesApi;
}
