/** The watch loop: yields the state of each watched key, and then its changes. A watch survives failures of nodes and of single keys. */

import type { ChangeFeed } from './change-feed.ts';
import type { Failover, ClientResponse } from './failover.ts';
import type { Key } from './read-result.ts';
import { encodeKey } from './key-path.ts';
import { mapSettled, type KeyOutcome } from './bulk.ts';
import { StoreError } from './store-error.ts';
import { parseEtag, parseVersionTimestampMs } from './stored-siblings.ts';
import { isPermanentError } from './subscription.ts';
import type { WatchTarget } from './watch-request.ts';

export interface WatchDependencies {
  readonly failover: Failover;
  readonly changeFeed: ChangeFeed;
  /** Reads a key. `etag` is the last ETag seen. If that ETag is still current, the response is 304. */
  readonly read: (key: Key, etag: string | undefined) => Promise<ClientResponse>;
  /** Lists the keys with this prefix. */
  readonly list: (prefix: string) => AsyncIterable<Key>;
}

interface KeyState {
  readonly key: Key;
  /** The ETag or causal context, used to detect changes. Empty if the key does not exist; undefined after a failed read. */
  readonly state?: string;
  readonly etag?: string | undefined;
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
export async function* watchKeys(
  dependencies: WatchDependencies,
  target: WatchTarget,
  { everyMs, signal }: { readonly everyMs: number; readonly signal: AbortSignal | undefined },
): AsyncGenerator<KeyOutcome<Key, ClientResponse>, void> {
  const { failover, changeFeed } = dependencies;
  const watch = new Watch(dependencies, target, signal);
  const unsubscribe = changeFeed.subscribe(target, (key) => watch.onChange(key));
  try {
    for (;;) {
      const nextReadAt = failover.deadlineAfter(everyMs);
      yield* watch.list();
      yield* watch.read();
      await failover.sleep(failover.remainingMs(nextReadAt), signal);
      await watch.waitUntilDue();
    }
  } finally {
    unsubscribe();
  }
}

class Watch {
  readonly #dependencies: WatchDependencies;
  readonly #target: WatchTarget;
  readonly #signal: AbortSignal | undefined;
  readonly #isWatched: (path: string) => boolean;
  readonly #states = new Map<string, KeyState>();
  /** The keys to read next, indexed by their URL-encoded form. */
  readonly #due = new Map<string, Key>();
  #isAllDue = true;
  #isFirstListing = true;
  #wake = (): void => undefined;

  constructor(dependencies: WatchDependencies, target: WatchTarget, signal: AbortSignal | undefined) {
    this.#dependencies = dependencies;
    this.#target = target;
    this.#signal = signal;
    const paths = new Set('keys' in target ? target.keys.map(encodeKey) : []);
    const prefix = 'prefix' in target ? encodeKey(target.prefix) : undefined;
    this.#isWatched = (path) => (prefix === undefined ? paths.has(path) : path.startsWith(prefix));
  }

  /** Schedules a read of a key that may have changed. `undefined` means that any key may have changed. */
  onChange(key: Key | undefined): void {
    if (key === undefined) this.#isAllDue = true;
    else if (this.#isWatched(encodeKey(key))) this.#due.set(encodeKey(key), key);
    else return;
    this.#wake();
  }

  /**
   * Schedules a read of all watched keys, at the start and whenever a change may have been missed. If listing the keys of a prefix fails,
   * it is retried in the next iteration of the watch loop.
   */
  async *list(): AsyncGenerator<KeyOutcome<Key, ClientResponse>, void> {
    if (!this.#isAllDue) return;
    const target = this.#target;
    const isFirst = this.#isFirstListing;
    this.#isAllDue = this.#isFirstListing = false;
    for (const [path, { key }] of this.#states) this.#due.set(path, key);
    try {
      for await (const key of 'keys' in target ? target.keys : this.#dependencies.list(target.prefix))
        this.#due.set(encodeKey(key), key);
    } catch (error) {
      if (!isTemporary(error) || 'keys' in target) throw error;
      this.#isAllDue = true;
      // Drop the pending reads: they would wait for the same failed nodes, and the next listing schedules them again.
      this.#due.clear();
      if (isFirst) yield { key: target.prefix, error };
    }
  }

  /** Reads the keys that are due, and yields those that have changed. */
  async *read(): AsyncGenerator<KeyOutcome<Key, ClientResponse>, void> {
    const keys = Array.from(this.#due, ([path, key]) => ({ path, key }));
    this.#due.clear();
    const outcomes = await mapSettled<Key, { readonly path: string; readonly key: Key }, ClientResponse>(
      keys,
      ({ path, key }) => this.#dependencies.read(key, this.#states.get(path)?.etag),
    );
    this.#signal?.throwIfAborted();
    for (const outcome of outcomes) if (this.#recordOutcome(outcome)) yield outcome;
  }

  /** Resolves when a key is due to be read, because it may have changed or expired. */
  async waitUntilDue(): Promise<void> {
    const { failover } = this.#dependencies;
    for (;;) {
      let delayMs = Infinity;
      for (const [path, { key, expiresAtMs = Infinity, deadline = Infinity }] of this.#states) {
        if (expiresAtMs === Infinity) continue;
        const remainingMs = Math.min(failover.wallMsUntil(expiresAtMs), failover.remainingMs(deadline));
        if (remainingMs <= 0) this.#due.set(path, key);
        delayMs = Math.min(delayMs, remainingMs, expiryCheckMsMax);
      }
      if (this.#isAllDue || this.#due.size > 0) return;
      await failover.sleep(delayMs, this.#signal, new Promise((resolve) => (this.#wake = resolve)));
    }
  }

  /** Records the outcome of a read, and returns whether to report it to the application. */
  #recordOutcome({ key, result: response, error }: KeyOutcome<Key, ClientResponse>): boolean {
    const path = encodeKey(key);
    const previous = this.#states.get(path);
    if (error !== undefined) {
      const shouldReport = previous === undefined || !isTemporary(error);
      if (shouldReport) this.#states.set(path, { key });
      if (isTemporary(error)) this.#due.set(path, key);
      return shouldReport;
    }
    if (response.status === 304) return false;
    const current = response.status === 404 ? { key, state: '' } : this.#parseKeyState(key, response);
    if (current.state === previous?.state) return false;
    if (current.state === '' && 'prefix' in this.#target) return this.#states.delete(path);
    this.#states.set(path, current);
    return true;
  }

  #parseKeyState(key: Key, { headers }: ClientResponse): KeyState {
    const etag = headers.get('etag') ?? undefined;
    // A key with several siblings has a causal context, but no ETag.
    const state = etag ?? headers.get('x-causal-context') ?? '';
    const expiresAtMs = Number(headers.get('x-expires-at') ?? Infinity);
    const ttlMs = expiresAtMs - (parseVersionTimestampMs(parseEtag(etag ?? null)) || 0);
    return { key, state, etag, expiresAtMs, deadline: this.#dependencies.failover.deadlineAfter(ttlMs) };
  }
}

function isTemporary(error: unknown): error is StoreError {
  return error instanceof StoreError && !isPermanentError(error);
}
