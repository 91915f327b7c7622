/**
 * Makes operators confirm a size limit that would evict nearly a whole cache. A forgotten unit, such as 2 instead of 2GB, would empty the
 * cache within seconds. So a limit far below the current usage is applied only when it is requested twice.
 */

import type { CacheLimit, CacheSettings } from '../../core/caches/cache-limits.ts';
import { badRequest } from '../../core/errors.ts';
import { roundedSize } from '../../core/text/format-size.ts';
import type { Clock } from '../../ports/clock.ts';
import type { StoreCaches } from '../../storage/caches/store-caches.ts';
import type { NodeApi } from '../node-api.ts';
import type { CachesApi, CachesStatus } from './caches-api.ts';

/** A size limit must be confirmed if the current usage exceeds it by more than this factor. */
const leastShare = 10;
const confirmWithinMs = 60_000;

interface Parts {
  readonly node: Pick<NodeApi, 'id' | 'members'>;
  readonly caches: Pick<StoreCaches, 'estimate'>;
}

/** Returns a warning if one of the limits would evict nearly all keys of its cache; otherwise undefined. */
export async function lossBy(
  limits: readonly CacheLimit[],
  { node, caches }: Parts,
): Promise<string | undefined> {
  const { owners } = node.members.record;
  const own = owners.filter((owning) => owning.includes(node.id)).length;
  for (const { prefix, bytes } of limits) {
    const usedBytes = own === 0 ? 0 : (await caches.estimate(prefix)) * (owners.length / own);
    if (bytes * leastShare >= usedBytes) continue;
    const keys = prefix === '' ? 'all keys' : `the keys under ${JSON.stringify(prefix)}`;
    return `${keys} take about ${roundedSize(usedBytes)}, and nearly all would be evicted with a size limit of ${roundedSize(bytes)}`;
  }
  return undefined;
}

export class ConfirmedCaches implements CachesApi {
  readonly #kept: CachesApi;
  readonly #parts: Parts & { readonly clock: Clock };
  #refused: { readonly limits: string; readonly atMs: number } | undefined;

  constructor(kept: CachesApi, parts: Parts & { readonly clock: Clock }) {
    this.#kept = kept;
    this.#parts = parts;
  }

  get settings(): CacheSettings {
    return this.#kept.settings;
  }

  status(): CachesStatus {
    return this.#kept.status();
  }

  async set(limits: readonly CacheLimit[], { isConfirmed = false } = {}): Promise<void> {
    const asked = { limits: JSON.stringify(limits), atMs: this.#parts.clock.monotonicNow() };
    const before = this.#refused;
    this.#refused = undefined;
    const isRepeated = before?.limits === asked.limits && asked.atMs - before.atMs < confirmWithinMs;
    const loss = isConfirmed || isRepeated ? undefined : await lossBy(limits, this.#parts);
    if (loss !== undefined) {
      this.#refused = asked;
      throw badRequest(
        `${loss}. Check that the limit has a unit, as in 2GB. To confirm the limit, repeat the request within a minute`,
      );
    }
    await this.#kept.set(limits);
  }
}
