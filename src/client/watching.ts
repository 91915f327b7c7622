/** The watch loop: yields the state of each watched key, and then its changes. A watch survives failures of nodes and of single keys. */

import type { ChangedKeys } from './changed-keys.ts';
import type { Failover, Sent } from './failover.ts';
import type { Key } from './found.ts';
import { pathOf } from './key-path.ts';
import { eachOnItsOwn, type OutcomeOf } from './many.ts';
import { StoreError } from './store-error.ts';
import { versionOfTag, writtenAtMsOf } from './stored-siblings.ts';
import { isFinal } from './subscription.ts';
import type { Watched } from './watch-request.ts';

export interface WatchTools {
  readonly failover: Failover;
  readonly changed: ChangedKeys;
  /** Reads a key. `known` is the last ETag seen. If that ETag is still current, the response is 304. */
  readonly look: (key: Key, known: string | undefined) => Promise<Sent>;
  /** Lists the keys with this prefix. */
  readonly list: (prefix: string) => AsyncIterable<Key>;
}

interface Known {
  readonly key: Key;
  /** The ETag or causal context, used to detect changes. Empty if the key does not exist; undefined after a failed read. */
  readonly state?: string;
  readonly tag?: string | undefined;
  /** When the value expires, by the nodes' clocks. */
  readonly expiresAtMs?: number;
  /** An upper bound for the expiry, on the monotonic clock. It holds even if the local wall clock is far behind. */
  readonly deadline?: number;
}

/**
 * Maximum interval between checks for expired values. The client must poll its clock, because nodes send no event for an expiry, and timers
 * stop while the machine sleeps.
 */
const expiryCheckMsMax = 1_000;

/**
 * Yields a read response for each key, and then another whenever a key changes, at most once per `everyMs`. Yields an error if the first
 * read of a key fails, or if a later read fails permanently.
 *
 * A prefix watch reports a key only after the key exists. If the first attempt to list the keys fails, the error is yielded with the prefix
 * as the key.
 */
export async function* statesOf(
  tools: WatchTools,
  watched: Watched,
  { everyMs, signal }: { readonly everyMs: number; readonly signal: AbortSignal | undefined },
): AsyncGenerator<OutcomeOf<Key, Sent>, void> {
  const { failover, changed } = tools;
  const watch = new Watch(tools, watched, signal);
  const end = changed.follow(watched, (key) => watch.onNews(key));
  try {
    for (;;) {
      const nextLook = failover.deadlineAfter(everyMs);
      yield* watch.list();
      yield* watch.read();
      await failover.rest(failover.remainingMs(nextLook), signal);
      await watch.untilDue();
    }
  } finally {
    end();
  }
}

class Watch {
  readonly #tools: WatchTools;
  readonly #watched: Watched;
  readonly #signal: AbortSignal | undefined;
  readonly #isWatched: (path: string) => boolean;
  readonly #known = new Map<string, Known>();
  /** The keys to read next, indexed by their URL-encoded form. */
  readonly #due = new Map<string, Key>();
  #isAllDue = true;
  #isFirstListing = true;
  #wake = (): void => undefined;

  constructor(tools: WatchTools, watched: Watched, signal: AbortSignal | undefined) {
    this.#tools = tools;
    this.#watched = watched;
    this.#signal = signal;
    const paths = new Set('keys' in watched ? watched.keys.map(pathOf) : []);
    const prefix = 'prefix' in watched ? pathOf(watched.prefix) : undefined;
    this.#isWatched = (path) => (prefix === undefined ? paths.has(path) : path.startsWith(prefix));
  }

  /** Schedules a read of a key that may have changed. `undefined` means that any key may have changed. */
  onNews(key: Key | undefined): void {
    if (key === undefined) this.#isAllDue = true;
    else if (this.#isWatched(pathOf(key))) this.#due.set(pathOf(key), key);
    else return;
    this.#wake();
  }

  /**
   * Schedules a read of all watched keys, at the start and whenever a change may have been missed. If listing the keys of a prefix fails,
   * it is retried in the next iteration of the watch loop.
   */
  async *list(): AsyncGenerator<OutcomeOf<Key, Sent>, void> {
    if (!this.#isAllDue) return;
    const watched = this.#watched;
    const isFirst = this.#isFirstListing;
    this.#isAllDue = this.#isFirstListing = false;
    for (const [path, { key }] of this.#known) this.#due.set(path, key);
    try {
      for await (const key of 'keys' in watched ? watched.keys : this.#tools.list(watched.prefix))
        this.#due.set(pathOf(key), key);
    } catch (error) {
      if (!isTemporary(error) || 'keys' in watched) throw error;
      this.#isAllDue = true;
      // Drop the pending reads: they would wait for the same failed nodes, and the next listing schedules them again.
      this.#due.clear();
      if (isFirst) yield { key: watched.prefix, error };
    }
  }

  /** Reads the keys that are due, and yields those that have changed. */
  async *read(): AsyncGenerator<OutcomeOf<Key, Sent>, void> {
    const keys = Array.from(this.#due, ([path, key]) => ({ path, key }));
    this.#due.clear();
    const outcomes = await eachOnItsOwn<Key, { readonly path: string; readonly key: Key }, Sent>(
      keys,
      ({ path, key }) => this.#tools.look(key, this.#known.get(path)?.tag),
    );
    this.#signal?.throwIfAborted();
    for (const outcome of outcomes) if (this.#note(outcome)) yield outcome;
  }

  /** Resolves when a key is due to be read, because it may have changed or expired. */
  async untilDue(): Promise<void> {
    const { failover } = this.#tools;
    for (;;) {
      let restMs = Infinity;
      for (const [path, { key, expiresAtMs = Infinity, deadline = Infinity }] of this.#known) {
        if (expiresAtMs === Infinity) continue;
        const leftMs = Math.min(failover.wallMsUntil(expiresAtMs), failover.remainingMs(deadline));
        if (leftMs <= 0) this.#due.set(path, key);
        restMs = Math.min(restMs, leftMs, expiryCheckMsMax);
      }
      if (this.#isAllDue || this.#due.size > 0) return;
      await failover.rest(restMs, this.#signal, new Promise((resolve) => (this.#wake = resolve)));
    }
  }

  /** Records the outcome of a read, and returns whether to report it to the application. */
  #note({ key, result: answer, error }: OutcomeOf<Key, Sent>): boolean {
    const path = pathOf(key);
    const former = this.#known.get(path);
    if (error !== undefined) {
      const isNews = former === undefined || !isTemporary(error);
      if (isNews) this.#known.set(path, { key });
      if (isTemporary(error)) this.#due.set(path, key);
      return isNews;
    }
    if (answer.status === 304) return false;
    const known = answer.status === 404 ? { key, state: '' } : this.#knownOf(key, answer);
    if (known.state === former?.state) return false;
    if (known.state === '' && 'prefix' in this.#watched) return this.#known.delete(path);
    this.#known.set(path, known);
    return true;
  }

  #knownOf(key: Key, { headers }: Sent): Known {
    const tag = headers.get('etag') ?? undefined;
    // A key with several siblings has a causal context, but no ETag.
    const state = tag ?? headers.get('x-causal-context') ?? '';
    const expiresAtMs = Number(headers.get('x-expires-at') ?? Infinity);
    const lifeMs = expiresAtMs - (writtenAtMsOf(versionOfTag(tag ?? null)) || 0);
    return { key, state, tag, expiresAtMs, deadline: this.#tools.failover.deadlineAfter(lifeMs) };
  }
}

function isTemporary(error: unknown): error is StoreError {
  return error instanceof StoreError && !isFinal(error);
}
