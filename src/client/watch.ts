/** The watch loop: yields the state of each watched key, and then its changes. A watch survives failures of nodes and of single keys. */

import type { ChangeFeed } from './change-feed.ts';
import { onAbort } from './abort-listeners.ts';
import type { ClientSession, ClientResponse } from './failover.ts';
import type { Key } from './read-result.ts';
import { encodeKey } from './key-path.ts';
import { mapSettled, type KeyOutcome } from './bulk.ts';
import { StoreError } from './store-error.ts';
import { parseEtag, parseVersionTimestampMs } from './stored-siblings.ts';
import { isPermanentError } from './subscription.ts';
import type { WatchTarget } from './watch-request.ts';

export interface WatchDependencies {
  readonly session: ClientSession;
  readonly changeFeed: ChangeFeed;
  /** Reads a key. `etag` is the last ETag seen. If that ETag is still current, the response is 304. */
  readonly read: (key: Key, etag: string | undefined) => Promise<ClientResponse>;
  /** Lists the keys with this prefix. */
  readonly listKeys: (prefix: string) => AsyncIterable<Key>;
}

interface KeyState {
  readonly key: Key;
  /** The ETag or causal context, used to detect changes. Empty if the key does not exist; undefined after a failed read. */
  readonly changeToken?: string;
  readonly etag?: string | undefined;
  /** When the value expires, by the nodes' clocks. */
  readonly expiresAtMs?: number;
  /** An upper bound for the expiry, on the monotonic clock. It holds even if the local wall clock is far behind. */
  readonly expiryDeadline?: number;
}

interface WatchSettings {
  readonly everyMs: number;
  readonly signal: AbortSignal | undefined;
  readonly onReady: (() => void) | undefined;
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
  { everyMs, signal, onReady }: WatchSettings,
): AsyncGenerator<KeyOutcome<Key, ClientResponse>, void> {
  const { session, changeFeed } = dependencies;
  const watch = new Watch(dependencies, target, signal);
  const unsubscribe = changeFeed.subscribe(target, (key) => watch.onChange(key));
  // A generator that nobody resumes never reaches `finally`.
  const removeAbortListener = onAbort(signal, unsubscribe);
  try {
    for (let isReady = false; ;) {
      const nextReadAt = session.deadlineAfter(everyMs);
      yield* watch.markAllDirtyIfNeeded();
      yield* watch.readDirtyKeys();
      // The generator resumes only when the caller asks for more, so the caller has processed all outcomes by now.
      if (!isReady && watch.hasReadInitialKeys && signal?.aborted !== true) {
        isReady = true;
        if (onReady !== undefined) session.callSafely(onReady);
      }
      await session.sleep(session.remainingMs(nextReadAt), signal);
      await watch.waitForChange();
    }
  } finally {
    removeAbortListener();
    unsubscribe();
  }
}

class Watch {
  readonly #dependencies: WatchDependencies;
  readonly #target: WatchTarget;
  readonly #signal: AbortSignal | undefined;
  readonly #isWatched: (encodedKey: string) => boolean;
  readonly #states = new Map<string, KeyState>();
  /** The keys to read next, indexed by their URL-encoded form. */
  readonly #dirtyKeys = new Map<string, Key>();
  /** The keys of the first complete listing whose reads have yet to succeed or fail permanently. Undefined before that listing. */
  #unreadInitialKeys: Set<string> | undefined;
  #needsFullRead = true;
  #isFirstListing = true;
  #wake = (): void => undefined;

  constructor(dependencies: WatchDependencies, target: WatchTarget, signal: AbortSignal | undefined) {
    this.#dependencies = dependencies;
    this.#target = target;
    this.#signal = signal;
    const encodedKeys = new Set('keys' in target ? target.keys.map(encodeKey) : []);
    const prefix = 'prefix' in target ? encodeKey(target.prefix) : undefined;
    this.#isWatched = (encodedKey) =>
      prefix === undefined ? encodedKeys.has(encodedKey) : encodedKey.startsWith(prefix);
  }

  get hasReadInitialKeys(): boolean {
    return this.#unreadInitialKeys?.size === 0;
  }

