/**
 * Makes operators confirm a size limit that would evict nearly a whole cache. A forgotten unit, such as 2 instead of 2GB, would empty the
 * cache within seconds. So a limit far below the current usage is applied only when it is requested twice.
 */

import type { CacheLimit, CacheSettings } from '../../core/caches/cache-limits.ts';
import { badRequest } from '../../core/errors.ts';
import { formatSize } from '../../core/text/format-size.ts';
import type { Clock } from '../../ports/clock.ts';
import type { StoreCaches } from '../../storage/caches/store-caches.ts';
import type { CachesApi, CachesStatus, CacheHost } from './caches-api.ts';

/** A size limit must be confirmed if the current usage exceeds it by more than this factor. */
const shrinkFactorMax = 10;
const confirmWithinMs = 60_000;

interface CacheDependencies {
  readonly node: Pick<CacheHost, 'id' | 'members'>;
  readonly caches: Pick<StoreCaches, 'estimate'>;
}

/** Returns a warning if one of the limits would evict nearly all keys of its cache; otherwise undefined. */
export async function checkMassEviction(
  limits: readonly CacheLimit[],
  { node, caches }: CacheDependencies,
): Promise<string | undefined> {
  const { owners: replicaLists } = node.members.record;
  const ownedCount = replicaLists.filter((replicaIds) => replicaIds.includes(node.id)).length;
  for (const { prefix, bytes } of limits) {
    const usedBytes =
      ownedCount === 0 ? 0 : (await caches.estimate(prefix)) * (replicaLists.length / ownedCount);
    if (bytes * shrinkFactorMax >= usedBytes) continue;
    const keys = prefix === '' ? 'all keys' : `the keys under ${JSON.stringify(prefix)}`;
    return `${keys} take about ${formatSize(usedBytes)}, and nearly all would be evicted with a size limit of ${formatSize(bytes)}`;
  }
  return undefined;
}

export class CacheLimitGuard implements CachesApi {
  readonly #inner: CachesApi;
  readonly #dependencies: CacheDependencies & { readonly clock: Clock };
  #unconfirmedRequest: { readonly limits: string; readonly atMs: number } | undefined;

  constructor(inner: CachesApi, dependencies: CacheDependencies & { readonly clock: Clock }) {
    this.#inner = inner;
    this.#dependencies = dependencies;
  }

  get settings(): CacheSettings {
    return this.#inner.settings;
  }

  status(): CachesStatus {
    return this.#inner.status();
  }

  async set(limits: readonly CacheLimit[], { isConfirmed = false } = {}): Promise<void> {
    const request = { limits: JSON.stringify(limits), atMs: this.#dependencies.clock.monotonicNow() };
    const previous = this.#unconfirmedRequest;
    this.#unconfirmedRequest = undefined;
    const isRepeated = previous?.limits === request.limits && request.atMs - previous.atMs < confirmWithinMs;
    const warning =
      isConfirmed || isRepeated ? undefined : await checkMassEviction(limits, this.#dependencies);
    if (warning !== undefined) {
      this.#unconfirmedRequest = request;
      throw badRequest(
        `${warning}. Check that the limit has a unit, as in 2GB. To confirm the limit, repeat the request within a minute`,
      );
    }
    await this.#inner.set(limits);
  }
}
