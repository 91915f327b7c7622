/**
 * Finds the caches that have keys with a hash tag, so that `status` can name them. Such a key is stored in the record of its tag, which has
 * no cache's prefix. So it is never evicted, and does not count toward the size limit.
 *
 * One member reads the tag groups, a page at a time. Tokens are hashes, so the first page is a random sample, and soon shows a cache whose
 * tagged keys keep growing. A cache is named until a whole pass has found none of its keys.
 */

import { allTokens } from '../../core/ring/token.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Observer } from '../../ports/observer.ts';
import { BackgroundTask } from '../base/background-task.ts';
import type { ScanPosition } from '../requests/api/request-outcomes.ts';
import type { CacheHost } from './caches-api.ts';

export interface TaggedKeySearchOptions {
  readonly node: Pick<CacheHost, 'scan' | 'tasks'>;
  /** The prefixes to look for; none if another member searches. */
  readonly listPrefixes: () => readonly string[];
  readonly clock: Clock;
  readonly observer: Observer;
}

/** Each group costs one quorum read, so the search makes at most ten a second. */
const groupsPerPage = 100;
const intervalMs = 10_000;
/** The maximum fraction of the time that the search takes. If there are few groups, one page walks the whole index. */
const timeFraction = 0.01;

export class TaggedKeySearch {
  readonly task: BackgroundTask;
  readonly #options: TaggedKeySearchOptions;
  #position: ScanPosition = allTokens.first;
  #foundInPass = new Set<string>();
  #foundInLastPass: ReadonlySet<string> = new Set();

  constructor(options: TaggedKeySearchOptions) {
    this.#options = options;
    this.task = new BackgroundTask({
      ...options,
      name: 'tagged-cache-keys',
      tasks: options.node.tasks,
      iterate: () => this.#searchPage(),
      errorBackoffMs: intervalMs,
      initialDelayMs: intervalMs,
    });
  }

  hasFound(prefix: string): boolean {
    return this.#foundInPass.has(prefix) || this.#foundInLastPass.has(prefix);
  }

  async #searchPage(): Promise<number> {
    const { node, listPrefixes, clock } = this.#options;
    const prefixes = listPrefixes();
    if (prefixes.length === 0) {
      this.#endPass();
      return intervalMs;
    }
    const startMs = clock.monotonicNow();
    const page = await node.scan({
      from: this.#position,
      limit: groupsPerPage,
      tagGroups: 'only',
      summarizesGroupsAbove: 0,
      countedPrefixes: prefixes.map((prefix) => new TextEncoder().encode(prefix)),
    });
    if (page.kind !== 'page') return intervalMs;
    for (const [index, prefix] of prefixes.entries()) {
      if (page.entries.some(({ prefixKeyCounts }) => (prefixKeyCounts?.[index] ?? 0) > 0))
        this.#foundInPass.add(prefix);
    }
    if (page.next === undefined) this.#endPass();
    else this.#position = page.next;
    return Math.max(intervalMs, (clock.monotonicNow() - startMs) / timeFraction);
  }

  #endPass(): void {
    this.#foundInLastPass = this.#foundInPass;
    this.#foundInPass = new Set();
    this.#position = allTokens.first;
  }
}
