/**
 * One call of `getMany` or `putMany`. It calls `get` or `put` for each key, and collects their requests into batches (`batch-request.ts`).
 * Different calls never share a batch, because each may have its own login in its async context.
 *
 * A node that dies leaves the outcome of each write in flight unknown. So a node gets one batch at a time, of at most `concurrencyMax`
 * writes. Single requests may go to any node, so they count toward that limit, and batches do not overlap while there are any.
 *
 * Keys go singly if they have a condition or a large value, if the call has few keys or a short timeout, or if `get` or `put` is
 * overridden. So do writes through an HTTP proxy, and all keys for 30 s after an address has refused or lost a batch.
 */

import { isBatchable, sendBatch } from './batch-request.ts';
import { concurrencyMax, mapSettled, settle, type KeyOutcome } from './bulk.ts';
import type { ClientRequest, ClientResponse, ClientSession } from './failover.ts';
import { encodeKey } from './key-path.ts';
import type { RoutedNode as Node } from './replica-routing.ts';

/** Fewer keys gain little, and single requests go straight to their replicas. */
const keysMin = 8;
/** The route's limit. */
const readsMax = 128;
/** A batch waits for its slowest key, and three seconds for a frozen node. With a shorter timeout, one key could fail all the others. */
const timeoutMsMin = 4_000;

type CallOptions = Pick<ClientRequest, 'signal' | 'timeoutMs'>;

interface Part {
  readonly request: ClientRequest;
  readonly resolve: (response: ClientResponse | Promise<ClientResponse>) => void;
  readonly reject: (reason: unknown) => void;
}

/** Set only during the synchronous start of one key's call. */
let collector:
  | ((session: ClientSession, request: ClientRequest) => Promise<ClientResponse> | undefined)
  | undefined;

/** Adds a request to the batch of the bulk call that is making it. Returns undefined if the request must be sent on its own. */
export function joinBatch(
  session: ClientSession,
  request: ClientRequest,
): Promise<ClientResponse> | undefined {
  return collector?.(session, request);
}

/** Lists the keys of `getMany`. Throws a `TypeError` if they are not a list. */
export function listReads<Key>(
  keys: Iterable<string | Uint8Array>,
  decodeKey: (key: string | Uint8Array) => Key,
): { readonly key: Key }[] {
  const items = Array.from(keys, (key) => ({ key: decodeKey(key) }));
  if (typeof keys === 'string' || (items.length === 0 && typeof keys[Symbol.iterator] !== 'function'))
    throw new TypeError(
      'getMany needs a list of keys: pass an array, such as Object.keys(object) or await Array.fromAsync(db.keys())',
    );
  return items;
}

/** Lists the entries of `putMany`. Throws a `TypeError` if they are not pairs, or if a key appears twice. */
export function listWrites<Key extends string | Uint8Array>(
  entries: Iterable<readonly [key: string | Uint8Array, value: unknown]>,
  decodeKey: (key: string | Uint8Array) => Key,
): { readonly key: Key; readonly value: unknown }[] {
  const usage = 'putMany takes [key, value] pairs, such as a Map or Object.entries(object)';
  const items = Array.from(entries, (entry) => {
    if (typeof entry === 'string') throw new TypeError(usage);
    const [key, value] = entry;
    return { key: decodeKey(key), value };
  });
  // `Array.from` takes a plain object or a promise for an empty list.
  if (items.length === 0 && typeof entries[Symbol.iterator] !== 'function') throw new TypeError(usage);
  const paths = new Set(items.map(({ key }) => encodeKey(key)));
  if (paths.size < items.length) throw new TypeError('putMany was given the same key twice');
  return items;
}

/** Replaces `BulkCall` if `get` or `put` is overridden. An override may give each key its own login, or make one key wait for another. */
export const unbatched: Pick<BulkCall, 'map'> = { map: mapSettled };

export class BulkCall {
  readonly #session: ClientSession;
  readonly #method: 'GET' | 'PUT';
  readonly #options: CallOptions;
  readonly #inFlightMax: number;
  /** The requests of the next batch. */
  readonly #parts: Part[] = [];
  /** The number of keys that are in flight outside a batch. */
  #singleCount = 0;
  readonly #singleWaiters: (() => void)[] = [];
  /** The batches in flight, by address. */
  readonly #batches = new Map<string, Promise<unknown>>();