  /** Schedules a read of a key that may have changed. `undefined` means that any key may have changed. */
  onChange(key: Key | undefined): void {
    if (key === undefined) this.#needsFullRead = true;
    else if (this.#isWatched(encodeKey(key))) this.#dirtyKeys.set(encodeKey(key), key);
    else return;
    this.#wake();
  }

  /**
   * Schedules a read of all watched keys, at the start and whenever a change may have been missed. If listing the keys of a prefix fails,
   * it is retried in the next iteration of the watch loop.
   */
  async *markAllDirtyIfNeeded(): AsyncGenerator<KeyOutcome<Key, ClientResponse>, void> {
    if (!this.#needsFullRead) return;
    const target = this.#target;
    const isFirst = this.#isFirstListing;
    this.#needsFullRead = this.#isFirstListing = false;
    for (const [encodedKey, { key }] of this.#states) this.#dirtyKeys.set(encodedKey, key);
    try {
      for await (const key of 'keys' in target ? target.keys : this.#dependencies.listKeys(target.prefix))
        this.#dirtyKeys.set(encodeKey(key), key);
      this.#unreadInitialKeys ??= new Set(this.#dirtyKeys.keys());
    } catch (error) {
      if (!isTransient(error) || 'keys' in target) throw error;
      this.#needsFullRead = true;
      // Drop the pending reads: they would wait for the same failed nodes, and the next listing schedules them again.
      this.#dirtyKeys.clear();
      if (isFirst) yield { key: target.prefix, error };
    }
  }

  /** Reads the keys that are due, and yields those that have changed. */
  async *readDirtyKeys(): AsyncGenerator<KeyOutcome<Key, ClientResponse>, void> {
    const keys = Array.from(this.#dirtyKeys, ([encodedKey, key]) => ({ encodedKey, key }));
    this.#dirtyKeys.clear();
    const outcomes = await mapSettled<
      Key,
      { readonly encodedKey: string; readonly key: Key },
      ClientResponse
    >(keys, ({ encodedKey, key }) => this.#dependencies.read(key, this.#states.get(encodedKey)?.etag));
    this.#signal?.throwIfAborted();
    for (const outcome of outcomes) if (this.#recordOutcome(outcome)) yield outcome;
  }

  /** Resolves when a key is due to be read, because it may have changed or expired. */
  async waitForChange(): Promise<void> {
    const { session } = this.#dependencies;
    for (;;) {
      let delayMs = Infinity;
      for (const [encodedKey, { key, expiresAtMs = Infinity, expiryDeadline = Infinity }] of this.#states) {
        if (expiresAtMs === Infinity) continue;
        const remainingMs = Math.min(session.wallMsUntil(expiresAtMs), session.remainingMs(expiryDeadline));
        if (remainingMs <= 0) this.#dirtyKeys.set(encodedKey, key);
        delayMs = Math.min(delayMs, remainingMs, expiryCheckMsMax);
      }
      if (this.#needsFullRead || this.#dirtyKeys.size > 0) return;
      await session.sleep(delayMs, this.#signal, new Promise((resolve) => (this.#wake = resolve)));
    }
  }

  /** Records the outcome of a read, and returns whether to report it to the application. */
  #recordOutcome({ key, result: response, error }: KeyOutcome<Key, ClientResponse>): boolean {
    const encodedKey = encodeKey(key);
    const previous = this.#states.get(encodedKey);
    if (!isTransient(error)) this.#unreadInitialKeys?.delete(encodedKey);
    if (error !== undefined) {
      const shouldReport = previous === undefined || !isTransient(error);
      if (shouldReport) this.#states.set(encodedKey, { key });
      if (isTransient(error)) this.#dirtyKeys.set(encodedKey, key);
      return shouldReport;
    }
    if (response.status === 304) return false;
    const current = response.status === 404 ? { key, changeToken: '' } : this.#parseKeyState(key, response);
    if (current.changeToken === previous?.changeToken) return false;
    if (current.changeToken === '' && 'prefix' in this.#target) return this.#states.delete(encodedKey);
    this.#states.set(encodedKey, current);
    return true;
  }

  #parseKeyState(key: Key, { headers }: ClientResponse): KeyState {
    const etag = headers.get('etag') ?? undefined;
    // A key with several siblings has a causal context, but no ETag.
    const changeToken = etag ?? headers.get('x-causal-context') ?? '';
    const expiresAtMs = Number(headers.get('x-expires-at') ?? Infinity);
    const ttlMs = expiresAtMs - (parseVersionTimestampMs(parseEtag(etag ?? null)) || 0);
    return {
      key,
      changeToken,
      etag,
      expiresAtMs,
      expiryDeadline: this.#dependencies.session.deadlineAfter(ttlMs),
    };
  }
}

function isTransient(error: unknown): error is StoreError {
  return error instanceof StoreError && !isPermanentError(error);
}
