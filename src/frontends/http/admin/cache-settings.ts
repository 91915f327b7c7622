/** Reports and changes the size limits of the cluster's caches. */

import type { CacheLimit } from '../../../core/caches/cache-limits.ts';
import { badRequest } from '../../../core/errors.ts';
import type { NodeApi } from '../../../replica/node-api.ts';

/** Sets the limits, and returns `cachesJson`. */
export async function changeCaches(node: NodeApi, limits: readonly CacheLimit[]): Promise<object> {
  const caches = node.caches;
  if (caches === undefined) throw badRequest('this node keeps no caches');
  await caches.set(limits);
  return cachesJson(node);
}

/** Sizes are cluster-wide, and count each key once. */
export function cachesJson(node: NodeApi): object {
  const { caches = [], goneKeys = 0, goneBytes = 0 } = node.caches?.status() ?? {};
  return {
    caches: caches.map(({ prefix, bytes, usedBytes, cutMs }) => ({
      prefix,
      bytes,
      used_bytes: usedBytes ?? null,
      gone_before_ms: cutMs === 0 ? null : cutMs,
    })),
    evicted_keys: goneKeys,
    evicted_bytes: goneBytes,
  };
}