  constructor(session: ClientSession, method: 'GET' | 'PUT', options: CallOptions) {
    this.#session = session;
    this.#method = method;
    this.#options = options;
    this.#inFlightMax = method === 'GET' ? readsMax : concurrencyMax;
  }

  /** Calls `work` for each item, and returns the outcomes in the order of the items. Never rejects. */
  async map<Key, Item extends { readonly key: Key }, Result>(
    items: readonly Item[],
    work: (item: Item) => Promise<Result>,
  ): Promise<KeyOutcome<Key, Result>[]> {
    const { timeoutMs = this.#session.timeoutMs } = this.#options;
    const collect =
      items.length >= keysMin && timeoutMs >= timeoutMsMin ? this.#collect.bind(this) : undefined;
    const outcomes: Promise<KeyOutcome<Key, Result>>[] = [];
    for (const item of items) {
      if (this.#singleCount > 0 && this.#batches.size > 0) await Promise.all(this.#batches.values());
      while (this.#singleCount >= concurrencyMax) await this.#waitForSingle();
      const partCount = this.#parts.length;
      collector = collect;
      const outcome = settle(item.key, () => work(item));
      collector = undefined;
      outcomes.push(outcome);
      if (this.#parts.length === partCount) this.#trackSingle(outcome);
      if (this.#parts.length + this.#singleCount >= this.#inFlightMax) await this.#flush();
    }
    await this.#flush();
    return await Promise.all(outcomes);
  }

  #collect(session: ClientSession, request: ClientRequest): Promise<ClientResponse> | undefined {
    const { signal, timeoutMs } = this.#options;
    const isOwn =
      session === this.#session &&
      request.method === this.#method &&
      request.signal === signal &&
      request.timeoutMs === timeoutMs;
    if (!isOwn || !isBatchable(request)) return undefined;
    collector = undefined;
    return new Promise((resolve, reject) => this.#parts.push({ request, resolve, reject }));
  }

  /** Starts the next batch, as soon as a node has none in flight. */
  async #flush(): Promise<void> {
    while (this.#parts[0] !== undefined) {
      while (this.#parts.length + this.#singleCount > this.#inFlightMax) await this.#waitForSingle();
      const nodes = this.#session.listPreferredNodes(this.#parts[0].request);
      const node = nodes.find(({ baseUrl }) => !this.#batches.has(baseUrl));
      if (node === undefined) await Promise.race(this.#batches.values());
      else {
        const sending = this.#send(node, this.#parts.splice(0));
        this.#batches.set(
          node.baseUrl,
          sending.finally(() => this.#batches.delete(node.baseUrl)),
        );
      }
    }
  }

  /** Sends a batch, and starts a single request for each key that it has not settled. */
  async #send(node: Node, parts: readonly Part[]): Promise<void> {
    const session = this.#session;
    const requests = parts.map(({ request }) => request);
    const { signal, timeoutMs: fullTimeoutMs = session.timeoutMs } = this.#options;
    const deadline = session.deadlineAfter(fullTimeoutMs);
    const batch = {
      node,
      requests,
      deadline,
      timeoutMs: fullTimeoutMs,
      isWrite: this.#method === 'PUT',
      signal,
    };
    const results = await sendBatch(session, batch).catch((reason: unknown) => {
      for (const { reject } of parts) reject(reason);
      return undefined;
    });
    if (results === undefined) return;
    // On a slow link, a large batch of reads may use up a timeout that is enough for `concurrencyMax` keys.
    const timeoutMs = parts.length > concurrencyMax ? fullTimeoutMs : session.remainingMs(deadline);
    for (const [index, { request, resolve }] of parts.entries()) {
      const result = results[index];
      if (result !== undefined && !('error' in result)) {
        resolve(result);
        continue;
      }
      while (this.#singleCount >= concurrencyMax) await this.#waitForSingle();
      const response = session.send({ ...request, timeoutMs, node: result && node }, result);
      this.#trackSingle(response);
      resolve(response);
    }
  }

  #trackSingle(call: Promise<unknown>): void {
    this.#singleCount++;
    const onSettled = (): void => {
      this.#singleCount--;
      for (const wake of this.#singleWaiters.splice(0)) wake();
    };
    call.then(onSettled, onSettled);
  }

  #waitForSingle(): Promise<void> {
    return new Promise((resolve) => this.#singleWaiters.push(resolve));
  }
}
