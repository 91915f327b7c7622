/** Reports and changes the size limits of the cluster's caches. */

import { explainUnevictable, type CacheLimit } from '../../core/caches/cache-limits.ts';
import { badRequest } from '../../core/errors.ts';
import type { NodeApi } from '../../node/node-api.ts';

/** Sets the cache limits, and returns the new status in the format of `cachesJson`. */
export async function setCacheLimits(node: NodeApi, limits: readonly CacheLimit[]): Promise<object> {
  const caches = node.caches;
  if (caches === undefined) throw badRequest('this node does not support cache limits');
  await caches.set(limits);
  return cachesJson(node);
}

/** Throws `BAD_REQUEST` if a new key group would keep a cache from evicting. A group can never be removed. */
export function checkGroupsSpareCaches(
  node: NodeApi,
  groups: readonly string[],
  limits: readonly CacheLimit[] = node.caches?.settings.caches ?? [],
): void {
  for (const { prefix } of limits) {
    const reason = explainUnevictable(prefix, groups);
    if (reason === undefined || explainUnevictable(prefix, node.members.settings.groups) !== undefined)
      continue;
    throw badRequest(
      `with these key groups, the cache ${JSON.stringify(prefix)} could evict nothing: ${reason}. Remove that cache first`,
    );
  }
}

/**
 * The limits, usage and evictions of the caches, as JSON. Sizes are cluster-wide totals that include each key once, regardless of
 * replication.
 */
export function cachesJson(node: NodeApi): object {
  const { caches = [], goneKeys: evictedKeys = 0, evictedBytes = 0 } = node.caches?.status() ?? {};
  return {
    caches: caches.map(({ prefix, bytes, usedBytes, cutoffMs, warning }) => ({
      prefix,
      bytes,
      used_bytes: usedBytes ?? null,
      gone_before_ms: cutoffMs === 0 ? null : cutoffMs,
      warning,
    })),
    evicted_keys: evictedKeys,
    evicted_bytes: evictedBytes,
  };
}
